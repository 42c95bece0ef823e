use super::*;

const NESTED: &[u8] = b"%1\r\n$3\r\na\r\n\r\n*3\r\n$-1\r\n*-1\r\n:7\r\n";

#[test]
fn a_reply_is_complete_only_with_its_last_byte() {
    for length in 0..NESTED.len() {
        assert_eq!(reply_end(&NESTED[..length]), None);
        assert!(read_reply(&mut &NESTED[..length], &mut Vec::new()).is_err());
    }
    let two = [NESTED, b"+OK\r\n"].concat();
    assert_eq!(reply_end(&two), Some(NESTED.len()));
    let mut reply = Vec::new();
    read_reply(&mut &two[..], &mut reply).expect("it is complete");
    assert_eq!(reply, NESTED);
}

#[test]
fn a_value_keeps_the_kinds_of_aggregates_and_nils() {
    assert_eq!(format!("{:?}", Value::parse(&mut &NESTED[..])), r#"%["a\r\n", *[$-1, *-1, :7]]"#);
}
