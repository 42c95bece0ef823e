//! What one connection may hold without a grant, beyond its idle cost. All connections share one
//! [pool](crate::runtime::memory_plan::MemoryPlan::allowances) equally. So a *crowd* gets small buffers, and a few
//! connections keep their usual ones.
//!
//! Half of an allowance is for the socket's input. A quarter is the size of each buffer, and of the socket's output.

use crate::runtime::memory::{plan, reply_buffer};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// With such an allowance, the connections are no crowd.
const AMPLE_BYTES: usize = 512 << 10;
/// The idle cost of a connection includes one page of each buffer.
pub(crate) const BUFFER_BYTES_MIN: usize = 4 << 10;

static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
/// The number of [`ListenerMark`]s.
static LISTENERS: AtomicUsize = AtomicUsize::new(0);

/// Records how many connections share the pool.
pub(crate) fn set_connections(count: usize) {
    CONNECTIONS.store(count, Relaxed);
}

/// Returns how many connections are likely to send large requests.
pub(super) fn senders() -> usize {
    CONNECTIONS.load(Relaxed).saturating_sub(LISTENERS.load(Relaxed))
}

/// Takes a connection out of the [`senders`], because its protocol now allows only short requests.
///
/// Keep the mark until the connection closes. Other connections take the memory that the mark has freed, so a crowd that
/// became senders again would stop all large work.
pub(crate) struct ListenerMark(());

impl ListenerMark {
    pub(crate) fn new() -> ListenerMark {
        LISTENERS.fetch_add(1, Relaxed);
        ListenerMark(())
    }
}

impl Drop for ListenerMark {
    fn drop(&mut self) {
        LISTENERS.fetch_sub(1, Relaxed);
    }
}

/// Returns the allowance, if the connections are a crowd.
#[inline]
pub(crate) fn get() -> Option<usize> {
    let connections = CONNECTIONS.load(Relaxed);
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
