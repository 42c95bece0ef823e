//! How the memory of a node bounds its files and its log. Hints, merges, snapshots and scrubs hold the hint of a whole
//! file in memory, and the hint of a segment with small values is about as long as the segment.

use crate::runtime::memory::limit::Ceiling;
use crate::runtime::memory_plan::{MEMORY_MIN, MemoryPlan};

/// A segment holds at least one full append. Tests have smaller appends.
const SEGMENT_STEP: u64 = if cfg!(test) { 8 << 10 } else { 1 << 20 };

/// The memory that the storage plans with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizing {
    /// The usable memory of the node.
    pub(crate) memory_bytes: Ceiling,
    /// Whether `--segment-bytes` is set.
    pub(crate) has_fixed_segments: bool,
}

impl Sizing {
    pub(crate) const UNLIMITED: Sizing = Sizing::of(u64::MAX);

    pub(crate) const fn of(memory_bytes: u64) -> Sizing {
        Sizing { memory_bytes: Ceiling::Fixed(memory_bytes as usize), has_fixed_segments: false }
    }

    /// Returns the sizing of a running node, whose new files follow a change of the memory.
    pub(crate) fn planned(has_fixed_segments: bool) -> Sizing {
        Sizing { memory_bytes: Ceiling::planned(|plan| plan.usable().max(MEMORY_MIN) as usize), has_fixed_segments }
    }

    pub(crate) fn plan(self) -> MemoryPlan {
        MemoryPlan::of(self.memory_bytes.get() as u64)
    }

    /// A data file ends once its hint has this size.
    pub(in crate::storage) fn hint_bytes_max(self) -> u64 {
        self.plan().hint_bytes_max()
    }

    /// The length of a new log segment. Data files, the reserve, spare segments and the headroom keep following the
    /// `usual_bytes` of the directory.
    pub(in crate::storage) fn segment_bytes(self, usual_bytes: u64) -> u64 {
        if self.has_fixed_segments {
            return usual_bytes;
        }
        usual_bytes.min(self.hint_bytes_max().next_multiple_of(SEGMENT_STEP))
    }

    /// See [`MemoryPlan::retained_entries_max`].
    pub(crate) fn retained_entries_max(self) -> u64 {
        self.plan().retained_entries_max()
    }
}
