//! How the memory of a node bounds its files and its log. Hints, merges, snapshots and scrubs hold the hint of a whole
//! file in memory, and the hint of a segment with small values is about as long as the segment.

use crate::runtime::memory::limit::Ceiling;
use crate::runtime::memory_plan::{MEMORY_MIN, MemoryPlan};

/// A segment holds at least one full append. Tests have smaller appends.
const SEGMENT_STEP: u64 = if cfg!(test) { 8 << 10 } else { 1 << 20 };

/// The memory budget for the hints of a merge's inputs; less on a small node. A merge still takes two inputs, because
/// merging one file at a time could go on forever without freeing anything.
const MERGED_HINT_BYTES_MAX: u64 = 64 << 20;
const EXACT_CHECK_FILES_MAX: usize = 64;

/// The memory that the storage plans with.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizing {
    /// The usable memory of the node.
    pub(crate) memory_bytes: Ceiling,
    /// Whether `--segment-bytes` is set.
    pub(crate) has_fixed_segments: bool,
    /// Whether `--reserve-bytes` is set. The reserve of an embedding program is fixed too.
    pub(crate) has_fixed_reserve: bool,
    /// Each file counts as so many. Only tests raise it above 1, to reach the limits of a large store with few files.
    pub(crate) file_weight: usize,
}

impl Sizing {
    pub(crate) const UNLIMITED: Sizing = Sizing::of(u64::MAX);

    pub(crate) const fn of(memory_bytes: u64) -> Sizing {
        Sizing {
            memory_bytes: Ceiling::Fixed(memory_bytes as usize),
            has_fixed_segments: false,
            has_fixed_reserve: true,
            file_weight: 1,
        }
    }

    /// Returns the sizing of a running node, whose new files follow a change of the memory.
    pub(crate) fn planned(has_fixed_segments: bool, has_fixed_reserve: bool) -> Sizing {
        Sizing {
            memory_bytes: Ceiling::planned(|plan| plan.usable().max(MEMORY_MIN) as usize),
            has_fixed_segments,
            has_fixed_reserve,
            file_weight: 1,
        }
    }

    pub(crate) fn plan(self) -> MemoryPlan {
        MemoryPlan::of(self.memory_bytes.get() as u64)
    }

    /// If more files than this may hold older records of the deleted keys, a merge does not read their hints. A merge
    /// that reads every hint of a large store frees less space than clients fill meanwhile.
    pub(in crate::storage) fn exact_check_files_max(self) -> usize {
        EXACT_CHECK_FILES_MAX / self.file_weight
    }

    /// A data file ends once its hint has this size. A merge loads twice as much.
    pub(in crate::storage) fn data_hint_bytes_max(self) -> u64 {
        self.hint_bytes_max().min(MERGED_HINT_BYTES_MAX / 2)
    }

    /// The share of the memory for the hint of one file.
    pub(in crate::storage) fn hint_bytes_max(self) -> u64 {
        self.plan().hint_bytes_max()
    }

    /// Bounds the length of a new log segment. Data files, the reserve, spare segments and the headroom have no such bound.
    pub(crate) fn segment_bytes(self, usual_bytes: u64) -> u64 {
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
