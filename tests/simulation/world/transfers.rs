//! Snapshot transfers: the real reader reads chunks from the sender's disk, and the real writer stores them on the
//! receiver.
//!
//! A connection breaks with the link between the two nodes, or when one of them dies. The sender may retry: it resumes
//! after the last chunk that arrived, or starts over if the receiver has forgotten the transfer. A complete snapshot
//! may be offered again.

use std::time::Duration;

use apexkv::error::Error;
use apexkv::peers::members::identity::judge;
use apexkv::peers::snapshot_room::RoomDecision;
use apexkv::peers::snapshot_rules::{SnapshotSource, reason_to_stop, retry_timeout};
use apexkv::peers::wire::handshake::LinkClass;
use apexkv::peers::wire::snapshot::Begin;
use apexkv::peers::wire::snapshot_offer::Offer;
use apexkv::replica::actions::OutgoingSnapshot;
use apexkv::replica::control::Control;
use apexkv::replica::event::Event;
use apexkv::replica::room::SpaceReport;
use apexkv::runtime::mailbox::bounded;
use apexkv::storage::compaction::snapshot::{Snapshot, SnapshotError, SnapshotPosition, SnapshotReader};
use apexkv::storage::files::membership::MembershipEntry;

use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::network::SILENCE;
use crate::simulation::world::node::{Arriving, number_of, position_of, this_node};
use crate::simulation::world::process::is_shortage;
use crate::simulation::world::{SimEvent, World};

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
pub(crate) enum TransferStep {
    /// The sender dials.
    Dial,
    /// The receiver is asked for its position.
    Begin,
    /// The sender checks the records from this position on.
    Check(SnapshotPosition),
    /// The sender learns the receiver's position.
    Resume(SnapshotPosition),
    /// Records from this position on arrive.
    Chunk(SnapshotPosition, Vec<u8>),
    /// The last record has been sent.
    End(MembershipEntry),
    /// The sender learns that the snapshot is complete.
    Done,
    /// The sender gives up, or the receiver refuses.
    Failed,
}

/// A snapshot transfer.
pub(crate) struct SnapshotTransfer {
    from: usize,
    to: usize,
    sender_incarnation: u64,
    receiver_incarnation: u64,
    term: u64,
    /// `None` after the end of the transfer.
    snapshot: Option<Snapshot>,
    reader: Option<SnapshotReader>,
    /// The number of the current connection. Steps of older connections are ignored.
    connection: u64,
    offer: Offer,
    /// When the receiver first and last asked for records.
    replies: Option<(Time, Time)>,
    /// The receiver has begun, and both ends let the transfer outlast its term.
    may_resume: bool,
    /// The snapshot has arrived completely.
    arrived: bool,
    /// Whether the sender took its disk for full meanwhile, so that it may have compacted the entries after the
    /// snapshot.
    sender_was_full: bool,
}

impl SnapshotTransfer {
    /// Returns the node whose threads handle a step.
    pub(crate) fn actor(&self, step: &TransferStep) -> usize {
        match step {
            TransferStep::Dial
            | TransferStep::Check(_)
            | TransferStep::Resume(_)
            | TransferStep::Done
            | TransferStep::Failed => self.from,
            TransferStep::Begin | TransferStep::Chunk(..) | TransferStep::End(_) => self.to,
        }
    }
}

impl World {
    /// Starts a snapshot transfer.
    pub(crate) fn send_snapshot(&mut self, from: usize, outgoing: OutgoingSnapshot) {
        let OutgoingSnapshot { to, term, snapshot } = outgoing;
        let to = position_of(to);
        let Some(process) = &self.members[from].process else { return };
        if !process.registry.alive(number_of(to)) {
            return self.post(from, Event::SnapshotEnded(number_of(to)));
        }
        let sender_incarnation = process.incarnation;
        let under_way = |other: &SnapshotTransfer| {
            (other.from, other.to, other.sender_incarnation) == (from, to, sender_incarnation)
                && other.snapshot.is_some()
        };
        assert!(!self.transfers.iter().any(under_way), "{from} sends {to} a snapshot while it sends it another");
        self.counts.snapshots_begun += 1;
        let number = self.transfers.len();
        let snapshot = Some(snapshot);
        self.transfers.push(SnapshotTransfer {
            from,
            to,
            sender_incarnation,
            receiver_incarnation: 0,
            term,
            snapshot,
            reader: None,
            connection: 0,
            offer: Offer::default(),
            replies: None,
            may_resume: false,
            arrived: false,
            sender_was_full: false,
        });
        let pause = self.random.below(DIALING);
        self.step_later(number, pause, TransferStep::Dial);
    }

