//! How large the index may become, and the size to which eviction returns it.
//!
//! | bound | comes from | eviction |
//! |---|---|---|
//! | *ceiling* | `--max-index-bytes`, or its default | keeps the index below 90 % of it |
//! | *capacity* | the voters' free memory, without the margin | above 90 % of it, frees only as much as writes add |
//! | *stop* | the voters' free memory, without the reserve | ignores it; producers are refused there |
//!
//! Clients lower the capacity, and so can an eviction whose memory the system does not get back. An eviction that aimed
//! at a share of the capacity would follow it down, until the cache was empty.

/// The share of the ceiling and of the capacity from which keys are evicted.
pub(super) const EVICTION_PERCENT: u64 = 90;
/// About the bytes that the largest group of evictions frees.
const GROUP_BYTES_MAX: u64 = 512 << 10;

/// The size of the index, and its measured bounds. `u64::MAX` stands for no bound.
#[derive(Clone, Copy, Debug)]
pub(super) struct MeasuredIndex {
    pub(super) bytes: u64,
    pub(super) capacity: u64,
    pub(super) stop: u64,
}

impl MeasuredIndex {
    pub(super) fn is_stopped(self) -> bool {
        self.bytes >= self.stop
    }

    /// Eviction runs so far ahead of the writes, so that it works in groups. Writes may run as far ahead of eviction.
    fn group_bytes(self) -> u64 {
        (self.capacity / 100).min(GROUP_BYTES_MAX)
    }

    /// The highest target from which an eviction, whose gain is only estimated, can have led to the present size.
    fn size_before_eviction(self) -> u64 {
        self.bytes + 2 * self.group_bytes()
    }
}

/// The earlier sizes of the index on which its limit depends.
#[derive(Debug, Default)]
pub(crate) struct IndexMarks {
    /// Eviction frees the bytes above this size. A falling capacity never takes it below the size of the index.
    pub(crate) target: u64,
    /// The least size since the index has reached the stop. The workers' headroom begins there.
    stopped_at: Option<u64>,
}

impl IndexMarks {
    pub(super) fn new(index_bytes: u64) -> IndexMarks {
        IndexMarks { target: index_bytes, stopped_at: None }
    }

    /// Must follow apply.
    pub(super) fn observe(&mut self, index: MeasuredIndex, is_leader: bool) {
        // Once it leads, a follower must not evict for the keys with which it has caught up.
        let percent = if is_leader { EVICTION_PERCENT } else { 100 };
        self.target = self.target.max(index.bytes.min(index.capacity / 100 * percent));
        // New keys reuse the memory of deleted keys, so an earlier size counts until the memory is really full.
        if index.bytes >= index.capacity {
            self.target = self.target.min(index.size_before_eviction());
        }
        self.stopped_at = index.is_stopped().then(|| self.least_size(index));
    }

    fn least_size(&self, index: MeasuredIndex) -> u64 {
        self.stopped_at.map_or(index.bytes, |bytes| bytes.min(index.bytes))
    }

    /// Returns the bytes that eviction must free to make up for writes.
    pub(super) fn excess(&self, index: MeasuredIndex) -> u64 {
        if index.bytes > self.target { index.bytes - self.target + index.group_bytes() } else { 0 }
    }

    /// Returns the size from which producers wait or are refused. With eviction, a cache keeps replacing its entries
    /// even if the capacity has fallen below its size.
    #[inline]
    pub(super) fn limit(&self, index: MeasuredIndex, is_eviction_on: bool) -> u64 {
        let mut limit = index.capacity;
        if is_eviction_on {
            limit = limit.max(self.target.min(index.size_before_eviction()) + index.group_bytes());
        }
        limit.min(index.stop.max(self.least_size(index)))
    }
}
