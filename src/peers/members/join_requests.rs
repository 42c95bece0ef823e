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
mod tests {
    use super::*;
    use crate::replica::controller::JoinMode;

    #[test]
    fn a_flood_of_join_requests_evicts_none_with_a_verified_address() {
        let request = |uuid| JoinRequest { uuid, id: format!("n{uuid}:1"), address: format!("n{uuid}:1"), wish: JoinMode::Wait };
        let join_requests = JoinRequests::default();
        assert!(join_requests.record(request(1)) && join_requests.record(request(2)));
        assert!(!join_requests.record(request(1)), "it asks again");
        join_requests.set_verified(&[request(1)]);
        (100..200).for_each(|uuid| assert!(join_requests.record(request(uuid))));
        let all = join_requests.all();
        assert!(all.len() == JOIN_REQUESTS_MAX && all.contains(&request(1)) && !all.contains(&request(2)), "{all:?}");
        join_requests.set_verified(&all);
        assert!(!join_requests.record(request(3)) && join_requests.all() == all);
    }
}
