//! Backpressure: the hold queue, in which client batches wait until a temporary shortage ends. `handlers/clients.rs`
//! retries them.
//!
//! Batches wait in arrival order, and none overtakes another, so a client's requests keep their order. The exception is
//! a batch that needs an oversized segment. Preparing that takes long, so the batch waits aside, and its sender has
//! nothing else in flight.

use crate::replica::event::ClientBatch;
use crate::replica::outcome::Busy;
use crate::runtime::deadline::Deadline;
use crate::runtime::metrics::{Counter, Metrics};
use std::collections::VecDeque;
use std::time::Duration;

/// Why writes cannot enter the log now.
#[derive(Clone, Debug)]
pub(crate) struct WriteRefusal {
    /// The reply if the batch is not held, or if its deadline passes.
    pub(crate) busy: Busy,
    /// The metric that counts the batches with this reply.
    pub(crate) counter: Option<fn(&Metrics) -> &Counter>,
    pub(crate) reason: RefusalReason,
}

/// The kind of refusal, which determines whether waiting helps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RefusalReason {
    /// Too many bytes wait for the disk, a majority or apply, too many voters are stalled or silent, or space is being
    /// freed.
    Backlog,
    /// Eviction is making room.
    Eviction,
    /// The next segment is being prepared.
    NoSegment,
    /// A new cluster is raising its feature level. The batch's reads wait, too.
    Upgrade,
    /// The batch is bound to another term. Its reads are refused, too.
    OtherTerm,
    /// The batch has missed a change of the permissions, the leader or the time. The client's next attempt may succeed.
    Outdated,
    Persistent(Obstacle),
}

/// A cause of refusals that may last until an operator acts. STATUS has a problem for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    ReadOnly,
    Index,
    /// The leader's disk or a majority's disks lack space.
    Disk,
    /// Too few voters respond and have a working disk with free space.
    Majority,
}

impl WriteRefusal {
    pub(crate) fn new(reason: RefusalReason, busy: Busy) -> WriteRefusal {
        WriteRefusal { busy, counter: None, reason }
    }

    pub(crate) fn counted(self, counter: fn(&Metrics) -> &Counter) -> WriteRefusal {
        WriteRefusal { counter: Some(counter), ..self }
    }

    pub(crate) fn is_persistent(&self) -> bool {
        matches!(self.reason, RefusalReason::Persistent(_))
    }

    /// Whether the shortage ends by itself.
    pub(crate) fn is_temporary(&self) -> bool {
        matches!(
            self.reason,
            RefusalReason::Backlog | RefusalReason::Eviction | RefusalReason::NoSegment | RefusalReason::Upgrade
        )
    }
}

/// A batch, or the rest of one, of which nothing has been executed yet.
#[derive(Debug)]
pub(crate) struct HeldBatch<C> {
    pub(crate) batch: ClientBatch<C>,
    pub(crate) deadline: Deadline<Duration>,
    /// The latest refusal of this batch, or of the one before it.
    pub(crate) refusal: WriteRefusal,
}

/// All held batches.
#[derive(Debug)]
pub(crate) struct HoldQueue<C> {
    queue: VecDeque<HeldBatch<C>>,
    /// The batches that wait for an oversized segment.
    aside: Vec<HeldBatch<C>>,
    /// The leader's removals have overtaken the first batch of the queue.
    overtaken: bool,
    /// Batches with more bytes of records are oversized.
    oversized: usize,
    /// The cause of the latest lasting refusal, until the Raft turn publishes it.
    pub(crate) last_obstacle: Option<Obstacle>,
}

impl<C> HoldQueue<C> {
    pub(crate) fn new(oversized: usize) -> HoldQueue<C> {
        HoldQueue { queue: VecDeque::new(), aside: Vec::new(), overtaken: false, oversized, last_obstacle: None }
    }

    /// See [`AdmissionControl::set_oversized`](crate::replica::admission::AdmissionControl::set_oversized).
    pub(crate) fn oversized(&self) -> usize {
        self.oversized
    }

    /// The number of held batches.
    pub(crate) fn len(&self) -> usize {
        self.queue.len() + self.aside.len()
    }

    /// Returns the refusal that blocks the queue, if it holds a batch. Later batches must then join the queue.
    pub(crate) fn blocker(&self) -> Option<&WriteRefusal> {
        self.queue.front().map(|held| &held.refusal)
    }

    /// Holds a batch that arrived after all queued ones.
    pub(crate) fn push_back(&mut self, held: HeldBatch<C>) {
        self.queue.push_back(held);
    }

    /// Holds a batch that was refused itself, and that arrived before all queued ones. Returns whether it blocks the
    /// queue.
    pub(crate) fn push_front(&mut self, held: HeldBatch<C>) -> bool {
        let blocks = held.refusal.reason != RefusalReason::NoSegment || held.batch.records.len() <= self.oversized;
        if blocks {
            self.queue.push_front(held);
        } else {
            self.aside.push(held);
        }
        blocks
    }

    pub(crate) fn pop_front(&mut self) -> Option<HeldBatch<C>> {
        self.queue.pop_front()
    }

    pub(crate) fn take_aside(&mut self) -> Vec<HeldBatch<C>> {
        std::mem::take(&mut self.aside)
    }

    /// Removes the batches whose deadline has passed; at `Duration::MAX`, all of them.
    pub(crate) fn take_expired(&mut self, now: Duration, grace: Duration) -> Vec<HeldBatch<C>> {
        let is_late = |held: &HeldBatch<C>| held.deadline.has_passed(now, grace);
        let mut expired: Vec<HeldBatch<C>> = self.aside.extract_if(.., |held| is_late(held)).collect();
        if self.queue.iter().any(is_late) {
            let (timed_out, left): (Vec<_>, Vec<_>) = self.queue.drain(..).partition(is_late);
            expired.extend(timed_out);
            self.queue = left.into();
            self.overtaken = false;
        }
        expired
    }

    /// Whether the leader may propose its removals. They and the queue take turns, so that neither starves the other.
    /// A queue that waits for room needs all removals first.
    pub(crate) fn may_overtake(&self) -> bool {
        !self.overtaken || self.blocker().is_some_and(|refusal| refusal.reason == RefusalReason::Eviction)
    }

    /// Records that the leader has proposed removals.
    pub(crate) fn note_overtaken(&mut self) {
        self.overtaken = !self.queue.is_empty();
    }

    /// Records that a batch has left the queue.
    pub(crate) fn note_progress(&mut self) {
        self.overtaken = false;
    }
}
