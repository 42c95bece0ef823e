//! Gathers the writes to the target, sends them in transactions, and enters their results into the ledger.

use super::link::Link;
use super::stamps::{self, collection_digest, string_digest};
use super::transaction::{Attempt, Change, Outcome, Transaction};
use crate::cli::transfer::batch::{self, Batch, Part};
use crate::cli::transfer::moving::capacity::Capacity;
use crate::cli::transfer::moving::ledger::{Claim, Expiry, Ledger, Stamp};
use crate::cli::transfer::moving::marker::{self, Marker};
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::record::{Bytes, Contents, Element, Kind, Origin, RELEASED_ENTRIES, Record, quote};
use crate::cli::transfer::redis::sizes::length_command;
use crate::cli::transfer::resp::Reply;
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use std::collections::{BTreeMap, BTreeSet};

/// A torn copy may be refused. A key that is refused so often fails the move, and so do so many refused keys.
const REFUSALS_MAX: u32 = 3;
const REFUSED_KEYS_MAX: usize = 100;
/// In Redis, the time of a WATCH grows with the square of its keys.
const REDIS_WATCHED_MAX: usize = 250;
const DANGLING_ENTRIES: &str = "pending entries are left out while their stream lacks the entry";

/// A key that was copied whole.
pub(super) struct StoredKey {
    pub(super) is_stream: bool,
    pub(super) expiry: Expiry,
    pub(super) bytes: usize,
}

