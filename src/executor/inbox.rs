//! The messages to the executor thread, and the recipients of the Raft thread's outcomes.

use crate::executor::job::{Job, JobOutcome, NamedKeys};
use crate::executor::numbered::NumberedRequest;
use crate::executor::solo::SoloJob;
use crate::keyspace::command::{Call, KeySpec, flags};
use crate::keyspace::multi::{Multi, QueuedCommand};
use crate::keyspace::txn::{Stop, Txn};
use crate::replica::event::{ClientBatch, Event, Request, Slot};
use crate::replica::outcome::{self, Outcome};
use crate::replica::reads::{EarlyRead, ReadIndexQueue};
use crate::runtime::deadline::Deadline;
use crate::runtime::gate::Gate;
use crate::runtime::mailbox::Sender;
use crate::service::budgets::excess::UNSENT_BYTES_MAX;
use crate::service::cluster::clock::machine_time;
use crate::service::cluster::node_view::NodeView;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::ARGUMENT_OVERHEAD;
use crate::service::replies::chunks::REPLY_CHUNK_BYTES;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::slots::{Wait, WrittenEntry, fault};
use crate::service::scripts::holdups::Run;
use crate::service::users::access::Access;
use crate::service::users::caller::Principal;
use crate::storage::files::reserved::database_key;
use apexkv_client::protocol::Status;
use apexkv_client::user::Need;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Instant;

/// A client's command or transaction.
#[derive(Debug)]
pub(crate) enum ClientWork {
    Call(Call<'static>),
    Multi(Arc<Multi>),
}

/// The connection, user and term of commands that a client submits together.
#[derive(Debug)]
pub(crate) struct JobOrigin {
    pub(crate) replies: Arc<ReplyQueue>,
    /// The client's principal at the time they arrived.
    pub(crate) principal: Arc<Principal>,
    /// If not 0, they run only in this term.
    pub(crate) term: u64,
    /// See [`Job::may_restart`].
    pub(crate) may_restart: bool,
}

/// A command of a client.
#[derive(Debug)]
pub(crate) struct ClientJob {
    pub(crate) origin: Arc<JobOrigin>,
    pub(crate) slot: Slot,
    pub(crate) work: ClientWork,
    /// The request number and reply format, if the job's entry must record the reply.
    pub(crate) numbered: Option<(NumberedRequest, ReplyFormat)>,
}

impl ClientJob {
    /// Returns the job's slot, its reply, and the entry that the job has written.
    pub(crate) fn reply(
        &self,
        outcome: JobOutcome<Reply<'static>>,
        cluster: &dyn NodeView,
    ) -> (Slot, Reply<'static>, Option<WrittenEntry>) {
        let fault = match outcome {
            JobOutcome::Done { mut output, version, is_shared, .. } => {
                output.resolve_version(version);
                return (self.slot, output, (version > 0).then_some(WrittenEntry { index: version, is_shared }));
            }
            JobOutcome::Error(fault @ Fault { kind: FaultKind::Forbidden { .. }, .. }) => {
                self.origin.principal.denial_for(fault)
            }
            JobOutcome::Error(fault) => fault,
            JobOutcome::Failed(outcome) => fault(&outcome, true, cluster),
        };
        (self.slot, fault.into(), None)
    }

