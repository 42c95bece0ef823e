//! What one connection may hold without a grant, beyond its idle cost. All connections share one
//! [pool](crate::runtime::memory_plan::MemoryPlan::allowances) equally. So a *crowd* gets small buffers, and a few
//! connections keep their usual ones.
//!
//! Half of an allowance is for the socket's input. A quarter is the size of each buffer, and of the socket's output.

use crate::runtime::memory::{census, plan, reply_buffer};

/// With such an allowance, the connections are no crowd.
const AMPLE_BYTES: usize = 512 << 10;
/// The idle cost of a connection includes one page of each buffer.
pub(crate) const BUFFER_BYTES_MIN: usize = 4 << 10;

/// Returns the allowance, if the connections are a crowd.
#[inline]
pub(crate) fn get() -> Option<usize> {
    let connections = census::connections();
    let pool = plan().allowances();
    (connections * AMPLE_BYTES > pool).then(|| pool / connections)
}

/// Returns the size of each buffer, if the connections are a crowd. It is a power of two, so that it rarely changes.
#[inline]
pub(crate) fn buffer_in_crowd() -> Option<usize> {
    get().map(|allowance| 1 << (allowance / 4).max(BUFFER_BYTES_MIN).ilog2())
}

/// Returns the present size of a buffer that has `usual_bytes` outside a crowd.
#[inline]
pub(crate) fn buffer(usual_bytes: usize) -> usize {
    buffer_in_crowd().map_or(usual_bytes, |bytes| bytes.min(usual_bytes))
}

/// Whether a connection must free so many `bytes` of replies that it has sent. It usually keeps `usual_bytes`.
#[inline]
pub(crate) fn must_free_replies(bytes: usize, usual_bytes: usize) -> bool {
    bytes > BUFFER_BYTES_MIN && bytes > buffer(reply_buffer(usual_bytes))
}
