//! What a replica starts with: its limits, and the core's state as storage recovered it. The server and the simulator
//! both use this.

use crate::raft::{HardState, LogTerms, Recovered, Settings};
use crate::runtime::memory_plan::MemoryPlan;
use crate::storage::log::Log;

/// Limits of a replica, in bytes and milliseconds.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Clients' writes are refused while this much is staged and not yet written.
    pub stage_clients_bytes: u64,
    /// Clients' writes are refused while this much of the log is uncommitted. If nothing is, one record of any size is
    /// accepted.
    pub uncommitted_bytes: u64,
    /// A leader's entries are refused while this much is staged and not yet written.
    pub stage_bytes: u64,
    /// A disk that has not responded for this long is stalled.
    pub disk_stall_ms: u64,
    /// A node whose disk has not responded for this long does not become leader.
    pub disk_slow_ms: u64,
    /// After this much idle time, the log writer writes an empty batch, which proves that the last acknowledged one is
    /// durable.
    pub idle_close_ms: u64,
    /// A segment that could not be created is requested again after this long.
    pub prepare_retry_ms: u64,
    /// About how many operations are applied under one lock of the index. Reads wait for the lock.
    pub apply_slice: u64,
    /// About how many operations are applied before the replica handles other events. Adding a key to a large index
    /// takes up to 10 µs, and a turn must stay far below the election timeout even if the machine is busy.
    pub apply_turn: u64,
    /// Clients' writes that may add keys are refused while the index takes this much memory.
    pub index_bytes: u64,
    /// This much log is kept for followers that fall behind. Older entries are compacted.
    pub retain_log_bytes: u64,
    /// While a snapshot is being sent, the log after it is kept up to `retain_log_bytes` times this, plus the
    /// snapshot's size. The bound keeps a very slow snapshot from filling the disk.
    pub pinned_log_factor: u64,
    /// How often the replica looks for files to merge.
    pub merge_look_ms: u64,
    /// Minimum interval between the starts of two scrub rounds.
    pub scrub_round_ms: u64,
    /// A member that was silent for this long is replaced automatically; `None` for never.
    pub replace_after_ms: Option<u64>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            stage_clients_bytes: 64 << 20,
            uncommitted_bytes: 64 << 20,
            stage_bytes: 160 << 20,
            disk_stall_ms: 3_000,
            disk_slow_ms: 1_000,
            idle_close_ms: 100,
            prepare_retry_ms: 1_000,
            apply_slice: 512,
            apply_turn: 1024,
            index_bytes: u64::MAX,
            retain_log_bytes: 256 << 20,
            pinned_log_factor: 16,
            merge_look_ms: 1_000,
            scrub_round_ms: 24 * 3_600_000,
            replace_after_ms: None,
        }
    }
}

impl Limits {
    /// Returns these limits with the queues of records scaled to the memory. One record of any size fits an empty queue.
    pub(crate) fn resized(&self, plan: &MemoryPlan, index_bytes: u64) -> Limits {
        let ample = Limits::default();
        Limits {
            stage_clients_bytes: plan.scaled(ample.stage_clients_bytes),
            uncommitted_bytes: plan.scaled(ample.uncommitted_bytes),
            stage_bytes: plan.scaled(ample.stage_bytes),
            index_bytes,
            ..*self
        }
    }
}

/// Returns the limit of the unacknowledged entries for one follower.
pub(crate) fn window_bytes(plan: &MemoryPlan) -> u64 {
    Settings::default().window_bytes.min(plan.window_bytes_max())
}

/// Returns the core's state after recovery: term and vote, the terms of the log's entries, and the last index known to
/// be committed.
pub fn recovered(hard_state: HardState, log: &Log, commit: u64) -> Recovered {
    let (base, runs) = log.outline();
    let (first, later) = log.memberships().split_first().expect("one membership is always in effect");
    let mut log_terms = LogTerms::new(base, first.membership.config());
    for run in runs {
        log_terms.extend(run.term, run.count);
    }
    for entry in later {
        log_terms.push_config(entry.id.index, entry.membership.config());
    }
    Recovered { hard_state, outline: log_terms, commit }
}