    fn step_later(&mut self, number: usize, pause: Time, step: TransferStep) {
        let connection = self.transfers[number].connection;
        self.schedule(self.now + pause, SimEvent::Transfer { number, connection, leg: step });
    }

    /// Performs the next step of a transfer.
    pub(crate) fn transfer(&mut self, number: usize, connection: u64, step: TransferStep) {
        let SnapshotTransfer { from, to, sender_incarnation, receiver_incarnation, connection: current, .. } =
            self.transfers[number];
        if current != connection || self.transfers[number].snapshot.is_none() {
            return;
        }
        if !self.alive(from, sender_incarnation) {
            return self.forget_transfer(number);
        }
        match step {
            TransferStep::Dial => return self.dial_transfer(number),
            TransferStep::Check(position) => return self.check_chunk(number, position),
            TransferStep::Failed => return self.end_transfer(number),
            _ => {}
        }
        let blocked = self.blocked_until(from, to);
        if blocked > self.now && blocked < self.now + SILENCE && self.random.per_mille(500) {
            return self.schedule(blocked, SimEvent::Transfer { number, connection, leg: step });
        }
        let breaks = matches!(step, TransferStep::Chunk(..)) && self.random.per_mille(self.plan.chunk_breaks);
        if breaks || !self.can_connect(from, to) || !self.alive(to, receiver_incarnation) {
            return self.break_transfer(number);
        }
        let busy = self.members[self.transfers[number].actor(&step)].hung_until;
        if busy > self.now {
            return self.schedule(busy, SimEvent::Transfer { number, connection, leg: step });
        }
        self.check_log_retained(number);
        match step {
            TransferStep::Begin => self.begin_receiving(number),
            TransferStep::Resume(position) => self.read_chunk(number, position),
            TransferStep::Chunk(position, records) => self.store_chunk(number, position, &records),
            TransferStep::End(membership) => self.finish_receiving(number, membership),
            TransferStep::Done | TransferStep::Failed | TransferStep::Dial | TransferStep::Check(_) => {
                self.end_transfer(number)
            }
        }
    }

    /// Checks that the sender keeps the entries after a snapshot until the transfer ends, unless its disk was full.
    /// Otherwise the receiver would immediately need another snapshot.
    fn check_log_retained(&self, number: usize) {
        let SnapshotTransfer { from, snapshot, sender_was_full, .. } = &self.transfers[number];
        let (Some(process), Some(snapshot)) = (&self.members[*from].process, snapshot) else { return };
        let core = process.replica().node();
        let base = core.outline().base().index;
        let kept = *sender_was_full || base <= snapshot.last.index;
        assert!(kept, "the log of {from} begins after {base} while a snapshot up to {} is on its way", snapshot.last);
    }

    /// Gives a node's disk and its index unlimited space again.
    pub(crate) fn unfill_disk(&mut self, node: usize) {
        let member = &mut self.members[node];
        member.resize_disk(None);
        member.index_capacity = None;
        member.full_until = 0;
    }

