//! Tests of how much log a leader of three nodes keeps for a follower that needs snapshots, and of how a node handles
//! its own corruption. The disk is simulated, and the test does the work of the disk threads.

use crate::raft::{Entries, EntryId, Envelope, Message, NodeId, Settings, TermRun};
use crate::replica::actions::{Outgoing, OutgoingSnapshot};
use crate::replica::age::LEADS;
use crate::replica::control::Control;
use crate::replica::controller::commands::{CommandVerdict, MembershipCommand};
use crate::replica::event::{DataStatus, Event, Incoming, MembershipRequest, Request};
use crate::replica::fixture::Fixture;
use crate::replica::headroom::DiskSpace;
use crate::replica::maintenance::HistoryBudget;
use crate::replica::retention::{LogReport, TransferReport};
use crate::replica::snapshots::MergesAhead;
use crate::replica::start::Limits;
use crate::runtime::mailbox::bounded;
use crate::storage::files::record::{Operation, encode_operation, encode_operations, seal};
use crate::storage::files::sizing::Sizing;
use crate::storage::files::state_hash::StateHash;
use std::assert_matches;

const RETAINED: u64 = 1 << 20;
pub(in crate::replica) const SECOND: NodeId = NodeId(2);
pub(in crate::replica) const THIRD: NodeId = NodeId(3);

/// Node 1 as leader. Node 2 replies immediately, node 3 only when the test says so.
pub(in crate::replica) struct LeaderFixture {
    pub(in crate::replica) node: Fixture,
    /// The last entries of the snapshots for the third node.
    offered: Vec<u64>,
    /// If set, the snapshots stay pinned here, and the replica learns its free space.
    sending: Option<Vec<OutgoingSnapshot>>,
    /// The second node has a full disk.
    disk_full: bool,
    is_third_full: bool,
    /// Node 3 replies to heartbeats, but accepts no entry.
    pub(in crate::replica) hangs: bool,
    /// The nodes that were sent `TimeoutNow`.
    pub(in crate::replica) successors: Vec<NodeId>,
}

impl LeaderFixture {
    pub(in crate::replica) fn new() -> LeaderFixture {
        LeaderFixture::with(Settings::default())
    }

    pub(in crate::replica) fn with(settings: Settings) -> LeaderFixture {
        let limits = Limits { retain_log_bytes: RETAINED, ..Limits::default() };
        let node = Fixture::of_cluster(3, Vec::new(), settings, limits);
        let mut leading = LeaderFixture {
            node,
            offered: Vec::new(),
            sending: None,
            disk_full: false,
            is_third_full: false,
            hangs: false,
            successors: Vec::new(),
        };
        leading.pass(1_000);
        assert!(leading.node.replica.is_leader(), "{:?}", leading.node.replica.position());
        leading
    }

    pub(in crate::replica) fn receive(&mut self, from: NodeId, message: Message) {
        let envelope = Envelope { from, to: NodeId(1), term: self.node.replica.node().durable_term(), message };
        self.node.replica.handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
    }

    fn turn(&mut self) {
        if self.sending.is_some() {
            let (free, size) = self.node.disk.free_bytes_and_size();
            self.node.replica.surroundings.own_disk = DiskSpace::measured(free, size);
        }
        let actions = self.node.turn();
        for snapshot in actions.snapshots {
            assert_eq!(snapshot.to, THIRD);
            self.offered.push(snapshot.snapshot.last.index);
            if let Some(sending) = &mut self.sending {
                sending.push(snapshot);
            }
        }
        for outgoing in actions.send {
            self.reply_to(outgoing);
        }
    }

    fn reply_to(&mut self, Outgoing { envelope, .. }: Outgoing) {
        if let Message::TimeoutNow = envelope.message {
            self.successors.push(envelope.to);
        }
        let reply = match envelope.message {
            Message::Append { prev, .. }
                if envelope.to == THIRD && self.node.replica.node().matched(THIRD) == Some(0) =>
            {
                Message::AppendRejected { prev_index: prev.index, hint: EntryId::default(), round: 0 }
            }
            Message::Heartbeat { round, .. } if envelope.to == THIRD && self.hangs => {
                let short = self.disk_full || self.is_third_full;
                Message::HeartbeatReply { round, verified: 0, able: !short, short }
            }
            _ if envelope.to != SECOND => return,
            Message::PreVote { proposed_term, .. } => Message::PreVoteReply { proposed_term, granted: true },
            Message::Vote { .. } => Message::VoteReply { granted: true },
            Message::Append { prev, entries, .. } => {
                Message::Appended { matched: prev.index + entries.count(), round: 0 }
            }
            Message::Heartbeat { round, .. } => {
                Message::HeartbeatReply { round, verified: 0, able: !self.disk_full, short: self.disk_full }
            }
            _ => return,
        };
        self.receive(envelope.to, reply);
    }

