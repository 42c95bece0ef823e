//! The request path of the clients that use leases, sessions and lists.
//!
//! Native frames go through the real parser, and commands run over the real blind view or in the real scheduler. The
//! requests for which a connection thread waits are in `blocking`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use apexkv::commands;
use apexkv::connection::protocol::{Context, Decoded, Protocol};
use apexkv::dispatch::request::Action;
use apexkv::executor::entries::BatchEntries;
use apexkv::executor::job::{Finished, Job, JobOutcome, ScheduledJob};
use apexkv::executor::numbered::NumberedRequest;
use apexkv::executor::scheduler::Scheduler;
use apexkv::executor::source::{BatchSource, BatchStart};
use apexkv::keyspace::args::Args;
use apexkv::keyspace::blind::{BlindProposal, BlindView};
use apexkv::keyspace::command::{Call, flags};
use apexkv::keyspace::database::stored_keys;
use apexkv::keyspace::overlay::KeySource;
use apexkv::keyspace::session::SessionWrite;
use apexkv::keyspace::snapshot::load;
use apexkv::keyspace::txn::{KeyEntry, Stop, Txn};
use apexkv::protocols::native::Native;
use apexkv::replica::event::{ClientBatch, Event, Request, Slot};
use apexkv::replica::outcome::Outcome;
use apexkv::replica::permissions::Permissions;
use apexkv::replica::reads::EarlyRead;
use apexkv::runtime::metrics::Metrics;
use apexkv::service::budgets::memory::Share;
use apexkv::service::fault::Fault;
use apexkv::service::replies::reply::{Guards, Reply, StoredValue, WriteReply, WriteResult};
use apexkv::service::replies::reply_queue::fixture::NoCluster;
use apexkv::service::replies::slots::fault;
use apexkv::service::replies::values::Values;
use apexkv::service::session::{CollectionIds, SharedState};
use apexkv::service::users::Users;
use apexkv::service::users::caller::Caller;
use apexkv::storage::files::record::bind_term;
use apexkv::storage::index::store::Store;
use apexkv_client::protocol::{Extension, encode_raw_request};

use crate::executor::fixture::{deadline_at, time};
use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::blocking::BlockingRequest;
use crate::simulation::world::leases::LeaseRequest;
use crate::simulation::world::pipelines::commands::FORMAT;
use crate::simulation::world::sessions::SESSION_TTL_MS;
use crate::simulation::world::{SimEvent, World};

/// The client id of the requests that go straight to the Raft thread.
pub(crate) const DIRECT: u64 = u64::MAX - 3;
/// The client id of the schedulers' entries.
pub(crate) const SCHEDULER: u64 = u64::MAX - 4;
/// The client id of the calls in a scheduler.
const CALLS: u64 = u64::MAX - 5;
/// The timeout of a request, in local milliseconds.
const TIMEOUT_MS: u32 = 1_000;

/// What a client sends.
#[derive(Clone, Debug)]
pub(crate) enum Message {
    Native(Vec<u8>),
    Redis(Vec<&'static [u8]>),
    /// A call that needs feature level 2.
    Call(Call<'static>),
    Blocking(BlockingRequest),
}

impl Message {
    pub(crate) fn native(command: u8, key: &[u8], value: &[&[u8]], extension: Extension) -> Message {
        let mut frame = Vec::new();
        encode_raw_request(&mut frame, command, key, value, extension);
        Message::Native(frame)
    }
}

/// Who gets the reply to a message.
#[derive(Clone, Debug)]
pub(crate) enum Recipient {
    Lease(LeaseRequest),
    Pipeline(Slot),
    Session {
        client: usize,
        attempt: u64,
    },
    /// The number of a command in the journal.
    Queue(Option<u64>),
    /// For a transaction that counts keys: the highest index that an earlier reply relied on.
    Listing(Option<u64>),
}

/// A request that waits for the Raft thread.
pub(crate) enum Pending {
    Blind(WriteReply, Guards),
    Blocking(BlockingRequest),
}

/// A call in a scheduler.
pub(super) struct CallJob {
    pub(super) call: Call<'static>,
    /// Its slot in admission control, unless its recipient keeps that.
    pub(super) slot: Option<Slot>,
    pub(super) recipient: Recipient,
    /// If set, it runs only in this term, and is patient.
    pub(super) term: Option<u64>,
    pub(super) numbered: Option<NumberedRequest>,
}

impl Job for CallJob {
    type Output = Reply<'static>;

    fn run(&self, txn: &mut Txn<'_>, term: u64) -> Result<Reply<'static>, Stop> {
        if self.term.is_some_and(|own| own != term) {
            return Err(Stop::Abort(Fault::NO_LEADER));
        }
        self.call.run(txn).and_then(|reply| txn.detach(reply))
    }

    fn permissions(&self) -> Permissions {
        Permissions::Root
    }

    fn likely_key(&self) -> Option<&[u8]> {
        self.call.args.get(1)
    }

    fn memory(reply: &Reply<'static>) -> usize {
        reply.memory()
    }

    fn is_patient(&self) -> bool {
        self.term.is_some()
    }

    fn numbered(&self) -> Option<&NumberedRequest> {
        self.numbered.as_ref()
    }

    fn record(&self, result: Result<&Reply<'static>, &Fault>, out: &mut Vec<u8>) -> u8 {
        let reply = result.cloned().unwrap_or_else(|fault| fault.clone().into());
        FORMAT.append(&reply, out) as u8
    }
}

/// The applied state, as a scheduler reads it.
struct StoreSource(Values);

impl KeySource for StoreSource {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.0.store.lookup(key).map(KeyEntry::from))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        load(&self.0, stored)
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        stored_keys(&self.0.store, prefix, after, limit, usize::MAX).0
    }

    fn store(&self) -> Option<&Store> {
        Some(&self.0.store)
    }

    fn count(&mut self) -> u64 {
        self.0.store.keys()
    }

    fn removed_after(&self, key: &[u8], index: u64) -> bool {
        self.0.store.removed_after(key, index)
    }
}

impl BatchSource for StoreSource {
    fn is_late(&self) -> bool {
        false
    }

