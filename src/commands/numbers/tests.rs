use super::*;

#[test]
fn decimal_numbers_are_added_exactly() {
    let sum =
        |one: &str, other: &str| digits(decimal(one.as_bytes()).expect(one) + decimal(other.as_bytes()).expect(other));
    let cases = [
        ("0.1", "0.2", "0.3"),
        ("3.0e3", "200", "3200"),
        ("3.14159265358979", "1e-17", "3.14159265358979001"),
        ("-.5", "0.25", "-0.25"),
        ("1", "-1", "0"),
        ("1.999999999999999999999", "0", "2"),
        ("1e-40", "-0", "0"),
        ("5e-40", "9e-19", "0"),
        ("100000000000000000000", "5.", "100000000000000000005"),
    ];
    for (one, other, expected) in cases {
        assert_eq!(sum(one, other), expected, "{one} + {other}");
    }
    for wrong in ["", ".", "-", "1 ", " 1", "nan", "0x1", "1e", "1e5.0", "--1", "1.2.3"] {
        assert_eq!(decimal(wrong.as_bytes()), Err(DecimalError::NoFloat), "{wrong:?}");
    }
    for infinite in ["inf", "-Infinity", "1e300", "1e2000000000", "1701411834604692317316.873037158841057275"] {
        assert_eq!(decimal(infinite.as_bytes()), Err(DecimalError::Infinite), "{infinite:?}");
    }
}

#[test]
fn only_canonical_integers_are_parsed() {
    assert_eq!(
        ["0", "7", "-1", "-9223372036854775808"].map(|text| parse_integer(text.as_bytes())),
        [0, 7, -1, i64::MIN].map(Some)
    );
    for wrong in ["", "-", "-0", "+1", "01", " 1", "1 ", "1.0", "9223372036854775808", "x"] {
        assert_eq!(parse_integer(wrong.as_bytes()), None, "{wrong:?}");
    }
}

#[test]
fn scores_are_parsed_like_strtod_but_must_be_in_range() {
    for (text, number) in [
        ("+1.", 1.0),
        ("-.5e1", -5.0),
        ("0e999", 0.0),
        ("5e-324", 5e-324),
        ("-INF", f64::NEG_INFINITY),
        ("0x1p-1074", 5e-324),
    ] {
        assert_eq!(parse_double(text.as_bytes()), Some(number), "{text}");
    }
    for wrong in [
        "",
        " 1",
        "1 ",
        "nan",
        "+-1",
        "1e",
        "0x",
        "0x.",
        "0x1p",
        "0x-1",
        "1e400",
        "1e-400",
        "0x1p2147483647",
        "0x1p-2147483648",
    ] {
        assert_eq!(parse_double(wrong.as_bytes()), None, "{wrong:?}");
    }
}

#[test]
fn a_timeout_is_rounded_up_and_zero_is_for_ever() {
    let milliseconds =
        |text: &str| timeout_seconds(text.as_bytes()).map(|timeout| timeout.map(|timeout| timeout.as_millis()));
    assert_eq!(["0", "-0.0001", "0.0001", "1.5"].map(milliseconds), [None, None, Some(1), Some(1_500)].map(Ok));
    assert_eq!(milliseconds("-1"), Err("timeout is negative".into()));
    assert_eq!(["inf", "1e16"].map(milliseconds), [(); 2].map(|()| Err("timeout is out of range".into())));
}
