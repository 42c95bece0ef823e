//! Tests of garbage collection and of large entries, on a sole voter at feature level 4.

use super::*;
use crate::storage::files::record::{Op, RecordLimits, TypedPut, bind_index, encode_ops};
use crate::storage::files::reserved::{NEVER, element_prefix};
use crate::storage::files::value_type::{ValueKind, ValueType};
use std::assert_matches;

/// More operations than feature level 2 allows.
const MANY: u32 = RecordLimits::LEVEL_2.operations as u32 + 100;

pub(super) fn upgraded(limits: Limits) -> Alone {
    let mut alone = Alone::new(limits);
    alone.replica.enable_upgrades(Arc::default());
    alone.replica.admission_control = true;
    alone.lead();
    assert_eq!(alone.replica.level(), 4);
    alone
}

pub(super) fn record(ops: &[Op<'_>]) -> Vec<u8> {
    let mut record = Vec::new();
    encode_ops(&mut record, ops);
    record
}

pub(super) fn head(key: &[u8], collection: u64, shrinks: bool) -> Op<'_> {
    Op::Typed(TypedPut { key, value: b"", expires_at: 0, kind: ValueKind::new(ValueType::Set, collection), shrinks })
}

/// A record that stores a collection with `count` elements.
fn collection(key: &[u8], id: u64, count: u32) -> Vec<u8> {
    let keys: Vec<Vec<u8>> =
        (0..count).map(|number| [&element_prefix(id)[..], &number.to_le_bytes()].concat()).collect();
    let elements = keys
        .iter()
        .map(|key| Op::Typed(TypedPut { key, value: b"", expires_at: 0, kind: ValueKind::default(), shrinks: false }));
    record(&elements.chain([head(key, id, false)]).collect::<Vec<_>>())
}

impl Alone {
    fn write_record(&mut self, record: Vec<u8>) -> Outcome {
        self.outcome_of(batch(vec![Request::Write { slot: 0 }], record))
    }

    fn orphaned(&self) -> u64 {
        self.replica.applier.store().orphaned_elements()
    }

    /// Takes turns until an entry is half applied.
    fn until_partial(&mut self) -> Vec<Reply<()>> {
        let mut replies = Vec::new();
        for _ in 0..100 {
            replies.extend(self.turn().replies);
            if self.replica.applier.removed_after(b"old", self.replica.applier.applied()) {
                return replies;
            }
        }
        panic!("the entry has not begun: {replies:?}");
    }
}

#[test]
fn a_deleted_collection_is_collected_with_one_small_entry_in_flight_and_no_tick() {
    let mut alone = upgraded(Limits::default());
    for (key, id) in [(&b"kept"[..], 1), (b"deleted", 2)] {
        assert_matches!(alone.write_record(collection(key, id, 4_000)), Outcome::Written { .. });
    }
    assert_matches!(alone.execute(&Operation::Delete { key: b"deleted" }), Outcome::Written { .. });
    let mut left = vec![alone.orphaned()];
    while alone.orphaned() > 0 {
        let Actions { more, .. } = alone.turn();
        let in_flight = alone.replica.node().last().index - alone.replica.applier.applied();
        assert!(in_flight == 1 || (in_flight == 0 && more == (alone.orphaned() > 0)), "{in_flight} entries in flight");
        left.push(alone.orphaned());
        assert!(left.len() < 20, "{left:?}");
    }
    left.dedup();
    assert_eq!(left, [4_000, 2_976, 1_952, 928, 0]);
    assert_eq!(alone.replica.applier.store().index().range(0..u64::MAX).count(), 4_001);
    let last = alone.replica.node().last();
    alone.pass(1_000);
    assert_eq!(alone.replica.node().last(), last, "without orphans an idle leader writes nothing");
}

#[test]
fn the_next_leader_finishes_the_collection() {
    let mut alone = upgraded(Limits::default());
    assert_matches!(alone.write_record(collection(b"k", 1, 4_000)), Outcome::Written { .. });
    assert_matches!(alone.execute(&Operation::Set { key: b"k", value: b"string" }), Outcome::Written { .. });
    assert_eq!(alone.orphaned(), 4_000);
    let alone = alone.restart();
    assert_eq!(alone.orphaned(), 0);
    assert_eq!(alone.replica.applier.store().index().range(0..u64::MAX).count(), 1);
}

