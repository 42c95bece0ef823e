//! The state of a planned handover (the leader quiesces, then transfers leadership) and of a shutdown. The steps are
//! in `handlers/handover.rs`.

use crate::raft::NodeId;

/// The phase of a planned handover. Times are milliseconds since startup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum HandoverPhase {
    #[default]
    Idle,
    /// Admission is closed, and the leader waits for the requests in flight. `to` is the transfer target, `None` for
    /// the best voter.
    Quiescing { to: Option<NodeId>, until: u64 },
    /// The core is transferring leadership. `has_quiesced` means that no request was in flight at the start.
    Transferring { has_quiesced: bool },
    /// The node has stepped down in a transfer, and does not know the next leader yet.
    AwaitingSuccessor { until: u64 },
}

#[derive(Debug, Default)]
pub(crate) struct Handover {
    pub(crate) phase: HandoverPhase,
    /// Nobody has asked for this handover, so it is abandoned unless the leader quiesces.
    pub(crate) is_optional: bool,
    /// The process was asked to stop.
    pub(crate) stopping: bool,
    /// Set while the node sends its clients away: the earliest time of its next handover.
    pub(crate) leaving_due: Option<u64>,
    /// When a stopping node that is still the leader gives up; `None` until its transfer has begun.
    pub(crate) give_up_at: Option<u64>,
    /// The term that ended with no request in flight, until the host has taken it.
    pub(crate) completed: Option<u64>,
}
