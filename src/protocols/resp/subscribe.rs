//! SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE and their ends. A client that has the reply to a subscription misses no later
//! message, and no message overtakes that reply.

use crate::commands::connection::SUBSCRIPTION_START;
use crate::connection::client::ConnectedClient;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::{Context, Flow};
use crate::dispatch::pipeline::Scope;
use crate::dispatch::request::{Action, Request};
use crate::forward::forwarder::Route;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::encode::{self, hide};
use crate::protocols::resp::legacy_relay::ONLY_DATABASE_0;
use crate::protocols::resp::parse::request_of;
use crate::protocols::resp::sentinel::Sentinel;
use crate::protocols::resp::state::{ConfirmedRead, LocalCommand, RespState};
use crate::replica::event::Slot as SlotId;
use crate::runtime::grants::account::LASTING_SHORTAGE;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::service::budgets::memory::Share;
use crate::service::fault::Fault;
use crate::service::limits::{SENTINEL_SESSION_BYTES, timeout_ms};
use crate::service::pubsub::{MessagePath, StreamPosition, Subscriber, SubscriptionKind, Subscriptions};
use crate::service::replies::format::{Encoded, ReplyFormat, ReplySummary};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use apexkv_client::protocol::Status;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The pause before a busy leader is asked again.
const RETRY_PAUSE: Duration = Duration::from_millis(5);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(2);
/// Each name is stored, announced and confirmed.
const NAME_COPIES: usize = 4;

const NO_ROOT_SECRET: &str =
    "NOAUTH the leader requires a login, which this node cannot check; start it with --root-secret-file";

/// Restricts the commands of a RESP2 subscriber, which could not tell other replies from messages.
pub(super) fn check_allowed(state: &RespState, command: &str) -> Result<(), Fault> {
    let is_allowed = || command.ends_with("subscribe") || matches!(command, "ping" | "quit" | "reset");
    if !state.only_listens() || is_allowed() {
        return Ok(());
    }
    Err(format!(
        "Can't execute '{command}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this \
         context"
    )
    .into())
}

pub(super) fn command(state: &mut RespState, _: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    if state.transaction.queue.is_some() {
        return Err("a transaction cannot change subscriptions".into());
    }
    state.local = Some(LocalCommand::Subscribe(args.to_static()));
    Ok(Reply::Silent)
}

/// Builds one confirmation per name, with the number of subscriptions after it.
fn confirmations<'a>(
    format: ReplyFormat,
    command: &str,
    names: impl Iterator<Item = (Option<&'a [u8]>, usize)>,
) -> Reply<'static> {
    let mut all = Encoded::default();
    for (name, count) in names {
        all.push(
            format,
            &Reply::Push(vec![Reply::bytes(command), name.map_or(Reply::Nil, Reply::bytes), Reply::count(count)]),
        );
    }
    Reply::Encoded(all.bytes)
}

/// `command` is in lower case.
pub(super) fn kind_of(command: &str) -> SubscriptionKind {
    match command {
        "psubscribe" | "punsubscribe" => SubscriptionKind::Pattern,
        "ssubscribe" | "sunsubscribe" => SubscriptionKind::ShardChannel,
        _ => SubscriptionKind::Channel,
    }
}

/// Waits until the current step may copy the names.
fn cover_names(client: &ConnectedClient, args: &Args<'_>) -> Result<(), Fault> {
    Ok(step::cover(Claim::Request, NAME_COPIES * args.working_memory(), client.node().shared.limits.longer_timeout())?)
}

