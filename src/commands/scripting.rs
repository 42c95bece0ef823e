//! EVAL, EVALSHA and SCRIPT, and what a script may call.
//!
//! SCRIPT FLUSH removes the stored scripts, unless the user may write no key. It clears only the caches of the client's
//! node and the leader, so EVALSHA may still find a script that another node has cached.

use crate::commands::connection::time;
use crate::commands::lua::{self, Invocation, ScriptHost, ScriptStop};
use crate::commands::numbers::{database, integer};
use crate::keyspace::args::Args;
use crate::keyspace::command::{Call, Command, KeySpec, flags, has_arity, wrong_arity};
use crate::keyspace::stored_scripts;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::cluster::clock::PublishedTime;
use crate::service::fault::Fault;
use crate::service::limits::SCRIPT_BYTES_MAX;
use crate::service::replies::reply::Reply;
use crate::service::scripts::script_cache::{Script, ScriptCache};
use crate::service::users::audit::Act;
use std::sync::Arc;
use std::time::Instant;

/// These codes tell a relaying node of release 0.1.0 that the leader executed nothing, so scripts must not be able to
/// return them.
const RESERVED_CODES: [&str; 2] = ["NOLEADER", "CLOSED"];
/// Connection commands that scripts may not call, with their arities.
#[rustfmt::skip]
const NOT_IN_SCRIPTS: [(&str, isize); 29] = [
    ("apexkv", -3), ("asking", 1), ("auth", -2), ("client", -2), ("cluster", -2), ("command", -1), ("config", -2),
    ("discard", 1), ("exec", 1), ("hello", -1), ("info", -1), ("multi", 1), ("psubscribe", -2),
    ("punsubscribe", -1), ("quit", -1), ("readonly", 1), ("readwrite", 1), ("reset", 1), ("role", 1), ("subscribe", -2),
    ("unsubscribe", -1), ("unwatch", 1), ("slowlog", -2), ("watch", -2), ("waitaof", 4),
    ("ssubscribe", -2), ("sunsubscribe", -1), ("acl", -2), ("monitor", 1),
];
/// A check for torn reads costs at least a look at the clock.
const POLLS_PER_CHECK: u64 = 8;
const HELP: [&str; 5] = [
    "SCRIPT <subcommand> [<arg> ...]. Subcommands are:",
    "EXISTS <sha1> [<sha1> ...]: whether these scripts are loaded.",
    "FLUSH [ASYNC|SYNC]: removes the loaded scripts.",
    "KILL: stops the script that is running, which then has no effect.",
    "LOAD <script>: keeps a script for EVALSHA, without running it.",
];

/// SCRIPT KILL has a row of its own, because it must wait neither for the executor nor for admission.
static KILL: Command = Command::new("script", 2, KeySpec::None, flags::STALE | flags::NO_SCRIPT, kill);

/// Looks up a command. Passed as an argument, because the command table imports this module.
pub(super) type Find = fn(&[u8]) -> Option<&'static Command>;

/// Whether a call of a command with the flag `SCRIPT` names its script by SHA-1.
pub(crate) fn is_by_sha(call: &Call<'_>) -> bool {
    call.command.name.starts_with("evalsha")
}

/// Looks up the script that a command names, or caches the script that it carries. Called when the command is decoded.
/// Fails with the errors that Redis reports before it queues a command.
pub(crate) fn resolve(call: &mut Call<'_>, cache: &ScriptCache) -> Result<(), Fault> {
    let text = if call.command.name == "script" {
        match (&*call.args.option(1), call.args.len()) {
            ("LOAD", 3) => &call.args[2],
            ("KILL", 2) => {
                call.command = &KILL;
                return Ok(());
            }
            ("EXISTS", 3..) | ("FLUSH", _) | ("HELP", 2) => return Ok(()),
            (known @ ("LOAD" | "EXISTS" | "KILL" | "HELP"), _) => {
                return Err(wrong_arity(&format!("script|{}", known.to_lowercase())));
            }
            _ => return Err(format!("unknown subcommand '{}'. Try SCRIPT HELP.", call.args.text(1)).into()),
        }
    } else if is_by_sha(call) {
        call.args.script = cache.get(&call.args.text(1));
        return Ok(());
    } else if key_count(&call.args).is_err() {
        // This EVAL fails before it looks at its script.
        call.args.script = Some(Arc::new(Script::new(&call.args[1])));
        return Ok(());
    } else {
        &call.args[1]
    };
    let script = Arc::new(Script::new(text));
    if text.len() <= SCRIPT_BYTES_MAX {
        cache.add(&script);
    }
    call.args.script = Some(script);
    Ok(())
}

pub(super) fn check_length(source: &[u8]) -> Result<(), Fault> {
    if source.len() > SCRIPT_BYTES_MAX {
        return Err(format!("the script has {} bytes; the limit is {SCRIPT_BYTES_MAX}", source.len()).into());
    }
    Ok(())
}

