//! Reports the executor's long work, and decides when the next batch must wait for earlier replies or a barrier.

use crate::keyspace::cpu_budget::WALL_CLOCK_FACTOR;
use crate::replica::event::Slot;
use crate::service::scripts::long_work::ExecutorKind;
use crate::service::session::SharedState;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// The slot of a barrier: an entry without effect, which is answered once all earlier ones are applied.
pub(super) const BARRIER: Slot = 0;
pub(super) const BARRIER_TIME: Duration = Duration::from_secs(2);
/// Records of this size count as work until they are answered, for at most a second per MiB.
const LARGE_BYTES: usize = 1 << 20;

/// The groups up to a slot, and when to stop waiting for them.
#[derive(Clone, Copy)]
struct AwaitedGroups {
    last: Slot,
    until: Instant,
}

impl AwaitedGroups {
    fn are_over(self, answered: Slot, now: Instant) -> bool {
        answered >= self.last || now >= self.until
    }
}

/// The duration and size of a finished batch.
pub(super) struct BatchReport {
    pub(super) began: Instant,
    pub(super) is_long: bool,
    pub(super) last_slot: Slot,
    pub(super) record_bytes: usize,
}

#[derive(Default)]
pub(super) struct Pace {
    executor: ExecutorKind,
    large: VecDeque<AwaitedGroups>,
    /// The groups of a long batch. Their replies must not wait for the next long batch.
    long: Option<AwaitedGroups>,
    barrier_until: Option<Instant>,
}

/// What the executor does in a turn.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NextStep {
    Run,
    /// The executor sends the finished replies, and runs a batch in the next turn.
    ReplyFirst,
    Wait,
}

impl Pace {
    pub(super) fn of(executor: ExecutorKind) -> Pace {
        Pace { executor, ..Pace::default() }
    }

    /// All groups up to `answered` are answered.
    pub(super) fn next_step(
        &mut self,
        shared: &SharedState,
        answered: Slot,
        is_serving: bool,
        now: Instant,
    ) -> NextStep {
        let is_over = |groups: &mut AwaitedGroups| !is_serving || groups.are_over(answered, now);
        while self.large.pop_front_if(is_over).is_some() {
            shared.long_work.end(self.executor, now);
            self.report_entries(shared, now);
        }
        if self.long.take_if(is_over).is_some() {
            return NextStep::ReplyFirst;
        }
        let must_wait = self.long.is_some() || self.barrier_until.is_some_and(|until| now < until);
        if must_wait { NextStep::Wait } else { NextStep::Run }
    }

    pub(super) fn begin_batch(&self, shared: &SharedState, now: Instant) {
        let command_time = shared.limits.command_time;
        shared.long_work.proceed(self.executor, now, now + WALL_CLOCK_FACTOR * command_time, command_time);
    }

    pub(super) fn end_batch(&mut self, shared: &SharedState, batch: &BatchReport, now: Instant) {
        let last = batch.last_slot;
        if batch.is_long {
            self.long = Some(AwaitedGroups { last, until: now + (now - batch.began) });
        }
        if batch.record_bytes >= LARGE_BYTES {
            let until = now + Duration::from_secs((batch.record_bytes / LARGE_BYTES) as u64);
            self.large.push_back(AwaitedGroups { last, until });
        }
        self.report_entries(shared, now);
    }

    fn report_entries(&self, shared: &SharedState, now: Instant) {
        match self.large.front() {
            Some(oldest) => {
                shared.long_work.proceed(self.executor, now, oldest.until.max(now), shared.limits.command_time)
            }
            None => shared.long_work.end(self.executor, now),
        }
    }

    pub(super) fn begin_barrier(&mut self, now: Instant) {
        self.barrier_until = Some(now + BARRIER_TIME);
    }

    pub(super) fn end_barrier(&mut self) {
        self.barrier_until = None;
    }
}

#[cfg(test)]
mod tests;
