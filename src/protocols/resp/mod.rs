//! The Redis protocol (RESP). It is used by connections whose first byte is a line end or a printable character;
//! clients choose version 2 or 3 with HELLO. `docs/redis.md` lists the commands and the differences from Redis.
//!
//! Whenever there is no leader, the node helps workers to reconnect instead of exiting:
//!
//! * A Redis login is closed without a reply.
//! * redis-py gets `-LOADING NOLEADER`, unless a write of the same pipeline may have taken effect.
//!
//! | file | contents |
//! |---|---|
//! | `parse`, `encode` | parses requests; encodes replies |
//! | `state` | the state of a connection |
//! | `session` | the table of the commands that need no leader; the others are in `src/commands/` |
//! | `login`, `transaction`, `subscribe`, `info`, `config` | AUTH and HELLO; MULTI and WATCH; subscriptions; INFO and ROLE; CONFIG |
//! | `revocation` | closes a connection whose login no longer works |
//! | `select` | the database of a connection |
//! | `blocking/` | waiting in BLPOP and the like |
//! | `acl`, `client`, `command_table`, `monitor`, `slowlog` | ACL, CLIENT, COMMAND, MONITOR and SLOWLOG |
//! | `proxied/` | the connections of `apexkv proxy`, and how a leader resumes them |
//! | `own_tools` | APEXKV, for `apexkv-client` |
//! | `command_docs/` | COMMAND DOCS: the syntax and a summary of each command |
//! | `cluster`, `tracking/`, `wait` | CLUSTER and MOVED; client-side caching; WAIT and WAITAOF |
//! | `moving` | asks the clients of a draining node to change connections |
//! | `unknown` | the errors for unknown and unsupported commands |
//! | `node` | what the connections of a node share |
//! | `sentinel/` | the Sentinel port, which names the leader |
//! | `forwarded`, `legacy_relay/` | requests on a forwarding link; relaying to a leader of release 0.1.0 |

mod acl;
mod blocking;
mod client;
mod cluster;
mod command_docs;
mod command_table;
mod config;
mod encode;
mod forwarded;
mod info;
mod legacy_relay;
mod login;
mod monitor;
mod moving;
mod node;
mod own_tools;
mod parse;
pub(crate) mod proxied;
mod revocation;
mod select;
mod sentinel;
mod session;
mod session_memory;
mod slowlog;
mod state;
mod subscribe;
mod tracking;
mod transaction;
mod unknown;
mod wait;

use crate::commands::blocking::Awaited;
use crate::commands::{self, scripting};
use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::{Activity, Context, Decoded, FirstRequest, Flow, Protocol};
use crate::connection::socket::ClientSocket;
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::{Action, Request};
use crate::keyspace::args::Args;
use crate::keyspace::command::{Call, Command, flags, has_arity, wrong_arity};
use crate::keyspace::multi::QueuedCommand;
use crate::keyspace::txn::Stop;
use crate::protocols::resp::blocking::attempt::{Attempts, BlockingCall, RespSession};
use crate::protocols::resp::node::Registration;
use crate::protocols::resp::parse::{ParseProgress, Split, split};
use crate::protocols::resp::session::SessionCommand;
use crate::protocols::resp::state::{LocalCommand, RespState};
use crate::runtime::crash;
use crate::runtime::grants::step;
use crate::runtime::memory::Claim;
use crate::service::bans::RequestLabel;
use crate::service::fault::Fault;
use crate::service::limits::{LEVEL_2_ARGUMENTS_MAX, LONG_TIMEOUT_MS};
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::session::{ClientSession, SocketAddresses};
use crate::service::users::AWAITS_RECORDS;
use crate::storage::files::feature::Feature;
use apexkv_client::protocol::{Command as Metric, Status};
use apexkv_client::user::Need;
use std::sync::Arc;
use std::time::Duration;

pub(crate) use blocking::sweeper::start as start_redelivery;
pub(crate) use forwarded::decode as decode_forwarded;
pub(crate) use parse::begins_redis;
pub(crate) use state::RespOptions;

/// The last reply to an HTTP request. Closing the connection keeps web pages from writing keys.
const TO_BROWSERS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
    This port is for clients of ApexKV. The status page is on the admin port: port + 1000, usually 10001.\n";
