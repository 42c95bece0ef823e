//! A *large* entry has too many operations for one turn of the Raft thread. They are not copied when it is staged, but
//! parsed from its record, a few at a time: first for their conditions, which stay decided because nothing else
//! changes versions, and then for their effects.

use crate::storage::files::origin::RequestId;
use crate::storage::files::record::{self, HEADER_BYTES, Op};
use crate::storage::index::history::Recorder;
use crate::storage::index::operation::{Findings, PREFETCHED_MAX, PendingEntry, PendingOperation};
use crate::storage::index::own_origins::OwnOrigins;
use crate::storage::index::state::AppliedState;
use bytes::Bytes;

/// An operation takes a further step for each so many bytes of its key.
const KEY_BYTES_PER_STEP: usize = 1024;

/// The record of a large entry, and how far it is applied.
#[derive(Debug)]
pub(super) struct LargeEntry {
    record: Bytes,
    /// The offsets of the next operation in each of the two passes.
    next_condition: usize,
    next_effect: usize,
    pub(super) findings: Findings,
}

impl LargeEntry {
    pub(super) fn new(record: Bytes) -> LargeEntry {
        LargeEntry { record, next_condition: HEADER_BYTES, next_effect: HEADER_BYTES, findings: Findings::default() }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.record.len() as u64
    }

    pub(super) fn has_begun(&self) -> bool {
        self.next_condition > HEADER_BYTES
    }

    pub(super) fn has_changed_state(&self) -> bool {
        self.next_effect > HEADER_BYTES
    }

    pub(super) fn is_done(&self) -> bool {
        let next = if self.findings.failed.is_some() { self.next_condition } else { self.next_effect };
        next == self.record.len()
    }

    /// Continues the first pass, and returns the steps that are left. It goes on after a failed condition, because the
    /// origins come last.
    pub(super) fn check(
        &mut self,
        mut steps: usize,
        state: &AppliedState,
        entry: &mut PendingEntry,
        origins: &mut OwnOrigins,
    ) -> usize {
        for op in record::ops(&self.record[self.next_condition..]).flatten() {
            if steps == 0 {
                break;
            }
            match op {
                Op::Origin { key, value } => origins.stage(entry.id.index, RequestId::from_key(key), value),
                Op::Message { .. } => entry.has_messages = true,
                Op::Events(_) => entry.has_events = true,
                _ => self.findings.check(state, &PendingOperation::of(&op, self.next_condition as u32)),
            }
            self.next_condition += op.bytes();
            steps = steps.saturating_sub(steps_of(&op));
        }
        steps
    }

    /// Continues the second pass for the `steps` that the first has left.
    pub(super) fn apply(
        &mut self,
        mut steps: usize,
        state: &mut AppliedState,
        entry: &PendingEntry,
        changes: &mut Recorder,
    ) {
        while steps > 0 && !self.is_done() {
            let mut group = Vec::with_capacity(PREFETCHED_MAX);
            for op in record::ops(&self.record[self.next_effect..]).take(PREFETCHED_MAX) {
                let op = op.unwrap_or_else(|| panic!("the operations of {} were not checked", entry.id));
                if !matches!(op, Op::Origin { .. } | Op::Message { .. } | Op::Events(_)) {
                    group.push(PendingOperation::of(&op, self.next_effect as u32));
                }
                self.next_effect += op.bytes();
                steps = steps.saturating_sub(steps_of(&op));
                if steps == 0 {
                    break;
                }
            }
            state.keydir().prefetch(group.iter().map(|operation| &*operation.key), |_| ());
            for operation in &group {
                self.findings.apply(state, changes, operation, entry);
            }
        }
    }
}

fn steps_of(op: &Op<'_>) -> usize {
    1 + op.key().len() / KEY_BYTES_PER_STEP
}