#[test]
fn a_full_disk_accepts_puts_that_shrink_and_collects_orphans() {
    let mut alone = upgraded(Limits::default());
    assert_matches!(alone.write_record(collection(b"k", 1, 2_000)), Outcome::Written { .. });
    alone.disk.set_free_bytes(Some(3 << 20));
    alone.fill(0, 20_000);
    assert_matches!(alone.write_record(record(&[head(b"k", 1, false)])), Outcome::Busy(_));
    assert_matches!(alone.write_record(record(&[head(b"k", 1, true)])), Outcome::Written { .. });
    assert_matches!(alone.execute(&Operation::Delete { key: b"k" }), Outcome::Written { .. });
    assert!(alone.orphaned() == 2_000 && alone.replica.position().no_room.is_some());
    alone.pass(3_000);
    assert_eq!(alone.orphaned(), 0);
}

#[test]
fn an_entry_of_level_3_waits_for_its_segment_and_is_applied_in_short_turns() {
    let mut alone = upgraded(Limits::default());
    let record = collection(b"k", 1, MANY - 1);
    assert!(record.len() > 2 << 20, "it is larger than a segment");
    alone.request(vec![Request::Write { slot: 0 }], record);
    let mut turns_within = 0;
    let mut reply = None;
    for _ in 0..1_000 {
        let Actions { replies, more, .. } = alone.turn();
        if alone.replica.applier.is_within_entry() {
            turns_within += 1;
            assert!(more);
        }
        assert_eq!(alone.orphaned(), 0, "the head comes last, but only whole entries count");
        reply = replies.into_iter().next();
        if reply.is_some() {
            break;
        }
    }
    let reply = reply.expect("it is answered");
    assert!(matches!(reply.outcome, Outcome::Written { .. }), "{reply:?}");
    assert_eq!(turns_within, 2 * u64::from(MANY) / Limits::default().apply_turn);
    let alone = alone.restart();
    assert_eq!(alone.replica.applier.store().index().range(0..u64::MAX).count(), MANY as usize);
}

/// Proposes a large entry that removes the key `old` first. A lookup comes before it, and its reply has the key before
/// and after.
fn propose_large(alone: &mut Alone) -> u64 {
    let Outcome::Written { version } = alone.execute(&Operation::Set { key: b"old", value: b"v" }) else {
        panic!("it is written")
    };
    let keys: Vec<[u8; 2]> = (0..5_000_u16).map(u16::to_le_bytes).collect();
    let sets = keys.iter().map(|key| Operation::Set { key, value: b"" });
    let ops: Vec<Op<'_>> = [Operation::Remove { key: b"old" }].into_iter().chain(sets).map(Op::from).collect();
    let old = || Box::from(&b"old"[..]);
    let looks = Box::new(TransactionReads { before: vec![old()], after: vec![old()], otherwise: Vec::new() });
    alone.request(vec![Request::Lookup { slot: 0, key: old() }, Request::Transaction { slot: 1, looks }], record(&ops));
    version
}