    pub(in crate::replica) fn pass(&mut self, ms: u64) {
        for _ in 0..ms {
            self.node.replica.tick(1);
            self.turn();
        }
    }

    /// Sets a few keys again and again, about this many bytes of log in all.
    pub(in crate::replica) fn write(&mut self, bytes: usize) {
        for number in 0..bytes / 20_000 {
            let mut records = Vec::new();
            encode_operation(&mut records, &Operation::Set { key: &[number as u8 % 50], value: &[7; 20_000] });
            self.node.request(vec![Request::Write { slot: 0 }], records);
            self.pass(10);
        }
        self.pass(100);
    }

    /// Fills the disks of all nodes.
    fn fill(&mut self) {
        self.node.disk.set_free_bytes(Some(0));
        for number in 0_u32.. {
            if self.node.replica.position().no_room.is_some() {
                break;
            }
            let mut records = Vec::new();
            encode_operation(&mut records, &Operation::Set { key: &number.to_le_bytes(), value: &[7; 20_000] });
            self.node.request(vec![Request::Write { slot: 0 }], records);
            self.pass(10);
        }
        self.disk_full = true;
        self.pass(1_000);
    }

    /// Tries to delete `count` keys with one record. Returns whether the record was accepted.
    fn remove(&mut self, count: u32) -> bool {
        let keys: Vec<String> = (0..count).map(|number| format!("{number:040}")).collect();
        let mut records = Vec::new();
        encode_operations(
            &mut records,
            &keys.iter().map(|key| Operation::Delete { key: key.as_bytes() }).collect::<Vec<_>>(),
        );
        let before = self.node.replica.node().last();
        self.node.request(vec![Request::Write { slot: 0 }], records);
        self.pass(100);
        self.node.replica.node().last() > before
    }

    /// Writes until node 3 needs a snapshot and one is being sent. Returns its last index.
    fn until_offered(&mut self) -> u64 {
        self.write(10 << 20);
        self.pass(2_000);
        let last = *self.offered.last().unwrap_or_else(|| panic!("no snapshot: {:?}", self.node.replica.position()));
        assert_eq!(self.offered.len(), 1, "one snapshot at a time");
        last
    }

    /// Lets node 3 acknowledge all entries up to `matched`.
    fn third_has(&mut self, matched: u64) {
        self.receive(THIRD, Message::SnapshotReply { matched });
        self.receive(THIRD, Message::Appended { matched, round: 0 });
    }

    fn third_has_room(&mut self, room: Option<u64>) {
        self.node.replica.on_control(Control::RoomReport(THIRD, room));
    }

    fn first(&self) -> u64 {
        self.node.replica.position().first
    }
}

#[test]
fn entries_written_during_a_snapshot_stay_until_the_follower_has_them() {
    let mut leading = LeaderFixture::new();
    let last = leading.until_offered();
    // While the files are being sent, clients write twice as much as the log would keep for a live follower.
    leading.write(8 << 20);
    assert!(leading.first() <= last + 1, "the log is kept while the snapshot is under way");
    leading.third_has(last);
    leading.node.replica.handle(Event::SnapshotEnded(THIRD));
    // The follower catches up slowly, while the clients keep writing.
    let mut matched = last;
    while matched < leading.node.replica.position().last.index {
        leading.pass(2_000);
        assert!(
            leading.first() <= matched + 1,
            "entries after {matched} have left the log: it begins with {}",
            leading.first()
        );
        leading.write(1 << 20);
        matched = (matched + 150).min(leading.node.replica.position().last.index);
        leading.third_has(matched);
    }
    leading.pass(2_000);
    assert_eq!(leading.offered, [last], "it needs no other snapshot");
    // From now on it is a follower like any other.
    leading.write(8 << 20);
    leading.pass(2_000);
    assert!(leading.first() > matched + 1, "the log begins with {} still", leading.first());
}

#[test]
fn the_log_is_kept_for_a_minute_for_a_stalled_follower() {
    let mut leading = LeaderFixture::new();
    let last = leading.until_offered();
    leading.write(8 << 20);
    leading.third_has(last);
    leading.node.replica.handle(Event::SnapshotEnded(THIRD));
    leading.pass(50_000);
    assert!(leading.first() <= last + 1);
    leading.pass(12_000);
    assert!(leading.first() > last + 1, "the log begins with {} still", leading.first());
}

