//! The stored format of a stream: the keys and values of its elements.
//!
//! | element | key | value |
//! |---|---|---|
//! | consumer | `c`, group label, consumer label | time seen, long name or mark |
//! | entry | `e`, id | each field and value with its length (4 bytes) |
//! | group | `g`, group label | last delivered id, entries read (-1 if unknown), long name |
//! | counters | `i` | last id, greatest deleted id, entries added, length |
//! | pending entry | `p`, group label, id | time delivered, deliveries, consumer label |
//! | the same, by consumer | `q`, group label, consumer label, id | nothing |
//!
//! An id has 16 bytes and is big-endian, so that it sorts. Other numbers are little-endian and have 8 bytes. Times are
//! Unix milliseconds. The *label* of a name of up to 254 bytes is its length (1 byte) and the name. A longer name has
//! the label 255 and its SHA-256, and is stored as the *long name*, which is otherwise empty. In its
//! place, a consumer that has never got an entry has the *mark* `n`, which release 0.2.0 ignores.
//!
//! The counters always exist, so a stream without entries exists too. They have a fixed size, so a full disk accepts
//! removals.

use crate::commands::streams::id::StreamId;
use crate::keyspace::txn::Stop;
use crate::service::fault::Fault;
use crate::service::replies::fields::split_fields;
use sha2::{Digest, Sha256};

pub(in crate::commands) const ENTRIES: &[u8] = b"e";
pub(super) const GROUPS: &[u8] = b"g";
pub(super) const COUNTERS: &[u8] = b"i";
/// The first byte of the label of a long name.
const LONG: u8 = u8::MAX;
const NEVER_ACTIVE: &[u8] = b"n";
const UNKNOWN: i64 = -1;

/// The error for an element that no command can have written.
pub(super) fn malformed() -> Stop {
    Stop::Abort(Fault::failed("an element of the stream is malformed; remove the key, or restore a backup"))
}

fn take<const N: usize>(bytes: &mut &[u8]) -> Result<[u8; N], Stop> {
    bytes.split_off(..N).and_then(|taken| taken.try_into().ok()).ok_or_else(malformed)
}

#[expect(clippy::big_endian_bytes, reason = "ids sort as bytes")]
fn id_bytes(id: StreamId) -> [u8; 16] {
    id.0.to_be_bytes()
}

#[expect(clippy::big_endian_bytes, reason = "ids sort as bytes")]
fn take_id(bytes: &mut &[u8]) -> Result<StreamId, Stop> {
    take(bytes).map(u128::from_be_bytes).map(StreamId)
}

/// Returns the key of an entry or a pending entry.
pub(super) fn id_key(prefix: &[u8], id: StreamId) -> Vec<u8> {
    [prefix, &id_bytes(id)].concat()
}

/// The inverse of [`id_key`].
pub(in crate::commands) fn id_in(key: &[u8]) -> Result<StreamId, Stop> {
    take_id(&mut &key[key.len().saturating_sub(size_of::<StreamId>())..])
}

/// Stands for the name of a group or a consumer in keys. It is short, and no label is a prefix of another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Label(Vec<u8>);

impl Label {
    pub(super) fn new(name: &[u8]) -> Label {
        Label(if is_long(name) {
            [&[LONG], &Sha256::digest(name)[..]].concat()
        } else {
            [&[name.len() as u8], name].concat()
        })
    }

    /// Returns the name, unless it is long.
    pub(super) fn name(&self) -> Option<&[u8]> {
        short_name(&self.0)
    }

    pub(super) fn group_key(&self) -> Vec<u8> {
        [GROUPS, &self.0].concat()
    }

    /// Returns the prefix of this group's consumers.
    pub(super) fn consumers(&self) -> Vec<u8> {
        [b"c", &self.0[..]].concat()
    }

    pub(super) fn consumer_key(&self, consumer: &Label) -> Vec<u8> {
        [b"c", &self.0[..], &consumer.0].concat()
    }

    /// Returns the prefix of this group's pending entries, or of those of one consumer.
    pub(super) fn pending(&self, consumer: Option<&Label>) -> Vec<u8> {
        match consumer {
            Some(consumer) => [&self.pending_by_consumer()[..], &consumer.0].concat(),
            None => [b"p", &self.0[..]].concat(),
        }
    }

    /// Returns the prefix that [`Label::pending`] has for every consumer of this group.
    pub(super) fn pending_by_consumer(&self) -> Vec<u8> {
        [b"q", &self.0[..]].concat()
    }
}

/// Splits off the label that `bytes` begin with.
pub(super) fn split_label(bytes: &[u8]) -> Option<(Label, &[u8])> {
    let length = match *bytes.first()? {
        LONG => Sha256::output_size(),
        length => usize::from(length),
    };
    let (label, rest) = bytes.split_at_checked(1 + length)?;
    Some((Label(label.to_vec()), rest))
}

