//! Tests of a replica that is the sole voter, on a simulated disk.

mod admission;
mod bulk_load;
mod collections;
mod direct_rounds;
mod eviction;
mod forks;
mod headroom;
mod history;
mod listed;
mod quiet;
mod read_leases;
mod resumptions;
mod room;

use super::*;
use crate::raft::{NodeId, Settings};
use crate::replica::event::{ClientBatch, ReplicaMessage, Request, TransactionReads};
use crate::replica::fixture::{Fixture as Alone, batch};
use crate::replica::headroom::DiskSpace;
use crate::replica::permissions::{Permissions, UserRecord};
use crate::replica::reads::{EarlyRead, ReadIndexQueue};
use crate::replica::time::LeaderTimeSample;
use crate::storage::files::record::{Operation, encode_operation, encode_operations};
use crate::storage::files::reserved::user_key;
use crate::storage::files::state_hash::Checkpoint;
use crate::storage::log::LogSpace;
use std::assert_matches;

impl Alone {
    fn new(limits: Limits) -> Alone {
        Alone::with(limits, Vec::new())
    }

    /// Creates the node with learners that never reply.
    fn with(limits: Limits, learners: Vec<NodeId>) -> Alone {
        Alone::of_cluster(1, learners, Settings::default(), limits)
    }

    /// Reports only the free space, as a node does that counts nothing.
    fn set_disk_space(&mut self, own_disk: DiskSpace) {
        self.replica.set_surroundings(Surroundings { own_disk, ..Surroundings::default() });
    }

    fn lead(&mut self) {
        self.pass(1_000);
        assert!(self.replica.is_leader(), "{:?}", self.replica.position());
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.replica.tick(1);
            self.turn();
        }
    }

    /// Takes `count` turns, and returns their replies.
    fn replies_of_turns(&mut self, count: usize) -> Vec<Reply<()>> {
        let mut replies = Vec::new();
        for _ in 0..count {
            replies.extend(self.turn().replies);
        }
        replies
    }

    /// Makes one write and returns its outcome.
    fn execute(&mut self, operation: &Operation<'_>) -> Outcome {
        let mut records = Vec::new();
        encode_operation(&mut records, operation);
        self.outcome_of(batch(vec![Request::Write { slot: 0 }], records))
    }

    /// Whether a read may be looked up.
    fn reads(&mut self) -> bool {
        matches!(self.outcome_of(ClientBatch { barrier: Some(0), ..batch(Vec::new(), Vec::new()) }), Outcome::Proceed)
    }

    /// Sets a key with a TTL of `ttl`, as a connection would that has seen the leader time of `term`.
    fn set_with_ttl(&mut self, key: &[u8], ttl: u64, term: u64) -> Outcome {
        let (_, time) = self.replica.leader_time().expect("the leader knows the time");
        let mut records = Vec::new();
        let expires_at = LeaderTimeSample { term, time, age: 0 }.deadline(ttl);
        encode_operation(&mut records, &Operation::SetWithLife { key, value: b"v", life: expires_at });
        self.outcome_of(ClientBatch { timed: term, ..batch(vec![Request::Write { slot: 0 }], records) })
    }

    fn has(&self, key: &[u8]) -> bool {
        self.replica.applier.store().lookup(key).is_some()
    }

    fn outcome_of(&mut self, batch: ClientBatch<()>) -> Outcome {
        self.replica.handle(Event::Client(batch));
        for _ in 0..10 {
            if let Some(reply) = self.turn().replies.pop() {
                return reply.outcome;
            }
        }
        panic!("no reply in {:?}", self.replica.position());
    }
}

#[test]
fn a_key_expires_after_its_ttl_unless_it_was_overwritten() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let term = alone.replica.node().term();
    assert!(matches!(alone.set_with_ttl(b"k", 500, term + 1), Outcome::Busy(_)), "the time of another leader");
    for number in 0..600_u16 {
        assert_matches!(alone.set_with_ttl(&number.to_le_bytes(), 500, term), Outcome::Written { .. });
    }
    assert_matches!(alone.set_with_ttl(b"later", 1_000, term), Outcome::Written { .. });
    assert_matches!(alone.execute(&Operation::Set { key: &[0, 0], value: b"for ever" }), Outcome::Written { .. });
    alone.pass(495);
    assert!((0..600_u16).all(|number| alone.has(&number.to_le_bytes())));
    alone.pass(30);
    assert!((1..600_u16).all(|number| !alone.has(&number.to_le_bytes())), "more than one group of expiries");
    assert!(alone.has(&[0, 0]) && alone.has(b"later"));
    assert_eq!(alone.replica.applier.store().keys(), 2, "the clock record is not a client's key");
    alone.pass(600);
    assert!(!alone.has(b"later"));
    let last = alone.replica.node().last();
    alone.pass(30_000);
    assert_eq!(alone.replica.node().last(), last, "without TTLs an idle leader writes nothing");
}

