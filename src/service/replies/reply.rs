//! The protocol-independent result of a request.

use crate::service::fault::Fault;
use crate::service::replies::fields::{PinnedFields, fields_in};
use crate::service::replies::packed::{Item, ListShape, Packed};
use crate::storage::index::state::Located;
use crate::storage::index::store::Checked;
use apexkv_client::protocol::Status;
use std::borrow::Cow;
use std::convert::Infallible;
use std::ops::Range;

/// Placeholder for the log index of a write until its entry is applied.
pub(crate) const PENDING_VERSION: u64 = u64::MAX;

/// What a command returns. It may borrow from the request.
#[derive(Clone, Debug)]
pub(crate) enum Reply<'a> {
    /// Encodes to nothing. The protocol sends its own reply later.
    Silent,
    Nil,
    NilArray,
    /// A short status line, like `OK`.
    Simple(Cow<'static, str>),
    Int(i64),
    /// A string in RESP2, and so in most scripts.
    Double(f64),
    /// A double that scripts get as a number. Only the embedding API has it.
    LuaNumber(f64),
    Bool(bool),
    Bytes(Cow<'a, [u8]>),
    /// Human-readable text.
    Verbatim(String),
    Array(Vec<Reply<'a>>),
    /// An array in RESP2.
    Set(Vec<Reply<'a>>),
    /// A flat array in RESP2.
    Map(Vec<(Reply<'a>, Reply<'a>)>),
    /// An array of pairs in RESP3 and a flat array in RESP2, like members with their scores.
    Pairs(Vec<(Reply<'a>, Reply<'a>)>),
    /// A map in RESP3 and an array of pairs in RESP2, like the streams of XREAD.
    Keyed(Vec<(Reply<'a>, Reply<'a>)>),
    /// An array, a set, a map or pairs, with the items in one buffer.
    Packed(PackedList),
    /// An out-of-band message, as for a subscriber.
    Push(Vec<Reply<'a>>),
    /// A value that the encoder copies or streams from the store.
    Stored(StoredValue<'a>),
    /// The array of the fields in such a value; see `fields.rs`.
    StoredFields(StoredValue<'a>),
    /// These two once the executor has verified them. They are always streamed.
    Pinned(Checked),
    PinnedFields(PinnedFields),
    /// Success at this log index: the version of a write, or the state in which a WATCH began.
    Version(u64),
    /// A sequence of fields with a status that the command chooses.
    Tagged(Status, Vec<Reply<'a>>),
    /// Bytes that the client's protocol has encoded already.
    Encoded(Vec<u8>),
    Error(Fault),
}

pub(crate) type PackedList = Packed<Reply<'static>>;

impl PackedList {
    /// Returns the same reply with a [`Reply`] for each item.
    pub(crate) fn unpack(mut self) -> Reply<'static> {
        let mut others = std::mem::take(&mut self.others).into_iter();
        let mut items = self.iter().filter_map(|item| match item {
            Item::Bytes(bytes) => Some(Reply::bytes(bytes)),
            Item::Double(number) => Some(Reply::Double(number)),
            Item::Fields(value) => {
                Some(Reply::Array(Vec::from_iter(fields_in(value)).into_iter().map(Reply::bytes).collect()))
            }
            Item::Other => others.next(),
        });
        let mut next = || items.next().expect("the list has counted its items");
        let singles = 0..self.count();
        let pairs = 0..self.count() / 2;
        match self.shape {
            ListShape::Array => Reply::Array(singles.map(|_| next()).collect()),
            ListShape::Set => Reply::Set(singles.map(|_| next()).collect()),
            ListShape::Map => Reply::Map(pairs.map(|_| (next(), next())).collect()),
            ListShape::Pairs => Reply::Pairs(pairs.map(|_| (next(), next())).collect()),
            ListShape::Entries => Reply::Array(pairs.map(|_| Reply::Array(vec![next(), next()])).collect()),
        }
    }
}

/// A byte range of a value that is pinned in the store.
#[derive(Clone, Debug)]
pub(crate) struct StoredValue<'a> {
    pub(crate) key: Cow<'a, [u8]>,
    pub(crate) located: Located,
    pub(crate) range: Range<u32>,
}

/// What a stored value stands for in a reply.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StoredShape {
    Bytes,
    Fields,
}

type Load<'f, E> = dyn FnMut(StoredValue<'_>, StoredShape) -> Result<Reply<'static>, E> + 'f;

/// The result of applying a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteResult {
    Written {
        version: u64,
        /// How many of its keys existed before. Counted only if the write asked for it.
        existed: usize,
    },
    /// A condition failed. Has the index of its operation and the current version of its key.
    Refused { operation: u16, current: u64 },
}

/// Builds the reply to a write. It runs on whichever thread learns the outcome, so it must not read values.
pub(crate) type WriteReply = fn(WriteResult) -> Reply<'static>;

/// The operations that the server has put before those of the client: two for a session, then one for each lease.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Guards {
    pub(crate) has_session: bool,
    pub(crate) leases: u16,
}

impl Guards {
    /// Explains the failed condition of an entry: either its position among the client's operations, or the error of a
    /// guard.
    pub(crate) fn explain(self, operation: u16, current: u64) -> Result<u16, Fault> {
        let of_session = if self.has_session { 2 } else { 0 };
        let of_leases = operation.checked_sub(of_session).ok_or(Fault::repeated(current))?;
        of_leases.checked_sub(self.leases).ok_or(Fault::LEASE_GONE)
    }

    /// Builds the reply to a write with these guards.
    pub(crate) fn reply(self, result: WriteResult, reply: WriteReply) -> Reply<'static> {
        let WriteResult::Refused { operation, current } = result else { return reply(result) };
        match self.explain(operation, current) {
            Ok(operation) => reply(WriteResult::Refused { operation, current }),
            Err(fault) => Reply::Error(fault),
        }
    }
}

