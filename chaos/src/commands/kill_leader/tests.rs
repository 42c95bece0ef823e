use super::*;

#[test]
fn only_addresses_of_this_machine_are_local() {
    assert!(is_local("localhost:9001"));
    assert!(is_local("127.0.0.1:9001"));
    // This range is reserved for documentation, so no machine has the address.
    assert!(!is_local("192.0.2.1:9001"));
}