#[test]
fn without_spare_room_the_log_waits_for_a_loading_follower_but_not_for_a_dead_one() {
    for (is_delivered, silence_ms, is_kept) in [(false, 65_000, false), (true, 650_000, true), (true, 665_000, false)] {
        let mut leading = LeaderFixture::new();
        let last = leading.until_offered();
        leading.write(8 << 20);
        leading.node.replica.on_control(Control::SnapshotProgress(THIRD));
        if is_delivered {
            leading.node.replica.on_control(Control::SnapshotDelivered(THIRD));
            leading.node.replica.handle(Event::SnapshotEnded(THIRD));
        }
        leading.node.replica.now += silence_ms;
        leading.pass(2_000);
        assert_eq!(leading.first() <= last + 1, is_kept, "after {silence_ms} ms");
    }
}

#[test]
fn a_leader_that_cannot_commit_waits_only_seconds_for_a_dead_sender() {
    let mut replica = LeaderFixture::new().node.replica;
    let transfer =
        TransferReport { sender: SECOND, last: 9, worked_ms: 7_200_000, is_connected: false, is_delivered: false };
    replica.on_control(Control::LogReport(THIRD, LogReport { transfer: Some(transfer), ..LogReport::default() }));
    let member = &replica.retention.members[&THIRD];
    let waits = |is_overdue, seconds: u64| member.live_transfer(is_overdue, replica.now + seconds * 1_000).is_some();
    assert_eq!(
        [waits(true, 10), waits(true, 20), waits(false, 3_500), waits(false, 3_700)],
        [true, false, true, false]
    );
}

#[test]
fn the_wait_for_an_earlier_leader_begins_when_the_follower_answers_again() {
    let mut leading = LeaderFixture::new();
    let last = leading.until_offered();
    leading.node.replica.handle(Event::SnapshotEnded(THIRD));
    let transfer = TransferReport { sender: SECOND, last, worked_ms: 8_000, is_connected: false, is_delivered: false };
    let report = LogReport { transfer: Some(transfer), ..LogReport::default() };
    leading.node.replica.on_control(Control::LogReport(THIRD, report));
    leading.pass(6_000);
    leading.hangs = true;
    leading.pass(2_000);
    assert_eq!(leading.offered.len(), 1);
    leading.pass(3_000);
    assert_eq!(leading.offered.len(), 2);
}

#[test]
fn the_log_retains_no_more_entries_than_the_memory_allows() {
    let mut leading = LeaderFixture::new();
    let sizing = Sizing::of(32_000);
    leading.node.replica.limits.retain_log_bytes = 1 << 30;
    leading.node.replica.log.sizing = sizing;
    let last = leading.until_offered();
    leading.write(20 << 20);
    leading.pass(2_000);
    assert!(leading.first() <= last + 1, "the log stays pinned while memory is left");
    leading.node.replica.limits.index_bytes = 0;
    leading.pass(2_000);
    assert!(leading.first() > last + 1, "a snapshot pins the log without end");
    let entries = leading.node.replica.position().last.index - leading.first();
    let share = sizing.retained_entries_max();
    assert!((share..2 * share).contains(&entries), "{entries} entries");
}

#[test]
fn a_crowded_leader_has_the_space_of_its_garbage_for_the_writes_during_a_snapshot() {
    let set = |leading: &mut LeaderFixture, key: u32| {
        let mut records = Vec::new();
        encode_operation(&mut records, &Operation::Set { key: &key.to_le_bytes(), value: &[7; 20_000] });
        leading.node.request(vec![Request::Write { slot: 0 }], records);
        leading.pass(30);
        assert_eq!(leading.node.replica.position().no_room, None, "at key {key}");
    };
    let mut leading = LeaderFixture::new();
    // A third of each file becomes garbage, which is too little for a merge. The third node is down.
    for key in (0..600).chain((0..600).step_by(3)) {
        set(&mut leading, key);
        if leading.offered.pop().is_some() {
            leading.node.replica.handle(Event::SnapshotEnded(THIRD));
        }
    }
    leading.node.disk.set_free_bytes(Some(3 << 20));
    leading.sending = Some(Vec::new());
    leading.hangs = true;
    leading.receive(THIRD, Message::HeartbeatReply { round: 0, verified: 0, able: true, short: false });
    leading.pass(10_000);
    assert_eq!(leading.offered.len(), 1);
    // These 4 MB make the pinned files worth a merge.
    for key in (1..600).step_by(3) {
        set(&mut leading, key);
    }
    assert_eq!(leading.successors, []);
}

