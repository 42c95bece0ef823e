//! The open connections of each user and secret on this node, and their last use. Nothing is stored.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

/// A user's name, and the hash of its secret unless it has shown a certificate.
pub(super) type LoginKey = (String, Option<[u8; 32]>);

#[derive(Clone)]
pub(super) struct LoginUse {
    pub(super) connections: usize,
    /// When a connection has last logged in or ended, and where it came from.
    pub(super) at: Instant,
    pub(super) address: Arc<str>,
}

#[derive(Default)]
pub(super) struct Logins(Mutex<BTreeMap<LoginKey, LoginUse>>);

impl Logins {
    pub(super) fn open(&self, key: LoginKey, address: &Arc<str>) {
        let mut all = self.0.lock();
        let connections = all.get(&key).map_or(0, |usage| usage.connections) + 1;
        all.insert(key, LoginUse { connections, at: Instant::now(), address: Arc::clone(address) });
    }

    /// A login is remembered only while it `is_valid`, because a cluster without users accepts any.
    pub(super) fn close(&self, key: &LoginKey, address: &Arc<str>, is_valid: bool) {
        let mut all = self.0.lock();
        let usage = all.get_mut(key).expect("the login is open");
        usage.connections -= 1;
        if usage.connections > 0 {
            return;
        }
        usage.at = Instant::now();
        usage.address = Arc::clone(address);
        if !is_valid {
            all.remove(key);
        }
    }

    pub(super) fn all(&self) -> BTreeMap<LoginKey, LoginUse> {
        self.0.lock().clone()
    }

    /// Returns the user with the most connections, and their number.
    pub(super) fn busiest_user(&self) -> Option<(String, usize)> {
        let all = self.0.lock();
        let mut counts = BTreeMap::<&str, usize>::new();
        for ((name, _), usage) in all.iter().filter(|(_, usage)| usage.connections > 0) {
            *counts.entry(name).or_default() += usage.connections;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(name, count)| (name.to_owned(), count))
    }
}
