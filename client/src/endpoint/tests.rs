use super::*;

#[test]
fn names_and_addresses_are_accepted() {
    for good in ["localhost:9001", "10.0.0.1:1", "[::1]:65535", "node-1.example.org:9001"] {
        assert_eq!(check_endpoint(good), Ok(()), "{good}");
    }
    assert_eq!(split("[fe80::1]:9001"), Ok(("fe80::1", 9001)));
}

#[test]
fn wrong_endpoints_are_refused_with_the_remedy() {
    for bad in [
        "",
        "localhost",
        ":9001",
        "localhost:",
        "localhost:0",
        "localhost:65536",
        "localhost:+1",
        "::1:9001",
        "a b:1",
        "http://a:1",
    ] {
        let reason = check_endpoint(bad).expect_err(bad);
        assert!(reason.contains("host:port"), "{bad}: {reason}");
    }
    assert!(check_endpoint(&format!("{}:1", "a".repeat(300))).is_err());
}
