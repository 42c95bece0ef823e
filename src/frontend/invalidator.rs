//! Tells the clients with caches of changes, and has them flush when this node cannot know all changes.

use crate::connection::client::Host;
use crate::watch::notifier::refresh;

/// Caches are flushed while the state of the node is older than this.
const STALE_MS: u64 = 1_500;
const CHECK_INTERVAL_MS: u64 = 500;

/// Runs on the messenger's thread.
#[derive(Default)]
pub(super) struct Invalidator {
    /// The last change of a user that is dealt with.
    users: u64,
    /// The time of the last check, and the applied index then.
    checked_at: u64,
    applied: u64,
}

impl Invalidator {
    /// Returns whether more changes wait.
    pub(super) fn step(&mut self, host: &Host) -> bool {
        let Some(watches) = host.watches() else { return false };
        let caches = &host.node.shared.caches;
        let store = &watches.values.store;
        let now = refresh(watches);
        if now >= self.checked_at + CHECK_INTERVAL_MS {
            if !watches.is_fresh_at(now.saturating_sub(STALE_MS)) {
                caches.flush_all();
            }
            caches.flush_overdue(self.applied);
            self.checked_at = now;
            self.applied = store.applied();
        }
        // A client is not told of the keys that it may no longer read.
        let users = store.users();
        if users != self.users {
            self.users = users;
            caches.flush_all();
        }
        if !host.node.users.require_login() {
            match host.requires_login() {
                Some(false) => {}
                // The leader has a root secret that this node lacks.
                Some(true) => {
                    caches.close_all();
                    return false;
                }
                None => return false,
            }
        }
        caches.advance(store);
        caches.is_behind(store)
    }
}
