//! XREAD and XREADGROUP. They never wait; [`blocking_read`] tells the client's node whether it should.

use crate::commands::errors::SYNTAX;
use crate::commands::numbers::{integer, parse_integer};
use crate::commands::streams::group::{Group, quoted};
use crate::commands::streams::id::StreamId;
use crate::commands::streams::layout::{ENTRIES, Label, Pending};
use crate::commands::streams::pending::idle_ms;
use crate::commands::streams::stream::{Entry, Stream, UNLIMITED};
use crate::keyspace::args::{Args, OptionReader};
use crate::keyspace::txn::{CommandResult, Stop, Txn};
use crate::runtime::grants;
use crate::service::fault::Fault;
use crate::service::limits::{COUNTED_DELIVERIES_MAX, DELIVERED_BYTES_MAX, DELIVERED_ENTRIES_MAX, entry_bytes_max};
use crate::service::replies::reply::Reply;
use crate::storage::files::feature::Feature;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

const NEW_WITHOUT_GROUP: &str =
    "The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.";

fn meaningless_with_group(id: char) -> Stop {
    format!(
        "The {id} ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by \
         specifying a proper ID, or use the > ID to get new messages. The {id} ID would just return an empty result \
         set."
    )
    .into()
}

/// The arguments of an XREAD or XREADGROUP with BLOCK.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockingRead {
    /// `None` means for ever.
    pub(crate) timeout: Option<Duration>,
    /// The positions of the keys among the arguments. Their ids follow.
    pub(crate) keys: Range<usize>,
    /// The position of the name of the consumer group, if the command has one.
    pub(crate) group_at: Option<usize>,
    /// The most entries that the command reads from a stream.
    pub(crate) count: u64,
    /// Whether the command has CLAIM.
    pub(crate) claims: bool,
}

/// Returns `None` if the command has no BLOCK, or invalid options.
pub(crate) fn blocking_read(args: &Args<'_>) -> Option<BlockingRead> {
    let Options { block_ms, min_idle_ms, count, group_at, keys, .. } = Options::parse(args, false).ok()?;
    let timeout = match block_ms? {
        0 => None,
        ms => Some(Duration::from_millis(ms)),
    };
    Some(BlockingRead {
        timeout,
        keys,
        group_at: (group_at > 0).then_some(group_at),
        count,
        claims: min_idle_ms.is_some(),
    })
}

/// Returns the id that `$` stands for.
pub(crate) fn last_id(txn: &mut Txn<'_>, key: &[u8]) -> Result<String, Stop> {
    Ok(Stream::open(txn, key)?.counters.last_id.to_string())
}

/// Counts the entries that a group has yet to deliver. A missing group has none.
pub(crate) fn count_undelivered(txn: &mut Txn<'_>, key: &[u8], group: &[u8]) -> Result<u64, Stop> {
    let stream = Stream::open(txn, key)?;
    let group = Group::find(txn, &stream, group)?;
    let Some(next) = group.and_then(|group| group.position.last_delivered.next()) else { return Ok(0) };
    let ranks = stream.ranks(txn, ENTRIES, next..=StreamId::MAX)?;
    Ok(ranks.end - ranks.start)
}

pub(super) fn visit_keys(args: &Args<'_>, visit: &mut dyn FnMut(&[u8])) {
    let Ok(options) = Options::parse(args, false) else { return };
    for at in options.keys {
        visit(&args[at]);
    }
}

struct Options {
    block_ms: Option<u64>,
    /// CLAIM.
    min_idle_ms: Option<i64>,
    count: u64,
    /// The position of the group's name, which the consumer's name follows. 0 for XREAD.
    group_at: usize,
    needs_ack: bool,
    keys: Range<usize>,
}