const TOO_MANY_ARGUMENTS: &str =
    "so many arguments need feature level 3; split the request, or run `apexkv-client upgrade`";
/// How often a subscriber's thread checks whether the leader has changed.
const SUBSCRIBER_POLL: Duration = Duration::from_millis(500);
/// Enough for a pop from a thousand queues.
const POP_BYTES_MAX: usize = 64 << 10;

/// Whether these bytes begin with a whole request that takes an item, and waits if there is none.
pub(crate) fn begins_with_blocking_pop(bytes: &[u8]) -> bool {
    let start = &bytes[..bytes.len().min(POP_BYTES_MAX)];
    let Split::Args(args, _) = split(start, &mut ParseProgress::default(), POP_BYTES_MAX) else { return false };
    let Some(command) = commands::find(&args[0]) else { return false };
    let is_pop = command.has(flags::BLOCKS) && command.has(flags::WRITE);
    is_pop && has_arity(args.len(), command.arity) && Awaited::of(command, &args).is_some()
}

/// One connection.
pub(crate) struct Resp {
    progress: ParseProgress,
    state: RespState,
    /// The fingerprint of the session command that [`Protocol::run_local`] continues.
    local_fingerprint: Option<u64>,
}

impl Resp {
    /// Creates the state of a connection.
    pub(crate) fn new(id: u64, addresses: Option<SocketAddresses>, options: &RespOptions) -> Resp {
        Resp {
            progress: ParseProgress::default(),
            state: RespState::new(id, addresses, options),
            local_fingerprint: None,
        }
    }

    /// Creates the state of a connection that CLIENT LIST shows. Clients of the Sentinel port need no login, so they
    /// have no common list.
    pub(crate) fn connect(session: &ClientSession, options: &RespOptions) -> Resp {
        let mut resp = Resp::new(session.replies.id(), session.addresses, options);
        if resp.state.sentinel.is_some() {
            resp.state.node = Arc::default();
        }
        resp.state.registration = Some(Registration::new(&resp.state.node, session));
        resp.state.publish();
        resp
    }