pub(super) fn run(
    state: &mut RespState,
    client: &mut ConnectedClient,
    input: &mut ReceiveBuffer,
    args: &Args<'_>,
) -> Result<Flow, Closed> {
    let command = args.text(0).to_lowercase();
    // As in Redis, CLIENT REPLY mutes neither messages nor confirmations.
    let format = encode::format(state.version);
    let kind = kind_of(&command);
    client.pipeline.wait_for_replies()?;
    if command.ends_with("unsubscribe") {
        await_published(state, client, input)?;
    }
    let _step = Step::begin();
    if let Err(fault) = cover_names(client, args) {
        client.reply(format, fault);
        return Ok(Flow::Continue);
    }
    let names: Vec<Box<[u8]>> = args.from(1).map(Box::from).collect();
    if command.ends_with("unsubscribe") {
        let reply = unsubscribe(state.subscriptions.as_mut(), kind, names, format, &command);
        let slot = client.session.replies.reserve_slot();
        confirm(state, client, slot, &reply);
        return Ok(Flow::Continue);
    }
    let timeout = Duration::from_millis(state.timeout_ms(&client.node().shared).into());
    let mut start = StreamPosition::default();
    if let Some(sentinel) = &mut state.sentinel {
        sentinel.publish_events(client.node().outlet.cluster.as_ref());
    } else {
        let is_relayed = client.pipeline.scope != Scope::Forwardable;
        let route = if is_relayed { client.host.route() } else { client.wait_for_route(timeout) };
        match route {
            Route::Local(_) => {}
            Route::Link(..) if !is_relayed => {}
            // A RESP3 subscriber's commands would run in database 0.
            Route::Relay if !is_relayed && state.database > 0 => {
                client.reply(format, Fault::failed(ONLY_DATABASE_0));
                return Ok(Flow::Close);
            }
            Route::Relay if !is_relayed && !state.is_subscribed() => {
                return state.remote.tunnel(client, input, args.wire(), format, &state.transaction.watched);
            }
            _ => return Ok(close_without_leader(state, client, format)),
        }
        match find_start(state, client, input)? {
            Some(found) => start = found,
            None => return Ok(close_without_leader(state, client, format)),
        }
        // Check permissions only after this node has the leader's users. They are checked again for each message.
        if !client.sync_subscriptions(None, timeout) {
            return Ok(close_without_leader(state, client, format));
        }
        if let Err(fault) = check_permissions(client, kind, &names) {
            client.reply(format, fault);
            return Ok(Flow::Continue);
        }
    }
    // Each wait for the leader ends the grant.
    if let Err(fault) = cover_names(client, args) {
        client.reply(format, fault);
        return Ok(Flow::Continue);
    }
    let subscriptions = state.subscriptions.get_or_insert_with(|| new_subscriptions(client, state.sentinel.as_ref()));
    // Messages wait for this slot.
    let slot = client.session.replies.reserve_slot();
    let (reply, flow) = match subscriptions.add(kind, &names, format, start) {
        Err(fault) => (fault.into(), Flow::Continue),
        Ok(_) if state.sentinel.is_none() && !client.sync_subscriptions(Some(subscriptions), timeout) => {
            (client.refusal(&state.remote, format, Fault::NO_LEADER).into(), Flow::Close)
        }
        // The subscribers were closed for that switch before this one was among them.
        Ok(_) if state.sentinel.is_none() && client.node().message_path() > start.path => (Reply::Silent, Flow::Close),
        Ok(counts) => {
            // Ignore errors: the subscriptions exist.
            let _ = step::cover(Claim::Read, NAME_COPIES * args.working_memory(), LASTING_SHORTAGE);
            (confirmations(format, &command, names.iter().map(|name| Some(&**name)).zip(counts)), Flow::Continue)
        }
    };
    confirm(state, client, slot, &reply);
    Ok(flow)
}

/// Precedes the end of a subscription: waits until the messages of all answered PUBLISH commands are queued. Without a
/// leader, or after [`DELIVERY_TIMEOUT`], it goes on.
pub(super) fn await_published(
    state: &mut RespState,
    client: &mut ConnectedClient,
    input: &ReceiveBuffer,
) -> Result<(), Closed> {
    let node = Arc::clone(&client.host.node);
    let is_subscribed = state.is_subscribed() && state.sentinel.is_none();
    let Some(attached) = node.attached.get().filter(|attached| is_subscribed && !attached.is_embedded) else {
        return Ok(());
    };
    let deadline = Instant::now() + DELIVERY_TIMEOUT;
    let mut index = attached.values.store.applied();
    let mut events_term = None;
    // A silent leader costs a pipeline one timeout.
    let has_failed_to_ask = last_answer(state, input).is_some_and(|reply| reply.status != Status::Ok);
    match client.host.route() {
        Route::Local(term) => events_term = state.subscriptions.as_ref().filter(|all| all.uses_feed()).map(|_| term),
        Route::Link(..) if !has_failed_to_ask => {
            let reply = ask_for_index(state, client, input, timeout_ms(DELIVERY_TIMEOUT))?;
            index = if reply.status == Status::Ok { reply.index } else { index };
        }
        _ => {}
    }
    let channels = &node.shared.channels;
    while channels.between_deliveries(events_term, || ()) < index && Instant::now() < deadline {
        channels.give_messenger_a_turn();
    }
    Ok(())
}

/// Returns the leader's last answer, unless commands may have arrived since the question.
fn last_answer(state: &RespState, input: &ReceiveBuffer) -> Option<ReplySummary> {
    state.confirmed_read.filter(|read| read.receives == input.receives()).map(|read| read.reply)
}

/// Asks the leader for its applied index, in a linearizable read that the commands of a pipeline share.
fn ask_for_index(
    state: &mut RespState,
    client: &mut ConnectedClient,
    input: &ReceiveBuffer,
    timeout_ms: u32,
) -> Result<ReplySummary, Closed> {
    if let Some(reply) = last_answer(state, input).filter(|reply| reply.status == Status::Ok) {
        return Ok(reply);
    }
    let principal = client.session.caller.principal();
    let call = Call { command: &SUBSCRIPTION_START, args: request_of([SUBSCRIPTION_START.name.as_bytes()]) };
    let request = Request { action: Action::Call(call), format: encode::format(state.version | hide::ALL), timeout_ms };
    client.pipeline.begin(Some(Instant::now()));
    let reply = client.call(&mut state.remote, request, &principal)?;
    state.confirmed_read = Some(ConfirmedRead { receives: input.receives(), reply });
    Ok(reply)
}

