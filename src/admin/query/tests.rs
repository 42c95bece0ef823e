use super::*;

#[test]
fn names_and_values_are_split_first_and_decoded_once() {
    let query = Query::parse("x=1&y&&z=a=b&a%2Db=log%2capplied+%26x%3D2&x=%252C");
    assert_eq!(query.names().collect::<Vec<_>>(), ["x", "y", "z", "a-b", "x"]);
    let values = |name| query.values(name).collect::<Vec<_>>();
    assert_eq!(
        ["x", "y", "z", "a-b", "none"].map(values),
        [&["1", "%2C"][..], &[""], &["a=b"], &["log,applied &x=2"], &[]]
    );
}

#[test]
fn malformed_escapes_are_kept() {
    assert_eq!(
        ["%", "%4", "%zz", "%+1", "%é", "%C3%A9", "%ff"].map(decode),
        ["%", "%4", "%zz", "% 1", "%é", "é", "\u{fffd}"]
    );
}