#[test]
fn a_value_that_is_written_while_its_predecessor_expires_stays() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let term = alone.replica.node().term();
    assert_matches!(alone.set_with_ttl(b"k", 500, term), Outcome::Written { .. });
    alone.pass(490);
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Set { key: b"k", value: b"for ever" });
    alone.request(vec![Request::Write { slot: 0 }], records);
    // When the old value expires, the new one is in the log but not applied.
    alone.replica.tick(100);
    alone.pass(100);
    assert!(alone.has(b"k"));
}

#[test]
fn a_new_leader_knows_the_time_when_it_serves_and_returns_no_stamps_before() {
    let mut alone = Alone::with(Limits::default(), vec![NodeId(2)]);
    let mut broadcasts = Vec::new();
    for _ in 0..1_000 {
        alone.replica.tick(1);
        alone.replica.handle(Event::Note(NodeId(2), ReplicaMessage::Heard { stamp: 5 }));
        let notes = alone.turn().notes;
        assert_eq!(alone.replica.serving() > 0, alone.replica.leader_time().is_some());
        for (_, note) in notes {
            if let ReplicaMessage::LeaderTime { time, stamp, .. } = note {
                broadcasts.push((time > 0, stamp));
            }
        }
    }
    assert!(
        broadcasts.len() > 2 && broadcasts[0] == (false, 0) && broadcasts[1..].iter().all(|told| *told == (true, 5)),
        "{broadcasts:?}"
    );
}

#[test]
fn keys_expire_on_a_full_disk_and_failed_expiries_do_not_count_as_refused_clients() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let term = alone.replica.node().term();
    // Together, their expiry records do not fit into half a spare segment.
    let sessions: Vec<String> = (0..600).map(|number| format!("session:{number:064x}")).collect();
    // The first key to expire is so long that it fits only into a regular segment.
    let long = vec![7; 64 << 10];
    assert_matches!(alone.set_with_ttl(&long, 20_000, term), Outcome::Written { .. });
    for key in &sessions {
        assert_matches!(alone.set_with_ttl(key.as_bytes(), 30_000, term), Outcome::Written { .. });
    }
    alone.disk.set_free_bytes(Some(4 << 20));
    alone.fill(0, 20_000);
    alone.disk.set_free_bytes(Some(0));
    // The log continues in a spare segment, and deleting these values frees too little space for a regular one.
    for number in 0..15 {
        assert_matches!(alone.execute(&Operation::Remove { key: &key_of(0, number) }), Outcome::Written { .. });
    }
    alone.pass(5_000);
    assert!(alone.has(sessions[0].as_bytes()) && alone.replica.position().no_room.is_some());
    let refused = |alone: &Alone| alone.replica.metrics.busy_nodes.get() + alone.replica.metrics.busy_room.get();
    let before = refused(&alone);
    assert!(before > 0);
    alone.pass(32_000);
    assert!(sessions.iter().all(|key| !alone.has(key.as_bytes())));
    assert!(alone.has(&long));
    assert_eq!(refused(&alone), before);
    alone.disk.set_free_bytes(None);
    alone.pass(1_500);
    assert!(!alone.has(&long), "it expires once there is space");
}

#[test]
fn keys_that_are_looked_up_for_replies_count_towards_the_apply_limit() {
    let mut alone = Alone::new(Limits { apply_slice: 2, apply_turn: 5, ..Limits::default() });
    alone.lead();
    let mut records = Vec::new();
    for key in 0..10_u8 {
        encode_operation(&mut records, &Operation::Set { key: &[key], value: b"v" });
    }
    let looks = || Box::new(TransactionReads { after: vec![Box::from(&b"k"[..]); 4], ..TransactionReads::default() });
    let requests = (0..10).map(|slot| Request::Transaction { slot, looks: looks() }).collect();
    alone.request(requests, records);
    let answered: Vec<usize> = (0..15).map(|_| alone.turn().replies.len()).collect();
    assert!(answered.iter().sum::<usize>() == 10 && answered.iter().all(|answered| *answered <= 1), "{answered:?}");
}

