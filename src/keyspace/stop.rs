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
    /// answered.
    KeyBusy(Arc<[u8]>),
    /// The executor runs the transaction again, although no key is busy.
    Rerun(Reason),
    /// Only the overlay view can do this.
    NeedsExecutor,
    /// The blind view has encoded the write. The reply follows when its entry is applied.
    Proposed,
}

/// Why the executor undoes a run and repeats it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reason {
    /// A value must first be loaded into the page cache.
    ColdValue,
    /// A transaction lists keys, and so needs a batch of its own.
    Listing,
    /// Newer entries have replaced the state that an etcd write was reading.
    Overtaken,
    /// So many fields of hashes are due that a sweep must remove them first.
    DueFields,
    /// A script has read keys from different states.
    TornReads,
    /// The node lacks memory, which other work may soon free.
    Memory,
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
