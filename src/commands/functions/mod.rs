//! FUNCTION and FCALL. `source` reads a library, and `keyspace/stored_libraries.rs` stores it.
//!
//! `FUNCTION KILL` is the same as `SCRIPT KILL`. `FUNCTION STATS` waits for a running function, and so never shows one.
//! Of the flags, only `no-writes` has an effect.

mod source;

use crate::commands::keys::key_pattern;
use crate::commands::lua::{self, InstanceKey};
use crate::commands::numbers::parse_integer;
use crate::commands::scripting::{Find, LuaInput, check_length, key_count, kill, run_lua};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{NO_SCRIPT, STALE};
use crate::keyspace::command::{Call, Command, KeySpec, Subcommands};
use crate::keyspace::stored_libraries::{Catalog, FunctionInfo, ListedLibrary, StoredFunction, library_source};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::reads::glob::Glob;
use crate::service::replies::reply::Reply;
use crate::service::scripts::script_cache::Script;
use crate::service::users::audit::Act;
use crate::storage::files::feature::Feature;
use apexkv_client::user::Need;

pub(super) const SUBCOMMANDS: Subcommands =
    &[("load", -3), ("list", -2), ("delete", 3), ("flush", -2), ("stats", 2), ("kill", 2), ("help", 2)];
const HELP: [&str; 7] = [
    "FUNCTION <subcommand> [<arg> ...]. Subcommands are:",
    "LOAD [REPLACE] <source>: stores a library, whose functions FCALL runs.",
    "LIST [LIBRARYNAME <pattern>] [WITHCODE]: describes the libraries.",
    "DELETE <library>: removes a library.",
    "FLUSH [ASYNC|SYNC]: removes all libraries.",
    "STATS: counts the libraries and their functions.",
    "KILL: stops the function that is running, which then has no effect.",
];
const NOT_FOUND: &str = "Function not found";
const NOT_ADMIN: &str = "NOPERM only admins may change libraries, because a function runs with its caller's rights";

/// FUNCTION KILL must wait neither for the executor nor for admission.
static KILL: Command = Command::new("function", 2, KeySpec::None, STALE | NO_SCRIPT, kill);
/// The subcommands that change nothing may always be resent.
static QUERY: Command = Command::new("function", -2, KeySpec::None, NO_SCRIPT, function).with_subcommands(SUBCOMMANDS);

/// Chooses the row for a subcommand of FUNCTION.
pub(super) fn resolve(call: &mut Call<'_>) {
    match &*call.args.option(1) {
        "KILL" => call.command = &KILL,
        "LIST" | "STATS" | "HELP" => call.command = &QUERY,
        _ => {}
    }
}

/// FCALL, and with `read_only` FCALL_RO. The function's key is in the read set, which orders the call with each change
/// of its library.
pub(super) fn fcall<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, read_only: bool, find: Find) -> CommandResult<'a> {
    txn.require(Need::User)?;
    let StoredFunction { library, sha, info } = StoredFunction::find(txn, &args[1])?.ok_or(NOT_FOUND)?;
    parse_integer(&args[2]).ok_or("Bad number of keys provided")?;
    let rest: Vec<&[u8]> = args.from(3).collect();
    let (keys, arguments) = rest.split_at(key_count(args)?);
    if read_only && !info.only_reads() {
        return Err("Can not execute a script with write flag using *_ro command.".into());
    }
    let instance = InstanceKey::new(&sha, txn.permissions);
    if !lua::has_instance(&instance) {
        // Another source means torn reads, after which the command is retried.
        let source = library_source(txn, &library)?.map(|text| Script::new(&text));
        let source = source.filter(|source| source.sha == sha).ok_or(NOT_FOUND)?;
        source::run_body(txn, &source, Some(&instance))?;
    }
    let input = LuaInput { keys, arguments, read_only: info.only_reads(), find };
    run_lua(txn, input, |call| lua::call_function(&instance, &info.name, call))
}

pub(super) fn function<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.require(Need::User)?;
    match &*args.option(1) {
        "LOAD" => load(txn, args),
        "LIST" => list(txn, args),
        "DELETE" => delete(txn, &args[2]),
        "FLUSH" => flush(txn, args),
        "STATS" => stats(txn),
        _ => Ok(Reply::help(&HELP)),
    }
}

fn require_admin(txn: &Txn<'_>) -> Result<(), Stop> {
    if txn.permissions.include(Need::Admin) { Ok(()) } else { Err(Stop::Abort(Fault::coded(NOT_ADMIN))) }
}