#[test]
fn small_operations_count_with_the_memory_that_they_take() {
    let mut alone = Alone::new(Limits { uncommitted_bytes: 10_000, ..Limits::default() });
    alone.lead();
    let mut record = Vec::new();
    let keys: Vec<[u8; 1]> = (0..200).map(|key| [key]).collect();
    encode_operations(&mut record, &keys.iter().map(|key| Operation::Remove { key }).collect::<Vec<_>>());
    for slot in 0..2 {
        alone.request(vec![Request::Write { slot }], record.clone());
    }
    let replies = alone.replica.flush().replies;
    assert!(
        matches!(&replies[..], [Reply { slot: 1, outcome: Outcome::Busy(text), .. }] if text.contains("majority")),
        "{replies:?}"
    );
}

#[test]
fn a_write_enters_the_log_only_while_its_clients_permissions_are_unchanged() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let own = user_key(b"own");
    let other = user_key(b"other");
    let change = |alone: &mut Alone, key: &[u8]| match alone.execute(&Operation::Set { key, value: b"{}" }) {
        Outcome::Written { version } => version,
        outcome => panic!("{outcome:?}"),
    };
    let version = change(&mut alone, &own);
    let record = UserRecord { key: own.clone(), version, users: version, user: None };
    let permissions = Permissions::User(Arc::new(record));
    // Submits the change of a user, if any, and then a write, both before the leader applies anything.
    let write_after = |alone: &mut Alone, changed: Option<&[u8]>, permissions: &Permissions| {
        let mut submit = |slot, key: &[u8], rights: Permissions| {
            let mut records = Vec::new();
            encode_operation(&mut records, &Operation::Set { key, value: b"v" });
            let batch = ClientBatch { rights, ..batch(vec![Request::Write { slot }], records) };
            alone.replica.handle(Event::Client(batch));
        };
        if let Some(key) = changed {
            submit(0, key, Permissions::Root);
        }
        submit(1, b"k", permissions.clone());
        let replies = alone.replies_of_turns(5);
        let own = replies.into_iter().find(|reply| reply.slot == 1).expect("a reply");
        matches!(own.outcome, Outcome::Written { .. })
    };
    assert!(write_after(&mut alone, None, &permissions), "nothing has changed");
    assert!(write_after(&mut alone, Some(&other), &permissions), "only another user changes before it");
    assert!(!write_after(&mut alone, Some(&own), &permissions), "the user changes before it");
    assert!(!write_after(&mut alone, None, &permissions), "the user has changed");
    assert!(!write_after(&mut alone, None, &Permissions::Open), "there are users");
    assert!(write_after(&mut alone, Some(&own), &Permissions::Root), "root needs no record");
}

#[test]
fn the_replica_handles_other_events_between_turns_of_applying() {
    let mut alone = Alone::new(Limits { apply_slice: 2, apply_turn: 5, ..Limits::default() });
    alone.lead();
    let mut records = Vec::new();
    for key in 0..20_u8 {
        encode_operation(&mut records, &Operation::Set { key: &[key], value: b"v" });
    }
    let requests = (0..20).map(|slot| Request::Write { slot }).collect();
    alone.request(requests, records);
    let mut answered = Vec::new();
    let mut unfinished = 0;
    while answered.iter().sum::<usize>() < 20 {
        let before = alone.replica.position().applied;
        let Actions { replies, more, .. } = alone.turn();
        assert!(alone.replica.position().applied <= before + 5, "more than one turn was applied at once");
        if more {
            unfinished += 1;
        }
        answered.push(replies.len());
        assert!(answered.len() < 20, "{answered:?}");
    }
    assert!(unfinished >= 3, "the replica did not ask for further turns: {answered:?}");
}

