use super::*;

#[test]
fn durations_need_a_unit() {
    assert_eq!(duration("250ms"), Ok(Duration::from_millis(250)));
    assert!(duration("5").is_err_and(|reason| reason.contains("unit")));
    assert!(duration("0s").is_err());
}

#[test]
fn rates_may_have_a_unit() {
    for (text, expected) in [("500", 500.0), ("10k", 10_000.0), ("2.5K", 2_500.0), ("1M", 1e6), (" 3 ", 3.0)] {
        assert_eq!(rate(text), Ok(expected), "{text}");
    }
    for text in ["", "k", "0", "-1", "10q", "NaN", "inf", "2000M", "1e3é"] {
        assert!(rate(text).is_err_and(|reason| reason.contains("10k")), "{text}");
    }
}
