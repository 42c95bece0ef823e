//! How large a record may be at each feature level. Proposers obey the level; peers and recovery accept the largest.

use crate::storage::files::feature::Feature;

/// Longest key the format allows. Command-line flags set lower limits for clients.
pub const MAX_KEY: usize = 1 << 20;
/// Longest value the format allows.
pub const MAX_VALUE: usize = 64 << 20;
/// Maximum size of a record's extension and payload together, below feature level 3.
pub const MAX_BODY: usize = MAX_VALUE + MAX_KEY + 4096;
/// Maximum number of operations in a record at feature level 1.
pub const MAX_OPERATIONS: usize = 4096;
/// The maximum at feature level 2.
const MAX_OPERATIONS_LEVEL_2: usize = 65_535;
/// Maximum size of a record's extension and payload together from feature level 3 on. It holds new scores for 40,000
/// members of 1 KiB in a sorted set, each of which takes 2 kB.
pub(crate) const MAX_LARGE_BODY: usize = 80 << 20;

#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordLimits {
    pub(crate) operations: usize,
    pub(crate) body_bytes: usize,
}

impl RecordLimits {
    pub(crate) const LEVEL_1: RecordLimits = RecordLimits { operations: MAX_OPERATIONS, body_bytes: MAX_BODY };
    pub(crate) const LEVEL_2: RecordLimits = RecordLimits { operations: MAX_OPERATIONS_LEVEL_2, body_bytes: MAX_BODY };
    pub(crate) const LARGEST: RecordLimits = RecordLimits { operations: usize::MAX, body_bytes: MAX_LARGE_BODY };

    pub(crate) fn at(level: u32) -> RecordLimits {
        if Feature::LargeEntries.is_available_at(level) {
            RecordLimits::LARGEST
        } else if Feature::BulkRecords.is_available_at(level) {
            RecordLimits::LEVEL_2
        } else {
            RecordLimits::LEVEL_1
        }
    }
}
