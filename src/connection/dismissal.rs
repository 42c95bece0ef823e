//! When a draining node closes a connection.
//!
//! A request that crosses the close fails, and some libraries then repeat its whole pipeline. A server cannot see where
//! a pipeline ends, so it waits for a *quiet point*: no request or transaction is open, and nothing has arrived for
//! `QUIET_TIME`. A busy client reaches one when its replies are held back. It then gets them together with the end of
//! the stream, and so reconnects before its next request.

use crate::connection::protocol::Activity;
use crate::service::cluster::drain::DrainPhase;

/// A connection before its next receive.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ConnectionState {
    pub(super) activity: Activity,
    pub(super) has_partial_request: bool,
    /// The client will change connections by itself.
    pub(super) is_moving: bool,
    /// The client has sent all requests that belong together.
    pub(super) has_paused: bool,
    /// It has also had its replies for `QUIET_TIME`, so no request that follows them is on its way.
    pub(super) is_at_rest: bool,
}

impl ConnectionState {
    pub(super) fn must_close(self, phase: DrainPhase) -> bool {
        match phase {
            DrainPhase::None | DrainPhase::Announced => false,
            DrainPhase::Finishing | DrainPhase::Drained => true,
            _ if self.has_partial_request || self.activity == Activity::Transaction => false,
            _ if self.activity == Activity::Listening => true,
            DrainPhase::Dismissing => self.is_at_rest && !self.is_moving,
            DrainPhase::Closing => self.has_paused,
        }
    }
}
