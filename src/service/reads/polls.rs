//! When the consumers of streams last asked for entries. As in Redis, that is not replicated: a write for each poll
//! would keep the log of an idle cluster busy. So a new leader knows only their last deliveries,
//! until they ask again.

use ahash::RandomState;
use parking_lot::Mutex;
use std::collections::HashMap;

/// At least this many of the most recent consumers are remembered, and at most twice as many.
const GENERATION: usize = 100_000;

#[derive(Hash)]
pub(crate) struct ConsumerId<'a> {
    pub(crate) database: u8,
    pub(crate) stream: &'a [u8],
    pub(crate) group: &'a [u8],
    pub(crate) name: &'a [u8],
}

#[derive(Default)]
pub(crate) struct ConsumerPolls {
    hasher: RandomState,
    /// Unix milliseconds by the hash of the consumer. The first generation is the newer one.
    generations: Mutex<[HashMap<u64, u64>; 2]>,
}

impl ConsumerPolls {
    pub(crate) fn note(&self, consumer: &ConsumerId<'_>, now: u64) {
        let hash = self.hasher.hash_one(consumer);
        let [newer, older] = &mut *self.generations.lock();
        if newer.len() >= GENERATION {
            *older = std::mem::take(newer);
        }
        newer.insert(hash, now);
    }

    pub(crate) fn last(&self, consumer: &ConsumerId<'_>) -> Option<u64> {
        let hash = self.hasher.hash_one(consumer);
        self.generations.lock().iter().find_map(|times| times.get(&hash).copied())
    }
}
