//! The path of a client's batch into the log: the checks before a proposal, and the hold queue during a temporary
//! shortage.

use crate::raft::{EntryId, ReadTicket};
use crate::replica::event::{ClientBatch, Request};
use crate::replica::hold::{HeldBatch, Obstacle, RefusalReason, WriteRefusal};
use crate::replica::outcome::{Busy, Cause, Outcome, Reply};
use crate::replica::time::{HANDOVER, TIME_UNKNOWN};
use crate::replica::waiting::PendingRequests;
use crate::replica::{PERMISSIONS_CHANGED, Replica, bound, listed};
use crate::runtime::deadline::Deadline;
use crate::storage::files::origin::fence_in;
use crate::storage::files::{record, summary};
use std::time::Duration;

const OTHER_TERM: &str = "the leader has changed since the request was sent; try again";
const BEHIND_LARGE_ENTRY: &str = "the transaction waits for an earlier one that changes many keys; try again";
const FIRST_UPGRADE: &str = "this new cluster is waiting for all its members to connect; try again";

impl<C: Clone> Replica<C> {
    pub(crate) fn on_client(&mut self, batch: ClientBatch<C>) {
        if let Some(outcome) = self.refusal() {
            PendingRequests::refuse(&batch, &outcome, true, &mut self.actions.replies);
            return;
        }
        if self.clock.real.is_waiting() {
            // Nobody knows yet which keys have expired.
            let busy = Outcome::Busy(Busy::new(Cause::Leader, TIME_UNKNOWN));
            PendingRequests::refuse(&batch, &busy, true, &mut self.actions.replies);
            return;
        }
        self.charge_cache(&batch.records);
        let deadline = Deadline::timeout_ms(self.uptime(), batch.deadline_ms);
        if let Some(refusal) = self.held.blocker().cloned() {
            self.held.push_back(HeldBatch { batch, deadline, refusal });
        } else {
            self.submit(batch, deadline);
        }
    }

    /// Retries the held batches, oldest first.
    pub(crate) fn retry_held(&mut self) {
        for HeldBatch { batch, deadline, .. } in self.held.take_aside() {
            self.submit(batch, deadline);
        }
        while let Some(HeldBatch { batch, deadline, .. }) = self.held.pop_front() {
            let may_proceed = self.submit(batch, deadline);
            if !may_proceed {
                break;
            }
            self.held.note_progress();
        }
    }

    /// Returns the cause of the latest lasting refusal since the last call.
    pub(crate) fn take_obstacle(&mut self) -> Option<Obstacle> {
        self.held.last_obstacle.take()
    }

    /// Refuses the held batches whose deadline has passed.
    pub(crate) fn expire_held(&mut self) {
        if self.held.len() == 0 {
            self.fences.drop_proxied();
        }
        for HeldBatch { batch, refusal, .. } in self.held.take_expired(self.uptime(), self.grace.timeouts) {
            self.refuse(&batch, refusal, true);
        }
    }

    /// Fails all held batches without executing them, because this node is stopping or is no longer the leader.
    pub(crate) fn fail_held(&mut self, outcome: &Outcome) {
        for held in self.held.take_expired(Duration::MAX, Duration::ZERO) {
            PendingRequests::refuse(&held.batch, outcome, true, &mut self.actions.replies);
        }
    }

    /// Proposes, refuses or holds a batch that has no held batch before it. Returns whether later batches may proceed.
    fn submit(&mut self, mut batch: ClientBatch<C>, deadline: Deadline<Duration>) -> bool {
        match self.write(&mut batch, deadline) {
            Ok(()) => {}
            Err(refusal) if self.admission_control && refusal.is_temporary() => {
                let blocks = self.held.push_front(HeldBatch { batch, deadline, refusal });
                return !blocks;
            }
            Err(refusal) if refusal.reason == RefusalReason::OtherTerm => {
                self.refuse(&batch, refusal, true);
                return true;
            }
            Err(refusal) if self.admission_control && refusal.is_persistent() && batch.is_divisible() => {
                return self.submit_singly(batch, deadline);
            }
            Err(refusal) => self.refuse(&batch, refusal, false),
        }
        self.begin_barrier(batch, deadline);
        true
    }

