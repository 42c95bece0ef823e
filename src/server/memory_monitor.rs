//! The thread that turns measurements of the memory into the capacity of the index, and returns freed memory to the
//! system. The leader treats that capacity like `--max-index-bytes`: it refuses producers first, and keeps a headroom
//! for workers.

use crate::error::Result;
use crate::runtime::allocator::{free_heap_bytes, release_free_memory};
use crate::runtime::memory::{self, Claim};
use crate::runtime::threads::{CONNECTION_STACK, spawn_with_stack};
use crate::server::resizing::Resizer;
use crate::service::session::SharedState;
use crate::storage::index::store::Store;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

const SAMPLE_INTERVAL: Duration = Duration::from_millis(50);
/// Memory that is in use for fewer samples does not lower the capacity: buffers, most scripts, and most merges.
const LASTING_SAMPLES: usize = 60;
/// The heap is trimmed only if this much is in use besides the index and the history.
const UNTRIMMED_BYTES_MAX: i64 = 16 << 20;
/// The pause between two trims. A trim holds the allocator's locks, so the pause is also a multiple of its duration.
const TRIM_PAUSE: Duration = Duration::from_secs(5);
const TRIM_PAUSE_FACTOR: u32 = 200;
/// While memory is short, the heap is trimmed so many times as often.
const TRIM_HURRY: u32 = 20;

/// Enforces the memory limit from now on. The thread ends when the store is dropped.
pub(super) fn start(store: &Arc<Store>, shared: &Arc<SharedState>, mut resizer: Resizer) -> Result<()> {
    release_free_memory();
    memory::enforce();
    let store = Arc::downgrade(store);
    let shared = Arc::clone(shared);
    spawn_with_stack(CONNECTION_STACK, "memory", move || {
        let size = memory::size().min(i64::MAX as u64) as i64;
        let margin = memory::margin() as i64;
        let mut estimator = CapacityEstimator::new(margin);
        let mut trimmer = Trimmer { last: Instant::now(), pause: TRIM_PAUSE, reusable: 0, index: 0 };
        while let Some(store) = store.upgrade() {
            resizer.poll(&store, &shared);
            let history_limit = store.history().limit();
            let index = store.index_bytes() as i64;
            let history = store.history().bytes() as i64;
            // Deletes add to the history, and are never refused.
            let history_to_come = (history_limit.min(memory::plan().history_reserve_max()) as i64 - history).max(0);
            let free = memory::balance(Claim::Index);
            // The gaps in the heap may be too small for the index, so they must not stand in for the whole margin.
            let reusable = trimmer.reusable_bytes(index).min(margin / 2);
            let capacity = estimator.sample(index, free + reusable - history_to_come);
            shared.surroundings.update(|surroundings| surroundings.own_index_capacity = Some(capacity));
            let in_use = size - margin - free;
            if in_use - index - history > UNTRIMMED_BYTES_MAX {
                trimmer.trim_if_due(free < margin, index);
            }
            std::thread::sleep(SAMPLE_INTERVAL);
        }
    })?;
    Ok(())
}

struct Trimmer {
    last: Instant,
    pause: Duration,
    /// The free bytes within the heap after the last trim, if they still count against the limit, as under `ulimit`.
    reusable: i64,
    /// The size of the index at the last trim.
    index: i64,
}

impl Trimmer {
    fn reusable_bytes(&self, index: i64) -> i64 {
        let growth = (index - self.index).max(0);
        (self.reusable - growth).max(0)
    }

    fn trim_if_due(&mut self, is_short: bool, index: i64) {
        let pause = if is_short { self.pause / TRIM_HURRY } else { self.pause };
        if self.last.elapsed() >= pause {
            self.last = Instant::now();
            release_free_memory();
            if memory::size() == memory::ulimit() {
                self.reusable = free_heap_bytes().into();
                self.index = index;
            }
            self.pause = TRIM_PAUSE.max(TRIM_PAUSE_FACTOR * self.last.elapsed());
        }
    }
}

/// Estimates how large the index may become.
struct CapacityEstimator {
    margin: i64,
    /// The size of the index plus the free memory, for each recent sample.
    recent: VecDeque<i64>,
    /// The size of the index when the present shortage began. New keys reuse the memory of deleted keys even if the
    /// system does not get it back, so this stays the capacity until memory is free again.
    size_at_shortage: Option<i64>,
    /// The size of the index when new keys were last found not to fit into the gaps of deleted keys.
    size_at_misfit: Option<i64>,
    /// The sample with the smallest index since the shortage began, or since the last misfit.
    smallest: Sample,
}

#[derive(Clone, Copy, Default)]
struct Sample {
    index: i64,
    free: i64,
}

impl CapacityEstimator {
    fn new(margin: i64) -> CapacityEstimator {
        CapacityEstimator {
            margin,
            recent: VecDeque::new(),
            size_at_shortage: None,
            size_at_misfit: None,
            smallest: Sample::default(),
        }
    }

    /// Takes the size of the index and the memory that is free for it. Returns the capacity.
    fn sample(&mut self, index: i64, free: i64) -> u64 {
        if self.recent.len() == LASTING_SAMPLES {
            self.recent.pop_front();
        }
        self.recent.push_back(index + free);
        let estimate = self.recent.iter().copied().max().unwrap_or(index);
        if self.size_at_shortage.is_none() || index <= self.smallest.index {
            self.smallest = Sample { index, free };
        }
        if free > self.margin / 8 {
            self.size_at_shortage = None;
        } else if estimate <= index && self.size_at_shortage.is_none() {
            self.size_at_shortage = Some(index);
        }
        if free >= -self.margin / 4 {
            self.size_at_misfit = None;
        }
        let ceiling = self.ceiling(Sample { index, free: estimate - index });
        let capacity = self.size_at_shortage.unwrap_or(estimate).min(ceiling.unwrap_or(i64::MAX));
        // Whatever else fills the memory, a nearly empty node takes writes.
        capacity.max(self.margin / 8) as u64
    }

    /// Stops the index if its growth takes the process far into the margin. A process that is there for another reason,
    /// such as a fragmented heap, may still replace deleted keys.
    fn ceiling(&mut self, lasting: Sample) -> Option<i64> {
        let step = self.margin / 16;
        let overdraft = -lasting.free;
        let index_growth = lasting.index - self.smallest.index;
        let memory_growth = self.smallest.free - lasting.free;
        if overdraft > self.margin / 4 && index_growth > step && memory_growth > step {
            self.size_at_misfit = Some(lasting.index.min(self.size_at_misfit.unwrap_or(i64::MAX)));
            self.smallest = lasting;
        }
        let endangers_clients = overdraft > self.margin / 2 - step;
        if endangers_clients { Some(lasting.index) } else { self.size_at_misfit }
    }
}

#[cfg(test)]
mod tests;
