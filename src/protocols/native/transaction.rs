//! TXN: checks, writes and reads several keys at one position in the log. `apexkv_client::protocol` documents the wire
//! format.

use crate::keyspace::args::Args;
use crate::keyspace::command::flags::{BLIND, DIRECT, READ};
use crate::keyspace::command::{Command, KeySpec};
use crate::keyspace::txn::{CommandResult, EntryValue, KeyEntry, RESERVED, Stop, Txn};
use crate::protocols::native::commands::{VALUE, in_session};
use crate::replica::event::TransactionReads;
use crate::service::fault::Fault;
use crate::service::limits::Limits;
use crate::service::replies::reply::{Reply, WriteResult};
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::{LEASED, is_reserved};
use apexkv_client::protocol::{
    NOT_SENT, Status, TXN_ANSWER_BYTES, TXN_BYTES_MAX, TXN_LIFE_MAX, TXN_PARTS_MAX, TXN_RETURNS,
};
use apexkv_client::user::Need;

/// The values of a reply are copied immediately up to this many bytes. Further values are only verified, and streamed
/// later.
const COPIED_BYTES_MAX: usize = 32 << 10;

static READING: Command = Command::new("TXN", 3, KeySpec::Custom(keys), READ | DIRECT, read);
static WRITING: Command = Command::new("TXN", 3, KeySpec::Custom(keys), BLIND | DIRECT, write);

/// A valid TXN.
pub(super) struct ValidTxn {
    /// The command that runs it.
    pub(super) command: &'static Command,
    pub(super) names_lease: bool,
}

/// Validates the value of a TXN.
pub(super) fn validate(value: &[u8], limits: &Limits) -> Result<ValidTxn, Fault> {
    let transaction = TxnRequest::parse(value).map_err(malformed)?;
    transaction.check(limits)?;
    let command = if transaction.operations.len() == transaction.conditions { &READING } else { &WRITING };
    let names_lease = transaction
        .operations
        .iter()
        .any(|operation| matches!(operation, Operation::SetWithLife { life: LEASED.., .. }));
    Ok(ValidTxn { command, names_lease })
}

fn malformed(Malformed(reason): Malformed) -> Fault {
    format!("TXN: {reason}").into()
}

/// A key whose state is part of the reply.
#[derive(Clone, Copy, Debug)]
struct TxnRead<'a> {
    key: &'a [u8],
    /// Whether to return the value, not only the version and TTL.
    with_value: bool,
}

#[derive(Debug, Default)]
struct TxnRequest<'a> {
    /// The conditions, followed by the writes. The writes hold TTLs, not yet expiry times.
    operations: Vec<Operation<'a>>,
    conditions: usize,
    /// The reads that return the state before the writes, after the writes, and when a condition fails.
    before: Vec<TxnRead<'a>>,
    after: Vec<TxnRead<'a>>,
    otherwise: Vec<TxnRead<'a>>,
}

impl<'a> TxnRequest<'a> {
    /// Parses a transaction that [`validate`] has validated, and checks the permissions for its reads.
    fn of(args: &'a Args<'_>, txn: &Txn<'_>) -> Result<TxnRequest<'a>, Stop> {
        let transaction = TxnRequest::parse(&args[VALUE]).map_err(malformed)?;
        for read in transaction.before.iter().chain(transaction.reads()) {
            txn.require(Need::Read(read.key))?;
        }
        Ok(transaction)
    }

    fn parse(value: &'a [u8]) -> Result<TxnRequest<'a>, Malformed> {
        let mut fields = Fields::new(value);
        let conditions = fields.u16()?;
        let writes = fields.u16()?;
        let reads = fields.u16()?;
        let otherwise = fields.u16()?;
        let mut transaction = TxnRequest { conditions: conditions.into(), ..TxnRequest::default() };
        for _ in 0..conditions {
            transaction.operations.push(parse_condition(&mut fields)?);
        }
        for _ in 0..writes {
            let (operation, returns) = parse_write(&mut fields)?;
            transaction.operations.push(operation);
            if returns {
                transaction.before.push(TxnRead { key: operation.key(), with_value: true });
            }
        }
        for _ in 0..reads {
            transaction.after.push(parse_read(&mut fields)?);
        }
        for _ in 0..otherwise {
            transaction.otherwise.push(parse_read(&mut fields)?);
        }
        fields.end()?;
        Ok(transaction)
    }

    fn reads(&self) -> impl Iterator<Item = &TxnRead<'a>> {
        self.after.iter().chain(&self.otherwise)
    }

    fn keys(&self) -> impl Iterator<Item = &'a [u8]> {
        self.operations.iter().map(Operation::key).chain(self.reads().map(|read| read.key))
    }

