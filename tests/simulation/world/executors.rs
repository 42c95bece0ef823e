//! The hosts of a node's two real executors. While a script works, the rest of the world goes on within that turn.

use std::cell::{Cell, RefCell};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::time::Instant;

use apexkv::executor::entries::BatchEntries;
use apexkv::executor::fixture::time;
use apexkv::executor::inbox::{ExecutorJob, Message};
use apexkv::executor::loader::{Load, PageCache};
use apexkv::executor::reserved_keys::ReservedKeys;
use apexkv::executor::source::{BatchClock, BatchStart};
use apexkv::executor::turn::{ExecutorCore, ExecutorHost};
use apexkv::replica::event::{Event, Slot};
use apexkv::service::fault::Fault;
use apexkv::service::replies::reply::Reply;
use apexkv::service::replies::reply_queue::fixture::NoCluster;
use apexkv::service::replies::values::Values;
use apexkv::service::scripts::long_work::{ExecutorKind, LONG_WORK};
use apexkv::service::session::SharedState;
use apexkv::storage::index::store::Store;
use apexkv::storage::index::value_pages::ValuePages;

use crate::simulation::plan::Time;
use crate::simulation::world::{ProcessEvent, World};

/// The client ids of the executors' entries.
pub(crate) const EXECUTOR: u64 = u64::MAX;
pub(crate) const SOLO_EXECUTOR: u64 = u64::MAX - 4;

thread_local! {
    /// The time that a script has worked since its host last looked at the clock.
    pub(super) static WORKED: Cell<Time> = const { Cell::new(0) };
    /// The slot and the outcome of the etcd put that has just finished.
    pub(super) static FINISHED_PUT: Cell<(Slot, Option<Fault>)> = const { Cell::new((0, None)) };
    pub(super) static EARLY_ENDS: Cell<u64> = const { Cell::new(0) };
    static READ_ERROR: Cell<Option<String>> = const { Cell::new(None) };
}

pub(crate) struct NodeExecutors {
    pub(crate) reserved: Arc<ReservedKeys>,
    threads: [ExecutorState; 2],
}

struct ExecutorState {
    /// `None` during a turn.
    core: Option<ExecutorCore>,
    inbox: Vec<Message>,
    wake_at: Time,
}

impl NodeExecutors {
    pub(super) fn new(shared: &Arc<SharedState>, store: &Arc<Store>) -> NodeExecutors {
        let values =
            Values::new(store.clone(), shared.time.clone(), Arc::new(|error| READ_ERROR.set(Some(error.to_string()))));
        let reserved = Arc::default();
        let threads = [ExecutorKind::Commands, ExecutorKind::Solo].map(|kind| {
            let core = ExecutorCore::new(kind, shared.clone(), values.clone(), Arc::clone(&reserved), time(0));
            ExecutorState { core: Some(core), inbox: Vec::new(), wake_at: Time::MAX }
        });
        NodeExecutors { reserved, threads }
    }
}

/// Unwinds the turn of a process that has died.
struct Died;

struct Host<'a> {
    world: RefCell<&'a mut World>,
    node: usize,
    incarnation: u64,
    client: u64,
    began: Instant,
}

impl BatchClock for Host<'_> {
    fn now(&self) -> Instant {
        let world = &mut **self.world.borrow_mut();
        let mut until = world.now + WORKED.take();
        // The turns of other executors have their own errors.
        let own_error = READ_ERROR.take();
        while world.now < until {
            world.run_until(until);
            until = world.members[self.node].paused_until;
        }
        if !world.alive(self.node, self.incarnation) {
            resume_unwind(Box::new(Died));
        }
        READ_ERROR.set(own_error);
        world.instant(self.node)
    }

    fn is_batch_long(&self) -> bool {
        self.now() - self.began >= LONG_WORK
    }
}

/// Values are cold at one instant in seven, which ends runs at any of their reads.
impl PageCache for Host<'_> {
    fn holds(&self, _: &ValuePages) -> bool {
        !self.world.borrow().now.is_multiple_of(7)
    }

    fn start(&self, load: &Arc<Load>) {
        load.finish();
    }
}

