//! OBJECT and MEMORY, which tell how a value is stored.
//!
//! OBJECT REFCOUNT is always 1. MEMORY USAGE includes values, which are on disk.

use crate::commands::arguments::KEY_AFTER_SUBCOMMAND;
use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::READ;
use crate::keyspace::command::{Command, Subcommands, check_key};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
use crate::service::limits::MEMORY_SAMPLES_MAX;
use crate::service::replies::reply::Reply;
use crate::storage::files::feature::Feature;
use crate::storage::files::value_type::ValueType;

const OBJECT_SUBCOMMANDS: Subcommands = &[("encoding", 3), ("freq", 3), ("help", 2), ("idletime", 3), ("refcount", 3)];

pub(super) static TABLE: &[Command] = &[
    Command::new("object", -2, KEY_AFTER_SUBCOMMAND, READ, object).with_subcommands(OBJECT_SUBCOMMANDS),
    Command::new("memory", -2, KEY_AFTER_SUBCOMMAND, READ, memory).with_subcommands(&[("help", 2), ("usage", -3)]),
];

/// About what the index and the log need for a key or an element, besides its bytes.
const ENTRY_OVERHEAD: usize = 96;
/// Redis's longest integer, and its longest `embstr`.
const INTEGER_BYTES_MAX: usize = 20;
const EMBEDDED_BYTES_MAX: usize = 44;

const NO_FREQUENCY: &str = "An LFU maxmemory policy is not selected, access frequency not tracked. Please note that \
                            when switching between policies at runtime LRU and LFU data will take some time to \
                            adjust.";
const OBJECT_HELP: &[&str] = &[
    "OBJECT <subcommand> [<arg> ...]. Subcommands are:",
    "ENCODING <key>: Redis's name for the form of the value; listpack for a collection that is stored as one value.",
    "REFCOUNT <key>: 1, because values are never shared.",
    "IDLETIME <key>: 0, because reads leave no trace.",
    "HELP: prints this.",
];
const MEMORY_HELP: &[&str] = &[
    "MEMORY <subcommand> [<arg> ...]. Subcommands are:",
    "USAGE <key> [SAMPLES <count>]: the approximate bytes of a key in the index and on disk, from 5 elements by \
     default.",
    "HELP: prints this.",
];

fn object<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if args.is(1, "HELP") {
        return Ok(Reply::help(OBJECT_HELP));
    }
    check_key(&args[2], &txn.shared.limits)?;
    let Some(entry) = txn.get_any(&args[2])? else { return Ok(Reply::Nil) };
    match &*args.option(1) {
        "ENCODING" => Ok(Reply::bytes(encoding(txn, &args[2], &entry)?)),
        "REFCOUNT" => Ok(Reply::Int(1)),
        "IDLETIME" => Ok(Reply::Int(0)),
        _ => Err(NO_FREQUENCY.into()),
    }
}

fn encoding(txn: &Txn<'_>, key: &[u8], entry: &KeyEntry) -> Result<&'static str, Stop> {
    Ok(match entry.kind.value_type {
        ValueType::String if entry.len() <= INTEGER_BYTES_MAX && parse_integer(&txn.value(key, entry)?).is_some() => {
            "int"
        }
        ValueType::String if entry.len() <= EMBEDDED_BYTES_MAX => "embstr",
        ValueType::String | ValueType::EtcdString | ValueType::PiecedString => "raw",
        ValueType::Stream => "stream",
        _ if entry.kind.collection == 0 => "listpack",
        ValueType::Hash | ValueType::Set => "hashtable",
        ValueType::List => "quicklist",
        ValueType::SortedSet => "skiplist",
    })
}

fn memory<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    if args.is(1, "HELP") {
        return Ok(Reply::help(MEMORY_HELP));
    }
    let key = &args[2];
    let mut samples = 5;
    let mut rest = OptionReader::new(args, 3);
    while let Some(option) = rest.option() {
        match &*option {
            "SAMPLES" => samples = u64::try_from(integer(rest.value()?)?).map_err(|_| SYNTAX)?,
            _ => return Err(SYNTAX.into()),
        }
    }
    check_key(key, &txn.shared.limits)?;
    // Looking up the type first makes the later lookups see the same state.
    if txn.has_feature(Feature::Collections)? {
        txn.type_of(key)?;
    }
    let Some(entry) = txn.get_any(key)? else { return Ok(Reply::Nil) };
    let samples = if samples == 0 { MEMORY_SAMPLES_MAX } else { samples.min(MEMORY_SAMPLES_MAX) };
    if entry.kind.is_pieced() {
        return Ok(Reply::count(ENTRY_OVERHEAD + key.len() + entry.len()));
    }
    let elements = if entry.kind.collection > 0 { element_bytes(txn, key, entry.kind.value_type, samples)? } else { 0 };
    Ok(Reply::count(ENTRY_OVERHEAD + key.len() + entry.value.len() + elements))
}

/// Estimates the bytes of a large collection. The samples are spread evenly, because elements of different kinds are in
/// different ranges.
fn element_bytes(txn: &mut Txn<'_>, key: &[u8], value_type: ValueType, samples: u64) -> Result<usize, Stop> {
    let collection = txn.open(key, value_type)?;
    let len = collection.len(txn)?;
    let samples = samples.min(len);
    let mut bytes = 0;
    for sample in 0..samples {
        let rank = (2 * sample + 1) * len / (2 * samples);
        if let Some(element) = collection.select(txn, rank)? {
            bytes += ENTRY_OVERHEAD + element.key().len() + element.len();
        }
    }
    Ok((bytes as f64 / samples.max(1) as f64 * len as f64) as usize)
}
