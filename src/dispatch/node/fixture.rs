//! A node without threads, for tests and fuzzing.

use super::*;
use crate::executor::inbox::ReplyTo;
use crate::replica::event::Event;
use crate::runtime::mailbox::{Receiver, unbounded};
use crate::service::budgets::memory::ClientMemory;
use crate::service::replies::reply_queue::fixture::outlet;
use crate::storage::files::record::{Operation, encode_operations};
use crate::storage::fixture;

impl NodeContext {
    /// Returns a node that has no log yet, and so executes nothing.
    pub(crate) fn without_log(users: Arc<Users>, memory_bytes: usize) -> Arc<NodeContext> {
        Arc::new(NodeContext {
            shared: Arc::default(),
            outlet: outlet(ClientMemory::new(memory_bytes)),
            users,
            tls: None,
            attached: OnceLock::new(),
            backups: Backups::default(),
            is_stopping: false.into(),
        })
    }

    /// Attaches a log whose only entry has these operations. Returns the inboxes of the Raft thread and the executors.
    pub(crate) fn attach_log(
        &self,
        operations: &[Operation<'_>],
    ) -> (&Attached, Receiver<Event<ReplyTo>>, Receiver<Message>) {
        let mut storage = fixture::open_with(1 << 20);
        let mut record = Vec::new();
        encode_operations(&mut record, operations);
        fixture::apply(&mut storage, &record);
        let (events, raft_inbox) = unbounded();
        let (executor, executor_inbox) = unbounded();
        let attached = self.attached.get_or_init(|| Attached {
            raft: RaftInbox {
                reads: events.clone(),
                events,
                read_index: Arc::default(),
                direct: None,
                gate: Arc::default(),
            },
            solo_executor: executor.clone(),
            executor,
            reserved: Arc::default(),
            values: Values::new(storage.store, Arc::default(), Arc::new(|error| panic!("{error}"))),
            is_embedded: true,
        });
        (attached, raft_inbox, executor_inbox)
    }
}
