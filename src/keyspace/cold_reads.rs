//! Decides whether a run waits for a *cold* value, which is outside the page cache. Such a wait would hold up all other
//! commands of the executor. So the run usually ends without effect, and is repeated once its values are loaded.

use crate::keyspace::key_source::KeySource;
use crate::storage::index::value_pages::ValuePages;
use std::time::Duration;

/// Reads that depend on each other cannot overlap, such as the pops from one queue. For this long, a batch makes such
/// reads itself. Otherwise each read would cost a commit, or a repetition of its run.
const DEPENDENT_READS_TIME: Duration = Duration::from_millis(2);
/// From this time of its batch on, a run is too costly to repeat. No run begins in the second half of this time.
const REPEATED_TIME_MAX: Duration = Duration::from_millis(20);
/// A run that takes so many elements at once will pass that time, so its repetitions would be in vain.
const REPEATED_ELEMENTS_MAX: usize = 8_192;

/// The cold values of one run. By default, the run waits for the disk.
#[derive(Debug, Default)]
pub(crate) struct ColdReads {
    may_end_run: bool,
    /// Whether the run continues the work of other commands in its batch.
    is_dependent: bool,
    /// Whether the run repeats an earlier run, and has met no cold value yet.
    is_catching_up: bool,
    /// Until this time of the batch, a repeated run reads short values itself.
    reads_until: Duration,
    missing: Vec<ValuePages>,
    /// How many more bytes may be collected. The first value always is.
    room: usize,
}

impl ColdReads {
    pub(crate) fn ending_run(is_repetition: bool, room: usize) -> ColdReads {
        ColdReads { may_end_run: true, is_catching_up: is_repetition, room, ..ColdReads::default() }
    }

    pub(crate) fn note_dependence(&mut self) {
        self.is_dependent = true;
    }

    pub(crate) fn note_elements(&mut self, count: usize) {
        if count > REPEATED_ELEMENTS_MAX && !self.has_ended_run() {
            self.may_end_run = false;
        }
    }

    fn has_ended_run(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Returns whether the run may read this value. After one refusal, all values are refused and only collected.
    pub(crate) fn admit(&mut self, pages: ValuePages, source: &dyn KeySource) -> bool {
        if !self.may_end_run {
            return true;
        }
        if self.has_ended_run() {
            self.collect(pages, source);
            return false;
        }
        let batch_time = source.run_time();
        self.may_end_run = batch_time < REPEATED_TIME_MAX;
        let shares_commit = self.is_dependent && batch_time < DEPENDENT_READS_TIME && pages.is_short();
        if !self.may_end_run || shares_commit || source.is_cached(&pages) {
            return true;
        }
        if std::mem::take(&mut self.is_catching_up) {
            self.reads_until = batch_time + DEPENDENT_READS_TIME;
        }
        if batch_time < self.reads_until && pages.is_short() {
            return true;
        }
        self.add(pages);
        false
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
        if pages.bytes() <= self.room && !source.is_cached(&pages) {
            self.add(pages);
        }
    }

    fn add(&mut self, pages: ValuePages) {
        self.room = self.room.saturating_sub(pages.bytes());
        self.missing.push(pages);
    }

    pub(crate) fn into_missing(self) -> Vec<ValuePages> {
        self.missing
    }
}
