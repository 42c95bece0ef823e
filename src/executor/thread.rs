//! An executor thread: receives commands, reads the store, submits entries to the Raft thread, and answers the
//! clients. If a command's value must be read from disk, only this thread waits.

use crate::executor::entries::BatchEntries;
use crate::executor::inbox::{Commands, ExecutorJob, Message, RaftInbox, ReplyTo};
use crate::executor::job::{Finished, JobOutcome, ScheduledJob};
use crate::executor::pace::{BARRIER, BARRIER_TIME, BatchReport, NextStep, Pace};
use crate::executor::reserved_keys::{OtherExecutor, ReservedKeys};
use crate::executor::scheduler::{BatchSource, BatchStart, LateMessages, Scheduler};
use crate::keyspace::cpu_budget::CpuBudget;
use crate::keyspace::database::stored_keys;
use crate::keyspace::overlay::{KeySource, OwnedMessage};
use crate::keyspace::snapshot::load;
use crate::keyspace::txn::{KeyEntry, Stop};
use crate::replica::event::{ClientBatch, Request};
use crate::replica::permissions::Permissions;
use crate::replica::reads::EarlyRead;
use crate::runtime::gather::{Gatherer, Turn};
use crate::runtime::mailbox::{Receiver, RecvTimeoutError, Sender};
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::timeout_ms;
use crate::service::pubsub;
use crate::service::replies::chunks::Streamer;
use crate::service::replies::reply::StoredValue;
use crate::service::replies::reply_queue::Outlet;
use crate::service::replies::slots::{WrittenEntry, fault};
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::{ExecutorKind, LONG_WORK};
use crate::service::session::SharedState;
use crate::storage::files::record::{Operation, bind_term, encode_operation};
use crate::storage::files::reserved::NEVER;
use crate::storage::index::store::Store;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Deadlines are checked this often while commands wait.
const CHECK_EVERY: Duration = Duration::from_millis(50);
/// How often parked clients, which have too many unsent replies, are tried again.
const UNPARK_EVERY: Duration = Duration::from_millis(2);
/// A batch is closed after this long, so that its entries are submitted.
const BATCH_TIME: Duration = Duration::from_millis(10);
/// Bytes of key names that are copied at a time. Copying holds the index lock, which blocks the Raft thread.
const NAMES_BYTES: usize = 1 << 20;
const IDLE: Duration = Duration::from_secs(3600);

pub(crate) struct Executor {
    pub(crate) kind: ExecutorKind,
    /// The Raft thread answers through this sender, into the first lane of `inbox`.
    pub(crate) answers: Sender<Message>,
    /// Commands arrive in the second lane.
    pub(crate) inbox: Receiver<Message>,
    pub(crate) raft: RaftInbox,
    pub(crate) values: Values,
    pub(crate) reserved: Arc<ReservedKeys>,
    pub(crate) shared: Arc<SharedState>,
    pub(crate) outlet: Arc<Outlet>,
}

