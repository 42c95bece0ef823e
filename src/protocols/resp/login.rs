//! The commands that set a client's identity: AUTH, HELLO, RESET, and the greeting of a relaying node.

use crate::commands::connection::{CHECK_LOGIN, login_without_users};
use crate::commands::errors::SYNTAX;
use crate::commands::numbers::parse_integer;
use crate::connection::client::ConnectedClient;
use crate::connection::protocol::{Context, FirstRequest, Flow};
use crate::dispatch::pipeline::Scope;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::Call;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::info::redis_version;
use crate::protocols::resp::parse::{ParseProgress, Split, request_of, split};
use crate::protocols::resp::revocation::RevocationCheck;
use crate::protocols::resp::state::{LocalCommand, Login, Relay, ReplyMode, RespState, printable};
use crate::protocols::resp::unknown::bad_subcommand;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::users::caller::{LoginPath, Principal};
use crate::service::users::identity::DEFAULT;
use apexkv_client::protocol::Status;
use apexkv_client::user::SECRET_BYTES_MAX;
use std::sync::Arc;

/// Returns the principal that this login would give, or `None` if the cluster has no users and the login has no effect.
fn candidate(
    state: &RespState,
    context: &Context<'_>,
    name: Option<&[u8]>,
    secret: &[u8],
) -> Result<Option<Arc<Principal>>, Fault> {
    // A follower may not have applied the first user yet.
    let may_have_users = context.caller.must_log_in() || context.is_remote && state.transaction.queue.is_none();
    if !may_have_users || state.sentinel.is_some() {
        login_without_users(name)?;
        return Ok(None);
    }
    let name = name.map_or("default".into(), |name| String::from_utf8_lossy(&name[..name.len().min(128)]));
    Ok(Some(context.caller.candidate(&name, secret)?))
}

/// See [`Protocol::peek_first`](crate::connection::protocol::Protocol::peek_first).
pub(super) fn peek_first(input: &[u8]) -> FirstRequest {
    let args = match split(input, &mut ParseProgress::default(), SECRET_BYTES_MAX) {
        Split::Args(args, _) => args,
        Split::Incomplete(_) => return FirstRequest::Incomplete,
        Split::Nothing(_) | Split::Fault(_) => return FirstRequest::Other,
    };
    let (name, secret) = match args.len() {
        2 if args.is(0, "AUTH") => (DEFAULT.into(), &args[1]),
        3 if args.is(0, "AUTH") => (args.text(1), &args[2]),
        5.. if args.is(0, "HELLO") && args.is(2, "AUTH") => (args.text(3), &args[4]),
        _ => return FirstRequest::Other,
    };
    FirstRequest::Login { name: name.into_owned(), secret: secret.to_vec() }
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
    let login = |candidate| Login {
        candidate,
        is_default: name.is_none(),
        version: state.version,
        name: None,
        reply: Reply::OK,
    };
    state.local =
        candidate(state, context, name, secret)?.map(|candidate| LocalCommand::Login(Box::new(login(candidate))));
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
    let mut name = None;
    let mut principal = None;
    let mut rest = OptionReader::new(args, 2);
    while let Some(option) = rest.option() {
        match &*option {
            "AUTH" if rest.remaining() >= 2 => {
                let user = rest.value()?;
                let secret = rest.value()?;
                principal = candidate(state, context, Some(user), secret)?;
            }
            "SETNAME" if rest.remaining() >= 1 => name = Some(printable(rest.value()?, "Client names")?),
            _ => return Err(format!("Syntax error in HELLO option '{}'", rest.last_text()).into()),
        }
    }
    let reply = describe_server(state, context, version);
    if let Some(candidate) = principal {
        state.local = Some(LocalCommand::Login(Box::new(Login { candidate, is_default: false, version, name, reply })));
        return Ok(Reply::Silent);
    }
    state.set_version(version);
    if let Some(name) = name {
        state.name = name;
    }
    Ok(reply)
}

