//! Confirms early reads and backup requests with a ReadIndex round.

use crate::raft::ReadTicket;
use crate::replica::Replica;
use crate::replica::control::{EntriesRequest, PinRequest};
use crate::replica::event::BackupRequest;
use crate::replica::outcome::{Busy, Cause, Outcome, Reply};
use crate::replica::reads::EarlyRead;
use crate::runtime::deadline::Deadline;
use crate::storage::compaction::backup::StateAt;

/// An archiver gets about this much of the log at a time.
const CHANGES_BYTES: u64 = 4 << 20;

impl<C: Clone> Replica<C> {
    /// Dequeues the reads from the ReadIndex queue. A round that is already in progress cannot confirm them, so during
    /// one they stay queued and do not wake the Raft thread. `force` dequeues them even then, so that they time out if
    /// the round never completes.
    pub(crate) fn dequeue_reads(&mut self, force: bool) {
        let confirming = self.node.is_confirming();
        if confirming && !force {
            return;
        }
        let Some(queue) = &self.read_queue else { return };
        let reads = queue.attend(confirming);
        if !reads.is_empty() {
            self.on_reads(reads);
        } else if !confirming {
            self.read_queue = None;
        }
    }

    /// Takes over the reads of direct rounds that have ended, and starts new ones if it can.
    pub(crate) fn supervise_direct_rounds(&mut self) {
        let reads = self.check_direct_rounds();
        if reads.is_empty() {
            self.grant_direct_rounds();
        } else {
            self.on_reads(reads);
        }
    }

    /// Whether the ReadIndex queue may hold reads that will not wake the Raft thread.
    pub(crate) fn may_have_queued_reads(&self) -> bool {
        self.read_queue.is_some() && !self.node.is_confirming()
    }

    /// Registers early reads, which share one ReadIndex round. A read whose value was looked up in another term is
    /// refused, because the value may be stale.
    fn on_reads(&mut self, reads: Vec<EarlyRead<C>>) {
        if let Some(outcome) = self.refusal() {
            self.refuse_reads(reads, &outcome);
            return;
        }
        self.note_own_round();
        let term = self.node.term();
        let (current, stale): (Vec<_>, Vec<_>) = reads.into_iter().partition(|read| read.term == term);
        for EarlyRead { client, slot, deadline_ms, .. } in current {
            let ticket = self.node.read().expect("a leader admits reads");
            self.waiting.add_read(
                client,
                slot,
                ReadTicket { index: 0, ..ticket },
                Deadline::timeout_ms(self.uptime(), deadline_ms),
                None,
            );
        }
        self.refuse_reads(
            stale,
            &Outcome::Busy(Busy::new(Cause::Leader, "leadership changed while the value was read; try again")),
        );
    }

    pub(crate) fn refuse_reads(&mut self, reads: Vec<EarlyRead<C>>, outcome: &Outcome) {
        let refused =
            reads.into_iter().map(|EarlyRead { client, slot, .. }| Reply { client, slot, outcome: outcome.clone() });
        self.actions.replies.extend(refused);
    }

    /// Returns the value for [`ReadIndexQueue::serving`](crate::replica::reads::ReadIndexQueue::serving): the current
    /// term if this node is the leader and its state includes all writes acknowledged in earlier terms, otherwise 0. It
    /// is also 0 while a new cluster upgrades itself, so that no client sees the level that is about to end.
    /// A leader that waits to learn the length of an outage does not serve either.
    pub fn serving(&self) -> u64 {
        if self.leads_with_current_state() && !self.clock.real.is_waiting() { self.node.term() } else { 0 }
    }

    pub(super) fn leads_with_current_state(&self) -> bool {
        let is_current = self.node.leads_from().is_some_and(|first| self.applier.applied() >= first);
        is_current && !self.is_without_state() && !self.awaits_first_upgrade()
    }

    /// Answers the confirmed reads, and pins the state for backups. All applied entries must be frozen.
    pub(crate) fn release_reads(&mut self, confirmed_round: u64) {
        let leader_ms = self.known_time();
        let timed = |mut state: StateAt| {
            state.leader_ms = leader_ms;
            state
        };
        // Within an entry, nobody could tell which values were live before it. A backup also needs the time.
        let may_pin = !self.applier.is_within_entry() && !self.clock.real.is_waiting();
        let pin = may_pin.then_some(|| timed(self.log.state_at(&self.applier)));
        let store = may_pin.then(|| self.applier.store());
        self.waiting.release_reads(confirmed_round, self.applier.applied(), pin, store, &mut self.actions.replies);
        let Some(pin) = pin else { return };
        let has_state = !self.without_state && !self.snapshots.is_installing() && self.node.fork().is_none();
        for EntriesRequest { after, answer } in self.entry_pins.drain(..).filter(|_| has_state) {
            // Ignore errors: the request may have timed out.
            let _ = answer.try_send(self.log.applied_after(&self.applier, after, self.limits.retain_log_bytes));
        }
        for PinRequest { after, answer } in self.pins.drain(..).filter(|_| has_state) {
            let pinned = match after {
                Some(after) => self.log.changes_after(&self.applier, after, CHANGES_BYTES).map(timed),
                None => Ok(pin()),
            };
            // Ignore errors: the client may have disconnected.
            let _ = answer.try_send(pinned);
        }
    }

    /// Registers a backup. Like a read, it waits for a ReadIndex round, and until all writes acknowledged before it are
    /// applied.
    pub(crate) fn on_backup(&mut self, request: BackupRequest<C>) {
        let BackupRequest { client, slot, deadline_ms, state } = request;
        if let Some(outcome) = self.refusal() {
            self.actions.replies.push(Reply { client, slot, outcome });
            return;
        }
        let ticket = self.node.read().expect("a leader admits reads");
        self.waiting.add_read(client, slot, ticket, Deadline::timeout_ms(self.uptime(), deadline_ms), Some(state));
    }
}
