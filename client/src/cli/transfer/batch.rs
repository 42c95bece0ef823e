//! The commands that store some keys of one database. They are grouped into *writes*, each of which is atomic and can
//! be repeated, so that a batch can be sent again from any write whose outcome is unknown.

use super::record::{Bytes, Element, Kind, Origin};
use super::resp::encode;

/// A batch is sent at this size. The replies to it fit into what a node buffers for a client that is still sending.
pub(super) const WRITES_MAX: usize = 8_000;
pub(super) const BYTES_MAX: usize = 1 << 20;
/// Over a thousand years. HPEXPIRE refuses twice as much.
const FIELD_TTL_MS_MAX: u64 = 1 << 45;
/// An empty stream is created by adding and removing a group.
const CREATING_GROUP: &[u8] = b"import";

/// A SET, or a transaction that stores a part of a collection.
pub(super) struct Write {
    pub(super) key: Bytes,
    pub(super) origin: Origin,
    /// Where its commands start in the batch, and how many they are.
    pub(super) start: usize,
    pub(super) commands: usize,
    pub(super) part: Part,
    /// What its last command must reply, if that is the length of a list or a stream.
    pub(super) length: Option<u64>,
}

/// The place of a write among those of its key.
#[derive(Clone, Copy)]
pub(super) struct Part {
    pub(super) is_first: bool,
    pub(super) is_last: bool,
    /// The items of a list, or the entries of a stream, in the earlier parts.
    pub(super) offset: u64,
}

impl Part {
    /// Whether the key has no other parts.
    pub(super) fn is_whole(self) -> bool {
        self.is_first && self.is_last
    }
}

#[derive(Default)]
pub(super) struct Batch {
    pub(super) database: u8,
    pub(super) bytes: Vec<u8>,
    pub(super) writes: Vec<Write>,
    /// The commands of the write that is being added.
    commands: usize,
    /// Whether the sender makes one transaction of the whole batch, so that a write needs none.
    is_one_transaction: bool,
}

fn text(value: impl ToString) -> Bytes {
    value.to_string().into_bytes()
}

impl Batch {
    pub(super) fn new(database: u8) -> Batch {
        Batch { database, ..Batch::default() }
    }

    /// Returns a batch whose sender selects the database, and adds MULTI and EXEC.
    pub(super) fn for_one_transaction() -> Batch {
        Batch { is_one_transaction: true, ..Batch::default() }
    }

    /// Adds a write that is one command.
    pub(super) fn add_command(&mut self, key: &[u8], args: &[&[u8]]) {
        let start = self.bytes.len();
        encode(&mut self.bytes, args);
        let part = Part { is_first: true, is_last: true, offset: 0 };
        self.writes.push(Write { key: key.to_vec(), origin: Origin::Server, start, commands: 1, part, length: None });
    }

    pub(super) fn is_full(&self) -> bool {
        self.writes.len() >= WRITES_MAX || self.bytes.len() >= BYTES_MAX
    }

    fn command(&mut self, args: &[&[u8]]) {
        encode(&mut self.bytes, args);
        self.commands += 1;
    }

    /// Adds a command with those of its options that have a value.
    fn command_with(&mut self, args: &[&[u8]], options: &[(&str, Option<Bytes>)]) {
        let options = options.iter().filter_map(|(name, value)| Some([name.as_bytes(), value.as_deref()?])).flatten();
        self.command(&args.iter().copied().chain(options).collect::<Vec<_>>());
    }

    pub(super) fn add_string(&mut self, key: Bytes, value: &[u8], ttl_ms: Option<u64>, origin: Origin) {
        let start = self.bytes.len();
        match ttl_ms {
            Some(ttl_ms) => encode(&mut self.bytes, &[b"SET", &key, value, b"PX", &text(ttl_ms)]),
            None => encode(&mut self.bytes, &[b"SET", &key, value]),
        }
        let part = Part { is_first: true, is_last: true, offset: 0 };
        self.writes.push(Write { key, origin, start, commands: 1, part, length: None });
    }

    /// Returns a batch that removes a key. It counts as a first part, because the key may be stored afterwards and must
    /// then stay.
    pub(super) fn removal(database: u8, key: &[u8]) -> Batch {
        let mut batch = Batch::new(database);
        let part = Part { is_first: true, is_last: false, offset: 0 };
        batch.add_part(key, Kind::Set, &[], part, None, Origin::Server);
        batch
    }

