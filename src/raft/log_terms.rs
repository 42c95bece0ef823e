//! The term of each log entry, and which entries are configuration changes. This is all that the core knows about the
//! log: it covers the same entries as the host's log, but holds no payload bytes.

use crate::raft::message::{Config, Entries, EntryId, TermRun};

/// The start of a run of entries with the same term. The run ends where the next one starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct TermStart {
    first: u64,
    term: u64,
}

/// The terms of the entries `base.index + 1 ..= last().index`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LogTerms {
    base: EntryId,
    runs: Vec<TermStart>,
    last: u64,
    configs: Vec<(u64, Config)>,
}

impl LogTerms {
    /// Creates an empty log that starts after `base` (the zero entry if nothing was compacted), with the configuration
    /// in effect there.
    pub fn new(base: EntryId, config: Config) -> LogTerms {
        LogTerms { base, runs: Vec::new(), last: base.index, configs: vec![(base.index, config)] }
    }

    /// The entry before the first one. Its term is known, although its record may have been compacted.
    pub fn base(&self) -> EntryId {
        self.base
    }

    /// The last entry.
    pub fn last(&self) -> EntryId {
        let term = self.runs.last().map_or(self.base.term, |run| run.term);
        EntryId { term, index: self.last }
    }

    /// The term of the entry at `index`; `None` before the base and after the end.
    pub fn term_of(&self, index: u64) -> Option<u64> {
        if index == self.base.index {
            return Some(self.base.term);
        }
        if index < self.base.index || index > self.last {
            return None;
        }
        Some(self.runs[self.run_at(index)].term)
    }

    /// Whether the log contains this entry: the same index with the same term.
    pub fn contains(&self, id: EntryId) -> bool {
        self.term_of(id.index) == Some(id.term)
    }

    /// Returns the index of the last entry of `term`, or 0 if there is none.
    pub fn last_of(&self, term: u64) -> u64 {
        let next = self.runs.partition_point(|run| run.term <= term);
        let index = self.runs.get(next).map_or(self.last, |run| run.first - 1);
        if self.term_of(index) == Some(term) { index } else { 0 }
    }

    /// Returns the position in `runs` of the run that contains `index`, which must be in the log.
    fn run_at(&self, index: u64) -> usize {
        self.runs.partition_point(|run| run.first <= index) - 1
    }

    /// Adds one entry of `term` at the end and returns it.
    pub fn push(&mut self, term: u64) -> EntryId {
        assert!(term >= self.last().term, "terms in a log never decrease: {term} after {}", self.last());
        self.last += 1;
        if self.runs.last().is_none_or(|run| run.term != term) {
            self.runs.push(TermStart { first: self.last, term });
        }
        EntryId { term, index: self.last }
    }

    /// Adds `count` entries of `term`.
    pub fn extend(&mut self, term: u64, count: u64) {
        if count > 0 {
            self.push(term);
            self.last += count - 1;
        }
    }

    /// Marks the existing entry at `index` as a change to `config`.
    pub fn push_config(&mut self, index: u64, config: Config) {
        let newest = self.configs.last().map_or(0, |(at, _)| *at);
        assert!(
            index > newest && index <= self.last,
            "configuration at {index} does not follow {newest} within {}",
            self.last
        );
        self.configs.push((index, config));
    }

    /// Removes the entries from `first` on, which reverts any configuration changes among them.
    pub fn truncate(&mut self, first: u64) {
        assert!(first > self.base.index, "cannot drop entry {first}: the log starts after {}", self.base);
        self.runs.retain(|run| run.first < first);
        self.configs.retain(|(index, _)| *index < first);
        self.last = self.last.min(first - 1);
    }

    /// Removes the entries up to `index`, which must be in the log, and makes that entry the base.
    pub fn compact(&mut self, index: u64) {
        let Some(term) = self.term_of(index) else { return };
        let in_effect = self.configs.partition_point(|(at, _)| *at <= index) - 1;
        self.configs.drain(..in_effect);
        self.configs[0].0 = self.configs[0].0.max(self.base.index);
        let started_runs = self.runs.partition_point(|run| run.first <= index);
        self.runs.drain(..started_runs.saturating_sub(1));
        if let Some(run) = self.runs.first_mut() {
            run.first = run.first.max(index + 1);
        }
        if index == self.last {
            self.runs.clear();
        }
        self.base = EntryId { term, index };
    }

    /// The current configuration: the latest one in the log, committed or not (thesis, section 4.1).
    pub fn config(&self) -> &Config {
        &self.configs[self.configs.len() - 1].1
    }

    /// The index of the current configuration's entry. If that entry was compacted, or there is none, at most the base
    /// index.
    pub fn config_index(&self) -> u64 {
        self.configs[self.configs.len() - 1].0
    }

    /// Returns the conflict hint for a log that contains `wanted`: the last entry whose index and term both do not
    /// exceed those of `wanted`. Skips a whole term per step (paper, end of section 5.3).
    pub fn hint(&self, wanted: EntryId) -> EntryId {
        let mut index = wanted.index.min(self.last);
        while index > self.base.index {
            let run = self.runs[self.run_at(index)];
            if run.term <= wanted.term {
                return EntryId { term: run.term, index };
            }
            index = run.first - 1;
        }
        self.base
    }

    /// Returns the terms and configurations of `count` entries from `first` on, all of which must be in the log.
    pub fn entries(&self, first: u64, count: u64) -> Entries {
        let mut entries = Entries::default();
        if count == 0 {
            return entries;
        }
        let end = first + count;
        assert!(first > self.base.index && end <= self.last + 1, "entries {first}..{end} are not in the log");
        for position in self.run_at(first)..self.runs.len() {
            let from = self.runs[position].first.max(first);
            let to = self.runs.get(position + 1).map_or(self.last + 1, |next| next.first).min(end);
            if from >= end {
                break;
            }
            entries.runs.push(TermRun { term: self.runs[position].term, count: to - from });
        }
        entries.configs = self.configs.iter().filter(|(at, _)| (first..end).contains(at)).cloned().collect();
        entries
    }
}

#[cfg(test)]
mod tests;