#[test]
fn a_very_slow_snapshot_does_not_fill_the_disk_with_log() {
    let mut leading = LeaderFixture::new();
    let last = leading.until_offered();
    leading.write(5 << 20);
    assert!(leading.first() <= last + 1);
    leading.write(24 << 20);
    assert!(leading.first() > last + 1, "far more than it should be is kept");

    let mut leading = LeaderFixture::new();
    let last = leading.until_offered();
    leading.write(8 << 20);
    leading.node.disk.set_free_bytes(Some(100_000));
    leading.write(4 << 20);
    leading.pass(3_000);
    assert!(leading.first() > last + 1, "on a full disk nothing is kept for it");
}

/// Returns a leader with 20 MB of live data and a measured disk. The third node has all entries so far.
fn with_store() -> LeaderFixture {
    let mut leading = LeaderFixture::new();
    leading.sending = Some(Vec::new());
    for key in 0..200_u32 {
        leading.third_has(leading.node.replica.node().last().index);
        let mut records = Vec::new();
        encode_operation(&mut records, &Operation::Set { key: &key.to_le_bytes(), value: &vec![7; 100_000] });
        leading.node.request(vec![Request::Write { slot: 0 }], records);
        leading.pass(10);
    }
    leading
}

#[test]
fn extra_log_yields_to_the_disk_the_memory_and_the_flag() {
    let shortages: [fn(&mut Fixture); 4] = [
        |node| node.disk.set_free_bytes(Some(15 << 20)),
        |node| node.replica.headroom.configured_bytes = Some(1 << 49),
        |node| node.replica.log.sizing = Sizing::of(32_000),
        |node| node.replica.retention.is_fixed = true,
    ];
    for (number, shortage) in shortages.into_iter().enumerate() {
        let mut leading = with_store();
        let missed = leading.node.replica.node().last().index;
        leading.write(8 << 20);
        leading.pass(2_000);
        assert!(leading.first() <= missed);
        shortage(&mut leading.node);
        leading.pass(2_000);
        assert!(leading.first() > missed, "shortage {number}");
    }
}

/// Returns a leader whose third node has been full for a minute, and the first entry that this node lacks. The log has
/// 7 MiB of garbage, and not even the live data fits the node.
fn with_full_follower() -> (LeaderFixture, u64) {
    let mut leading = with_store();
    let missed = leading.node.replica.node().last().index;
    leading.hangs = true;
    leading.is_third_full = true;
    leading.write(8 << 20);
    leading.third_has_room(Some(leading.node.replica.data_bytes()));
    leading.pass(61_000);
    assert!(leading.first() <= missed, "a release cannot help");
    assert!(leading.offered.is_empty());
    (leading, missed)
}

#[test]
fn a_full_follower_costs_only_the_log_up_to_its_next_entry() {
    let (mut leading, missed) = with_full_follower();
    leading.node.replica.limits.retain_log_bytes = 1 << 30;
    leading.is_third_full = false;
    leading.pass(1_000);
    leading.third_has_room(Some(1 << 30));
    leading.pass(2_000);
    assert!(leading.first() <= missed, "the follower has space for appends again");
    leading.is_third_full = true;
    leading.pass(5_000);
    assert!((missed + 1..missed + 100).contains(&leading.first()), "{} after {missed}", leading.first());
    assert_eq!(leading.offered.len(), 1);
}

#[test]
fn a_full_follower_gets_a_snapshot_without_the_garbage_that_would_not_fit() {
    let (mut leading, _) = with_full_follower();
    leading.node.replica.limits.retain_log_bytes = 1 << 30;
    leading.third_has_room(Some(leading.node.replica.data_bytes() + (7 << 20)));
    let mut bytes = u64::MAX;
    for _ in 0..100 {
        leading.pass(100);
        // The follower refuses each snapshot.
        if let Some(outgoing) = leading.sending.as_mut().and_then(Vec::pop) {
            bytes = outgoing.snapshot.bytes();
            leading.node.replica.handle(Event::SnapshotEnded(THIRD));
        }
    }
    assert!(bytes < leading.node.replica.data_bytes() + (4 << 20), "{bytes} bytes");
}