    /// Notes a sender that takes its disk for full. It does so until its next attempt to prepare a segment, even if
    /// space is free by then.
    pub(crate) fn note_full_sender(&mut self, node: usize, before_turn: Option<SpaceReport>) {
        let Some(replica) = self.members[node].process.as_ref().map(|process| process.replica()) else { return };
        let lacked_room = |report: SpaceReport| {
            // A turn compacts the log by a count that precedes its applying, which may lower the floor.
            let fall_of_floor = before_turn.map_or(0, |before| before.floor - report.floor).max(0);
            report.room - fall_of_floor < report.exit
        };
        if replica.preparing.is_disk_full() || replica.space_report().is_some_and(lacked_room) {
            for transfer in self.transfers.iter_mut().filter(|transfer| transfer.from == node) {
                transfer.sender_was_full = true;
            }
        }
    }

    fn dial_transfer(&mut self, number: usize) {
        let SnapshotTransfer { from, to, .. } = self.transfers[number];
        if self.must_stop(number) {
            return self.end_transfer(number);
        }
        if !self.introduce(from, to) {
            return self.break_transfer(number);
        }
        let Some(process) = &mut self.members[from].process else { return };
        let transfer = &mut self.transfers[number];
        let Some(snapshot) = &transfer.snapshot else { return };
        match process.snapshots.measure(snapshot, &mut || Ok(())) {
            Ok(size) => transfer.offer.size = size,
            Err(error) => return self.cannot_read(number, &error),
        }
        let hello = process.hello(&self.bootstrap, LinkClass::Bulk);
        let mark = process.watermarks.of(Some(number_of(to)), &process.position);
        if !self.can_connect(from, to) {
            return self.break_transfer(number);
        }
        let Some(receiver) = &mut self.members[to].process else { return self.break_transfer(number) };
        self.transfers[number].receiver_incarnation = receiver.incarnation;
        let welcome = receiver.hello(&self.bootstrap, LinkClass::Bulk);
        match receiver.admit(&self.bootstrap, from, &hello) {
            Ok(Ok(())) => self.check_accepted_peer(to, from),
            Ok(Err(refusal)) => {
                self.note_refusal(from, &refusal);
                return self.break_transfer(number);
            }
            Err(error) => {
                self.fatal_link(to, &error);
                return self.break_transfer(number);
            }
        }
        if let Err(refusal) = judge(this_node(&self.members[from].name, &self.bootstrap), mark.as_ref(), &welcome) {
            self.note_refusal(to, &refusal);
            return self.break_transfer(number);
        }
        self.check_accepted_peer(from, to);
        let pause = 3 * self.latency(from, to);
        self.step_later(number, pause, TransferStep::Begin);
    }

    /// Tells the receiver which snapshot is coming. It replies with its position.
    fn begin_receiving(&mut self, number: usize) {
        let SnapshotTransfer { from, to, term, .. } = self.transfers[number];
        let Some(snapshot) = &self.transfers[number].snapshot else { return };
        let (last, hash, files) = (snapshot.last, snapshot.hash, snapshot.files());
        let bytes = snapshot.least_bytes();
        let begin = Begin { term, last, hash, transfer: number as u64, files, bytes };
        let sender = self.members[from].running();
        let outlasts_term = sender.has_new_release && self.members[to].running().has_new_release;
        let source = SnapshotSource { node: number_of(from), boot: sender.identity.boot, outlasts_term };
        let now = self.instant(to);
        let pause = self.latency(to, from);
        let Some(process) = &mut self.members[to].process else { return };
        let position = process.position.latest();
        if process.position.fork().is_some() {
            return self.step_later(number, pause, TransferStep::Failed);
        }
        if last.index <= position.commit {
            self.counts.snapshots_repeated += u64::from(self.transfers[number].arrived);
            return self.step_later(number, pause, TransferStep::Done);
        }
        if self.plan.large_store.is_some()
            && self.transfers[number].arrived
            && process.replica().snapshots.is_installing()
        {
            return self.break_transfer(number);
        }
        if process.arriving.is_none() {
            process.reception.end();
        }
        if process.reception.refusal(begin, position.term).is_some() {
            return self.step_later(number, pause, TransferStep::Failed);
        }
        // The files of another unfinished transfer are removed.
        let known = process.arriving.take().filter(|arriving| arriving.number == number);
        if known.is_none() {
            process.reception.end();
            match self.decide_room(to, self.transfers[number].offer, files) {
                RoomDecision::Receive => self.counts.snapshots_from_start += 1,
                RoomDecision::CheckFirst => {
                    self.counts.snapshots_checked += 1;
                    return self.step_later(number, pause, TransferStep::Check(SnapshotPosition::default()));
                }
                RoomDecision::DropFiles => {
                    self.post_control(to, Control::DropFiles { last, term, unwanted: bounded(1).0 });
                    return self.break_transfer(number);
                }
                RoomDecision::Refuse(_) => return self.step_later(number, pause, TransferStep::Failed),
            }
        }
        let process = self.members[to].running_mut();
        let arriving =
            known.unwrap_or_else(|| Arriving { number, writer: process.snapshots.begin_sized(last, hash, bytes) });
        let position = arriving.writer.position();
        process.arriving = Some(arriving);
        process.reception.connect(source, begin, now);
        self.transfers[number].may_resume = outlasts_term;
        self.send_log_report(to);
        self.counts.snapshots_resumed += u64::from(position != SnapshotPosition::default());
        self.step_later(number, pause, TransferStep::Resume(position));
    }

