//! Reads a large key of a Redis in pieces of about a megabyte. Redis limits a reply only by its number of elements. In
//! a list or a stream, large ones may follow small ones without warning, so a script measures them first.

use super::cursor::{COUNT_MAX, Cursor, FIRST_COUNT, next_count, scan_page};
use super::server::{ReadError, Server};
use super::sizes::{SizedKey, UNMEASURED_COUNT, size};
use crate::cli::transfer::record::{Bytes, Element, Kind, StreamId};
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::stop::Stop;
use std::time::{SystemTime, UNIX_EPOCH};

const MEASURE: &str = include_str!("measure.lua");
/// The script reads a piece in so many steps, to need little memory itself.
const STEPS: usize = 64;
/// Each step walks through a list from one end. So a step has an element for each of so many bytes of the list.
const WALKED_BYTES: usize = 8 << 20;
/// A list that grows while it is read is followed up to this multiple of its length.
const LIST_GROWTH_MAX: usize = 2;

/// Reads a long string, and then compares it, so that it is never a mix of two values. Returns `None` if it has
/// changed, or if the source refuses.
pub(super) fn long_string(server: &mut Server<'_>, key: &[u8], length: usize) -> Result<Option<Bytes>, Stop> {
    let piece_bytes = server.piece_bytes;
    let mut read = |start: usize| {
        let last = (start + piece_bytes - 1).to_string();
        server.call(&[b"GETRANGE", key, start.to_string().as_bytes(), last.as_bytes()]).map(Reply::bytes)
    };
    let mut value = Vec::with_capacity(length);
    for start in (0..=length).step_by(piece_bytes) {
        match read(start)? {
            Some(piece) if piece.len() == piece_bytes.min(length - start) => value.extend(piece),
            _ => return Ok(None),
        }
    }
    for (number, piece) in value.chunks(piece_bytes).enumerate() {
        if read(number * piece_bytes)?.as_deref() != Some(piece) {
            return Ok(None);
        }
    }
    Ok(Some(value))
}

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
    Cursor(Cursor),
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
    /// The length of a list before the first piece, if that is known.
    length: Option<usize>,
    /// The average size of the elements in the last piece.
    element_bytes: usize,
    /// Whether the whole key fits into a piece.
    is_small: bool,
}

fn id(reply: &Reply) -> Option<StreamId> {
    StreamId::parse(reply.text()?)
}