/// Compiles a script, and returns whether it declares that it only reads.
fn prepare(script: &Script, cache: &ScriptCache) -> Result<bool, Fault> {
    check_length(&script.text)?;
    let prepared = script.only_reads().and_then(|only_reads| lua::check(script).map(|()| only_reads));
    if prepared.is_err() {
        cache.remove(&script.sha);
    }
    prepared.map_err(Fault::coded)
}

/// Brings a stored script into the leader's cache, so that later calls read no reserved key.
fn cache_stored(txn: &mut Txn<'_>, sha: &[u8]) -> Result<Option<Arc<Script>>, Stop> {
    let script = stored_scripts::get(txn, sha)?.map(Arc::new);
    if let Some(script) = &script {
        txn.shared.scripts.add(script);
    }
    Ok(script)
}

/// Returns the `numkeys` argument of an EVAL.
pub(crate) fn key_count(args: &Args<'_>) -> Result<usize, Fault> {
    let count = usize::try_from(integer(&args[2])?).map_err(|_| "Number of keys can't be negative")?;
    if count > args.len() - 3 {
        return Err("Number of keys can't be greater than number of args".into());
    }
    Ok(count)
}

/// EVAL, EVALSHA, and their forms that are `read_only`.
pub(super) fn eval<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, read_only: bool, find: Find) -> CommandResult<'a> {
    let rest: Vec<&[u8]> = args.from(3).collect();
    let (keys, arguments) = rest.split_at(key_count(args)?);
    let missing = || Fault::coded("NOSCRIPT No matching script. Please use EVAL.");
    let script = match &args.script {
        Some(script) => script,
        None => &cache_stored(txn, &args[1])?.ok_or_else(missing)?,
    };
    let read_only = match prepare(script, &txn.shared.scripts) {
        Ok(only_reads) => read_only || only_reads,
        // A script is cached before it is compiled. One that does not compile counts as never loaded.
        Err(_) if args.is(0, "EVALSHA") || args.is(0, "EVALSHA_RO") => return Err(missing().into()),
        Err(fault) => return Err(fault.into()),
    };
    run_lua(txn, LuaInput { keys, arguments, read_only, find }, |call| lua::run(script, call))
}

/// What Lua code gets, and what it may call.
pub(super) struct LuaInput<'a> {
    pub(super) keys: &'a [&'a [u8]],
    pub(super) arguments: &'a [&'a [u8]],
    pub(super) read_only: bool,
    pub(super) find: Find,
}

/// Runs a script, a function or the body of a library in a transaction, where SCRIPT KILL can stop it.
pub(super) fn run_lua(
    txn: &mut Txn<'_>,
    input: LuaInput<'_>,
    run: impl FnOnce(Invocation<'_>) -> Result<Reply<'static>, ScriptStop>,
) -> CommandResult<'static> {
    let LuaInput { keys, arguments, read_only, find } = input;
    let txn = &mut txn.nested();
    txn.is_in_script = true;
    let shared = txn.shared;
    let budget = *txn.meter()?.budget();
    let must_stop = shared.running_script.begin(txn.principal, txn.access(), Instant::now());
    let mut host = TxnHost { txn, read_only, find, polls: 0 };
    let result = run(Invocation { keys, arguments, budget, must_stop, host: &mut host });
    txn.meter()?.release_heap();
    shared.running_script.end().map_err(Stop::Abort)?;
    match result {
        Ok(Reply::Error(fault)) if RESERVED_CODES.iter().any(|code| fault.text.starts_with(code)) => {
            Ok(Fault::from(fault.text.into_owned()).into())
        }
        Ok(reply) => {
            // The encoded reply is another copy.
            txn.meter()?.expect(reply.memory())?;
            Ok(reply)
        }
        Err(ScriptStop::Command(stop)) => Err(stop),
        Err(ScriptStop::Memory) => Err(txn.meter()?.out_of_memory()),
        Err(ScriptStop::Time) => {
            let ms = shared.limits.command_time.as_millis();
            let text =
                format!("script stopped after {ms} ms; nothing was written; raise --command-time, or work in steps");
            Err(Stop::Abort(text.into()))
        }
    }
}

/// Runs a script's commands in a transaction, whose meter also counts the script's memory.
struct TxnHost<'a, 't> {
    txn: &'a mut Txn<'t>,
    read_only: bool,
    find: Find,
    polls: u64,
}

impl ScriptHost for TxnHost<'_, '_> {
    fn command(&mut self, args: Args<'_>) -> CommandResult<'static> {
        self.poll()?;
        match self.txn.briefly(|txn| call(txn, args, self.read_only, self.find)) {
            Err(Stop::Error(fault)) => Ok(fault.into()),
            other => other,
        }
    }

    fn poll(&mut self) -> Result<(), Stop> {
        self.polls += 1;
        if self.polls.is_multiple_of(POLLS_PER_CHECK) { self.txn.check_reads() } else { Ok(()) }
    }

    fn memory_limit(&mut self, used: usize) -> usize {
        self.txn.meter().expect("a script runs in the executor").resize_heap(used)
    }
}

pub(super) fn kill<'a>(txn: &mut Txn<'_>, _: &'a Args<'a>) -> CommandResult<'a> {
    let pending = txn.shared.running_script.kill(txn.permissions, Instant::now())?;
    txn.audit(Act::ScriptKill, "the running script");
    pending.wait(txn.shared.limits.longer_timeout())?;
    Ok(Reply::OK)
}

