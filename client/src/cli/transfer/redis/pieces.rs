//! Reads a collection of a Redis in pieces of about a megabyte.

use super::server::{ReadError, Server, scan_page};
use crate::cli::transfer::record::{Bytes, Element, Kind, StreamId};
use crate::cli::transfer::resp::Reply;
use std::time::{SystemTime, UNIX_EPOCH};

const PIECE_BYTES: usize = 1 << 20;
const COUNT_MAX: usize = 1_000;
/// The size of the first piece, if the size of the key is unknown.
const FIRST_COUNT: usize = 16;

/// Converts the strings of a reply, in which a score follows its member.
pub(super) fn elements(kind: Kind, strings: Vec<Bytes>) -> Vec<Element> {
    let mut strings = strings.into_iter();
    let next = || match (kind, strings.next()?) {
        (Kind::Hash, field) => Some(Element::Pair(field, strings.next()?)),
        (Kind::SortedSet, member) => Some(Element::Pair(strings.next()?, member)),
        (_, item) => Some(Element::Plain(item)),
    };
    std::iter::from_fn(next).collect()
}

/// Where the next piece starts.
enum Position {
    Cursor(Bytes),
    Index(usize),
    /// The entries from the first id to the second, and the counters that follow them. They are read first, so that
    /// they fit the entries.
    Entries(StreamId, StreamId, Element),
    Groups,
    /// The pending entries of these groups; those of the last from this id on.
    Pending(Vec<Bytes>, StreamId),
}

pub(super) struct Pieces<'a> {
    key: &'a [u8],
    kind: Kind,
    position: Option<Position>,
    /// The number of elements to ask for.
    count: usize,
}

fn id(reply: &Reply) -> Option<StreamId> {
    StreamId::parse(reply.text()?)
}

impl<'a> Pieces<'a> {
    /// `bytes` is the key's memory use in the source, if that is known.
    pub(super) fn new(
        server: &mut Server<'_>,
        key: &'a [u8],
        kind: Kind,
        bytes: Option<i64>,
    ) -> Result<Pieces<'a>, ReadError> {
        let position = match kind {
            Kind::List => Position::Index(0),
            Kind::Stream => server.read(&[b"XINFO", b"STREAM", key], |mut info| {
                let last_id = id(&info.take("last-generated-id"))?;
                let max_deleted_id = id(&info.take("max-deleted-entry-id"));
                let counters =
                    Element::Counters { last_id, max_deleted_id, entries_added: info.take("entries-added").int() };
                Some(Position::Entries(StreamId::default(), last_id, counters))
            })?,
            _ => Position::Cursor(b"0".to_vec()),
        };
        let count = if bytes.is_some_and(|bytes| bytes <= PIECE_BYTES as i64) { COUNT_MAX } else { FIRST_COUNT };
        Ok(Pieces { key, kind, position: Some(position), count })
    }

    /// Returns the next elements, which may be none, or `None` at the end.
    pub(super) fn next(&mut self, server: &mut Server<'_>) -> Result<Option<Vec<Element>>, ReadError> {
        let Some(position) = self.position.take() else { return Ok(None) };
        let key = self.key;
        let count = self.count.to_string();
        let (piece, next_position) = match position {
            Position::Cursor(cursor) => {
                let name = match self.kind {
                    Kind::Hash => b"HSCAN",
                    Kind::Set => b"SSCAN",
                    _ => b"ZSCAN",
                };
                let (cursor, strings) = server.read(&[name, key, &cursor, b"COUNT", count.as_bytes()], scan_page)?;
                (elements(self.kind, strings), (cursor != b"0").then_some(Position::Cursor(cursor)))
            }
            Position::Index(start) => {
                let end = start + self.count;
                let items = server.read(
                    &[b"LRANGE", key, start.to_string().as_bytes(), (end - 1).to_string().as_bytes()],
                    Reply::strings,
                )?;
                let next = (items.len() == self.count).then_some(Position::Index(end));
                (elements(self.kind, items), next)
            }
            Position::Entries(start, end, counters) => {
                let from = start.to_string();
                let to = end.to_string();
                let mut entries = server
                    .read(&[b"XRANGE", key, from.as_bytes(), to.as_bytes(), b"COUNT", count.as_bytes()], entries)?;
                match entries.last() {
                    Some(&Element::Entry { id, .. }) if id < end => {
                        (entries, Some(Position::Entries(StreamId(id.0 + 1), end, counters)))
                    }
                    _ => {
                        entries.push(counters);
                        (entries, Some(Position::Groups))
                    }
                }
            }
            Position::Groups => groups(server, key)?,
            Position::Pending(mut groups, start) => {
                let Some(group) = groups.pop() else { return Ok(None) };
                let from = start.to_string();
                let found = server
                    .read(&[b"XPENDING", key, &group, from.as_bytes(), b"+", count.as_bytes()], |all| {
                        pending(&group, all)
                    })?;
                let next = match found.last() {
                    Some(Element::Pending { id, .. }) if found.len() == self.count => id.0.checked_add(1).map(StreamId),
                    _ => None,
                };
                if next.is_some() {
                    groups.push(group);
                }
                (found, Some(Position::Pending(groups, next.unwrap_or_default())))
            }
        };
        self.position = next_position;
        let average = piece.iter().map(Element::bytes).sum::<usize>() / piece.len().max(1);
        self.count = (PIECE_BYTES / average.max(1)).clamp(1, COUNT_MAX.min(4 * self.count));
        Ok(Some(piece))
    }
}

fn entries(reply: Reply) -> Option<Vec<Element>> {
    let entry = |entry: Reply| {
        let [entry_id, fields] = entry.array()?.try_into().ok()?;
        Some(Element::Entry { id: id(&entry_id)?, fields: fields.strings()? })
    };
    reply.array()?.into_iter().map(entry).collect()
}

/// Reads the groups of a stream, with their consumers.
fn groups(server: &mut Server<'_>, key: &[u8]) -> Result<(Vec<Element>, Option<Position>), ReadError> {
    let mut elements = Vec::new();
    let mut names = Vec::new();
    for mut group in server.read(&[b"XINFO", b"GROUPS", key], Reply::array)? {
        let name = group.take("name").bytes().ok_or_else(|| server.malformed())?;
        let last_delivered_id = id(&group.take("last-delivered-id")).ok_or_else(|| server.malformed())?;
        elements.push(Element::Group {
            name: name.clone(),
            last_delivered_id,
            entries_read: group.take("entries-read").int(),
        });
        let consumer =
            |mut consumer: Reply| Some(Element::Consumer { group: name.clone(), name: consumer.take("name").bytes()? });
        let consumers: Vec<Element> = server
            .read(&[b"XINFO", b"CONSUMERS", key, &name], |all| all.array()?.into_iter().map(consumer).collect())?;
        elements.extend(consumers);
        names.push(name);
    }
    Ok((elements, Some(Position::Pending(names, StreamId::default()))))
}

fn pending(group: &[u8], reply: Reply) -> Option<Vec<Element>> {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64;
    let entry = |entry: Reply| {
        let [entry_id, consumer, idle_ms, deliveries] = entry.array()?.try_into().ok()?;
        Some(Element::Pending {
            group: group.to_vec(),
            id: id(&entry_id)?,
            consumer: consumer.bytes()?,
            delivered_at_ms: idle_ms.int().map(|idle_ms| now_ms.saturating_sub(idle_ms)),
            deliveries: deliveries.int(),
        })
    };
    reply.array()?.into_iter().map(entry).collect()
}
