//! The pending join requests that this node has received. `peers/admission.rs` fills the list.

use crate::replica::controller::JoinRequest;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Maximum number of requests kept. Anybody can fill the list, so requests with a verified address are never evicted.
const JOIN_REQUESTS_MAX: usize = 16;
/// A request expires after this long. A joining node repeats it every second.
const REQUEST_TTL: Duration = Duration::from_secs(5);

/// A bounded list of recent join requests.
#[derive(Debug, Default)]
pub(crate) struct JoinRequests(Mutex<Vec<PendingJoin>>);

#[derive(Debug)]
struct PendingJoin {
    request: JoinRequest,
    last_seen: Instant,
    verified: bool,
}

impl JoinRequests {
    /// Records or refreshes a request. Returns whether it was added as a new one.
    pub(crate) fn record(&self, request: JoinRequest) -> bool {
        let mut list = self.0.lock();
        let last_seen = Instant::now();
        list.retain(|pending| pending.last_seen.elapsed() < REQUEST_TTL);
        if let Some(pending) = list.iter_mut().find(|pending| pending.request.uuid == request.uuid) {
            pending.request = request;
            pending.last_seen = last_seen;
            return false;
        }
        if list.len() == JOIN_REQUESTS_MAX {
            // The list is in order of arrival.
            let Some(oldest) = list.iter().position(|pending| !pending.verified) else { return false };
            list.remove(oldest);
        }
        list.push(PendingJoin { request, last_seen, verified: false });
        true
    }

    pub(crate) fn all(&self) -> Vec<JoinRequest> {
        let list = self.0.lock();
        list.iter()
            .filter(|pending| pending.last_seen.elapsed() < REQUEST_TTL)
            .map(|pending| pending.request.clone())
            .collect()
    }

    /// Marks the nodes that respond at their addresses as verified, and all others as not.
    pub(crate) fn set_verified(&self, present: &[JoinRequest]) {
        for pending in self.0.lock().iter_mut() {
            pending.verified = present.contains(&pending.request);
        }
    }
}

#[cfg(test)]
mod tests;
