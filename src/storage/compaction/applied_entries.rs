//! Applied entries of the log, pinned with all their operations. Unlike the changes of a backup, they include origins,
//! messages and refused entries.

use crate::error::Result;
use crate::storage::files::record::{self, Record};
use crate::storage::index::applier::Applier;
use crate::storage::log::{Log, LogSlice};

/// About this much of the log is pinned, and later copied, at a time.
const PINNED_BYTES: u64 = 1 << 20;

#[derive(Debug)]
pub(crate) struct AppliedEntries {
    slices: Vec<LogSlice>,
    /// For each entry, whether its operations took effect.
    effects: Vec<bool>,
}

impl Log {
    /// Pins at least one applied entry after the index `after`. Returns `None` if the next entry has left the log, or
    /// would have left a log that retains only `reach` bytes, or if its effect is unknown. All applied entries must be
    /// frozen.
    pub(crate) fn applied_after(&self, applier: &Applier, after: u64, reach: u64) -> Option<AppliedEntries> {
        let first = after + 1;
        if first < self.first().max(applier.first_effect_flag()) || first > applier.applied() {
            return None;
        }
        let later = self.segment_of(first).next();
        let is_too_old = later + self.fit(later, applier.applied(), reach) <= applier.applied();
        if is_too_old {
            return None;
        }
        let count = self.fit(first, applier.applied(), PINNED_BYTES);
        Some(AppliedEntries { slices: self.pieces(first, count), effects: applier.effects(first, after + count) })
    }
}

impl AppliedEntries {
    /// Verifies the entries, and calls `visit` with each and with whether it took effect.
    pub(crate) fn read(self, mut visit: impl FnMut(&Record<'_>, bool)) -> Result<()> {
        let mut effects = self.effects.into_iter();
        for slice in &self.slices {
            let mut records = Vec::new();
            slice.write_to(&mut records)?;
            for (bytes, took_effect) in record::split(&records).zip(&mut effects) {
                visit(&record::view(bytes).0, took_effect);
            }
        }
        Ok(())
    }
}
