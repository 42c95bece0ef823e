use super::*;

#[test]
fn a_slow_link_is_told_which_timeout_suits_it() {
    let rated = |milliseconds| {
        rate_round_trip("a:1", Duration::from_millis(milliseconds), Duration::from_millis(150)).to_string()
    };
    assert_eq!(rated(500), "[+] a:1 answers in 500.0 ms");
    assert!(
        rated(501).starts_with("[!] a:1 answers in 501 ms") && rated(501).ends_with("--election-timeout 2050ms"),
        "{}",
        rated(501)
    );
}
