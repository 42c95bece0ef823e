//! Counts the keys that reads have found and missed, for INFO.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

/// Threads take the shards in turn, so two that run at the same time rarely share a cache line.
const SHARDS: usize = 64;

static NEXT_SHARD: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static SHARD: usize = NEXT_SHARD.fetch_add(1, Relaxed) % SHARDS;
}

/// Misses and hits. Processors fetch cache lines in pairs.
#[derive(Default)]
#[repr(align(128))]
struct Shard([AtomicU64; 2]);

pub(crate) struct LookupCounts(Box<[Shard]>);

impl Default for LookupCounts {
    fn default() -> LookupCounts {
        LookupCounts((0..SHARDS).map(|_| Shard::default()).collect())
    }
}

impl LookupCounts {
    pub(crate) fn add(&self, is_hit: bool) {
        let shard = &self.0[SHARD.with(|shard| *shard)];
        shard.0[usize::from(is_hit)].fetch_add(1, Relaxed);
    }

    /// Returns the number of hits, or of misses.
    pub(crate) fn get(&self, is_hit: bool) -> u64 {
        self.0.iter().map(|shard| shard.0[usize::from(is_hit)].load(Relaxed)).sum()
    }
}
