//! Tests of garbage collection and of large entries, on a sole voter at feature level 3.

use super::*;
use crate::storage::files::record::{MAX_OPERATIONS_LEVEL_2, Op, TypedPut, bind_index, encode_ops};
use crate::storage::files::reserved::element_prefix;
use crate::storage::files::value_type::{ValueKind, ValueType};

fn upgraded(limits: Limits) -> Alone {
    let mut alone = Alone::new(limits);
    alone.replica.enable_upgrades(Arc::default());
    alone.replica.enable_admission_control();
    alone.lead();
    assert_eq!(alone.replica.level(), 3);
    alone
}

fn record(ops: &[Op<'_>]) -> Vec<u8> {
    let mut record = Vec::new();
    encode_ops(&mut record, ops);
    record
}

fn head(key: &[u8], collection: u64, shrinks: bool) -> Op<'_> {
    Op::Typed(TypedPut {
        key,
        value: b"",
        expires_at: 0,
        kind: ValueKind { value_type: ValueType::Set, collection },
        shrinks,
    })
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
        assert!(matches!(alone.write_record(collection(key, id, 4_000)), Outcome::Written { .. }));
    }
    assert!(matches!(alone.execute(&Operation::Delete { key: b"deleted" }), Outcome::Written { .. }));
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
    assert!(matches!(alone.write_record(collection(b"k", 1, 4_000)), Outcome::Written { .. }));
    assert!(matches!(alone.execute(&Operation::Set { key: b"k", value: b"string" }), Outcome::Written { .. }));
    assert_eq!(alone.orphaned(), 4_000);
    let alone = alone.restart();
    assert_eq!(alone.orphaned(), 0);
    assert_eq!(alone.replica.applier.store().index().range(0..u64::MAX).count(), 1);
}

#[test]
fn a_full_disk_accepts_puts_that_shrink_and_collects_orphans() {
    let mut alone = upgraded(Limits::default());
    assert!(matches!(alone.write_record(collection(b"k", 1, 2_000)), Outcome::Written { .. }));
    alone.disk.set_free_bytes(Some(3 << 20));
    alone.fill(0, 20_000);
    assert!(matches!(alone.write_record(record(&[head(b"k", 1, false)])), Outcome::Busy(_)));
    assert!(matches!(alone.write_record(record(&[head(b"k", 1, true)])), Outcome::Written { .. }));
    assert!(matches!(alone.execute(&Operation::Delete { key: b"k" }), Outcome::Written { .. }));
    assert!(alone.orphaned() == 2_000 && alone.replica.position().no_room.is_some());
    alone.pass(3_000);
    assert_eq!(alone.orphaned(), 0);
}

#[test]
fn the_largest_entry_waits_for_its_segment_and_is_applied_in_short_turns() {
    let mut alone = upgraded(Limits::default());
    let record = collection(b"k", 1, MAX_OPERATIONS_LEVEL_2 as u32 - 1);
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
    assert_eq!(turns_within, 2 * MAX_OPERATIONS_LEVEL_2 as u64 / Limits::default().apply_turn);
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
    assert!(matches!(alone.set_with_ttl(b"expiring", 10, term), Outcome::Written { .. }));
    assert!(matches!(alone.write_record(collection(b"orphan", 1, 3_000)), Outcome::Written { .. }));
    assert!(matches!(alone.execute(&Operation::Remove { key: b"orphan" }), Outcome::Written { .. }));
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
    let [(0, Outcome::Found(found)), (2, Outcome::Refused { .. }), (1, Outcome::Transacted(transacted))] = outcomes[..]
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
