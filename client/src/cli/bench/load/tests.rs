use super::super::options::tests::options;
use super::*;
use std::assert_matches;

#[test]
fn the_key_number_fills_the_key() {
    let mut load = RequestGenerator::new(&options(&["--workload", "get", "--keys", "1000", "--key-size", "10"]))
        .expect("3 digits fit");
    assert_eq!(load.frame(RequestKind::Get, 7), b"\x02\x0a\0\0\0\0\0\0\0bench:0007");
    assert_eq!(load.frame(RequestKind::Get, 42), b"\x02\x0a\0\0\0\0\0\0\0bench:0042");
}

#[test]
fn txn_writes_consecutive_keys_and_incr_uses_one_counter() {
    let flags = [
        "--workload",
        "txn",
        "--keys-per-txn",
        "3",
        "--keys",
        "10",
        "--key-size",
        "7",
        "--value-size",
        "1",
        "--ttl",
        "5ms",
    ];
    let mut load = RequestGenerator::new(&options(&flags)).expect("3 of 10 keys");
    let value = load.frame(RequestKind::Set, 8)[9..].to_vec();
    let keys: Vec<u8> = value.windows(7).filter(|window| window.starts_with(PREFIX)).map(|key| key[6]).collect();
    assert_eq!(keys, b"890");
    assert_eq!(value[17..25], 5_u64.to_le_bytes());
    assert!(RequestGenerator::new(&options(&["--workload", "txn", "--keys", "1"])).is_err(), "no key is written twice");
    let mut load = RequestGenerator::new(&options(&["--workload", "incr"])).expect("good options");
    assert_eq!(load.frame(RequestKind::Set, 8), b"\x10\x0d\0\0\0\x09\0\0\0bench:counter\x01\x01\0\0\0\0\0\0\0");
}

#[test]
fn a_key_size_too_small_for_the_numbers_is_refused() {
    let load = |keys, key_size| RequestGenerator::new(&options(&["--keys", keys, "--key-size", key_size]));
    assert!(load("1000", "9").is_ok());
    assert_matches!(load("1001", "9"), Err(Error::Usage(reason)) if reason.contains("10 to"));
    assert!(load("1", "7").is_ok());
    assert!(load("1", "2MiB").is_err());
}

#[test]
fn a_mixed_load_has_the_requested_share_of_reads() {
    for (reads, expected) in [("0", 0..1), ("95", 9_400..9_600), ("100", 10_000..10_001)] {
        let load = RequestGenerator::new(&options(&["--workload", "mixed", "--reads", reads])).expect("good options");
        let mut rng = Rng::new(5);
        let gets = (0..10_000).map(|_| load.next(&mut rng)).filter(|kind| *kind == RequestKind::Get).count();
        assert!(expected.contains(&gets), "{reads} %: {gets} of 10000");
    }
}
