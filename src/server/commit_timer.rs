//! Measures, on the leader, the time from appending an entry to applying it.

use crate::raft::RoleName;
use crate::replica::position::Position;
use crate::runtime::metrics::Metrics;
use crate::runtime::slow::{self, WriteTimings};
use std::collections::VecDeque;
use std::time::Instant;

#[derive(Default)]
pub(super) struct CommitTimer {
    /// One element per turn that appended entries, oldest first.
    waiting: VecDeque<PendingEntries>,
}

/// Entries that were appended together and are not applied yet.
struct PendingEntries {
    /// The index of the last entry.
    last: u64,
    count: u64,
    logged: Instant,
    durable: Option<Instant>,
    committed: Option<Instant>,
}

impl CommitTimer {
    pub(super) fn update(&mut self, before: &Position, now: &Position, metrics: &Metrics) {
        if now.role != Some(RoleName::Leader) || now.term != before.term {
            self.waiting.clear();
            return;
        }
        let indexes = |position: &Position| [position.last.index, position.durable, position.commit, position.applied];
        if indexes(now) == indexes(before) {
            return;
        }
        let time = Instant::now();
        let last = now.last.index;
        let count = now.last.index.saturating_sub(before.last.index);
        if count > 0 {
            self.waiting.push_back(PendingEntries { last, count, logged: time, durable: None, committed: None });
        }
        self.mark_reached(now.durable, time, |entered| &mut entered.durable);
        self.mark_reached(now.commit, time, |entered| &mut entered.committed);
        while let Some(entries) = self.waiting.pop_front_if(|entered| entered.last <= now.applied) {
            let PendingEntries { last, count, logged, durable, committed } = entries;
            metrics.commit_duration.observe_many(time - logged, count);
            let committed = committed.unwrap_or(time);
            slow::applied(WriteTimings {
                last,
                count,
                logged,
                durable: durable.unwrap_or(committed).min(committed),
                committed,
                applied: time,
            });
        }
    }

    /// Records `time` as the moment at which the entries up to `index` reached `stage`.
    fn mark_reached(&mut self, index: u64, time: Instant, stage: fn(&mut PendingEntries) -> &mut Option<Instant>) {
        let passed = self.waiting.partition_point(|entered| entered.last <= index);
        // Entries that reached the stage earlier are at the front, so scan from the back.
        for entries in self.waiting.range_mut(..passed).rev() {
            let reached_at = stage(entries);
            if reached_at.is_some() {
                break;
            }
            *reached_at = Some(time);
        }
    }
}