#[test]
fn releases_that_do_not_help_become_rare() {
    let (mut leading, _) = with_full_follower();
    leading.pass(5_000);
    leading.third_has_room(Some(1 << 30));
    let replica = &mut leading.node.replica;
    let began = replica.now;
    let mut release_at = |now| {
        replica.now = now;
        replica.update_log_release();
        replica.retention.release
    };
    let first = release_at(began).expect("the live data fits");
    assert!(release_at(first.until).is_none());
    assert!(release_at(began + first.stalled_ms).is_some(), "the follower has now waited twice as long");
}

#[test]
fn a_large_reserve_causes_a_release_only_if_it_fits_beside_the_live_data() {
    let (mut leading, missed) = with_full_follower();
    leading.third_has_room(None);
    leading.pass(2_000);
    assert!(leading.first() > missed + 1, "the follower needs a snapshot");
    leading.sending = Some(Vec::new());
    leading.node.replica.handle(Event::SnapshotEnded(THIRD));
    let room = 48 << 20;
    leading.third_has_room(Some(room));
    let replica = &mut leading.node.replica;
    let spare_bytes = room - replica.data_bytes();
    for (reserve_bytes, is_released) in [(spare_bytes, false), (spare_bytes - (3 << 20), true)] {
        replica.log.reserve.resize(reserve_bytes).expect("the disk works");
        replica.update_log_release();
        assert_eq!(replica.retention.release.is_some(), is_released, "with a reserve of {reserve_bytes} bytes");
    }
}

#[test]
fn a_full_follower_of_an_old_release_gets_neither_early_offers_nor_extra_log() {
    let (mut leading, missed) = with_full_follower();
    leading.node.replica.limits.retain_log_bytes = 4 * RETAINED;
    leading.third_has_room(None);
    leading.pass(3_000);
    assert!(leading.offered.is_empty());
    leading.node.replica.limits.retain_log_bytes = RETAINED;
    leading.pass(2_000);
    assert!(leading.first() > missed);
}

#[test]
fn a_full_follower_that_lacks_one_entry_gets_a_snapshot_despite_withheld_hints() {
    let mut leading = LeaderFixture::new();
    leading.node.replica.limits.retain_log_bytes = 1 << 30;
    leading.node.replica.maintenance.archive_budget = HistoryBudget::Bytes(1 << 30);
    leading.node.replica.surroundings.archived = Some(0);
    leading.sending = Some(Vec::new());
    leading.hangs = true;
    leading.write(3 << 20);
    let matched = leading.node.replica.node().last().index;
    leading.third_has(matched);
    leading.is_third_full = true;
    leading.third_has_room(Some(1 << 30));
    leading.write(20_000);
    leading.pass(55_000);
    assert_eq!(leading.node.replica.log.hinted(), 0, "the follower may still free space");
    leading.pass(15_000);
    assert!(matches!(leading.offered[..], [last] if last > matched), "{:?}", leading.offered);
}

#[test]
fn a_node_that_takes_appends_after_an_offer_keeps_its_files() {
    let mut node = follower();
    let last = EntryId { term: 9, index: 50 };
    node.receive(SECOND, Message::Snapshot { last });
    let prev = node.node.replica.node().last();
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Set { key: b"k", value: b"v" });
    seal(&mut records, EntryId { term: 9, index: prev.index + 1 });
    let entries = Entries { runs: vec![TermRun { term: 9, count: 1 }], configs: Vec::new() };
    let message = Message::Append { prev, entries, commit: 0, round: 0 };
    let envelope = Envelope { from: SECOND, to: NodeId(1), term: 9, message };
    node.node.replica.handle(Event::Peer(Incoming { envelope, records }));
    for drops in [false, true] {
        node.node.replica.on_control(Control::DropFiles { last, term: 9, unwanted: bounded(1).0 });
        assert_eq!(node.node.replica.snapshots.is_installing(), drops);
        node.receive(SECOND, Message::Snapshot { last });
    }
}

#[test]
fn a_postponed_snapshot_is_forgotten_once_its_follower_takes_appends() {
    let mut leading = LeaderFixture::new();
    leading.node.replica.snapshots.merges_ahead.insert(THIRD, MergesAhead { left: 9, until: u64::MAX });
    leading.third_has(leading.node.replica.node().last().index);
    leading.pass(2_000);
    assert!(leading.node.replica.snapshots.merges_ahead.is_empty());
}

#[test]
fn without_spare_room_the_log_waits_for_a_receiver_that_answers() {
    let mut leading = LeaderFixture::new();
    let last = leading.until_offered();
    leading.hangs = true;
    leading.write(8 << 20);
    leading.node.replica.on_control(Control::SnapshotProgress(THIRD));
    leading.node.replica.now += 120_000;
    leading.pass(2_000);
    assert!(leading.first() <= last + 1);
}

