//! Redelivery for BLPOP and BRPOP, while the cluster setting `pop-redelivery` is on. The entry of a pop also stores a
//! *receipt* with the item. The client's node removes it once it has sent the reply. If that does not happen, the
//! leader pushes the item back.
//!
//! The key of a receipt is [`RECEIPTS`] and its id: the number of the database (1 byte) and a random number (16).
//!
//! The node keeps the receipt if the client resets the connection within 50 ms, as one does that has closed without the
//! reply; a proxy may hide that. DEL does not cancel a receipt, but FLUSHDB does. The item is dropped and logged if the
//! TTL that its list had at the pop has passed, or if the key has another type. The client's node may not know the setting
//! yet, so the leader refuses a pop that lacks a receipt.

use crate::commands::lists::{End, List};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::READ_KEYS_MAX;
use crate::service::replies::reply::Reply;
use crate::service::replies::values::Values;
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::{Fields, Put};
use crate::storage::files::record::MAX_VALUE;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::RECEIPTS;
use crate::storage::files::value_type::ValueType;
use apexkv_client::protocol::Command as Metric;
use apexkv_client::user::Need;

pub(crate) type ReceiptId = [u8; 17];

/// `name id`: removes a receipt. Any user may, because only the node that has chosen an id knows it.
pub(crate) static ACKNOWLEDGE: Command = Command::new("apexkv.ack", 2, KeySpec::None, BLIND, |txn, args| {
    txn.require(Need::User)?;
    txn.as_system().write(&[Operation::Remove { key: &receipt_key(&args[1]) }], |_| Reply::OK)
})
.counted_as(Metric::Del);

/// `name id`: removes a receipt and pushes its item back. Replies 1 if it has, 0 if there is no such receipt, or why it
/// dropped the item.
pub(crate) static REDELIVER: Command = Command::new("apexkv.redeliver", 2, KeySpec::None, WRITE, redeliver);

/// The flags of a receipt.
const LEFT: u8 = 1;
const TIMED: u8 = 2;

/// The value of a receipt: flags (1), time of the pop (8, if [`TIMED`]), expiry time (8), length of the key (4), key,
/// item.
struct Receipt<'a> {
    is_left: bool,
    /// In leader time.
    popped_at: Option<u64>,
    /// The expiry field of the list, or of its lease.
    expires_at: u64,
    key: &'a [u8],
    item: &'a [u8],
}

impl<'a> Receipt<'a> {
    fn encode(&self) -> Vec<u8> {
        let mut value = vec![if self.is_left { LEFT } else { 0 }];
        if let Some(time) = self.popped_at {
            value[0] |= TIMED;
            value.put_u64(time);
        }
        value.put_u64(self.expires_at);
        value.put_u32(self.key.len() as u32);
        [&value, self.key, self.item].concat()
    }

