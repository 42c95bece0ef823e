//! Snapshot transfers: the real reader reads chunks from the sender's disk, and the real writer stores them on the receiver.
//!
//! A connection breaks with the link between the two nodes, or when one of them dies. The sender may retry: it resumes after the last chunk
//! that arrived, or starts over if the receiver has forgotten the transfer. A complete snapshot may be offered again.

use apexkv::peers::members::identity::{Refusal, judge};
use apexkv::peers::wire::handshake::LinkClass;
use apexkv::replica::actions::OutgoingSnapshot;
use apexkv::runtime::mailbox::bounded;
use apexkv::storage::compaction::snapshot::{Position, Snapshot, SnapshotError, SnapshotReader};
use apexkv::storage::files::membership::MembershipEntry;

use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::network::SILENCE;
use crate::simulation::world::node::{Arriving, number_of, position_of, standing};
use crate::simulation::world::{What, World};

/// The maximum number of attempts of a sender.
const TRIES: u64 = 4;
/// The share of broken connections that end the transfer, per mille.
const GIVEN_UP: u64 = 300;
/// The share of broken connections after which the receiver has forgotten the transfer, per mille.
const FORGOTTEN: u64 = 300;
/// The share of complete snapshots that are offered again because the sender missed the confirmation, per mille.
const REPEATED: u64 = 150;
/// A sender dials within this time.
const DIALING: Time = 3 * MILLISECOND;

/// One step of a transfer.
pub(crate) enum Leg {
    /// The sender dials.
    Dial,
    /// The receiver is asked for its position.
    Begin,
    /// The sender learns that position.
    Resume(Position),
    /// Records from this position on arrive.
    Chunk(Position, Vec<u8>),
    /// The last record has been sent.
    End(MembershipEntry),
    /// The sender learns that the snapshot is complete.
    Done,
    /// The sender gives up, or the receiver refuses.
    Failed,
}

/// A snapshot transfer.
pub(crate) struct Transfer {
    from: usize,
    to: usize,
    sender_life: u64,
    receiver_life: u64,
    term: u64,
    /// `None` after the end of the transfer.
    snapshot: Option<Snapshot>,
    reader: Option<SnapshotReader>,
    /// The number of the current connection. Steps of older connections are ignored.
    connection: u64,
    /// The snapshot has arrived completely.
    arrived: bool,
    /// Whether the sender's disk was full meanwhile, so that it may have compacted the entries after the snapshot.
    cut: bool,
}

impl Transfer {
    /// Returns the node whose threads handle a step.
    pub(crate) fn actor(&self, leg: &Leg) -> usize {
        match leg {
            Leg::Dial | Leg::Resume(_) | Leg::Done | Leg::Failed => self.from,
            Leg::Begin | Leg::Chunk(..) | Leg::End(_) => self.to,
        }
    }
}

impl World {
    /// Starts a snapshot transfer.
    pub(crate) fn send_snapshot(&mut self, from: usize, outgoing: OutgoingSnapshot) {
        let OutgoingSnapshot { to, term, snapshot } = outgoing;
        let to = position_of(to);
        let Some(process) = &self.members[from].process else { return };
        let sender_life = process.life;
        let under_way = |other: &Transfer| (other.from, other.to, other.sender_life) == (from, to, sender_life) && other.snapshot.is_some();
        assert!(!self.transfers.iter().any(under_way), "{from} sends {to} a snapshot while it sends it another");
        self.counts.snapshots_begun += 1;
        let number = self.transfers.len();
        let snapshot = Some(snapshot);
        self.transfers.push(Transfer {
            from,
            to,
            sender_life,
            receiver_life: 0,
            term,
            snapshot,
            reader: None,
            connection: 0,
            arrived: false,
            cut: false,
        });
        let pause = self.random.below(DIALING);
        self.step_later(number, pause, Leg::Dial);
    }

    fn step_later(&mut self, number: usize, pause: Time, leg: Leg) {
        let connection = self.transfers[number].connection;
        self.schedule(self.now + pause, What::Transfer { number, connection, leg });
    }