    fn check(&self, limits: &Limits) -> Result<(), Fault> {
        for key in self.keys() {
            if key.is_empty() || key.len() > limits.key_bytes_max as usize {
                let limit = limits.key_bytes_max;
                return Err(format!(
                    "a key of a TXN has {} bytes; this server takes 1 to {limit} (--max-key-bytes)",
                    key.len()
                )
                .into());
            }
            if is_reserved(key) {
                return Err(RESERVED.into());
            }
        }
        let parts = self.keys().count();
        if parts > TXN_PARTS_MAX {
            return Err(format!("a TXN has {parts} parts, at most {TXN_PARTS_MAX} are possible; split it").into());
        }
        let writes = &self.operations[self.conditions..];
        if writes.len() < 2 {
            return Ok(());
        }
        // At feature level 1, reading any of the values verifies the whole record, including the conditions.
        let bytes: usize = self.operations.iter().map(Operation::bytes).sum();
        if bytes > TXN_BYTES_MAX {
            let what = "the conditions and writes of a TXN with several writes";
            let remedy = "split it, or write the large value alone";
            return Err(format!("{what} have {bytes} bytes, at most {TXN_BYTES_MAX} are possible; {remedy}").into());
        }
        let mut written: Vec<&[u8]> = writes.iter().map(Operation::key).collect();
        written.sort_unstable();
        if written.is_sorted_by(|a, b| a < b) {
            Ok(())
        } else {
            Err("a TXN writes a key twice; keep the last write".into())
        }
    }
}

fn parse_condition<'a>(fields: &mut Fields<'a>) -> Result<Operation<'a>, Malformed> {
    let test = fields.u8()?;
    let length = fields.u32()?;
    let version = fields.u64()?;
    let key = fields.bytes(length as usize)?;
    match (test, version) {
        (1, version) => Ok(Operation::Check { key, version }),
        (2, 0) => Ok(Operation::Present { key }),
        _ => Err(Malformed(format!("a condition of test {test} and version {version}"))),
    }
}

/// Parses a write, and whether it asks for the previous value.
fn parse_write<'a>(fields: &mut Fields<'a>) -> Result<(Operation<'a>, bool), Malformed> {
    let kind = fields.u8()?;
    let key_bytes = fields.u32()?;
    let value_bytes = fields.u32()?;
    let ttl = fields.u64()?;
    let key = fields.bytes(key_bytes as usize)?;
    let value = fields.bytes(value_bytes as usize)?;
    let operation = match (kind & !TXN_RETURNS, ttl) {
        (1, 0) => Operation::Set { key, value },
        (1, ttl) if ttl <= TXN_LIFE_MAX || ttl > LEASED => Operation::SetWithLife { key, value, life: ttl },
        (2, 0) if value.is_empty() => Operation::Remove { key },
        (1, ttl) => {
            return Err(Malformed(format!("a TTL of {ttl} ms; the maximum is {TXN_LIFE_MAX} ms, and 0 means none")));
        }
        _ => {
            return Err(Malformed(format!(
                "a write of kind {kind} with {} bytes of value and a TTL of {ttl}",
                value.len()
            )));
        }
    };
    Ok((operation, kind & TXN_RETURNS != 0))
}

fn parse_read<'a>(fields: &mut Fields<'a>) -> Result<TxnRead<'a>, Malformed> {
    let kind = fields.u8()?;
    let length = fields.u32()?;
    let key = fields.bytes(length as usize)?;
    match kind {
        1 | 2 => Ok(TxnRead { key, with_value: kind == 1 }),
        _ => Err(Malformed(format!("a read of kind {kind}"))),
    }
}

fn keys(args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
    let Ok(transaction) = TxnRequest::parse(&args[VALUE]) else { return };
    for key in transaction.keys().take(TXN_PARTS_MAX) {
        visit(key);
    }
}

