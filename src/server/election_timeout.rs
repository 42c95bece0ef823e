//! Tells the request path and the operator when a busy machine or a slow link has stretched the election timeout.

use crate::replica::Replica;
use crate::service::cluster::clock::PublishedTime;

#[derive(Default)]
pub(super) struct TimeoutReporter {
    reported_ms: u64,
    /// The log has said that the timeout is stretched, and not yet that this has ended.
    is_logged: bool,
}

impl TimeoutReporter {
    pub(super) fn report<C: Clone>(&mut self, replica: &Replica<C>, time: &PublishedTime) {
        let timeout_ms = replica.node().patience();
        if timeout_ms == self.reported_ms {
            return;
        }
        self.reported_ms = timeout_ms;
        let configured_ms = replica.configured_timeout();
        time.publish_stretch(timeout_ms - configured_ms);
        if !self.is_logged && timeout_ms >= 2 * configured_ms {
            self.is_logged = true;
            if u64::from(replica.node().stretch_for_links()) >= configured_ms {
                log::info!(
                    target: "election_timeout",
                    "a round trip to a majority takes {} ms, so the election timeout is stretched to {timeout_ms} ms",
                    replica.node().quorum_round_trip()
                );
                return;
            }
            log::info!(
                target: "election_timeout",
                "this node or its peers run late, so the election timeout is stretched to {timeout_ms} ms; if that \
                 lasts, look for a shortage of CPU or a slow network"
            );
        } else if self.is_logged && timeout_ms == configured_ms {
            self.is_logged = false;
            log::info!(target: "election_timeout", "the election timeout is {configured_ms} ms again");
        }
    }
}
