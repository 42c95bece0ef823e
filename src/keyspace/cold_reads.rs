//! Decides whether a run waits for a *cold* value, which is outside the page cache. Such a wait would hold up all other
//! commands of the executor. So the run usually ends without effect, and is repeated once its values are loaded.

use crate::keyspace::overlay::KeySource;
use crate::runtime::memory;
use crate::storage::index::state::Located;
use crate::storage::index::value_pages::ValuePages;
use std::time::Duration;

/// Reads that depend on each other cannot overlap, such as the pops from one queue. For this long, a batch makes such
/// reads itself. Otherwise each read would cost a commit, or a repetition of its run.
const DEPENDENT_READS_TIME: Duration = Duration::from_millis(2);
/// From this time of its batch on, a run is too costly to repeat. No run begins in the second half of this time.
const REPEATED_TIME_MAX: Duration = Duration::from_millis(20);
/// The values of one load must not evict each other.
const LOAD_BYTES_MAX: u64 = 128 << 20;

/// The cold values of one run. By default, the run waits for the disk.
#[derive(Debug, Default)]
pub(crate) struct ColdReads {
    may_end_run: bool,
    /// Whether the run continues an earlier run, or the work of other commands in its batch.
    is_dependent: bool,
    missing: Vec<ValuePages>,
    missing_bytes: u64,
}

impl ColdReads {
    pub(crate) fn ending_run() -> ColdReads {
        ColdReads { may_end_run: true, ..ColdReads::default() }
    }

    pub(crate) fn note_dependence(&mut self) {
        self.is_dependent = true;
    }

    pub(crate) fn has_ended_run(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Returns whether the run may read this value. After one refusal, all values are refused and only collected.
    pub(crate) fn admit(&mut self, key: &[u8], located: &Located, source: &dyn KeySource) -> bool {
        if !self.may_end_run {
            return true;
        }
        let pages = ValuePages::of(key, located);
        if !self.has_ended_run() {
            let batch_time = source.run_time();
            self.may_end_run = batch_time < REPEATED_TIME_MAX;
            let is_cheap = self.is_dependent && batch_time < DEPENDENT_READS_TIME && pages.is_short();
            if is_cheap || !self.may_end_run {
                return true;
            }
        }
        self.collect(pages, source);
        !self.has_ended_run()
    }

    /// Adds the value of a key that the next runs will probably read, so that the disk gets the reads together.
    pub(crate) fn anticipate(&mut self, key: &[u8], source: &dyn KeySource) {
        let Some(located) = source.store().and_then(|store| store.lookup(key)) else { return };
        let pages = ValuePages::of(key, &located);
        // No command reads the head of a large collection.
        if located.kind().collection == 0 && pages.is_short() && self.missing.first() != Some(&pages) {
            self.collect(pages, source);
        }
    }

    fn collect(&mut self, pages: ValuePages, source: &dyn KeySource) {
        if self.missing_bytes < memory::scaled(LOAD_BYTES_MAX) && !source.is_cached(&pages) {
            self.missing_bytes += pages.bytes() as u64;
            self.missing.push(pages);
        }
    }

    pub(crate) fn into_missing(self) -> Vec<ValuePages> {
        self.missing
    }
}