#[test]
fn the_raft_thread_keeps_working_within_an_entry() {
    let mut alone = upgraded(Limits { apply_turn: 100, ..Limits::default() });
    let term = alone.replica.node().term();
    let user = user_key(b"user");
    let Outcome::Written { version: user_version } = alone.execute(&Operation::Set { key: &user, value: b"{}" }) else {
        panic!("written")
    };
    assert_matches!(alone.set_with_ttl(b"expiring", 10, term), Outcome::Written { .. });
    assert_matches!(alone.write_record(collection(b"orphan", 1, 3_000)), Outcome::Written { .. });
    assert_matches!(alone.execute(&Operation::Remove { key: b"orphan" }), Outcome::Written { .. });
    let version = propose_large(&mut alone);
    let mut replies = alone.until_partial();
    assert!(alone.orphaned() > 0);

    // Each of these makes the Raft thread look at the state: WATCH, permissions, expiry, garbage collection,
    // maintenance.
    let mut watching = record(&[Operation::Check { key: b"old", version: 0 }.into()]);
    bind_index(&mut watching, version);
    let rights = Permissions::User(Arc::new(UserRecord { key: user, version: user_version, users: 0, user: None }));
    alone.replica.handle(Event::Client(ClientBatch { rights, ..batch(vec![Request::Write { slot: 2 }], watching) }));
    for _ in 0..100 {
        alone.replica.tick(5);
        replies.extend(alone.turn().replies);
    }
    let outcomes: Vec<_> = replies.iter().map(|reply| (reply.slot, &reply.outcome)).collect();
    let [(0, Outcome::Found(found)), (1, Outcome::Transacted(transacted)), (2, Outcome::Refused { .. })] = outcomes[..]
    else {
        panic!("{outcomes:?}");
    };
    let versions: Vec<_> = transacted.found.iter().map(|found| found.as_ref().map(|found| found.version)).collect();
    assert_eq!(found.version, version);
    assert_eq!(versions, vec![Some(version), None]);
    assert!(!alone.has(b"expiring") && alone.orphaned() == 0);
}

#[test]
fn a_write_that_times_out_within_its_entry_is_answered_once() {
    let mut alone = upgraded(Limits { apply_turn: 100, ..Limits::default() });
    propose_large(&mut alone);
    let mut replies = alone.until_partial();
    alone.replica.tick(1_000);
    replies.extend(alone.replies_of_turns(100));
    let outcomes: Vec<_> = replies.iter().map(|reply| (reply.slot, &reply.outcome)).collect();
    assert!(matches!(outcomes[..], [(0, Outcome::Found(_)), (1, Outcome::Unknown(_))]), "{outcomes:?}");
    assert!(!alone.has(b"old"));
}

#[test]
fn the_position_of_a_failed_condition_saturates() {
    let mut alone = upgraded(Limits { apply_turn: u64::MAX, ..Limits::default() });
    let mut ops = vec![Op::from(Operation::Check { key: b"k", version: 0 }); MANY as usize];
    ops.push(Operation::Present { key: b"k" }.into());
    assert_matches!(alone.write_record(record(&ops)), Outcome::Refused { operation: u16::MAX, current: 0 });
}

#[test]
fn a_watched_key_is_validated_against_a_large_record_of_the_same_batch() {
    let mut alone = upgraded(Limits::default());
    let absent = Op::from(Operation::Check { key: b"k", version: 0 });
    let mut large = vec![absent; 5_000];
    large.push(Operation::End { key: b"k", version: 0 }.into());
    let mut records = record(&large);
    let separator = Op::from(Operation::Check { key: NEVER, version: 0 });
    for ops in [[absent, separator], [separator, absent]] {
        let mut bound = record(&ops);
        bind_index(&mut bound, alone.replica.applier.applied());
        records.extend(bound);
    }
    alone.request((0..3).map(|slot| Request::Write { slot }).collect(), records);
    let replies = alone.replies_of_turns(30);
    let is_written = |reply: &Reply<()>| (reply.slot, matches!(reply.outcome, Outcome::Written { .. }));
    assert_eq!(Vec::from_iter(replies.iter().map(is_written)), [(1, false), (0, true), (2, true)]);
}

#[test]
fn a_large_write_gets_more_time_before_the_disk_counts_as_slow() {
    let mut alone = upgraded(Limits::default());
    let value = vec![0; 6 << 20];
    alone.request(vec![Request::Write { slot: 0 }], record(&[Operation::Set { key: b"k", value: &value }.into()]));
    // Its segment is prepared, and the previous one sealed. Then the log writer takes the batch and never ends.
    alone.turn();
    alone.turn();
    assert_matches!(alone.replica.flush().jobs[..], [Job::Batch(_)]);
    alone.replica.tick(Limits::default().disk_slow_ms + 200);
    assert!(alone.replica.node().may_campaign());
    alone.replica.tick(20);
    assert!(!alone.replica.node().may_campaign());
}
