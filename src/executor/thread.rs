//! An executor thread: waits for messages, takes a turn, and answers the clients. If a command's value must be read
//! from disk, only this thread waits.

use crate::executor::entries::BatchEntries;
use crate::executor::inbox::{ExecutorJob, Message, RaftInbox, ReplyTo};
use crate::executor::job::Finished;
use crate::executor::source::{BatchClock, BatchStart};
use crate::executor::turn::{ExecutorCore, ExecutorHost};
use crate::keyspace::cpu_budget::CpuBudget;
use crate::runtime::gather::{Gatherer, Turn};
use crate::runtime::mailbox::{Receiver, RecvTimeoutError, Sender};
use crate::service::replies::chunks::Streamer;
use crate::service::replies::reply_queue::Outlet;
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::LONG_WORK;
use std::sync::Arc;
use std::time::{Duration, Instant};

const IDLE: Duration = Duration::from_secs(3600);

pub(crate) struct ExecutorThread {
    /// The Raft thread answers through this sender, into the first lane of the inbox. Commands use the second lane.
    pub(crate) answers: Sender<Message>,
    pub(crate) raft: RaftInbox,
    pub(crate) values: Values,
    pub(crate) outlet: Arc<Outlet>,
    pub(crate) streamer: Streamer,
    /// The current batch is long once this budget is used up.
    pub(crate) long_after: Option<CpuBudget>,
}

impl ExecutorThread {
    /// Runs until [`Message::Stop`].
    pub(crate) fn run(mut self, mut core: ExecutorCore, inbox: &Receiver<Message>) {
        let mut wait = IDLE;
        let mut owes_messages = false;
        let mut gatherer = Gatherer::default();
        let mut gather = None;
        loop {
            let messages = match inbox.recv_batch(wait, gather) {
                Ok(messages) => Some(messages),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let mut taken = 0;
            let count = |message: &Message| taken += usize::from(matches!(message, Message::Commands(_)));
            let Some(end) = core.turn(messages.into_iter().flatten().inspect(count), &mut self) else { return };
            wait = end.wait.unwrap_or(IDLE);
            // A drain must not complete while messages are still to be published.
            if core.scheduler.owes_messages() != owes_messages {
                owes_messages = core.scheduler.owes_messages();
                if owes_messages {
                    self.outlet.memory.in_flight.extend(1);
                } else {
                    self.outlet.memory.in_flight.release(1);
                }
            }
            let (submitted, answered) = core.scheduler.progress();
            gather = gatherer.after(Turn { taken, queued: inbox.second_len(), submitted, answered }, Instant::now());
            self.answer(end.finished);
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

impl ExecutorHost for ExecutorThread {
    fn serving(&self) -> u64 {
        self.raft.read_index.serving()
    }

    fn begin_batch(&mut self) -> Option<BatchStart> {
        // Any reply may be large.
        if self.outlet.memory.output.is_exhausted() {
            return None;
        }
        self.long_after = Some(CpuBudget::new(LONG_WORK));
        Some(BatchStart::read(&self.raft.read_index, &self.values.store, || self.values.time.moment()))
    }

    fn submit(&mut self, entries: BatchEntries) {
        let (writes, reads) = entries.into_requests(ReplyTo::Evaluator(self.answers.clone()));
        if let Some(writes) = writes {
            self.raft.submit(writes);
        }
        for read in reads {
            self.raft.confirm(read);
        }
    }
}
