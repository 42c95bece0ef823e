//! Tests of a replica with admission control: the hold queue, quiescing, expiry on access, and records bound to an
//! index or a term.

use crate::raft::{Envelope, Message, NodeId, Settings};
use crate::replica::Replica;
use crate::replica::admission::AdmissionState;
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::replica::event::{ClientBatch, Event, Incoming, MembershipRequest, Request};
use crate::replica::fixture::{Fixture, batch};
use crate::replica::headroom::DiskSpace;
use crate::replica::outcome::{Cause, Outcome, Reply};
use crate::replica::permissions::Permissions;
use crate::replica::resources::PeerDisk;
use crate::replica::room::SpaceReport;
use crate::replica::start::Limits;
use crate::runtime::mailbox::bounded;
use crate::storage::files::record::{Operation, bind_index, bind_term, encode_operations};
use crate::storage::files::reserved::user_key;
use crate::storage::index::store::Store;
use crate::storage::log::jobs::Job;
use std::assert_matches;
use std::collections::BTreeMap;

const SECOND: NodeId = NodeId(2);

/// Node 1 as leader. The other voters reply immediately.
struct TestLeader {
    node: Fixture,
    oversized: usize,
    outcomes: BTreeMap<u64, Outcome>,
    /// The followers acknowledge no entry.
    followers_lag: bool,
    /// The followers report full disks.
    followers_full: bool,
    /// Only the second node does.
    second_full: bool,
    /// The followers report disks that do not respond.
    followers_stall: bool,
    /// The nodes that were sent `TimeoutNow`.
    successors: Vec<NodeId>,
}

impl TestLeader {
    fn new(voters: u32, limits: Limits) -> TestLeader {
        TestLeader::elect(Fixture::of_cluster(voters, Vec::new(), Settings::default(), limits))
    }

    fn elect(mut node: Fixture) -> TestLeader {
        node.replica.admission_control = true;
        let oversized = node.replica.oversized_batch_bytes();
        let mut leader = TestLeader {
            node,
            oversized,
            outcomes: BTreeMap::new(),
            followers_lag: false,
            followers_full: false,
            second_full: false,
            followers_stall: false,
            successors: Vec::new(),
        };
        leader.pass(1_500);
        assert!(leader.replica().serving() > 0);
        leader
    }

    /// A leader of three nodes whose log accepts one write of 600 bytes at a time.
    fn with_small_backlog() -> TestLeader {
        TestLeader::new(3, Limits { uncommitted_bytes: 1_000, ..Limits::default() })
    }

    fn replica(&mut self) -> &mut Replica<()> {
        &mut self.node.replica
    }

    fn store(&self) -> &Store {
        self.node.replica.applier.store()
    }

    fn receive(&mut self, from: NodeId, term: u64, message: Message) {
        let envelope = Envelope { from, to: NodeId(1), term, message };
        self.replica().handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
    }

    fn turn(&mut self) {
        let actions = self.node.turn();
        self.record_replies(actions.replies);
        for Envelope { to, message, .. } in actions.send.into_iter().map(|outgoing| outgoing.envelope) {
            let reply = match message {
                Message::PreVote { proposed_term, .. } if self.successors.is_empty() => {
                    Message::PreVoteReply { proposed_term, granted: true }
                }
                Message::Vote { .. } => Message::VoteReply { granted: true },
                Message::Append { prev, entries, round, .. } if !self.followers_lag => {
                    Message::Appended { matched: prev.index + entries.count(), round }
                }
                Message::Heartbeat { round, .. } => Message::HeartbeatReply {
                    round,
                    verified: if self.followers_lag { 0 } else { self.node.replica.node().commit() },
                    able: !self.followers_full && !self.followers_stall,
                    short: self.followers_full || (self.second_full && to == SECOND),
                },
                Message::TimeoutNow => {
                    self.successors.push(to);
                    continue;
                }
                _ => continue,
            };
            let term = self.replica().node().durable_term();
            self.receive(to, term, reply);
        }
    }