    /// Reads the next chunk on the sender without sending it. After the last chunk, the sender dials again.
    fn check_chunk(&mut self, number: usize, position: SnapshotPosition) {
        if !self.report_progress(number) {
            return self.end_transfer(number);
        }
        let pause = self.disk_time_of(number, true);
        let SnapshotTransfer { from, snapshot: Some(snapshot), offer, .. } = &mut self.transfers[number] else {
            return;
        };
        let mut reader = self.members[*from].running().snapshots.read(snapshot.clone(), position);
        match reader.read(self.plan.chunk_bytes as usize, &mut Vec::new()) {
            Ok(Some(_)) => self.step_later(number, pause, TransferStep::Check(reader.position())),
            Ok(None) => {
                offer.is_checked = true;
                self.step_later(number, pause, TransferStep::Dial);
            }
            Err(error) => {
                self.counts.checks_failed += 1;
                self.cannot_read(number, &error);
            }
        }
    }

    /// Tells the sender's replica of progress. Returns whether the sender goes on.
    fn report_progress(&mut self, number: usize) -> bool {
        let SnapshotTransfer { from, to, .. } = self.transfers[number];
        self.members[from].running_mut().replica_mut().on_control(Control::SnapshotProgress(number_of(to)));
        !self.must_stop(number)
    }

    fn must_stop(&self, number: usize) -> bool {
        let SnapshotTransfer { from, to, term, may_resume, .. } = self.transfers[number];
        reason_to_stop(&self.members[from].running().position, number_of(to), term, may_resume).is_some()
    }

    fn cannot_read(&mut self, number: usize, error: &Error) {
        let from = self.transfers[number].from;
        self.end_transfer(number);
        if is_shortage(error) {
            self.counts.pins_revoked += 1;
        } else {
            self.report_corruption(from, error);
        }
    }

    /// Reads the next chunk on the sender.
    fn read_chunk(&mut self, number: usize, position: SnapshotPosition) {
        if !self.report_progress(number) {
            return self.end_transfer(number);
        }
        self.transfers[number].replies.get_or_insert((self.now, self.now)).1 = self.now;
        let pause = self.disk_time_of(number, true);
        let SnapshotTransfer { from, snapshot, reader, .. } = &mut self.transfers[number];
        let (from, Some(snapshot)) = (*from, snapshot) else { return };
        let Some(process) = &self.members[from].process else { return };
        let reused = reader.take_if(|reader| reader.position() == position);
        let reader = reader.insert(reused.unwrap_or_else(|| process.snapshots.read(snapshot.clone(), position)));
        let mut records = Vec::new();
        match reader.read(self.plan.chunk_bytes as usize, &mut records) {
            Ok(Some((at, count))) => {
                assert!(count > 0 && !records.is_empty(), "{from} reads {count} records in {} bytes", records.len());
                self.step_later(number, pause, TransferStep::Chunk(at, records));
            }
            Ok(None) => {
                let membership = snapshot.membership.clone();
                self.step_later(number, pause, TransferStep::End(membership));
            }
            Err(error) => self.cannot_read(number, &error),
        }
    }

