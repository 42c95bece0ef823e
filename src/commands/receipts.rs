//! Redelivery for BLPOP and BRPOP, while the cluster setting `pop-redelivery` is on. The entry of a pop also stores a *receipt* with the
//! item. The client's node removes it once it has sent the reply. If that does not happen, the leader pushes the item back.
//!
//! The key of a receipt is [`RECEIPTS`] and its id: the number of the database (1 byte) and a random number (16).

use crate::commands::lists::{End, List};
use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, WRITE};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::limits::READ_KEYS_MAX;
use crate::service::reply::Reply;
use crate::storage::files::feature::Feature;
use crate::storage::files::fields::{Fields, Put};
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

/// `name id`: removes a receipt and pushes its item back. Replies 1 if it has, 0 if there is no such receipt, or why it dropped the item.
pub(crate) static REDELIVER: Command = Command::new("apexkv.redeliver", 2, KeySpec::None, WRITE, redeliver);

/// The value of a receipt: side (1), expiry time (8), length of the key (4), key, item.
struct Receipt<'a> {
    is_left: bool,
    /// The leader time at which the list expires, or 0.
    expires_at: u64,
    key: &'a [u8],
    item: &'a [u8],
}

impl<'a> Receipt<'a> {
    fn encode(&self) -> Vec<u8> {
        let mut value = vec![self.is_left.into()];
        value.put_u64(self.expires_at);
        value.put_u32(self.key.len() as u32);
        [&value, self.key, self.item].concat()
    }

    fn decode(value: &'a [u8]) -> Result<Receipt<'a>, Fault> {
        let mut fields = Fields::new(value);
        let mut read = || {
            let (is_left, expires_at, length) = (fields.flag().ok()?, fields.u64().ok()?, fields.u32().ok()?);
            Some(Receipt { is_left, expires_at, key: fields.bytes(length as usize).ok()?, item: fields.rest() })
        };
        read().ok_or_else(|| Fault::failed("a pop receipt has an unknown format; upgrade all nodes"))
    }
}

pub(crate) fn new_id(database: u8) -> ReceiptId {
    let mut id: ReceiptId = rand::random();
    id[0] = database;
    id
}

fn receipt_key(id: &[u8]) -> Vec<u8> {
    [RECEIPTS, id].concat()
}

/// Returns the value of a receipt, if it exists.
fn load(txn: &mut Txn<'_>, receipt_key: &[u8]) -> Result<Option<Vec<u8>>, Stop> {
    let system = &mut txn.as_system();
    system.get(receipt_key)?.map(|entry| system.value(receipt_key, &entry)).transpose()
}

/// Runs `pop`, which takes an item from one side of the list `key`, and stores a receipt for it.
pub(super) fn pop_with_receipt(
    txn: &mut Txn<'_>,
    id: &[u8],
    (key, is_left): (&[u8], bool),
    pop: impl FnOnce(&mut Txn<'_>) -> CommandResult<'static>,
) -> CommandResult<'static> {
    // The last item takes the TTL with it.
    let expires_at = txn.get_any(key)?.map_or(Ok(0), |entry| txn.deadline(&entry))?;
    let reply = pop(txn)?;
    if let Reply::Array(fields) = &reply
        && let [_, Reply::Bytes(item)] = &fields[..]
    {
        txn.as_system().put(&receipt_key(id), Receipt { is_left, expires_at, key, item }.encode(), 0)?;
    }
    Ok(reply)
}

fn redeliver<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    txn.require(Need::Admin)?;
    let (receipt_key, database) = (receipt_key(&args[1]), args[1].first().copied().unwrap_or(0));
    let Some(value) = load(txn, &receipt_key)? else { return Ok(Reply::Int(0)) };
    let (Receipt { is_left, expires_at, key, item }, txn) = (Receipt::decode(&value)?, &mut txn.in_database(database));
    let found = txn.type_of(key)?;
    let reason_to_drop = match found {
        _ if (1..=txn.now().deadline(0)).contains(&expires_at) => Some("has expired"),
        None | Some(ValueType::List) => None,
        Some(_) => Some("has another type now"),
    };
    if reason_to_drop.is_none() {
        List::open(txn, key)?.push(txn, if is_left { End::First } else { End::Last }, [item.to_vec()])?;
        if let Some(entry) = txn.get_any(key)?.filter(|_| found.is_none() && expires_at > 0) {
            txn.move_value((key, &entry), key, expires_at)?;
        }
    }
    txn.as_system().remove(&receipt_key)?;
    let name = key[..key.len().min(128)].escape_ascii();
    Ok(reason_to_drop.map_or(Reply::Int(1), |reason| Reply::Verbatim(format!("the list '{name}' of database {database} {reason}"))))
}

/// Returns the keys of the first receipts of the current database.
pub(super) fn keys(txn: &mut Txn<'_>) -> Result<Vec<Box<[u8]>>, Stop> {
    if !txn.has_feature(Feature::Receipts)? {
        return Ok(Vec::new());
    }
    let prefix = receipt_key(&[txn.database]);
    Ok(txn.as_system().names(&prefix, &[], READ_KEYS_MAX)?.0)
}

/// Removes a receipt together with its item, if the client may change its list.
pub(super) fn cancel(txn: &mut Txn<'_>, receipt_key: &[u8]) -> Result<(), Stop> {
    let Some(value) = load(txn, receipt_key)? else { return Ok(()) };
    txn.require(Need::Write(Receipt::decode(&value)?.key))?;
    txn.as_system().remove(receipt_key)
}