#[test]
fn uncommitted_writes_are_limited_but_a_single_record_of_any_size_fits() {
    let mut alone = Alone::new(Limits { uncommitted_bytes: 10_000, ..Limits::default() });
    alone.lead();
    let propose = |alone: &mut Alone, bytes: usize| {
        let mut records = Vec::new();
        encode_operation(&mut records, &Operation::Set { key: b"k", value: &vec![7; bytes] });
        alone.request(vec![Request::Write { slot: 0 }], records);
    };
    let waits = |outcome: &Outcome| matches!(outcome, Outcome::Busy(reason) if reason.contains("waits for a majority"));
    propose(&mut alone, 50_000);
    // The disk is not asked for anything, so nothing is committed.
    propose(&mut alone, 1);
    let refused = alone.replica.flush();
    assert!(matches!(&refused.replies[..], [Reply { outcome, .. }] if waits(outcome)), "{:?}", refused.replies);
    for job in refused.jobs {
        alone.write(job);
    }
    for bytes in [4_000, 4_000, 4_000] {
        propose(&mut alone, bytes);
    }
    let replies = alone.replies_of_turns(10);
    let written = replies.iter().filter(|reply| matches!(reply.outcome, Outcome::Written { .. })).count();
    assert_eq!(written, 3, "the large one and two of 4,000 bytes; the third goes beyond the limit");
}

#[test]
fn a_full_index_refuses_writes_until_keys_are_deleted() {
    // Short keys are packed.
    for (bytes, limit) in [(1_024, 1 << 20), (16, 1 << 18)] {
        let mut alone = Alone::new(Limits { index_bytes: limit, ..Limits::default() });
        alone.lead();
        let mut ask = |operation: &Operation<'_>| alone.execute(operation);
        let key = |number: u32| [&number.to_le_bytes()[..], &vec![7; bytes - 4]].concat();
        let mut last = 0;
        while let Outcome::Written { .. } = ask(&Operation::Set { key: &key(last), value: b"v" }) {
            last += 1;
            assert!(last < 5_000, "the index takes more than it may");
        }
        assert!(last > 100, "only {last} keys fit");
        let refused =
            |outcome: Outcome| matches!(outcome, Outcome::Busy(reason) if reason.contains("--max-index-bytes"));
        assert!(refused(ask(&Operation::CompareAndSet { key: &key(0), expected: 0, value: b"v" })));
        assert!(refused(ask(&Operation::Set { key: &key(0), value: b"another" })));
        // The last key may have made a table grow, by more memory than deleting one key frees.
        let mut taken_again = false;
        for number in 0..last / 8 {
            assert_matches!(ask(&Operation::Delete { key: &key(number) }), Outcome::Written { .. });
            if let Outcome::Written { .. } = ask(&Operation::Set { key: &key(last), value: b"v" }) {
                taken_again = true;
                break;
            }
        }
        assert!(taken_again, "the memory of an eighth of {last} keys is not given back");
    }
}

#[test]
fn a_full_disk_refuses_writes_with_a_reason_serves_reads_and_resumes_when_there_is_space() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let value = vec![7; 20_000];
    let set = |alone: &mut Alone| alone.execute(&Operation::Set { key: b"key", value: &value });
    assert_matches!(set(&mut alone), Outcome::Written { .. });
    alone.disk.set_free_bytes(Some(1000));
    let mut written = 0;
    let refusal = loop {
        match set(&mut alone) {
            Outcome::Written { .. } => written += 1,
            Outcome::Busy(text) if text.contains("needs") => break text,
            Outcome::Busy(_) => {}
            other => panic!("a write on a full disk ended with {other:?}"),
        }
        assert!(written < 200, "more is written than there is space for");
    };
    // The last segment is not for clients.
    assert!(written > 40 && written < 60, "{written} writes fit the rest of a segment");
    assert_matches!(alone.execute(&Operation::Set { key: b"key", value: b"small" }), Outcome::Busy(_));
    assert!(refusal.starts_with("no space for the next log segment: simulated/"), "{}", &*refusal);
    assert!(refusal.contains(".log needs 1048576 bytes, the file system has 1000 left"), "{}", &*refusal);
    let reason = alone.replica.position().no_room.expect("it is known");
    assert!(refusal.contains(&*reason));

    alone.pass(5_000);
    assert!(alone.replica.is_leader() && alone.reads(), "{:?}", alone.replica.position());
    assert_matches!(set(&mut alone), Outcome::Busy(_));
    // There is space for fifteen new leaders: one block for each no-op.
    assert_matches!(alone.replica.log.room(15 * 4096), LogSpace::Yes);

    // Another application uses up the remaining space. The reason in the refusal is updated.
    alone.disk.set_free_bytes(Some(10));
    alone.pass(1_500);
    assert_matches!(set(&mut alone), Outcome::Busy(text) if text.contains("has 10 left"));
    alone.disk.set_free_bytes(None);
    alone.pass(1_500);
    assert_eq!(alone.replica.position().no_room, None);
    assert_matches!(set(&mut alone), Outcome::Written { .. });
}

