//! The progress of a sweep for tombstones, and the job that builds its filter. Plain data; `compaction/sweep.rs` has the
//! rules.

use crate::storage::files::data_file::ValueFile;
use crate::storage::files::put_filter::PutFilter;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

/// One pass over the hints, which builds a [`PutFilter`].
#[derive(Debug)]
pub(in crate::storage) struct FilterPass {
    /// All files outside a log that begins after `base`. A missing file would let deleted keys return.
    pub(in crate::storage) files: Vec<ValueFile>,
    pub(in crate::storage) base: u64,
    pub(in crate::storage) seed: u64,
    /// The Raft thread sets it to end the pass without a filter.
    pub(in crate::storage) is_void: Arc<AtomicBool>,
}

#[derive(Debug, Default)]
pub(in crate::storage) enum SweepPhase {
    #[default]
    Idle,
    Passing {
        is_void: Arc<AtomicBool>,
    },
    /// A small store or a low disk has no filter.
    Merging {
        filter: Option<Arc<PutFilter>>,
    },
}

#[derive(Debug, Default)]
pub(in crate::storage) struct SweepState {
    pub(in crate::storage) phase: SweepPhase,
    /// The files that the sweep has yet to merge.
    pub(in crate::storage) pending: BTreeSet<u32>,
    /// The tombstones that the last sweep could not drop.
    pub(in crate::storage) kept_bytes: u64,
    /// The old values that merges have dropped since the last sweep began.
    pub(in crate::storage) freed_bytes: u64,
}

impl SweepState {
    pub(in crate::storage) fn is_passing(&self) -> bool {
        matches!(self.phase, SweepPhase::Passing { .. })
    }

    /// Called between jobs, when a pass that has not reported must have failed.
    pub(in crate::storage) fn end_failed_pass(&mut self) {
        if self.is_passing() {
            self.phase = SweepPhase::Idle;
            self.pending.clear();
        }
    }

    pub(in crate::storage) fn filter(&self) -> Option<Arc<PutFilter>> {
        if let SweepPhase::Merging { filter } = &self.phase { filter.clone() } else { None }
    }
}
