//! The attempts of one blocking command. Their replies take the usual way to the client, but those that do not end the
//! command are *hidden*: they encode to nothing, and only their status is known. The tag of the reply format says
//! which, so the leader hides them too.

use crate::commands::blocking::{Awaited, IS_PROXIED, IS_WAITING, POP, PROBE};
use crate::commands::connection::WATCH;
use crate::commands::receipts::{self, ReceiptId};
use crate::commands::settings::POP_REDELIVERY;
use crate::commands::streams;
use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::protocol::Flow;
use crate::connection::socket::ClientSocket;
use crate::dispatch::request::{Action, Request};
use crate::forward::forwarder::Route;
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::WRITE;
use crate::keyspace::command::{Call, Command};
use crate::keyspace::snapshot::SnapshotView;
use crate::keyspace::txn::{Stop, Txn};
use crate::protocols::resp::blocking::confirmations::{Confirmations, POLL_TIMEOUTS, Poll, ask_leader};
use crate::protocols::resp::blocking::removals::PendingRemovals;
use crate::protocols::resp::blocking::sleep::{Unblocker, has_refused_reply};
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::parse::request_of;
use crate::protocols::resp::revocation::RevocationCheck;
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::runtime::notices::Throttle;
use crate::service::fault::Fault;
use crate::service::limits::AWAITED_KEYS_MAX;
use crate::service::limits::READ_STEP_BYTES;
use crate::service::pubsub::Subscriptions;
use crate::service::replies::format::ReplySummary;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::replies::slots::Wait;
use crate::storage::files::reserved::database_key;
use crate::storage::files::value_type::ValueType;
use crate::watch::wait_queues::QueueKind;
use crate::watch::waiters::Ticket;
use apexkv_client::protocol::Status;
use std::sync::Arc;
use std::time::{Duration, Instant};

const LAGGING: &str =
    "this node is too far behind the leader to tell the last id of a stream; try again, or ask another node";

static SKIPPED_REDELIVERY: Throttle = Throttle::new(Duration::from_secs(24 * 3_600));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The client has its reply.
    Answered,
    /// The command would wait.
    Nothing,
    /// The command would take something.
    Ready,
    /// The attempt must be repeated.
    Failed,
}

/// A blocking command outside MULTI.
pub(crate) struct BlockingCall {
    pub(crate) call: Call<'static>,
    pub(crate) awaited: Awaited,
}

impl BlockingCall {
    /// Returns the awaited keys as they are stored.
    pub(super) fn stored_keys(&self) -> impl Iterator<Item = Box<[u8]>> {
        let args = &self.call.args;
        self.awaited.keys.clone().map(move |at| database_key(args.database, &args[at]).into())
    }

    pub(super) fn queue_kind(&self) -> QueueKind {
        match self.awaited.group_at {
            Some(at) => QueueKind::Group(Arc::from(&self.call.args[at])),
            None if self.call.command.has(WRITE) => QueueKind::Pop(self.awaited.value_type),
            None => QueueKind::Read,
        }
    }
}

/// What a blocking command needs of its connection's state.
pub(crate) struct RespSession<'a> {
    pub(crate) remote: &'a mut dyn Forwarding,
    /// The tag of its reply format.
    pub(crate) tag: u64,
    /// The timeout of each attempt.
    pub(crate) timeout_ms: u32,
    /// `None` unless the client is a subscriber.
    pub(crate) subscriptions: Option<&'a Subscriptions>,
    pub(crate) revocation: &'a mut RevocationCheck,
    pub(crate) unblocker: Arc<Unblocker>,
    pub(crate) removals: &'a PendingRemovals,
    pub(crate) confirmations: &'a Confirmations,
}

pub(crate) struct Attempts<'a> {
    pub(super) session: RespSession<'a>,
    pub(super) client: &'a mut ConnectedClient,
    pub(super) call: BlockingCall,
    /// Whether nil has become a correct reply.
    pub(super) is_waiting: bool,
    poll: Option<Poll>,
    /// The receipt of the item in the client's reply.
    receipt: Option<ReceiptId>,
}

