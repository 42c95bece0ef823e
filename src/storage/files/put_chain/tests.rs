use super::*;
use crate::raft::EntryId;
use crate::storage::files::reserved::user_key;

/// Returns the versions that these chained puts check once the first has the index 100.
fn resolved(puts: &[(&str, u64)]) -> Vec<u64> {
    let mut records = Vec::new();
    let mut chains = PutChains::default();
    for (&(key, version), index) in puts.iter().zip(100..) {
        let (start, key) = (records.len(), key.as_bytes());
        let user = user_key(b"ann");
        let checks = [Operation::Check { key: &user, version: 3 }, Operation::Check { key, version }];
        record::encode_operations(&mut records, &[checks[0], checks[1], Operation::Set { key, value: b"v" }]);
        summary::mark_chained(&mut records[start..]);
        chains.resolve(&mut records[start..], index);
    }
    let version_in = |put: &[u8]| {
        let mut sealed = put.to_vec();
        record::seal(&mut sealed, EntryId { term: 1, index: 1 });
        record::parse(&sealed).expect("its CRC is right");
        own_check(&sealed).expect("it has a check").2
    };
    record::split(&records).map(version_in).collect()
}

#[test]
fn each_put_checks_the_index_of_the_one_before_it_on_its_key() {
    let [second, third] = [1, 2].map(version_before);
    assert_eq!(resolved(&[("a", 7), ("b", 8), ("a", second), ("b", second), ("a", third)]), [7, 8, 100, 101, 102]);
}

#[test]
fn the_puts_after_one_that_was_left_out_check_a_version_that_no_key_has() {
    let [second, third, fourth] = [1, 2, 3].map(version_before);
    assert_eq!(resolved(&[("a", second), ("a", third)]), [second, third]);
    assert_eq!(resolved(&[("a", 7), ("a", third), ("a", fourth)]), [7, third, fourth]);
}
