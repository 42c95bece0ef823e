//! A round copies a changed key whole. So after each copy, a key rests for a second per kB, and its changes wait.

use crate::cli::transfer::record::Bytes;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::time::{Duration, Instant};

/// A source that is quiet for this long is caught up with, so that `verify` agrees. The time doubles with each use.
const FIRST_QUIET: Duration = Duration::from_secs(2);
/// Nothing rests once the waiting names take this much memory.
const WAITING_BYTES_MAX: usize = 4 << 20;

pub(super) struct Rests {
    hasher: RandomState,
    /// When each rest ends, by the hash of the name. A feed names no database.
    ends: HashMap<u64, Instant>,
    /// The resting keys that have changed, with the ends of their rests.
    waiting: BTreeMap<Bytes, Instant>,
    announced_at: Instant,
    quiet: Duration,
}

impl Rests {
    pub(super) fn new(now: Instant) -> Rests {
        Rests {
            hasher: RandomState::new(),
            ends: HashMap::new(),
            waiting: BTreeMap::new(),
            announced_at: now,
            quiet: FIRST_QUIET,
        }
    }

    pub(super) fn note_copy(&mut self, name: &[u8], bytes: usize, now: Instant) {
        if self.ends.len() == self.ends.capacity() {
            self.ends.retain(|_, end| *end > now);
            self.ends.reserve(self.ends.len());
        }
        let end = self.ends.entry(self.hasher.hash_one(name)).or_insert(now);
        *end = (now + Duration::from_millis(bytes as u64)).max(*end);
    }

    fn end(&self, name: &[u8], now: Instant) -> Option<Instant> {
        self.ends.get(&self.hasher.hash_one(name)).copied().filter(|end| *end > now)
    }

    pub(super) fn is_resting(&self, name: &[u8], now: Instant) -> bool {
        self.end(name, now).is_some()
    }

    /// Ends the rest of a key.
    pub(super) fn wake(&mut self, name: &[u8]) {
        self.ends.remove(&self.hasher.hash_one(name));
    }

    /// Takes the newly announced names, and returns the names to copy now.
    pub(super) fn pace(&mut self, announced: BTreeSet<Bytes>, now: Instant) -> BTreeSet<Bytes> {
        for name in announced {
            self.announced_at = now;
            let end = self.end(&name, now).unwrap_or(now);
            self.waiting.insert(name, end);
        }
        let mut due = BTreeSet::from_iter(self.waiting.extract_if(.., |_, end| *end <= now).map(|(name, _)| name));
        let is_quiet = !self.waiting.is_empty() && now - self.announced_at >= self.quiet;
        if is_quiet {
            self.quiet *= 2;
        }
        let bytes: usize = self.waiting.keys().map(|name| name.len() + size_of::<(Bytes, Instant)>()).sum();
        if is_quiet || bytes > WAITING_BYTES_MAX {
            due.append(&mut self.take_waiting());
        }
        due
    }

    pub(super) fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn take_waiting(&mut self) -> BTreeSet<Bytes> {
        std::mem::take(&mut self.waiting).into_keys().collect()
    }
}

#[cfg(test)]
mod tests;
