//! Writes to the target. Each batch is one transaction, sent after an answered WATCH and GET of the marker.

use super::link::Link;
use crate::cli::transfer::batch::{Batch, Part};
use crate::cli::transfer::moving::capacity::Capacity;
use crate::cli::transfer::moving::marker::{self, BatchState, Marker};
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::record::{Bytes, Contents, Element, Kind, Origin, Record, quote};
use crate::cli::transfer::redis::server::{Server, refused};
use crate::cli::transfer::resp::{Reply, encode};
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};

/// A torn copy may be refused. A key that is refused so often fails the move, and so do so many refused keys.
const REFUSALS_MAX: u32 = 3;
const REFUSED_KEYS_MAX: usize = 100;

pub(super) struct Writer {
    pub(super) link: Link,
    pub(super) marker: Marker,
    marker_database: u32,
    /// `None` for a Redis.
    capacity: Option<Capacity>,
    progress: Progress,
    database: u32,
    batch: Batch,
    /// The offset of the next part of the current key, and the bytes of its parts so far.
    offset: u64,
    key_bytes: usize,
    /// The keys that were stored since the mover has last looked, each with whether it is a stream.
    pub(super) stored: BTreeMap<Bytes, bool>,
    /// The size and the quoted name of the largest key since the mover has last looked.
    pub(super) largest: Option<(usize, String)>,
    /// The keys that must be copied again: they kept changing, were refused, or their replies are lost.
    pub(super) doubtful: BTreeSet<Bytes>,
    refusals: BTreeMap<Bytes, u32>,
    has_warned_of_pending: bool,
}

impl Writer {
    pub(super) fn open(route: &Route, source_identity: &str, progress: &Progress) -> Result<Writer, Stop> {
        let mut link = Link::open(&route.target)?;
        let database = route.scope.first_database().target;
        let found = link.get(database, &marker::key(&route.scope.prefix))?;
        let marker = Marker::new(source_identity, &route.scope, found);
        let capacity = if link.is_apexkv { Some(Capacity::new(link.move_info()?)) } else { None };
        Ok(Writer {
            link,
            marker,
            marker_database: database,
            capacity,
            progress: progress.clone(),
            database,
            batch: Batch::for_one_transaction(),
            offset: 0,
            key_bytes: 0,
            stored: BTreeMap::new(),
            largest: None,
            doubtful: BTreeSet::new(),
            refusals: BTreeMap::new(),
            has_warned_of_pending: false,
        })
    }

    /// Forgets what an abandoned pass or round has left.
    pub(super) fn reset(&mut self) {
        self.batch = Batch::for_one_transaction();
        self.stored.clear();
        self.doubtful.clear();
    }

    pub(super) fn take_doubtful(&mut self) -> BTreeSet<Bytes> {
        self.refusals.retain(|key, _| self.doubtful.contains(key));
        std::mem::take(&mut self.doubtful)
    }

    /// Sets the database of the next writes.
    pub(super) fn select(&mut self, database: u32) -> Result<(), Stop> {
        if database != self.database {
            self.flush()?;
            self.database = database;
        }
        Ok(())
    }

    pub(super) fn add_command(&mut self, key: &[u8], args: &[&[u8]]) -> Result<(), Stop> {
        self.batch.add_command(key, args);
        self.flush_if_full()
    }

    pub(super) fn delete(&mut self, key: &[u8]) -> Result<(), Stop> {
        if key.is_empty() && self.link.is_apexkv { Ok(()) } else { self.add_command(key, &[b"DEL", key]) }
    }

    /// Adds counters, groups or pending entries to an existing stream. `is_first` begins the count of its bytes.
    pub(super) fn add_to_stream(&mut self, key: &[u8], mut elements: Vec<Element>, is_first: bool) -> Result<(), Stop> {
        self.drop_unknown_counters(&mut elements);
        let start = self.batch.bytes.len();
        let part = Part { is_first: false, is_last: false, offset: 0 };
        self.batch.add_part(key, Kind::Stream, &elements, part, None, Origin::Server);
        self.note_size(key, start, is_first);
        self.flush_if_full()
    }