#[test]
fn the_log_is_kept_for_an_archiver_while_it_is_connected() {
    let mut leading = with_store();
    let archived = leading.node.replica.node().last();
    leading.node.replica.maintenance.archive_budget = HistoryBudget::Bytes(1);
    leading.node.replica.surroundings.connected_archiver = Some(archived.index);
    leading.write(8 << 20);
    leading.third_has(leading.node.replica.node().last().index);
    for is_connected in [true, false] {
        leading.node.replica.surroundings.connected_archiver = is_connected.then_some(archived.index);
        leading.pass(2_000);
        let replica = &leading.node.replica;
        assert_eq!(replica.log.changes_after(&replica.applier, archived, 1).is_ok(), is_connected);
    }
}

#[test]
fn an_earlier_leader_may_finish_its_snapshot_but_makes_no_node_drop_its_files() {
    let last = EntryId { term: 8, index: 50 };
    for (term, installs, drops) in [(8, true, false), (9, true, true), (10, false, false)] {
        let mut node = follower().node;
        let received = node.snapshots.begin(last, StateHash::START);
        let received = received.finish(node.replica.membership_entry().clone()).expect("the disk works");
        node.replica.handle(Event::Received { received: Box::new(received), term, unwanted: bounded(1).0 });
        assert_eq!((0..5).any(|_| node.turn().begin_anew), installs, "a snapshot of term {term}");
        let mut node = follower().node;
        node.replica.on_control(Control::DropFiles { last, term, unwanted: bounded(1).0 });
        assert_eq!((0..5).any(|_| node.turn().begin_anew), drops, "a drop in term {term}");
    }
}

#[test]
fn a_leader_steps_down_if_the_others_have_no_space_for_its_entries() {
    let mut leading = LeaderFixture::new();
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Set { key: b"k", value: b"v" });
    leading.node.request(vec![Request::Write { slot: 0 }], records);
    for _ in 0..5_000 {
        leading.node.replica.tick(1);
        leading.node.turn();
        for follower in [SECOND, THIRD] {
            leading.receive(follower, Message::HeartbeatReply { round: 0, verified: 0, able: false, short: true });
        }
    }
    assert!(!leading.node.replica.is_leader(), "{:?}", leading.node.replica.position());
}

#[test]
fn full_followers_get_only_removals_that_fit_a_spare_segment() {
    let mut leading = LeaderFixture::new();
    leading.disk_full = true;
    // From now on the third node is silent.
    let matched = leading.node.replica.node().last().index;
    leading.receive(THIRD, Message::Appended { matched, round: 0 });
    leading.pass(1_000);
    assert_eq!([600, 400, 600].map(|count| leading.remove(count)), [false, true, false]);
}

#[test]
fn removals_wait_for_a_full_follower_that_has_just_begun_to_lag() {
    let mut leading = LeaderFixture::new();
    leading.hangs = true;
    leading.fill();
    let matched = leading.node.replica.node().last().index;
    leading.third_has(matched);
    // A time without writes does not count as delay.
    leading.pass(10_000);
    assert_eq!([400, 400].map(|count| leading.remove(count)), [true, false]);
    leading.pass(5_000);
    assert!(leading.remove(400), "it does not hold up the others for ever");
}

#[test]
fn a_full_node_keeps_its_log_for_a_minute_for_a_stalled_voter() {
    let mut leading = LeaderFixture::new();
    leading.fill();
    // From now on the third node is silent.
    let matched = leading.node.replica.node().last().index;
    leading.third_has(matched);
    leading.pass(1_000);
    let mut removed = 0;
    for _ in 0..200 {
        if leading.remove(400) {
            removed += 1;
        }
    }
    assert!((60..200).contains(&removed), "{removed} removals were taken, until no more spare segments may be used");
    leading.pass(30_000);
    assert!(
        leading.first() <= matched + 1,
        "the log begins with {}, and the third node has {matched}",
        leading.first()
    );
    leading.pass(30_000);
    assert!(leading.first() > matched + 1, "the log is not kept for it any longer");
    assert!(leading.remove(400), "space is freed without waiting for it");
}

