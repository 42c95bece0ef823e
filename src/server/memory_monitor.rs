//! The thread that turns measurements of the memory into the capacity and the stop of the index, and returns freed
//! memory to the system. `replica/index_limit.rs` says what the leader does at these bounds.

use crate::error::Result;
use crate::keyspace::cpu_budget::thread_cpu_time;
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
/// A new connection may take its memory only so many samples after it was accepted.
const HANDSHAKE_SAMPLES: usize = 20;
/// The heap is trimmed only if this much is in use besides the index and the history.
const UNTRIMMED_BYTES_MAX: i64 = 16 << 20;
/// The pause between two trims. A trim holds the allocator's locks, so the pause is also a multiple of its
/// processor time. Its duration would let a busy machine postpone the next trim for minutes.
const TRIM_PAUSE: Duration = Duration::from_secs(5);
const TRIM_PAUSE_FACTOR: u32 = 200;
/// While memory is short, the heap is trimmed so many times as often.
const TRIM_HURRY: u32 = 20;

/// Enforces the memory limit from now on. The thread ends when the store is dropped.
pub(super) fn start(
    store: &Arc<Store>,
    shared: &Arc<SharedState>,
    mut resizer: Resizer,
    has_explicit_ceiling: bool,
    has_tls: bool,
) -> Result<()> {
    release_free_memory();
    memory::enforce();
    let store = Arc::downgrade(store);
    let shared = Arc::clone(shared);
    spawn_with_stack(CONNECTION_STACK, "memory", move || {
        let mut estimator = CapacityEstimator { has_explicit_ceiling, ..CapacityEstimator::default() };
        let mut trimmer = Trimmer { last: Instant::now(), pause: TRIM_PAUSE, reusable: 0, index: 0 };
        while let Some(store) = store.upgrade() {
            resizer.poll(&store, &shared);
            let history_limit = store.history().limit();
            let size = memory::size().min(i64::MAX as u64) as i64;
            let margin = memory::margin() as i64;
            let index = store.index_bytes() as i64;
            let history = store.history().bytes() as i64;
            // Deletes add to the history, and are never refused.
            let history_to_come = (history_limit.min(memory::plan().history_reserve_max()) as i64 - history).max(0);
            let free = memory::balance(Claim::Index);
            let bounds = estimator.sample(Sample {
                index,
                free,
                reusable: trimmer.reusable_bytes(index),
                history_to_come,
                connections: memory::all_connections_bytes(has_tls) as i64,
                usual_margin: memory::plan().margin() as i64,
            });
            shared.surroundings.update(|surroundings| {
                surroundings.bound_own_index(index as u64, bounds.capacity, bounds.stop);
            });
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
            let time_before = thread_cpu_time();
            release_free_memory();
            if memory::counts_freed_heap() {
                self.reusable = free_heap_bytes().into();
                self.index = index;
            }
            self.pause = TRIM_PAUSE.max(TRIM_PAUSE_FACTOR * (thread_cpu_time() - time_before));
        }
    }
}

/// One measurement, in bytes.
#[derive(Clone, Copy)]
struct Sample {
    index: i64,
    /// The free memory besides the margin; negative within the margin.
    free: i64,
    /// The gaps in the heap, if they count as used.
    reusable: i64,
    history_to_come: i64,
    /// An estimate of the memory that the open connections take.
    connections: i64,
    /// The margin without any further room for the largest record. New keys never get a part of that room.
    usual_margin: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct IndexBounds {
    capacity: u64,
    /// The size at which only the reserve is left. With eviction it must not lower the capacity, or a leader of 0.4.0
    /// would empty the cache.
    stop: u64,
}

/// An earlier bound of the index.
struct PastBound {
    bytes: i64,
    /// The memory of the connections that were open.
    connections: i64,
    /// The part of `connections` that the measurement has surely seen.
    measured_connections: i64,
}

/// The largest of the recent bounds.
///
/// New connections count at once, because they last and no shortage ends them. Otherwise a fast producer could fill
/// the memory that a crowd has just taken.
#[derive(Default)]
struct RecentMax(VecDeque<PastBound>);

impl RecentMax {
    fn sample(&mut self, bytes: i64, connections: i64) -> i64 {
        self.0.truncate(LASTING_SAMPLES - 1);
        let measured_connections =
            self.0.iter().take(HANDSHAKE_SAMPLES).map(|past| past.connections).fold(connections, i64::min);
        self.0.push_front(PastBound { bytes, connections, measured_connections });
        let without_new_connections = |past: &PastBound| past.bytes - (connections - past.measured_connections).max(0);
        self.0.iter().map(without_new_connections).fold(bytes, i64::max)
    }
}

/// Estimates how large the index may become.
#[derive(Default)]
struct CapacityEstimator {
    /// The operator has set `--max-index-bytes`, so new keys may take three eighths of the margin. Half of it would
    /// leave nothing for new connections.
    has_explicit_ceiling: bool,
    capacity: RecentMax,
    stop: RecentMax,
    /// The size of the index when the present shortage began. New keys reuse the memory of deleted keys even if the
    /// system does not get it back, so this stays the capacity until memory is free again.
    size_at_shortage: Option<i64>,
}

impl CapacityEstimator {
    fn sample(&mut self, sample: Sample) -> IndexBounds {
        let Sample { index, free, reusable, history_to_come, connections, usual_margin: margin } = sample;
        // The gaps in the heap may be too small for the index, so they stand in for at most half of the margin or reserve.
        let from_margin = reusable.min(margin / 2).max(if self.has_explicit_ceiling { margin / 8 * 3 } else { 0 });
        // Workers may take the index a twentieth beyond its limit, and must leave room for replication.
        let for_workers = (margin / 8 + index / 20).min(margin / 8 * 7);
        let reserve = (margin / 4 - reusable.min(margin / 8)).max(for_workers);
        let from_margin = from_margin.min(margin / 8 * 7 - reserve);
        let room = free + from_margin - history_to_come;
        let estimate = self.capacity.sample(index + room, connections);
        let stop = self.stop.sample(index + free + margin - reserve, connections);
        if room > margin / 8 {
            self.size_at_shortage = None;
        } else if estimate <= index && self.size_at_shortage.is_none() {
            self.size_at_shortage = Some(index);
        }
        // Whatever else fills the memory, a nearly empty node takes writes.
        let floor = margin / 8;
        IndexBounds {
            capacity: self.size_at_shortage.unwrap_or(estimate).max(floor) as u64,
            stop: stop.max(floor) as u64,
        }
    }
}

#[cfg(test)]
mod tests;