    fn validate(&self, versions: &[(&[u8], u64)], absent_since: Option<u64>, _: bool) -> bool {
        self.0.store.is_unchanged(versions, absent_since)
    }
}

/// The requests in flight in one process.
pub(crate) struct Requests {
    pub(super) last: Slot,
    pending: BTreeMap<Slot, (Recipient, Pending)>,
    pub(super) scheduler: Scheduler<CallJob>,
}

impl Requests {
    pub(crate) fn new() -> Requests {
        Requests { last: 0, pending: BTreeMap::new(), scheduler: Scheduler::new(time(0)) }
    }
}

/// What the parser and the commands need besides the keys. All nodes share it.
pub(crate) struct Frontend {
    pub(super) shared: SharedState,
    metrics: Metrics,
    users: Users,
    caller: Caller,
}

impl Frontend {
    pub(crate) fn new() -> Frontend {
        // A random first id would keep a seed from repeating its run.
        let shared = SharedState { collection_ids: CollectionIds(0.into()), ..SharedState::default() };
        Frontend { shared, metrics: Metrics::default(), users: Users::default(), caller: Caller::default() }
    }

    /// Returns the call of a native frame, or `None` if the parser refuses it at this feature level.
    fn decode(&self, frame: &[u8], level: u32) -> Option<Call<'static>> {
        let (Frontend { shared, metrics, users, caller }, session_memory) = (self, &Share::new(0, Arc::default()));
        let context = Context {
            shared,
            cluster: &NoCluster,
            metrics,
            users,
            caller,
            session_memory,
            is_remote: false,
            host: None,
            level,
            values: None,
        };
        match &Native::default().decode(frame, &context) {
            Decoded::Request(request, _) if let Action::Call(call) = &request.action => Some(call.to_static()),
            Decoded::Local(_) if level < 2 => None,
            other => panic!("the frame {frame:?} is decoded as {other:?}"),
        }
    }
}

/// Returns the error reply for an outcome that is a failure.
pub(crate) fn failure(outcome: &Outcome, writes: bool) -> Reply<'static> {
    fault(outcome, writes, &NoCluster).into()
}

impl World {
    /// Chooses a node for a client whose last request has failed: often the leader, as after a redirect.
    pub(crate) fn choose_server(&mut self) -> usize {
        let any = self.random.below(self.members.len() as u64) as usize;
        self.leader().filter(|_| self.random.per_mille(700)).unwrap_or(any)
    }

    /// Sends a message to a node. Some arrive so late that their client has moved on.
    pub(crate) fn send_request(&mut self, node: usize, recipient: Recipient, message: Message) {
        let longest: Time = if self.random.per_mille(100) { 400 * MILLISECOND } else { MILLISECOND };
        let at = self.now + self.random.between((1, longest));
        self.schedule(at, SimEvent::Request { node, request: Box::new((recipient, message)) });
    }