pub(super) struct Writer {
    pub(super) link: Link,
    pub(super) marker: Marker,
    pub(super) ledger: Ledger,
    marker_database: u32,
    /// `None` for a Redis.
    capacity: Option<Capacity>,
    progress: Progress,
    database: u32,
    batch: BTreeMap<Bytes, Change>,
    /// The second transaction of the batch; see [`Writer::add_cache_entry`].
    cache_entries: BTreeMap<Bytes, Change>,
    /// A key in the scope that exists only within that transaction.
    scratch_key: Bytes,
    batch_bytes: usize,
    /// The offset of the next part of the current key, and the bytes of its parts so far.
    offset: u64,
    key_bytes: usize,
    /// The keys that were stored since the mover has last looked.
    pub(super) stored: BTreeMap<Bytes, StoredKey>,
    /// The size and the quoted name of the largest key since the mover has last looked.
    pub(super) largest: Option<(usize, String)>,
    /// The keys that must be copied again: they kept changing, were refused, or their replies are lost.
    pub(super) doubtful: BTreeSet<Bytes>,
    refusals: BTreeMap<Bytes, u32>,
    /// The streams whose last copy has other groups than the original, by database and name, with the difference.
    flawed_streams: BTreeMap<(u32, Bytes), BTreeSet<&'static str>>,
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
            batch: BTreeMap::new(),
            cache_entries: BTreeMap::new(),
            scratch_key: marker::absent_key(&route.scope.prefix),
            batch_bytes: 0,
            ledger: Ledger::default(),
            offset: 0,
            key_bytes: 0,
            stored: BTreeMap::new(),
            largest: None,
            doubtful: BTreeSet::new(),
            refusals: BTreeMap::new(),
            flawed_streams: BTreeMap::new(),
        })
    }

    /// Forgets what an abandoned pass or round has left.
    pub(super) fn reset(&mut self) {
        self.batch.clear();
        self.cache_entries.clear();
        self.batch_bytes = 0;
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

    fn change(&mut self, key: &[u8]) -> &mut Change {
        self.cache_entries.remove(key);
        self.batch.entry(key.to_vec()).or_insert_with(|| Change::new(key, self.ledger.expiry(self.database, key)))
    }

    /// Adds the commands that `write` makes for a key. Returns their size.
    fn add(&mut self, key: &[u8], outcome: Outcome, write: impl FnOnce(&mut Batch)) -> usize {
        let change = self.change(key);
        let start = change.commands.bytes.len();
        change.outcome = Some(outcome);
        write(&mut change.commands);
        let bytes = change.commands.bytes.len() - start;
        self.batch_bytes += bytes;
        bytes
    }

    /// Adds a string with a TTL for ApexKV, and returns the size of the commands.
    ///
    /// ApexKV takes a string that is stored with NX or under WATCH for a lock, and never evicts it. So the watching
    /// transaction only deletes the old value. A second transaction creates the key with COPY, which overwrites nothing.
    fn add_cache_entry(&mut self, key: &[u8], value: &[u8], ttl_ms: Option<u64>) -> usize {
        self.batch.remove(key);
        if self.ledger.contains(self.database, key) {
            self.add(key, Outcome::Absent, |batch| batch.add_command(key, &[b"DEL", key]));
        }
        let mut change = Change::new(key, Expiry::Key);
        change.outcome = Some(Outcome::CacheEntry(string_digest(value)));
        change.commands.add_string(self.scratch_key.clone(), value, ttl_ms, Origin::Server);
        change.commands.add_command(key, &[b"COPY", &self.scratch_key, key]);
        change.commands.add_command(key, &[b"DEL", &self.scratch_key]);
        let bytes = change.commands.bytes.len();
        self.batch_bytes += bytes;
        self.cache_entries.insert(key.to_vec(), change);
        bytes
    }

    pub(super) fn delete(&mut self, key: &[u8]) -> Result<(), Stop> {
        if key.is_empty() && self.link.is_apexkv {
            return Ok(());
        }
        self.forget_flaws(key);
        self.add(key, Outcome::Absent, |batch| batch.add_command(key, &[b"DEL", key]));
        self.flush_if_full()
    }

    pub(super) fn destroy_group(&mut self, key: &[u8], group: &[u8]) -> Result<(), Stop> {
        self.forget_flaws(key);
        self.add(key, Outcome::Collection(Kind::Stream), |batch| {
            batch.add_command(key, &[b"XGROUP", b"DESTROY", key, group])
        });
        self.flush_if_full()
    }

    /// Adds counters, groups or pending entries to an existing stream. `is_first` begins the count of its bytes.
    pub(super) fn add_to_stream(&mut self, key: &[u8], elements: Vec<Element>, is_first: bool) -> Result<(), Stop> {
        let bytes =
            self.add_part(key, Kind::Stream, elements, Part { is_first: false, is_last: false, offset: 0 }, None);
        self.note_size(key, bytes, is_first);
        self.flush_if_full()
    }

    /// Returns the size of the commands.
    fn add_part(
        &mut self,
        key: &[u8],
        kind: Kind,
        mut elements: Vec<Element>,
        part: Part,
        ttl_ms: Option<u64>,
    ) -> usize {
        self.drop_unknown_counters(&mut elements);
        if elements.iter().any(Element::is_released) {
            self.note_flaw(key, RELEASED_ENTRIES);
        }
        let mut offset = 0;
        let bytes = self.add(key, Outcome::Collection(kind), |batch| {
            offset = batch.add_part(key, kind, &elements, part, ttl_ms, Origin::Server);
        });
        self.offset = offset;
        bytes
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

    fn note_size(&mut self, key: &[u8], bytes: usize, is_first: bool) {
        if is_first {
            self.key_bytes = 0;
        }
        self.key_bytes += bytes;
        if self.largest.as_ref().is_none_or(|(bytes, _)| *bytes < self.key_bytes) {
            self.largest = Some((self.key_bytes, quote(self.database, key)));
        }
    }

    fn flush_if_full(&mut self) -> Result<(), Stop> {
        if self.batch.len() + self.cache_entries.len() >= batch::WRITES_MAX || self.batch_bytes >= batch::BYTES_MAX {
            self.flush()
        } else {
            Ok(())
        }
    }

    pub(super) fn flush(&mut self) -> Result<(), Stop> {
        self.batch_bytes = 0;
        for changes in [std::mem::take(&mut self.batch), std::mem::take(&mut self.cache_entries)] {
            self.send(changes.into_values().collect())?;
        }
        Ok(())
    }

    fn send(&mut self, mut unsent: Vec<Change>) -> Result<(), Stop> {
        for Change { key, commands, outcome, .. } in &mut unsent {
            if let Some(Outcome::Collection(kind)) = *outcome {
                commands.add_command(key, &[length_command(Some(kind)), key]);
            }
        }
        let mut keys_max = if self.link.is_apexkv { unsent.len() } else { REDIS_WATCHED_MAX };
        while !unsent.is_empty() {
            self.progress.check_interrupt()?;
            let mut changes = unsent.split_off(unsent.len().saturating_sub(keys_max));
            match self.commit(&mut changes, Some(self.marker.next()))? {
                Attempt::Applied(results) => self.record(&changes, results.as_deref())?,
                // Among many keys with short TTLs, one would expire during each attempt.
                Attempt::Aborted => {
                    keys_max = (changes.len() / 2).max(1);
                    unsent.append(&mut changes);
                }
                Attempt::Needless => {}
            }
        }
        Ok(())
    }

    /// Enters applied changes into the ledger. Where the results do not tell what a key is now, reads that key.
    fn record(&mut self, changes: &[Change], mut results: Option<&[Reply]>) -> Result<(), Stop> {
        let version = self.marker_version()?;
        let mut unknown = Vec::new();
        for change in changes {
            let replies = results.as_mut().and_then(|results| results.split_off(..change.command_count()));
            let has_succeeded = self.check_replies(&change.key, replies)?;
            // Redis refuses no SET and no DEL that it has queued.
            let is_certain = has_succeeded || (replies.is_none() && !self.link.is_apexkv);
            match (change.outcome, replies.and_then(|replies| replies.last()?.int())) {
                (Some(Outcome::Absent), _) if is_certain => self.enter(change, version, None),
                (Some(Outcome::String(digest)), _) if is_certain => self.enter(change, version, Some(digest)),
                (Some(Outcome::CacheEntry(digest)), _) if matches!(replies, Some([_, Reply::Int(1), _])) => {
                    self.enter(change, version, Some(digest));
                }
                (Some(Outcome::Collection(kind)), Some(length)) if has_succeeded => {
                    self.enter(change, version, Some(collection_digest(kind, length)));
                }
                _ => unknown.push(change),
            }
        }
        let stamps = self.stamps(self.database, &Vec::from_iter(unknown.iter().map(|change| &change.key)))?;
        for change in unknown {
            let found = stamps.get(&change.key).map(|stamp| stamp.digest);
            if matches!(change.outcome, Some(Outcome::CacheEntry(digest)) if found != Some(digest)) {
                // If another client has created the key first, the next copy reports the conflict.
                self.doubtful.insert(change.key.clone());
            } else {
                self.enter(change, version, found);
            }
        }
        Ok(())
    }

    /// A key without a digest is absent.
    fn enter(&mut self, change: &Change, version: u64, digest: Option<u32>) {
        match digest {
            Some(digest) => {
                self.ledger.enter(self.database, &change.key, Claim::Written, Stamp { version, digest }, change.expiry)
            }
            None => self.ledger.forget(self.database, &change.key),
        }
    }

    /// Returns the version of the last transaction. If the marker is gone, the next transaction fails.
    fn marker_version(&mut self) -> Result<u64, Stop> {
        if !self.link.is_apexkv {
            return Ok(0);
        }
        let replies = self.link.require_each(self.marker_database, b"KEYVERSION", &[&self.marker.key])?;
        Ok(replies[0].int().unwrap_or(0).unsigned_abs())
    }

    /// Returns the stamps of those keys that exist.
    pub(super) fn stamps(&mut self, database: u32, keys: &[impl AsRef<[u8]>]) -> Result<BTreeMap<Bytes, Stamp>, Stop> {
        let keys = Vec::from_iter(keys.iter().map(AsRef::as_ref));
        let is_apexkv = self.link.is_apexkv;
        self.link.retry(|server| {
            server.select(database)?;
            stamps::read(server, &keys, is_apexkv)
        })
    }

    /// Returns whether all commands for a key are known to have succeeded. Otherwise the key is copied again.
    fn check_replies(&mut self, key: &[u8], replies: Option<&[Reply]>) -> Result<bool, Stop> {
        let Some(replies) = replies else {
            self.doubtful.insert(key.to_vec());
            return Ok(false);
        };
        // This is the reply to an XCLAIM that has found no entry.
        if replies.contains(&Reply::Array(Vec::new())) {
            self.note_flaw(key, DANGLING_ENTRIES);
        }
        let Some(error) = replies.iter().find_map(Reply::error) else { return Ok(true) };
        self.note_refusal(key, error)?;
        Ok(false)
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

    fn note_flaw(&mut self, key: &[u8], flaw: &'static str) {
        self.flawed_streams.entry((self.database, key.to_vec())).or_default().insert(flaw);
    }

    fn forget_flaws(&mut self, key: &[u8]) {
        if !self.flawed_streams.is_empty() {
            self.flawed_streams.remove(&(self.database, key.to_vec()));
        }
    }

    pub(super) fn caveats(&self) -> Vec<String> {
        let with_example = |flaw| {
            let ((database, key), _) = self.flawed_streams.iter().find(|(_, flaws)| flaws.contains(flaw))?;
            Some(format!("{flaw}, as in the {}", quote(*database, key)))
        };
        [DANGLING_ENTRIES, RELEASED_ENTRIES].into_iter().filter_map(with_example).collect()
    }

    /// Runs a command that the ledger does not cover. Returns `None` if it has run, but its reply is lost.
    pub(super) fn run(&mut self, args: &[&[u8]]) -> Result<Option<Reply>, Stop> {
        let mut change = Change::new(b"", Expiry::Never);
        change.commands.add_command(b"", args);
        let results = self.commit_unchecked(vec![change], Some(self.marker.next()))?;
        Ok(results.and_then(|results| results.into_iter().next()))
    }

    pub(super) fn confirm_marker(&mut self) -> Result<(), Stop> {
        let found = self.link.get(self.marker_database, &self.marker.key)?;
        self.marker.confirm(found.as_deref())
    }

    /// Changes only the marker. `None` deletes it.
    pub(super) fn set_marker(&mut self, value: Option<Bytes>) -> Result<(), Stop> {
        self.commit_unchecked(Vec::new(), value).map(drop)
    }

    /// Like [`Writer::commit`], for changes that depend only on the marker.
    fn commit_unchecked(&mut self, mut changes: Vec<Change>, next: Option<Bytes>) -> Result<Option<Vec<Reply>>, Stop> {
        loop {
            if let Attempt::Applied(results) = self.commit(&mut changes, next.clone())? {
                return Ok(results);
            }
        }
    }

    /// Applies changes at most once, and with them changes the marker to `next`.
    fn commit(&mut self, changes: &mut Vec<Change>, next: Option<Bytes>) -> Result<Attempt, Stop> {
        let mut transaction = Transaction {
            changes,
            ledger: &mut self.ledger,
            is_apexkv: self.link.is_apexkv,
            database: self.database,
            marker: &self.marker,
            marker_database: self.marker_database,
            next: next.as_deref(),
            is_in_doubt: false,
        };
        let attempt = self.link.retry(|server| transaction.run(server))?;
        if let Attempt::Applied(_) = attempt {
            self.marker.advance(next);
        }
        Ok(attempt)
    }
}

impl Sink for Writer {
    fn store(&mut self, record: Record) -> Result<(), Stop> {
        if let Some(objection) = self.capacity.as_ref().and_then(|capacity| capacity.objection(&record)) {
            return self.skip(&record.key, &quote(self.database, &record.key), &objection);
        }
        let change = self.change(&record.key);
        let earlier_parts = if record.is_first { Expiry::Never } else { change.expiry };
        let expiry = earlier_parts.max(Expiry::of(&record));
        change.expiry = expiry;
        let Record { key, ttl_ms, is_first, is_last, contents, .. } = record;
        if is_first {
            self.forget_flaws(&key);
        }
        let is_stream = matches!(contents, Contents::Collection(Kind::Stream, _));
        let bytes = match contents {
            Contents::String(value) if ttl_ms.is_some() && self.link.is_apexkv => {
                self.add_cache_entry(&key, &value, ttl_ms)
            }
            Contents::String(value) => self.add(&key, Outcome::String(string_digest(&value)), |batch| {
                batch.add_string(key.clone(), &value, ttl_ms, Origin::Server);
            }),
            Contents::Collection(kind, elements) => {
                let part = Part { is_first, is_last, offset: if is_first { 0 } else { self.offset } };
                self.add_part(&key, kind, elements, part, ttl_ms)
            }
        };
        self.note_size(&key, bytes, is_first);
        if is_last {
            self.stored.insert(key, StoredKey { is_stream, expiry, bytes: self.key_bytes });
        }
        self.flush_if_full()
    }

    fn remove(&mut self, _: u8, key: &[u8]) -> Result<(), Stop> {
        self.delete(key)
    }

    fn skip(&mut self, _: &[u8], quoted: &str, reason: &str) -> Result<(), Stop> {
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