impl Alone {
    /// Kills the process and starts it again.
    fn restart(self) -> Alone {
        let Alone { disk, replica, .. } = self;
        let limits = replica.limits.clone();
        drop(replica);
        disk.kill();
        let mut alone = Alone::start(disk, Vec::new(), Settings::default(), limits);
        alone.lead();
        alone
    }

    /// Sets keys until the disk stays full. Returns the number of keys written.
    fn fill(&mut self, round: u8, bytes: usize) -> u32 {
        let value = vec![7; bytes];
        let mut count = 0;
        let mut refused = 0;
        while refused < 5 {
            match self.execute(&Operation::Set { key: &key_of(round, count), value: &value }) {
                Outcome::Written { .. } => {
                    count += 1;
                    refused = 0;
                }
                Outcome::Busy(_) => {
                    refused += 1;
                    self.pass(1_000);
                }
                other => panic!("a write on a full disk ended with {other:?}"),
            }
        }
        count
    }
}

fn key_of(round: u8, number: u32) -> Vec<u8> {
    [&[round][..], &number.to_le_bytes()].concat()
}

#[test]
fn a_full_disk_accepts_deletes_and_then_has_space_for_other_writes_again() {
    // The length of the values, and how many keys of ten are removed.
    let cases = [(20_000, 2), (20_000, 10), (200_000, 3), (2_000, 4)];
    for (bytes, removed) in crate::runtime::fixture::one_in(cases.len(), crate::runtime::fixture::seed(), cases) {
        let mut alone = Alone::new(Limits { retain_log_bytes: 4 << 20, ..Limits::default() });
        alone.lead();
        alone.disk.set_free_bytes(Some(20 << 20));
        let mut keys = Vec::new();
        let mut expected = (10 << 20) / bytes;
        for round in 0..5 {
            let what = format!("{removed} of 10 values of {bytes} bytes, round {round}");
            let count = alone.fill(round, bytes);
            assert!(count as usize >= expected, "{what}: space for {count} values, not {expected}");
            keys.extend((0..count).map(|number| key_of(round, number)));
            if round % 2 == 1 {
                alone = alone.restart();
            }
            // These keys are absent.
            for number in 0..2_000 {
                alone.execute(&Operation::Remove { key: &key_of(100, number) });
            }
            let (gone, left): (Vec<_>, Vec<_>) =
                std::mem::take(&mut keys).into_iter().enumerate().partition(|(at, _)| at % 10 < removed);
            for (_, key) in &gone {
                let mut tries = 0;
                while !matches!(alone.execute(&Operation::Remove { key }), Outcome::Written { .. }) {
                    tries += 1;
                    assert!(tries < 100, "{what}: {key:?} is not removed: {:?}", alone.replica.position());
                    alone.pass(100);
                }
            }
            alone.pass(10_000);
            keys = left.into_iter().map(|(_, key)| key).collect();
            expected = gone.len() / 2;
            assert_eq!(alone.replica.position().no_room, None, "{what}");
            assert_eq!(alone.replica.applier.store().keys(), keys.len() as u64, "{what}");
        }
    }
}

#[test]
fn a_value_that_needs_a_segment_of_its_own_is_refused_with_its_size() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    alone.disk.set_free_bytes(Some(2 << 20));
    let value = vec![7; 3 << 20];
    let set =
        |alone: &mut Alone, length: usize| alone.execute(&Operation::Set { key: b"key", value: &value[..length] });
    assert_matches!(set(&mut alone, 3 << 20), Outcome::Busy(text) if text.contains("is being prepared"));
    alone.turn();
    let missing = |text: &str| text.contains("needs 31") && text.contains("has 2097152 left");
    assert!(
        matches!(set(&mut alone, 3 << 20), Outcome::Busy(text) if missing(&text)),
        "{:?}",
        alone.replica.position()
    );
    // There is still space for small values.
    assert_matches!(set(&mut alone, 1000), Outcome::Written { .. });
    alone.disk.set_free_bytes(None);
    alone.pass(1_500);
    assert_matches!(set(&mut alone, 3 << 20), Outcome::Written { .. });
}