impl Options {
    fn parse(args: &Args<'_>, is_in_script: bool) -> Result<Options, Fault> {
        let mut options =
            Options { block_ms: None, min_idle_ms: None, count: UNLIMITED, group_at: 0, needs_ack: true, keys: 0..0 };
        let has_group = args.is(0, "XREADGROUP");
        let only_with_group =
            |name: &str| format!("The {name} option is only supported by XREADGROUP. You called XREAD instead.");
        let mut rest = OptionReader::new(args, 1);
        loop {
            let option = rest.option().ok_or(SYNTAX)?;
            match &*option {
                "BLOCK" => {
                    let timeout = rest.value()?;
                    if is_in_script {
                        return Err(
                            format!("{} command is not allowed with BLOCK option from scripts", args.text(0)).into()
                        );
                    }
                    let timeout = parse_integer(timeout).ok_or("timeout is not an integer or out of range")?;
                    options.block_ms = Some(u64::try_from(timeout).map_err(|_| "timeout is negative")?);
                }
                "COUNT" => {
                    let count = integer(rest.value()?)?;
                    options.count = if count > 0 { count as u64 } else { UNLIMITED };
                }
                "GROUP" => {
                    options.group_at = rest.position();
                    let _group = rest.value()?;
                    let _consumer = rest.value()?;
                    if !has_group {
                        return Err(only_with_group("GROUP").into());
                    }
                }
                "CLAIM" => {
                    let text = rest.value()?;
                    if !has_group {
                        return Err(only_with_group("CLAIM").into());
                    }
                    let min_idle_ms = parse_integer(text).ok_or("min-idle-time is not an integer or out of range")?;
                    if min_idle_ms < 0 {
                        return Err("min-idle-time must be a positive integer".into());
                    }
                    options.min_idle_ms = Some(min_idle_ms);
                }
                "NOACK" if has_group => options.needs_ack = false,
                "NOACK" => return Err(only_with_group("NOACK").into()),
                "STREAMS" if rest.remaining() > 0 => break,
                _ => return Err(SYNTAX.into()),
            }
        }
        if !rest.remaining().is_multiple_of(2) {
            let name = args.text(0).to_lowercase();
            let id = if has_group { '>' } else { '$' };
            let rule = format!("for each stream key an ID or '{id}' must be specified.");
            return Err(format!("Unbalanced '{name}' list of streams: {rule}").into());
        }
        if has_group && options.group_at == 0 {
            return Err("Missing GROUP option for XREADGROUP".into());
        }
        options.keys = rest.position()..rest.position() + rest.remaining() / 2;
        Ok(options)
    }
}

/// Builds the reply from the keys that have a result.
fn streams_reply<'a>(results: Vec<(Reply<'a>, Reply<'a>)>) -> Reply<'a> {
    if results.is_empty() { Reply::NilArray } else { Reply::Keyed(results) }
}

pub(super) fn xread<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let Options { count, keys, .. } = Options::parse(args, txn.is_in_script)?;
    let mut results = Vec::new();
    for (key, id) in args.from(keys.start).zip(args.from(keys.end)) {
        let stream = Stream::open(txn, key)?;
        let entries = match id {
            b"$" => continue,
            b"+" => stream.list(txn, StreamId::ALL, 1, true)?,
            b">" => return Err(NEW_WITHOUT_GROUP.into()),
            _ => match StreamId::parse(id)?.next().filter(|next| *next <= stream.counters.last_id) {
                Some(next) => stream.list(txn, next..=StreamId::MAX, count, false)?,
                None => continue,
            },
        };
        if entries.count() > 0 {
            results.push((Reply::Bytes(key.into()), txn.list_reply(entries)));
        }
    }
    Ok(streams_reply(results))
}