    /// Performs the next step of a transfer.
    pub(crate) fn transfer(&mut self, number: usize, connection: u64, leg: Leg) {
        let Transfer { from, to, sender_life, receiver_life, connection: present, .. } = self.transfers[number];
        if present != connection || self.transfers[number].snapshot.is_none() {
            return;
        }
        if !self.alive(from, sender_life) {
            return self.forget_transfer(number);
        }
        match leg {
            Leg::Dial => return self.dial_transfer(number),
            Leg::Failed => return self.end_transfer(number),
            _ => {}
        }
        let blocked = self.blocked_until(from, to);
        if blocked > self.now && blocked < self.now + SILENCE && self.random.per_mille(500) {
            return self.schedule(blocked, What::Transfer { number, connection, leg });
        }
        let breaks = matches!(leg, Leg::Chunk(..)) && self.random.per_mille(self.plan.chunk_breaks);
        if breaks || blocked > self.now || !self.alive(to, receiver_life) || self.lacks_evidence(from, to) {
            return self.break_transfer(number);
        }
        let busy = self.members[self.transfers[number].actor(&leg)].hung_until;
        if busy > self.now {
            return self.schedule(busy, What::Transfer { number, connection, leg });
        }
        self.check_rest(number);
        match leg {
            Leg::Begin => self.begin_taking(number),
            Leg::Resume(position) => self.read_on(number, position),
            Leg::Chunk(position, records) => self.take_in(number, position, &records),
            Leg::End(membership) => self.finish_taking(number, membership),
            Leg::Done | Leg::Failed | Leg::Dial => self.end_transfer(number),
        }
    }

    /// Checks that the leader keeps the entries after a snapshot until the transfer ends, unless its disk was full. Otherwise the receiver
    /// would immediately need another snapshot.
    fn check_rest(&self, number: usize) {
        let Transfer { from, term, snapshot, cut, .. } = &self.transfers[number];
        let (Some(process), Some(snapshot)) = (&self.members[*from].process, snapshot) else { return };
        let core = process.replica.node();
        let base = core.outline().base().index;
        let full = *cut || self.members[*from].full_until > 0;
        let kept = full || !core.is_leader() || core.term() != *term || base <= snapshot.last.index;
        assert!(kept, "the log of {from} begins after {base} while a snapshot up to {} is on its way", snapshot.last);
    }

    /// Gives a node's disk unlimited space again.
    pub(crate) fn make_room(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.disk.set_free_bytes(None);
        if std::mem::take(&mut member.full_until) > 0 {
            self.transfers.iter_mut().filter(|transfer| transfer.from == node).for_each(|transfer| transfer.cut = true);
        }
    }

    fn dial_transfer(&mut self, number: usize) {
        let Transfer { from, to, term, .. } = self.transfers[number];
        let founding = self.founding.clone();
        if !self.introduce(from, to) {
            return self.break_transfer(number);
        }
        let Some(process) = &mut self.members[from].process else { return };
        if process.position.latest().term != term {
            return self.end_transfer(number);
        }
        let hello = process.hello(&founding, LinkClass::Bulk);
        let own = process.name.clone();
        let mark = process.marks.of(Some(number_of(to)), &process.position);
        if self.blocked_until(from, to) > self.now || self.lacks_evidence(from, to) {
            return self.break_transfer(number);
        }
        let Some(receiver) = &mut self.members[to].process else { return self.break_transfer(number) };
        self.transfers[number].receiver_life = receiver.life;
        let welcome = receiver.hello(&founding, LinkClass::Bulk);
        let name = receiver.name.clone();
        match receiver.marks.admit(standing(&name, &founding), Some(number_of(from)), &hello, &receiver.position) {
            Ok(Ok(())) => self.check_belief(to, from),
            Ok(Err(refusal)) => return self.refuse_transfer(number, from, &refusal),
            Err(error) => {
                self.fatal_link(to, &error);
                return self.break_transfer(number);
            }
        }
        if let Err(refusal) = judge(standing(&own, &founding), mark.as_ref(), &welcome) {
            return self.refuse_transfer(number, to, &refusal);
        }
        self.check_belief(from, to);
        let pause = 3 * self.latency(from, to);
        self.step_later(number, pause, Leg::Begin);
    }

    fn refuse_transfer(&mut self, number: usize, refused: usize, refusal: &Refusal) {
        self.note_refusal(refused, refusal);
        self.break_transfer(number);
    }

    /// Tells the receiver which snapshot is coming. It replies with its position.
    fn begin_taking(&mut self, number: usize) {
        let Transfer { from, to, term, .. } = self.transfers[number];
        let Some(snapshot) = &self.transfers[number].snapshot else { return };
        let (last, hash) = (snapshot.last, snapshot.hash);
        let pause = self.latency(to, from);
        let Some(process) = &mut self.members[to].process else { return };
        let position = process.position.latest();
        if position.term > term {
            return self.step_later(number, pause, Leg::Failed);
        }
        if last.index <= position.commit {
            self.counts.snapshots_repeated += u64::from(self.transfers[number].arrived);
            return self.step_later(number, pause, Leg::Done);
        }
        let known = process.arriving.take_if(|arriving| arriving.number == number);
        // The files of another unfinished transfer are removed.
        let arriving = known.unwrap_or_else(|| Arriving { number, writer: process.snapshots.begin(last, hash) });
        let position = arriving.writer.position();
        process.arriving = Some(arriving);
        self.counts.snapshots_resumed += u64::from(position != Position::default());
        self.step_later(number, pause, Leg::Resume(position));
    }

