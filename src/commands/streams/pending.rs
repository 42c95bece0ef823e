//! The commands on pending entries. A function without a comment implements the command of the same name.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::commands::streams::group::{Group, quoted};
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{Label, Pending, Position};
use crate::commands::streams::stream::{Entry, Stream};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;

/// XAUTOCLAIM examines at most this many times COUNT pending entries.
const ATTEMPTS_PER_CLAIM: u64 = 10;
const AUTOCLAIM_DEFAULT_COUNT: u64 = 100;
/// The greatest COUNT that Redis accepts.
const AUTOCLAIM_COUNT_MAX: i64 = i64::MAX / 16;

/// Returns the group that the second argument names.
fn required_group<'s>(txn: &mut Txn<'_>, stream: &'s Stream<'s>, args: &Args<'_>) -> Result<Group<'s>, Stop> {
    let missing = || {
        Fault::coded(format!("NOGROUP No such key {} or consumer group {}", quoted(&args[1]), quoted(&args[2]))).into()
    };
    Group::find(txn, stream, &args[2])?.ok_or_else(missing)
}

/// Returns the milliseconds since the last delivery. That may have been timed by a leader whose clock was ahead.
pub(super) fn idle_ms(pending: &Pending, now: u64) -> i64 {
    now.saturating_sub(pending.delivered_at) as i64
}

pub(super) fn xack<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let stream = Stream::open(txn, &args[1])?;
    let Some(group) = Group::find(txn, &stream, &args[2])? else { return Ok(Reply::Int(0)) };
    let ids = args.from(3).map(StreamId::parse).collect::<Result<Vec<_>, _>>()?;
    let mut acknowledged = 0;
    for id in ids {
        if let Some(pending) = group.pending(txn, id)? {
            group.release(txn, id, &pending.consumer)?;
            acknowledged += 1;
        }
    }
    Ok(Reply::Int(acknowledged))
}

pub(super) fn xpending<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (min_idle, range_at) = match args.len() {
        3 => return summary(txn, args),
        6..=9 if args.is(3, "IDLE") => (integer(&args[4])?, 5),
        6..=9 => (0, 3),
        _ => return Err(SYNTAX.into()),
    };
    let mut rest = OptionReader::new(args, range_at);
    let start = rest.value()?;
    let end = rest.value()?;
    let count = integer(rest.value()?)?.max(0) as u64;
    let consumer = rest.optional_value().map(Label::new);
    let ids = StreamId::parse_interval(start, end)?;
    let stream = Stream::open(txn, &args[1])?;
    let group = required_group(txn, &stream, args)?;
    let now = txn.shared.time.unix_ms();
    let mut replies = Vec::new();
    for pending in
        group.list_pending(txn, consumer.as_ref(), ids, count, |pending| idle_ms(pending, now) >= min_idle)?
    {
        let name = group.consumer_name(txn, &pending.consumer)?;
        replies.push(Reply::Array(vec![
            pending.id.reply(),
            name,
            Reply::Int(idle_ms(&pending, now)),
            Reply::Int(pending.deliveries),
        ]));
    }
    Ok(Reply::Array(replies))
}

