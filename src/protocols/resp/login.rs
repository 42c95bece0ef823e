//! The commands that set a client's identity: AUTH, HELLO, RESET, and the greeting of a relaying node.

use crate::commands::connection::{CHECK_LOGIN, login_without_users};
use crate::commands::errors::SYNTAX;
use crate::commands::numbers::parse_integer;
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::{Context, Flow};
use crate::dispatch::pipeline::Scope;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::info::VERSION;
use crate::protocols::resp::parse::request_of;
use crate::protocols::resp::state::{LocalCommand, Login, Relay, RespState, bad_subcommand, printable};
use crate::service::fault::Fault;
use crate::service::reply::Reply;
use crate::service::reply_queue::Closed;
use crate::service::users::caller::Principal;
use apexkv_client::protocol::Status;
use std::sync::Arc;

/// Returns the principal that this login would give, or `None` if the cluster has no users and the login has no effect.
fn candidate(state: &RespState, context: &Context<'_>, name: Option<&[u8]>, secret: &[u8]) -> Result<Option<Arc<Principal>>, Fault> {
    // A follower may not have applied the first user yet.
    let may_have_users = context.caller.must_log_in() || context.is_remote && state.transaction.queue.is_none();
    if !may_have_users || state.sentinel.is_some() {
        return login_without_users(name).map(|()| None);
    }
    let name = name.map_or("default".into(), |name| String::from_utf8_lossy(&name[..name.len().min(128)]));
    Ok(Some(context.caller.candidate(&name, secret)?))
}

pub(super) fn auth(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    if state.transaction.queue.is_some() && context.caller.must_log_in() {
        return Err("AUTH is not possible in a transaction".into());
    }
    let (name, secret) = match args.len() {
        2 => (None, &args[1]),
        3 => (Some(&args[1]), &args[2]),
        _ => return Err(SYNTAX.into()),
    };
    let login = |candidate| Login { candidate, is_default: name.is_none(), version: state.version, name: None, reply: Reply::OK };
    state.local = candidate(state, context, name, secret)?.map(|candidate| LocalCommand::Login(Box::new(login(candidate))));
    Ok(Reply::OK)
}

pub(super) fn hello(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    // The protocol version would change in the middle of the transaction's reply.
    if state.transaction.queue.is_some() {
        return Err("HELLO is not possible in a transaction".into());
    }
    let version = match args.get(1).map(parse_integer) {
        None => state.version,
        Some(None) => return Err("Protocol version is not an integer or out of range".into()),
        Some(Some(version @ 2..=3)) => version as u64,
        Some(Some(_)) => return Err(Fault::coded("NOPROTO unsupported protocol version").into()),
    };
    let (mut at, mut name, mut principal) = (2, None, None);
    while at < args.len() {
        match (&*args.option(at), args.len() - at) {
            ("AUTH", 3..) => (principal, at) = (candidate(state, context, Some(&args[at + 1]), &args[at + 2])?, at + 3),
            ("SETNAME", 2..) => (name, at) = (Some(printable(&args[at + 1], "Client names")?), at + 2),
            _ => return Err(format!("Syntax error in HELLO option '{}'", args.text(at)).into()),
        }
    }
    let role = state.sentinel.is_none().then(|| if state.is_always_master || context.cluster.facts().leads { "master" } else { "replica" });
    let facts = [
        ("server", Some(Reply::bytes("redis"))),
        ("version", Some(Reply::bytes(VERSION))),
        ("proto", Some(Reply::Int(version as i64))),
        ("id", Some(Reply::Int(state.id as i64))),
        ("mode", Some(Reply::bytes(if state.sentinel.is_some() { "sentinel" } else { "standalone" }))),
        ("role", role.map(Reply::bytes)),
        ("modules", Some(Reply::Array(Vec::new()))),
    ];
    let reply = Reply::Map(facts.into_iter().filter_map(|(name, fact)| Some((Reply::bytes(name), fact?))).collect());
    if let Some(candidate) = principal {
        state.local = Some(LocalCommand::Login(Box::new(Login { candidate, is_default: false, version, name, reply })));
        return Ok(Reply::Silent);
    }
    state.set_version(version);
    state.name = name.unwrap_or(std::mem::take(&mut state.name));
    Ok(reply)
}

/// Completes a login. The leader verifies the secret, and this node counts the failures. A failed login changes nothing.
pub(super) fn finish(state: &mut RespState, client: &mut ConnectedClient, login: Login) -> Result<Flow, Closed> {
    let (caller, is_remote) = (Arc::clone(&client.session.caller), client.is_remote());
    if is_remote || !caller.try_log_in(&login.candidate) {
        let name = login.candidate.identity.name().filter(|_| !login.is_default);
        let check = Call { command: &CHECK_LOGIN, args: request_of([&b"AUTH"[..]].into_iter().chain(name.map(str::as_bytes))) };
        let status = state.call(client, check, &login.candidate)?.status;
        if status != Status::Ok {
            let is_wrong = status == Status::Denied || !is_remote;
            return Ok(if is_wrong && !caller.fail_login() { Flow::Close } else { Flow::Continue });
        }
        caller.log_in(login.candidate);
    }
    state.set_version(login.version);
    state.name = login.name.unwrap_or(std::mem::take(&mut state.name));
    state.publish();
    client.reply(state.format(), login.reply);
    Ok(Flow::Continue)
}

pub(super) fn reset(state: &mut RespState, _: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    (state.version, state.name, state.transaction.queue, state.local) = (2, String::new(), None, Some(LocalCommand::Reset));
    state.database = 0;
    state.discard_watches();
    Ok(Reply::Silent)
}

pub(super) fn run_reset(state: &mut RespState, client: &mut ConnectedClient) {
    client.session.caller.log_out();
    state.subscriptions = None;
    state.publish();
    client.reply(state.format(), Reply::simple("RESET"));
}

/// The greeting of a relaying node. It is sent once, as the first command; a second one comes from that node's client, and is refused.
///
/// * `APEXKV RELAY 3`: the client uses RESP3.
/// * `APEXKV RELAY 3 NAME`: the client has presented the certificate of this user.
/// * `APEXKV RELAY-OPEN 3`: the client's connection is unencrypted, so its secrets must be refused.
pub(super) fn relay(state: &mut RespState, _: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), parse_integer(&args[2])) {
        (how @ ("RELAY" | "RELAY-OPEN"), Some(version @ 2..=3))
            if !state.is_relay && state.transaction.queue.is_none() && args.len() <= 4 =>
        {
            let user = args.get(3).map(|_| args.text(3).into_owned());
            state.local = Some(LocalCommand::Relay(Relay { version: version as u64, user, is_exposed: how == "RELAY-OPEN" }));
            Ok(Reply::Silent)
        }
        _ => Err(bad_subcommand(args, &[])),
    }
}

pub(super) fn run_relay(state: &mut RespState, client: &mut ConnectedClient, relay: &Relay) {
    let caller = &client.session.caller;
    if relay.user.as_ref().is_some_and(|user| !caller.act_for(user)) {
        return client.reply(state.format(), Fault::from("only a node speaks for other clients: it shows its certificate"));
    }
    if relay.is_exposed {
        caller.expose();
    }
    // Never relay again: two nodes that take each other for the leader would pass commands back and forth forever.
    client.pipeline.scope = Scope::Forwarded(0);
    (state.is_relay, state.version) = (true, relay.version);
    client.reply(state.format(), Reply::OK);
}