    /// Reads the next chunk on the sender.
    fn read_on(&mut self, number: usize, position: Position) {
        let pause = self.disk_time_of(number, true);
        let Transfer { from, snapshot, reader, .. } = &mut self.transfers[number];
        let (from, Some(snapshot)) = (*from, snapshot) else { return };
        let Some(process) = &self.members[from].process else { return };
        let goes_on = reader.take_if(|reader| reader.position() == position);
        let reader = reader.insert(goes_on.unwrap_or_else(|| process.snapshots.read(snapshot.clone(), position)));
        let mut records = Vec::new();
        match reader.read(self.plan.chunk_bytes as usize, &mut records) {
            Ok(Some((at, count))) => {
                assert!(count > 0 && !records.is_empty(), "{from} reads {count} records in {} bytes", records.len());
                self.step_later(number, pause, Leg::Chunk(at, records));
            }
            Ok(None) => {
                let membership = snapshot.membership.clone();
                self.step_later(number, pause, Leg::End(membership));
            }
            Err(error) => {
                assert!(self.members[from].is_damaged(), "{from} cannot read its snapshot: {error}");
                self.end_transfer(number);
            }
        }
    }

    /// Returns the duration of a step: the disk time on one node, plus the latency to the other.
    fn disk_time_of(&mut self, number: usize, at_sender: bool) -> Time {
        let Transfer { from, to, .. } = self.transfers[number];
        let (here, there) = if at_sender { (from, to) } else { (to, from) };
        let pause = if at_sender { self.random.between(self.plan.chunk_pause) } else { 0 };
        pause + self.disk_time(here, self.plan.sync) + self.latency(here, there)
    }

    /// Stores a chunk on the receiver.
    fn take_in(&mut self, number: usize, position: Position, records: &[u8]) {
        let Transfer { from, to, sender_life, .. } = self.transfers[number];
        self.check_words(from, sender_life);
        let pause = self.disk_time_of(number, false);
        let Some(process) = &mut self.members[to].process else { return };
        // Another transfer has replaced this one.
        let Some(arriving) = process.arriving.as_mut().filter(|arriving| arriving.number == number) else {
            return self.step_later(number, pause, Leg::Failed);
        };
        match arriving.writer.take(position, records) {
            Ok(()) => {
                let position = arriving.writer.position();
                self.step_later(number, pause, Leg::Resume(position));
            }
            Err(error) => {
                process.arriving = None;
                self.not_taken(number, error);
            }
        }
    }

    fn not_taken(&mut self, number: usize, error: SnapshotError) {
        let Transfer { from, to, .. } = self.transfers[number];
        match error {
            SnapshotError::Full(reason) => {
                assert!(self.members[to].full_until > self.now, "{to} is out of space on a disk that is not full: {reason}");
                self.counts.snapshots_full += 1;
            }
            SnapshotError::Bad(reason) => {
                let damaged = self.members[from].is_damaged() || self.members[to].is_damaged();
                assert!(damaged, "{to} cannot use what {from} sends of its snapshot: {reason}");
            }
            SnapshotError::Fatal(error) => {
                self.fatal_link(to, &error);
                return self.break_transfer(number);
            }
        }
        let pause = self.latency(to, from);
        self.step_later(number, pause, Leg::Failed);
    }

    /// Completes the snapshot on the receiver after the last record has arrived.
    fn finish_taking(&mut self, number: usize, membership: MembershipEntry) {
        let Transfer { to, term, sender_life, from, .. } = self.transfers[number];
        self.check_words(from, sender_life);
        let pause = self.disk_time_of(number, false);
        let repeated = self.random.per_mille(REPEATED);
        let Some(process) = &mut self.members[to].process else { return };
        let Some(arriving) = process.arriving.take_if(|arriving| arriving.number == number) else {
            return self.step_later(number, pause, Leg::Failed);
        };
        match arriving.writer.finish(membership) {
            Ok(received) => {
                process.registry.inbox().received(received, term, bounded(1).0);
                self.counts.snapshots_received += 1;
                self.counts.snapshots_repeated += u64::from(self.transfers[number].arrived);
                self.transfers[number].arrived = true;
                self.trace.note(&[7, number as u64, to as u64]);
                self.rouse(to);
                if repeated {
                    self.try_again(number);
                } else {
                    self.step_later(number, pause, Leg::Done);
                }
            }
            Err(error) => self.not_taken(number, error),
        }
    }

