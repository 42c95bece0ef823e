//! The replica's inputs that are no [`Event`](super::event::Event), because that public enum cannot get a variant.
//! [`send_control`](super::event::send_control) delivers them.

use crate::raft::{EntryId, NodeId};
use crate::replica::awaited::AwaitedIndex;
use crate::replica::controller::commands::CommandVerdict;
use crate::replica::read_lease::shared::{ReadLeaseCommand, ReadLeaseMessage};
use crate::replica::retention::LogReport;
use crate::runtime::mailbox::Sender;
use crate::runtime::memory_plan::MemoryPlan;
use crate::storage::compaction::applied_entries::AppliedEntries;
use crate::storage::compaction::backup::{NoChanges, StateAt};

#[derive(Debug)]
pub(crate) enum Control {
    /// An operator raises the feature level.
    Upgrade(CommandAnswer),
    /// An operator changes the setting of read leases.
    SetReadLeases(ReadLeaseCommand, CommandAnswer),
    ReadLeaseMessage {
        from: NodeId,
        message: ReadLeaseMessage,
        /// The machine's clock, read after the message had arrived. A promise that counted from an earlier time could
        /// end before the lease.
        arrived: u64,
    },
    /// The limit on this node's memory has changed. `index_bytes` is the new ceiling of the index.
    Resize {
        plan: MemoryPlan,
        index_bytes: u64,
    },
    Pin(PinRequest),
    PinEntries(EntriesRequest),
    AwaitIndex(AwaitedIndex),
    /// The stats of this member have arrived.
    LogReport(NodeId, LogReport),
    /// The bytes that this member would have free after dropping its files; `None` if its release cannot drop them.
    RoomReport(NodeId, Option<u64>),
    /// Another part of the snapshot for this follower was measured, checked or delivered.
    SnapshotProgress(NodeId),
    /// This follower has all records of its snapshot, and will restart to load them.
    SnapshotDelivered(NodeId),
    /// The leader of `term` has checked its snapshot up to `last`, which fits only without this node's files.
    /// `unwanted` gets a message if this node keeps its files.
    DropFiles {
        last: EntryId,
        term: u64,
        unwanted: Sender<()>,
    },
}

/// Receives the verdict on an operator's command or, if this node is not the leader, the leader that it knows.
pub(crate) type CommandAnswer = Sender<Result<CommandVerdict, Option<NodeId>>>;

/// Asks a node to pin its applied state, whatever its role. The node drops `answer` if it has no usable state.
#[derive(Debug)]
pub(crate) struct PinRequest {
    /// If set, only the next changes after this entry are pinned.
    pub(crate) after: Option<EntryId>,
    pub(crate) answer: Sender<Result<StateAt, NoChanges>>,
}

/// Asks a node to pin the next applied entries after an index. The answer is `None` if the node lacks them.
#[derive(Debug)]
pub(crate) struct EntriesRequest {
    pub(crate) after: u64,
    pub(crate) answer: Sender<Option<AppliedEntries>>,
}