impl<'a> Pieces<'a> {
    pub(super) fn new(server: &mut Server<'_>, sized: &'a SizedKey, kind: Kind) -> Result<Pieces<'a>, ReadError> {
        let key = &sized.name[..];
        let position = match kind {
            Kind::List => Position::Index(0),
            Kind::Stream => server.read(&[b"XINFO", b"STREAM", key], |mut info| {
                let last_id = id(&info.take("last-generated-id"))?;
                let max_deleted_id = id(&info.take("max-deleted-entry-id"));
                let counters =
                    Element::Counters { last_id, max_deleted_id, entries_added: info.take("entries-added").int() };
                Some(Position::Entries(StreamId::default(), last_id, counters))
            })?,
            _ => Position::Cursor(Cursor::new()),
        };
        let is_small = sized.bytes.is_some_and(|bytes| bytes <= server.piece_bytes);
        let count = if is_small { COUNT_MAX } else { FIRST_COUNT };
        // Other large keys may have been copied since this one was measured.
        let length = if kind == Kind::List { size(&server.call(&[b"LLEN", key])?) } else { None };
        Ok(Pieces { key, kind, position: Some(position), count, length, element_bytes: 0, is_small })
    }

    /// Returns how many elements of a list or a stream, from `position` on, fit into a piece; at least one.
    fn fitting(&self, server: &mut Server<'_>, position: &Position) -> Result<usize, Stop> {
        let mut step = self.count.div_ceil(STEPS);
        let (kind, from) = match position {
            _ if self.is_small || self.count == 1 => return Ok(self.count),
            Position::Index(start) => {
                let list_bytes = self.length.unwrap_or(0).saturating_mul(self.element_bytes);
                step = (list_bytes / WALKED_BYTES).clamp(step, self.count);
                ("list", start.to_string())
            }
            Position::Entries(start, ..) => ("stream", start.to_string()),
            _ => return Ok(self.count),
        };
        let values = [kind.to_owned(), from, self.count.to_string(), step.to_string(), server.piece_bytes.to_string()];
        let measured = server.run_script(MEASURE, self.key, &values)?.and_then(|count| usize::try_from(count).ok());
        Ok(measured.unwrap_or(UNMEASURED_COUNT).clamp(1, self.count))
    }

    /// Returns the next elements, which may be none, or `None` at the end.
    pub(super) fn next(&mut self, server: &mut Server<'_>) -> Result<Option<Vec<Element>>, ReadError> {
        let Some(position) = self.position.take() else { return Ok(None) };
        let key = self.key;
        self.count = self.fitting(server, &position)?;
        let count = self.count.to_string();
        let (piece, next_position) = match position {
            Position::Cursor(mut cursor) => {
                let name = match self.kind {
                    Kind::Hash => b"HSCAN",
                    Kind::Set => b"SSCAN",
                    _ => b"ZSCAN",
                };
                let (next, strings) = server.read(&[name, key, &cursor.text, b"COUNT", count.as_bytes()], scan_page)?;
                let names = strings.iter().step_by(if self.kind == Kind::Set { 1 } else { 2 });
                let has_more = cursor.advance(server.role(), next, names)?;
                (elements(self.kind, strings), has_more.then_some(Position::Cursor(cursor)))
            }
            Position::Index(start) => {
                let end = start + self.count;
                let items = server.read(
                    &[b"LRANGE", key, start.to_string().as_bytes(), (end - 1).to_string().as_bytes()],
                    Reply::strings,
                )?;
                if items.len() > self.count {
                    return Err(server.malformed(b"LRANGE").into());
                }
                // LPUSH moves old elements beyond the known length. But the list may also grow faster than it is read.
                let growth = if items.len() == self.count { LIST_GROWTH_MAX } else { 1 };
                let end = start + items.len();
                let has_more =
                    !items.is_empty() && self.length.is_none_or(|length| end < length.saturating_mul(growth));
                let next = has_more.then_some(Position::Index(end));
                (elements(self.kind, items), next)
            }
            Position::Entries(start, end, counters) => {
                let from = start.to_string();
                let to = end.to_string();
                let mut entries = server
                    .read(&[b"XRANGE", key, from.as_bytes(), to.as_bytes(), b"COUNT", count.as_bytes()], entries)?;
                match entries.last() {
                    Some(&Element::Entry { id, .. }) if id < start => return Err(server.malformed(b"XRANGE").into()),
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
                    Some(Element::Pending { id, .. }) if *id < start => {
                        return Err(server.malformed(b"XPENDING").into());
                    }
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
        let bytes = piece.iter().map(Element::bytes).sum::<usize>();
        self.element_bytes = bytes / piece.len().max(1);
        self.count = next_count(self.count, bytes, server.piece_bytes);
        Ok(Some(piece))
    }
}

/// Reads all of a stream but its entries: the counters, then the groups with their consumers and pending entries.
pub(in crate::cli::transfer) fn stream_state(
    server: &mut Server<'_>,
    key: &[u8],
    mut take: impl FnMut(Vec<Element>) -> Result<(), Stop>,
) -> Result<(), ReadError> {
    let sized = SizedKey { name: key.to_vec(), bytes: Some(0), ..SizedKey::default() };
    let mut pieces = Pieces::new(server, &sized, Kind::Stream)?;
    if let Some(Position::Entries(_, _, counters)) = pieces.position.replace(Position::Groups) {
        take(vec![counters])?;
    }
    while let Some(elements) = pieces.next(server)? {
        take(elements)?;
    }
    Ok(())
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
        let name = group.take("name").bytes().ok_or_else(|| server.malformed(b"XINFO"))?;
        let last_delivered_id = id(&group.take("last-delivered-id")).ok_or_else(|| server.malformed(b"XINFO"))?;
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
            // After XNACK the idle time is -1, and any consumer may claim the entry at once.
            delivered_at_ms: idle_ms.int().map(|idle_ms| if idle_ms < 0 { 0 } else { now_ms.saturating_sub(idle_ms) }),
            deliveries: deliveries.int(),
        })
    };
    reply.array()?.into_iter().map(entry).collect()
}