pub(super) fn xreadgroup<'a>(txn: &mut Txn<'_>, args: &'a Args<'a>) -> CommandResult<'a> {
    let Options { min_idle_ms, count, group_at, needs_ack, keys, .. } = Options::parse(args, txn.is_in_script)?;
    let no_group = |at: usize| {
        let key = quoted(&args[at]);
        let group = quoted(&args[group_at]);
        Fault::coded(format!("NOGROUP No such key {key} or consumer group {group} in XREADGROUP with GROUP option"))
    };
    // All errors come before the first change. As in Redis, the greatest id means the same as `>`.
    let mut streams = Vec::new();
    for (at, id) in keys.clone().zip(args.from(keys.end)) {
        let stream = Stream::open(txn, &args[at])?;
        Group::find(txn, &stream, &args[group_at])?.ok_or_else(|| no_group(at))?;
        let history_start = match id {
            b"$" | b"+" => return Err(meaningless_with_group(id[0].into())),
            b">" => None,
            _ => StreamId::parse(id)?.next(),
        };
        streams.push((at, stream, history_start));
    }
    let name = &args[group_at + 1];
    let reader = Reader { name, label: Label::new(name), needs_ack, now: txn.shared.time.unix_ms() };
    let mut results = Vec::new();
    let mut room = DeliveryRoom::new(txn, count, &args[group_at], name)?;
    for (at, stream, history_start) in &streams {
        // A key may be named twice, so its group is read after the earlier changes.
        let group = &mut Group::find(txn, stream, &args[group_at])?.ok_or_else(|| no_group(*at))?;
        let key = Reply::Bytes(args[*at].into());
        if let Some(start) = history_start {
            results.push((key, reader.deliver_again(txn, stream, group, *start, count)?));
            continue;
        }
        let mut replies = match min_idle_ms {
            Some(min_idle_ms) => reader.claim(txn, stream, group, min_idle_ms, count, &mut room)?,
            None => Vec::new(),
        };
        let wanted = room.entries.min(count - replies.len() as u64);
        let mut entries = stream.entries_after(txn, group.position.last_delivered, wanted)?;
        entries.retain(|entry| room.take(entry));
        for entry in &entries {
            replies.push(if min_idle_ms.is_some() { claim_reply(txn, entry, 0, 0)? } else { entry.reply(txn)? });
        }
        if !entries.is_empty() {
            reader.deliver(txn, stream, group, &entries)?;
        }
        group.see(txn, name, reader.now, !replies.is_empty())?;
        if !replies.is_empty() {
            results.push((key, Reply::Array(replies)));
        }
    }
    Ok(streams_reply(results))
}

/// With CLAIM, each entry also has its idle time and the number of its earlier deliveries.
fn claim_reply(txn: &mut Txn<'_>, entry: &Entry, idle_ms: i64, deliveries: i64) -> CommandResult<'static> {
    txn.charge_items(1, 0)?;
    Ok(Reply::Array(vec![entry.id.reply(), entry.fields_reply(txn)?, Reply::Int(idle_ms), Reply::Int(deliveries)]))
}

/// How many more new entries a call may deliver. Its client reads in a loop, and would retry a refusal for ever.
struct DeliveryRoom {
    entries: u64,
    bytes: usize,
}

impl DeliveryRoom {
    /// What a pending entry takes in the log at most, besides three copies of the names of its group and consumer.
    const PENDING_BYTES: usize = 180;
    /// A delivery needs so many times as much free memory.
    const MEMORY_FACTOR: usize = 8;

    fn new(txn: &Txn<'_>, count: u64, group: &[u8], consumer: &[u8]) -> Result<DeliveryRoom, Stop> {
        let mut entries = DELIVERED_ENTRIES_MAX;
        if count == UNLIMITED {
            return Ok(DeliveryRoom { entries, bytes: DELIVERED_BYTES_MAX });
        }
        if txn.has_feature(Feature::LargeEntries)? {
            let log_bytes = entry_bytes_max().min(grants::run::available() / Self::MEMORY_FACTOR);
            let fitting = log_bytes / (Self::PENDING_BYTES + 3 * (group.len() + consumer.len()));
            entries = (fitting as u64).clamp(entries, COUNTED_DELIVERIES_MAX);
        }
        Ok(DeliveryRoom { entries, bytes: usize::MAX })
    }

    /// Returns whether the entry is delivered. The last one may exceed the bytes, so that any size gets through.
    fn take(&mut self, entry: &Entry) -> bool {
        if self.entries == 0 {
            return false;
        }
        self.bytes = self.bytes.saturating_sub(entry.bytes());
        self.entries = if self.bytes == 0 { 0 } else { self.entries - 1 };
        true
    }
}

/// The consumer of an XREADGROUP.
struct Reader<'a> {
    name: &'a [u8],
    label: Label,
    needs_ack: bool,
    now: u64,
}