    /// Redis 6 counts neither the added nor the read entries of a stream.
    fn drop_unknown_counters(&self, elements: &mut [Element]) {
        if !self.link.is_before_redis_7 {
            return;
        }
        for element in elements {
            match element {
                Element::Counters { max_deleted_id, entries_added, .. } => {
                    *max_deleted_id = None;
                    *entries_added = None;
                }
                Element::Group { entries_read, .. } => *entries_read = None,
                _ => {}
            }
        }
    }

    /// Counts the bytes of the batch from `start` on for `key`.
    fn note_size(&mut self, key: &[u8], start: usize, is_first: bool) {
        if is_first {
            self.key_bytes = 0;
        }
        self.key_bytes += self.batch.bytes.len() - start;
        if self.largest.as_ref().is_none_or(|(bytes, _)| *bytes < self.key_bytes) {
            self.largest = Some((self.key_bytes, quote(self.database, key)));
        }
    }

    fn flush_if_full(&mut self) -> Result<(), Stop> {
        if self.batch.is_full() { self.flush() } else { Ok(()) }
    }

    pub(super) fn flush(&mut self) -> Result<(), Stop> {
        if self.batch.writes.is_empty() {
            return Ok(());
        }
        self.progress.check_interrupt()?;
        let batch = std::mem::replace(&mut self.batch, Batch::for_one_transaction());
        let Some(results) = self.commit(&batch, Some(self.marker.next()))? else {
            self.doubtful.extend(batch.writes.into_iter().map(|write| write.key));
            return Ok(());
        };
        for (key, result) in keys_of_commands(&batch).zip(results) {
            match result {
                Reply::Error(error) => self.note_refusal(key, &error)?,
                Reply::Array(claimed) if claimed.is_empty() => self.warn_of_pending(key),
                _ => {}
            }
        }
        Ok(())
    }

    fn note_refusal(&mut self, key: &[u8], error: &str) -> Result<(), Stop> {
        let refusals = self.refusals.entry(key.to_vec()).or_default();
        if self.doubtful.insert(key.to_vec()) {
            *refusals += 1;
        }
        if *refusals >= REFUSALS_MAX || self.refusals.len() > REFUSED_KEYS_MAX {
            return Err(Stop::from_reply(&format!("the target refused the {}", quote(self.database, key)), error));
        }
        Ok(())
    }

    fn warn_of_pending(&mut self, key: &[u8]) {
        if !self.has_warned_of_pending {
            self.has_warned_of_pending = true;
            let key = quote(self.database, key);
            self.warn(&format!("pending entries are left out while their stream lacks the entry, as in the {key}"));
        }
    }

    /// Runs a command that concerns no key. Returns `None` if it has run, but its reply is lost.
    pub(super) fn run(&mut self, args: &[&[u8]]) -> Result<Option<Reply>, Stop> {
        let mut batch = Batch::for_one_transaction();
        batch.add_command(b"", args);
        let results = self.commit(&batch, Some(self.marker.next()))?;
        Ok(results.and_then(|results| results.into_iter().next()))
    }

    pub(super) fn confirm_marker(&mut self) -> Result<(), Stop> {
        let found = self.link.get(self.marker_database, &self.marker.key)?;
        self.marker.confirm(found.as_deref())
    }

    /// Changes only the marker. `None` deletes it.
    pub(super) fn set_marker(&mut self, value: Option<Bytes>) -> Result<(), Stop> {
        self.commit(&Batch::for_one_transaction(), value).map(drop)
    }

    /// Applies a batch exactly once, and changes the marker to `next`. Returns the results of the batch's commands,
    /// unless they were lost with a connection.
    fn commit(&mut self, batch: &Batch, next: Option<Bytes>) -> Result<Option<Vec<Reply>>, Stop> {
        let transaction = Transaction {
            batch,
            database: self.database,
            marker: &self.marker,
            marker_database: self.marker_database,
            next: next.as_deref(),
        };
        let results = self.link.retry(|server| transaction.run(server))?;
        self.marker.advance(next);
        Ok(results)
    }
}

fn keys_of_commands(batch: &Batch) -> impl Iterator<Item = &[u8]> {
    batch.writes.iter().flat_map(|write| std::iter::repeat_n(&write.key[..], write.commands))
}

