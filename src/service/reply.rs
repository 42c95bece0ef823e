//! The protocol-independent result of a request.

use crate::service::fault::Fault;
use crate::storage::index::state::Located;
use apexkv_client::protocol::Status;
use std::borrow::Cow;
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
    Double(f64),
    Bool(bool),
    Bytes(Cow<'a, [u8]>),
    /// Human-readable text.
    Verbatim(String),
    Array(Vec<Reply<'a>>),
    Map(Vec<(Reply<'a>, Reply<'a>)>),
    /// An out-of-band message, as for a subscriber.
    Push(Vec<Reply<'a>>),
    /// A value that the encoder copies or streams from the store.
    Stored(StoredValue<'a>),
    /// Success at this log index: the version of a write, or the state in which a WATCH began.
    Version(u64),
    /// A sequence of fields with a status that the command chooses.
    Tagged(Status, Vec<Reply<'a>>),
    /// Bytes that the client's protocol has encoded already.
    Encoded(Vec<u8>),
    Error(Fault),
}

/// A byte range of a value that is pinned in the store.
#[derive(Clone, Debug)]
pub(crate) struct StoredValue<'a> {
    pub(crate) key: Cow<'a, [u8]>,
    pub(crate) located: Located,
    pub(crate) range: Range<u32>,
}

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
    /// Explains the failed condition of an entry: either its position among the client's operations, or the error of a guard.
    pub(crate) fn explain(self, operation: u16, current: u64) -> Result<u16, Fault> {
        let of_leases = operation.checked_sub(2 * u16::from(self.has_session)).ok_or(Fault::repeated(current))?;
        of_leases.checked_sub(self.leases).ok_or(Fault::LEASE_GONE)
    }

    /// Builds the reply to a write with these guards.
    pub(crate) fn reply(self, result: WriteResult, reply: WriteReply) -> Reply<'static> {
        let WriteResult::Refused { operation, current } = result else { return reply(result) };
        self.explain(operation, current).map_or_else(Reply::Error, |operation| reply(WriteResult::Refused { operation, current }))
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

    /// Returns its approximate memory usage, not counting stored values.
    pub(crate) fn memory(&self) -> usize {
        let heap = match self {
            Reply::Simple(text) | Reply::Error(Fault { text, .. }) => text.len(),
            Reply::Verbatim(text) => text.len(),
            Reply::Bytes(bytes) => bytes.len(),
            Reply::Encoded(bytes) => bytes.len(),
            Reply::Array(items) | Reply::Push(items) | Reply::Tagged(_, items) => items.iter().map(Reply::memory).sum(),
            Reply::Map(pairs) => pairs.iter().map(|(name, value)| name.memory() + value.memory()).sum(),
            _ => 0,
        };
        size_of::<Reply<'_>>() + heap
    }

    /// Returns the total length of its stored values.
    pub(crate) fn stored_bytes(&self) -> usize {
        match self {
            Reply::Stored(stored) => stored.range.len(),
            Reply::Array(items) | Reply::Tagged(_, items) => items.iter().map(Reply::stored_bytes).sum(),
            _ => 0,
        }
    }

    /// Converts to a reply that borrows nothing. `load` reads each stored value.
    pub(crate) fn into_owned<E>(self, load: &mut dyn FnMut(StoredValue<'a>) -> Result<Vec<u8>, E>) -> Result<Reply<'static>, E> {
        let mut all = |items: Vec<Reply<'a>>| items.into_iter().map(|item| item.into_owned(load)).collect::<Result<Vec<_>, E>>();
        Ok(match self {
            Reply::Silent => Reply::Silent,
            Reply::Nil => Reply::Nil,
            Reply::NilArray => Reply::NilArray,
            Reply::Simple(text) => Reply::Simple(text),
            Reply::Int(number) => Reply::Int(number),
            Reply::Double(number) => Reply::Double(number),
            Reply::Bool(truth) => Reply::Bool(truth),
            Reply::Bytes(bytes) => Reply::Bytes(bytes.into_owned().into()),
            Reply::Verbatim(text) => Reply::Verbatim(text),
            Reply::Array(items) => Reply::Array(all(items)?),
            Reply::Push(items) => Reply::Push(all(items)?),
            Reply::Tagged(status, items) => Reply::Tagged(status, all(items)?),
            Reply::Map(pairs) => {
                let pair = |(name, value): (Reply<'a>, Reply<'a>)| Ok((name.into_owned(load)?, value.into_owned(load)?));
                Reply::Map(pairs.into_iter().map(pair).collect::<Result<_, E>>()?)
            }
            Reply::Stored(stored) => Reply::Bytes(load(stored)?.into()),
            Reply::Version(version) => Reply::Version(version),
            Reply::Encoded(bytes) => Reply::Encoded(bytes),
            Reply::Error(fault) => Reply::Error(fault),
        })
    }

    /// Replaces [`PENDING_VERSION`] by the index of the applied entry.
    pub(crate) fn resolve_version(&mut self, index: u64) {
        match self {
            Reply::Version(version) if *version == PENDING_VERSION => *version = index,
            Reply::Tagged(_, fields) => fields.iter_mut().for_each(|field| field.resolve_version(index)),
            _ => {}
        }
    }
}

impl From<Fault> for Reply<'_> {
    fn from(fault: Fault) -> Self {
        Reply::Error(fault)
    }
}