/// `redis.call`.
fn call(txn: &mut Txn<'_>, mut args: Args<'_>, read_only: bool, find: Find) -> CommandResult<'static> {
    // SELECT holds until the end of the script.
    if args.is(0, "SELECT") && args.len() == 2 {
        txn.database = database(&args[1])?;
        return Ok(Reply::OK);
    }
    args.database = txn.database;
    let args = &args;
    let Some(command) = find(&args[0]) else { return Ok(call_without_keys(args, &txn.shared.time)?) };
    if !has_arity(args.len(), command.arity) {
        return Err(WRONG_ARITY.into());
    }
    let (_, subcommand_arity) = command.subcommand(args).ok_or(UNKNOWN_COMMAND)?;
    if !has_arity(args.len(), subcommand_arity) {
        return Err(WRONG_ARITY.into());
    }
    if command.has(flags::NO_SCRIPT) {
        return Err(NOT_ALLOWED.into());
    }
    // GETEX without an option only reads.
    let is_plain_getex = || command.name == "getex" && args.len() == 2;
    if read_only && command.has(flags::WRITE) && !is_plain_getex() {
        return Err("Write commands are not allowed from read-only scripts.".into());
    }
    let reply = command.call(txn, args)?;
    txn.detach(reply)
}

const UNKNOWN_COMMAND: &str = "Unknown Redis command called from script";
const WRONG_ARITY: &str = "Wrong number of args calling Redis command from script";
const NOT_ALLOWED: &str = "This Redis command is not allowed from script";

/// Runs a connection command that a script has called.
pub(crate) fn call_without_keys(args: &Args<'_>, clock: &PublishedTime) -> Result<Reply<'static>, Fault> {
    match (&*args.text(0).to_lowercase(), args.len()) {
        ("time", 1) => Ok(time(clock.unix_time())),
        ("ping", 1) => Ok(Reply::simple("PONG")),
        ("ping" | "echo", 2) => Ok(Reply::bytes(&args[1])),
        ("select", 2) => database(&args[1]).map(|_| Reply::OK),
        // No replica has the writes of a running script.
        ("wait", 3) => Ok(Reply::Int(0)),
        ("ping", _) => Err(wrong_arity("ping")),
        ("time" | "echo" | "select" | "wait", _) => Err(WRONG_ARITY.into()),
        (name, count) => Err(match NOT_IN_SCRIPTS.iter().find(|(known, _)| *known == name) {
            Some((_, arity)) if has_arity(count, *arity) => NOT_ALLOWED.into(),
            Some(_) => WRONG_ARITY.into(),
            None => UNKNOWN_COMMAND.into(),
        }),
    }
}

/// SCRIPT, on the leader. [`resolve`] has validated the subcommand. For FLUSH, the client's node clears its own cache
/// separately.
pub(super) fn script<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let cache = &txn.shared.scripts;
    if let Some(script) = &args.script {
        prepare(script, cache)?;
        stored_scripts::add(txn, script)?;
        cache.add(script);
        return Ok(Reply::bytes(&script.sha));
    }
    match &*args.option(1) {
        "EXISTS" => {
            txn.charge_items(args.len(), 0)?;
            let mut replies = Vec::new();
            for at in 2..args.len() {
                let exists = keep_if_known(txn, &args.text(at))?;
                replies.push(Reply::Int(exists.into()));
            }
            Ok(Reply::Array(replies))
        }
        // Other applications share the scripts.
        "FLUSH" if is_flush(args) && txn.is_confined() => Ok(Reply::OK),
        "FLUSH" if is_flush(args) => {
            txn.audit(Act::ScriptFlush, "all scripts");
            stored_scripts::flush(txn)?;
            cache.clear();
            Ok(Reply::OK)
        }
        "FLUSH" => Err("SCRIPT FLUSH only support SYNC|ASYNC option".into()),
        _ => Ok(Reply::help(&HELP)),
    }
}

/// SCRIPT EXISTS for one script. Libraries skip SCRIPT LOAD if the script exists, so a script that is only cached is
/// stored now.
fn keep_if_known(txn: &mut Txn<'_>, sha: &str) -> Result<bool, Stop> {
    if stored_scripts::contains(txn, sha.as_bytes())? {
        return Ok(true);
    }
    let Some(script) = txn.shared.scripts.get(sha) else { return Ok(false) };
    txn.meter()?.check_time()?;
    let compiles = prepare(&script, &txn.shared.scripts).is_ok();
    if compiles {
        stored_scripts::add(txn, &script)?;
    }
    Ok(compiles)
}

/// Whether these are the arguments of a valid SCRIPT FLUSH.
pub(crate) fn is_flush(args: &Args<'_>) -> bool {
    if !args.is(0, "SCRIPT") || !args.is(1, "FLUSH") {
        return false;
    }
    match args.len() {
        2 => true,
        3 => args.is(2, "SYNC") || args.is(2, "ASYNC"),
        _ => false,
    }
}
