//! The attempts of blocking commands. The function of such a command never waits. The client's node does, and runs the
//! command again and again, wrapped in [`PROBE`] or [`POP`]; see `src/protocols/resp/blocking/`.
//!
//! An attempt has the arguments `name key options command…`. The key is the command's first, for the executor and the
//! log of slow requests. The options are one byte of flags, followed by the id of a receipt if the pop must store one.

use crate::commands::arguments::MultiPop;
use crate::commands::numbers::timeout_seconds;
use crate::commands::settings::POP_REDELIVERY;
use crate::commands::streams::BlockingRead;
use crate::commands::{find, lists, receipts, sorted_sets, streams};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLOCKS, DIRECT, READ, TAKES, WRAPS, WRITE};
use crate::keyspace::command::{Command, HEADER_ARGS, KeySpec, has_arity};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::replies::reply::Reply;
use crate::storage::files::value_type::ValueType;
use apexkv_client::protocol::Command as Metric;
use apexkv_client::user::Need;
use std::ops::Range;
use std::time::Duration;

/// The flags of an attempt. A proxied attempt is never forwarded, and needs no receipt, because the log has its reply.
pub(crate) const IS_WAITING: u8 = 1;
pub(crate) const IS_PROXIED: u8 = 2;

/// Runs the command as a read. If it would write, the reply is a [`Reply::Version`]. Unlike a write, a probe can be
/// resent after a failover, so a client that finds nothing never gets UNKNOWN.
pub(crate) static PROBE: Command =
    Command::new("apexkv.probe", -5, KeySpec::Custom(keys), READ | DIRECT | WRAPS, probe).counted_as(Metric::Get);
/// Runs the command.
pub(crate) static POP: Command = Command::new("apexkv.pop", -5, KeySpec::Custom(keys), TAKES | WRAPS, attempt);

const UNKNOWN_FORM: &str = "the leader does not know this blocking command in this form; upgrade all nodes";

/// What a blocking command waits for.
#[derive(Clone, Debug)]
pub(crate) struct Awaited {
    /// `None` means for ever.
    pub(crate) timeout: Option<Duration>,
    /// The positions of the keys among its arguments; at least one.
    pub(crate) keys: Range<usize>,
    pub(crate) value_type: ValueType,
    /// The position of the name of the consumer group, if the command has one.
    pub(crate) group_at: Option<usize>,
    /// The most items that the command takes from a key.
    pub(crate) count: u64,
    /// Whether the command claims idle entries, and so can become ready without a change of its keys.
    pub(crate) claims: bool,
}

impl Awaited {
    /// Returns `None` if the command does not wait, or has invalid arguments, which its function reports.
    pub(crate) fn of(command: &Command, args: &Args<'_>) -> Option<Awaited> {
        let last = args.len() - 1;
        let (timeout_at, keys, count) = match command.name {
            "blpop" | "brpop" | "bzpopmin" | "bzpopmax" => (last, 1..last, 1),
            "blmove" | "brpoplpush" => (last, 1..2, 1),
            "blmpop" | "bzmpop" => {
                let ends = if command.name == "blmpop" { lists::SIDES } else { sorted_sets::ENDS };
                let pop = MultiPop::parse(args, 2, ends).ok()?;
                (1, pop.keys, pop.count)
            }
            _ => {
                let BlockingRead { timeout, keys, group_at, count, claims } =
                    streams::blocking_read(args).filter(|read| !read.keys.is_empty())?;
                return Some(Awaited { timeout, keys, value_type: ValueType::Stream, group_at, count, claims });
            }
        };
        let value_type = match command.name {
            "bzpopmin" | "bzpopmax" | "bzmpop" => ValueType::SortedSet,
            _ => ValueType::List,
        };
        let timeout = timeout_seconds(&args[timeout_at]).ok()?;
        Some(Awaited { timeout, keys, value_type, group_at: None, count, claims: false })
    }

