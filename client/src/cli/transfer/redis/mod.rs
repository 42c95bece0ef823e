//! Copies the keys of a running Redis or Valkey, from version 5 on, with SCAN and the usual reading commands. Small
//! keys are read many at a time, each with one command; `pieces` reads the others.

pub(super) mod cursor;
mod databases;
mod field_ttls;
pub(super) mod info;
pub(super) mod pieces;
pub(super) mod server;
pub(super) mod sizes;

use super::arguments::ImportArguments;
use super::loader::Loader;
use super::parts::Parts;
use super::record::{Bytes, Contents, DATABASES, Element, Kind, Record, quote, too_large};
use super::resp::encode;
use super::sink::Sink;
use super::source::Source;
use super::stop::Stop;
use crate::cli::exit::Exit;
use apexkv_client::protocol::LARGEST_VALUE;
use cursor::{Cursor, next_count, scan_page};
use databases::SourceDatabase;
use field_ttls::HashPiece;
use pieces::{Pieces, elements, long_string};
use server::{ReadError, Server, refused, ttl};
use sizes::{SizedKey, UNMEASURED_COUNT};
use std::borrow::Cow;
use std::os::unix::ffi::OsStrExt;

/// How often a key is read again because its type has changed.
const ATTEMPTS_MAX: usize = 3;

pub(super) fn copy(source: &Source, arguments: &ImportArguments, loader: &mut Loader<'_>) -> Result<(), Stop> {
    let (mut server, before) = Server::connect(Cow::Borrowed(source))?;
    server.check_mode(&before, arguments.one_shard)?;
    if before.field("master_link_status") == Some("down") {
        loader.warn("the source is a replica without a link to its master, so its keys may be old or incomplete");
    }
    let databases = databases::find(&mut server, source.database, &before, loader)?;
    if !arguments.allow_evictions {
        server.evicted_before = before.number("evicted_keys");
    }
    let mut targets = Vec::new();
    for SourceDatabase { number, .. } in &databases {
        let Some(target) = arguments.into_db.or(u8::try_from(*number).ok()).filter(|target| *target < DATABASES) else {
            let remedy = format!(
                "copy one database at a time, and this one with --from redis://HOST:PORT/{number} --into-db DB"
            );
            return Err(Stop::failed(format!(
                "the source has keys in database {number}, but ApexKV has only 0 to 15: {remedy}"
            )));
        };
        targets.push(target);
    }
    let keys = databases.iter().map(|database| database.keys).fold(0, u64::saturating_add);
    if arguments.prefix.is_empty() && keys > 0 {
        loader.bar.set_message(format!(", of about {}", indicatif::HumanCount(keys)));
    }
    let pattern = prefix_pattern(arguments.prefix.as_bytes());
    for (SourceDatabase { number, .. }, target) in databases.into_iter().zip(targets) {
        server.select(number)?;
        Copier { server: &mut server, sink: &mut *loader, number, target }.copy_database(&pattern)?;
    }
    let may_have_libraries = before.number("number_of_libraries") > Some(0) || before.field("apexkv_version").is_some();
    // Libraries belong to no database.
    if may_have_libraries && arguments.prefix.is_empty() && arguments.into_db.is_none() {
        copy_libraries(&mut server, loader)?;
    }
    let after = server.info()?;
    if let Err(error) = before.0.as_ref().and(after.0.as_ref()) {
        loader.warn(&format!("cannot tell whether the source has evicted or changed keys: it refused INFO: {error}"));
    }
    let changes = "rdb_changes_since_last_save";
    if after.field(changes).is_some_and(|count| count != "0" && Some(count) != before.field(changes)) {
        loader.warn(
            "the source was written to during the copy, which may lack these writes: stop the writers, and repeat the \
             import",
        );
    } else if after.0.is_ok() && before.0.is_ok() && after.last_save() != before.last_save() {
        loader.warn(
            "cannot tell whether the source was written to during the copy: a save has reset its count of changes",
        );
    }
    Ok(())
}

fn copy_libraries(server: &mut Server<'_>, loader: &mut Loader<'_>) -> Result<(), Stop> {
    loader.flush()?;
    let reply = server.call(&[b"FUNCTION", b"LIST", b"WITHCODE"])?;
    if let Some(error) = reply.error() {
        loader.warn(&format!("the functions are not copied: the source refused FUNCTION LIST: {error}"));
    }
    for mut library in reply.array().unwrap_or_default() {
        let name = library.take("library_name").bytes().unwrap_or_default();
        let source = library.take("library_code").bytes().unwrap_or_default();
        match loader.add_library(&format!("the library '{}'", name.escape_ascii()), &source) {
            // Redis has taken it, so it may use a feature that ApexKV lacks.
            Err(Stop { exit: Exit::Failed, message, .. }) => loader.warn(&message),
            other => other?,
        }
    }
    Ok(())
}