impl<'a> Reply<'a> {
    pub(crate) const OK: Reply<'static> = Reply::simple("OK");

    pub(crate) const fn simple(text: &'static str) -> Reply<'static> {
        Reply::Simple(Cow::Borrowed(text))
    }

    /// Creates a reply with a copy of `bytes`.
    pub(crate) fn bytes(bytes: impl AsRef<[u8]>) -> Reply<'static> {
        Reply::Bytes(bytes.as_ref().to_vec().into())
    }

    pub(crate) fn count(count: usize) -> Reply<'static> {
        Reply::Int(count as i64)
    }

    /// Returns a map with these names.
    pub(crate) fn fields(fields: impl IntoIterator<Item = (&'static str, Self)>) -> Self {
        Reply::Map(fields.into_iter().map(|(name, value)| (Reply::Bytes(name.as_bytes().into()), value)).collect())
    }

    /// Returns the reply to a HELP subcommand.
    pub(crate) fn help(lines: &[&'static str]) -> Reply<'static> {
        Reply::Array(lines.iter().map(|line| Reply::simple(line)).collect())
    }

    /// Adds up `size` over the replies that it contains directly.
    fn sum(&self, size: fn(&Self) -> usize) -> usize {
        match self {
            Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Tagged(_, items) => {
                items.iter().map(size).sum()
            }
            Reply::Map(pairs) | Reply::Pairs(pairs) | Reply::Keyed(pairs) => {
                pairs.iter().map(|(name, value)| size(name) + size(value)).sum()
            }
            _ => 0,
        }
    }

    /// Returns its approximate memory usage, not counting stored values.
    pub(crate) fn memory(&self) -> usize {
        let heap = match self {
            Reply::Simple(text) | Reply::Error(Fault { text, .. }) => text.len(),
            Reply::Verbatim(text) => text.len(),
            Reply::Bytes(bytes) => bytes.len(),
            Reply::Encoded(bytes) => bytes.len(),
            Reply::Stored(stored) | Reply::StoredFields(stored) => stored.key.len(),
            Reply::Pinned(value) => value.heap_bytes(),
            Reply::Packed(list) => list.bytes() + list.others.iter().map(Reply::memory).sum::<usize>(),
            _ => self.sum(Reply::memory),
        };
        size_of::<Reply<'_>>() + heap
    }

    /// Returns the total length of its stored values.
    pub(crate) fn stored_bytes(&self) -> usize {
        match self {
            Reply::Stored(stored) | Reply::StoredFields(stored) => stored.range.len(),
            Reply::Pinned(value) => value.bytes as usize,
            // At least as much as any encoding takes.
            Reply::PinnedFields(fields) => fields.text_bytes + 8 * fields.count,
            Reply::Packed(list) => list.others.iter().map(Reply::stored_bytes).sum(),
            _ => self.sum(Reply::stored_bytes),
        }
    }

    /// Converts to a reply that borrows nothing. `load` replaces each stored value.
    pub(crate) fn into_owned<E>(self, load: &mut Load<'_, E>) -> Result<Reply<'static>, E> {
        let mut all =
            |items: Vec<Reply<'a>>| items.into_iter().map(|item| item.into_owned(load)).collect::<Result<Vec<_>, E>>();
        Ok(match self {
            Reply::Silent => Reply::Silent,
            Reply::Nil => Reply::Nil,
            Reply::NilArray => Reply::NilArray,
            Reply::Simple(text) => Reply::Simple(text),
            Reply::Int(number) => Reply::Int(number),
            Reply::Double(number) => Reply::Double(number),
            Reply::LuaNumber(number) => Reply::LuaNumber(number),
            Reply::Bool(truth) => Reply::Bool(truth),
            Reply::Bytes(bytes) => Reply::Bytes(bytes.into_owned().into()),
            Reply::Verbatim(text) => Reply::Verbatim(text),
            Reply::Array(items) => Reply::Array(all(items)?),
            Reply::Set(items) => Reply::Set(all(items)?),
            Reply::Packed(mut list) => {
                list.others = all(list.others)?;
                Reply::Packed(list)
            }
            Reply::Push(items) => Reply::Push(all(items)?),
            Reply::Tagged(status, items) => Reply::Tagged(status, all(items)?),
            Reply::Map(pairs) => Reply::Map(owned_pairs(pairs, load)?),
            Reply::Pairs(pairs) => Reply::Pairs(owned_pairs(pairs, load)?),
            Reply::Keyed(pairs) => Reply::Keyed(owned_pairs(pairs, load)?),
            Reply::Stored(stored) => load(stored, StoredShape::Bytes)?,
            Reply::StoredFields(stored) => load(stored, StoredShape::Fields)?,
            Reply::Pinned(value) => Reply::Pinned(value),
            Reply::PinnedFields(fields) => Reply::PinnedFields(fields),
            Reply::Version(version) => Reply::Version(version),
            Reply::Encoded(bytes) => Reply::Encoded(bytes),
            Reply::Error(fault) => Reply::Error(fault),
        })
    }

    /// Converts to a reply that borrows nothing, without reading its stored values.
    pub(crate) fn into_static(self) -> Reply<'static> {
        let Ok(reply) = self.into_owned::<Infallible>(&mut |StoredValue { key, located, range }, shape| {
            let stored = StoredValue { key: key.into_owned().into(), located, range };
            Ok(match shape {
                StoredShape::Bytes => Reply::Stored(stored),
                StoredShape::Fields => Reply::StoredFields(stored),
            })
        });
        reply
    }

    /// Replaces [`PENDING_VERSION`] by the index of the applied entry.
    pub(crate) fn resolve_version(&mut self, index: u64) {
        match self {
            Reply::Version(version) if *version == PENDING_VERSION => *version = index,
            Reply::Tagged(_, fields) => {
                for field in fields {
                    field.resolve_version(index);
                }
            }
            _ => {}
        }
    }
}

fn owned_pairs<'a, E>(
    pairs: Vec<(Reply<'a>, Reply<'a>)>,
    load: &mut Load<'_, E>,
) -> Result<Vec<(Reply<'static>, Reply<'static>)>, E> {
    pairs.into_iter().map(|(name, value)| Ok((name.into_owned(load)?, value.into_owned(load)?))).collect()
}

impl From<Fault> for Reply<'_> {
    fn from(fault: Fault) -> Self {
        Reply::Error(fault)
    }
}