    // ---- ending ----

    /// Breaks the transfers between the given pairs.
    pub(crate) fn break_transfers(&mut self, hit: impl Fn(usize, usize) -> bool) {
        for number in 0..self.transfers.len() {
            let Transfer { from, to, .. } = self.transfers[number];
            if self.transfers[number].snapshot.is_some() && (hit(from, to) || hit(to, from)) {
                self.break_transfer(number);
            }
        }
    }

    fn break_transfer(&mut self, number: usize) {
        self.counts.snapshots_cut += 1;
        let to = self.transfers[number].to;
        let forgotten = self.random.per_mille(FORGOTTEN);
        if let Some(process) = self.members[to].process.as_mut().filter(|_| forgotten) {
            process.arriving.take_if(|arriving| arriving.number == number);
        }
        if self.transfers[number].connection >= TRIES || self.random.per_mille(GIVEN_UP) {
            self.transfers[number].connection += 1;
            let pause = self.random.spread((MILLISECOND, 2 * SECOND));
            return self.step_later(number, pause, Leg::Failed);
        }
        self.try_again(number);
    }

    fn try_again(&mut self, number: usize) {
        self.transfers[number].connection += 1;
        let pause = self.random.spread((MILLISECOND, SECOND));
        self.step_later(number, pause, Leg::Dial);
    }

    /// Ends a transfer, and reports that to the sender's Raft thread.
    fn end_transfer(&mut self, number: usize) {
        let Transfer { from, to, .. } = self.transfers[number];
        self.forget_transfer(number);
        if let Some(process) = &self.members[from].process {
            process.registry.inbox().snapshot_ended(number_of(to));
            self.rouse(from);
        }
    }

    fn forget_transfer(&mut self, number: usize) {
        let transfer = &mut self.transfers[number];
        (transfer.snapshot, transfer.reader) = (None, None);
    }

    /// Ends the transfers of a dead sender.
    pub(crate) fn end_transfers_of(&mut self, node: usize) {
        for number in 0..self.transfers.len() {
            if self.transfers[number].from == node {
                self.forget_transfer(number);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use apexkv::replica::start::Limits;

    use crate::simulation::plan::{Death, Fault, Healed, MILLISECOND, Plan, SECOND};
    use crate::simulation::runs::run;

    /// Returns a plan of three nodes with many writes and short logs. The second node is down for a while.
    fn plan() -> Plan {
        let plan = (0..).map(Plan::of).find(|plan| plan.nodes == 3 && plan.sync.1 < 5 * MILLISECOND && plan.silent_loss == 0);
        let plan = plan.expect("every third seed is like this");
        let limits = Limits { retain_log_bytes: 0, merge_look_ms: 10, ..plan.limits.clone() };
        let away = Fault::Die { node: 1, death: Death::Kill, down: 3 * SECOND };
        let (segment_bytes, value_bytes, think) = (3 * 4096, (100, 400), (100, 2 * MILLISECOND));
        let mix = crate::simulation::plan::Mix {
            set: 10,
            delete: 2,
            compare_and_set: 2,
            get: 1,
            scan: 0,
            transaction: 1,
            mortal: 1,
            commands: 0,
        };
        let faults = vec![(SECOND, away)];
        Plan { time: 5 * SECOND, healed: Healed::All, clients: 4, segment_bytes, value_bytes, think, mix, limits, faults, ..plan }
    }

    #[test]
    fn a_node_that_was_away_for_longer_than_the_log_is_kept_gets_a_snapshot() {
        let report = run(&plan()).unwrap_or_else(|failure| panic!("at {} µs: {}", failure.now, failure.message));
        let counts = &report.counts;
        assert!(counts.installations > 0 && counts.retirements > 0 && counts.merges > 0, "{report:?}");
    }

    #[test]
    fn logs_of_which_all_is_kept_never_need_one() {
        let mut plan = plan();
        plan.limits.retain_log_bytes = u64::MAX;
        let report = run(&plan).unwrap_or_else(|failure| panic!("at {} µs: {}", failure.now, failure.message));
        let counts = &report.counts;
        assert_eq!((counts.installations, counts.retirements, counts.snapshots_begun), (0, 0, 0), "{report:?}");
    }
}