    /// Adds a part of a collection. Returns the offset of the next part.
    pub(super) fn add_part(
        &mut self,
        key: &[u8],
        kind: Kind,
        elements: &[Element],
        part: Part,
        ttl_ms: Option<u64>,
        origin: Origin,
    ) -> u64 {
        let start = self.bytes.len();
        let added =
            elements.iter().filter(|element| matches!(element, Element::Plain(_) | Element::Entry { .. })).count();
        let length = part.offset + added as u64;
        if !self.is_one_transaction {
            self.command(&[b"MULTI"]);
        }
        if part.is_first || (kind == Kind::List && part.offset == 0) {
            self.command(&[b"DEL", key]);
        } else if kind == Kind::List {
            // This removes what an earlier attempt has appended.
            self.command(&[b"LTRIM", key, b"0", &text(part.offset - 1)]);
        }
        match kind {
            Kind::Hash => self.add_fields(key, elements),
            Kind::List => self.add_all(b"RPUSH", key, elements),
            Kind::Set => self.add_all(b"SADD", key, elements),
            Kind::SortedSet => self.add_all(b"ZADD", key, elements),
            Kind::Stream => {
                if part.is_first && length == 0 {
                    self.command(&[b"XGROUP", b"CREATE", key, CREATING_GROUP, b"0", b"MKSTREAM"]);
                    self.command(&[b"XGROUP", b"DESTROY", key, CREATING_GROUP]);
                }
                for element in elements {
                    self.add_to_stream(key, element);
                }
            }
        }
        // With an earlier TTL, the key could expire between two parts.
        if part.is_last
            && let Some(ttl_ms) = ttl_ms
        {
            self.command(&[b"PEXPIRE", key, &text(ttl_ms)]);
        }
        let is_checked = !part.is_first && matches!(kind, Kind::List | Kind::Stream);
        if is_checked {
            self.command(&[if kind == Kind::List { b"LLEN" } else { b"XLEN" }, key]);
        }
        if !self.is_one_transaction {
            self.command(&[b"EXEC"]);
        }
        let commands = std::mem::take(&mut self.commands);
        self.writes.push(Write {
            key: key.to_vec(),
            origin,
            start,
            commands,
            part,
            length: is_checked.then_some(length),
        });
        length
    }

    fn add_fields(&mut self, key: &[u8], elements: &[Element]) {
        self.add_all(b"HSET", key, elements);
        for element in elements {
            if let Element::FieldTtl(field, ttl_ms) = element {
                self.command(&[b"HPEXPIRE", key, &text(FIELD_TTL_MS_MAX.min(*ttl_ms)), b"FIELDS", b"1", field]);
            }
        }
    }

    fn add_all(&mut self, name: &[u8], key: &[u8], elements: &[Element]) {
        let mut args = vec![name, key];
        for element in elements {
            match element {
                Element::Plain(one) => args.push(one),
                Element::Pair(one, other) => args.extend([&one[..], &other[..]]),
                _ => {}
            }
        }
        if args.len() > 2 {
            self.command(&args);
        }
    }

    fn add_to_stream(&mut self, key: &[u8], element: &Element) {
        match element {
            Element::Entry { id, fields } => {
                let id = text(id);
                let mut args = vec![b"XADD", key, &id];
                args.extend(fields.iter().map(Vec::as_slice));
                self.command(&args);
            }
            Element::Counters { last_id, max_deleted_id, entries_added } => {
                let options = [("ENTRIESADDED", entries_added.map(text)), ("MAXDELETEDID", max_deleted_id.map(text))];
                self.command_with(&[b"XSETID", key, &text(last_id)], &options);
            }
            Element::Group { name, last_delivered_id, entries_read } => {
                self.command_with(
                    &[b"XGROUP", b"CREATE", key, name, &text(last_delivered_id)],
                    &[("ENTRIESREAD", entries_read.map(text))],
                );
            }
            Element::Consumer { group, name } => self.command(&[b"XGROUP", b"CREATECONSUMER", key, group, name]),
            Element::Pending { group, id, consumer, delivered_at_ms, deliveries } => {
                let options = [("TIME", delivered_at_ms.map(text)), ("RETRYCOUNT", deliveries.map(text))];
                self.command_with(&[b"XCLAIM", key, group, consumer, b"0", &text(id), b"FORCE", b"JUSTID"], &options);
            }
            Element::Plain(_) | Element::Pair(..) | Element::FieldTtl(..) => {}
        }
    }
}