    /// Returns the duration of a step: the disk time on one node, plus the latency to the other.
    fn disk_time_of(&mut self, number: usize, at_sender: bool) -> Time {
        let SnapshotTransfer { from, to, .. } = self.transfers[number];
        let (here, there) = if at_sender { (from, to) } else { (to, from) };
        let pause = if at_sender { self.random.between(self.plan.chunk_pause) } else { 0 };
        pause + self.disk_time(here, self.plan.sync) + self.latency(here, there)
    }

    /// Stores a chunk on the receiver.
    fn store_chunk(&mut self, number: usize, position: SnapshotPosition, records: &[u8]) {
        let SnapshotTransfer { from, to, sender_incarnation, .. } = self.transfers[number];
        self.check_sender(from, sender_incarnation);
        let pause = self.disk_time_of(number, false);
        let now = self.instant(to);
        let Some(process) = &mut self.members[to].process else { return };
        // Another transfer has replaced this one.
        let Some(arriving) = process.arriving.as_mut().filter(|arriving| arriving.number == number) else {
            return self.step_later(number, pause, TransferStep::Failed);
        };
        match arriving.writer.take(position, records) {
            Ok(()) => {
                process.reception.advance(now);
                let position = arriving.writer.position();
                self.step_later(number, pause, TransferStep::Resume(position));
            }
            Err(error) => {
                process.arriving = None;
                self.receive_failed(number, error);
            }
        }
    }

    fn receive_failed(&mut self, number: usize, error: SnapshotError) {
        let SnapshotTransfer { from, to, .. } = self.transfers[number];
        match error {
            SnapshotError::Full(reason) => {
                assert!(
                    self.members[to].may_be_full(self.now),
                    "{to} is out of space on a disk that is not full: {reason}"
                );
                self.counts.snapshots_full += 1;
            }
            SnapshotError::Bad(reason) => {
                let corrupt = self.members[from].is_corrupt() || self.members[to].is_corrupt();
                assert!(corrupt, "{to} cannot use what {from} sends of its snapshot: {reason}");
            }
            SnapshotError::Fatal(error) => {
                self.fatal_link(to, &error);
                return self.break_transfer(number);
            }
        }
        let pause = self.latency(to, from);
        self.step_later(number, pause, TransferStep::Failed);
    }

    /// Completes the snapshot on the receiver after the last record has arrived.
    fn finish_receiving(&mut self, number: usize, membership: MembershipEntry) {
        let SnapshotTransfer { to, term, sender_incarnation, from, .. } = self.transfers[number];
        self.check_sender(from, sender_incarnation);
        let pause = self.disk_time_of(number, false);
        let repeated = self.random.per_mille(REPEATED) || self.plan.large_store.is_some();
        let Some(process) = &mut self.members[to].process else { return };
        let Some(arriving) = process.arriving.take_if(|arriving| arriving.number == number) else {
            return self.step_later(number, pause, TransferStep::Failed);
        };
        match arriving.writer.finish(membership) {
            Ok(received) => {
                process.reception.complete();
                process.registry.inbox().received(received, term, bounded(1).0);
                self.send_log_report(to);
                self.members[from].running_mut().replica_mut().on_control(Control::SnapshotDelivered(number_of(to)));
                self.counts.snapshots_received += 1;
                self.counts.snapshots_repeated += u64::from(self.transfers[number].arrived);
                self.transfers[number].arrived = true;
                self.trace.note(&[7, number as u64, to as u64]);
                self.wake_soon(to);
                if repeated {
                    self.try_again(number);
                } else {
                    self.step_later(number, pause, TransferStep::Done);
                }
            }
            Err(error) => self.receive_failed(number, error),
        }
    }

