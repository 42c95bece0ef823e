use super::inclusive_range;

#[test]
fn positions_count_from_both_ends() {
    let cases = [
        ((0, 0), 0..1),
        ((-2, -1), 1..3),
        ((5, 1), 0..0),
        ((-100, 100), 0..3),
        ((0, i64::MAX), 0..3),
        ((i64::MIN, i64::MIN), 0..1),
        ((-1, -5), 0..0),
        ((-100, -200), 0..0),
        ((3, 3), 0..0),
    ];
    for ((from, to), expected) in cases {
        assert_eq!(inclusive_range(3, from, to), expected, "{from} to {to}");
    }
    assert_eq!(inclusive_range(0, 0, -1), 0..0);
}