impl Executor {
    /// Runs until [`Message::Stop`].
    pub(crate) fn run(self) {
        let rival = OtherExecutor { reserved: Arc::clone(&self.reserved), kind: self.kind.other() };
        let mut scheduler = Scheduler::<ExecutorJob>::beside(rival, Instant::now());
        scheduler.hung_up_wait = self.shared.hung_up_wait();
        let mut next_check = Instant::now();
        let mut has_more = false;
        let mut owes_messages = false;
        let mut gatherer = Gatherer::default();
        let streamer = self.shared.streamer(&self.values, &self.outlet.memory.output);
        let mut gather = None;
        let mut pace = Pace::of(self.kind);
        loop {
            let wait = if has_more {
                Duration::ZERO
            } else if scheduler.has_parked() {
                UNPARK_EVERY
            } else if scheduler.is_idle() {
                IDLE
            } else {
                CHECK_EVERY
            };
            let messages = match self.inbox.recv_batch(wait, gather) {
                Ok(messages) => Some(messages),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let woken = Instant::now();
            let mut finished = Vec::new();
            let mut taken = 0;
            scheduler.now = woken;
            scheduler.grace = self.shared.long_work.grace(woken).timeouts;
            for message in messages.into_iter().flatten() {
                match message {
                    Message::Commands(Commands { jobs, deadline }) => {
                        taken += 1;
                        for job in jobs {
                            scheduler.add(job.client(), ScheduledJob::new(job, deadline));
                        }
                    }
                    Message::Answered(answers) => {
                        for (slot, outcome) in answers {
                            if slot == BARRIER {
                                pace.end_barrier();
                            } else {
                                scheduler.answered(slot, &outcome, &mut finished);
                            }
                        }
                    }
                    Message::Stop => return,
                }
            }
            let term = self.raft.read_index.serving();
            scheduler.note_serving(term, &mut finished);
            if woken >= next_check {
                scheduler.expire(&mut finished);
                next_check = woken + CHECK_EVERY;
            }
            scheduler.unpark();
            self.publish_reservations(&mut scheduler);
            if std::mem::take(&mut scheduler.reservations.is_barrier_due) {
                self.propose_barrier();
                pace.begin_barrier(woken);
            }
            let (_, answered) = scheduler.progress();
            has_more = match pace.next_step(&self.shared, answered, term > 0, woken) {
                NextStep::Run => self.run_batch(&mut scheduler, &mut pace, &mut finished),
                NextStep::ReplyFirst => true,
                NextStep::Wait => false,
            };
            self.publish_reservations(&mut scheduler);
            self.publish(&finished, &scheduler.take_late_messages());
            // A drain must not complete while messages are still to be published.
            if scheduler.owes_messages() != owes_messages {
                owes_messages = scheduler.owes_messages();
                if owes_messages {
                    self.outlet.memory.in_flight.extend(1);
                } else {
                    self.outlet.memory.in_flight.release(1);
                }
            }
            let (submitted, answered) = scheduler.progress();
            gather =
                gatherer.after(Turn { taken, queued: self.inbox.second_len(), submitted, answered }, Instant::now());
            self.answer(finished, &streamer);
        }
    }

    /// Holds back the direct writes and the expiry that would make commands conflict again, and releases the others.
    fn publish_reservations(&self, scheduler: &mut Scheduler<ExecutorJob>) {
        if std::mem::take(&mut scheduler.reservations.has_changed) {
            self.reserved.publish(self.kind, &scheduler.reservations, &self.values.store);
        }
    }

    fn propose_barrier(&self) {
        let mut records = Vec::new();
        encode_operation(&mut records, &Operation::Check { key: NEVER, version: 0 });
        self.raft.submit(ClientBatch {
            client: ReplyTo::Evaluator(self.answers.clone()),
            requests: vec![Request::Write { slot: BARRIER }],
            records,
            barrier: None,
            deadline_ms: timeout_ms(BARRIER_TIME),
            timed: 0,
            rights: Permissions::Root,
        });
    }

    /// Runs one batch, and returns whether any command ran. Runs nothing while the output share is exhausted, since any
    /// reply may be large.
    fn run_batch(
        &self,
        scheduler: &mut Scheduler<ExecutorJob>,
        pace: &mut Pace,
        finished: &mut Finished<ExecutorJob>,
    ) -> bool {
        if !scheduler.has_turns() || self.outlet.memory.output.is_exhausted() {
            return false;
        }
        // Read the term first: all lookups must come after it.
        let term = self.raft.read_index.serving();
        let applied = self.values.store.applied();
        let time = self.values.time.moment();
        let overdue = match self.raft.read_index.overdue() {
            Some((of_term, overdue)) if of_term == time.term => overdue,
            _ => 0,
        };
        let start =
            BatchStart { term, applied, time, expired_at: time.time.max(overdue), level: self.raft.read_index.level() };
        let began = Instant::now();
        let mut node = StoreSource { values: &self.values, began, long_after: Some(CpuBudget::new(LONG_WORK)) };
        pace.begin_batch(&self.shared, began);
        let entries = scheduler.run(&mut node, start, &self.shared, finished);
        let (last_slot, _) = scheduler.progress();
        let record_bytes = entries.as_ref().map_or(0, |entries| entries.records.len());
        let report = BatchReport { began, is_long: node.long_run_time().is_some(), last_slot, record_bytes };
        pace.end_batch(&self.shared, &report, Instant::now());
        let Some(entries) = entries else { return false };
        let BatchEntries { requests, mut records, confirmations, timed, timeout_ms: deadline_ms, permissions } =
            entries;
        let client = || ReplyTo::Evaluator(self.answers.clone());
        if !requests.is_empty() {
            bind_term(&mut records, term);
            self.raft.submit(ClientBatch {
                client: client(),
                requests,
                records,
                barrier: None,
                deadline_ms,
                timed,
                rights: permissions,
            });
        }
        for slot in confirmations {
            self.raft.confirm(EarlyRead { client: client(), slot, term, deadline_ms });
        }
        true
    }

    /// Publishes the messages of all commands that have committed, in their order.
    fn publish(&self, finished: &Finished<ExecutorJob>, late: &[LateMessages]) {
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

    /// Gives each client all its replies at once.
    fn answer(&self, all: Finished<ExecutorJob>, streamer: &Streamer) {
        let mut finished = Vec::new();
        for (job, verdict) in all {
            match job {
                ExecutorJob::Client(job) => finished.push((job, verdict)),
                ExecutorJob::Solo(job) => job.finish(match verdict {
                    JobOutcome::Done { version, .. } => Ok(version),
                    JobOutcome::Error(fault) => Err(fault),
                    JobOutcome::Failed(outcome) => Err(fault(&outcome, true, self.outlet.cluster.as_ref())),
                }),
            }
        }
        finished.sort_by_key(|(job, _)| Arc::as_ptr(&job.origin.replies));
        let mut finished = finished.into_iter().peekable();
        while let Some((first, _)) = finished.peek() {
            let queue = Arc::clone(&first.origin.replies);
            let own = std::iter::from_fn(|| finished.next_if(|(job, _)| Arc::ptr_eq(&job.origin.replies, &queue)));
            let replies = own.map(|(job, verdict)| match verdict {
                JobOutcome::Done { mut output, version, is_shared, .. } => {
                    output.resolve_version(version);
                    (job.slot, output, (version > 0).then_some(WrittenEntry { index: version, is_shared }))
                }
                JobOutcome::Error(fault @ Fault { kind: FaultKind::Forbidden { .. }, .. }) => {
                    (job.slot, job.origin.principal.denial_for(fault).into(), None)
                }
                JobOutcome::Error(fault) => (job.slot, fault.into(), None),
                JobOutcome::Failed(outcome) => {
                    (job.slot, fault(&outcome, true, self.outlet.cluster.as_ref()).into(), None)
                }
            });
            queue.executed(replies, streamer);
        }
    }
}

/// The applied state, for one batch.
pub(crate) struct StoreSource<'a> {
    pub(crate) values: &'a Values,
    pub(crate) began: Instant,
    /// The batch is long once this is used up. A pause on a busy machine does not make it so.
    pub(crate) long_after: Option<CpuBudget>,
}

impl KeySource for StoreSource<'_> {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.values.store.lookup(key).map(KeyEntry::from))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        load(self.values, stored)
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        stored_keys(&self.values.store, prefix, after, limit, NAMES_BYTES).0
    }

    fn store(&self) -> Option<&Store> {
        Some(&self.values.store)
    }

    fn values(&self) -> Option<&Values> {
        Some(self.values)
    }

    fn count(&mut self) -> u64 {
        self.values.store.keys()
    }

    fn removed_after(&self, key: &[u8], index: u64) -> bool {
        self.values.store.removed_after(key, index)
    }
}

impl BatchSource for StoreSource<'_> {
    fn is_late(&self) -> bool {
        self.began.elapsed() > BATCH_TIME
    }

    fn long_run_time(&self) -> Option<Duration> {
        self.long_after?.is_used_up().then(|| self.began.elapsed())
    }

    fn validate(&self, versions: &[(&[u8], u64)], absent_since: Option<u64>, is_open: bool) -> bool {
        self.values.store.is_unchanged(versions, absent_since) && !(is_open && self.values.store.users() > 0)
    }
}