fn load(txn: &mut Txn<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let source_at = args.len() - 1;
    if let Some(at) = (2..source_at).find(|at| !args.is(*at, "REPLACE")) {
        return Err(format!("Unknown option given: {}", args.text(at)).into());
    }
    let may_replace = source_at > 2;
    txn.require_feature(Feature::Functions)?;
    check_length(&args[source_at])?;
    let source = Script::new(&args[source_at]);
    let name = source::library_name(&source.text)?;
    let stored = library_source(txn, &name)?;
    if stored.is_some() && !may_replace {
        return Err(format!("Library '{name}' already exists").into());
    }
    // Applications load their library at each start, also as users who may not change it.
    if stored.as_ref() != Some(&source.text) {
        require_admin(txn)?;
        let functions = source::run_body(txn, &source, None)?;
        Catalog::read(txn)?.put(txn, &name, &source, &functions)?;
        txn.audit(Act::Function, format!("load {name}"));
    }
    Ok(Reply::bytes(name))
}

fn delete(txn: &mut Txn<'_>, name: &[u8]) -> CommandResult<'static> {
    require_admin(txn)?;
    Catalog::read(txn)?.remove(txn, str::from_utf8(name).unwrap_or_default())?;
    txn.audit(Act::Function, [b"delete ", name].concat());
    Ok(Reply::OK)
}

fn flush(txn: &mut Txn<'_>, args: &Args<'_>) -> CommandResult<'static> {
    if args.len() > 3 {
        let name = args.text(1);
        return Err(format!("unknown subcommand or wrong number of arguments for '{name}'. Try FUNCTION HELP.").into());
    }
    if args.len() == 3 && !args.is(2, "SYNC") && !args.is(2, "ASYNC") {
        return Err("FUNCTION FLUSH only supports SYNC|ASYNC option".into());
    }
    let catalog = Catalog::read(txn)?;
    if !catalog.libraries.is_empty() {
        require_admin(txn)?;
        catalog.clear(txn)?;
        txn.audit(Act::Function, "flush");
    }
    Ok(Reply::OK)
}

fn list(txn: &mut Txn<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let mut with_code = false;
    let mut pattern = None;
    let mut rest = OptionReader::new(args, 2);
    while let Some(option) = rest.option() {
        match &*option {
            "WITHCODE" if !with_code => with_code = true,
            "LIBRARYNAME" if pattern.is_none() => {
                let text = rest.optional_value().ok_or("library name argument was not given")?;
                pattern = Some(Glob::new(&key_pattern(text)?.to_ascii_lowercase()));
            }
            _ => return Err(format!("Unknown argument {}", rest.last_text()).into()),
        }
    }
    let mut replies = Vec::new();
    for (name, library) in Catalog::read(txn)?.libraries {
        txn.charge(1, 0)?;
        if pattern.as_ref().is_none_or(|pattern| pattern.matches(name.to_ascii_lowercase().as_bytes())) {
            replies.push(describe_library(txn, &name, &library, with_code)?);
        }
    }
    Ok(Reply::Array(replies))
}

/// Tolerates missing keys: such a run has torn reads, and is retried.
fn describe_library(txn: &mut Txn<'_>, name: &str, library: &ListedLibrary, with_code: bool) -> CommandResult<'static> {
    let mut functions = Vec::new();
    for name in &library.functions {
        if let Some(function) = StoredFunction::find(txn, name.as_bytes())? {
            functions.push(describe_function(function.info));
        }
    }
    let mut fields = vec![
        ("library_name", Reply::bytes(name)),
        ("engine", Reply::bytes("LUA")),
        ("functions", Reply::Array(functions)),
    ];
    if with_code {
        fields.push(("library_code", library_source(txn, name)?.map_or(Reply::Nil, Reply::bytes)));
    }
    Ok(map(fields))
}

fn describe_function(FunctionInfo { name, flags, description }: FunctionInfo) -> Reply<'static> {
    let flags = flags.split_ascii_whitespace().map(|flag| Reply::Simple(flag.to_owned().into())).collect();
    let description = description.map_or(Reply::Nil, Reply::bytes);
    map([("name", Reply::bytes(name)), ("description", description), ("flags", Reply::Set(flags))])
}

/// Runs in the executor, so no function is running.
fn stats(txn: &mut Txn<'_>) -> CommandResult<'static> {
    let catalog = Catalog::read(txn)?;
    let counts = map([
        ("libraries_count", Reply::count(catalog.libraries.len())),
        ("functions_count", Reply::count(catalog.function_count())),
    ]);
    Ok(map([("running_script", Reply::Nil), ("engines", map([("LUA", counts)]))]))
}

fn map(fields: impl IntoIterator<Item = (&'static str, Reply<'static>)>) -> Reply<'static> {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bytes(name), value)).collect())
}
