//! An executor thread: waits for messages, takes a turn, and answers the clients.

use crate::executor::entries::BatchEntries;
use crate::executor::inbox::{ExecutorJob, Message, RaftInbox, ReplyTo};
use crate::executor::job::Finished;
use crate::executor::loader::{Load, PageCache};
use crate::executor::source::{BatchClock, BatchStart};
use crate::executor::turn::{ExecutorCore, ExecutorHost};
use crate::keyspace::cpu_budget::CpuBudget;
use crate::runtime::gate::Gate;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::mailbox::{Receiver, RecvTimeoutError, Sender};
use crate::service::replies::chunks::Streamer;
use crate::service::replies::reply_queue::Outlet;
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::{ExecutorKind, LONG_WORK};
use crate::storage::index::value_pages::{CachedPages, ValuePages};
use std::cell::RefCell;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

const IDLE: Duration = Duration::from_secs(3600);

pub(crate) struct ExecutorThread {
    /// The Raft thread answers through this sender, into the first lane of the inbox. Commands use the second lane.
    pub(crate) answers: Sender<Message>,
    pub(crate) raft: RaftInbox,
    pub(crate) loader: Sender<Weak<Load>>,
    pub(crate) cached_pages: RefCell<CachedPages>,
    pub(crate) values: Values,
    pub(crate) outlet: Arc<Outlet>,
    pub(crate) streamer: Streamer,
    /// The current batch is long once this budget is used up.
    pub(crate) long_after: Option<CpuBudget>,
    pub(crate) passage: GatePassage,
}

/// The executor's position at the gate of the next group commit.
#[derive(Default)]
pub(crate) struct GatePassage {
    is_open: bool,
    /// Whether the closed gate has prevented a batch. Its keys would be busy when the other clients' commands arrive.
    is_held: bool,
    /// Whether the last batch had entries. Commands that only read need no commit, and so do not wait for one.
    is_writing: bool,
}

impl GatePassage {
    fn time_to_opening(&self, gate: &Gate) -> Duration {
        if self.is_writing { gate.time_to_opening(Instant::now()) } else { Duration::ZERO }
    }
}

impl ExecutorThread {
    /// Runs until [`Message::Stop`].
    pub(crate) fn run(mut self, kind: ExecutorKind, mut core: ExecutorCore, inbox: &Receiver<Message>) {
        let mut wait = IDLE;
        let mut owes_messages = false;
        // Each grant covers the encoding of the large replies up to a group.
        let mut reply_grants = Vec::new();
        let gate = Arc::clone(&self.raft.gate);
        let executor = kind as usize;
        gate.add_executor(executor, inbox.waker());
        loop {
            let has_work = std::mem::take(&mut self.passage.is_held) || inbox.second_len() > 0;
            if has_work {
                gate.note_work(executor);
                wait = wait.min(self.passage.time_to_opening(&gate));
            }
            let first = match inbox.wait(wait, !has_work) {
                Err(RecvTimeoutError::Disconnected) => return,
                received => received.ok(),
            };
            let _step = Step::begin();
            let is_awaited = gate.awaits(executor);
            self.passage.is_open = self.passage.time_to_opening(&gate).is_zero();
            let messages = first.into_iter().chain(inbox.drain(self.passage.is_open));
            let Some(end) = core.turn(messages, &mut self) else { return };
            wait = end.wait.unwrap_or(IDLE);
            if is_awaited && !(wait.is_zero() && core.scheduler.has_turns()) {
                gate.end_run(executor);
            }
            // A handover must not complete while messages are still to be published.
            if core.scheduler.owes_messages() != owes_messages {
                owes_messages = core.scheduler.owes_messages();
                if owes_messages {
                    self.outlet.memory.in_flight.extend(1);
                } else {
                    self.outlet.memory.in_flight.release(1);
                }
            }
            self.answer(end.finished);
            let (last, answered) = core.scheduler.progress();
            if step::unspent() > 0 {
                reply_grants.push((last, step::detach(core.scheduler.reply_bytes())));
            }
            reply_grants.retain(|(group, _)| *group > answered);
        }
    }

    /// Gives each client all its replies at once.
    fn answer(&self, all: Finished<ExecutorJob>) {
        let cluster = self.outlet.cluster.as_ref();
        let mut finished = Vec::new();
        for (job, outcome) in all {
            match job {
                ExecutorJob::Client(job) => finished.push((job, outcome)),
                ExecutorJob::Solo(job) => job.finish(outcome.into_result(cluster)),
            }
        }
        finished.sort_by_key(|(job, _)| Arc::as_ptr(&job.origin.replies));
        let mut finished = finished.into_iter().peekable();
        while let Some((first, _)) = finished.peek() {
            let queue = Arc::clone(&first.origin.replies);
            let own = std::iter::from_fn(|| finished.next_if(|(job, _)| Arc::ptr_eq(&job.origin.replies, &queue)));
            queue.executed(own.map(|(job, outcome)| job.reply(outcome, cluster)), &self.streamer);
        }
    }
}

impl BatchClock for ExecutorThread {
    fn now(&self) -> Instant {
        Instant::now()
    }

    fn is_batch_long(&self) -> bool {
        self.long_after.is_some_and(|budget| budget.is_used_up())
    }
}

impl PageCache for ExecutorThread {
    fn holds(&self, pages: &ValuePages) -> bool {
        self.cached_pages.borrow_mut().hold(pages)
    }

    fn start(&self, load: &Arc<Load>) {
        self.loader.send(Arc::downgrade(load)).expect("the loader outlives its executor");
    }
}

impl ExecutorHost for ExecutorThread {
    fn serving(&self) -> u64 {
        self.raft.read_index.serving()
    }

    fn begin_batch(&mut self) -> Option<BatchStart> {
        if !self.passage.is_open {
            self.passage.is_held = true;
            return None;
        }
        // Any reply may be large.
        if self.outlet.memory.output.is_exhausted() {
            return None;
        }
        self.cached_pages.get_mut().forget_old(Instant::now());
        self.long_after = Some(CpuBudget::new(LONG_WORK));
        Some(BatchStart::read(&self.raft.read_index, &self.values.store, || self.values.time.sample()))
    }

    fn submit(&mut self, mut entries: BatchEntries) {
        entries.writers.sort_unstable();
        entries.writers.dedup();
        self.raft.gate.count_executed(entries.writers.len());
        if !entries.requests.is_empty() || !entries.confirmations.is_empty() {
            self.passage.is_writing = !entries.requests.is_empty();
        }
        let (writes, reads) = entries.into_requests(ReplyTo::Evaluator(self.answers.clone()));
        if let Some(writes) = writes {
            self.raft.submit(writes);
        }
        for read in reads {
            self.raft.confirm(read);
        }
    }
}