    fn begin_barrier(&mut self, batch: ClientBatch<C>, deadline: Deadline<Duration>) {
        if let Some(slot) = batch.barrier
            && let Some(ticket) = self.node.read()
        {
            self.waiting.add_read(batch.client, slot, ticket, deadline, None);
        }
    }

    /// Like [`Replica::submit`], but each write gets its own verdict. On a shared connection, the DEL and the GET beside
    /// a refused SET belong to other threads.
    fn submit_singly(&mut self, mut batch: ClientBatch<C>, deadline: Deadline<Duration>) -> bool {
        let records = std::mem::take(&mut batch.records);
        let bound_term = record::bound_term(&records);
        let bound_copy = |records: &[u8]| {
            let mut copy = records.to_vec();
            bound_term.inspect(|term| record::bind_term(&mut copy, *term));
            copy
        };
        let mut rest = &records[..];
        let mut requests = std::mem::take(&mut batch.requests).into_iter();
        while let Some(request) = requests.next() {
            let is_lookup = matches!(request, Request::Lookup { .. });
            batch.requests.push(request);
            if is_lookup {
                continue;
            }
            let length = record::length_unchecked(rest);
            batch.records = bound_copy(&rest[..length]);
            match self.write(&mut batch, deadline) {
                Ok(()) => {}
                Err(refusal) if refusal.is_temporary() => {
                    batch.requests.extend(requests);
                    batch.records = bound_copy(rest);
                    let blocks = self.held.push_front(HeldBatch { batch, deadline, refusal });
                    return !blocks;
                }
                // The lookups before it go with the next write.
                Err(refusal) => {
                    let slot = batch.requests.pop().expect("it has just been added").slot();
                    let outcome = self.note_refusal(refusal);
                    self.actions.replies.push(Reply { client: batch.client.clone(), slot, outcome });
                }
            }
            rest = &rest[length..];
        }
        self.begin_lookups(&mut batch, deadline);
        self.begin_barrier(batch, deadline);
        true
    }

    /// Has the lookups answered that no write follows. They see the batch's writes, and the client sends no later one
    /// before their replies.
    fn begin_lookups(&mut self, batch: &mut ClientBatch<C>, deadline: Deadline<Duration>) {
        for request in std::mem::take(&mut batch.requests) {
            let Request::Lookup { slot, key } = request else { unreachable!("each write has had its verdict") };
            let Some(ticket) = self.node.read() else {
                let outcome = Outcome::NotLeader { leader: None };
                self.actions.replies.push(Reply { client: batch.client.clone(), slot, outcome });
                continue;
            };
            let ticket = ReadTicket { index: ticket.index.max(self.node.last().index), ..ticket };
            self.waiting.add_lookup(batch.client.clone(), slot, key, ticket, deadline);
        }
    }

    fn refuse(&mut self, batch: &ClientBatch<C>, refusal: WriteRefusal, with_barrier: bool) {
        let outcome = self.note_refusal(refusal);
        PendingRequests::refuse(batch, &outcome, with_barrier, &mut self.actions.replies);
    }

    fn note_refusal(&mut self, refusal: WriteRefusal) -> Outcome {
        if let RefusalReason::Persistent(obstacle) = refusal.reason {
            self.held.last_obstacle = Some(obstacle);
        }
        if let Some(counter) = refusal.counter {
            counter(&self.metrics).increment();
        }
        Outcome::Busy(refusal.busy)
    }