    fn record_replies(&mut self, replies: Vec<Reply<()>>) {
        for Reply { slot, outcome, .. } in replies {
            assert!(self.outcomes.insert(slot, outcome).is_none(), "request {slot} is answered twice");
        }
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.replica().tick(1);
            self.turn();
        }
    }

    /// The followers acknowledge all entries, and keep up from now on.
    fn catch_up(&mut self) {
        self.followers_lag = false;
        let term = self.replica().node().term();
        let matched = self.replica().node().last().index;
        for peer in [SECOND, NodeId(3)] {
            self.receive(peer, term, Message::Appended { matched, round: 0 });
        }
        self.pass(50);
    }

    fn send(&mut self, batch: ClientBatch<()>) {
        self.replica().handle(Event::Client(batch));
    }

    /// Makes one write, and returns its version.
    fn write(&mut self, operations: &[Operation<'_>]) -> u64 {
        self.send(writes(u64::MAX, &[record(operations)]));
        self.pass(5);
        let version = self.version(u64::MAX);
        self.outcomes.remove(&u64::MAX);
        version
    }

    fn version(&self, slot: u64) -> u64 {
        match self.outcomes.get(&slot) {
            Some(Outcome::Written { version }) => *version,
            other => panic!("request {slot} has the outcome {other:?}"),
        }
    }

    fn is_busy(&self, slot: u64, cause: Cause) -> bool {
        matches!(self.outcomes.get(&slot), Some(Outcome::Busy(busy)) if busy.cause == cause)
    }

    /// Causes backpressure: afterwards request 1 is in the log, and request 2 is held.
    fn congest(&mut self) {
        self.followers_lag = true;
        self.send(set(1, 600));
        self.send(set(2, 600));
        assert_eq!(self.replica().admission(), AdmissionState::WritesPaused);
    }

    fn request_transfer(&mut self) -> CommandVerdict {
        let (answer, answers) = bounded(1);
        self.replica().handle(Event::Order(MembershipRequest { order: MembershipCommand::Transfer(SECOND), answer }));
        answers.try_recv().expect("the reply is immediate").expect("it leads")
    }

    /// Lets node 2 request a vote in the next term. Returns the term that this ends.
    fn lose_election(&mut self) -> u64 {
        let term = self.replica().node().term();
        let last = self.replica().node().last();
        self.receive(SECOND, term + 1, Message::Vote { last, transfer: true });
        self.turn();
        assert!(!self.replica().is_leader());
        term
    }

    fn time(&mut self) -> u64 {
        self.replica().leader_time().expect("it leads").1
    }
}

