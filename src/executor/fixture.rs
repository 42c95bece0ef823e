//! A node for tests and fuzzing: a real store and the real executor, without threads. Every entry commits.

use crate::executor::entries::BatchEntries;
use crate::executor::inbox::{Commands, ExecutorJob, Message, ReplyTo};
use crate::executor::job::JobOutcome;
use crate::executor::loader::{Load, PageCache};
use crate::executor::pace::BARRIER;
use crate::executor::scheduler::Scheduler;
use crate::executor::source::{BatchClock, BatchStart};
use crate::executor::turn::{ExecutorCore, ExecutorHost};
use crate::replica::event::{ClientBatch, Request, Slot, TransactionReads};
use crate::replica::outcome::{Outcome, Transacted};
use crate::runtime::deadline::Deadline;
use crate::service::replies::reply::Reply;
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::ExecutorKind;
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::membership::LEVEL_MAX;
use crate::storage::files::put_chain::PutChains;
use crate::storage::files::record::{self, Operation};
use crate::storage::fixture;
use crate::storage::index::applier::Effect;
use crate::storage::index::value_pages::ValuePages;
use crate::storage::recovery::OpenedStorage;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

pub(crate) const TERM: u64 = 1;

/// Returns the time `ms` on a clock that only the caller moves.
pub(crate) fn time(ms: u64) -> Instant {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    *START + Duration::from_millis(ms)
}

pub(crate) fn deadline_at(ms: u64) -> Deadline {
    Deadline::fixed(time(ms))
}

/// A host whose clock stands still unless a test moves it.
#[derive(Default)]
pub(crate) struct StillHost {
    pub(crate) now_ms: Rc<Cell<u64>>,
    pub(crate) is_batch_long: bool,
    pub(crate) start: Option<BatchStart>,
    pub(crate) submitted: Vec<BatchEntries>,
    /// If set, the page cache holds only the values of these loads, once a test has finished them.
    pub(crate) loads: Option<Rc<RefCell<Vec<Arc<Load>>>>>,
}

impl PageCache for StillHost {
    fn holds(&self, pages: &ValuePages) -> bool {
        let Some(loads) = &self.loads else { return true };
        loads.borrow().iter().any(|load| load.is_done() && load.values.contains(pages))
    }

    fn start(&self, load: &Arc<Load>) {
        self.loads.as_ref().expect("a value was cold").borrow_mut().push(Arc::clone(load));
    }
}

impl BatchClock for StillHost {
    fn now(&self) -> Instant {
        time(self.now_ms.get())
    }

    fn is_batch_long(&self) -> bool {
        self.is_batch_long
    }
}

impl ExecutorHost for StillHost {
    fn serving(&self) -> u64 {
        TERM
    }

    fn begin_batch(&mut self) -> Option<BatchStart> {
        self.start
    }

    fn submit(&mut self, entries: BatchEntries) {
        self.submitted.push(entries);
    }
}

pub(crate) struct Node {
    pub(crate) storage: OpenedStorage,
    pub(crate) values: Values,
    /// The feature level.
    pub(crate) level: u32,
    /// See [`BatchStart::expired_at`].
    pub(crate) expired_at: u64,
    core: ExecutorCore,
    clients: u64,
    /// The proposed records, and `None` for each group that waits for ReadIndex.
    pub(crate) in_flight: VecDeque<(Slot, Option<Vec<u8>>)>,
    pub(crate) redis_replies: Vec<Reply<'static>>,
    /// A key has a chain in only one batch at a time.
    chains: PutChains,
}