    /// Handles a message as a connection thread does.
    pub(crate) fn request_arrives(&mut self, node: usize, recipient: Recipient, message: Message) {
        let Some(process) = &self.members[node].process else {
            return self.reply(node, recipient, Fault::NO_LEADER.into());
        };
        let level = process.read_queue.level();
        let call = match message {
            Message::Blocking(request) if level >= 2 => return self.begin_blocking(node, recipient, request),
            Message::Blocking(_) => None,
            Message::Call(call) => (level >= 2).then_some(call),
            Message::Native(frame) => self.frontend.decode(&frame, level),
            Message::Redis(parts) => {
                commands::find(parts[0]).map(|command| Call { command, args: Args::from_parts(&parts) })
            }
        };
        match call {
            None => self.reply(node, recipient, Fault::overload("the feature level is too low").into()),
            Some(call) if call.command.has(flags::BLIND) => self.write_blind(node, level, recipient, &call),
            Some(call) => self.schedule_call(node, recipient, call),
        }
    }

    /// Publishes a node's leader time to the commands, and tells the oracle when a session that they renew now may
    /// expire.
    fn publish_time(&mut self, node: usize) {
        let moment = self.moment(node);
        // The age is added here, and an instant in the future keeps the real clock from adding more.
        self.frontend.shared.time.publish(
            moment.term,
            moment.deadline(0) - 1,
            Instant::now() + Duration::from_secs(3_600),
        );
        if moment.term > 0 {
            let write = SessionWrite {
                id: SessionWrite::new_id((SESSION_TTL_MS / 1000) as u16, 0),
                sequence: 1,
                request_id: 0,
            };
            for deadline in [moment.deadline(SESSION_TTL_MS), write.deadline(moment)] {
                self.oracle.expiries.record(self.now, deadline, SESSION_TTL_MS);
            }
        }
    }

    fn write_blind(&mut self, node: usize, level: u32, recipient: Recipient, call: &Call<'_>) {
        self.publish_time(node);
        let shared = &self.frontend.shared;
        let mut view = BlindView::new(&shared.time);
        view.level = level;
        let stop = call.run(&mut Txn::new(&mut view, &Permissions::Root, shared)).err();
        let BlindView { records, timed, proposal: Some(BlindProposal { reply: Some(reply), guards, .. }), .. } = view
        else {
            panic!("{call:?} ends with {stop:?}")
        };
        self.submit(node, recipient, Pending::Blind(reply, guards), records, timed);
    }

    /// Submits a record to the Raft thread, or a read barrier if `records` is empty.
    pub(crate) fn submit(&mut self, node: usize, recipient: Recipient, pending: Pending, records: Vec<u8>, timed: u64) {
        let writes = !records.is_empty();
        let Some(slot) = self.admit_request(node, DIRECT, writes) else {
            return self.reply(node, recipient, not_admitted());
        };
        let Some(process) = &mut self.members[node].process else { return };
        process.coordination.pending.insert(slot, (recipient, pending));
        let (requests, barrier) = if writes { (vec![Request::Write { slot }], None) } else { (Vec::new(), Some(slot)) };
        let batch = ClientBatch {
            client: DIRECT,
            requests,
            records,
            barrier,
            deadline_ms: TIMEOUT_MS,
            timed,
            rights: Permissions::Root,
        };
        process.inbox.push(Event::Client(batch));
        self.wake_soon(node);
    }

    /// Returns the slot for a request, or `None` if admission control refuses it.
    fn admit_request(&mut self, node: usize, client: u64, writes: bool) -> Option<Slot> {
        let process = self.members[node].process.as_mut()?;
        let permit = process.traffic.enter(writes)?;
        process.coordination.last += 1;
        process.traffic.hold(permit, client, [process.coordination.last].into_iter());
        Some(process.coordination.last)
    }

    /// Handles the Raft thread's outcome for a request of [`World::submit`].
    pub(crate) fn answer_direct(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        let Some(process) = &mut self.members[node].process else { return };
        let pending = process.coordination.pending.remove(&slot);
        let (recipient, pending) = pending.unwrap_or_else(|| panic!("request {slot} is answered twice: {outcome:?}"));
        let reply = match (pending, outcome) {
            (Pending::Blocking(request), _) => return self.continue_blocking(node, recipient, request, outcome),
            (Pending::Blind(reply, guards), &Outcome::Written { version }) => {
                guards.reply(WriteResult::Written { version, existed: 0 }, reply)
            }
            (Pending::Blind(reply, guards), &Outcome::Refused { operation, current }) => {
                guards.reply(WriteResult::Refused { operation, current }, reply)
            }
            (Pending::Blind(..), _) => failure(outcome, true),
        };
        self.reply(node, recipient, reply);
    }

    fn schedule_call(&mut self, node: usize, recipient: Recipient, call: Call<'static>) {
        let Some(slot) = self.admit_request(node, CALLS, true) else {
            return self.reply(node, recipient, not_admitted());
        };
        let deadline = self.members[node].local(self.now) / 1000 + u64::from(TIMEOUT_MS);
        let Some(process) = &mut self.members[node].process else { return };
        let job = CallJob { call, slot: Some(slot), recipient, term: None, numbered: None };
        // Each call has a connection of its own.
        process.coordination.scheduler.add(slot, ScheduledJob::new(job, deadline_at(deadline)));
        self.run_scheduler(node, Vec::new());
    }

