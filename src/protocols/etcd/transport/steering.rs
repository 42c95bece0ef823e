//! How a node without a leader sends its clients to other nodes, while it still answers health checks, Status and
//! serializable reads on the same port.
//!
//! A gRPC client uses every node that has completed the handshake of HTTP/2. So the node delays its handshakes, and
//! after the first call that it cannot serve it sends a GOAWAY, which makes the client begin another handshake. The
//! call itself ends in the way that makes the client's library repeat it: meanwhile, that is at another node.

use super::head::RequestHead;
use super::routes::Route;
use crate::protocols::etcd::call::{Library, Method, Service};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::cluster::standing::Standing;
use std::time::{Duration, Instant};

/// Half of the second that Kubernetes gives a probe.
pub(super) const HANDSHAKE_DELAY: Duration = Duration::from_millis(500);
/// How often a delayed handshake checks whether the node has found a leader.
pub(super) const HANDSHAKE_POLL: Duration = Duration::from_millis(20);
/// Calls that wait for a leader give up within this time of each other, and are refused together.
pub(super) const REFUSAL_DELAY: Duration = Duration::from_millis(10);
/// A call that arrives this soon after a delayed handshake has been waiting for it.
const QUEUED_WITHIN: Duration = Duration::from_millis(25);

/// etcd's Go client takes this text to mean that a call was never sent. After no other does it repeat a write.
pub(super) const NOT_SENT: Status = Status::constant(Code::Unavailable, "there is no connection available");

/// The server's part in the handshake of HTTP/2.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handshake {
    New,
    DelayedUntil(Instant),
    /// The connection is closed instead.
    Refused,
    Prompt,
    /// Sent after the whole delay, and answered by the client at this time.
    Late(Option<Instant>),
}

impl Handshake {
    /// `is_urgent`: the client has sent a request without waiting, as browsers and curl do, or the connection ends.
    pub(super) fn advance(&mut self, service: &dyn Service, is_urgent: bool, now: Instant) {
        *self = match *self {
            Handshake::New | Handshake::DelayedUntil(_) if is_urgent || service.standing() == Standing::Serving => {
                Handshake::Prompt
            }
            Handshake::New if service.is_shunned() => Handshake::Refused,
            Handshake::New => Handshake::DelayedUntil(now + HANDSHAKE_DELAY),
            Handshake::DelayedUntil(until) if now >= until => Handshake::Late(None),
            Handshake::Late(None) => Handshake::Late(Some(now)),
            unchanged => unchanged,
        };
    }

    /// Whether a call that arrives now has waited for this node, so that its client knows no better one.
    pub(super) fn was_awaited(self, now: Instant) -> bool {
        matches!(self, Handshake::Late(Some(answered)) if now <= answered + QUEUED_WITHIN)
    }
}

/// What matters about a call when it cannot be served.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Steering {
    library: Library,
    is_watch: bool,
    requires_leader: bool,
    has_no_other_node: bool,
}

/// What becomes of a call that ends with a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Dismissal {
    /// It gets its status, and the client may stay.
    None,
    /// It gets its status, and the client should leave.
    Plain,
    /// It gets [`NOT_SENT`].
    NotSent,
    /// Its stream is refused. Such clients often stay with the first address that works, so they are also shunned.
    Refused,
}

impl Steering {
    pub(super) fn new(head: &RequestHead, has_no_other_node: bool) -> Steering {
        Steering {
            library: if head.is_grpc { head.library } else { Library::Other },
            is_watch: matches!(head.route, Route::Call(Method::Watch, _)),
            requires_leader: head.requires_leader,
            has_no_other_node,
        }
    }

    /// The Go client keeps trying, so it loses nothing by leaving even if no node has a leader.
    pub(super) fn leaves_at(self) -> Standing {
        if self.library == Library::Go && !self.requires_leader { Standing::Leaderless } else { Standing::Withdrawn }
    }

    /// **Only a call that has had no effect is dismissed,** or one that waits in a queue and finds its place again.
    pub(super) fn dismissal(self, status: &Status, standing: Standing) -> Dismissal {
        let lacks_leader = *status == Status::NO_LEADER;
        let is_unserved = lacks_leader || (self.is_watch && *status == Status::TIMED_OUT);
        match self.library {
            _ if !is_unserved => Dismissal::None,
            // "No leader" ends a watch for good. Its client has asked for that, but first it tries the other nodes.
            Library::Go if self.is_watch && lacks_leader && self.has_no_other_node => Dismissal::Plain,
            Library::Go if self.is_watch || !self.requires_leader => Dismissal::NotSent,
            _ if standing != Standing::Withdrawn => Dismissal::None,
            Library::Go => Dismissal::NotSent,
            Library::Grpc => Dismissal::Refused,
            Library::Other => Dismissal::Plain,
        }
    }
}