#[test]
fn deleted_values_are_freed_without_further_writes_after_a_merge_ran_out_of_space() {
    let mut leading = LeaderFixture::new();
    leading.write(2 << 20);
    let mut records = Vec::new();
    let keys: Vec<u8> = (0..40).collect();
    encode_operations(&mut records, &keys.chunks(1).map(|key| Operation::Delete { key }).collect::<Vec<_>>());
    leading.node.request(vec![Request::Write { slot: 0 }], records);
    leading.pass(3_000);
    let last = leading.node.replica.position().last.index;
    assert!(leading.node.replica.position().hinted < last);
    leading.node.replica.handle(Event::NotMerged { damaged: None });
    leading.pass(3_000);
    assert_eq!(leading.node.replica.position().hinted, last);
}

#[test]
fn a_follower_without_space_for_one_large_value_tells_its_leader() {
    let mut node = follower();
    node.node.disk.set_free_bytes(Some(3 << 19));
    let prev = node.node.replica.node().last();
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Set { key: b"long", value: &vec![7; 2 << 20] });
    seal(&mut records, EntryId { term: 9, index: prev.index + 1 });
    let entries = Entries { runs: vec![TermRun { term: 9, count: 1 }], configs: Vec::new() };
    let message = Message::Append { prev, entries, commit: 0, round: 0 };
    let envelope = Envelope { from: SECOND, to: NodeId(1), term: 9, message };
    node.node.replica.handle(Event::Peer(Incoming { envelope, records }));
    node.pass(10);
    let reply = node.node.replica.node().standing_answer().expect("it follows").message;
    assert!(matches!(reply, Message::HeartbeatReply { short: true, .. }), "{reply:?}");
    assert_eq!(node.node.replica.node().last(), prev);
}

#[test]
fn a_leader_that_gets_no_log_segment_transfers_leadership() {
    let mut leading = LeaderFixture::new();
    leading.node.preparer_hangs = true;
    leading.pass(5_000);
    assert_eq!(leading.successors, [], "it needs none yet");
    leading.write(3 << 20);
    leading.pass(4_000);
    assert!(leading.successors.contains(&SECOND), "{:?}", leading.node.replica.position());
}

#[test]
fn a_leader_with_corruption_transfers_leadership() {
    let mut leading = LeaderFixture::new();
    leading.pass(1_000);
    assert_eq!(leading.successors, []);
    leading.node.replica.handle(Event::Damaged("00000001.log is corrupt".to_owned()));
    leading.pass(500);
    assert!(leading.successors.contains(&SECOND), "{:?}", leading.node.replica.position());
    assert!(!leading.successors.contains(&THIRD), "the third node does not answer");
}

/// A follower of the second node.
fn follower() -> LeaderFixture {
    let mut node = LeaderFixture::new();
    let envelope =
        Envelope { from: SECOND, to: NodeId(1), term: 9, message: Message::Heartbeat { commit: 0, round: 0 } };
    node.node.replica.handle(Event::Peer(Incoming { envelope, records: Vec::new() }));
    node.turn();
    node
}

/// Like [`follower`], with corruption. `at_start` means that it was found at startup, and could not be repaired then.
fn corrupt_follower(at_start: bool) -> LeaderFixture {
    let mut node = follower();
    if at_start {
        node.node.replica.begin_damaged("00000001.hint is corrupt", false);
    } else {
        node.node.replica.handle(Event::Damaged("00000001.log is corrupt".to_owned()));
    }
    node.turn();
    assert!(!node.node.replica.is_leader());
    node
}

#[test]
fn a_follower_with_corruption_restarts_when_other_nodes_can_repair_it() {
    let last = corrupt_follower(false).node.replica.node().last();
    let behind = DataStatus { running: true, whole: true, filled: true, has_state: true, last: EntryId::default() };
    let whole = DataStatus { last, ..behind };
    let corrupt = DataStatus { whole: false, ..whole };
    let empty = DataStatus { whole: false, filled: false, ..whole };
    let repairing = DataStatus { last, ..DataStatus::default() };
    // Each case has the others' replies, and whether the node restarts with corrupt entries and with any other
    // corruption.
    let cases: [(&[DataStatus], bool, bool); 9] = [
        (&[], false, false),
        (&[behind], false, false),
        (&[behind, behind], true, true),
        // The cluster needs this node as long as the others do not form a majority.
        (&[whole], false, false),
        (&[whole, empty], false, false),
        (&[whole, repairing], false, false),
        (&[corrupt, corrupt], true, false),
        (&[corrupt, whole], true, true),
        (&[whole, whole], true, true),
    ];
    for (statuses, entries, anything) in cases {
        for (at_start, expected) in [(false, entries), (true, anything)] {
            let mut node = corrupt_follower(at_start);
            node.node
                .replica
                .handle(Event::Standings([SECOND, THIRD].into_iter().zip(statuses.iter().copied()).collect()));
            assert_eq!(node.node.replica.flush().begin_anew, expected, "{statuses:?}, at the start: {at_start}");
        }
    }
}

