//! Prevents starvation: a command that keeps conflicting *reserves* its keys, so that other writers wait. Each
//! scheduler has one table of reservations, with a row per client.

use crate::keyspace::cells::Key;
use crate::storage::files::reserved::split_database;
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::prefixes::Prefixes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// After more conflicts than this, a transaction that lists keys reserves all keys. Each retry may list other prefixes,
/// or writes elsewhere may push the start of the run out of the history.
const LISTING_CONFLICTS_MAX: u32 = 4;
/// After more conflicts than this, a long command reserves all keys: each retry may use different keys.
pub(super) const LONG_CONFLICTS_MAX: u32 = 1;
/// For how long the retry after torn reads has its keys.
const BRIEF_RESERVATION: Duration = Duration::from_secs(1);

/// The ranges that a group depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ReadRanges {
    /// The ranges whose keys a solo entry counts.
    Counted(Vec<KeyRange>),
    Listed(Prefixes),
}

impl ReadRanges {
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        match self {
            ReadRanges::Counted(ranges) => ranges.iter().any(|range| range.contains(key)),
            ReadRanges::Listed(prefixes) => prefixes.covers(key),
        }
    }
}

/// The cost of retrying a group after a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Repetition {
    Cheap,
    /// The next run must succeed, so direct writes and expiry wait for that run.
    Long,
    /// A long run was aborted, and the next run probably will be too. No writer waits for such a run.
    Futile,
    /// The run has ended early because of torn reads. The script may be endless anyway, so writers wait only briefly.
    Torn,
}

/// When writers stop waiting for a row. They check the time themselves, since the executor is busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Lapse {
    At(Instant),
    /// The time is set when the retry begins.
    DuringRetry,
    Never,
}

/// One row of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyReservation {
    /// The term of the run that has conflicted.
    term: u64,
    pub(crate) keys: Arc<[Key]>,
    pub(crate) ranges: Option<ReadRanges>,
    /// Whether no key may expire. Otherwise only the keys under listed prefixes wait.
    postpones_all_expiry: bool,
    /// A row that lapses postpones no expiry, because the replica has no clock for that.
    pub(super) lapse: Lapse,
}

impl KeyReservation {
    /// Chooses the row for a command that has used `keys` and `ranges`, and has had so many `conflicts` in a row.
    pub(super) fn choose(
        term: u64,
        keys: &Arc<[Key]>,
        ranges: Option<&ReadRanges>,
        repetition: Repetition,
        conflicts: u32,
    ) -> Option<KeyReservation> {
        let row = |ranges, postpones_all_expiry, lapse| {
            Some(KeyReservation { term, keys: Arc::clone(keys), ranges, postpones_all_expiry, lapse })
        };
        if repetition == Repetition::Torn {
            // The script may be endless, so it must not hold up the writes to a whole database.
            let is_narrow = |prefix: &&[u8]| split_database(prefix).is_some_and(|(_, name)| !name.is_empty());
            let ranges = match ranges {
                Some(ReadRanges::Listed(prefixes)) => {
                    Some(ReadRanges::Listed(prefixes.iter().filter(is_narrow).collect()))
                }
                other => other.cloned(),
            };
            return row(ranges, false, Lapse::DuringRetry);
        }
        let has_listed = matches!(ranges, Some(ReadRanges::Listed(_)));
        let is_long = repetition == Repetition::Long;
        // A listing may take long, and under steady writes its second run would fail like the first.
        let conflicts_min = if has_listed || is_long { 1 } else { 2 };
        if conflicts < conflicts_min || repetition == Repetition::Futile {
            return None;
        }
        let is_starving = conflicts > LISTING_CONFLICTS_MAX;
        let reserves_all = (has_listed && is_starving) || (is_long && conflicts > LONG_CONFLICTS_MAX);
        // Writes to the counted range have waited, so keys must be expiring there.
        let is_starved_by_expiry = matches!(ranges, Some(ReadRanges::Counted(_))) && is_starving;
        let ranges = if reserves_all { Some(ReadRanges::Listed(Prefixes::all_databases())) } else { ranges.cloned() };
        row(ranges, is_long || is_starved_by_expiry, Lapse::Never)
    }

    /// Whether the retry must wait for the writes that are already on their way to the log.
    fn needs_barrier(&self) -> bool {
        self.postpones_all_expiry || self.lapse != Lapse::Never
    }

    /// Whether the retry precedes all other commands. These could add a key to a reserved range before each attempt.
    /// And the direct writes that wait for a long run must not wait for other runs too.
    pub(super) fn runs_first(&self) -> bool {
        self.ranges.is_some() || self.needs_barrier()
    }
}

#[derive(Debug, Default)]
pub(crate) struct KeyReservations {
    rows: BTreeMap<u64, KeyReservation>,
    /// Whether the rows differ from their published copy.
    pub(crate) has_changed: bool,
    /// Set by each conflict that needs a barrier, even if its row is unchanged.
    pub(super) is_barrier_due: bool,
}

impl KeyReservations {
    /// Returns the rows. The clients of one group usually have equal rows, which appear once.
    pub(crate) fn rows(&self) -> Vec<&KeyReservation> {
        let mut rows: Vec<_> = self.rows.values().collect();
        rows.dedup();
        rows
    }

    pub(super) fn has_row(&self, client: u64) -> bool {
        self.rows.contains_key(&client)
    }

    pub(super) fn reserve(&mut self, client: u64, row: KeyReservation) {
        self.is_barrier_due |= row.needs_barrier();
        self.has_changed |= self.rows.get(&client) != Some(&row);
        self.rows.insert(client, row);
    }

    pub(super) fn release(&mut self, client: u64) {
        self.has_changed |= self.rows.remove(&client).is_some();
    }

    pub(super) fn release_all(&mut self) {
        *self = KeyReservations { has_changed: true, ..KeyReservations::default() };
    }

    /// Notes that the retries begin `now`.
    pub(super) fn start_lapses(&mut self, now: Instant) {
        for row in self.rows.values_mut().filter(|row| row.lapse == Lapse::DuringRetry) {
            row.lapse = Lapse::At(now + BRIEF_RESERVATION);
            self.has_changed = true;
        }
    }

    /// Returns the keys whose expiry must wait.
    pub(crate) fn postponed_expiry(&self) -> Prefixes {
        if self.rows.values().any(|row| row.postpones_all_expiry) {
            return Prefixes::all_databases();
        }
        let listed = self.rows.values().filter_map(|row| match &row.ranges {
            Some(ReadRanges::Listed(prefixes)) if row.lapse == Lapse::Never => Some(prefixes),
            _ => None,
        });
        listed.flat_map(Prefixes::iter).collect()
    }

    /// Panics if a row has outlived its term or its client's commands.
    pub(super) fn assert_current(&self, term: u64, has_commands: impl Fn(u64) -> bool) {
        for (client, row) in &self.rows {
            assert!(row.term == term, "a reservation of term {} outlives its term", row.term);
            assert!(has_commands(*client), "a reservation outlives the commands of client {client}");
        }
    }
}

#[cfg(test)]
mod tests;