    /// Handles a command that needs the leader.
    fn call<'a>(
        &mut self,
        command: &'static Command,
        args: Args<'a>,
        context: &Context<'_>,
    ) -> Result<Action<'a>, Stop> {
        if command.has(flags::NO_SCRIPT) && session::needs_no_libraries(&args, context) {
            return self.answer(&session::WITHOUT_LIBRARIES, &args, context);
        }
        self.state.last_command = command.name;
        self.check(command.name, command.arity, &args)?;
        self.note_arrival(&args, context);
        command.check_subcommand(&args).map_err(|_| unknown::bad_subcommand(&args))?;
        let mut call = Call { command, args };
        if command.has(flags::NO_SCRIPT) {
            // Unauthenticated clients must not fill the script cache.
            self.check_login(context)?;
            commands::resolve(&mut call, &context.shared.scripts).map_err(Stop::Abort)?;
        }
        if let Some(queue) = &mut self.state.transaction.queue {
            call.args.cover_copy(&context.shared.limits).map_err(Stop::Abort)?;
            return Ok(Action::Done(queue.push(QueuedCommand::Call(call.to_static()))?));
        }
        // Both keep copies of the keys.
        if command.has(flags::BLOCKS) || (self.state.tracking.is_some() && !command.has(flags::BLIND)) {
            step::cover(Claim::Request, 2 * call.args.working_memory(), context.shared.limits.longer_timeout())?;
        }
        if command.has(flags::BLOCKS)
            && let Some(awaited) = Awaited::of(command, &call.args)
        {
            self.state.local = Some(LocalCommand::Block(Box::new(BlockingCall { call: call.to_static(), awaited })));
            return Ok(Action::Done(Reply::Silent));
        }
        if command.has(flags::NO_SCRIPT) && scripting::is_flush(&call.args) {
            self.state.local = Some(LocalCommand::FlushScripts(call.to_static()));
        }
        Ok(Action::Call(call))
    }

    /// Handles a command that this node answers itself. After MULTI it still runs immediately, but its reply is queued
    /// until EXEC.
    fn answer<'a>(&mut self, row: &SessionCommand, args: &Args<'_>, context: &Context<'_>) -> Result<Action<'a>, Stop> {
        // EXEC and DISCARD end a transaction even if the user has lost all permissions.
        let ends_transaction = matches!(row.name, "exec" | "discard");
        let is_queueing = self.state.transaction.queue.is_some();
        self.state.last_command = row.name;
        self.check(row.name, row.arity, args)?;
        if self.state.sentinel.is_none() {
            self.note_arrival(args, context);
        }
        // The leader may accept the commands around these, which a refusal here would give another meaning.
        let is_left_to_leader = context.is_remote
            && matches!(row.name, "multi" | "exec" | "discard" | "watch" | "unwatch" | "select" | "ping")
            && context.users.awaits_records();
        if !(is_left_to_leader
            || row.has(session::NO_LOGIN)
            || self.state.sentinel.is_some()
            || is_queueing && ends_transaction)
        {
            self.check_login(context)?;
        }
        // WATCH asks by itself, because its refusal must make EXEC fail.
        if row.name != "watch" {
            session_memory::cover(row.name, args, &context.shared.limits).map_err(Stop::Abort)?;
        }
        let label = RequestLabel { permissions: &context.caller.permissions(), command: row.name };
        let fingerprint = || label.fingerprint(args.database, args.from(1));
        let mut run = || {
            crash::inject(args.get(1));
            (row.run)(&mut self.state, context, args)
        };
        // A refusal of MULTI, WATCH or SELECT would change the meaning of the commands after it. All clients need PING.
        let answer = if ends_transaction || matches!(row.name, "multi" | "watch" | "select" | "ping") {
            run()
        } else {
            context.shared.bans.guard(label, &fingerprint, run).map_err(Stop::Abort)?
        };
        // A proxy's opening must not be blamed for the requests that follow it.
        let continues = self.state.local.as_ref().is_some_and(|local| !matches!(local, LocalCommand::Proxy));
        self.local_fingerprint = continues.then(fingerprint);
        self.state.publish();
        let format = self.state.format();
        let queue = match &mut self.state.transaction.queue {
            Some(queue) if is_queueing && !row.has(session::NOT_QUEUED) => queue,
            _ => {
                let executed = self.state.transaction.executed.take();
                let reply = answer?;
                return Ok(executed.map_or(Action::Done(reply), Action::Multi));
            }
        };
        let reply = match answer {
            Err(Stop::Error(fault)) => fault.into(),
            other => other?,
        };
        Ok(Action::Done(queue.push(QueuedCommand::Answered(args.to_static(), format.to_bytes(&reply)))?))
    }

    /// Counts the command that was decoded last, and shows it to the monitors.
    fn note_arrival(&self, args: &Args<'_>, Context { shared, caller, .. }: &Context<'_>) {
        shared.command_stats.count_call(self.state.last_command);
        if shared.monitors.has_any() && !caller.is_unauthenticated() {
            monitor::show(&self.state, args, shared);
        }
    }

    fn check(&self, name: &str, arity: isize, args: &Args<'_>) -> Result<(), Stop> {
        if !has_arity(args.len(), arity) {
            return Err(Stop::Abort(wrong_arity(name)));
        }
        Ok(subscribe::check_allowed(&self.state, name)?)
    }

    /// A failure aborts an open transaction, which would otherwise run without this command if the user is enabled
    /// again before EXEC.
    fn check_login(&self, context: &Context<'_>) -> Result<(), Stop> {
        let is_wrongly_open = context.users.is_wrongly_open();
        // A follower may not have applied the user's record yet.
        let lacks = if context.is_remote {
            context.caller.is_unauthenticated()
                || (is_wrongly_open && context.caller.principal().identity.name().is_none())
        } else {
            !context.caller.permissions().include(Need::User) || is_wrongly_open
        };
        if lacks && context.users.awaits_records() {
            return Err(Stop::Abort(Fault::overload(AWAITS_RECORDS)));
        }
        if lacks { Err(Stop::Abort(Fault::UNAUTHENTICATED)) } else { Ok(()) }
    }

    fn run_local_command(&mut self, client: &mut ConnectedClient, input: &mut ReceiveBuffer) -> Result<Flow, Closed> {
        let state = &mut self.state;
        match state.local.take().expect("a local request was decoded") {
            LocalCommand::Login(login) => return login::finish(state, client, *login),
            LocalCommand::Subscribe(args) => return subscribe::run(state, client, input, &args),
            LocalCommand::Block(call) => {
                state.publish_activity(client.pipeline.last_progress(), true);
                let timeout_ms = state.timeout_ms(&client.node().shared);
                let is_subscribed = state.is_subscribed();
                let unblocker = state
                    .registration
                    .as_ref()
                    .map_or_else(Arc::default, |listed| Arc::clone(&listed.record.unblocker));
                let session = RespSession {
                    tag: state.format().tag,
                    remote: &mut state.remote,
                    timeout_ms,
                    subscriptions: state.subscriptions.as_ref().filter(|_| is_subscribed),
                    revocation: &mut state.revocation,
                    unblocker,
                    removals: &state.node.removals,
                    confirmations: &state.node.confirmations,
                };
                return blocking::run(Attempts::new(session, client, *call), &mut state.sleeper, input);
            }
            LocalCommand::Wait(wait) => wait::run(state, client, input, &wait)?,
            LocalCommand::Watch(call) => transaction::run_watch(state, client, call)?,
            LocalCommand::ConfigSet(call) => config::run_set(state, client, call)?,
            LocalCommand::Select(request, database) => select::run(state, client, request, database)?,
            LocalCommand::Close(reply) => {
                client.reply(state.format(), reply);
                return Ok(Flow::Close);
            }
            LocalCommand::Proxy => return proxied::serve(self, client, input),
            LocalCommand::Monitor => monitor::run(state, client)?,
            LocalCommand::Reset => {
                subscribe::await_published(state, client, input)?;
                login::run_reset(state, client);
            }
            LocalCommand::Relay(relay) => login::run_relay(state, client, &relay),
            LocalCommand::FlushScripts(call) => {
                let principal = client.session.caller.principal();
                if state.call(client, call, &principal)?.status == Status::Ok
                    && principal.access().confinement().is_none()
                {
                    client.node().shared.scripts.clear();
                }
            }
        }
        Ok(Flow::Continue)
    }
}

