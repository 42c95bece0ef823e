//! What the replica does for proxied connections that resume.

use super::*;
use crate::replica::control::{Control, EntriesRequest};
use crate::runtime::mailbox::bounded;
use crate::storage::files::origin::{RequestId, fence_record};

#[test]
fn a_search_reaches_only_the_retained_part_of_a_longer_log() {
    const ENTRIES_PER_MIB: usize = 16;
    let mut alone = Alone::new(Limits { retain_log_bytes: u64::MAX, ..Limits::default() });
    alone.lead();
    let mut floors = Vec::new();
    for _ in 0..6 * ENTRIES_PER_MIB {
        floors.push(alone.replica.applier.applied());
        let outcome = alone.execute(&Operation::Set { key: b"k", value: &vec![0; (1 << 20) / ENTRIES_PER_MIB] });
        assert!(matches!(outcome, Outcome::Written { .. }), "{outcome:?}");
    }
    alone.replica.limits.retain_log_bytes = 2 << 20;
    for (distance, after) in floors.into_iter().rev().enumerate() {
        let (answer, pinned) = bounded(1);
        alone.replica.on_control(Control::PinEntries(EntriesRequest { after, answer }));
        alone.replica.release_reads(0);
        let is_pinned = pinned.try_recv().expect("the replica answers").is_some();
        assert!(alone.replica.log.first() <= after + 1);
        // The bound is rounded to segments of 1 MiB.
        assert!(is_pinned || distance >= 2 * ENTRIES_PER_MIB, "{distance}");
        assert!(!is_pinned || distance <= 3 * ENTRIES_PER_MIB, "{distance}");
    }
}

#[test]
fn only_the_fences_of_proxied_connections_end_within_their_term() {
    let mut alone = super::collections::upgraded(Limits::default());
    let fences = [RequestId { source: 1, number: 5 }, RequestId::first_of_attachment(2, 5)];
    for fence in fences {
        let record = fence_record(fence, alone.replica.node().term());
        let outcome = alone.outcome_of(batch(vec![Request::Write { slot: 0 }], record));
        assert!(matches!(outcome, Outcome::Written { .. }), "{outcome:?}");
    }
    alone.pass(100);
    let is_kept = |fence: RequestId| alone.replica.fences.exclude(RequestId { number: fence.number - 1, ..fence });
    assert_eq!(fences.map(is_kept), [true, false]);
}
