//! The state of space, as the Raft thread publishes it to the request path.

use crate::replica::hold::Obstacle;
use crate::replica::space::{DiskFigures, SpaceRules};
use crate::service::budgets::senders::Senders;
use crate::storage::log::spare::REMOVAL_MAX;
use parking_lot::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64};

const NEEDS_ACCOUNTING: u8 = 1;
const ACCEPTS_ONLY_REMOVALS: u8 = 2;
const FORBIDS_NEW_PIECES: u8 = 4;

#[derive(Debug, Default)]
pub(crate) struct PublishedSpace {
    /// The Raft thread takes the lock, so others hold it only for a copy.
    pub(crate) disks: Mutex<DiskFigures>,
    /// This node's disk has no room for a further log segment.
    pub(crate) lacks_segment_room: AtomicBool,
    /// The bits of the [`SpaceRules`].
    rules: AtomicU8,
    pub(crate) senders: Senders,
    /// The highest sum of the index and the live bytes so far.
    pub(crate) data_bytes_peak: AtomicU64,
    /// How many keys this node has evicted as the leader.
    pub(crate) evicted_keys: AtomicU64,
    pub(crate) is_cache_crowded_out: AtomicBool,
    pub(crate) is_cache_at_capacity: AtomicBool,
    /// How long the scrub takes to read all files.
    pub(crate) scrub_round_ms: AtomicU64,
    /// The cause of the latest lasting refusal, until the checks for problems take it.
    pub(crate) last_obstacle: Mutex<Option<Obstacle>>,
}

impl PublishedSpace {
    /// Whether the disks may lack the room for so many bytes of records, even after cleaning.
    pub(crate) fn may_refuse(&self, record_bytes: usize) -> bool {
        record_bytes > REMOVAL_MAX && record_bytes as u64 > self.disks.lock().entry_bytes_max
    }

    pub(crate) fn rules(&self) -> SpaceRules {
        let bits = self.rules.load(Relaxed);
        SpaceRules {
            needs_accounting: bits & NEEDS_ACCOUNTING != 0,
            accepts_only_removals: bits & ACCEPTS_ONLY_REMOVALS != 0,
            forbids_new_pieces: bits & FORBIDS_NEW_PIECES != 0,
        }
    }

    pub(crate) fn set_rules(&self, rules: SpaceRules) {
        // Skip the store if nothing changed, so that readers keep the cache line.
        if self.rules() == rules {
            return;
        }
        let bit = |bit: u8, is_set: bool| if is_set { bit } else { 0 };
        let bits = bit(NEEDS_ACCOUNTING, rules.needs_accounting)
            | bit(ACCEPTS_ONLY_REMOVALS, rules.accepts_only_removals)
            | bit(FORBIDS_NEW_PIECES, rules.forbids_new_pieces);
        self.rules.store(bits, Relaxed);
    }
}
