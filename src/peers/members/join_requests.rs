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
    heard: Instant,
    verified: bool,
}

impl JoinRequests {
    /// Records or refreshes a request. Returns whether it was added as a new one.
    pub(crate) fn record(&self, request: JoinRequest) -> bool {
        let (mut list, heard) = (self.0.lock(), Instant::now());
        list.retain(|known| known.heard.elapsed() < REQUEST_TTL);
        if let Some(known) = list.iter_mut().find(|known| known.request.uuid == request.uuid) {
            (known.request, known.heard) = (request, heard);
            return false;
        }
        if list.len() == JOIN_REQUESTS_MAX {
            // The list is in order of arrival.
            let Some(oldest) = list.iter().position(|known| !known.verified) else { return false };
            list.remove(oldest);
        }
        list.push(PendingJoin { request, heard, verified: false });
        true
    }

    pub(crate) fn all(&self) -> Vec<JoinRequest> {
        let list = self.0.lock();
        list.iter().filter(|known| known.heard.elapsed() < REQUEST_TTL).map(|known| known.request.clone()).collect()
    }

    /// Marks the nodes that respond at their addresses as verified, and all others as not.
    pub(crate) fn set_verified(&self, present: &[JoinRequest]) {
        self.0.lock().iter_mut().for_each(|known| known.verified = present.contains(&known.request));
    }
}

#[cfg(test)]
mod tests;