fn is_long(name: &[u8]) -> bool {
    name.len() >= usize::from(LONG)
}

fn short_name(label: &[u8]) -> Option<&[u8]> {
    let (&length, name) = label.split_first()?;
    (length != LONG).then_some(name)
}

fn long_name(name: &[u8]) -> &[u8] {
    if is_long(name) { name } else { &[] }
}

/// Returns the value of an entry.
pub(super) fn encode_fields<'a>(fields: impl Iterator<Item = &'a [u8]> + Clone) -> Vec<u8> {
    let mut value = Vec::with_capacity(fields.clone().map(|field| size_of::<u32>() + field.len()).sum());
    for field in fields {
        value.extend_from_slice(&(field.len() as u32).to_le_bytes());
        value.extend_from_slice(field);
    }
    value
}

pub(in crate::commands) fn decode_fields(value: &[u8]) -> Result<Vec<&[u8]>, Stop> {
    split_fields(value).map_err(Stop::Abort)
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counters {
    /// No entry has a greater id.
    pub(super) last_id: StreamId,
    /// The greatest id that XDEL has removed. Trimming does not count.
    pub(super) max_deleted_id: StreamId,
    /// XSETID can set it to any value, so arithmetic on it wraps.
    pub(super) entries_added: i64,
    /// The number of entries. It saves each XADD with MAXLEN two searches of the index.
    pub(super) length: u64,
}

impl Counters {
    pub(super) fn encode(&self) -> Vec<u8> {
        [
            &id_bytes(self.last_id)[..],
            &id_bytes(self.max_deleted_id),
            &self.entries_added.to_le_bytes(),
            &self.length.to_le_bytes(),
        ]
        .concat()
    }

    pub(super) fn decode(mut value: &[u8]) -> Result<Counters, Stop> {
        let last_id = take_id(&mut value)?;
        let max_deleted_id = take_id(&mut value)?;
        let entries_added = i64::from_le_bytes(take(&mut value)?);
        let length = u64::from_le_bytes(take(&mut value)?);
        Ok(Counters { last_id, max_deleted_id, entries_added, length })
    }
}

/// How far a group has read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Position {
    pub(super) last_delivered: StreamId,
    /// How many entries were ever added up to that id, if it is known.
    pub(super) entries_read: Option<i64>,
}

impl Position {
    /// Returns the value of the group `name`.
    pub(super) fn encode(&self, name: &[u8]) -> Vec<u8> {
        [&id_bytes(self.last_delivered)[..], &self.entries_read.unwrap_or(UNKNOWN).to_le_bytes(), long_name(name)]
            .concat()
    }

    /// Also returns the name of the group, given its label.
    pub(super) fn decode(label: &[u8], mut value: &[u8]) -> Result<(Position, Vec<u8>), Stop> {
        let last_delivered = take_id(&mut value)?;
        let entries_read = i64::from_le_bytes(take(&mut value)?);
        let position = Position { last_delivered, entries_read: (entries_read != UNKNOWN).then_some(entries_read) };
        Ok((position, short_name(label).unwrap_or(value).to_vec()))
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Consumer {
    pub(super) name: Vec<u8>,
    /// When it was created, or last got an entry.
    pub(super) seen_at: u64,
    pub(super) was_active: bool,
}

impl Consumer {
    pub(super) fn encode(&self) -> Vec<u8> {
        let rest = if self.was_active || is_long(&self.name) { long_name(&self.name) } else { NEVER_ACTIVE };
        [&self.seen_at.to_le_bytes(), rest].concat()
    }

    pub(super) fn decode(label: &[u8], mut value: &[u8]) -> Result<Consumer, Stop> {
        let seen_at = u64::from_le_bytes(take(&mut value)?);
        Ok(Consumer { name: short_name(label).unwrap_or(value).to_vec(), seen_at, was_active: value != NEVER_ACTIVE })
    }
}

/// An entry that was delivered and not acknowledged. The entry itself may have been removed since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Pending {
    pub(super) id: StreamId,
    pub(super) consumer: Label,
    pub(super) delivered_at: u64,
    pub(super) deliveries: i64,
}

impl Pending {
    pub(super) fn encode(&self) -> Vec<u8> {
        [&self.delivered_at.to_le_bytes()[..], &self.deliveries.to_le_bytes(), &self.consumer.0].concat()
    }

    pub(super) fn decode(id: StreamId, mut value: &[u8]) -> Result<Pending, Stop> {
        let delivered_at = u64::from_le_bytes(take(&mut value)?);
        let deliveries = i64::from_le_bytes(take(&mut value)?);
        Ok(Pending { id, consumer: Label(value.to_vec()), delivered_at, deliveries })
    }
}