/// A batch, with the change of the marker.
struct Transaction<'a> {
    batch: &'a Batch,
    database: u32,
    marker: &'a Marker,
    marker_database: u32,
    next: Option<&'a [u8]>,
}

impl Transaction<'_> {
    fn run(&self, server: &mut Server<'_>) -> Result<Option<Vec<Reply>>, Stop> {
        loop {
            server.select(self.marker_database)?;
            server.require(&[b"WATCH", &self.marker.key])?;
            let found = server.require(&[b"GET", &self.marker.key])?.bytes();
            if self.marker.judge(found.as_deref(), self.next)? == BatchState::Applied {
                server.require(&[b"UNWATCH"])?;
                return Ok(None);
            }
            // These two are not pipelined: if one failed, the writes would run elsewhere, or without the condition.
            server.select(self.database)?;
            server.require(&[b"MULTI"])?;
            if let Some(results) = self.execute(server)? {
                return Ok(Some(results));
            }
        }
    }

    /// Returns `None` if the marker has changed since the WATCH.
    fn execute(&self, server: &mut Server<'_>) -> Result<Option<Vec<Reply>>, Stop> {
        let marker_database = self.marker_database.to_string();
        let database = self.database.to_string();
        let mut closing: Vec<Vec<&[u8]>> = match self.next {
            Some(value) => vec![vec![b"SET", &self.marker.key, value]],
            None => vec![vec![b"DEL", &self.marker.key]],
        };
        if self.database != self.marker_database {
            closing.insert(0, vec![b"SELECT", marker_database.as_bytes()]);
            closing.push(vec![b"SELECT", database.as_bytes()]);
        }
        let mut tail = Vec::new();
        for command in &closing {
            encode(&mut tail, command);
        }
        encode(&mut tail, &[b"EXEC"]);
        server.send(&self.batch.bytes)?;
        server.send(&tail)?;
        for key in keys_of_commands(self.batch).chain(std::iter::repeat_n(&b""[..], closing.len())) {
            if let Reply::Error(error) = server.receive()? {
                let subject =
                    if key.is_empty() { "a write".to_owned() } else { format!("the {}", quote(self.database, key)) };
                return Err(refused(server.role(), subject.as_bytes(), &error));
            }
        }
        let results = match server.receive()? {
            Reply::Array(results) => results,
            Reply::Error(error) => return Err(refused(server.role(), b"a batch of writes", &error)),
            _ => return Ok(None),
        };
        match results.iter().rev().take(closing.len()).find_map(Reply::error) {
            Some(error) => Err(refused(server.role(), b"the marker of the move", error)),
            None => Ok(Some(results)),
        }
    }
}

impl Sink for Writer {
    fn store(&mut self, record: Record) -> Result<(), Stop> {
        if let Some(objection) = self.capacity.as_ref().and_then(|capacity| capacity.objection(&record)) {
            return self.skip(&quote(self.database, &record.key), &objection);
        }
        let Record { key, ttl_ms, is_first, is_last, mut contents, .. } = record;
        let start = self.batch.bytes.len();
        match &mut contents {
            Contents::String(value) => self.batch.add_string(key.clone(), value, ttl_ms, Origin::Server),
            Contents::Collection(kind, elements) => {
                self.drop_unknown_counters(elements);
                let part = Part { is_first, is_last, offset: if is_first { 0 } else { self.offset } };
                self.offset = self.batch.add_part(&key, *kind, elements, part, ttl_ms, Origin::Server);
            }
        }
        self.note_size(&key, start, is_first);
        if is_last {
            self.stored.insert(key, matches!(contents, Contents::Collection(Kind::Stream, _)));
        }
        self.flush_if_full()
    }

    fn remove(&mut self, _: u8, key: &[u8]) -> Result<(), Stop> {
        self.delete(key)
    }

    fn skip(&mut self, quoted: &str, reason: &str) -> Result<(), Stop> {
        Err(Stop::failed(format!("the {quoted} cannot be copied: {reason}")))
    }

    fn postpone(&mut self, key: &[u8]) -> bool {
        self.doubtful.insert(key.to_vec());
        true
    }

    fn warn(&self, text: &str) {
        self.progress.warn(text);
    }
}