    /// Handles the Raft thread's outcome for a group of a scheduler.
    pub(crate) fn answer_scheduler(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        let Some(process) = &mut self.members[node].process else { return };
        let mut finished = Vec::new();
        process.coordination.scheduler.answered(slot, outcome, &mut finished);
        self.run_scheduler(node, finished);
    }

    /// Lets a scheduler notice deadlines and the end of a term. A deposed leader does not answer its entries at once.
    pub(crate) fn wake_scheduler(&mut self, node: usize) {
        if self.is_partial(node) {
            return;
        }
        if self.members[node].process.as_ref().is_some_and(|process| !process.coordination.scheduler.is_idle()) {
            self.run_scheduler(node, Vec::new());
        }
    }

    /// Runs the waiting calls and answers the finished ones, as the executor thread does.
    fn run_scheduler(&mut self, node: usize, mut finished: Finished<CallJob>) {
        while self.run_batch(node, &mut finished) {}
        for (CallJob { slot, recipient, .. }, outcome) in finished {
            if let (Some(process), Some(slot)) = (&mut self.members[node].process, slot) {
                process.traffic.release(CALLS, slot);
            }
            let reply = match outcome {
                JobOutcome::Done { mut output, version, .. } => {
                    output.resolve_version(version);
                    output
                }
                JobOutcome::Error(fault) => fault.into(),
                JobOutcome::Failed(outcome) => failure(&outcome, true),
            };
            self.reply(node, recipient, reply);
        }
    }

    /// Runs one batch, and returns whether any call ran.
    fn run_batch(&mut self, node: usize, finished: &mut Finished<CallJob>) -> bool {
        self.publish_time(node);
        let (time, member) = (self.moment(node), &mut self.members[node]);
        let (now, is_corrupt) = (member.local(self.now) / 1000, member.is_corrupt());
        let Some(process) = &mut member.process else { return false };
        let (term, shared) = (process.read_queue.serving(), &self.frontend.shared);
        let overdue =
            process.read_queue.overdue().filter(|(of_term, _)| *of_term == time.term).map_or(0, |(_, overdue)| overdue);
        let level = process.read_queue.level();
        let start =
            BatchStart { term, applied: process.store.applied(), time, expired_at: time.time.max(overdue), level };
        let on_corruption = Arc::new(move |error: &_| assert!(is_corrupt, "{node} cannot read a value: {error}"));
        let mut source = StoreSource(Values::new(Arc::clone(&process.store), Arc::clone(&shared.time), on_corruption));
        let scheduler = &mut process.coordination.scheduler;
        scheduler.now = apexkv::executor::fixture::time(now);
        scheduler.note_serving(term, finished);
        scheduler.expire(finished);
        // All nodes share the frontend, but each knows only its own fences.
        *shared.fences.lock() = std::mem::take(&mut process.pipelines.fences);
        let entries = scheduler.run(&mut source, start, shared, finished);
        process.pipelines.fences = std::mem::take(&mut *shared.fences.lock());
        let Some(entries) = entries else { return false };
        let BatchEntries {
            requests,
            mut records,
            confirmations,
            timed,
            timeout_ms: deadline_ms,
            permissions: rights,
            ..
        } = entries;
        let incarnation = process.incarnation;
        if !requests.is_empty() {
            bind_term(&mut records, term);
            process.inbox.push(Event::Client(ClientBatch {
                client: SCHEDULER,
                requests,
                records,
                barrier: None,
                deadline_ms,
                timed,
                rights,
            }));
            self.wake_soon(node);
        }
        for slot in confirmations {
            self.enqueue_read(node, incarnation, EarlyRead { client: SCHEDULER, slot, term, deadline_ms });
        }
        true
    }

    /// Gives a node's reply to its client.
    pub(crate) fn reply(&mut self, node: usize, recipient: Recipient, reply: Reply<'static>) {
        match recipient {
            Recipient::Queue(number) => number.into_iter().for_each(|number| self.queue_answered(number, &reply)),
            Recipient::Listing(floor) => self.listing_answered(floor, &reply),
            Recipient::Lease(request) => self.lease_answered(node, &request, reply),
            Recipient::Pipeline(slot) => self.note_pipelined_reply(node, slot, &reply),
            Recipient::Session { client, attempt } => self.session_answered(node, client, attempt, reply),
        }
    }
}

fn not_admitted() -> Reply<'static> {
    Fault::overload("admission control refuses the request").into()
}
