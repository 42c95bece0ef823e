//! Commands on TTLs, and the options EX, PX, EXAT, PXAT, NX, XX, GT and LT.
//!
//! For a leased key, TTL shows the time left on the lease. EXPIRE and PERSIST detach the key from its lease.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::integer;
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::txn::{CommandResult, KeyEntry, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::storage::files::event_list::EventClass;
use crate::storage::files::expiry_field::{is_evictable, mark_evictable, unmark_evictable};
use apexkv_client::protocol::TXN_LIFE_MAX;
use apexkv_client::user::Need;
use std::ops::RangeInclusive;

/// Upper bound for Unix time in ms. Like Redis, reject a TTL if now + TTL overflows.
pub(super) const NOW_MS_MAX: i64 = 1 << 41;

/// The expiry that a command gives a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expiry {
    Keep,
    Never,
    /// Milliseconds from now.
    In(u64),
    /// Unix time in milliseconds.
    At(i64),
}

impl Expiry {
    /// Parses the option EX, PX, EXAT or PXAT of the command `args`, and its value.
    pub(super) fn parse(args: &Args<'_>, option: &str, value: &[u8]) -> Result<Expiry, Fault> {
        match option {
            "EX" => relative_ms(args, value, 1000).map(Expiry::In),
            "PX" => relative_ms(args, value, 1).map(Expiry::In),
            "EXAT" => scaled(args, value, 1000, 1..=i64::MAX).map(Expiry::At),
            "PXAT" => scaled(args, value, 1, 1..=i64::MAX).map(Expiry::At),
            _ => Err(SYNTAX.into()),
        }
    }

    /// Returns the expiry field, or `None` if the time has passed.
    pub(super) fn resolve(self, current: Option<&KeyEntry>, txn: &mut Txn<'_>) -> Option<u64> {
        let deadline = match self {
            Expiry::Keep => return Some(current.map_or(0, |entry| entry.expires_at)),
            Expiry::Never => return Some(0),
            Expiry::In(ttl) => txn.now().deadline(ttl),
            Expiry::At(unix_ms) => txn.shared.time.leader_time_at(u64::try_from(unix_ms).ok()?, &txn.clocks())?,
        };
        Some(txn.clocks().real_field(deadline))
    }

    /// Like [`Expiry::resolve`], for a command that stores a string. Without a condition, it cannot be taking a lock,
    /// so a new TTL is evictable. A script or a WATCH may be a condition.
    pub(super) fn resolve_for_set(
        self,
        current: Option<&KeyEntry>,
        has_condition: bool,
        txn: &mut Txn<'_>,
    ) -> Option<u64> {
        let field = self.resolve(current, txn)?;
        if has_condition || txn.is_in_script || txn.is_watching {
            return Some(unmark_evictable(field));
        }
        Some(if self == Expiry::Keep { field } else { mark_evictable(field) })
    }

    /// Sets the expiry of an existing key. An evictable key stays so while it has a TTL.
    pub(super) fn apply(self, txn: &mut Txn<'_>, key: &[u8], entry: &KeyEntry) -> Result<(), Stop> {
        let is_cache_entry =
            is_evictable(entry.expires_at) || (txn.completes_mset && !txn.is_watching && !entry.kind.is_collection());
        let Some(field) = self.resolve(Some(entry), txn) else { return txn.delete(key) };
        txn.move_value(key, entry, key, if is_cache_entry { mark_evictable(field) } else { field })?;
        txn.notify(EventClass::Generic, if field == 0 { "persist" } else { "expire" }, key);
        Ok(())
    }
}

/// Parses an argument of the command `args` and converts it to milliseconds. Fails if the result is outside `valid`.
pub(super) fn scaled(args: &Args<'_>, digits: &[u8], unit_ms: i64, valid: RangeInclusive<i64>) -> Result<i64, Fault> {
    let ms = integer(digits)?.checked_mul(unit_ms).filter(|ms| valid.contains(ms));
    ms.ok_or_else(|| format!("invalid expire time in '{}' command", args.text(0).to_lowercase()).into())
}

/// Parses a positive TTL and converts it to milliseconds.
pub(super) fn relative_ms(args: &Args<'_>, digits: &[u8], unit_ms: i64) -> Result<u64, Fault> {
    let ttl = scaled(args, digits, unit_ms, 1..=i64::MAX - NOW_MS_MAX)?;
    Ok((ttl as u64).min(TXN_LIFE_MAX))
}

