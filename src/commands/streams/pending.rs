//! The commands on pending entries. A function without a comment implements the command of the same name.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::commands::streams::group::{Group, quoted};
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{Label, Pending, Position};
use crate::commands::streams::stream::{Entry, Stream, now_ms};
use crate::keyspace::args::Args;
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::service::fault::Fault;
use crate::service::reply::Reply;

/// XAUTOCLAIM examines at most this many times COUNT pending entries.
const ATTEMPTS_PER_CLAIM: u64 = 10;
const AUTOCLAIM_DEFAULT_COUNT: u64 = 100;
/// The greatest COUNT that Redis accepts.
const AUTOCLAIM_COUNT_MAX: i64 = i64::MAX / 16;

/// Returns the group that the second argument names.
fn required_group<'s>(txn: &mut Txn<'_>, stream: &'s Stream<'s>, args: &Args<'_>) -> Result<Group<'s>, Stop> {
    let missing = || Fault::coded(format!("NOGROUP No such key {} or consumer group {}", quoted(&args[1]), quoted(&args[2]))).into();
    Group::find(txn, stream, &args[2])?.ok_or_else(missing)
}

/// Returns the milliseconds since the last delivery. That may have been timed by a leader whose clock was ahead.
pub(super) fn idle_ms(pending: &Pending, now: u64) -> i64 {
    now.saturating_sub(pending.delivered_at) as i64
}

pub(super) fn xack<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (stream, mut acknowledged) = (Stream::open(txn, &args[1])?, 0);
    let Some(group) = Group::find(txn, &stream, &args[2])? else { return Ok(Reply::Int(0)) };
    for id in args.from(3).map(StreamId::parse).collect::<Result<Vec<_>, _>>()? {
        if let Some(pending) = group.pending(txn, id)? {
            group.release(txn, id, &pending.consumer)?;
            acknowledged += 1;
        }
    }
    Ok(Reply::Int(acknowledged))
}

pub(super) fn xpending<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let (min_idle, at) = match args.len() {
        3 => return summary(txn, args),
        6..=9 if args.is(3, "IDLE") => (integer(&args[4])?, 5),
        6..=9 => (0, 3),
        _ => return Err(SYNTAX.into()),
    };
    let count = integer(args.get(at + 2).ok_or(SYNTAX)?)?.max(0) as u64;
    let (ids, consumer) = (StreamId::parse_interval(&args[at], &args[at + 1])?, args.get(at + 3).map(Label::new));
    let stream = Stream::open(txn, &args[1])?;
    let (group, now, mut replies) = (required_group(txn, &stream, args)?, now_ms(), Vec::new());
    for pending in group.list_pending(txn, consumer.as_ref(), ids, count, |pending| idle_ms(pending, now) >= min_idle)? {
        let name = group.consumer_name(txn, &pending.consumer)?;
        replies.push(Reply::Array(vec![pending.id.reply(), name, Reply::Int(idle_ms(&pending, now)), Reply::Int(pending.deliveries)]));
    }
    Ok(Reply::Array(replies))
}

/// XPENDING without a range.
fn summary(txn: &mut Txn<'_>, args: &Args<'_>) -> CommandResult<'static> {
    let stream = Stream::open(txn, &args[1])?;
    let (group, mut owners) = (required_group(txn, &stream, args)?, Vec::new());
    let Some([first, last]) = group.pending_bounds(txn)? else {
        return Ok(Reply::Array(vec![Reply::Int(0), Reply::Nil, Reply::Nil, Reply::NilArray]));
    };
    for consumer in group.consumers(txn)? {
        if let count @ 1.. = group.pending_count(txn, Some(&Label::new(&consumer.name)))? {
            owners.push(Reply::Array(vec![Reply::Bytes(consumer.name.into()), Reply::bytes(count.to_string())]));
        }
    }
    Ok(Reply::Array(vec![Reply::Int(group.pending_count(txn, None)? as i64), first.reply(), last.reply(), Reply::Array(owners)]))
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
    fn take(&self, txn: &mut Txn<'_>, group: &Group<'_>, entry: &Entry, before: Option<&Pending>) -> CommandResult<'static> {
        let counted = before.map_or(1, |pending| pending.deliveries).wrapping_add((!self.omits_fields).into());
        let (consumer, deliveries) = (self.consumer.clone(), self.deliveries.unwrap_or(counted));
        let pending = Pending { id: entry.id, consumer, delivered_at: self.delivered_at, deliveries };
        group.assign(txn, &pending, before.map(|pending| &pending.consumer))?;
        if self.omits_fields { Ok(entry.id.reply()) } else { entry.reply(txn) }
    }
}

