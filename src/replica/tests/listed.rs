//! Records of transactions that have listed keys, and expiry that waits for transactions.

use super::*;
use crate::storage::files::record::bind_index;
use crate::storage::files::reserved::{LISTED, lease_key};
use crate::storage::index::prefixes::Prefixes;

#[test]
fn a_listing_is_refused_once_the_staged_change_that_it_has_missed_is_applied() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let listed = [LISTED, b"slot:"].concat();
    let cases = [
        (Operation::Set { key: b"slot:a", value: b"" }, false),
        (Operation::Remove { key: b"slot:a" }, false),
        (Operation::Check { key: b"slot:a", version: 0 }, true),
        (Operation::Set { key: b"other", value: b"" }, true),
    ];
    for (staged, is_valid) in cases {
        let mut earlier = Vec::new();
        encode_operation(&mut earlier, &staged);
        let mut listing = Vec::new();
        let operations = [Operation::Check { key: &listed, version: 0 }, Operation::Set { key: b"k", value: b"" }];
        encode_operations(&mut listing, &operations);
        bind_index(&mut listing, alone.replica.applier.applied());
        alone.request(vec![Request::Write { slot: 0 }], earlier);
        alone.request(vec![Request::Write { slot: 1 }], listing);
        let replies = alone.replies_of_turns(10);
        assert_eq!(replies[1].slot, 1, "{staged:?}");
        assert_eq!(matches!(replies[1].outcome, Outcome::Refused { .. }), !is_valid, "{staged:?}");
        assert_eq!(alone.has(b"k"), is_valid, "{staged:?}");
    }
}

#[test]
fn only_the_expiry_of_reserved_prefixes_is_postponed() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let term = alone.replica.node().term();
    alone.set_with_ttl(b"slot:a", 10, term);
    alone.set_with_ttl(b"other", 20, term);
    alone.replica.applier.store().postponed_expiry.lock().add(b"slot:");
    alone.pass(200);
    assert!(alone.has(b"slot:a") && !alone.has(b"other"));
    *alone.replica.applier.store().postponed_expiry.lock() = Prefixes::default();
    alone.pass(200);
    assert!(!alone.has(b"slot:a"));
}

#[test]
fn long_work_puts_off_only_the_expiry_of_leases() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let term = alone.replica.node().term();
    alone.set_with_ttl(&lease_key(7), 10, term);
    alone.set_with_ttl(b"other", 20, term);
    alone.replica.grace.leases = std::time::Duration::from_millis(300);
    alone.pass(250);
    assert!(alone.has(&lease_key(7)) && !alone.has(b"other"));
    alone.pass(250);
    assert!(!alone.has(&lease_key(7)));
}
