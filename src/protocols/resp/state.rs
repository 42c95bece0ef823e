//! The state of one connection.

use crate::connection::client::{ConnectedClient, Host};
use crate::connection::protocol::{Activity, Context};
use crate::dispatch::request::{Action, Request};
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::multi::{Multi, QueuedCommand, WatchedKey};
use crate::keyspace::txn::Stop;
use crate::protocols::resp::blocking::attempt::BlockingCall;
use crate::protocols::resp::blocking::removals::PendingRemovals;
use crate::protocols::resp::blocking::sleep::Sleeper;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::legacy_relay::Remote;
use crate::protocols::resp::node::{ClientDetails, Registration, RespNode};
use crate::protocols::resp::revocation::RevocationCheck;
use crate::protocols::resp::sentinel::Sentinel;
use crate::protocols::resp::tracking::Tracking;
use crate::replica::permissions::Permissions;
use crate::runtime::memory::census::ListenerMark;
use crate::service::activity::monitors::Monitoring;
use crate::service::budgets::memory::Reservation;
use crate::service::cluster::node_view::{RedisPersona, SentinelPort};
use crate::service::fault::Fault;
use crate::service::limits::{QUEUE_BYTES_MIN, timeout_ms};
use crate::service::pubsub::{SubscriptionKind, Subscriptions};
use crate::service::replies::format::{ReplyFormat, ReplySummary};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::session::SharedState;
use crate::service::session::SocketAddresses;
use crate::service::users::caller::Principal;
use apexkv_client::protocol::Command as Metric;
use apexkv_client::user::Need;
use std::cell::OnceCell;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Commands that a node of release 0.1.0 has relayed time out this much earlier, so that the relaying node learns their
/// outcome.
const RELAY_MARGIN: Duration = Duration::from_millis(100);
/// The vector of queued commands grows by this part of its length. Doubling would waste a third of their budget.
const QUEUE_GROWTH_PART: usize = 8;
const QUEUE_GROWTH_MIN: usize = 8;
/// What the allocator adds to the bytes of a small command.
const ALLOCATION_OVERHEAD: usize = 16;

/// The settings of this protocol on one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct RespOptions {
    sentinel: Option<SentinelPort>,
    persona: RedisPersona,
    node: Arc<RespNode>,
}

impl RespOptions {
    pub(crate) fn new(sentinel: Option<SentinelPort>, persona: RedisPersona) -> RespOptions {
        RespOptions { sentinel, persona, node: Arc::default() }
    }

    /// Returns the Sentinel configuration if the connection is to the Sentinel port.
    pub(crate) fn sentinel_at(&self, addresses: Option<SocketAddresses>) -> Option<&SentinelPort> {
        self.sentinel
            .as_ref()
            .filter(|sentinel| addresses.is_some_and(|addresses| addresses.server.port() == sentinel.port))
    }

    pub(crate) fn removals(&self) -> Arc<PendingRemovals> {
        Arc::clone(&self.node.removals)
    }
}

pub(super) struct RespState {
    pub(super) id: u64,
    pub(super) node: Arc<RespNode>,
    /// `None` without a socket.
    pub(super) registration: Option<Registration>,
    /// The name of the command that was decoded last.
    pub(super) last_command: &'static str,
    pub(super) addresses: Option<SocketAddresses>,
    pub(super) persona: RedisPersona,
    /// The RESP version: 2 or 3.
    pub(super) version: u64,
    pub(super) database: u8,
    pub(super) name: String,
    pub(super) library_name: String,
    pub(super) library_version: String,
    /// The client is a node of release 0.1.0, which relays the commands of its own client.
    pub(super) is_relay: bool,
    /// The client is behind `apexkv proxy`.
    pub(super) is_proxied: bool,
    /// CLIENT MAINT_NOTIFICATIONS.
    pub(super) takes_moving: bool,
    pub(super) sentinel: Option<Sentinel>,
    pub(super) subscriptions: Option<Subscriptions>,
    pub(super) listener_mark: OnceCell<ListenerMark>,
    pub(super) monitoring: Option<Monitoring>,
    pub(super) tracking: Option<Tracking>,
    pub(super) reply_mode: ReplyMode,
    /// Whether the command that was decoded last gets no reply.
    pub(super) is_muted: bool,
    pub(super) transaction: MultiState,
    pub(super) remote: Remote,
    pub(super) revocation: RevocationCheck,
    pub(super) sleeper: Option<Sleeper>,
    pub(super) confirmed_read: Option<ConfirmedRead>,
    /// The remaining work for the command that was decoded last. If it is set, that command's provisional reply is
    /// discarded.
    pub(super) local: Option<LocalCommand>,
}

