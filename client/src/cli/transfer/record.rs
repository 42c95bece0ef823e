//! What an import stores, wherever it comes from.

use apexkv_client::protocol::LARGEST_VALUE;
use apexkv_client::text::escape;
use std::fmt;

/// The number of databases of a cluster.
pub(super) const DATABASES: u8 = 16;
/// A message quotes this many bytes of a key.
const QUOTED_BYTES: usize = 100;

/// What a copy makes of the entries for which [`Element::is_released`] holds.
pub(super) const RELEASED_ENTRIES: &str = "consumer groups differ: entries that XNACK has released now belong to a consumer \
    with an empty name, from which they can be claimed at once";

pub(super) type Bytes = Vec<u8>;

/// A key, or a part of a collection. The parts of a key follow each other.
#[derive(Debug, PartialEq)]
pub(super) struct Record {
    pub(super) database: u8,
    pub(super) key: Bytes,
    /// At least 1. That of the last part counts.
    pub(super) ttl_ms: Option<u64>,
    /// The first part replaces the key, and the others add to it.
    pub(super) is_first: bool,
    pub(super) is_last: bool,
    pub(super) contents: Contents,
}

/// Where a record comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// This line of a file.
    Line(u64),
    Server,
}

#[derive(Debug, PartialEq)]
pub(super) enum Contents {
    String(Bytes),
    Collection(Kind, Vec<Element>),
}

/// The type of a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

impl Kind {
    /// Returns the type that Redis calls `name`.
    pub(super) fn named(name: &str) -> Option<Kind> {
        [Kind::Hash, Kind::List, Kind::Set, Kind::SortedSet, Kind::Stream].into_iter().find(|kind| kind.name() == name)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Hash => "hash",
            Kind::List => "list",
            Kind::Set => "set",
            Kind::SortedSet => "zset",
            Kind::Stream => "stream",
        }
    }
}

#[derive(Debug, PartialEq)]
pub(super) enum Element {
    /// An item of a list, or a member of a set.
    Plain(Bytes),
    /// A field and its value, or a score and its member: the arguments of HSET and ZADD.
    Pair(Bytes, Bytes),
    /// An earlier field of the hash, and the milliseconds until it expires.
    FieldTtl(Bytes, u64),
    Entry {
        id: StreamId,
        fields: Vec<Bytes>,
    },
    Counters {
        last_id: StreamId,
        max_deleted_id: Option<StreamId>,
        entries_added: Option<i64>,
    },
    Group {
        name: Bytes,
        last_delivered_id: StreamId,
        entries_read: Option<i64>,
    },
    Consumer {
        group: Bytes,
        name: Bytes,
    },
    Pending {
        group: Bytes,
        id: StreamId,
        consumer: Bytes,
        delivered_at_ms: Option<i64>,
        deliveries: Option<i64>,
    },
}

impl Element {
    /// Whether this is a pending entry that XNACK has taken from its consumer.
    pub(super) fn is_released(&self) -> bool {
        matches!(self, Element::Pending { consumer, delivered_at_ms: Some(0), .. } if consumer.is_empty())
    }

    /// Returns the total length of its strings.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Element::Plain(one) | Element::FieldTtl(one, _) | Element::Group { name: one, .. } => one.len(),
            Element::Pair(one, other) | Element::Consumer { group: one, name: other } => one.len() + other.len(),
            Element::Pending { group, consumer, .. } => group.len() + consumer.len(),
            Element::Entry { fields, .. } => fields.iter().map(|field| field.len() + size_of::<Bytes>()).sum(),
            Element::Counters { .. } => 0,
        }
    }
}

/// Milliseconds in the upper half, and a sequence number in the lower half.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct StreamId(pub(super) u128);

impl StreamId {
    pub(super) fn parse(text: &str) -> Option<StreamId> {
        let (ms, sequence) = text.split_once('-').unwrap_or((text, "0"));
        let ms: u64 = ms.parse().ok()?;
        let sequence: u64 = sequence.parse().ok()?;
        Some(StreamId(u128::from(ms) << 64 | u128::from(sequence)))
    }
}

impl fmt::Display for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.0 >> 64, self.0 as u64)
    }
}

/// Names a key in a message.
pub(super) fn quote(database: impl Into<u64>, key: &[u8]) -> String {
    let ellipsis = if key.len() > QUOTED_BYTES { "…" } else { "" };
    let name = format!("key '{}{ellipsis}'", escape(&key[..key.len().min(QUOTED_BYTES)]));
    match database.into() {
        0 => name,
        database => format!("{name} of database {database}"),
    }
}

/// Says why a value cannot be imported.
pub(super) fn too_large() -> String {
    format!("no cluster takes a value of more than {LARGEST_VALUE} bytes")
}
