use super::*;

#[test]
fn the_fill_is_the_same_however_it_is_split() {
    let mut whole = [0; 5000];
    fill(7, 100, &mut whole);
    for start in 0..40 {
        let mut part = [0; 33];
        fill(7, 100 + start as u64, &mut part);
        assert_eq!(part[..], whole[start..start + 33], "start {start}");
    }
    assert!(is_fill(7, 100, &whole));
    assert!(!is_fill(8, 100, &whole));
    whole[4999] ^= 1;
    assert!(!is_fill(7, 100, &whole));
}

#[test]
fn one_unwritten_unit_is_found() {
    let mut bytes = vec![0; 160];
    assert!(!holds_unwritten_unit(3, 496, &bytes));
    fill(3, 512, &mut bytes[16..32]);
    assert!(holds_unwritten_unit(3, 496, &bytes));
    bytes[31] ^= 1;
    assert!(!holds_unwritten_unit(3, 496, &bytes));
}

#[test]
fn padding_never_equals_the_fill() {
    let mut pad = [0; 64];
    let mut plain = [0; 64];
    padding(9, 13, &mut pad);
    fill(9, 13, &mut plain);
    assert!(pad.iter().zip(&plain).all(|(pad, plain)| pad != plain));
}