impl Protocol for Resp {
    fn decode<'a>(&mut self, input: &'a [u8], context: &Context<'_>) -> Decoded<'a> {
        let (mut args, bytes) = match split(input, &mut self.progress, context.shared.limits.value_bytes_max as usize) {
            Split::Args(args, bytes) => (args, bytes),
            Split::Nothing(bytes) => return Decoded::Skip(bytes),
            Split::Incomplete(bytes) => return Decoded::Incomplete { bytes, is_oversized: false },
            Split::Fault(reason) => {
                context.metrics.requests_refused.increment();
                return Decoded::Last(self.state.format(), Fault::from(format!("Protocol error: {reason}")).into(), 0);
            }
        };
        self.state.begin_command();
        args.database = self.state.next_database();
        let command = if self.state.sentinel.is_none() { commands::find(&args[0]) } else { None };
        if command.is_none_or(|command| !has_arity(args.len(), command.arity)) && is_browser(&args) {
            return Decoded::Last(self.state.format(), Reply::Encoded(TO_BROWSERS.to_vec()), bytes);
        }
        let action = match command {
            _ if args.len() > LEVEL_2_ARGUMENTS_MAX && !Feature::LargeEntries.is_available_at(context.level) => {
                Err(Stop::Abort(TOO_MANY_ARGUMENTS.into()))
            }
            Some(command) => {
                // The command may publish.
                self.state.confirmed_read = None;
                self.call(command, args, context)
            }
            None => match session::find(&args[0], self.state.sentinel.is_some()) {
                Some(row) if row.name == "quit" => return Decoded::Last(self.state.format(), Reply::OK, bytes),
                Some(row) => self.answer(row, &args, context),
                None => {
                    self.state.last_command = "NULL";
                    Err(Stop::Abort(unknown::unknown_command(&args)))
                }
            },
        };
        let action = match action {
            Ok(action) => {
                if matches!(action, Action::Done(_)) {
                    context.metrics.count_request(self.state.local.as_ref().map_or(Metric::Ping, LocalCommand::metric));
                }
                action
            }
            Err(stop) => {
                context.metrics.requests_refused.increment();
                Action::Done(self.state.transaction.refuse(stop).into())
            }
        };
        self.state.track(&action, context);
        if self.state.local.is_some() {
            return Decoded::Local(bytes);
        }
        let mut request = Request { action, format: self.state.format(), timeout_ms: LONG_TIMEOUT_MS };
        if !request.has(flags::LONG) {
            request.timeout_ms = self.state.timeout_ms(context.shared);
        }
        Decoded::Request(request, bytes)
    }