    // ---- ending ----

    /// Breaks the transfers between the given pairs.
    pub(crate) fn break_transfers(&mut self, hit: impl Fn(usize, usize) -> bool) {
        for number in 0..self.transfers.len() {
            let SnapshotTransfer { from, to, .. } = self.transfers[number];
            if self.transfers[number].snapshot.is_some() && (hit(from, to) || hit(to, from)) {
                self.break_transfer(number);
            }
        }
    }

    fn break_transfer(&mut self, number: usize) {
        self.counts.snapshots_interrupted += 1;
        self.interrupt_reception(number);
        if self.plan.large_store.is_some() {
            return if self.has_timed_out(number) { self.end_transfer(number) } else { self.try_again(number) };
        }
        let to = self.transfers[number].to;
        let forgotten = self.random.per_mille(FORGOTTEN);
        if let Some(process) = self.members[to].process.as_mut().filter(|_| forgotten) {
            process.arriving.take_if(|arriving| arriving.number == number);
        }
        if self.transfers[number].connection >= TRIES || self.random.per_mille(GIVEN_UP) {
            self.transfers[number].connection += 1;
            let pause = self.random.spread((MILLISECOND, 2 * SECOND));
            return self.step_later(number, pause, TransferStep::Failed);
        }
        self.try_again(number);
    }

    fn has_timed_out(&self, number: usize) -> bool {
        let SnapshotTransfer { from, snapshot: Some(snapshot), replies: Some((first, last)), .. } =
            &self.transfers[number]
        else {
            return true;
        };
        let position = self.members[*from].running().position.latest();
        let timeout = retry_timeout(&position, snapshot.last.index, Duration::from_micros(last - first));
        Duration::from_micros(self.now - last) > timeout
    }

    fn interrupt_reception(&mut self, number: usize) {
        let to = self.transfers[number].to;
        let now = self.instant(to);
        if let Some(process) = &mut self.members[to].process
            && process.arriving.as_ref().is_some_and(|arriving| arriving.number == number)
        {
            process.reception.interrupt(now);
        }
    }

    fn try_again(&mut self, number: usize) {
        self.transfers[number].connection += 1;
        let pause = self.random.spread((MILLISECOND, SECOND));
        self.step_later(number, pause, TransferStep::Dial);
    }

    /// Ends a transfer, and reports that to the sender's Raft thread.
    fn end_transfer(&mut self, number: usize) {
        let SnapshotTransfer { from, to, .. } = self.transfers[number];
        self.forget_transfer(number);
        if let Some(process) = &self.members[from].process {
            process.registry.inbox().snapshot_ended(number_of(to));
            self.wake_soon(from);
        }
    }

    fn forget_transfer(&mut self, number: usize) {
        self.interrupt_reception(number);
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
    use crate::simulation::runs::run_or_panic;

    /// Returns a plan of three nodes with many writes and short logs. The second node is down for a while.
    fn plan() -> Plan {
        let plan = Plan::of_three_nodes();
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
            set_with_ttl: 1,
            commands: 0,
        };
        let faults = vec![(SECOND, away)];
        Plan {
            time: 5 * SECOND,
            healed: Healed::All,
            clients: 4,
            segment_bytes,
            value_bytes,
            think,
            mix,
            limits,
            faults,
            ..plan
        }
    }

    #[test]
    fn a_node_that_was_away_for_longer_than_the_log_is_kept_gets_a_snapshot() {
        let report = run_or_panic(&plan());
        let counts = &report.counts;
        assert!(counts.installations > 0 && counts.retirements > 0 && counts.merges > 0, "{report:?}");
    }

    #[test]
    fn an_uncompacted_log_never_needs_a_snapshot() {
        let mut plan = plan();
        plan.limits.retain_log_bytes = u64::MAX;
        let report = run_or_panic(&plan);
        let counts = &report.counts;
        assert_eq!((counts.installations, counts.retirements, counts.snapshots_begun), (0, 0, 0), "{report:?}");
    }
}
