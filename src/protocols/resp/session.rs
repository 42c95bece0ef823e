//! The commands that a node answers by itself: those that change the connection, and what client libraries ask when
//! they connect.

use crate::commands;
use crate::commands::connection::{WATCH, time};
use crate::connection::protocol::Context;
use crate::keyspace::args::Args;
use crate::keyspace::command::wrong_arity;
use crate::keyspace::txn::CommandResult;
use crate::protocols::resp::command_table::{self, Description};
use crate::protocols::resp::state::RespState;
use crate::protocols::resp::unknown::bad_subcommand;
use crate::protocols::resp::{
    acl, client, cluster, config, info, login, monitor, own_tools, select, sentinel, slowlog, subscribe, transaction,
    wait,
};
use crate::service::fault::Fault;
use crate::service::limits::ECHO_BYTES_MAX;
use crate::service::replies::reply::Reply;
use crate::storage::files::feature::Feature;

/// The command needs no login.
pub(super) const NO_LOGIN: u8 = 1;
/// After MULTI, the command's reply is not queued.
pub(super) const NOT_QUEUED: u8 = 1 << 1;
/// The command is also available on the Sentinel port.
const SENTINEL: u8 = 1 << 2;

type SessionFn = fn(&mut RespState, &Context<'_>, &Args<'_>) -> CommandResult<'static>;

pub(super) struct SessionCommand {
    pub(super) name: &'static str,
    pub(super) arity: isize,
    flags: u8,
    pub(super) run: SessionFn,
}

impl SessionCommand {
    pub(super) fn has(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }
}

const fn row(name: &'static str, arity: isize, flags: u8, run: SessionFn) -> SessionCommand {
    SessionCommand { name, arity, flags, run }
}

static TABLE: &[SessionCommand] = &[
    row("multi", 1, NOT_QUEUED, transaction::multi),
    row("exec", 1, NOT_QUEUED, transaction::exec),
    row("discard", 1, NOT_QUEUED, transaction::discard),
    row("watch", -2, NOT_QUEUED, transaction::watch),
    row("unwatch", 1, 0, transaction::unwatch),
    row("ping", -1, SENTINEL, ping),
    row("echo", 2, SENTINEL, echo),
    row("hello", -1, SENTINEL | NO_LOGIN, login::hello),
    row("auth", -2, SENTINEL | NO_LOGIN, login::auth),
    row("reset", 1, SENTINEL | NO_LOGIN | NOT_QUEUED, login::reset),
    row("quit", -1, SENTINEL | NO_LOGIN | NOT_QUEUED, |_, _, _| Ok(Reply::OK)),
    row("apexkv", -3, NO_LOGIN, own_tools::command),
    row("subscribe", -2, SENTINEL, subscribe::command),
    row("psubscribe", -2, SENTINEL, subscribe::command),
    row("unsubscribe", -1, SENTINEL, subscribe::command),
    row("punsubscribe", -1, SENTINEL, subscribe::command),
    row("ssubscribe", -2, 0, subscribe::command),
    row("sunsubscribe", -1, 0, subscribe::command),
    row("acl", -2, 0, acl::command),
    row("monitor", 1, 0, monitor::command),
    row("client", -2, SENTINEL, client::command),
    row("select", 2, NOT_QUEUED, select::command),
    row("info", -1, 0, |state, context, args| {
        Ok(info::info(args, context, &state.node, state.addresses, state.persona))
    }),
    row("role", 1, 0, |_, context, _| Ok(info::role(&context.cluster.facts()))),
    row("config", -2, 0, config::command),
    row("command", -1, 0, |_, _, args| command_table::command(&descriptions(), args)),
    row("slowlog", -2, 0, slowlog::command),
    row("time", 1, 0, |_, context, _| Ok(time(context.shared.time.unix_time()))),
    row("wait", 3, 0, wait::wait),
    row("waitaof", 4, 0, wait::waitaof),
    row("cluster", -2, 0, |state, context, args| {
        require_cluster(state)?;
        cluster::command(context, args)
    }),
    row("asking", 1, 0, ignore_in_cluster),
    row("readonly", 1, 0, ignore_in_cluster),
    row("readwrite", 1, 0, ignore_in_cluster),
];