    fn run_local(&mut self, client: &mut ConnectedClient, input: &mut ReceiveBuffer) -> Result<Flow, Closed> {
        match self.local_fingerprint.take() {
            Some(fingerprint) => crash::blaming(&|| fingerprint, || self.run_local_command(client, input)),
            None => self.run_local_command(client, input),
        }
    }

    fn before_requests(&mut self, client: &mut ConnectedClient) {
        if let Some(tracking) = &self.state.tracking {
            tracking.before_requests(client);
        }
    }

    fn after_requests(&mut self, client: &mut ConnectedClient) -> Result<(), Closed> {
        match (&mut self.state.tracking, &self.state.local) {
            // A transaction with SELECT has yet to run.
            (None, _) | (_, Some(LocalCommand::Select(..))) => Ok(()),
            (Some(tracking), _) => tracking.after_requests(client, &mut self.state.remote),
        }
    }

    fn format_of(&self, _: &[u8]) -> ReplyFormat {
        self.state.format()
    }

    fn peek_first(&self, input: &[u8]) -> FirstRequest {
        login::peek_first(input)
    }

    fn no_slot(&self, _: usize) -> Fault {
        "max number of clients reached".into()
    }

    fn scope(&self) -> Scope {
        Scope::Forwardable
    }

    fn forwarding(&mut self) -> &mut dyn Forwarding {
        &mut self.state.remote
    }

    fn activity(&self) -> Activity {
        self.state.activity()
    }

    fn is_revoked(&mut self, client: &mut ConnectedClient) -> Result<bool, Closed> {
        let RespState { sentinel: None, revocation, remote, subscriptions, .. } = &mut self.state else {
            return Ok(false);
        };
        revocation.is_revoked(client, remote, subscriptions.as_ref())
    }

    fn ask_to_move(&mut self, client: &mut ConnectedClient) -> Result<bool, Closed> {
        moving::push(&mut self.state, client)
    }

    fn poll_interval(&self) -> Option<Duration> {
        self.state.is_listening().then_some(SUBSCRIBER_POLL)
    }

    fn poll(&mut self, client: &ConnectedClient) {
        match &mut self.state.sentinel {
            Some(sentinel) => sentinel.publish_events(client.node().outlet.cluster.as_ref()),
            None => client.node().shared.channels.follow(client.host.leader()),
        }
    }

    fn wait_for_input(
        &mut self,
        client: &ConnectedClient,
        _: &ClientSocket,
        _: Option<Duration>,
    ) -> Result<bool, Closed> {
        self.state.publish_activity(client.pipeline.last_progress(), false);
        Ok(true)
    }

    fn shrink(&mut self) {
        self.state.remote.shrink();
        self.state.sleeper = None;
    }

    fn trailer(&self) -> &'static [u8] {
        if self.state.is_relay && !self.state.is_subscribed() { legacy_relay::CLOSED_TRAILER } else { &[] }
    }
}

impl proxied::RespProtocol for Resp {
    fn state(&mut self) -> &mut RespState {
        &mut self.state
    }
}

impl Drop for Resp {
    fn drop(&mut self) {
        if let Some(tracking) = self.state.tracking.take() {
            tracking.disconnect();
        }
    }
}

fn is_browser(args: &Args<'_>) -> bool {
    args.is(0, "POST") || args.is(0, "Host:") || args.is(0, "GET") && args[args.len() - 1].starts_with(b"HTTP/")
}
