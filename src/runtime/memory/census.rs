//! Counts the connections of clients, for the memory that they may take without a grant.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
/// The number of [`ListenerMark`]s.
static LISTENERS: AtomicUsize = AtomicUsize::new(0);

pub(crate) fn set_connections(count: usize) {
    CONNECTIONS.store(count, Relaxed);
}

#[inline]
pub(super) fn connections() -> usize {
    CONNECTIONS.load(Relaxed)
}

/// Returns how many connections are likely to send large requests.
pub(super) fn senders() -> usize {
    connections().saturating_sub(LISTENERS.load(Relaxed))
}

/// Takes a connection out of the [`senders`], because its protocol now allows only short requests.
///
/// Keep the mark until the connection closes. Other connections take the memory that the mark has freed, so a crowd
/// that became senders again would stop all large work.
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