/// Returns the reply to a HELLO that chooses `version`.
fn describe_server(state: &RespState, context: &Context<'_>, version: u64) -> Reply<'static> {
    let mut facts = vec![
        ("server", Reply::bytes("redis")),
        ("version", Reply::bytes(redis_version(context.level))),
        ("proto", Reply::Int(version as i64)),
        ("id", Reply::Int(state.id as i64)),
    ];
    if state.sentinel.is_some() {
        facts.push(("mode", Reply::bytes("sentinel")));
    } else {
        let is_master = state.persona.is_always_master || context.cluster.facts().leads;
        facts.push(("mode", Reply::bytes(state.persona.mode())));
        facts.push(("role", Reply::bytes(if is_master { "master" } else { "replica" })));
    }
    facts.push(("modules", Reply::Array(Vec::new())));
    Reply::fields(facts)
}

/// Completes a login. The leader verifies the secret, and this node counts the failures. A failed login changes
/// nothing.
pub(super) fn finish(state: &mut RespState, client: &mut ConnectedClient, login: Login) -> Result<Flow, Closed> {
    let caller = Arc::clone(&client.session.caller);
    let is_remote = client.is_remote();
    if is_remote || !caller.try_log_in(&login.candidate) {
        let name = if login.is_default { None } else { login.candidate.identity.name() };
        let check =
            Call { command: &CHECK_LOGIN, args: request_of([&b"AUTH"[..]].into_iter().chain(name.map(str::as_bytes))) };
        let status = state.call(client, check, &login.candidate)?.status;
        if status != Status::Ok {
            let is_wrong = status == Status::Denied || !is_remote;
            if is_wrong {
                login.candidate.report_failed_login(LoginPath::Redis);
            }
            let may_try_again = if is_wrong { caller.fail_login() } else { true };
            return Ok(if may_try_again { Flow::Continue } else { Flow::Close });
        }
        caller.log_in(login.candidate);
    }
    state.revocation = RevocationCheck::default();
    state.set_version(login.version);
    if let Some(name) = login.name {
        state.name = name;
    }
    state.publish();
    client.reply(state.format(), login.reply);
    // The new user may not be told of the keys that the old one has read.
    if let Some(tracking) = &state.tracking {
        tracking.flush();
    }
    Ok(Flow::Continue)
}

pub(super) fn reset(state: &mut RespState, _: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    state.version = 2;
    state.monitoring = None;
    state.tracking = None;
    state.takes_moving = false;
    state.set_reply_mode(ReplyMode::On);
    state.name = String::new();
    state.transaction.queue = None;
    state.local = Some(LocalCommand::Reset);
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

/// The greeting of a relaying node. It is sent once, as the first command; a second one comes from that node's client,
/// and is refused.
///
/// * `APEXKV RELAY 3`: the client uses RESP3.
/// * `APEXKV RELAY 3 NAME`: the client has presented the certificate of this user.
/// * `APEXKV RELAY-OPEN 3`: the client's connection is unencrypted, so its secrets must be refused.
pub(super) fn relay(state: &mut RespState, _: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    match (&*args.option(1), parse_integer(&args[2])) {
        (how @ ("RELAY" | "RELAY-OPEN"), Some(version @ 2..=3))
            if !state.is_relay && !state.is_proxied && state.transaction.queue.is_none() && args.len() <= 4 =>
        {
            let user = args.get(3).map(|_| args.text(3).into_owned());
            state.local =
                Some(LocalCommand::Relay(Relay { version: version as u64, user, is_exposed: how == "RELAY-OPEN" }));
            Ok(Reply::Silent)
        }
        _ => Err(bad_subcommand(args)),
    }
}

pub(super) fn run_relay(state: &mut RespState, client: &mut ConnectedClient, relay: &Relay) {
    let caller = &client.session.caller;
    if let Some(user) = &relay.user
        && !caller.act_for(user)
    {
        return client
            .reply(state.format(), Fault::from("only a node speaks for other clients: it shows its certificate"));
    }
    if relay.is_exposed {
        caller.expose();
    }
    // Never relay again: two nodes that take each other for the leader would pass commands back and forth forever.
    client.pipeline.scope = Scope::Forwarded(0);
    state.is_relay = true;
    state.version = relay.version;
    client.reply(state.format(), Reply::OK);
}