/// Returns the pattern of SCAN for the keys with a prefix.
pub(super) fn prefix_pattern(prefix: &[u8]) -> Bytes {
    let mut pattern = Vec::new();
    for byte in prefix {
        if b"*?[]\\".contains(byte) {
            pattern.push(b'\\');
        }
        pattern.push(*byte);
    }
    pattern.push(b'*');
    pattern
}

/// Copies one database.
pub(super) struct Copier<'a, 's> {
    pub(super) server: &'a mut Server<'s>,
    pub(super) sink: &'a mut dyn Sink,
    /// The database in the source, and in the records.
    pub(super) number: u32,
    pub(super) target: u8,
}

impl Copier<'_, '_> {
    fn copy_database(&mut self, pattern: &[u8]) -> Result<(), Stop> {
        let mut cursor = Cursor::new();
        let mut count = UNMEASURED_COUNT;
        loop {
            let count_text = count.to_string();
            let page =
                self.server.require(&[b"SCAN", &cursor.text, b"MATCH", pattern, b"COUNT", count_text.as_bytes()])?;
            let (next, keys) = scan_page(page).ok_or_else(|| self.server.malformed(b"SCAN"))?;
            let has_more = cursor.advance(self.server.role(), next, keys.iter())?;
            count = next_count(count, keys.iter().map(Vec::len).sum(), self.server.piece_bytes);
            self.copy_keys(keys)?;
            if !has_more {
                return Ok(());
            }
        }
    }

    pub(super) fn copy_keys(&mut self, names: Vec<Bytes>) -> Result<(), Stop> {
        let piece_bytes = self.server.piece_bytes;
        let is_small =
            |key: &SizedKey| key.kind != Some(Kind::Stream) && key.bytes.is_some_and(|bytes| bytes <= piece_bytes);
        let (small, mut others): (Vec<_>, Vec<_>) = sizes::measure(self.server, names)?.into_iter().partition(is_small);
        for group in sizes::groups(small, piece_bytes, |key| key.bytes.unwrap_or(0)) {
            self.copy_small(group, &mut others)?;
        }
        for key in others {
            self.copy_key(key)?;
        }
        Ok(())
    }

