//! DUMP and RESTORE, with payloads that Redis reads and writes.
//!
//! DUMP does not compress its payload.
//!
//! | file | contents |
//! |---|---|
//! | `format` | the types, the version and the checksum |
//! | `encode`, `decode` | a value to bytes, and back |
//! | `packed` | LZF, listpacks and intsets |
//! | `input` | reads numbers and bytes |

mod decode;
mod encode;
mod format;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod input;
mod packed;

use crate::commands::arguments::End;
use crate::commands::dump::format::DumpedValue;
use crate::commands::errors::SYNTAX;
use crate::commands::expiry::Expiry;
use crate::commands::lists::List;
use crate::commands::members::{MemberKey, Members};
use crate::commands::numbers::integer;
use crate::commands::sorted_sets::SortedSet;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::command::flags::{READ, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::event_list::EventClass;
use crate::storage::files::value_type::ValueType;
use apexkv_client::protocol::TXN_LIFE_MAX;

const NO_FIELD_TTLS: &str =
    "ApexKV cannot dump a hash with field TTLs; copy it with `apexkv-client export` and `import`";
const NO_STREAMS: &str = "ApexKV cannot dump a stream; copy it with `apexkv-client export` and `import`";

pub(super) static TABLE: &[Command] =
    &[Command::new("dump", 2, KeySpec::First, READ, dump), Command::new("restore", -4, KeySpec::First, WRITE, restore)];

fn dump<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let Some(entry) = txn.get_any(&args[1])? else { return Ok(Reply::Nil) };
    if entry.kind.is_collection() {
        // Elsewhere, the key could be gone or have another type by the time it is opened.
        txn.require_executor()?;
    }
    let value = read(txn, &args[1], &entry)?;
    txn.charge(0, encode::payload_bytes_max(&value))?;
    Ok(Reply::Bytes(format::seal(encode::encode(&value)).into()))
}

fn read(txn: &mut Txn<'_>, key: &[u8], entry: &KeyEntry) -> Result<DumpedValue, Stop> {
    match entry.kind.value_type {
        ValueType::String | ValueType::EtcdString | ValueType::PiecedString => {
            txn.value_part(key, entry, 0..entry.len()).map(DumpedValue::String)
        }
        ValueType::List => {
            let items = List::open(txn, key)?.0.range(txn, 0..u64::MAX)?;
            items.iter().map(|item| item.value(txn)).collect::<Result<_, _>>().map(DumpedValue::List)
        }
        ValueType::Set => {
            let members = Members::open(txn, key, ValueType::Set)?.all(txn)?;
            members.iter().map(|member| member.name(txn)).collect::<Result<_, _>>().map(DumpedValue::Set)
        }
        ValueType::Hash => {
            let hash = Members::open(txn, key, ValueType::Hash)?;
            if hash.collection.has_field_ttls() {
                return Err(NO_FIELD_TTLS.into());
            }
            let fields = hash.all(txn)?;
            fields.iter().map(|field| field.read(txn)).collect::<Result<_, _>>().map(DumpedValue::Hash)
        }
        ValueType::SortedSet => {
            let set = SortedSet::open(txn, key)?;
            let set = set.ranked(txn)?;
            set.range(txn, 0..set.len).map(DumpedValue::SortedSet)
        }
        ValueType::Stream => Err(NO_STREAMS.into()),
    }
}

#[derive(Default)]
struct RestoreOptions {
    may_replace: bool,
    /// ABSTTL.
    is_unix_time: bool,
}

impl RestoreOptions {
    /// IDLETIME and FREQ are only checked, because keys have no such statistics.
    fn parse(args: &Args<'_>) -> Result<RestoreOptions, Fault> {
        let mut options = RestoreOptions::default();
        let mut has_idle_time = false;
        let mut has_frequency = false;
        let mut rest = OptionReader::new(args, 4);
        while let Some(option) = rest.option() {
            match &*option {
                "REPLACE" => options.may_replace = true,
                "ABSTTL" => options.is_unix_time = true,
                "IDLETIME" if !has_frequency => {
                    u64::try_from(integer(rest.value()?)?).map_err(|_| "Invalid IDLETIME value, must be >= 0")?;
                    has_idle_time = true;
                }
                "FREQ" if !has_idle_time => {
                    u8::try_from(integer(rest.value()?)?).map_err(|_| "Invalid FREQ value, must be >= 0 and <= 255")?;
                    has_frequency = true;
                }
                _ => return Err(SYNTAX.into()),
            }
        }
        Ok(options)
    }
}

fn restore<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let key = &args[1];
    let options = RestoreOptions::parse(args)?;
    if txn.exists_to_change(key)? && !options.may_replace {
        return Err(Fault::coded("BUSYKEY Target key name already exists.").into());
    }
    let expiry = match integer(&args[2])? {
        ..0 => return Err("Invalid TTL value, must be >= 0".into()),
        0 => Expiry::Never,
        unix_ms if options.is_unix_time => Expiry::At(unix_ms),
        ttl_ms => Expiry::In(TXN_LIFE_MAX.min(ttl_ms as u64)),
    };
    let body = format::unseal(&args[3]).ok_or("DUMP payload version or checksum are wrong")?;
    let value = decode::decode(body, &mut |bytes| {
        txn.charge(1, bytes)?;
        txn.charge_items(1, 0)
    })?;
    match expiry.resolve(None, txn) {
        Some(expires_at) => {
            store(txn, key, value, expires_at)?;
            txn.notify(EventClass::Generic, "restore", key);
        }
        None => txn.delete(key)?,
    }
    Ok(Reply::OK)
}

/// Replaces whatever the key holds.
fn store(txn: &mut Txn<'_>, key: &[u8], value: DumpedValue, expires_at: u64) -> Result<(), Stop> {
    match value {
        DumpedValue::String(bytes) => return txn.put(key, bytes, expires_at),
        DumpedValue::List(items) => {
            List(txn.create(key, ValueType::List)?).push(txn, End::Last, items)?;
        }
        DumpedValue::Set(names) => {
            store_members(txn, key, ValueType::Set, names.into_iter().map(|name| (name, Vec::new())))?
        }
        DumpedValue::Hash(fields) => store_members(txn, key, ValueType::Hash, fields.into_iter())?,
        DumpedValue::SortedSet(members) => SortedSet::store(txn, key, &members)?,
    }
    if expires_at > 0
        && let Some(head) = txn.get_any(key)?
    {
        txn.move_value(key, &head, key, expires_at)?;
    }
    Ok(())
}

fn store_members(
    txn: &mut Txn<'_>,
    key: &[u8],
    value_type: ValueType,
    pairs: impl Iterator<Item = (Vec<u8>, Vec<u8>)>,
) -> Result<(), Stop> {
    let members = Members { collection: txn.create(key, value_type)?, value_type };
    for (name, payload) in pairs {
        members.put(txn, &MemberKey::new(&name), &name, &payload)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
