//! The known terms of a corrupt log: which term wrote which entries. No I/O.
//!
//! This is Raft's log matching property. A term has one leader, which only appends, so all logs with an entry of that
//! term agree up to the last such entry that they share. A hole before an entry of term t can therefore be filled from
//! any log that has an entry of term t at the hole's index or later, committed or not.

use crate::raft::EntryId;

/// The first and the last known index of a term. All entries between them are of that term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KnownTermRun {
    term: u64,
    first: u64,
    last: u64,
}

/// The known terms of a log, in ascending order of term and index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct KnownTerms {
    runs: Vec<KnownTermRun>,
}

impl KnownTerms {
    /// Adds an entry of the log. Returns false and changes nothing if the entry contradicts the known ones.
    #[must_use]
    pub(super) fn note(&mut self, id: EntryId) -> bool {
        let EntryId { term, index } = id;
        let at = self.runs.partition_point(|run| run.term < term);
        // The new run replaces the runs in `at..after`: the known one of this term, or none.
        let mut run = KnownTermRun { term, first: index, last: index };
        let mut after = at;
        if let Some(known) = self.runs.get(at)
            && known.term == term
        {
            run.first = known.first.min(index);
            run.last = known.last.max(index);
            after += 1;
        }
        let follows = at == 0 || self.runs[at - 1].last < run.first;
        let precedes = self.runs.get(after).is_none_or(|next| run.last < next.first);
        if !follows || !precedes || term == 0 {
            return false;
        }
        self.runs.splice(at..after, [run]);
        true
    }

    /// Returns the term of the first known entry at or after `index`. Any log with an entry of that term at or after
    /// `index` has the right entry at `index`.
    pub(super) fn next_term(&self, index: u64) -> Option<u64> {
        self.runs.get(self.runs.partition_point(|run| run.last < index)).map(|run| run.term)
    }

    /// Returns up to `max` terms of known entries at or after `index`, in ascending order: the nearest ones and the
    /// newest. Any of them identifies the entry at `index`, so more terms make it likelier that another log matches.
    pub(super) fn proofs(&self, index: u64, max: usize) -> Vec<u64> {
        let later = &self.runs[self.runs.partition_point(|run| run.last < index)..];
        let mut terms: Vec<u64> = later.iter().map(|run| run.term).take(max).collect();
        if later.len() > max
            && let Some(newest) = later.last()
            && let Some(last) = terms.last_mut()
        {
            *last = newest.term;
        }
        terms
    }

    /// Returns the lowest and the highest possible term of the entry at `index`.
    pub(super) fn bounds(&self, index: u64) -> (u64, u64) {
        let at = self.runs.partition_point(|run| run.last < index);
        let lowest = match self.runs.get(at) {
            Some(run) if run.first <= index => run.term,
            _ => at.checked_sub(1).map_or(1, |before| self.runs[before].term),
        };
        let highest = self.runs.get(at).map_or(u64::MAX, |run| run.term);
        (lowest, highest)
    }

    /// Returns the index of the last known entry of this term, or 0 if there is none.
    pub(super) fn last_of(&self, term: u64) -> u64 {
        self.runs.iter().find(|run| run.term == term).map_or(0, |run| run.last)
    }

    /// Returns the highest possible index of an entry of this term in a log that ends at `end`, or 0 if it can have no
    /// such entry.
    pub(super) fn bound_of(&self, term: u64, end: u64) -> u64 {
        let after = self.runs.partition_point(|run| run.term <= term);
        let bound = self.runs.get(after).map_or(end, |next| next.first - 1);
        let before = after.checked_sub(1).map(|before| self.runs[before]);
        if before.is_some_and(|before| before.term < term && before.last >= bound) { 0 } else { bound }
    }

    /// Returns the newest known entry.
    pub(super) fn newest(&self) -> EntryId {
        self.runs.last().map_or(EntryId::default(), |run| EntryId { term: run.term, index: run.last })
    }
}

#[cfg(test)]
mod tests;