    fn decode(value: &'a [u8]) -> Result<Receipt<'a>, Fault> {
        Receipt::read(Fields::new(value))
            .ok_or_else(|| Fault::failed("a pop receipt has an unknown format; upgrade all nodes"))
    }

    fn read(mut fields: Fields<'a>) -> Option<Receipt<'a>> {
        let flags = fields.u8().ok().filter(|flags| flags & !(LEFT | TIMED) == 0)?;
        let is_left = flags & LEFT != 0;
        let popped_at = if flags & TIMED == 0 { None } else { Some(fields.u64().ok()?) };
        let expires_at = fields.u64().ok()?;
        let key_length = fields.u32().ok()?;
        let key = fields.bytes(key_length as usize).ok()?;
        Some(Receipt { is_left, popped_at, expires_at, key, item: fields.rest() })
    }
}

/// Whether redelivery applies to this command.
pub(crate) fn covers(command: &Command) -> bool {
    matches!(command.name, "blpop" | "brpop")
}

/// Returns the refusal of a pop that lacks a receipt. Only a node of release 0.4.0 or older passes it to its client.
pub(crate) fn missing() -> Fault {
    Fault::overload("this node has yet to learn that pop-redelivery is on; try again, or ask another node")
}

pub(crate) fn new_id(database: u8) -> ReceiptId {
    let mut id: ReceiptId = rand::random();
    id[0] = database;
    id
}

fn receipt_key(id: &[u8]) -> Vec<u8> {
    [RECEIPTS, id].concat()
}

/// Returns the leader time of a receipt's pop, if the applied state has it.
pub(crate) fn popped_at(values: &Values, receipt_key: &[u8]) -> Option<u64> {
    let (_, value) = values.get(receipt_key)?;
    Receipt::decode(&value).ok()?.popped_at
}

/// Returns the value of a receipt, if it exists.
fn load(txn: &mut Txn<'_>, receipt_key: &[u8]) -> Result<Option<Vec<u8>>, Stop> {
    let system = &mut txn.as_system();
    let Some(entry) = system.get(receipt_key)? else { return Ok(None) };
    system.value(receipt_key, &entry).map(Some)
}

/// Runs `pop`, which takes an item from one side of the list `key`, and stores a receipt for it.
pub(super) fn pop_with_receipt(
    txn: &mut Txn<'_>,
    id: &[u8],
    key: &[u8],
    is_left: bool,
    pop: impl FnOnce(&mut Txn<'_>) -> CommandResult<'static>,
) -> CommandResult<'static> {
    // The last item takes the TTL with it.
    let expires_at = match txn.get_any(key)? {
        Some(entry) => txn.unleased_expiry(&entry)?,
        None => 0,
    };
    let reply = pop(txn)?;
    if let Reply::Array(fields) = &reply
        && let [_, Reply::Bytes(item)] = &fields[..]
    {
        let popped_at = txn.has_feature(Feature::TimedReceipts)?.then(|| txn.now().deadline(0));
        let receipt = Receipt { is_left, popped_at, expires_at, key, item }.encode();
        if receipt.len() > MAX_VALUE {
            return Err(Stop::beyond_limit("the item is too long for pop-redelivery; take it with LPOP or RPOP"));
        }
        txn.as_system().put(&receipt_key(id), receipt, 0)?;
    }
    Ok(reply)
}

fn redeliver<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.require(Need::Admin)?;
    let receipt_key = receipt_key(&args[1]);
    let database = args[1].first().copied().unwrap_or(0);
    let Some(value) = load(txn, &receipt_key)? else { return Ok(Reply::Int(0)) };
    let Receipt { is_left, expires_at, key, item, .. } = Receipt::decode(&value)?;
    let txn = &mut txn.in_database(database);
    let found = txn.type_of(key)?;
    let has_expired = expires_at > 0 && txn.clocks().leader_deadline(expires_at) <= txn.now().deadline(0);
    let reason_to_drop = if has_expired {
        Some("has expired")
    } else if found.is_some_and(|found| found != ValueType::List) {
        Some("has another type now")
    } else {
        None
    };
    if reason_to_drop.is_none() {
        let end = if is_left { End::First } else { End::Last };
        let list = List::open(txn, key)?;
        list.push(txn, end, [item.to_vec()])?;
        list.notify_push(txn, end);
        let restores_ttl = found.is_none() && expires_at > 0;
        if let Some(entry) = txn.get_any(key)?
            && restores_ttl
        {
            txn.move_value(key, &entry, key, expires_at)?;
        }
    }
    txn.as_system().remove(&receipt_key)?;
    let Some(reason) = reason_to_drop else { return Ok(Reply::Int(1)) };
    let name = key[..key.len().min(128)].escape_ascii();
    Ok(Reply::Verbatim(format!("the list '{name}' of database {database} {reason}")))
}

/// Returns the keys of the first receipts of the current database; in a transaction, of all.
pub(super) fn keys(txn: &mut Txn<'_>) -> Result<Vec<Box<[u8]>>, Stop> {
    if !txn.has_feature(Feature::Receipts)? {
        return Ok(Vec::new());
    }
    let prefix = receipt_key(&[txn.database]);
    let (mut keys, mut has_more) = txn.as_system().names(&prefix, &[], READ_KEYS_MAX)?;
    while has_more && txn.is_nested {
        let (page, more) = txn.as_system().names(&prefix, &keys[keys.len() - 1], READ_KEYS_MAX)?;
        keys.extend(page);
        has_more = more;
    }
    Ok(keys)
}

/// Removes a receipt together with its item, if the client may change its list.
pub(super) fn cancel(txn: &mut Txn<'_>, receipt_key: &[u8]) -> Result<(), Stop> {
    let Some(value) = load(txn, receipt_key)? else { return Ok(()) };
    txn.require(Need::Write(Receipt::decode(&value)?.key))?;
    txn.as_system().remove(receipt_key)
}