/// Writes until there is a new checkpoint, and returns it.
fn until_checkpoint(alone: &mut Alone) -> Checkpoint {
    loop {
        alone.execute(&Operation::Set { key: b"key", value: b"value" });
        if let Some(newest) = alone.replica.position().state_hash {
            return newest;
        }
    }
}

#[test]
fn a_leader_notifies_only_the_nodes_that_differ_from_a_majority() {
    let mut alone = Alone::with(Limits::default(), vec![NodeId(2), NodeId(3)]);
    alone.lead();
    let own = until_checkpoint(&mut alone);
    let other = Checkpoint { hash: StateHash::START, ..own };
    for (peer, reported, expected) in [
        (2, own, vec![]),
        (
            2,
            other,
            vec![(NodeId(2), ReplicaMessage::Diverged { index: own.index, expected: own.hash, found: other.hash })],
        ),
        // Node 2 has been notified already, and is not notified again.
        (3, own, vec![]),
        // This node has no hash for that entry.
        (2, Checkpoint { index: 4 * own.index, ..other }, vec![]),
    ] {
        alone.replica.handle(Event::Note(NodeId(peer), ReplicaMessage::StateHash(reported)));
        let actions = alone.turn();
        assert_eq!(actions.notes, expected, "{reported:?}");
        assert!(actions.fatal.is_none() && alone.replica.position().state_hash_alarm.is_none());
    }
}

#[test]
fn a_node_exits_only_if_the_diverged_hash_is_that_of_its_current_state() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let Checkpoint { index, hash } = until_checkpoint(&mut alone);
    let other = StateHash::START;
    for (note, exits) in [
        (ReplicaMessage::Diverged { index, expected: hash, found: other }, false),
        (ReplicaMessage::Diverged { index, expected: hash, found: hash }, false),
        (ReplicaMessage::Diverged { index: 2 * index, expected: other, found: hash }, false),
        (ReplicaMessage::Diverged { index, expected: other, found: hash }, true),
    ] {
        alone.replica.handle(Event::Note(NodeId(2), note));
        let fatal = alone.turn().fatal.map(|error| (error.exit_code(), error.to_string()));
        assert_eq!(fatal.is_some(), exits, "{note:?}: {fatal:?}");
        assert!(fatal.is_none_or(|(code, text)| code == 7
            && text.contains(&hash.to_string())
            && text.contains(&other.to_string())));
    }
}

#[test]
fn an_early_read_counts_only_in_the_term_of_its_lookup() {
    let mut alone = Alone::new(Limits::default());
    let mut led_without_serving = false;
    while alone.replica.serving() == 0 {
        alone.replica.tick(1);
        if alone.replica.is_leader() && alone.replica.serving() == 0 {
            led_without_serving = true;
        }
        assert!(
            alone.replica.serving() == 0 || alone.replica.position().applied > 0,
            "nothing of this term is applied"
        );
        alone.turn();
        assert!(
            alone.replica.position().applied > 0 || alone.replica.serving() == 0,
            "nothing of this term is applied"
        );
    }
    assert!(
        led_without_serving,
        "a leader whose first entry is not applied may know less than was acknowledged before it"
    );
    let term = alone.replica.serving();
    assert_eq!(term, alone.replica.node().term());
    let queue = Arc::new(ReadIndexQueue::new());
    for (slot, term) in [(1, term - 1), (2, term), (3, term + 1)] {
        queue.enter(EarlyRead { client: (), slot, term, deadline_ms: 1_000 });
    }
    alone.replica.handle(Event::Reads(queue));
    let mut replies = alone.replies_of_turns(10);
    replies.sort_by_key(|reply| reply.slot);
    let outcomes: Vec<&Outcome> = replies.iter().map(|reply| &reply.outcome).collect();
    assert!(matches!(outcomes[..], [Outcome::Busy(_), Outcome::Proceed, Outcome::Busy(_)]), "{outcomes:?}");
}

#[test]
fn a_leader_is_fresh_only_as_far_as_it_has_applied() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Set { key: b"k", value: b"" });
    alone.request(vec![Request::Write { slot: 0 }], records);
    alone.replica.set_clock(60_000);
    for (apply_turn, is_fresh) in [(0, false), (1, true)] {
        alone.replica.limits.apply_turn = apply_turn;
        alone.pass(10);
        alone.replica.fresh_at();
        assert_eq!(alone.replica.age.fresh_at > 0, is_fresh);
    }
}
