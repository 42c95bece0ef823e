use super::*;
use std::assert_matches;

#[test]
fn settings_that_cannot_work_are_refused() {
    let usage = |builder: Builder| matches!(builder.build(), Err(Error::Usage(_)));
    assert!(usage(Client::builder()));
    assert!(usage(Client::builder().endpoints(["localhost"])));
    assert!(usage(Client::builder().endpoints(["localhost:1"]).timeout(Duration::ZERO)));
    assert!(usage(Client::builder().endpoints(["localhost:1"]).session_ttl(Duration::from_millis(999))));
    assert!(usage(Client::builder().endpoints(["localhost:1"]).session_ttl(Duration::from_secs(65_536))));
    assert!(Client::builder().endpoints(["localhost:1"]).build().is_ok());
}

#[test]
fn sizes_that_no_node_accepts_are_refused_before_sending() {
    let mut client = Client::builder().endpoints(["localhost:1"]).build().expect("good settings");
    assert_matches!(client.set(b"", b"value"), Err(Error::Usage(_)));
    assert_matches!(client.set(&vec![0; LARGEST_KEY + 1], b""), Err(Error::Usage(_)));
    assert_matches!(client.set(b"key", &vec![0; LARGEST_VALUE + 9]), Err(Error::Usage(_)));
    assert_matches!(client.ping("localhost:1", &[0; 1025]), Err(Error::Usage(_)));
}