    /// Counts the items that commands like this one can take from the awaited key with this index.
    pub(crate) fn count_items(&self, txn: &mut Txn<'_>, args: &Args<'_>, key_index: usize) -> Result<u64, Stop> {
        let key = &args[self.keys.start + key_index];
        match (self.group_at, self.value_type) {
            (Some(at), _) => streams::count_undelivered(txn, key, &args[at]),
            (None, ValueType::List) => lists::length(txn, key),
            (None, ValueType::SortedSet) => sorted_sets::length(txn, key),
            (None, _) => Ok(0),
        }
    }
}

/// Returns the wrapped command and its arguments, if they are valid.
fn unwrap_attempt<'a>(args: &'a Args<'_>) -> Option<(&'static Command, Args<'a>)> {
    let inner = args.skip(HEADER_ARGS);
    let command = find(&inner[0]).filter(|command| command.has(BLOCKS) && has_arity(inner.len(), command.arity))?;
    Some((command, inner))
}

fn keys(args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
    if let Some((command, inner)) = unwrap_attempt(args) {
        command.for_each_key(&inner, visit);
    }
}

fn probe<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.is_probe = true;
    let result = attempt(txn, args);
    txn.is_probe = false;
    match result {
        // For a read this means that it is too large for the client's thread.
        Err(Stop::NeedsExecutor) if unwrap_attempt(args).is_some_and(|(command, _)| command.has(WRITE)) => {
            Ok(Reply::Version(0))
        }
        other => other,
    }
}

fn attempt<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (command, inner) = unwrap_attempt(args).ok_or(UNKNOWN_FORM)?;
    command.guard(txn, &inner, |txn| run_wrapped(txn, command, &inner, &args[2]))
}

fn run_wrapped(txn: &mut Txn<'_>, command: &Command, inner: &Args<'_>, options: &[u8]) -> CommandResult<'static> {
    let (flags, receipt) = options.split_first().ok_or(UNKNOWN_FORM)?;
    let is_waiting = flags & IS_WAITING != 0;
    let is_recorded = flags & IS_PROXIED != 0 && !txn.is_probe;
    let awaited = Awaited::of(command, inner).ok_or(UNKNOWN_FORM)?;
    if command.has(WRITE) {
        // A client must not wait for an item that it may not take.
        let mut allowed = Ok(());
        command.for_each_key(inner, &mut |key| {
            if allowed.is_ok() {
                allowed = txn.require(Need::Write(key));
            }
        });
        allowed?;
    }
    let keys = || awaited.keys.clone().map(|at| &inner[at]);
    // As in Redis, a client keeps waiting if its key gets another type. Only a consumer learns that its group is gone.
    if is_waiting && command.name != "xreadgroup" && first_of_type(txn, keys(), awaited.value_type)?.is_none() {
        return Ok(Reply::NilArray);
    }
    let run = |txn: &mut Txn<'_>| {
        let reply = command.timed(txn, inner, |txn| command.call(txn, inner))?;
        // A receipt or an origin holds a copy of the item.
        if receipt.is_empty() && !is_recorded { Ok(reply.into_static()) } else { txn.detach(reply) }
    };
    if receipt.is_empty() {
        return if !is_recorded && needs_receipt(txn, command) {
            Err(Stop::Abort(receipts::missing()))
        } else {
            run(txn)
        };
    }
    match first_of_type(txn, keys(), ValueType::List)? {
        Some(key) => receipts::pop_with_receipt(txn, receipt, key, command.name == "blpop", run),
        None => run(txn),
    }
}

/// The setting stays out of the read set, where it would make the pops of all lists wait for each other.
fn needs_receipt(txn: &Txn<'_>, command: &Command) -> bool {
    !txn.is_probe && receipts::covers(command) && POP_REDELIVERY.applied(txn.unvalidated_values(), txn.shared) == "yes"
}

fn first_of_type<'a>(
    txn: &mut Txn<'_>,
    keys: impl Iterator<Item = &'a [u8]>,
    wanted: ValueType,
) -> Result<Option<&'a [u8]>, Stop> {
    for key in keys {
        if txn.type_of(key)? == Some(wanted) {
            return Ok(Some(key));
        }
    }
    Ok(None)
}
