//! The KV service on the executor's node for tests and fuzzing.

use super::*;
use crate::executor::fixture::Node as ExecutorNode;
use crate::executor::inbox::ExecutorJob;
use crate::executor::solo::{SoloJob, SoloProcedure};
use crate::protocols::etcd::messages::{PutRequest, ResponseHeader};
use crate::service::budgets::memory::Share;
use crate::service::fault::Fault;
use crate::service::users::Users;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::lease_key;
use crate::storage::recovery::OpenedStorage;
use parking_lot::Mutex;
use std::ops::{Deref, DerefMut};
use std::time::{Duration, Instant};

pub(super) use crate::executor::fixture::TERM;

pub(super) const CLUSTER: u64 = 7;

/// Receives the outcome of a write.
pub(super) type Pending = Arc<Mutex<Option<Executed>>>;

/// It starts with the leases 1 and 2.
pub(crate) struct Node {
    executor: ExecutorNode,
    pub(super) output: Share,
    pub(super) users: Arc<Users>,
    /// Who sends the next calls.
    pub(super) principal: Arc<Principal>,
}

impl Deref for Node {
    type Target = ExecutorNode;

    fn deref(&self) -> &ExecutorNode {
        &self.executor
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut ExecutorNode {
        &mut self.executor
    }
}

impl Node {
    pub(crate) fn on(storage: OpenedStorage) -> Node {
        let users = Arc::new(Users::new(None, false));
        users.attach(Arc::clone(&storage.store));
        let mut executor = ExecutorNode::on(storage);
        for lease in [1, 2] {
            executor.direct(&[Operation::SetWithLife { key: &lease_key(lease), value: b"", life: 1 << 40 }]);
        }
        let principal = Principal::new(&users, ClientIdentity::Anonymous, "a test".into());
        Node { executor, output: Share::new(64 << 20, Arc::default()), users, principal }
    }

    pub(super) fn context(&self, is_brief: bool) -> Context<'_> {
        let header = ResponseHeader { cluster_id: CLUSTER, ..Default::default() };
        let deadline = Instant::now() + Duration::from_secs(600);
        Context { values: &self.values, output: &self.output, header, deadline, is_brief, streamer: None }
    }

    pub(super) fn submit(&mut self, plan: Plan) -> Pending {
        let Plan::Write(write) = plan else { panic!("the request does not write") };
        let pending = Pending::default();
        let filled = Arc::clone(&pending);
        let procedure = write.procedure(&self.principal, move |done| *filled.lock() = done.ok());
        let job = SoloJob::new(procedure, Arc::clone(&self.principal), TERM, None, Arc::default());
        self.add(vec![ExecutorJob::Solo(job)]);
        pending
    }

    /// Builds a reply as the service does: briefly if possible.
    pub(super) fn reply(
        &self,
        answer: impl Fn(&Context<'_>) -> Result<ReplyMessage, Failure>,
    ) -> Result<Vec<u8>, Status> {
        let answered = match answer(&self.context(true)) {
            Err(Failure::TooLong) => answer(&self.context(false)),
            answered => answered,
        };
        answered
            .map(|message| message.bytes)
            .map_err(|failure| if let Failure::Status(status) = failure { status } else { panic!("{failure:?}") })
    }

    /// Runs a request to its end, and returns the reply.
    pub(crate) fn execute(&mut self, method: Method, message: &[u8]) -> Result<Vec<u8>, Status> {
        match plan(method, message, &Limits::default())? {
            Plan::Read(read) => self.reply(|context| read.answer(&self.principal, context)),
            write => {
                let pending = self.submit(write);
                self.settle();
                let executed = pending.lock();
                self.reply(|context| executed.as_ref().expect("it is finished").answer(context))
            }
        }
    }
}

/// Returns a Put for the simulator's executor.
pub(crate) fn put_procedure(
    key: &[u8],
    principal: &Arc<Principal>,
    done: impl FnOnce(Option<Fault>) + Send + Sync + 'static,
) -> Box<dyn SoloProcedure> {
    let put = Request::RequestPut(PutRequest { key: key.to_vec(), ..PutRequest::default() });
    Write::new(WriteRequest::Keys(put), key.len()).procedure(principal, |result| done(result.err()))
}
