//! The origins that name this process's forwarded requests, from when their entries are staged until they are applied.
//! They are copied, so that the Raft thread can report them without reading a file.

use crate::raft::EntryId;
use crate::storage::files::origin::RequestId;
use std::collections::VecDeque;

/// An origin of this process in an applied entry.
#[derive(Debug)]
pub(crate) struct AppliedOrigin {
    pub(crate) entry: EntryId,
    pub(crate) effect: EntryEffect,
    /// The number in its key.
    pub(crate) number: u64,
    pub(crate) value: Box<[u8]>,
}

/// What an entry has done, as far as a reply depends on it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum EntryEffect {
    /// It took effect, and so many of its operations found their key.
    Written { existed: usize },
    /// The condition of this operation failed, because its key has the version `current`.
    Refused { operation: u16, current: u64 },
}

/// What was applied since the last report.
#[derive(Debug)]
pub(crate) struct OriginReport {
    pub(crate) origins: Vec<AppliedOrigin>,
    /// The term of the last applied entry.
    pub(crate) term: u64,
}

#[derive(Debug)]
struct StagedOrigin {
    index: u64,
    number: u64,
    value: Box<[u8]>,
}

#[derive(Debug, Default)]
pub(crate) struct OwnOrigins {
    source: Option<u64>,
    staged: VecDeque<StagedOrigin>,
    applied: Vec<AppliedOrigin>,
    applied_term: u64,
    reported_term: u64,
}

impl OwnOrigins {
    /// Collects the origins of this source from now on. The caller must keep calling [`OwnOrigins::take_report`].
    pub(crate) fn collect(&mut self, source: u64) {
        self.source = Some(source);
    }

    /// Returns `None` if there is nothing new.
    pub(crate) fn take_report(&mut self) -> Option<OriginReport> {
        if self.applied.is_empty() && self.applied_term == self.reported_term {
            return None;
        }
        self.reported_term = self.applied_term;
        Some(OriginReport { origins: std::mem::take(&mut self.applied), term: self.applied_term })
    }

    pub(super) fn stage(&mut self, index: u64, id: RequestId, value: &[u8]) {
        if self.source == Some(id.source) {
            // The origins of a large entry are found only when it is applied.
            let position = self.staged.partition_point(|origin| origin.index <= index);
            self.staged.insert(position, StagedOrigin { index, number: id.number, value: value.into() });
        }
    }

    pub(super) fn truncate(&mut self, from: u64) {
        let kept = self.staged.partition_point(|origin| origin.index < from);
        self.staged.truncate(kept);
    }

    /// Must be called for every applied entry.
    pub(super) fn apply(&mut self, entry: EntryId, effect: EntryEffect) {
        self.applied_term = entry.term;
        while let Some(origin) = self.staged.pop_front_if(|origin| origin.index == entry.index) {
            self.applied.push(AppliedOrigin { entry, effect, number: origin.number, value: origin.value });
        }
    }
}
