//! The state of space, as the Raft thread publishes it to the request path.

use crate::service::budgets::senders::Senders;
use std::sync::atomic::{AtomicBool, AtomicU64};

#[derive(Debug, Default)]
pub(crate) struct PublishedSpace {
    /// The size of the headroom on this node's disk.
    pub(crate) headroom_bytes: AtomicU64,
    /// Whether the executor must count what each command adds and frees.
    pub(crate) is_short: AtomicBool,
    /// Whether the rest of the index is kept for keys, so that no further string is cut into pieces.
    pub(crate) spares_index: AtomicBool,
    pub(crate) senders: Senders,
    /// The highest sum of the index and the live bytes so far.
    pub(crate) data_bytes_peak: AtomicU64,
    /// How many keys this node has evicted as the leader.
    pub(crate) evicted_keys: AtomicU64,
    pub(crate) is_cache_crowded_out: AtomicBool,
}