/// XPENDING without a range.
fn summary(txn: &mut Txn<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let stream = Stream::open(txn, &args[1])?;
    let group = required_group(txn, &stream, args)?;
    let Some([first, last]) = group.pending_bounds(txn)? else {
        return Ok(Reply::Array(vec![Reply::Int(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    };
    let mut owners = Vec::new();
    for consumer in group.consumers(txn)? {
        let count = group.pending_count(txn, Some(&Label::new(&consumer.name)))?;
        if count > 0 {
            owners.push(Reply::Array(vec![Reply::Bytes(consumer.name.into()), Reply::bytes(count.to_string())]));
        }
    }
    Ok(Reply::Array(vec![
        Reply::Int(group.pending_count(txn, None)? as i64),
        first.reply(),
        last.reply(),
        Reply::Array(owners),
    ]))
}

/// How XCLAIM or XAUTOCLAIM gives entries to a consumer.
struct Claim {
    consumer: Label,
    delivered_at: u64,
    /// RETRYCOUNT.
    deliveries: Option<i64>,
    /// JUSTID, which does not count as a delivery.
    omits_fields: bool,
}

impl Claim {
    fn new(consumer: &[u8], now: u64) -> Claim {
        Claim { consumer: Label::new(consumer), delivered_at: now, deliveries: None, omits_fields: false }
    }

    /// Claims an entry, and returns its part of the reply. One that was not pending counts as delivered once before.
    fn take(
        &self,
        txn: &mut Txn<'_>,
        group: &Group<'_>,
        entry: &Entry,
        before: Option<&Pending>,
    ) -> CommandResult<'static> {
        let so_far = before.map_or(1, |pending| pending.deliveries);
        let counted = if self.omits_fields { so_far } else { so_far.wrapping_add(1) };
        let pending = Pending {
            id: entry.id,
            consumer: self.consumer.clone(),
            delivered_at: self.delivered_at,
            deliveries: self.deliveries.unwrap_or(counted),
        };
        group.assign(txn, &pending, before.map(|pending| &pending.consumer))?;
        if self.omits_fields { Ok(entry.id.reply()) } else { entry.reply(txn) }
    }
}

pub(super) fn xclaim<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let stream = Stream::open(txn, &args[1])?;
    let mut group = required_group(txn, &stream, args)?;
    let now = txn.shared.time.unix_ms();
    let min_idle = parse_integer(&args[4]).ok_or("Invalid min-idle-time argument for XCLAIM")?;
    let ids: Vec<StreamId> = args.from(5).map_while(|id| StreamId::parse(id).ok()).collect();
    let mut claim = Claim::new(&args[3], now);
    let mut is_forced = false;
    let mut last_id = StreamId::ZERO;
    // The client's clock may differ from ours, so a time in the future is no error.
    let in_past = |time: i64| u64::try_from(time).map_or(now, |time| time.min(now));
    let mut rest = OptionReader::new(args, 5 + ids.len());
    while let Some(option) = rest.option() {
        let option = &*option;
        let has_value = rest.remaining() > 0;
        let number = |text| parse_integer(text).ok_or_else(|| format!("Invalid {option} option argument for XCLAIM"));
        match option {
            "FORCE" => is_forced = true,
            "JUSTID" => claim.omits_fields = true,
            "IDLE" if has_value => {
                let idle_ms = number(rest.value()?)?;
                claim.delivered_at = in_past((now as i64).saturating_sub(idle_ms));
            }
            "TIME" if has_value => claim.delivered_at = in_past(number(rest.value()?)?),
            "RETRYCOUNT" if has_value => {
                let count = number(rest.value()?)?;
                claim.deliveries = (count >= 0).then_some(count);
            }
            "LASTID" if has_value => last_id = StreamId::parse(rest.value()?)?,
            _ => return Err(format!("Unrecognized XCLAIM option '{}'", rest.last_text()).into()),
        }
    }
    group.move_to(txn, Position { last_delivered: last_id.max(group.position.last_delivered), ..group.position })?;
    let mut claimed = Vec::new();
    for id in ids {
        let entry = stream.entry(txn, id)?;
        let pending = group.pending(txn, id)?;
        if let Some(entry) = entry {
            let may_claim = pending.as_ref().map_or(is_forced, |pending| idle_ms(pending, now) >= min_idle);
            if may_claim {
                claimed.push(claim.take(txn, &group, &entry, pending.as_ref())?);
            }
        } else if let Some(pending) = pending {
            group.release(txn, id, &pending.consumer)?;
        }
    }
    group.see(txn, &args[3], now, !claimed.is_empty())?;
    Ok(Reply::Array(claimed))
}

pub(super) fn xautoclaim<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let min_idle = parse_integer(&args[4]).ok_or("Invalid min-idle-time argument for XAUTOCLAIM")?;
    let start = StreamId::parse_start(&args[5])?;
    let now = txn.shared.time.unix_ms();
    let mut claim = Claim::new(&args[3], now);
    let mut count = AUTOCLAIM_DEFAULT_COUNT;
    let mut rest = OptionReader::new(args, 6);
    while let Some(option) = rest.option() {
        match &*option {
            "COUNT" => {
                let valid = parse_integer(rest.value()?).filter(|count| (1..=AUTOCLAIM_COUNT_MAX).contains(count));
                count = valid.ok_or("COUNT must be > 0")? as u64;
            }
            "JUSTID" => claim.omits_fields = true,
            _ => return Err(SYNTAX.into()),
        }
    }
    let stream = Stream::open(txn, &args[1])?;
    let group = required_group(txn, &stream, args)?;
    let mut found = Vec::new();
    let mut attempts = count * ATTEMPTS_PER_CLAIM;
    let mut next = StreamId::ZERO;
    group.scan_pending(txn, None, start..=StreamId::MAX, |txn, pending| {
        if attempts == 0 || found.len() as u64 == count {
            next = pending.id;
            return Ok(false);
        }
        attempts -= 1;
        let entry = stream.entry(txn, pending.id)?;
        if entry.is_none() || idle_ms(&pending, now) >= min_idle {
            txn.charge_items(1, 0)?;
            found.push((pending, entry));
        }
        Ok(true)
    })?;
    let mut claimed = Vec::new();
    let mut deleted = Vec::new();
    for (pending, entry) in found {
        if let Some(entry) = entry {
            claimed.push(claim.take(txn, &group, &entry, Some(&pending))?);
        } else {
            group.release(txn, pending.id, &pending.consumer)?;
            deleted.push(pending.id.reply());
        }
    }
    group.see(txn, &args[3], now, !claimed.is_empty())?;
    Ok(Reply::Array(vec![next.reply(), Reply::Array(claimed), Reply::Array(deleted)]))
}