fn record(operations: &[Operation<'_>]) -> Vec<u8> {
    let mut record = Vec::new();
    encode_operations(&mut record, operations);
    record
}

/// A batch of these records, with slots from `first` on.
fn writes(first: u64, records: &[Vec<u8>]) -> ClientBatch<()> {
    batch((0..records.len() as u64).map(|number| Request::Write { slot: first + number }).collect(), records.concat())
}

/// A batch of one SET whose record has exactly `bytes`.
fn set(slot: u64, bytes: usize) -> ClientBatch<()> {
    let framing = record(&[Operation::Set { key: b"k", value: b"" }]).len();
    writes(slot, &[record(&[Operation::Set { key: b"k", value: &vec![7; bytes - framing] }])])
}

fn barrier(slot: u64) -> ClientBatch<()> {
    ClientBatch { barrier: Some(slot), ..batch(Vec::new(), Vec::new()) }
}

// ---- the hold queue ----

#[test]
fn nothing_overtakes_a_held_batch() {
    let mut leader = TestLeader::with_small_backlog();
    leader.congest();
    leader.send(set(3, 50));
    leader.send(barrier(4));
    leader.pass(100);
    assert!(leader.outcomes.is_empty(), "{:?}", leader.outcomes);
    leader.catch_up();
    assert_eq!([2, 3].map(|slot| leader.version(slot) - leader.version(1)), [1, 2]);
    assert_matches!(leader.outcomes[&4], Outcome::Proceed);
    assert_eq!(leader.replica().admission(), AdmissionState::Open);
    assert_eq!(leader.replica().metrics.busy_quorum.get(), 0);
}

#[test]
fn a_batch_waits_for_a_slow_disk() {
    let mut leader = TestLeader::new(1, Limits { stage_clients_bytes: 1_000, ..Limits::default() });
    leader.send(set(1, 600));
    let jobs: Vec<Job> = leader.replica().flush().jobs;
    leader.send(set(2, 600));
    leader.pass(100);
    assert_eq!(leader.outcomes.len(), 0);
    assert_eq!(leader.replica().admission(), AdmissionState::WritesPaused);
    for job in jobs {
        leader.node.write(job);
    }
    leader.pass(5);
    assert_eq!(leader.version(2), leader.version(1) + 1);
}

#[test]
fn batches_wait_for_the_next_segment_and_fail_once_the_disk_is_known_to_be_full() {
    let mut leader = TestLeader::new(1, Limits::default());
    for slot in 0..10 {
        leader.send(set(slot, 600_000));
    }
    assert_eq!(leader.replica().admission(), AdmissionState::WritesPaused);
    leader.pass(30);
    assert!((1..10).all(|slot| leader.version(slot) == leader.version(slot - 1) + 1));
    leader.node.disk.set_free_bytes(Some(0));
    for slot in 10..20 {
        leader.send(set(slot, 600_000));
    }
    leader.pass(5);
    assert!((12..20).all(|slot| leader.is_busy(slot, Cause::Disk)), "{:?}", leader.outcomes);
    assert_eq!(leader.replica().admission(), AdmissionState::Open);
}

#[test]
fn a_full_index_or_a_lost_majority_fails_immediately_despite_a_backlog() {
    for cause in [Cause::Index, Cause::Majority] {
        let mut leader = TestLeader::with_small_backlog();
        leader.congest();
        if cause == Cause::Index {
            leader.replica().limits.index_bytes = 0;
        } else {
            leader.followers_full = true;
        }
        leader.pass(100);
        assert!(leader.is_busy(2, cause), "{:?}", leader.outcomes);
    }
}

#[test]
fn a_write_waits_while_the_disks_of_a_majority_stall() {
    write_during_a_stall(TestLeader::new(3, Limits::default()));
}

#[test]
fn a_write_waits_while_one_voter_is_full_and_another_stalls() {
    write_during_a_stall(TestLeader { second_full: true, ..TestLeader::new(3, Limits::default()) });
}

fn write_during_a_stall(mut leader: TestLeader) {
    leader.followers_lag = true;
    leader.followers_stall = true;
    leader.send(ClientBatch { deadline_ms: 5_000, ..set(1, 50) });
    leader.pass(1_000);
    assert!(leader.replica().node().is_obstructed(false));
    leader.send(ClientBatch { deadline_ms: 5_000, ..set(2, 50) });
    leader.pass(100);
    assert!(leader.outcomes.is_empty(), "{:?}", leader.outcomes);
    leader.followers_stall = false;
    leader.catch_up();
    assert!(leader.version(1) < leader.version(2));
}

#[test]
fn each_held_batch_has_its_own_deadline_and_counts_once() {
    let mut leader = TestLeader::with_small_backlog();
    leader.congest();
    leader.send(ClientBatch { deadline_ms: 50, barrier: Some(4), ..set(3, 50) });
    leader.pass(49);
    assert!(leader.outcomes.is_empty());
    leader.pass(1);
    assert!(
        leader.is_busy(3, Cause::Load) && leader.is_busy(4, Cause::Load) && leader.outcomes.len() == 2,
        "{:?}",
        leader.outcomes
    );
    leader.pass(950);
    assert!(leader.is_busy(2, Cause::Load));
    assert_eq!(leader.replica().admission(), AdmissionState::Open);
    assert_eq!(leader.replica().metrics.busy_quorum.get(), 2);
}

#[test]
fn a_step_down_or_a_stop_returns_held_batches_not_executed() {
    for stops in [false, true] {
        let mut leader = TestLeader::with_small_backlog();
        leader.congest();
        leader.send(barrier(3));
        leader.node.preparer_hangs = true;
        leader.send(set(4, 2 << 20));
        if stops {
            let replies = leader.replica().close(std::iter::empty());
            leader.record_replies(replies);
        } else {
            leader.lose_election();
        }
        assert_matches!(leader.outcomes[&1], Outcome::Unknown(_));
        assert!(
            (2..=4).all(|slot| matches!(leader.outcomes[&slot], Outcome::NotLeader { .. })),
            "{:?}",
            leader.outcomes
        );
        assert_eq!(leader.replica().admission(), AdmissionState::Open);
    }
}

#[test]
fn permissions_are_checked_when_a_held_batch_is_proposed() {
    let mut leader = TestLeader::with_small_backlog();
    leader.congest();
    leader.send(writes(3, &[record(&[Operation::Set { key: &user_key(b"first"), value: b"{}" }])]));
    leader.send(ClientBatch { rights: Permissions::Open, ..set(4, 50) });
    leader.catch_up();
    assert!(leader.version(3) > 0 && leader.is_busy(4, Cause::Load), "{:?}", leader.outcomes);
}

#[test]
fn an_oversized_batch_waits_aside_until_its_segment_is_ready_or_cannot_be_made() {
    let mut leader = TestLeader::new(1, Limits::default());
    leader.send(set(1, 2 << 20));
    leader.send(set(2, 50));
    assert_eq!(leader.replica().admission(), AdmissionState::Open);
    leader.pass(10);
    assert_eq!(leader.version(1), leader.version(2) + 1);

    leader.node.disk.set_free_bytes(Some(4 << 20));
    leader.send(set(3, 6 << 20));
    leader.pass(5);
    assert!(leader.is_busy(3, Cause::Disk), "{:?}", leader.outcomes);
    leader.node.disk.set_free_bytes(None);
    leader.pass(1_000);
    leader.send(set(4, 6 << 20));
    leader.pass(10);
    assert!(leader.version(4) > 0, "an old failure does not count");

    leader.node.preparer_hangs = true;
    leader.send(ClientBatch { deadline_ms: 20, ..set(5, 8 << 20) });
    leader.pass(20);
    assert!(leader.is_busy(5, Cause::Load), "{:?}", leader.outcomes);
}

#[test]
fn a_batch_at_the_threshold_keeps_its_turn_and_gets_one_clock_record() {
    let mut leader = TestLeader::new(1, Limits::default());
    let timed = leader.replica().node().term();
    let bytes = leader.oversized;
    let before = leader.replica().node().last().index;
    leader.send(set(1, bytes));
    leader.send(set(2, bytes));
    leader.send(ClientBatch { timed, ..set(3, bytes) });
    leader.send(set(4, 50));
    assert_eq!(leader.replica().admission(), AdmissionState::WritesPaused);
    leader.pass(20);
    assert_eq!([1, 2, 3, 4].map(|slot| leader.version(slot) - before), [1, 2, 4, 5]);
    assert_eq!(leader.replica().position().disk_bytes % (1 << 20), 0, "all segments have the regular size");
}

#[test]
fn expiry_and_held_batches_take_turns() {
    let mut leader = TestLeader::with_small_backlog();
    let first = leader.time() + 20;
    let keys: Vec<[u8; 1]> = (0..200).map(|number| [number]).collect();
    let expiring =
        keys.iter().zip(first..).map(|(key, expires_at)| Operation::SetWithLife { key, value: b"", life: expires_at });
    leader.write(&expiring.collect::<Vec<_>>());
    // Each of these needs a log without any backlog.
    for slot in 0..150 {
        leader.send(set(slot, 2_000));
    }
    leader.pass(60);
    assert_eq!(leader.replica().admission(), AdmissionState::WritesPaused);
    let written = leader.outcomes.len();
    let expired = keys.iter().filter(|key| leader.store().lookup(*key).is_none()).count();
    leader.pass(60);
    assert!(
        expired >= 35 && leader.outcomes.len() >= written + 10,
        "{expired} keys expired; {written}, then {} writes",
        leader.outcomes.len()
    );
}

#[test]
fn an_entry_of_4000_operations_and_4_mib_is_committed_beside_others() {
    let mut leader = TestLeader::new(3, Limits::default());
    let keys: Vec<[u8; 2]> = (0..4_000_u16).map(u16::to_le_bytes).collect();
    let value = vec![7; 1_038];
    let large = record(&keys.iter().map(|key| Operation::Set { key, value: &value }).collect::<Vec<_>>());
    assert!(large.len() > 4 << 20);
    for slot in 1..=2 {
        leader.send(writes(slot, std::slice::from_ref(&large)));
    }
    leader.pass(30);
    let found = leader.store().lookup(&keys[3_999]).expect("it was set");
    let mut read = Vec::new();
    leader.store().read(&keys[3_999], &found, &mut read).expect("the disk works");
    assert_eq!(leader.store().keys(), 4_000);
    assert_eq!(found.version, leader.version(1).max(leader.version(2)));
    assert_eq!(read, value);

    // A follower requests the segment when it first sees the entry, and accepts the entry when it is resent.
    let mut follower = Fixture::of_cluster(3, Vec::new(), Settings::default(), Limits::default());
    assert!(!follower.replica.has_space_for_append(1, &large));
    for _ in 0..3 {
        follower.turn();
    }
    assert!(follower.replica.has_space_for_append(1, &large));
}

#[test]
fn long_work_puts_off_the_timeouts_of_held_and_patient_writes() {
    let mut leader = TestLeader::with_small_backlog();
    leader.followers_lag = true;
    leader.replica().grace.timeouts = std::time::Duration::from_millis(100);
    for slot in [1, 2] {
        let mut batch = ClientBatch { deadline_ms: 50, ..set(slot, 600) };
        bind_term(&mut batch.records, leader.replica().node().term());
        leader.send(batch);
    }
    leader.pass(149);
    assert!(leader.outcomes.is_empty(), "{:?}", leader.outcomes);
    leader.pass(1);
    assert_eq!(leader.outcomes.len(), 2);
}

// ---- quiescing ----

#[test]
fn a_transfer_waits_for_the_requests_in_flight() {
    let mut leader = TestLeader::new(3, Limits::default());
    assert_matches!(leader.request_transfer(), CommandVerdict::HandOver(..));
    assert_eq!(leader.replica().admission(), AdmissionState::Closed);
    assert_eq!(leader.replica().ms_to_deadline(), 1);
    assert!(!leader.replica().note_in_flight(50));
    leader.pass(100);
    leader.write(&[Operation::Set { key: b"admitted", value: b"before" }]);
    assert!(leader.successors.is_empty());
    assert!(leader.replica().note_in_flight(0));
    leader.pass(1);
    assert_eq!(leader.replica().admission(), AdmissionState::Closed);
    assert_eq!(leader.replica().take_handover(), None);
    assert_eq!(leader.successors, [SECOND]);
    let term = leader.lose_election();
    let replica = leader.replica();
    assert_eq!(replica.admission(), AdmissionState::Open);
    assert_eq!(replica.take_handover(), Some(term));
    assert_eq!(replica.take_handover(), None);
    assert!(!replica.has_stopped());
}

#[test]
fn quiescing_ends_after_600_ms_however_often_the_command_is_repeated() {
    let mut leader = TestLeader::new(3, Limits::default());
    leader.request_transfer();
    for _ in 0..6 {
        assert!(leader.successors.is_empty());
        leader.pass(100);
        assert_eq!(leader.request_transfer(), CommandVerdict::Busy("leadership is being transferred".to_owned()));
    }
    assert_eq!(leader.successors, [SECOND]);
    leader.lose_election();
    assert_eq!(leader.replica().take_handover(), None, "a request was still in flight");
}

/// Overwrites one key while the leader's merger hangs, until the leader has no room. The followers have no garbage.
fn leader_without_room(disk_bytes: u64, followers_disk_bytes: &[u64]) -> TestLeader {
    let mut leader = TestLeader::new(1 + followers_disk_bytes.len() as u32, Limits::default());
    leader.node.disk.set_size(Some(disk_bytes));
    leader.node.merger_hangs = true;
    for slot in 0..10_000 {
        let applied = leader.replica().applier.applied();
        let peers = followers_disk_bytes.iter().zip(2..).map(|(&size, id)| {
            let disk = DiskSpace { free: size, size };
            let report = Some(SpaceReport::by_free_space(disk, applied));
            PeerDisk { node: NodeId(id), disk, applied, file_bytes: 0, report }
        });
        leader.replica().surroundings.peers_disks = peers.collect();
        leader.node.measure_disk();
        if leader.replica().space_report().is_some_and(|report| report.is_starved()) {
            return leader;
        }
        leader.send(writes(slot, &[record(&[Operation::Set { key: b"key", value: &[7; 20_000] }])]));
        leader.pass(2);
    }
    panic!("the garbage does not fill the disk");
}

#[test]
fn among_equal_disks_a_leader_without_room_hands_over_only_if_its_merger_stalls() {
    let mut leader = leader_without_room(24 << 20, &[24 << 20; 2]);
    leader.pass(Limits::default().disk_stall_ms - 100);
    assert_eq!(leader.successors, []);
    leader.pass(200);
    assert!(!leader.successors.is_empty());
}

#[test]
fn a_leader_without_room_hands_over_at_once_to_a_larger_disk() {
    let mut leader = leader_without_room(24 << 20, &[64 << 20; 2]);
    leader.pass(100);
    assert!(!leader.successors.is_empty());
}

/// Two small voters would otherwise pass the leadership back and forth.
#[test]
fn a_leader_without_room_passes_over_a_follower_without_room() {
    for small in 2..=5 {
        let followers = [2, 3, 4, 5].map(|id| if id == small { 1 << 10 } else { 64 << 20 });
        let mut leader = leader_without_room(24 << 20, &followers);
        leader.pass(100);
        assert!(!leader.successors.is_empty());
        assert!(!leader.successors.contains(&NodeId(small)), "node {small} has no room");
    }
}

#[test]
fn a_failed_transfer_reopens_admission() {
    let mut leader = TestLeader::new(3, Limits::default());
    leader.request_transfer();
    leader.replica().note_in_flight(0);
    leader.pass(u64::from(Settings::default().election_ticks));
    assert_eq!(leader.replica().admission(), AdmissionState::Open);
    leader.write(&[Operation::Set { key: b"k", value: b"v" }]);
    leader.lose_election();
    assert_eq!(leader.replica().take_handover(), None, "requests were admitted after it had quiesced");
}

#[test]
fn a_stopping_leader_waits_a_while_to_learn_the_next_leader() {
    for successor_leads in [true, false] {
        let mut leader = TestLeader::new(3, Limits::default());
        leader.replica().handle(Event::Shutdown);
        assert_eq!(leader.replica().admission(), AdmissionState::Closed);
        assert!(!leader.replica().has_stopped());
        leader.replica().note_in_flight(0);
        leader.pass(1);
        let term = leader.lose_election();
        assert_eq!(leader.replica().take_handover(), Some(term));
        assert!(!leader.replica().has_stopped());
        if successor_leads {
            leader.receive(SECOND, term + 1, Message::Heartbeat { commit: 0, round: 0 });
        } else {
            leader.pass(1_000);
        }
        assert!(leader.replica().has_stopped());
    }
}

#[test]
fn a_stopping_leader_without_a_successor_stays_closed_and_gives_up() {
    let mut leader = TestLeader::new(3, Limits::default());
    leader.replica().handle(Event::Shutdown);
    leader.replica().note_in_flight(0);
    leader.pass(999);
    assert_eq!(leader.replica().admission(), AdmissionState::Closed);
    assert!(!leader.replica().has_stopped());
    leader.pass(2);
    assert!(leader.replica().has_stopped());
}

#[test]
fn a_sole_voter_stops_when_it_has_quiesced_and_saved_its_clock_and_a_follower_immediately() {
    for has_ttl in [false, true] {
        let mut leader = TestLeader::new(1, Limits::default());
        leader.write(&[Operation::SetWithLife { key: b"k", value: b"v", life: if has_ttl { 1 << 40 } else { 0 } }]);
        leader.replica().handle(Event::Shutdown);
        assert!(!leader.replica().note_in_flight(1));
        assert!(!leader.replica().has_stopped());
        leader.replica().note_in_flight(0);
        assert_eq!(leader.replica().has_stopped(), !has_ttl);
        leader.turn();
        assert!(leader.replica().has_stopped());
    }
    let mut follower = TestLeader::new(3, Limits::default());
    follower.lose_election();
    follower.replica().handle(Event::Shutdown);
    assert_eq!(follower.replica().admission(), AdmissionState::Open);
    assert!(follower.replica().has_stopped());
}

// ---- expiry on access ----

#[test]
fn the_overdue_time_is_fresh_until_the_key_is_gone() {
    let mut leader = TestLeader::new(3, Limits::default());
    let first = leader.time() + 20;
    let expiring = |key, expires_at| Operation::SetWithLife { key, value: b"v", life: expires_at };
    leader.write(&[expiring(b"a", first), expiring(b"b", first + 100)]);
    leader.followers_lag = true;
    let left = first - leader.time();
    leader.pass(left - 1);
    assert_eq!(leader.replica().overdue(), 0);
    assert_eq!(leader.replica().ms_to_deadline(), 1);
    for late in 0..30 {
        leader.pass(1);
        assert_eq!(leader.replica().overdue(), first + late);
        assert!((1..=2).contains(&leader.replica().ms_to_deadline()) && leader.store().lookup(b"a").is_some());
    }
    leader.catch_up();
    assert_eq!(leader.replica().overdue(), 0);
    assert_eq!(leader.store().keys(), 1);
    leader.followers_lag = true;
    leader.pass(50);
    assert!(leader.replica().overdue() > 0);
    leader.lose_election();
    assert_eq!(leader.replica().overdue(), 0);
}

// ---- bound records ----

fn bound(index: u64, operations: &[Operation<'_>]) -> Vec<u8> {
    let mut record = record(operations);
    bind_index(&mut record, index);
    record
}

#[test]
fn a_batch_that_is_bound_to_another_term_is_refused_as_a_whole() {
    let mut leader = TestLeader::new(1, Limits::default());
    let term = leader.replica().node().term();
    for (first, term) in [(10, term), (20, term + 1)] {
        let mut records = [b"a", b"b"].map(|key| record(&[Operation::Set { key, value: b"v" }]));
        bind_term(&mut records[0], term);
        leader.send(ClientBatch { barrier: Some(first + 2), ..writes(first, &records) });
    }
    leader.pass(5);
    assert_eq!(leader.version(11), leader.version(10) + 1);
    assert!((20..=22).all(|slot| leader.is_busy(slot, Cause::Leader)), "{:?}", leader.outcomes);
}

#[test]
fn a_bound_record_is_refused_if_a_key_that_it_expects_absent_was_removed_since() {
    let conditions = [
        Operation::Check { key: b"k", version: 0 },
        Operation::CompareAndSet { key: b"k", expected: 0, value: b"v" },
        Operation::End { key: b"k", version: 0 },
    ];
    let set_and_delete =
        [record(&[Operation::Set { key: b"k", value: b"v" }]), record(&[Operation::Delete { key: b"k" }])];
    let created_and_removed = [record(&[Operation::End { key: b"k", version: 0 }])];
    let mut leader = TestLeader::new(1, Limits::default());
    for condition in conditions {
        for removal in [&set_and_delete[..], &created_and_removed[..]] {
            for stage in ["applied", "staged", "same batch"] {
                let before = leader.write(&[Operation::Remove { key: b"k" }]);
                let other = Operation::Check { key: b"other", version: 0 };
                let mut records = vec![bound(before, &[other, condition]), bound(before, &[other])];
                let mut first = 10;
                if stage == "same batch" {
                    records.splice(..0, removal.iter().cloned());
                    first -= removal.len() as u64;
                } else {
                    leader.send(writes(0, removal));
                    leader.pass(if stage == "applied" { 5 } else { 0 });
                    records.push(bound(before + removal.len() as u64, &[condition]));
                }
                leader.send(writes(first, &records));
                leader.pass(5);
                let case = format!("{condition:?}, {stage}: {:?}", leader.outcomes);
                assert!(
                    matches!(leader.outcomes.remove(&10), Some(Outcome::Refused { operation: 1, current: 0 })),
                    "{case}"
                );
                assert_eq!(leader.version(11), before + removal.len() as u64 + 1, "{case}");
                assert!(leader.outcomes.values().all(|outcome| matches!(outcome, Outcome::Written { .. })), "{case}");
                leader.outcomes.clear();
            }
        }
    }
}

#[test]
fn removals_are_known_back_to_the_last_hint_also_after_a_restart() {
    let mut leader = TestLeader::new(1, Limits::default());
    let version =
        leader.write(&[Operation::Set { key: b"kept", value: b"v" }, Operation::Set { key: b"gone", value: b"v" }]);
    let removed = leader.write(&[Operation::Delete { key: b"gone" }]);
    let store = leader.store();
    assert_eq!([0, version, removed].map(|index| store.removed_after(b"gone", index)), [true, true, false]);
    assert!(!store.removed_after(b"never", 0));
    let state: [(&[u8], u64); 2] = [(b"kept", version), (b"gone", 0)];
    assert_eq!(
        [None, Some(version), Some(removed)].map(|since| store.is_unchanged(&state, since)),
        [true, false, true]
    );
    assert!(!store.is_unchanged(&[(b"kept", 0)], None) && !store.is_unchanged(&[(b"gone", version)], None));

    for slot in 0..3 {
        leader.send(set(slot, 600_000));
    }
    leader.pass(50);
    let hinted = leader.replica().position().hinted;
    assert!(hinted > removed);
    let ended = leader.write(&[Operation::End { key: b"fleeting", version: 0 }]);
    for _ in 0..2 {
        let store = leader.store();
        assert_eq!([hinted - 1, hinted].map(|index| store.removed_after(b"never", index)), [true, false]);
        assert_eq!([hinted, ended].map(|index| store.removed_after(b"fleeting", index)), [true, false]);
        assert!(store.is_unchanged(&state[..1], Some(0)), "a key with a version needs no record of removals");
        leader.send(writes(10, &[bound(hinted - 1, &[Operation::Check { key: b"never", version: 0 }])]));
        leader.send(writes(11, &[bound(hinted - 1, &[Operation::Check { key: b"kept", version }])]));
        leader.pass(5);
        assert!(
            matches!(leader.outcomes[&10], Outcome::Refused { operation: 0, current: 0 }) && leader.version(11) > 0
        );
        let Fixture { disk, replica, .. } = leader.node;
        drop(replica);
        disk.kill();
        leader = TestLeader::elect(Fixture::start(disk, Vec::new(), Settings::default(), Limits::default()));
    }
}