/// Sends the reply to a change of subscriptions. It counts as a message, because a client like Celery subscribes to
/// the results of all its tasks before it reads anything.
fn confirm(state: &RespState, client: &mut ConnectedClient, slot: SlotId, reply: &Reply<'_>) {
    state.publish();
    let mut encoded = Encoded::default();
    encoded.push(encode::format(state.version), reply);
    if state.subscriptions.is_some() && state.sentinel.is_none() {
        client.session.replies.fill_as_message(slot, encoded);
    } else {
        client.session.replies.with(|slots| slots.fill(slot, encoded));
    }
    client.pipeline.note_output();
}

/// Returns where a new subscription begins, or `None` on timeout. It takes a linearizable read: this node may lag, and
/// would then deliver old messages, or expect them on the wrong path.
fn find_start(
    state: &mut RespState,
    client: &mut ConnectedClient,
    input: &ReceiveBuffer,
) -> Result<Option<StreamPosition>, Closed> {
    let node = Arc::clone(&client.host.node);
    let Some(attached) = node.attached.get().filter(|attached| !attached.is_embedded) else {
        return Ok(Some(StreamPosition::default()));
    };
    let timeout_ms = state.timeout_ms(&node.shared);
    let deadline = Instant::now() + Duration::from_millis(timeout_ms.into());
    let index = loop {
        let reply = ask_for_index(state, client, input, timeout_ms)?;
        match reply.status {
            Status::Ok => break reply.index,
            // The feature level is too low, the leader is too old for the question, or the client is to be refused.
            Status::NotFound | Status::BadRequest | Status::Denied => return Ok(Some(StreamPosition::default())),
            Status::Busy if Instant::now() < deadline => std::thread::sleep(RETRY_PAUSE),
            _ => return Ok(None),
        }
    };
    if !client.wait_until_applied(index, deadline.saturating_duration_since(Instant::now())) {
        return Ok(None);
    }
    node.shared.channels.refresh(&attached.values);
    Ok(Some(StreamPosition { path: MessagePath::by_setting(&attached.values), index }))
}

fn check_permissions(client: &ConnectedClient, kind: SubscriptionKind, names: &[Box<[u8]>]) -> Result<(), Fault> {
    let caller = &client.session.caller;
    if !caller.must_log_in()
        && matches!(client.host.route(), Route::Link(link, _) if link.requires_login() == Some(true))
    {
        return Err(Fault::coded(NO_ROOT_SECRET));
    }
    let access = caller.access();
    let is_allowed = names.iter().all(|name| kind.is_permitted(name, &access));
    if is_allowed { Ok(()) } else { Err(Fault::FORBIDDEN_CHANNEL) }
}

/// Returns the empty subscriptions of a client. On the Sentinel port, they have channels and memory of their own,
/// and need no permissions.
pub(super) fn new_subscriptions(client: &ConnectedClient, sentinel: Option<&Sentinel>) -> Subscriptions {
    let node = client.node();
    let (channels, caller) = match sentinel {
        Some(sentinel) => (&sentinel.channels, None),
        None => (&node.shared.channels, Some(Arc::clone(&client.session.caller))),
    };
    let subscriber = Subscriber { replies: Arc::clone(&client.session.replies), caller };
    let memory = match sentinel {
        Some(_) => Share::new(SENTINEL_SESSION_BYTES, Arc::default()).reservation(),
        None => node.outlet.memory.session.reservation(),
    };
    Subscriptions::new(Arc::clone(channels), subscriber, memory)
}

/// Replies with an error and closes. Libraries resubscribe after a disconnect, but few do after an error.
fn close_without_leader(state: &RespState, client: &mut ConnectedClient, format: ReplyFormat) -> Flow {
    let refusal = client.refusal(&state.remote, format, Fault::NO_LEADER);
    client.reply(format, refusal);
    Flow::Close
}

/// Unsubscribes from `names`, or from all names of this kind if `names` is empty.
fn unsubscribe(
    subscriptions: Option<&mut Subscriptions>,
    kind: SubscriptionKind,
    mut names: Vec<Box<[u8]>>,
    format: ReplyFormat,
    command: &str,
) -> Reply<'static> {
    if names.is_empty()
        && let Some(subscriptions) = &subscriptions
    {
        names = subscriptions.names(kind);
    }
    if names.is_empty() {
        let count = subscriptions.map_or(0, |subscriptions| subscriptions.count_like(kind));
        return confirmations(format, command, std::iter::once((None, count)));
    }
    let mut counts = vec![0; names.len()];
    if let Some(subscriptions) = subscriptions {
        for (name, count) in names.iter().zip(&mut counts) {
            subscriptions.remove(kind, name);
            *count = subscriptions.count_like(kind);
        }
        subscriptions.wait_for_delivery();
    }
    confirmations(format, command, names.iter().map(|name| Some(&**name)).zip(counts))
}
