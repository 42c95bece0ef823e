//! A node for tests and fuzzing: a real store and the real scheduler, without threads.

use super::*;
use crate::executor::inbox::{self, ExecutorJob};
use crate::executor::job::{Finished, JobOutcome, ScheduledJob};
use crate::executor::scheduler::{BatchStart, Scheduler};
use crate::executor::thread::StoreSource;
use crate::protocols::etcd::messages::ResponseHeader;
use crate::replica::event::Slot;
use crate::replica::outcome::Outcome;
use crate::runtime::mailbox;
use crate::service::memory::Share;
use crate::service::reply::Reply;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::service::users::identity::ClientIdentity;
use crate::service::values::Values;
use crate::storage::files::record::{self, Operation};
use crate::storage::files::reserved::lease_key;
use crate::storage::fixture;
use crate::storage::index::applier::Effect;
use crate::storage::recovery::OpenedStorage;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

pub(super) const TERM: u64 = 1;
pub(super) const CLUSTER: u64 = 7;

/// Receives the outcome of a write.
pub(super) type Pending = Arc<Mutex<Option<Executed>>>;

pub(crate) struct Node {
    pub(super) storage: OpenedStorage,
    pub(crate) values: Values,
    pub(super) output: Share,
    pub(super) users: Arc<Users>,
    /// Who sends the next calls.
    pub(super) principal: Arc<Principal>,
    pub(super) level: u32,
    pub(super) shared: SharedState,
    pub(super) scheduler: Scheduler<ExecutorJob>,
    /// The proposed records, and `None` for each group that waits for ReadIndex.
    pub(super) in_flight: VecDeque<(Slot, Option<Vec<u8>>)>,
    pub(super) redis_replies: Vec<Reply<'static>>,
}

impl Node {
    pub(crate) fn on(storage: OpenedStorage) -> Node {
        let users = Arc::new(Users::new(None, false));
        users.attach(Arc::clone(&storage.store));
        let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|error| panic!("{error}")));
        let (output, principal) = (Share::new(64 << 20, Arc::default()), Principal::new(&users, ClientIdentity::Anonymous));
        let (shared, scheduler, in_flight) = (SharedState::default(), Scheduler::new(), VecDeque::new());
        let mut node =
            Node { storage, values, output, users, principal, level: 2, shared, scheduler, in_flight, redis_replies: Vec::new() };
        for lease in [1, 2] {
            node.direct(&[Operation::SetWithLife { key: &lease_key(lease), value: b"", life: 1 << 40 }]);
        }
        node
    }

    pub(super) fn applied(&self) -> u64 {
        self.values.store.applied()
    }

    /// Applies a write of another protocol, and returns its revision.
    pub(super) fn direct(&mut self, operations: &[Operation<'_>]) -> u64 {
        let mut bytes = Vec::new();
        record::encode_operations(&mut bytes, operations);
        assert_eq!(fixture::apply(&mut self.storage, &bytes).effect, Effect::Written);
        self.applied()
    }

    pub(super) fn context(&self, is_brief: bool) -> Context<'_> {
        let (header, deadline) = (ResponseHeader { cluster_id: CLUSTER, ..Default::default() }, Instant::now() + Duration::from_secs(600));
        Context { values: &self.values, output: &self.output, header, deadline, is_brief }
    }

    pub(super) fn submit(&mut self, plan: Plan) -> Pending {
        let Plan::Write(write) = plan else { panic!("the request does not write") };
        let (pending, (sender, receiver)) = (Pending::default(), mailbox::unbounded());
        let filled = Arc::clone(&pending);
        write.submit(&sender, Arc::clone(&self.principal), TERM, Instant::now(), move |done| *filled.lock() = done.ok());
        let Some(inbox::Message::Commands(commands)) = receiver.try_iter().next() else { panic!("no job was sent") };
        commands.jobs.into_iter().for_each(|job| self.scheduler.add(job.client(), ScheduledJob::new(job, u64::MAX, 0)));
        pending
    }

    /// Runs one batch, which never runs out of time. Returns whether any job ran.
    pub(super) fn batch(&mut self) -> bool {
        let start = BatchStart { term: TERM, applied: self.applied(), level: self.level, ..BatchStart::default() };
        let (mut source, mut finished) =
            (StoreSource { values: &self.values, began: Instant::now() + Duration::from_secs(600) }, Vec::new());
        let entries = self.scheduler.run(&mut source, start, &self.shared, &mut finished);
        self.finish(finished);
        let Some(entries) = entries else { return false };
        let records = record::split(&entries.records).map(|bytes| Some(bytes.to_vec()));
        self.in_flight.extend(entries.requests.iter().map(|request| request.slot()).zip(records));
        self.in_flight.extend(entries.confirmations.iter().map(|slot| (*slot, None)));
        true
    }

    /// Applies or confirms the oldest group in flight.
    pub(super) fn commit(&mut self) -> Option<Outcome> {
        let ((slot, bytes), mut finished) = (self.in_flight.pop_front()?, Vec::new());
        let outcome = match bytes.map(|bytes| fixture::apply(&mut self.storage, &bytes).effect) {
            None => Outcome::Proceed,
            Some(Effect::Refused { operation, current }) => Outcome::Refused { operation, current },
            Some(_) => Outcome::Written { version: self.applied() },
        };
        self.scheduler.answered(slot, &outcome, &mut finished);
        self.finish(finished);
        Some(outcome)
    }

    fn finish(&mut self, finished: Finished<ExecutorJob>) {
        for (job, outcome) in finished {
            let JobOutcome::Done { output, version, .. } = outcome else { panic!("{job:?} ends with {outcome:?}") };
            match job {
                ExecutorJob::Solo(job) => job.finish(Ok(version)),
                ExecutorJob::Client(_) => self.redis_replies.push(output),
            }
        }
    }

    pub(super) fn settle(&mut self) {
        while self.batch() | self.commit().is_some() {}
        assert!(self.scheduler.is_idle());
    }

    /// Builds a reply as the service does: briefly if possible.
    pub(super) fn reply(&self, answer: impl Fn(&Context<'_>) -> Result<ReplyMessage, Failure>) -> Result<Vec<u8>, Status> {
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