/// A transaction without writes: all lookups see one state, whose index is its version.
fn read<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let transaction = TxnRequest::of(args, txn)?;
    let (index, mut checked) = txn.get_all(&transaction.keys().collect::<Vec<_>>())?;
    let mut after = checked.split_off(transaction.conditions);
    let otherwise = after.split_off(transaction.after.len());
    let failed = transaction.operations.iter().zip(&checked).zip(0..).find_map(|((condition, entry), number)| {
        let current = entry.as_ref().map_or(0, |entry| entry.version);
        let holds = if let Operation::Check { version, .. } = condition { current == *version } else { current > 0 };
        (!holds).then_some((number, current))
    });
    Ok(match failed {
        None => build_reply(txn, Ok(index), transaction.after.into_iter().zip(after)),
        Some(failed) => build_reply(txn, Err(failed), transaction.otherwise.into_iter().zip(otherwise)),
    })
}

fn write<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let txn = in_session(txn, args);
    let TxnRequest { mut operations, before, after, otherwise, .. } = TxnRequest::of(args, txn)?;
    for operation in &mut operations {
        if let Operation::SetWithLife { life: life @ ..LEASED, .. } = operation {
            *life = txn.now().deadline(*life);
        }
    }
    if before.is_empty() && after.is_empty() && otherwise.is_empty() {
        return txn.write(&operations, |decided| match decided {
            WriteResult::Written { version, .. } => Reply::Version(version),
            WriteResult::Refused { operation, current } => {
                Reply::Tagged(Status::Conflict, vec![Reply::bytes(conflict(operation, current))])
            }
        });
    }
    let keys = |reads: &[TxnRead<'_>]| reads.iter().map(|read| read.key.into()).collect();
    let done = txn.write_and_read(
        &operations,
        TransactionReads { before: keys(&before), after: keys(&after), otherwise: keys(&otherwise) },
    )?;
    let reads = if done.result.is_ok() { [before, after].concat() } else { otherwise };
    let entries = done.found.into_iter().map(|found| found.map(KeyEntry::from));
    Ok(build_reply(txn, done.result, reads.into_iter().zip(entries)))
}

fn conflict(condition: u16, current: u64) -> Vec<u8> {
    [&current.to_le_bytes()[..], &condition.to_le_bytes()].concat()
}

/// Builds the reply. A value that cannot be read or does not fit is omitted rather than reported as an error, since the
/// writes took effect.
fn build_reply<'a>(
    txn: &mut Txn<'_>,
    result: Result<u64, (u16, u64)>,
    reads: impl Iterator<Item = (TxnRead<'a>, Option<KeyEntry>)>,
) -> Reply<'a> {
    let (status, mut bytes) = match result {
        Ok(version) => (Status::Ok, version.to_le_bytes().to_vec()),
        Err((condition, current)) => (Status::Conflict, conflict(condition, current)),
    };
    let now = txn.now();
    let mut fields = Vec::new();
    let mut sent = 0;
    for (TxnRead { key, with_value }, entry) in reads {
        bytes.put_u64(entry.as_ref().map_or(0, |entry| entry.version));
        let deadline = entry.as_ref().and_then(|entry| txn.deadline(entry).ok());
        bytes.put_u64(deadline.map_or(0, |deadline| now.left(deadline)));
        let wanted = entry.filter(|entry| with_value && (sent == 0 || sent + entry.len() <= TXN_ANSWER_BYTES));
        let length = wanted.as_ref().map_or(0, KeyEntry::len);
        let value = wanted.and_then(|entry| match &entry.value {
            EntryValue::Stored(located) if sent + length > COPIED_BYTES_MAX => {
                txn.store(Need::User).ok()?.check(key, located, 0..located.value_bytes).ok()?;
                txn.reply(key, entry).ok()
            }
            _ => txn.value(key, &entry).ok().map(|value| Reply::Bytes(value.into())),
        });
        bytes.put_u32(if value.is_some() { length as u32 } else { NOT_SENT });
        if let Some(value) = value {
            sent += length;
            fields.extend([Reply::Bytes(std::mem::take(&mut bytes).into()), value]);
        }
    }
    fields.push(Reply::Bytes(bytes.into()));
    Reply::Tagged(status, fields)
}
