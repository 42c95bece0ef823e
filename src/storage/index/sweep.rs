//! Finds the elements of a large orphan roughly from the oldest to the newest.
//!
//! The fields of a hash lie in the files in the order of their writes. Removing them in the order of their keys would
//! take a little from every file, so that the removals fill a nearly full disk before a merge frees anything.

use crate::storage::files::reserved::element_prefix;
use crate::storage::index::guard::IndexGuard;
use crate::storage::index::keydir::Keydir;

/// A larger orphan is swept. A pass finds about this many elements, or `1 / PASS_DIVISOR` of all if that is more.
pub(crate) const SMALL_ORPHAN_ELEMENTS_MAX: u64 = 4_096;
const PASS_DIVISOR: u64 = 64;
/// The number of elements from whose versions a pass estimates which are the oldest.
const SAMPLES: u64 = 256;
/// The Raft thread looks at this many elements at a time.
const ELEMENTS_PER_STEP: usize = 4_096;

/// One pass over the elements of an orphan.
#[derive(Debug)]
pub(crate) struct SweepPass {
    id: u64,
    /// It leaves the newer elements to later passes.
    version_max: u64,
    /// The last key that it has dealt with.
    cursor: Vec<u8>,
}

/// Why a step of a pass has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SweepStop {
    Paused,
    /// The caller has taken no more keys.
    Declined,
    Finished,
}

impl SweepPass {
    /// Begins a pass over the first orphan, if there is one.
    pub(crate) fn begin(index: &IndexGuard<'_>) -> Option<SweepPass> {
        let keydir = index.0.keydir();
        let (id, len) = keydir.collections().orphans().next()?;
        let versions = sample_versions(keydir, id, len);
        let wanted = SMALL_ORPHAN_ELEMENTS_MAX.max(len / PASS_DIVISOR);
        let version_max = versions.get((SAMPLES * wanted / len) as usize).copied().unwrap_or(u64::MAX);
        Some(SweepPass { id, version_max, cursor: Vec::new() })
    }

    /// Offers the next keys to `take`, until it returns false.
    pub(crate) fn step(&mut self, index: &IndexGuard<'_>, mut take: impl FnMut(&[u8]) -> bool) -> SweepStop {
        let prefix = element_prefix(self.id);
        let start = self.cursor.clone();
        for (count, (key, value)) in index.0.keydir().page(&prefix, &start).enumerate() {
            if count == ELEMENTS_PER_STEP {
                return SweepStop::Paused;
            }
            if value.version <= self.version_max && !take(key) {
                return SweepStop::Declined;
            }
            key.clone_into(&mut self.cursor);
        }
        SweepStop::Finished
    }
}

/// The versions of evenly spaced elements, in ascending order.
fn sample_versions(keydir: &Keydir, id: u64, len: u64) -> Vec<u64> {
    let first = keydir.rank(&element_prefix(id));
    let ranks = (0..SAMPLES).map(|sample| first + sample * len / SAMPLES);
    let elements = ranks.flat_map(|rank| keydir.select(rank..rank + 1));
    let mut versions: Vec<u64> = elements.map(|(_, value)| value.version).collect();
    versions.sort_unstable();
    versions
}