/// The leader's answer to a change of subscriptions. It holds for all commands that had arrived before the question.
#[derive(Clone, Copy)]
pub(super) struct ConfirmedRead {
    /// [`ReceiveBuffer::receives`](crate::connection::input::ReceiveBuffer::receives) at the time of the question.
    pub(super) receives: u64,
    pub(super) reply: ReplySummary,
}

/// The state of CLIENT REPLY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyMode {
    On,
    SkipNext,
    Off,
}

/// A command that changes the connection after its earlier commands were dispatched.
pub(super) enum LocalCommand {
    Login(Box<Login>),
    Monitor,
    Reset,
    /// Sends this reply, and closes the connection.
    Close(Reply<'static>),
    Relay(Relay),
    /// The rest of the connection has a proxy's frames.
    Proxy,
    Watch(Call<'static>),
    /// A request that selects this database if it succeeds.
    Select(Request<'static>, u8),
    Subscribe(Args<'static>),
    FlushScripts(Call<'static>),
    ConfigSet(Call<'static>),
    Block(Box<BlockingCall>),
    Wait(ReplicaWait),
}

impl LocalCommand {
    /// Whether a proxy must have all earlier replies before the command runs.
    pub(super) fn may_write_or_wait(&self) -> bool {
        !matches!(self, LocalCommand::Login(_) | LocalCommand::Watch(_) | LocalCommand::Subscribe(_))
    }

    pub(super) fn metric(&self) -> Metric {
        match self {
            LocalCommand::Login(_) => Metric::Auth,
            LocalCommand::Block(blocking) => blocking.call.command.metric,
            _ => Metric::Ping,
        }
    }
}

/// AUTH, or HELLO with AUTH.
pub(super) struct Login {
    pub(super) candidate: Arc<Principal>,
    /// The command names no user.
    pub(super) is_default: bool,
    /// The version, name and reply that apply if the secret is correct.
    pub(super) version: u64,
    pub(super) name: Option<String>,
    pub(super) reply: Reply<'static>,
}

/// WAIT or WAITAOF.
pub(super) struct ReplicaWait {
    pub(super) wanted: u64,
    /// How many followers a commit needs.
    pub(super) guaranteed: u64,
    pub(super) timeout: Duration,
    /// WAITAOF also reports that the writes are durable, which they are before their replies.
    pub(super) reports_durability: bool,
}

/// The greeting of a node that relays for a client.
pub(super) struct Relay {
    pub(super) version: u64,
    /// The user whose certificate the client has presented.
    pub(super) user: Option<String>,
    pub(super) is_exposed: bool,
}

/// The state of MULTI and WATCH.
#[derive(Default)]
pub(super) struct MultiState {
    pub(super) queue: Option<MultiQueue>,
    pub(super) watched: Vec<WatchedKey>,
    pub(super) watched_memory: Option<Reservation>,
    /// What the EXEC that was decoded last has to run.
    pub(super) executed: Option<Arc<Multi>>,
}

impl MultiState {
    /// Returns the error for a refused command. As in Redis, a command that could never run also makes EXEC fail.
    pub(super) fn refuse(&mut self, stop: Stop) -> Fault {
        if matches!(stop, Stop::Abort(_))
            && let Some(queue) = &mut self.queue
        {
            queue.commands = None;
            queue.memory.resize(0);
        }
        match stop {
            Stop::Error(fault) | Stop::Abort(fault) => fault,
            other => unreachable!("no command of a connection ends with {other:?}"),
        }
    }
}

/// The commands after MULTI.
pub(super) struct MultiQueue {
    /// `None` once a command was refused.
    pub(super) commands: Option<Vec<QueuedCommand>>,
    /// The SHA-1 of each script that the commands hold, so that each is charged once.
    pub(super) scripts: HashSet<String>,
    /// The database of the next command. It becomes the connection's if the transaction runs.
    pub(super) database: u8,
    pub(super) memory: Reservation,
}

impl MultiQueue {
    pub(super) fn push(&mut self, command: QueuedCommand) -> Result<Reply<'static>, Stop> {
        if let Some(commands) = &mut self.commands {
            let mut bytes = command.memory() + size_of::<QueuedCommand>() / QUEUE_GROWTH_PART + ALLOCATION_OVERHEAD;
            if let Some(script) = &command.args().script {
                let is_new = self.scripts.insert(script.sha.clone());
                if is_new {
                    bytes += script.text.len();
                }
            }
            let share = self.memory.share().limit();
            let bytes_max = QUEUE_BYTES_MIN.clamp(share / 2, share);
            if self.memory.bytes() + bytes > bytes_max {
                let mib = bytes_max >> 20;
                return Err(Stop::Abort(format!("a transaction has at most {mib} MiB on this node; split it").into()));
            }
            if !self.memory.try_grow(bytes) {
                return Err(Stop::Abort(Fault::overload(
                    "the memory for open transactions is exhausted; try again later",
                )));
            }
            if commands.len() == commands.capacity() {
                commands.reserve_exact(QUEUE_GROWTH_MIN.max(commands.len() / QUEUE_GROWTH_PART));
            }
            commands.push(command);
        }
        Ok(Reply::simple("QUEUED"))
    }
}

impl RespState {
    pub(super) fn new(id: u64, addresses: Option<SocketAddresses>, options: &RespOptions) -> RespState {
        RespState {
            id,
            node: Arc::clone(&options.node),
            registration: None,
            last_command: "NULL",
            addresses,
            persona: options.persona,
            version: 2,
            database: 0,
            name: String::new(),
            library_name: String::new(),
            library_version: String::new(),
            is_relay: false,
            is_proxied: false,
            takes_moving: false,
            sentinel: options.sentinel_at(addresses).cloned().map(Sentinel::new),
            subscriptions: None,
            listener_mark: OnceCell::new(),
            monitoring: None,
            tracking: None,
            reply_mode: ReplyMode::On,
            is_muted: false,
            transaction: MultiState::default(),
            remote: Remote::new(options.persona.is_cluster),
            revocation: RevocationCheck::default(),
            sleeper: None,
            confirmed_read: None,
            local: None,
        }
    }

    /// Sets the RESP version of later replies and messages.
    pub(super) fn set_version(&mut self, version: u64) {
        if version == self.version {
            return;
        }
        self.version = version;
        if let Some(subscriptions) = &self.subscriptions {
            subscriptions.set_format(encode::format(version));
        }
    }

    /// Shows the connection's state to CLIENT LIST and to the count of memory. Call it before the reply to a change.
    pub(super) fn publish(&self) {
        let Some(Registration { record, .. }) = &self.registration else { return };
        if self.only_listens() {
            self.listener_mark.get_or_init(ListenerMark::new);
        }
        let count_of = |kind| self.subscriptions.as_ref().map_or(0, |subscriptions| subscriptions.count_of(kind));
        record.session.replies.label.lock().name.clone_from(&self.name);
        let details = &mut *record.details.lock();
        details.name.clone_from(&self.name);
        details.is_monitor = self.monitoring.is_some();
        details.library_name.clone_from(&self.library_name);
        details.library_version.clone_from(&self.library_version);
        details.version = self.version;
        details.database = self.database;
        details.channels = count_of(SubscriptionKind::Channel);
        details.patterns = count_of(SubscriptionKind::Pattern);
        details.shard_channels = count_of(SubscriptionKind::ShardChannel);
        details.tracking = self.tracking.as_ref().map(Tracking::redirect_id);
        self.copy_activity(details);
    }

    /// Like [`RespState::publish`], for what any command changes. Called once for all the commands that arrived
    /// together, `at` this time.
    pub(super) fn publish_activity(&self, at: Option<Instant>, is_blocked: bool) {
        let Some(Registration { record, .. }) = &self.registration else { return };
        let details = &mut *record.details.lock();
        details.last_active = at;
        details.is_blocked = is_blocked;
        self.copy_activity(details);
    }

    fn copy_activity(&self, details: &mut ClientDetails) {
        details.last_command = self.last_command;
        details.queued = self
            .transaction
            .queue
            .as_ref()
            .map(|queue| (queue.commands.as_ref().map_or(0, Vec::len), queue.memory.bytes()));
    }

    /// Returns the database of the next command.
    pub(super) fn next_database(&self) -> u8 {
        self.transaction.queue.as_ref().map_or(self.database, |queue| queue.database)
    }

    pub(super) fn format(&self) -> ReplyFormat {
        encode::format(if self.is_muted { self.version | hide::ALL } else { self.version })
    }

    /// It also applies to the current command.
    pub(super) fn set_reply_mode(&mut self, mode: ReplyMode) {
        self.reply_mode = mode;
        self.is_muted = mode != ReplyMode::On;
    }

    pub(super) fn begin_command(&mut self) {
        self.is_muted = self.reply_mode != ReplyMode::On;
        if self.reply_mode == ReplyMode::SkipNext {
            self.reply_mode = ReplyMode::On;
        }
    }

    /// Tracks the command that was decoded last.
    pub(super) fn track(&mut self, action: &Action<'_>, context: &Context<'_>) {
        let Some(tracking) = &mut self.tracking else { return };
        let action = match &self.local {
            Some(LocalCommand::Select(request, _)) => &request.action,
            _ => action,
        };
        let may_await_invalidations = !self.remote.is_redis_py;
        tracking.announce_writes(action, may_await_invalidations);
        tracking.note(action, context);
        if self.transaction.queue.is_none() && self.last_command != "client" {
            tracking.end_exception();
        }
    }

    pub(super) fn timeout_ms(&self, shared: &SharedState) -> u32 {
        if self.is_relay {
            return timeout_ms(shared.limits.redis_timeout.saturating_sub(RELAY_MARGIN));
        }
        timeout_ms(shared.limits.redis_timeout)
    }

    pub(super) fn is_subscribed(&self) -> bool {
        self.subscriptions.as_ref().is_some_and(|subscriptions| subscriptions.count() > 0)
    }

    /// Whether the client is a RESP2 subscriber, which may send nothing but changes of subscriptions, and PING.
    pub(super) fn only_listens(&self) -> bool {
        self.version == 2 && self.is_subscribed()
    }

    pub(super) fn is_listening(&self) -> bool {
        self.is_subscribed() || self.monitoring.is_some()
    }

    pub(super) fn activity(&self) -> Activity {
        if self.transaction.queue.is_some() || !self.transaction.watched.is_empty() {
            Activity::Transaction
        } else if self.is_listening() {
            Activity::Listening
        } else {
            Activity::None
        }
    }

    /// Runs a command on the leader on behalf of a local request, and waits for its outcome.
    pub(super) fn call(
        &mut self,
        client: &mut ConnectedClient,
        call: Call<'_>,
        principal: &Arc<Principal>,
    ) -> Result<ReplySummary, Closed> {
        let request = Request {
            action: Action::Call(call),
            format: self.format(),
            timeout_ms: self.timeout_ms(&client.node().shared),
        };
        client.call(&mut self.remote, request, principal)
    }

    /// Clears all watches, and returns them.
    pub(super) fn unwatch(&mut self) -> Vec<WatchedKey> {
        self.transaction.watched_memory = None;
        std::mem::take(&mut self.transaction.watched)
    }

    /// Clears all watches without an EXEC.
    pub(super) fn discard_watches(&mut self) {
        if !self.unwatch().is_empty() {
            self.remote.discard_watches();
        }
    }
}

/// Validates a name that will appear in CLIENT LIST.
pub(super) fn printable(name: &[u8], what: &str) -> Result<String, Fault> {
    use crate::service::limits::CLIENT_NAME_BYTES_MAX;
    if name.len() > CLIENT_NAME_BYTES_MAX {
        return Err(format!("{what} have at most {CLIENT_NAME_BYTES_MAX} bytes").into());
    }
    let name = std::str::from_utf8(name).ok().filter(|name| name.bytes().all(|byte| byte.is_ascii_graphic()));
    name.map(str::to_owned)
        .ok_or_else(|| format!("{what} cannot contain spaces, newlines or special characters.").into())
}

/// Returns the client's permissions for a command that no leader checks. Fails if this node knows no user, but the
/// cluster may have some.
pub(super) fn local_permissions(context: &Context<'_>) -> Result<Permissions, Fault> {
    const UNCHECKED: &str = "NOAUTH this node cannot check logins: it has not caught up with a leader yet, or it lacks \
                             the --root-secret-file that the leader has";
    // In this order, because the users may arrive in between.
    let requires_login = context.host.map_or(Some(false), Host::requires_login);
    match (context.caller.permissions(), requires_login) {
        (Permissions::Open, Some(true)) => Err(Fault::coded(UNCHECKED)),
        // Libraries take NOAUTH for a wrong password, and do not try again.
        (Permissions::Open, None) => Err(Fault::NO_LEADER),
        (permissions, _) => Ok(permissions),
    }
}

/// Fails unless the client is an admin according to this node's state. For commands that concern only this node.
pub(super) fn require_admin(context: &Context<'_>) -> Result<(), Fault> {
    if local_permissions(context)?.include(Need::Admin) {
        Ok(())
    } else {
        Err(Fault::coded("NOPERM only admins may run this command"))
    }
}

#[cfg(test)]
mod tests;
