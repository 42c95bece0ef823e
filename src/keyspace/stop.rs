//! The ways in which a command ends early.

use crate::service::fault::Fault;
use std::sync::Arc;

/// Why a command ended without building a reply. Commands propagate it with `?`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// An error reply for this command, which has changed nothing. An enclosing transaction or script continues.
    Error(Fault),
    /// An error reply for the whole transaction or script, which has no effect.
    Abort(Fault),
    /// An entry in flight uses this key, or has just changed it. The transaction runs again after that entry is
    /// answered. Also for a key whose value must first be loaded from the disk.
    KeyBusy(Arc<[u8]>),
    /// Only the overlay view can do this.
    NeedsExecutor,
    /// The blind view has encoded the write. The reply follows when its entry is applied.
    Proposed,
}

impl<F: Into<Fault>> From<F> for Stop {
    fn from(fault: F) -> Stop {
        Stop::Error(fault.into())
    }
}

impl Stop {
    /// Aborts a command that exceeds a limit. `what` names the limit.
    pub(crate) fn beyond_limit(what: impl std::fmt::Display) -> Stop {
        Stop::Abort(format!("{what}; nothing was done").into())
    }
}