#[test]
fn a_follower_with_a_full_disk_restarts_only_to_repair_its_log() {
    let mut node = corrupt_follower(false);
    let last = node.node.replica.node().last();
    let whole = DataStatus { running: true, whole: true, filled: true, has_state: true, last };
    for (event, expected) in [(Event::NotPrepared("full".to_owned()), false), (Event::NotHinted { retry: false }, true)]
    {
        node.node.replica.handle(event);
        node.node.replica.handle(Event::Standings(vec![(SECOND, whole), (THIRD, whole)]));
        assert_eq!(node.node.replica.flush().begin_anew, expected);
    }
}

#[test]
fn a_full_follower_without_its_state_restarts_once_a_whole_majority_has_its_entries() {
    let mut node = corrupt_follower(true);
    node.node.replica.handle(Event::NotPrepared("full".to_owned()));
    let last = node.node.replica.node().last();
    let whole = DataStatus { running: true, whole: true, filled: true, has_state: true, last };
    let behind = DataStatus { last: EntryId::default(), ..whole };
    let corrupt = DataStatus { whole: false, ..whole };
    for (third, expected) in [(behind, false), (corrupt, false), (whole, true)] {
        node.node.replica.handle(Event::Standings(vec![(SECOND, whole), (THIRD, third)]));
        assert_eq!(node.node.replica.flush().begin_anew, expected, "{third:?}");
    }
}

#[test]
fn a_snapshot_that_a_node_without_its_state_cannot_use_is_not_sent_in_a_loop() {
    let mut node = corrupt_follower(true);
    let received = node.node.snapshots.begin(EntryId { term: 9, index: 50 }, StateHash::START);
    let received = received.finish(node.node.replica.membership_entry().clone()).expect("the disk works");
    let (unwanted, waits) = bounded(1);
    node.node.replica.handle(Event::Received { received: Box::new(received), term: 9, unwanted });
    node.turn();
    assert!(
        matches!(waits.try_recv(), Err(crossbeam_channel::TryRecvError::Empty)),
        "the sender may begin the next one"
    );
    drop(node);
    assert_matches!(waits.try_recv(), Err(crossbeam_channel::TryRecvError::Disconnected));
}

#[test]
fn a_snapshot_is_installed_only_if_the_log_lacks_its_last_entry() {
    let mut node = follower().node;
    let last = node.replica.node().last();
    for (snapshot, expected) in [(last, false), (EntryId { term: 9, index: last.index + 50 }, true)] {
        let received = node.snapshots.begin(snapshot, StateHash::START);
        let received = received.finish(node.replica.membership_entry().clone()).expect("the disk works");
        node.replica.handle(Event::Received { received: Box::new(received), term: 9, unwanted: bounded(1).0 });
        let installed = (0..5).any(|_| node.turn().begin_anew);
        assert_eq!(installed, expected, "a snapshot that ends with {snapshot}; the log ends with {last}");
    }
}

#[test]
fn a_former_leader_dates_its_state_from_when_it_was_last_certain_to_lead() {
    let mut leading = LeaderFixture::new();
    leading.node.replica.set_clock(50_000);
    assert!(leading.node.replica.fresh_at() & LEADS > 0);
    for _ in 0..5_000 {
        leading.node.replica.tick(1);
    }
    assert!(!leading.node.replica.is_leader(), "no other node answers");
    assert_eq!(leading.node.replica.fresh_at(), 50_000 - leading.node.replica.node().patience());
}

/// The third node is dead, and a new leader has not noticed that yet.
#[test]
fn a_reelected_leader_does_not_evaluate_commands_by_what_it_knew_before() {
    let mut leading = LeaderFixture::new();
    leading.pass(5_000);
    for _ in 0..5_000 {
        leading.node.replica.tick(1);
    }
    assert!(!leading.node.replica.is_leader(), "no other node answers");
    while leading.node.replica.node().may_change().is_err() {
        leading.pass(1);
    }
    let (answer, answers) = bounded(1);
    let order = MembershipCommand::Remove { member: SECOND, accepts_less: true };
    leading.node.replica.handle(Event::Order(MembershipRequest { order, answer }));
    let verdict = answers.try_recv().expect("a leader replies immediately");
    assert_eq!(verdict, Ok(CommandVerdict::Busy("the leader was elected only a moment ago".to_owned())));
}