    /// Adds the keys whose reads fail to `others`.
    fn copy_small(&mut self, keys: Vec<SizedKey>, others: &mut Vec<SizedKey>) -> Result<(), Stop> {
        let mut commands = Vec::new();
        for SizedKey { name: key, kind, .. } in &keys {
            match kind {
                None => encode(&mut commands, &[b"GET", key]),
                Some(Kind::Hash) => encode(&mut commands, &[b"HGETALL", key]),
                Some(Kind::Set) => encode(&mut commands, &[b"SMEMBERS", key]),
                Some(Kind::SortedSet) => encode(&mut commands, &[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"]),
                Some(_) => encode(&mut commands, &[b"LRANGE", key, b"0", b"-1"]),
            }
            encode(&mut commands, &[b"PTTL", key]);
        }
        self.server.send(&commands)?;
        let mut hashes = Vec::new();
        for SizedKey { name: key, kind, .. } in keys {
            let value = self.server.receive()?;
            let time = self.server.receive()?;
            let contents = match kind {
                None => value.bytes().map(Contents::String),
                Some(kind) => value
                    .strings()
                    .filter(|all| !all.is_empty())
                    .map(|all| Contents::Collection(kind, elements(kind, all))),
            };
            if let Some(contents) = contents
                && let Some(ttl_ms) = ttl(&time)
            {
                if let Contents::Collection(Kind::Hash, fields) = contents {
                    hashes.push((key, fields, ttl_ms));
                    continue;
                }
                let record = Record { database: self.target, key, ttl_ms, is_first: true, is_last: true, contents };
                self.sink.store(record)?;
            } else {
                others.push(SizedKey { name: key, ..SizedKey::default() });
            }
        }
        self.append_field_ttls(hashes.iter_mut().map(|(key, fields, _)| (&key[..], fields)).collect())?;
        for (key, elements, ttl_ms) in hashes {
            if elements.is_empty() {
                others.push(SizedKey { name: key, ..SizedKey::default() });
            } else {
                self.store_hash(&key, elements, ttl_ms)?;
            }
        }
        Ok(())
    }

    fn append_field_ttls(&mut self, pieces: Vec<HashPiece<'_>>) -> Result<(), Stop> {
        if let Some(error) = field_ttls::append(self.server, pieces)? {
            self.sink.skip_field_ttls(refused(self.server.role(), b"HPTTL", &error))?;
        }
        Ok(())
    }

    /// Each TTL is a command, so even a small hash may need several transactions.
    fn store_hash(&mut self, key: &[u8], elements: Vec<Element>, ttl_ms: Option<u64>) -> Result<(), Stop> {
        let mut parts = Parts::new(self.target, key, Kind::Hash, true);
        if !matches!(elements.last(), Some(Element::FieldTtl(..))) {
            let contents = Contents::Collection(Kind::Hash, elements);
            return self.sink.store(Record { ttl_ms, is_last: true, contents, ..parts.take() });
        }
        for element in elements {
            if let Some(record) = parts.push(element) {
                self.sink.store(record)?;
            }
        }
        self.sink.store(Record { ttl_ms, is_last: true, ..parts.take() })
    }

    /// Copies a key that may be large, or may not be readable.
    fn copy_key(&mut self, mut key: SizedKey) -> Result<(), Stop> {
        let name = quote(self.number, &key.name);
        let mut reason = None;
        for _ in 0..ATTEMPTS_MAX {
            let mut is_partial = false;
            let result = self.try_copy_key(&key, &mut is_partial);
            if is_partial && !matches!(result, Err(ReadError::Stop(_))) {
                self.sink.remove(self.target, &key.name)?;
            }
            match result {
                Ok(()) => return Ok(()),
                Err(ReadError::Changed(error)) => reason = error,
                Err(ReadError::Stop(stop)) => return Err(stop),
                Err(ReadError::Unreadable(error)) => return self.sink.skip(&key.name, &name, &error),
            }
            key = SizedKey { name: key.name, ..SizedKey::default() };
        }
        if self.sink.postpone(&key.name) {
            return Ok(());
        }
        self.sink.skip(&key.name, &name, reason.as_deref().unwrap_or("it is replaced faster than it can be read"))
    }

    /// `is_partial` tells whether some parts of the key are stored, but not the last.
    fn try_copy_key(&mut self, sized: &SizedKey, is_partial: &mut bool) -> Result<(), ReadError> {
        let key = &sized.name[..];
        let kind = match sized.kind {
            Some(kind) => kind,
            None => match &*self.server.read(&[b"TYPE", key], |name| name.text().map(str::to_owned))? {
                "none" => return Ok(()),
                // Kvrocks has a type for bitmaps.
                "string" | "bitmap" => return self.copy_string(key),
                name => Kind::named(name)
                    .ok_or_else(|| ReadError::Unreadable(format!("ApexKV does not have the type {name}")))?,
            },
        };
        let mut pieces = Pieces::new(self.server, sized, kind)?;
        let mut parts = Parts::new(self.target, key, kind, true);
        let mut is_empty = true;
        while let Some(mut elements) = pieces.next(self.server)? {
            if kind == Kind::Hash {
                self.append_field_ttls(vec![(key, &mut elements)])?;
            }
            if let Some(error) = self.server.script_refusal.take() {
                self.sink.warn(&format!(
                    "long lists and streams are read slowly, {UNMEASURED_COUNT} elements at a time, because the source \
                     refused the script that measures them (EVAL_RO or EVAL): {error}"
                ));
            }
            for element in elements {
                is_empty = false;
                if let Some(record) = parts.push(element) {
                    self.sink.store(record)?;
                    *is_partial = true;
                }
            }
        }
        let ttl_ms = self.server.ttl(key)?;
        if is_empty {
            return Err(ReadError::Changed(None));
        }
        self.sink.store(Record { ttl_ms, is_last: true, ..parts.take() })?;
        *is_partial = false;
        Ok(())
    }

    fn copy_string(&mut self, key: &[u8]) -> Result<(), ReadError> {
        let length = self.server.call(&[b"STRLEN", key])?.int().unwrap_or(0).unsigned_abs() as usize;
        if length > LARGEST_VALUE {
            return Err(ReadError::Unreadable(too_large()));
        }
        let joined = if length > self.server.piece_bytes { long_string(self.server, key, length)? } else { None };
        let value = match joined {
            Some(value) => value,
            None => self.server.read(&[b"GET", key], Some)?.bytes().ok_or(ReadError::Changed(None))?,
        };
        let record = Record {
            database: self.target,
            key: key.to_vec(),
            ttl_ms: self.server.ttl(key)?,
            is_first: true,
            is_last: true,
            contents: Contents::String(value),
        };
        Ok(self.sink.store(record)?)
    }
}