    fn run(&self, txn: &mut Txn<'_>, term: u64) -> Result<Reply<'static>, Stop> {
        if self.origin.term != 0 && self.origin.term != term {
            return Err(Stop::Abort(Fault::NO_LEADER));
        }
        // The client may have lost its login while the job waited.
        txn.require(Need::User)?;
        let JobOrigin { replies, principal, .. } = &*self.origin;
        let command = if let ClientWork::Call(call) = &self.work { call.name() } else { "exec" };
        let holdups = &txn.shared.holdups;
        holdups.begin(Run { principal: Arc::clone(principal), command, client: replies.id(), began: Instant::now() });
        let result = self.run_work(&mut txn.of_client(replies, principal));
        holdups.end(Instant::now());
        result
    }

    fn run_work(&self, txn: &mut Txn<'_>) -> Result<Reply<'static>, Stop> {
        txn.is_proxied = self.numbered.as_ref().is_some_and(|(request, _)| request.id().is_proxied());
        let reply = match &self.work {
            ClientWork::Call(call) => {
                txn.meter()?.expect(call.args.len() * ARGUMENT_OVERHEAD)?;
                call.command.timed(txn, &call.args, |txn| call.run(txn).and_then(|reply| txn.keep(reply)))?
            }
            ClientWork::Multi(multi) => txn.timed("exec", std::iter::once(&b"EXEC"[..]), |txn| multi.run(txn))?,
        };
        if txn.shared.excess_bytes.load(Relaxed) > 0 {
            let excess = txn.shared.excess_memory(self.origin.replies.output_share());
            excess.check(reply.memory()).map_err(Stop::Abort)?;
        }
        Ok(reply)
    }

    fn likely_key(&self) -> Option<&[u8]> {
        let ClientWork::Call(Call { command, args }) = &self.work else { return None };
        if args.database > 0 {
            return None;
        }
        if args.script.is_some() {
            // The first key of a script follows its text and the number of keys.
            return args.get(3);
        }
        if matches!(command.keys, KeySpec::None) { None } else { args.get(1) }
    }
}

/// A job of either executor.
#[derive(Debug)]
pub(crate) enum ExecutorJob {
    Client(ClientJob),
    Solo(SoloJob),
}

impl Job for ExecutorJob {
    type Output = Reply<'static>;

    fn run(&self, txn: &mut Txn<'_>, term: u64) -> Result<Reply<'static>, Stop> {
        match self {
            ExecutorJob::Client(job) => job.run(txn, term),
            // Without a term, the applied state may lack writes that were acknowledged.
            ExecutorJob::Solo(job) if term == 0 || term != job.term => Err(Stop::Abort(Fault::NO_LEADER)),
            ExecutorJob::Solo(job) => job.procedure.run(txn).map(|()| Reply::Silent),
        }
    }

    fn access(&self) -> Access {
        match self {
            ExecutorJob::Client(job) => job.origin.principal.access(),
            ExecutorJob::Solo(job) => job.principal.access(),
        }
    }

    fn likely_key(&self) -> Option<&[u8]> {
        match self {
            ExecutorJob::Client(job) => job.likely_key(),
            ExecutorJob::Solo(job) => job.procedure.likely_key(),
        }
    }

    fn for_each_key(&self, which: NamedKeys, visit: &mut dyn FnMut(&[u8])) {
        let ExecutorJob::Client(job) = self else { return };
        let mut visit_call = |Call { command, args }: &Call<'_>| {
            if which == NamedKeys::Read && command.has(flags::BLIND) {
                return;
            }
            let mut visit_name = |name: &[u8]| visit(&database_key(args.database, name));
            command.for_each_key(args, &mut visit_name);
            if command.has(flags::SCRIPT) {
                let key_count = args.get(2).and_then(|count| str::from_utf8(count).ok()?.parse().ok());
                for name in args.from(0).skip(3).take(key_count.unwrap_or(0)) {
                    visit_name(name);
                }
            }
        };
        match &job.work {
            ClientWork::Call(call) => visit_call(call),
            ClientWork::Multi(multi) => {
                for command in &multi.commands {
                    if let QueuedCommand::Call(call) = command {
                        visit_call(call);
                    }
                }
            }
        }
    }

    fn may_follow(&self) -> bool {
        matches!(self, ExecutorJob::Solo(job) if job.procedure.may_follow())
    }

    fn memory(reply: &Reply<'static>) -> usize {
        reply.memory() + if Self::is_streamed(reply) { REPLY_CHUNK_BYTES } else { 0 }
    }

    fn is_streamed(reply: &Reply<'static>) -> bool {
        reply.stored_bytes() > 0
    }

    fn may_run(&self) -> bool {
        let ExecutorJob::Client(job) = self else { return true };
        job.origin.replies.with(|slots| slots.satisfies(Wait::UnsentBelow(UNSENT_BYTES_MAX)))
    }

    fn is_abandoned(&self) -> bool {
        match self {
            ExecutorJob::Client(job) => {
                job.origin.replies.with(|slots| slots.is_closed()) || job.origin.replies.has_hung_up()
            }
            ExecutorJob::Solo(job) => job.is_abandoned.load(Relaxed),
        }
    }

    fn is_pop(&self) -> bool {
        let ExecutorJob::Client(ClientJob { work: ClientWork::Call(call), .. }) = self else { return false };
        call.command.has(flags::TAKES)
    }

    fn may_be_killed(&self) -> bool {
        matches!(self, ExecutorJob::Client(_))
    }

    fn is_patient(&self) -> bool {
        if let ExecutorJob::Client(job) = self { job.origin.term > 0 } else { true }
    }

    fn is_upkeep(&self) -> bool {
        matches!(self, ExecutorJob::Client(job) if job.origin.principal.is_system)
    }

    fn may_restart(&self) -> bool {
        matches!(self, ExecutorJob::Client(job) if job.origin.may_restart)
    }

    fn connection(&self) -> u64 {
        if let ExecutorJob::Client(job) = self { job.origin.replies.id() } else { 0 }
    }

    fn numbered(&self) -> Option<&NumberedRequest> {
        match self {
            ExecutorJob::Client(job) => job.numbered.as_ref().map(|(request, _)| request),
            ExecutorJob::Solo(job) => job.numbered.as_ref(),
        }
    }

    fn record(&self, result: Result<&Reply<'static>, &Fault>, out: &mut Vec<u8>) -> u8 {
        match self {
            ExecutorJob::Client(job) => {
                let (_, format) = job.numbered.as_ref().expect("only a numbered job is recorded");
                match result {
                    Ok(reply) => format.append(reply, out) as u8,
                    Err(fault) => format.append(&fault.clone().into(), out) as u8,
                }
            }
            ExecutorJob::Solo(job) => {
                job.procedure.record(out);
                Status::Ok as u8
            }
        }
    }
}

/// Sends a solo job to the executor. The job fails if the executor has stopped.
pub(crate) fn submit_solo(executor: &Sender<Message>, job: SoloJob, deadline: Deadline) {
    static NEXT_CLIENT: AtomicU64 = AtomicU64::new(1);
    let client = NEXT_CLIENT.fetch_add(1, Relaxed);
    let commands = Commands { client, jobs: vec![ExecutorJob::Solo(job)], deadline };
    if let Err(unsent) = executor.send(Message::Commands(commands))
        && let Message::Commands(Commands { mut jobs, .. }) = unsent.0
        && let Some(ExecutorJob::Solo(job)) = jobs.pop()
    {
        job.finish(Err(Fault::NO_LEADER));
    }
}

/// Commands of one client, in their order.
#[derive(Debug)]
pub struct Commands {
    /// Identifies the client within one executor.
    pub(crate) client: u64,
    pub(crate) jobs: Vec<ExecutorJob>,
    pub(crate) deadline: Deadline,
}

/// A message to the executor thread.
#[derive(Debug)]
pub enum Message {
    /// Commands of one client.
    Commands(Commands),
    /// The Raft thread has answered some groups.
    Answered(Vec<(Slot, Outcome)>),
    /// No client is left.
    Stop,
}

/// The recipient of the Raft thread's outcomes.
#[derive(Clone, Debug)]
pub enum ReplyTo {
    /// A client.
    Client(Arc<ReplyQueue>),
    /// The executor.
    Evaluator(Sender<Message>),
}

impl ReplyTo {
    /// Answers some slots, in any order; each slot exactly once. Never blocks.
    pub fn complete(&self, replies: impl IntoIterator<Item = (Slot, Outcome)>) {
        match self {
            ReplyTo::Client(queue) => queue.complete(replies),
            ReplyTo::Evaluator(inbox) => {
                // Ignore errors: the executor stops when no client waits any more.
                let _ = inbox.send(Message::Answered(replies.into_iter().collect()));
            }
        }
    }

    /// Returns a number that identifies the recipient.
    pub(crate) fn id(&self) -> usize {
        match self {
            ReplyTo::Client(queue) => Arc::as_ptr(queue) as usize,
            ReplyTo::Evaluator(inbox) => inbox.receiver_id(),
        }
    }

    /// Returns the CPU on which the client's packets last arrived, or 0.
    pub(crate) fn processor(&self) -> usize {
        match self {
            ReplyTo::Client(queue) => queue.processor(),
            ReplyTo::Evaluator(_) => 0,
        }
    }
}

/// Gives each recipient all its outcomes together, so that a client's replies need only one send.
pub fn respond(mut replies: Vec<outcome::Reply<ReplyTo>>) {
    replies.sort_by_key(|reply| reply.client.id());
    let mut replies = replies.into_iter().peekable();
    while let Some(outcome::Reply { client, slot, outcome }) = replies.next() {
        let more = std::iter::from_fn(|| replies.next_if(|next| next.client.id() == client.id()));
        client.complete(std::iter::once((slot, outcome)).chain(more.map(|reply| (reply.slot, reply.outcome))));
    }
}

/// Has a read confirmed without the Raft thread, or returns it.
pub(crate) type TryConfirm = Arc<dyn Fn(EarlyRead<ReplyTo>) -> Result<(), EarlyRead<ReplyTo>> + Send + Sync>;

/// The queues to the Raft thread. After that thread has exited, every request is answered with `NotLeader`.
#[derive(Clone)]
pub(crate) struct RaftInbox {
    pub(crate) events: Sender<Event<ReplyTo>>,
    /// Notifies the Raft thread of reads in the ReadIndex queue. It has priority over `events`.
    pub(crate) reads: Sender<Event<ReplyTo>>,
    pub(crate) read_index: Arc<ReadIndexQueue<ReplyTo>>,
    pub(crate) direct: Option<TryConfirm>,
    pub(crate) gate: Arc<Gate>,
}

impl RaftInbox {
    pub(crate) fn submit(&self, batch: ClientBatch<ReplyTo>) {
        if let Err(unsent) = self.events.send(Event::Client(batch))
            && let Event::Client(batch) = unsent.0
        {
            let slots = batch.requests.iter().map(Request::slot).chain(batch.barrier);
            batch.client.complete(slots.map(|slot| (slot, Outcome::NotLeader { leader: None })));
        }
        self.gate.count_request();
    }

    /// Requests a ReadIndex confirmation. Under a read lease, the read is answered before this returns.
    pub(crate) fn confirm(&self, read: EarlyRead<ReplyTo>) {
        if self.read_index.has_lease(read.term, machine_time) {
            self.read_index.lease().reads.increment();
            return read.client.complete([(read.slot, Outcome::Proceed)]);
        }
        let read = match &self.direct {
            Some(direct) => match direct(read) {
                Ok(()) => return,
                Err(read) => read,
            },
            None => read,
        };
        let must_notify = self.read_index.enter(read);
        if !must_notify {
            return;
        }
        let notified = self.reads.send(Event::Reads(Arc::clone(&self.read_index)));
        if notified.is_err() {
            for read in self.read_index.take() {
                read.client.complete([(read.slot, Outcome::NotLeader { leader: None })]);
            }
        }
    }
}