pub(super) fn xclaim<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let stream = Stream::open(txn, &args[1])?;
    let (mut group, now) = (required_group(txn, &stream, args)?, now_ms());
    let min_idle = parse_integer(&args[4]).ok_or("Invalid min-idle-time argument for XCLAIM")?;
    let ids: Vec<StreamId> = args.from(5).map_while(|id| StreamId::parse(id).ok()).collect();
    let (mut claim, mut is_forced, mut last_id, mut at) = (Claim::new(&args[3], now), false, StreamId::ZERO, 5 + ids.len());
    // The client's clock may differ from ours, so a time in the future is no error.
    let in_past = |time: i64| u64::try_from(time).map_or(now, |time| time.min(now));
    while at < args.len() {
        let option = &*args.option(at);
        let number = |text| parse_integer(text).ok_or_else(|| format!("Invalid {option} option argument for XCLAIM"));
        match (option, args.get(at + 1)) {
            ("FORCE", _) => is_forced = true,
            ("JUSTID", _) => claim.omits_fields = true,
            ("IDLE", Some(ms)) => (claim.delivered_at, at) = (in_past((now as i64).saturating_sub(number(ms)?)), at + 1),
            ("TIME", Some(time)) => (claim.delivered_at, at) = (in_past(number(time)?), at + 1),
            ("RETRYCOUNT", Some(count)) => (claim.deliveries, at) = (Some(number(count)?).filter(|count| *count >= 0), at + 1),
            ("LASTID", Some(id)) => (last_id, at) = (StreamId::parse(id)?, at + 1),
            _ => return Err(format!("Unrecognized XCLAIM option '{}'", args.text(at)).into()),
        }
        at += 1;
    }
    group.move_to(txn, Position { last_delivered: last_id.max(group.position.last_delivered), ..group.position })?;
    let mut claimed = Vec::new();
    for id in ids {
        match (stream.entry(txn, id)?, group.pending(txn, id)?) {
            (None, Some(pending)) => group.release(txn, id, &pending.consumer)?,
            (Some(entry), pending) if pending.as_ref().map_or(is_forced, |pending| idle_ms(pending, now) >= min_idle) => {
                claimed.push(claim.take(txn, &group, &entry, pending.as_ref())?);
            }
            _ => {}
        }
    }
    if !claimed.is_empty() {
        group.see(txn, &args[3], now)?;
    }
    Ok(Reply::Array(claimed))
}

pub(super) fn xautoclaim<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let min_idle = parse_integer(&args[4]).ok_or("Invalid min-idle-time argument for XAUTOCLAIM")?;
    let (start, now) = (StreamId::parse_start(&args[5])?, now_ms());
    let (mut claim, mut count, mut at) = (Claim::new(&args[3], now), AUTOCLAIM_DEFAULT_COUNT, 6);
    while at < args.len() {
        match (&*args.option(at), args.get(at + 1)) {
            ("COUNT", Some(text)) => {
                let valid = parse_integer(text).filter(|count| (1..=AUTOCLAIM_COUNT_MAX).contains(count));
                (count, at) = (valid.ok_or("COUNT must be > 0")? as u64, at + 2);
            }
            ("JUSTID", _) => (claim.omits_fields, at) = (true, at + 1),
            _ => return Err(SYNTAX.into()),
        }
    }
    let stream = Stream::open(txn, &args[1])?;
    let group = required_group(txn, &stream, args)?;
    let (mut found, mut attempts, mut next) = (Vec::new(), count * ATTEMPTS_PER_CLAIM, StreamId::ZERO);
    group.scan_pending(txn, None, start..=StreamId::MAX, |txn, pending| {
        if attempts == 0 || found.len() as u64 == count {
            next = pending.id;
            return Ok(false);
        }
        attempts -= 1;
        let entry = stream.entry(txn, pending.id)?;
        if entry.is_none() || idle_ms(&pending, now) >= min_idle {
            found.push((pending, entry));
        }
        Ok(true)
    })?;
    let (mut claimed, mut deleted) = (Vec::new(), Vec::new());
    for (pending, entry) in found {
        if let Some(entry) = entry {
            claimed.push(claim.take(txn, &group, &entry, Some(&pending))?);
        } else {
            group.release(txn, pending.id, &pending.consumer)?;
            deleted.push(pending.id.reply());
        }
    }
    if !claimed.is_empty() {
        group.see(txn, &args[3], now)?;
    }
    Ok(Reply::Array(vec![next.reply(), Reply::Array(claimed), Reply::Array(deleted)]))
}