impl Node {
    pub(crate) fn on(storage: OpenedStorage) -> Node {
        let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|error| panic!("{error}")));
        Node {
            core: ExecutorCore::new(ExecutorKind::Solo, Arc::default(), values.clone(), Arc::default(), time(0)),
            values,
            storage,
            level: LEVEL_MAX,
            expired_at: 0,
            clients: 0,
            in_flight: VecDeque::new(),
            redis_replies: Vec::new(),
            chains: PutChains::default(),
        }
    }

    pub(crate) fn applied(&self) -> u64 {
        self.values.store.applied()
    }

    /// Applies a write that has not gone through the scheduler, and returns its version.
    pub(crate) fn direct(&mut self, operations: &[Operation<'_>]) -> u64 {
        let mut bytes = Vec::new();
        record::encode_operations(&mut bytes, operations);
        assert_eq!(fixture::apply(&mut self.storage, &bytes).effect, Effect::Written);
        self.applied()
    }

    pub(crate) fn scheduler(&self) -> &Scheduler<ExecutorJob> {
        &self.core.scheduler
    }

    /// Queues the jobs of a new client.
    pub(crate) fn add(&mut self, jobs: Vec<ExecutorJob>) {
        self.clients += 1;
        let commands = Commands { client: self.clients, jobs, deadline: deadline_at(u64::MAX) };
        self.turn(Some(Message::Commands(commands)), None);
    }

    /// Runs one batch. Returns whether any job ran.
    pub(crate) fn batch(&mut self) -> bool {
        let level = self.level;
        let expired_at = ExpiryTime::new(self.expired_at, 0);
        self.turn(
            None,
            Some(BatchStart { term: TERM, applied: self.applied(), level, expired_at, ..Default::default() }),
        )
    }

    /// Whether the oldest entry in flight is the barrier of a reservation, which belongs to no job.
    pub(crate) fn is_barrier_next(&self) -> bool {
        self.in_flight.front().is_some_and(|(slot, _)| *slot == BARRIER)
    }

    /// Applies or confirms the oldest group in flight.
    pub(crate) fn commit(&mut self) -> Option<Outcome> {
        let (slot, bytes) = self.in_flight.pop_front()?;
        let outcome = match bytes {
            Some(bytes) => self.apply(&bytes),
            None => Outcome::Proceed,
        };
        self.turn(Some(Message::Answered(vec![(slot, outcome.clone())])), None);
        Some(outcome)
    }

    pub(crate) fn settle(&mut self) {
        while self.batch() | self.commit().is_some() {}
        assert!(self.scheduler().is_idle());
    }

    /// Does what the Raft thread does with a batch of a client or of an executor thread, and returns the outcomes.
    pub(crate) fn serve(&mut self, batch: &ClientBatch<ReplyTo>) -> Vec<(Slot, Outcome)> {
        let mut records = record::split(&batch.records);
        let mut outcomes = Vec::new();
        for request in &batch.requests {
            let outcome = match request {
                Request::Write { .. } => self.apply(records.next().expect("each write has a record")),
                Request::Lookup { key, .. } => self.values.store.lookup(key).map_or(Outcome::NotFound, Outcome::Found),
                Request::Transaction { looks, .. } => {
                    self.transact(records.next().expect("each write has a record"), looks)
                }
            };
            outcomes.push((request.slot(), outcome));
        }
        outcomes.extend(batch.barrier.map(|slot| (slot, Outcome::Proceed)));
        outcomes
    }

    fn apply(&mut self, record: &[u8]) -> Outcome {
        let mut record = record.to_vec();
        self.chains.resolve(&mut record, self.values.store.applied() + 1);
        match fixture::apply(&mut self.storage, &record).effect {
            Effect::Refused { operation, current } => Outcome::Refused { operation, current },
            _ => Outcome::Written { version: self.applied() },
        }
    }

    fn transact(&mut self, record: &[u8], reads: &TransactionReads) -> Outcome {
        let store = Arc::clone(&self.values.store);
        let look_up = |keys: &[Box<[u8]>]| keys.iter().map(|key| store.lookup(key)).collect::<Vec<_>>();
        let before = look_up(&reads.before);
        let transacted = match self.apply(record) {
            Outcome::Refused { operation, current } => {
                Transacted { result: Err((operation, current)), found: look_up(&reads.otherwise) }
            }
            _ => Transacted { result: Ok(self.applied()), found: [before, look_up(&reads.after)].concat() },
        };
        Outcome::Transacted(Box::new(transacted))
    }

    /// Takes a turn, which runs a batch only if it has a `start`. Returns whether any job ran.
    fn turn(&mut self, message: Option<Message>, start: Option<BatchStart>) -> bool {
        let mut host = StillHost { start, ..StillHost::default() };
        let end = self.core.turn(message, &mut host).expect("nothing stops the executor");
        for entries in host.submitted {
            let records = record::split(&entries.records).map(|bytes| Some(bytes.to_vec()));
            self.in_flight.extend(entries.requests.iter().map(Request::slot).zip(records));
            self.in_flight.extend(entries.confirmations.iter().map(|slot| (*slot, None)));
        }
        for (job, outcome) in end.finished {
            let JobOutcome::Done { output, version, .. } = outcome else { panic!("{job:?} ends with {outcome:?}") };
            match job {
                ExecutorJob::Solo(job) => job.finish(Ok(version)),
                ExecutorJob::Client(_) => self.redis_replies.push(output),
            }
        }
        end.wait == Some(Duration::ZERO)
    }
}