    /// Proposes the writes of a batch. If that fails because of a temporary shortage, the batch is unchanged.
    fn write(&mut self, batch: &mut ClientBatch<C>, deadline: Deadline<Duration>) -> Result<(), WriteRefusal> {
        if self.awaits_first_upgrade() {
            return Err(WriteRefusal::new(RefusalReason::Upgrade, Busy::new(Cause::Leader, FIRST_UPGRADE)));
        }
        if batch.records.is_empty() {
            return Ok(());
        }
        let bound_term = record::bound_term(&batch.records);
        if bound_term.is_some_and(|term| term != self.node.term()) {
            return Err(WriteRefusal::new(RefusalReason::OtherTerm, Busy::new(Cause::Leader, OTHER_TERM)));
        }
        if !batch.rights.hold(self.applier.users(), |key| self.applier.user_version(key)) {
            return Err(WriteRefusal::new(RefusalReason::Outdated, Busy::new(Cause::Load, PERMISSIONS_CHANGED)));
        }
        self.check_read_only(&batch.records)?;
        // A bound record is validated against the keys of the pending entries, and those of a large one are unknown.
        if self.applier.has_large_pending() && bound::has_bound_record(&batch.records) {
            return Err(WriteRefusal::new(RefusalReason::Backlog, BEHIND_LARGE_ENTRY.into()));
        }
        self.await_merges(&batch.records)?;
        let clock =
            self.clock_record_for(batch.timed).map_err(|busy| WriteRefusal::new(RefusalReason::Outdated, busy))?;
        self.admit(&batch.records, batch.records.len() + clock.map_or(0, |clock| clock.encode().len()))
            .map_err(|refusal| self.await_eviction(refusal, &batch.records))?;
        self.fences.refuse(batch, &mut self.actions.replies);
        listed::void_if_stale(&mut batch.records, &self.applier);
        bound::refuse_stale(batch, &self.applier, &mut self.actions.replies);
        let clocks = u64::from(clock.is_some());
        let writes = batch.write_count();
        if writes == 0 {
            return Ok(());
        }
        let Some(EntryId { term, index }) = self.node.propose(clocks + writes) else {
            return Err(WriteRefusal::new(RefusalReason::Outdated, Busy::new(Cause::Leader, HANDOVER))
                .counted(|all| &all.busy_no_leader));
        };
        let records = std::mem::take(&mut batch.records);
        if let Some(fence) = fence_in(&records) {
            self.fences.raise(fence);
        }
        if let Some(clock) = clock {
            self.stage_proposals(clock.encode(), EntryId { term, index }, 1);
            self.clock.note_record(clock);
        }
        let first = EntryId { term, index: index + clocks };
        self.stage_proposals(records, first, writes);
        let is_patient = bound_term.is_some() && self.admission_control;
        self.waiting.add_writes(batch, first, deadline, is_patient);
        Ok(())
    }

    /// Checks whether these client records may be staged now. `bytes` is their size, including any clock record before
    /// them.
    fn admit(&mut self, records: &[u8], bytes: usize) -> Result<(), WriteRefusal> {
        self.check_headroom(records)?;
        let backlog = self.check_backlog(bytes);
        // Check the space even if there is a backlog: a batch must not be held only to fail afterwards.
        if backlog.is_ok() || self.admission_control {
            self.check_space(records, bytes, || !summary::may_add_values(records))?;
        }
        backlog
    }

    /// Checks whether the leader's clock or expiry records may be staged now. They may use the same space as clients'
    /// deletes.
    pub(crate) fn admit_own(&mut self, records: &[u8]) -> Result<(), WriteRefusal> {
        // Held batches keep the backlog at its limit, so skip that check. The leader has at most one group of its own
        // records in flight.
        if !self.admission_control {
            self.check_backlog(records.len())?;
        }
        self.check_room(records)?;
        self.check_space(records, records.len(), || true)
    }

    /// Checks whether `bytes` more may wait for the disk and for a majority.
    fn check_backlog(&self, bytes: usize) -> Result<(), WriteRefusal> {
        let staged = self.log.staged_bytes();
        if staged > 0 && staged + bytes as u64 > self.limits.stage_clients_bytes {
            let text = "the leader's disk is too slow: too much data waits to be written; try again";
            return Err(WriteRefusal::new(RefusalReason::Backlog, text.into()).counted(|all| &all.busy_disk));
        }
        // The disk is often faster than the network: a long uncommitted log could grow, and the next leader would
        // inherit it.
        let commit = self.node.commit();
        let last = self.node.last().index;
        // Small operations take more bytes in memory than in the log.
        let waiting = || self.log.bytes(commit + 1, last - commit).max(self.applier.pending_bytes());
        if last > commit && waiting() + bytes as u64 > self.limits.uncommitted_bytes {
            let text =
                "too much data waits for a majority: the disks or links of the other nodes are too slow; try again";
            return Err(WriteRefusal::new(RefusalReason::Backlog, text.into()).counted(|all| &all.busy_quorum));
        }
        Ok(())
    }
}
