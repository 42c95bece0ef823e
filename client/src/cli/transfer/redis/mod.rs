//! Copies the keys of a running Redis or Valkey, from version 5 on, with SCAN and the usual reading commands. Small
//! keys are read many at a time, each with one command; `pieces` reads the others.

mod pieces;
mod server;

use super::arguments::ImportArguments;
use super::loader::Loader;
use super::record::{Bytes, Contents, DATABASES, Kind, Origin, Record, quote};
use super::resp::{Reply, encode};
use super::source::Source;
use super::stop::Stop;
use apexkv_client::protocol::LARGEST_VALUE;
use pieces::{Pieces, elements};
use server::{ReadError, Server, ttl};
use std::os::unix::ffi::OsStrExt;

/// A key that takes at most this much memory in the source is read with one command.
const SMALL_KEY_BYTES: i64 = 256 << 10;
/// The small keys that are requested together. The source buffers their values.
const PIPELINE_BYTES: i64 = 8 << 20;
/// What a string is taken for if the source does not tell its size.
const UNKNOWN_STRING_BYTES: i64 = 64 << 10;
/// How often a key is read again because its type has changed.
const ATTEMPTS_MAX: usize = 3;

pub(super) fn copy(source: &Source, arguments: &ImportArguments, loader: &mut Loader<'_>) -> Result<(), Stop> {
    let mut server = Server::connect(source)?;
    let before = server.info()?;
    server.check_mode(&before, arguments.one_shard)?;
    if before.field("master_link_status") == Some("down") {
        loader.warn("the source is a replica without a link to its master, so its keys may be old or incomplete");
    }
    if before.has_field_ttls() {
        loader.warn(
            "fields of hashes have TTLs in the source, which ApexKV does not support: these fields will not expire",
        );
    }
    let databases = server.databases()?;
    let mut targets = Vec::new();
    for (number, _) in &databases {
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
    if arguments.prefix.is_empty() {
        loader
            .bar
            .set_message(format!(", of about {}", indicatif::HumanCount(databases.iter().map(|(_, keys)| keys).sum())));
    }
    let pattern = prefix_pattern(arguments.prefix.as_bytes());
    for ((number, _), target) in databases.into_iter().zip(targets) {
        server.select(number)?;
        Copier { server: &mut server, loader: &mut *loader, number, target }.copy_database(&pattern)?;
    }
    let after = server.info()?;
    // A save resets this count.
    let changes = "rdb_changes_since_last_save";
    if after.field(changes).is_some_and(|count| count != "0" && Some(count) != before.field(changes)) {
        loader.warn(
            "the source was written to during the copy, which may lack these writes: stop the writers, and repeat the \
             import",
        );
    }
    Ok(())
}

/// Returns the pattern of SCAN for the keys with a prefix.
fn prefix_pattern(prefix: &[u8]) -> Bytes {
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
struct Copier<'a, 's, 't> {
    server: &'a mut Server<'s>,
    loader: &'a mut Loader<'t>,
    /// The database in the source, and in the cluster.
    number: u32,
    target: u8,
}

impl Copier<'_, '_, '_> {
    fn copy_database(&mut self, pattern: &[u8]) -> Result<(), Stop> {
        let mut cursor = b"0".to_vec();
        loop {
            let page = self.server.require(&[b"SCAN", &cursor, b"MATCH", pattern, b"COUNT", b"1000"])?;
            let (next, keys) = server::scan_page(page).ok_or_else(|| self.server.malformed())?;
            self.copy_keys(keys)?;
            if next == b"0" {
                return Ok(());
            }
            cursor = next;
        }
    }

    fn copy_keys(&mut self, keys: Vec<Bytes>) -> Result<(), Stop> {
        let mut commands = Vec::new();
        for key in &keys {
            encode(&mut commands, &[b"TYPE", key]);
            encode(&mut commands, &[b"MEMORY", b"USAGE", key]);
        }
        self.server.send(&commands)?;
        let mut small = Vec::new();
        let mut others = Vec::new();
        for key in keys {
            let type_name = self.server.receive()?;
            let bytes = self.server.receive()?.int();
            let kind = type_name.text().and_then(Kind::named).filter(|kind| *kind != Kind::Stream);
            match (type_name.text(), bytes) {
                (Some("none"), _) => {}
                (Some("string"), None | Some(..=PIPELINE_BYTES)) => {
                    small.push((key, None, bytes.unwrap_or(UNKNOWN_STRING_BYTES)))
                }
                (_, Some(bytes @ ..=SMALL_KEY_BYTES)) if kind.is_some() => small.push((key, kind, bytes)),
                _ => others.push((key, bytes)),
            }
        }
        let mut group = Vec::new();
        let mut group_bytes = 0;
        for (key, kind, bytes) in small {
            group.push((key, kind));
            group_bytes += bytes;
            if group_bytes >= PIPELINE_BYTES {
                self.copy_small(group, &mut others)?;
                group = Vec::new();
                group_bytes = 0;
            }
        }
        self.copy_small(group, &mut others)?;
        for (key, bytes) in others {
            self.copy_key(&key, bytes)?;
        }
        Ok(())
    }

    /// Adds the keys whose reads fail to `others`.
    fn copy_small(
        &mut self,
        keys: Vec<(Bytes, Option<Kind>)>,
        others: &mut Vec<(Bytes, Option<i64>)>,
    ) -> Result<(), Stop> {
        let mut commands = Vec::new();
        for (key, kind) in &keys {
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
        for (key, kind) in keys {
            let value = self.server.receive()?;
            let time = self.server.receive()?;
            if matches!(value, Reply::Error(_)) || matches!(time, Reply::Error(_)) {
                others.push((key, None));
                continue;
            }
            let contents = match kind {
                None => value.bytes().map(Contents::String),
                Some(kind) => value
                    .strings()
                    .filter(|all| !all.is_empty())
                    .map(|all| Contents::Collection(kind, elements(kind, all))),
            };
            // Otherwise the key has vanished meanwhile.
            if let Some(contents) = contents
                && let Some(ttl_ms) = ttl(&time)
            {
                let record = Record { database: self.target, key, ttl_ms, is_first: true, is_last: true, contents };
                self.loader.add(record, Origin::Server)?;
            }
        }
        Ok(())
    }

    /// Copies a key that may be large, or may not be readable. `bytes` is its memory use in the source, if that is
    /// known.
    fn copy_key(&mut self, key: &[u8], bytes: Option<i64>) -> Result<(), Stop> {
        for _ in 0..ATTEMPTS_MAX {
            let mut is_partial = false;
            let result = self.try_copy_key(key, bytes, &mut is_partial);
            if is_partial && !matches!(result, Err(ReadError::Stop(_))) {
                self.loader.remove(self.target, key)?;
            }
            match result {
                Ok(()) => return Ok(()),
                Err(ReadError::Changed) => {}
                Err(ReadError::Stop(stop)) => return Err(stop),
                Err(ReadError::Unreadable(reason)) => {
                    self.loader.skip(&quote(self.number, key), &reason);
                    return Ok(());
                }
            }
        }
        self.loader.skip(&quote(self.number, key), "it is replaced faster than it can be read");
        Ok(())
    }

    /// `is_partial` tells whether some parts of the key are stored, but not the last.
    fn try_copy_key(&mut self, key: &[u8], bytes: Option<i64>, is_partial: &mut bool) -> Result<(), ReadError> {
        let database = self.target;
        let record = |contents, is_first, is_last, ttl_ms| Record {
            database,
            key: key.to_vec(),
            ttl_ms,
            is_first,
            is_last,
            contents,
        };
        let type_name = self.server.read(&[b"TYPE", key], |name| name.text().map(str::to_owned))?;
        if type_name == "none" {
            return Ok(());
        }
        if type_name == "string" {
            let length = self.server.read(&[b"STRLEN", key], |length| length.int())?;
            if length > LARGEST_VALUE as i64 {
                return Err(ReadError::Unreadable(format!(
                    "no cluster takes a value of more than {LARGEST_VALUE} bytes"
                )));
            }
            let value = self.server.read(&[b"GET", key], Some)?.bytes().ok_or(ReadError::Changed)?;
            let ttl_ms = self.server.ttl(key)?;
            self.loader.add(record(Contents::String(value), true, true, ttl_ms), Origin::Server)?;
            return Ok(());
        }
        let Some(kind) = Kind::named(&type_name) else {
            return Err(ReadError::Unreadable(format!("ApexKV does not have the type {type_name}")));
        };
        let mut pieces = Pieces::new(self.server, key, kind, bytes)?;
        while let Some(elements) = pieces.next(self.server)? {
            if !elements.is_empty() {
                self.loader
                    .add(record(Contents::Collection(kind, elements), !*is_partial, false, None), Origin::Server)?;
                *is_partial = true;
            }
        }
        let ttl_ms = self.server.ttl(key)?;
        if !*is_partial {
            return Err(ReadError::Changed);
        }
        self.loader.add(record(Contents::Collection(kind, Vec::new()), false, true, ttl_ms), Origin::Server)?;
        *is_partial = false;
        Ok(())
    }
}
