//! The KV service on a real store and the real scheduler. The tests choose when a batch runs, when an entry is applied, and when a reply is
//! built.

mod cases;
mod model;
mod random;
mod redis;

use super::*;
use crate::executor::inbox;
use crate::executor::job::{Finished, JobOutcome, ScheduledJob};
use crate::executor::scheduler::{BatchStart, Scheduler};
use crate::executor::solo::ExecutorJob;
use crate::executor::thread::StoreSource;
use crate::protocols::etcd::messages::*;
use crate::replica::event::Slot;
use crate::replica::outcome::Outcome;
use crate::runtime::mailbox;
use crate::service::reply::Reply;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::record::{self, Operation};
use crate::storage::files::reserved::lease_key;
use crate::storage::fixture;
use crate::storage::index::applier::Effect;
use crate::storage::recovery::OpenedStorage;
use parking_lot::Mutex;
use prost::Message as _;
use std::collections::VecDeque;
use std::time::Duration;

const TERM: u64 = 1;
const CLUSTER: u64 = 7;

/// Receives the outcome of a write.
type Pending = Arc<Mutex<Option<Executed>>>;

struct Node {
    storage: OpenedStorage,
    values: Values,
    output: Share,
    users: Arc<Users>,
    /// Who sends the next calls.
    principal: Arc<Principal>,
    level: u32,
    shared: SharedState,
    scheduler: Scheduler<ExecutorJob>,
    /// The proposed records, and `None` for each group that waits for ReadIndex.
    in_flight: VecDeque<(Slot, Option<Vec<u8>>)>,
    redis_replies: Vec<Reply<'static>>,
}

impl Node {
    fn new() -> Node {
        let (storage, users) = (fixture::open(), Arc::new(Users::new(None, false)));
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

    fn applied(&self) -> u64 {
        self.values.store.applied()
    }

    /// Applies a write of another protocol, and returns its revision.
    fn direct(&mut self, operations: &[Operation<'_>]) -> u64 {
        let mut bytes = Vec::new();
        record::encode_operations(&mut bytes, operations);
        assert_eq!(fixture::apply(&mut self.storage, &bytes).effect, Effect::Written);
        self.applied()
    }

    fn set(&mut self, key: &str, value: &str) -> u64 {
        self.direct(&[Operation::Set { key: key.as_bytes(), value: value.as_bytes() }])
    }

    fn context(&self, is_brief: bool) -> Context<'_> {
        let (header, deadline) = (ResponseHeader { cluster_id: CLUSTER, ..Default::default() }, Instant::now() + Duration::from_secs(600));
        Context { values: &self.values, output: &self.output, header, deadline, is_brief }
    }

    fn submit(&mut self, plan: Plan) -> Pending {
        let Plan::Write(write) = plan else { panic!("the request does not write") };
        let (pending, (sender, receiver)) = (Pending::default(), mailbox::unbounded());
        let filled = Arc::clone(&pending);
        write.submit(&sender, Arc::clone(&self.principal), TERM, Instant::now(), move |done| *filled.lock() = done.ok());
        let Some(inbox::Message::Commands(commands)) = receiver.try_iter().next() else { panic!("no job was sent") };
        commands.jobs.into_iter().for_each(|job| self.scheduler.add(job.client(), ScheduledJob::new(job, u64::MAX, 0)));
        pending
    }

    fn start(&mut self, request: &Request) -> Pending {
        self.submit(plan_of(request).expect("the shape is valid"))
    }

    /// Runs one batch, which never runs out of time. Returns whether any job ran.
    fn batch(&mut self) -> bool {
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
    fn commit(&mut self) -> Option<Outcome> {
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

    fn settle(&mut self) {
        while self.batch() | self.commit().is_some() {}
        assert!(self.scheduler.is_idle());
    }

    /// Builds a reply as the service does: briefly if possible.
    fn reply(&self, answer: impl Fn(&Context<'_>) -> Result<Message, Failure>) -> Result<Vec<u8>, Status> {
        let answered = match answer(&self.context(true)) {
            Err(Failure::TooLong) => answer(&self.context(false)),
            answered => answered,
        };
        answered
            .map(|message| message.bytes)
            .map_err(|failure| if let Failure::Status(status) = failure { status } else { panic!("{failure:?}") })
    }

    fn response(&self, request: &Request, pending: &Pending) -> Result<Response, Status> {
        let executed = pending.lock();
        Ok(response_to(request, &self.reply(|context| executed.as_ref().expect("it is finished").answer(context))?))
    }

    fn call(&mut self, request: &Request) -> Result<Response, Status> {
        match plan_of(request)? {
            Plan::Read(read) => Ok(response_to(request, &self.reply(|context| read.answer(&self.principal, context))?)),
            write => {
                let pending = self.submit(write);
                self.settle();
                self.response(request, &pending)
            }
        }
    }
}

fn plan_of(request: &Request) -> Result<Plan, Status> {
    let (method, bytes) = match request {
        Request::RequestRange(range) => (Method::Range, range.encode_to_vec()),
        Request::RequestPut(put) => (Method::Put, put.encode_to_vec()),
        Request::RequestDeleteRange(delete) => (Method::DeleteRange, delete.encode_to_vec()),
        Request::RequestTxn(txn) => (Method::Txn, txn.encode_to_vec()),
    };
    plan(method, &bytes, &Limits::default())
}

fn response_to(request: &Request, bytes: &[u8]) -> Response {
    let decoded = match request {
        Request::RequestRange(_) => RangeResponse::decode(bytes).map(Response::ResponseRange),
        Request::RequestPut(_) => PutResponse::decode(bytes).map(Response::ResponsePut),
        Request::RequestDeleteRange(_) => DeleteRangeResponse::decode(bytes).map(Response::ResponseDeleteRange),
        Request::RequestTxn(_) => TxnResponse::decode(bytes).map(Response::ResponseTxn),
    };
    decoded.expect("the reply is valid protobuf")
}

fn txn(compare: Vec<Compare>, success: Vec<Request>, failure: Vec<Request>) -> Request {
    let [success, failure] =
        [success, failure].map(|branch| branch.into_iter().map(|request| RequestOp { request: Some(request) }).collect());
    Request::RequestTxn(TxnRequest { compare, success, failure })
}
