//! One turn of an executor: take the messages, run a batch, and submit its entries. The host supplies the time and the
//! Raft thread, so the executor thread and the simulator run the same steps in the same order.

use crate::executor::entries::BatchEntries;
use crate::executor::inbox::{Commands, ExecutorJob, Message};
use crate::executor::job::{Finished, JobOutcome, ScheduledJob};
use crate::executor::loader::PageCache;
use crate::executor::pace::{BARRIER, BARRIER_TIME, BatchReport, NextStep, Pace};
use crate::executor::reserved_keys::{OtherExecutor, ReservedKeys};
use crate::executor::scheduler::{LateMessages, Scheduler};
use crate::executor::source::{BatchClock, BatchStart, StoreSource};
use crate::keyspace::overlay::OwnedMessage;
use crate::replica::event::Request;
use crate::service::limits::timeout_ms;
use crate::service::pubsub;
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::ExecutorKind;
use crate::service::session::SharedState;
use crate::storage::files::record::{Operation, encode_operation};
use crate::storage::files::reserved::NEVER;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Deadlines are checked this often while commands wait.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// How often parked clients are tried again.
const UNPARK_EVERY: Duration = Duration::from_millis(2);

pub(crate) trait ExecutorHost: BatchClock + PageCache {
    /// Returns the term in which this node serves, or 0.
    fn serving(&self) -> u64;

    /// Starts the clock of a batch. Returns `None` if no batch may run now.
    fn begin_batch(&mut self) -> Option<BatchStart>;

    /// The outcomes come back in later turns, as [`Message::Answered`].
    fn submit(&mut self, entries: BatchEntries);
}

pub(crate) struct TurnEnd {
    /// The jobs whose clients the host must answer. Their pub/sub messages are already published.
    pub(crate) finished: Finished<ExecutorJob>,
    /// The longest wait before the next turn. `None` if only a message can bring work.
    pub(crate) wait: Option<Duration>,
}

pub(crate) struct ExecutorCore {
    kind: ExecutorKind,
    shared: Arc<SharedState>,
    values: Values,
    reserved: Arc<ReservedKeys>,
    pub(crate) scheduler: Scheduler<ExecutorJob>,
    pace: Pace,
    next_deadline_check: Instant,
}

impl ExecutorCore {
    pub(crate) fn new(
        kind: ExecutorKind,
        shared: Arc<SharedState>,
        values: Values,
        reserved: Arc<ReservedKeys>,
        now: Instant,
    ) -> ExecutorCore {
        let other = OtherExecutor { reserved: Arc::clone(&reserved), kind: kind.other() };
        let mut scheduler = Scheduler::beside(other, now);
        scheduler.hung_up_wait = shared.hung_up_wait();
        ExecutorCore { kind, shared, values, reserved, scheduler, pace: Pace::of(kind), next_deadline_check: now }
    }

    /// Returns `None` at [`Message::Stop`].
    pub(crate) fn turn(
        &mut self,
        messages: impl IntoIterator<Item = Message>,
        host: &mut dyn ExecutorHost,
    ) -> Option<TurnEnd> {
        let now = host.now();
        let mut finished = Vec::new();
        self.scheduler.now = now;
        self.scheduler.grace = self.shared.long_work.grace(now).timeouts;
        for message in messages {
            match message {
                Message::Commands(Commands { client, jobs, deadline }) => {
                    for job in jobs {
                        self.scheduler.add(client, ScheduledJob::new(job, deadline));
                    }
                }
                Message::Answered(answers) => {
                    for (slot, outcome) in answers {
                        match slot {
                            BARRIER => self.pace.end_barrier(),
                            _ => self.scheduler.answered(slot, &outcome, &mut finished),
                        }
                    }
                }
                Message::Stop => return None,
            }
        }
        let term = host.serving();
        self.scheduler.note_serving(term, &mut finished);
        if now >= self.next_deadline_check {
            self.scheduler.expire(&mut finished);
            self.next_deadline_check = now + CHECK_EVERY;
        }
        self.scheduler.unpark();
        // Writers must know a new reservation before its barrier enters the log, and before the retry runs.
        self.publish_reservations();
        if std::mem::take(&mut self.scheduler.reservations.is_barrier_due) {
            host.submit(barrier());
            self.pace.begin_barrier(now);
        }
        let (_, answered) = self.scheduler.progress();
        let has_more = match self.pace.next_step(&self.shared, answered, term > 0, now) {
            NextStep::Run => self.run_batch(host, &mut finished),
            NextStep::ReplyFirst => true,
            NextStep::Wait => false,
        };
        // The batch's entries are submitted, so the writers that it releases cannot overtake them.
        self.publish_reservations();
        self.publish_messages(&finished);
        let wait = if has_more {
            Some(Duration::ZERO)
        } else if self.scheduler.has_parked() {
            Some(UNPARK_EVERY)
        } else {
            (!self.scheduler.is_idle()).then_some(CHECK_EVERY)
        };
        Some(TurnEnd { finished, wait })
    }

    fn publish_reservations(&mut self) {
        if std::mem::take(&mut self.scheduler.reservations.has_changed) {
            self.reserved.publish(self.kind, &self.scheduler.reservations, &self.values.store);
        }
    }

    /// Runs one batch, and returns whether any command ran.
    fn run_batch(&mut self, host: &mut dyn ExecutorHost, finished: &mut Finished<ExecutorJob>) -> bool {
        if !self.scheduler.has_turns() {
            return false;
        }
        let Some(start) = host.begin_batch() else { return false };
        let began = host.now();
        self.scheduler.reservations.start_lapses(began);
        self.publish_reservations();
        self.pace.begin_batch(&self.shared, began);
        let mut source = StoreSource { values: &self.values, clock: host, cache: host, began };
        let entries = self.scheduler.run(&mut source, start, &self.shared, finished);
        let (last_slot, _) = self.scheduler.progress();
        let record_bytes = entries.as_ref().map_or(0, |entries| entries.records.len());
        let report = BatchReport { began, is_long: host.is_batch_long(), last_slot, record_bytes };
        self.pace.end_batch(&self.shared, &report, host.now());
        let Some(entries) = entries else { return false };
        host.submit(entries);
        true
    }

    /// Publishes the messages of all commands that have committed, in their order.
    fn publish_messages(&mut self, finished: &Finished<ExecutorJob>) {
        let late = self.scheduler.take_late_messages();
        let send = |term: u64, messages: &[OwnedMessage]| {
            for (channel, payload) in messages {
                self.shared.channels.publish(term, pubsub::ChannelMessage { channel, payload });
            }
        };
        let mut late = late.iter().peekable();
        for at in 0..=finished.len() {
            while let Some(LateMessages { term, messages, .. }) = late.next_if(|late| late.position == at) {
                send(*term, messages);
            }
            if let Some((_, JobOutcome::Done { term, messages, .. })) = finished.get(at) {
                send(*term, messages);
            }
        }
    }
}

fn barrier() -> BatchEntries {
    let mut records = Vec::new();
    encode_operation(&mut records, &Operation::Check { key: NEVER, version: 0 });
    let requests = vec![Request::Write { slot: BARRIER }];
    BatchEntries { requests, records, timeout_ms: timeout_ms(BARRIER_TIME), ..BatchEntries::default() }
}
