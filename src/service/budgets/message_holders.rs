//! The subscribers and links that may hold unsent pub/sub messages. **One loses its messages for being slow only when
//! their memory is exhausted**, and the one that is furthest behind goes first.

use parking_lot::Mutex;
use std::cmp::Reverse;
use std::sync::{Arc, Weak};

pub(crate) trait MessageHolder: Send + Sync {
    /// Returns the memory of its unsent messages.
    fn message_bytes(self: Arc<Self>) -> usize;

    /// Drops them, and has the subscribers closed that would miss them.
    fn drop_messages(self: Arc<Self>);
}

/// Its lock is taken before that of any holder.
#[derive(Debug, Default)]
pub(crate) struct MessageHolders(Mutex<Vec<Weak<dyn MessageHolder>>>);

impl MessageHolders {
    /// Adds a holder for the rest of its life.
    pub(crate) fn add(&self, holder: &Arc<impl MessageHolder + 'static>) {
        let mut holders = self.0.lock();
        if holders.len() == holders.capacity() {
            holders.retain(|holder| holder.strong_count() > 0);
        }
        let holder = Arc::downgrade(holder);
        holders.push(holder);
    }

    /// Drops messages while their memory, of `limit` bytes, `is_exhausted`.
    pub(super) fn evict(&self, limit: usize, is_exhausted: impl Fn() -> bool) {
        let holders = self.0.lock();
        let mut by_bytes: Vec<_> = holders
            .iter()
            .filter_map(Weak::upgrade)
            .map(|holder| (Arc::clone(&holder).message_bytes(), holder))
            .collect();
        by_bytes.sort_unstable_by_key(|(bytes, _)| Reverse(*bytes));
        // Messages that are just being delivered cannot be dropped. That must not cost those who hold little.
        let harmless = limit / 2 / by_bytes.len().max(1);
        for (bytes, holder) in by_bytes {
            if bytes <= harmless || !is_exhausted() {
                break;
            }
            holder.drop_messages();
        }
    }
}
