//! The nodes that have refused this process's last connection. Their machines can be reached, so they are down and not
//! behind a partition. A firewall can fake that, so nothing but the advice to clients may depend on it.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Longer than the pause between two attempts to reach a peer.
const VALID_FOR: Duration = Duration::from_secs(10);

/// By node id.
static REFUSED_AT: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

/// Records the outcome of an attempt to connect.
pub(super) fn note(id: &str, is_refused: bool) {
    let mut refused_at = REFUSED_AT.lock();
    refused_at.retain(|other, at| other != id && at.elapsed() < VALID_FOR);
    if is_refused {
        refused_at.insert(id.to_owned(), Instant::now());
    }
}

pub(crate) fn has_closed_port(id: &str) -> bool {
    REFUSED_AT.lock().get(id).is_some_and(|at| at.elapsed() < VALID_FOR)
}