impl<'a> Attempts<'a> {
    pub(crate) fn new(session: RespSession<'a>, client: &'a mut ConnectedClient, call: BlockingCall) -> Attempts<'a> {
        Attempts { session, client, call, is_waiting: false, poll: None, receipt: None }
    }

    pub(super) fn timeout(&self) -> Duration {
        Duration::from_millis(self.session.timeout_ms.into())
    }

    /// Returns how long the command may wait. A proxied command keeps its deadline from one attachment to the next.
    pub(super) fn start_timeout(&mut self) -> Option<Duration> {
        let timeout = self.call.awaited.timeout?;
        let Some(attachment) = &mut self.client.attachment else { return Some(timeout) };
        let now = self.client.host.node.shared.time.moment().deadline(0);
        if attachment.cursor.deadline > 0 {
            return Some(timeout.min(Duration::from_millis(attachment.cursor.deadline.saturating_sub(now))));
        }
        attachment.cursor.deadline = now.saturating_add(u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX));
        Some(timeout)
    }

    pub(super) fn is_revoked(&mut self) -> Result<bool, Closed> {
        self.session.revocation.is_revoked(self.client, self.session.remote, self.session.subscriptions)
    }

    /// Ends the command with a reply from this node.
    pub(super) fn reply(&mut self, reply: impl Into<Reply<'static>>) -> Flow {
        self.client.reply(encode::format(self.session.tag), reply);
        Flow::Continue
    }

    /// Ends the command before its first attempt.
    pub(super) fn refuse(&mut self, mut fault: Fault) -> Flow {
        if fault.lacks_leader() {
            fault = self.session.remote.without_leader(&Action::Call(self.call.call.clone()), self.client.node());
        }
        let refusal = self.client.refusal(self.session.remote, encode::format(self.session.tag), fault);
        self.reply(refusal)
    }

    /// Builds arguments in the command's database.
    fn args_of<'p>(&self, parts: impl IntoIterator<Item = &'p [u8], IntoIter: Clone>) -> Args<'static> {
        let mut args = request_of(parts);
        args.database = self.call.call.args.database;
        args
    }

    fn wrap(&self, command: &'static Command, receipt: &[u8]) -> Call<'static> {
        let args = &self.call.call.args;
        let waiting = if self.is_waiting { IS_WAITING } else { 0 };
        let proxied = if self.client.attachment.is_some() { IS_PROXIED } else { 0 };
        let options = [&[waiting | proxied], receipt].concat();
        let header = [command.name.as_bytes(), &args[self.call.awaited.keys.start], &options];
        Call { command, args: self.args_of(header.into_iter().chain(args.from(0))) }
    }

    /// The memory that [`Attempts::wrap`] takes.
    pub(super) fn copy_bytes(&self) -> usize {
        2 * self.call.call.args.working_memory()
    }

    /// Like [`Attempts::wrap`], but waits for the memory of the copy. Returns `None` if the client has hung up
    /// meanwhile, so that nothing is popped for it.
    fn wrap_with_grant(&self, command: &'static Command, receipt: &[u8]) -> Option<Call<'static>> {
        let _step = Step::begin();
        let bytes = self.copy_bytes();
        if step::try_cover(Claim::Read, bytes).is_err() {
            // A waiting command is not refused.
            step::cover_or_go_on(Claim::Read, bytes, LASTING_SHORTAGE);
            if self.client.pipeline.replies.has_hung_up() {
                return None;
            }
        }
        Some(self.wrap(command, receipt))
    }

    /// Runs a call on the leader, with its own timeout. `hidden` has bits of [`hide`]. The `ticket` passes the turn
    /// while the call is in flight.
    fn send(&mut self, call: Call<'_>, hidden: u64, ticket: Option<&Ticket<'_>>) -> Result<ReplySummary, Closed> {
        let request = Request {
            action: Action::Call(call),
            format: encode::format(self.session.tag | hidden),
            timeout_ms: self.session.timeout_ms,
        };
        let principal = self.client.session.caller.principal();
        // This also keeps a read from relying on the commit of an earlier write instead of ReadIndex.
        self.client.pipeline.begin(Some(Instant::now()));
        self.client.begin_call(self.session.remote, request, &principal)?;
        if let Some(ticket) = ticket
            && self.client.has_submitted_in_order()
        {
            ticket.pass_turn(|key_index| self.count_items(key_index));
        }
        self.client.finish_call(self.session.remote)
    }

    fn attempt(
        &mut self,
        command: &'static Command,
        receipt: Option<ReceiptId>,
        ticket: Option<&Ticket<'_>>,
    ) -> Result<Outcome, Closed> {
        let mut hidden = hide::INTERIM | hide::MISSING_RECEIPT;
        if self.is_waiting {
            hidden |= hide::OUTAGE;
        }
        if receipt.is_some() {
            hidden |= hide::UNKNOWN;
        }
        let Some(call) = self.wrap_with_grant(command, receipt.as_ref().map_or(&[], |id| id)) else {
            return Ok(Outcome::Failed);
        };
        Ok(match self.send(call, hidden, ticket)?.status {
            Status::NotFound => {
                self.is_waiting = true;
                Outcome::Nothing
            }
            Status::Conflict => Outcome::Ready,
            Status::NotLeader if self.is_waiting => Outcome::Failed,
            Status::Unknown if receipt.is_some() => Outcome::Failed,
            status => {
                self.receipt = if status == Status::Ok { receipt } else { None };
                Outcome::Answered
            }
        })
    }

    /// Runs the command as a linearizable read.
    pub(super) fn probe(&mut self) -> Result<Outcome, Closed> {
        self.attempt(&PROBE, None, None)
    }

    /// Runs the command. The outcome is never [`Outcome::Ready`].
    pub(super) fn run(&mut self, ticket: Option<&Ticket<'_>>) -> Result<Outcome, Closed> {
        if !self.may_pop() {
            return Ok(Outcome::Failed);
        }
        let Call { command, args } = &self.call.call;
        let values = self.client.node().attached.get().map(|attached| &attached.values);
        let is_wanted =
            receipts::covers(command) && POP_REDELIVERY.applied(values, &self.client.node().shared) == "yes";
        let redelivers = is_wanted && self.may_redeliver();
        if is_wanted && !redelivers && SKIPPED_REDELIVERY.allow().is_some() {
            log::warn!(
                target: "redelivery_skipped",
                "pop-redelivery does not apply to pops through `apexkv proxy`: a failover normally loses no item, \
                 but a full disk or a closed connection may; see docs/proxy.md#limits"
            );
        }
        let database = args.database;
        let receipt = redelivers.then(|| receipts::new_id(database));
        match self.attempt(if command.has(WRITE) { &POP } else { &PROBE }, receipt, ticket)? {
            // This node has yet to learn that redelivery is on.
            Outcome::Ready => self.attempt(&POP, Some(receipts::new_id(database)), ticket),
            outcome => Ok(outcome),
        }
    }

    fn may_redeliver(&self) -> bool {
        receipts::covers(self.call.call.command) && self.client.attachment.is_none()
    }

    /// False for a command with redelivery, until this node has caught up with a leader since its start. Before that it
    /// may not know that redelivery is on, and a leader of release 0.4.0 would pop without a receipt.
    pub(super) fn may_pop(&self) -> bool {
        let age = || self.client.node().attached.get().and_then(|attached| attached.values.time.age());
        !self.may_redeliver()
            || age().is_some_and(|age| age < u64::MAX)
            || matches!(self.client.host.route(), Route::Local(_))
    }

    /// Reads this node's own state, which may be stale. Returns `None` if it has none yet.
    fn read_locally<T>(&self, read: impl FnOnce(&mut Txn<'_>) -> T) -> Option<T> {
        let node = self.client.node();
        let _step = Step::begin();
        // A small read always gets its turn.
        step::cover(Claim::Read, READ_STEP_BYTES, Duration::MAX).ok()?;
        let access = self.client.session.caller.access();
        let mut view = SnapshotView::new(&node.attached.get()?.values, 0, node.level(), None);
        Some(read(&mut Txn::with_access(&mut view, &access, &node.shared).in_database(self.call.call.args.database)))
    }

    /// Whether the command would end, with a result or an error, if the leader's state were like this node's.
    pub(super) fn may_be_ready(&self) -> bool {
        let Some(probe) = self.wrap_with_grant(&PROBE, &[]) else { return false };
        self.read_locally(|txn| !matches!(probe.run(txn), Ok(Reply::Nil | Reply::NilArray))).unwrap_or(false)
    }

    /// Notes whether the command may do without a probe. Must precede [`Attempts::may_be_ready`], which checks the
    /// arguments and the permissions.
    pub(super) fn begin_poll(&mut self) {
        let Awaited { timeout, keys, value_type, .. } = &self.call.awaited;
        let node = self.client.node();
        // The probe of XREADGROUP tells the leader that the consumer lives.
        let is_pop = *value_type != ValueType::Stream && keys.len() <= AWAITED_KEYS_MAX;
        let is_short = timeout.is_some_and(|timeout| POLL_TIMEOUTS.contains(&timeout));
        // After writes, a drain must be able to answer nil at any time.
        let is_poll = is_pop && is_short && !self.client.follows_writes && node.attached.get().is_some();
        self.poll = is_poll.then(|| Poll { arrived: Instant::now(), users_version: node.users.version() });
    }

    /// Whether a command that has found nothing in this node's state may wait without a probe.
    pub(super) fn may_skip_probe(&mut self) -> bool {
        let Some(poll) = self.poll else { return false };
        match self.session.confirmations.around(poll, || ask_leader(&self.client.host)) {
            Some(confirmation) if poll.precedes(confirmation) => self.confirm_nil(),
            Some(_) => true,
            None => false,
        }
    }

    /// Tries to make nil a correct reply without a probe. Returns whether nil is correct.
    pub(super) fn confirm_nil(&mut self) -> bool {
        let host = &self.client.host;
        if !self.is_waiting
            && let Some(poll) = self.poll
            && let Some(confirmation) = self.session.confirmations.after(poll, || ask_leader(host))
            && let Some(attached) = host.node.attached.get()
        {
            let keys: Vec<Box<[u8]>> = self.call.stored_keys().collect();
            let keys: Vec<&[u8]> = keys.iter().map(|key| &**key).collect();
            let users_version = || host.node.users.version();
            self.is_waiting = poll.finds_nothing(confirmation, &attached.values.store, &keys, users_version);
        }
        self.is_waiting
    }

    /// Counts the items of the awaited key with this index, in this node's state. Returns 0 after any error.
    fn count_items(&self, key_index: usize) -> u64 {
        let BlockingCall { call, awaited } = &self.call;
        self.read_locally(|txn| awaited.count_items(txn, &call.args, key_index)).and_then(Result::ok).unwrap_or(0)
    }

    /// Replaces each `$` of an XREAD by the last id of its stream, read from this node's state once that is as recent
    /// as the leader's. Returns false if the client got an error instead.
    pub(super) fn resolve_last_ids(&mut self) -> Result<bool, Closed> {
        let BlockingCall { call: Call { command, args }, awaited } = &self.call;
        let count = awaited.keys.len();
        let is_open = |key: &usize| command.name == "xread" && args.get(key + count) == Some(b"$");
        let open: Vec<usize> = awaited.keys.clone().filter(is_open).collect();
        if open.is_empty() {
            return Ok(true);
        }
        let earlier =
            self.client.attachment.iter().flat_map(|attachment| attachment.cursor.last_ids.split_whitespace());
        let mut ids: Vec<String> = earlier.map(str::to_owned).collect();
        if ids.len() != open.len() {
            let Some(current) = self.read_last_ids(&open)? else { return Ok(false) };
            ids = current;
        }
        if let Some(attachment) = &mut self.client.attachment {
            attachment.cursor.last_ids = ids.join(" ");
        }
        let mut parts: Vec<&[u8]> = self.call.call.args.from(0).collect();
        for (key, id) in open.iter().zip(&ids) {
            parts[key + count] = id.as_bytes();
        }
        self.call.call.args = self.args_of(parts);
        Ok(true)
    }

    /// Returns the last ids of the streams at these positions, or `None` if the client got an error instead.
    fn read_last_ids(&mut self, keys: &[usize]) -> Result<Option<Vec<String>>, Closed> {
        let names = keys.iter().map(|key| &self.call.call.args[*key]);
        let watch = Call { command: &WATCH, args: self.args_of([&b"WATCH"[..]].into_iter().chain(names)) };
        let ReplySummary { status: Status::Conflict, index } = self.send(watch, hide::INTERIM, None)? else {
            return Ok(None);
        };
        let ids = if self.client.wait_until_applied(index, self.timeout()) {
            keys.iter().map(|key| self.last_id(&self.call.call.args[*key])).collect()
        } else {
            Err(Fault::overload(LAGGING))
        };
        match ids {
            Ok(ids) => Ok(Some(ids)),
            Err(fault) => {
                self.reply(fault);
                Ok(None)
            }
        }
    }

    fn last_id(&self, key: &[u8]) -> Result<String, Fault> {
        let began = Instant::now();
        let timeout = self.timeout();
        loop {
            match self.read_locally(|txn| streams::last_id(txn, key)) {
                Some(Ok(id)) => return Ok(id),
                Some(Err(Stop::Error(fault) | Stop::Abort(fault))) => return Err(fault),
                // The stream has changed between two lookups.
                Some(Err(Stop::KeyBusy(_))) if began.elapsed() < timeout => {}
                _ => return Err(Fault::overload(LAGGING)),
            }
        }
    }

    /// Removes the receipt of the client's item, if it has one, once the reply is written to the socket. It stays if
    /// the client has disconnected before it read the reply.
    pub(super) fn acknowledge(&mut self, socket: &ClientSocket) -> Result<(), Closed> {
        let Some(id) = self.receipt.take() else { return Ok(()) };
        self.client.pipeline.pause(Wait::Drained)?;
        // A drain holds replies back, and a client that has left can refuse only a reply that was sent.
        socket.flush_held_output();
        if has_refused_reply(socket) {
            return Err(Closed);
        }
        self.session.removals.remove(id, self.client, self.session.remote);
        Ok(())
    }
}
