//! What the Raft thread shares with other threads about read leases: the lease that it publishes, and the inputs that
//! it receives. They come this way because the public enum of events cannot get a variant.

use crate::raft::NodeId;
use crate::replica::controller::commands::CommandVerdict;
use crate::runtime::mailbox::Sender;
use crate::runtime::metrics::Counter;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

/// The end of a sole voter's read lease. No other node can be elected, so it needs no clock.
pub(crate) const ENDLESS: u64 = u64::MAX;

/// The leader's request for a promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ask {
    pub(crate) term: u64,
    /// The leader's clock before it sent the ask, in milliseconds. It has a meaning only for the leader.
    pub(crate) stamp: u64,
    pub(crate) promise_ms: u32,
}

/// A message between replicas. Release 0.1.0 knows neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadLeaseMessage {
    Ask(Ask),
    /// The sender has made the promise that this ask requested.
    Grant(Ask),
}

/// The setting that an operator wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadLeaseCommand {
    Off,
    /// On, with this promise time in milliseconds, or else with the leader's election timeout.
    On(Option<u32>),
}

/// An input of the Raft thread.
#[derive(Debug)]
pub(crate) enum ReadLeaseInput {
    Message {
        from: NodeId,
        message: ReadLeaseMessage,
        /// The machine's clock, read after the message had arrived. A promise that counted from an earlier time could
        /// end before the lease.
        arrived: u64,
    },
    /// The channel receives the verdict or, if this node is not the leader, the leader that it knows.
    Command(ReadLeaseCommand, Sender<Result<CommandVerdict, Option<NodeId>>>),
}

/// The published read lease, and the queued inputs.
#[derive(Debug, Default)]
pub(crate) struct SharedReadLease {
    /// When the lease ends, in milliseconds of the machine's clock; 0 if there is none.
    end: AtomicU64,
    /// The reads that needed no ReadIndex round.
    pub(crate) reads: Counter,
    inputs: Mutex<Vec<ReadLeaseInput>>,
}

impl SharedReadLease {
    /// Enqueues an input. The caller must then send [`Event::Reads`](crate::replica::event::Event::Reads).
    pub(crate) fn deliver(&self, input: ReadLeaseInput) {
        self.inputs.lock().push(input);
    }

    pub(in crate::replica) fn take_inputs(&self) -> Vec<ReadLeaseInput> {
        std::mem::take(&mut self.inputs.lock())
    }

    /// Publishes the end of the lease, before any message of the same flush is sent. Only the thread that calls
    /// `set_serving` on the ReadIndex queue may call this, after that call.
    pub(crate) fn set_end(&self, end: u64) {
        // Skip the store if nothing changed, so that readers keep the cache line.
        if self.end.load(SeqCst) != end {
            self.end.store(end, SeqCst);
        }
    }

    /// Whether the lease is valid now. `clock` must read the machine's clock: an earlier time would miss a pause of
    /// this process.
    pub(crate) fn is_held(&self, clock: impl FnOnce() -> u64) -> bool {
        match self.end.load(SeqCst) {
            0 => false,
            ENDLESS => true,
            end => clock() < end,
        }
    }
}