/// The options of EXPIRE.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Condition {
    pub(super) nx: bool,
    pub(super) xx: bool,
    pub(super) gt: bool,
    pub(super) lt: bool,
}

impl Condition {
    fn parse(args: &Args<'_>) -> Result<Condition, Fault> {
        let mut condition = Condition::default();
        let mut rest = OptionReader::new(args, 3);
        while let Some(option) = rest.option() {
            match &*option {
                "NX" => condition.nx = true,
                "XX" => condition.xx = true,
                "GT" => condition.gt = true,
                "LT" => condition.lt = true,
                _ => return Err(format!("Unsupported option {}", rest.last_text()).into()),
            }
        }
        if condition.nx && (condition.xx || condition.gt || condition.lt) {
            return Err("NX and XX, GT or LT options at the same time are not compatible".into());
        }
        if condition.gt && condition.lt {
            return Err("GT and LT options at the same time are not compatible".into());
        }
        Ok(condition)
    }

    /// Whether the expiry time may change from `current` (0 for no TTL) to `new`.
    pub(super) fn holds(self, current: u64, new: u64) -> bool {
        let has_ttl = current > 0;
        if (self.nx && has_ttl) || (self.xx && !has_ttl) {
            return false;
        }
        let current = if has_ttl { current } else { u64::MAX };
        (!self.gt || new > current) && (!self.lt || new < current)
    }
}

fn change(txn: &mut Txn<'_>, key: &[u8], expiry: Expiry, condition: Condition) -> CommandResult<'static> {
    txn.require(Need::Write(key))?;
    // A time in the past is earlier than every expiry.
    let new = expiry.resolve(None, txn).unwrap_or(0);
    let Some(entry) = txn.get_any(key)? else { return Ok(Reply::Int(0)) };
    if !condition.holds(txn.deadline(&entry)?, txn.clocks().leader_deadline(new)) {
        return Ok(Reply::Int(0));
    }
    expiry.apply(txn, key, &entry)?;
    Ok(Reply::Int(1))
}

/// EXPIRE and PEXPIRE; `unit_ms` is 1000 for seconds.
pub(super) fn expire<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, unit_ms: i64) -> CommandResult<'a> {
    let condition = Condition::parse(args)?;
    let is_past = scaled(args, &args[2], unit_ms, i64::MIN..=i64::MAX)? <= 0;
    let expiry = if is_past { Expiry::At(0) } else { Expiry::In(relative_ms(args, &args[2], unit_ms)?) };
    change(txn, &args[1], expiry, condition)
}

/// EXPIREAT and PEXPIREAT.
pub(super) fn expireat<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, unit_ms: i64) -> CommandResult<'a> {
    let condition = Condition::parse(args)?;
    let unix_ms = scaled(args, &args[2], unit_ms, i64::MIN..=i64::MAX)?;
    change(txn, &args[1], Expiry::At(unix_ms), condition)
}

pub(super) fn persist<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    change(txn, &args[1], Expiry::Never, Condition { xx: true, ..Condition::default() })
}

/// Replies -2 for an absent key, -1 for a key without a TTL, and otherwise `ms(expires_at)` rounded to the unit.
fn report(txn: &mut Txn<'_>, key: &[u8], unit_ms: i64, ms: fn(&mut Txn<'_>, u64) -> i64) -> CommandResult<'static> {
    let Some(entry) = txn.get_any(key)? else { return Ok(Reply::Int(-2)) };
    let expires_at = txn.deadline(&entry)?;
    if expires_at == 0 {
        return Ok(Reply::Int(-1));
    }
    Ok(Reply::Int(ms(txn, expires_at).saturating_add(unit_ms / 2) / unit_ms))
}

/// TTL and PTTL.
pub(super) fn ttl<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, unit_ms: i64) -> CommandResult<'a> {
    // Subtract the millisecond that was added to the expiry time so that the key never expires early.
    report(txn, &args[1], unit_ms, |txn, expires_at| txn.now().left(expires_at) as i64 - 1)
}

/// EXPIRETIME and PEXPIRETIME.
pub(super) fn expiretime<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>, unit_ms: i64) -> CommandResult<'a> {
    report(txn, &args[1], unit_ms, |txn, expires_at| txn.shared.time.unix_ms_at(expires_at, &txn.clocks()))
}