impl Reader<'_> {
    /// Records the delivery of the group's next entries.
    fn deliver(
        &self,
        txn: &mut Txn<'_>,
        stream: &Stream<'_>,
        group: &mut Group<'_>,
        entries: &[Entry],
    ) -> Result<(), Stop> {
        let extent = stream.extent(txn)?;
        let position = entries.iter().fold(group.position, |position, entry| extent.advance(position, entry.id));
        group.move_to(txn, position)?;
        if self.needs_ack {
            for &Entry { id, .. } in entries {
                // It is pending already if XGROUP SETID has moved the group back, or after XCLAIM FORCE.
                let owner = group.pending(txn, id)?.map(|pending| pending.consumer);
                let pending = Pending { id, consumer: self.label.clone(), delivered_at: self.now, deliveries: 1 };
                group.assign(txn, &pending, owner.as_ref())?;
            }
        }
        Ok(())
    }

    /// Takes over the `count` pending entries that have been idle the longest, and for at least `min_idle_ms`.
    fn claim(
        &self,
        txn: &mut Txn<'_>,
        stream: &Stream<'_>,
        group: &Group<'_>,
        min_idle_ms: i64,
        count: u64,
        room: &mut DeliveryRoom,
    ) -> Result<Vec<Reply<'static>>, Stop> {
        let mut oldest = BTreeMap::new();
        group.scan_pending(txn, None, StreamId::ALL, |txn, pending| {
            if idle_ms(&pending, self.now) >= min_idle_ms
                && let Some(entry) = txn.briefly(|txn| stream.entry(txn, pending.id))?
            {
                oldest.insert((pending.delivered_at, pending.id), (pending, entry));
                if oldest.len() as u64 > count.min(room.entries) {
                    oldest.pop_last();
                } else {
                    txn.charge_items(2, 0)?;
                }
            }
            Ok(true)
        })?;
        let mut replies = Vec::new();
        for (before, entry) in oldest.into_values() {
            if !room.take(&entry) {
                break;
            }
            replies.push(claim_reply(txn, &entry, idle_ms(&before, self.now), before.deliveries)?);
            let deliveries = before.deliveries.wrapping_add(1);
            let pending = Pending { id: entry.id, consumer: self.label.clone(), delivered_at: self.now, deliveries };
            group.assign(txn, &pending, Some(&before.consumer))?;
        }
        Ok(replies)
    }

    /// Delivers the consumer's pending entries from `start` on. One that has been removed from the stream has no
    /// fields.
    fn deliver_again(
        &self,
        txn: &mut Txn<'_>,
        stream: &Stream<'_>,
        group: &Group<'_>,
        start: StreamId,
        count: u64,
    ) -> CommandResult<'static> {
        let mut replies = Vec::new();
        for pending in group.list_pending(txn, Some(&self.label), start..=StreamId::MAX, count, |_| true)? {
            let Some(entry) = stream.entry(txn, pending.id)? else {
                replies.push(Reply::Array(vec![pending.id.reply(), Reply::NilArray]));
                continue;
            };
            replies.push(entry.reply(txn)?);
            let pending = Pending { delivered_at: self.now, deliveries: pending.deliveries.wrapping_add(1), ..pending };
            group.assign(txn, &pending, Some(&self.label))?;
        }
        group.see(txn, self.name, self.now, false)?;
        Ok(Reply::Array(replies))
    }
}