impl ExecutorHost for Host<'_> {
    fn serving(&self) -> u64 {
        self.world.borrow().members[self.node].running().read_queue.serving()
    }

    fn begin_batch(&mut self) -> Option<BatchStart> {
        let world = self.world.get_mut();
        world.publish_time(self.node);
        let process = world.members[self.node].running();
        let rules = process.shared.space.rules();
        world.counts.batches_with_accounting += u64::from(rules.needs_accounting);
        world.counts.batches_on_full_disks += u64::from(rules.accepts_only_removals);
        world.counts.batches_without_pieces += u64::from(rules.forbids_new_pieces);
        Some(BatchStart::read(&process.read_queue, &process.store, || world.sample(self.node)))
    }

    fn submit(&mut self, entries: BatchEntries) {
        let world = self.world.get_mut();
        let (writes, reads) = entries.into_requests(self.client);
        if let Some(writes) = writes {
            world.post(self.node, Event::Client(writes));
        }
        for read in reads {
            world.enqueue_read(self.node, read);
        }
    }
}

impl World {
    fn executor(&mut self, node: usize, kind: ExecutorKind) -> &mut ExecutorState {
        &mut self.members[node].running_mut().executors.threads[kind as usize]
    }

    pub(super) fn send_to_executor(&mut self, node: usize, kind: ExecutorKind, message: Message) {
        if self.members[node].process.is_some() {
            self.executor(node, kind).inbox.push(message);
            self.wake_executor(node, kind, 0);
        }
    }

    /// `wait` is on the node's own clock.
    fn wake_executor(&mut self, node: usize, kind: ExecutorKind, wait: Time) {
        let at = self.members[node].after(self.now, wait) + self.random.spread((1, 500));
        if at < self.executor(node, kind).wake_at {
            self.executor(node, kind).wake_at = at;
            self.schedule_on(node, at, ProcessEvent::Executor(kind));
        }
    }

    pub(super) fn executor_turn(&mut self, node: usize, incarnation: u64, kind: ExecutorKind) {
        let is_due = self.executor(node, kind).wake_at <= self.now;
        let Some(mut core) = self.executor(node, kind).core.take_if(|_| is_due) else { return };
        let messages = std::mem::take(&mut self.executor(node, kind).inbox);
        let client = [EXECUTOR, SOLO_EXECUTOR][kind as usize];
        let mut host = Host { began: self.instant(node), world: RefCell::new(self), node, incarnation, client };
        let end = match catch_unwind(AssertUnwindSafe(|| core.turn(messages, &mut host))) {
            Ok(end) => end.expect("nothing stops an executor"),
            Err(cause) if cause.is::<Died>() => return,
            Err(violation) => resume_unwind(violation),
        };
        self.counts.long_runs += u64::from(host.is_batch_long());
        let read_error = READ_ERROR.take();
        self.counts.early_ends += EARLY_ENDS.take();
        assert!(read_error.is_none() || self.members[node].is_corrupt(), "{node} cannot read a value: {read_error:?}");
        let executor = self.executor(node, kind);
        executor.core = Some(core);
        executor.wake_at = Time::MAX;
        let wait = if executor.inbox.is_empty() { end.wait.map(|wait| wait.as_micros() as Time) } else { Some(0) };
        if let Some(wait) = wait {
            self.wake_executor(node, kind, wait);
        }
        for (job, outcome) in end.finished {
            let (slot, reply, entry) = match job {
                ExecutorJob::Client(job) => job.reply(outcome, &NoCluster),
                ExecutorJob::Solo(job) => {
                    job.finish(outcome.into_result(&NoCluster));
                    let (slot, fault) = FINISHED_PUT.take();
                    (slot, fault.map_or(Reply::bytes(""), Reply::from), None)
                }
            };
            self.answer_executed(node, slot, reply, entry.map_or(0, |entry| entry.index));
        }
    }
}