/// The commands that the Sentinel port has of its own.
static SENTINEL_TABLE: &[SessionCommand] = &[
    row("sentinel", -2, SENTINEL, |state, context, args| {
        sentinel(state).command(args, context).unwrap_or_else(|| Err(bad_subcommand(args)))
    }),
    row("info", -1, SENTINEL, |state, context, _| Ok(sentinel(state).info(context.cluster.facts(), context.level))),
    row("role", 1, SENTINEL, |state, _, _| Ok(sentinel(state).role())),
];

fn sentinel(state: &RespState) -> &sentinel::Sentinel {
    state.sentinel.as_ref().expect("only the Sentinel port has this command")
}

pub(super) fn find(name: &[u8], is_sentinel: bool) -> Option<&'static SessionCommand> {
    let is_named = |row: &&SessionCommand| row.name.as_bytes().eq_ignore_ascii_case(name);
    if is_sentinel {
        return SENTINEL_TABLE.iter().chain(TABLE).filter(|row| row.has(SENTINEL)).find(is_named);
    }
    TABLE.iter().find(is_named)
}

fn ping(state: &mut RespState, context: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let echoed = match args.len() {
        1 => None,
        2 => Some(echo(state, context, args)?),
        _ => return Err(wrong_arity("ping").into()),
    };
    if state.only_listens() {
        return Ok(Reply::Array(vec![Reply::bytes("pong"), echoed.unwrap_or(Reply::bytes(""))]));
    }
    Ok(echoed.unwrap_or(Reply::simple("PONG")))
}

fn echo(_: &mut RespState, _: &Context<'_>, args: &Args<'_>) -> CommandResult<'static> {
    if args[1].len() > ECHO_BYTES_MAX {
        return Err(format!("this server sends back at most {ECHO_BYTES_MAX} bytes").into());
    }
    Ok(Reply::bytes(&args[1]))
}

/// Describes the commands of both tables.
pub(super) fn descriptions() -> Vec<Description> {
    let describe = |row: &SessionCommand| Description {
        name: row.name,
        arity: row.arity,
        needs_login: !row.has(NO_LOGIN),
        command: (row.name == WATCH.name).then_some(&WATCH),
    };
    commands::all().map(Description::of).chain(TABLE.iter().map(describe)).collect()
}

/// FUNCTION LIST and FUNCTION FLUSH, in a cluster that cannot have libraries. Its leader may not know these commands.
pub(super) static WITHOUT_LIBRARIES: SessionCommand =
    row("function", -2, 0, |_, _, args| Ok(if args.is(1, "FLUSH") { Reply::OK } else { Reply::Array(Vec::new()) }));

/// Whether [`WITHOUT_LIBRARIES`] answers a command.
pub(super) fn needs_no_libraries(args: &Args<'_>, context: &Context<'_>) -> bool {
    let lists_or_flushes = args.is(0, "FUNCTION") && (args.is(1, "LIST") || args.is(1, "FLUSH"));
    // Until a node has caught up since its start, it may not know the cluster's level.
    let knows_level = || context.values.and_then(|values| values.time.age()).is_some_and(|age| age < u64::MAX);
    lists_or_flushes && !Feature::Functions.is_available_at(context.level) && knows_level()
}

fn require_cluster(state: &RespState) -> Result<(), Fault> {
    // Libraries compare this whole text, so it cannot name `--redis-mode`.
    if state.persona.is_cluster { Ok(()) } else { Err("This instance has cluster support disabled".into()) }
}

/// Every node serves every command.
fn ignore_in_cluster(state: &mut RespState, _: &Context<'_>, _: &Args<'_>) -> CommandResult<'static> {
    require_cluster(state)?;
    Ok(Reply::OK)
}

#[cfg(test)]
mod tests;
