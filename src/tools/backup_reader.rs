//! Reads a backup sequentially and verifies every byte, for `apexkv check` and `apexkv restore`. It never needs the
//! input's length, so the input may be a pipe.

use super::archive::Replay;
use super::streams::{BackupInput, file_reader, foreign_error, is_standard_input};
use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::replica::real_time::ClockOffsets;
use crate::storage::files::data_file::{only_op, operation};
use crate::storage::files::membership::{LEVEL, LEVEL_MAX};
use crate::storage::files::record::{self, Change, MAX_KEY, Op, Operation, TypedPut};
use crate::storage::files::reserved::{BACKUP_TIME, EPOCH, RENAMED, SKIPPED, rename_legacy, split_database};
use crate::storage::recovery::restore::goes_on_after;
use apexkv_client::backup::{HEADER_BYTES, Header, TRAILER_BYTES, Trailer, level_of};
use apexkv_client::input::FileReader;
use apexkv_client::text::hex;
use byteorder::{ByteOrder, LE};
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;

/// Size of the read buffer.
const BUFFER_BYTES: usize = 1 << 20;
/// Highest accepted term or index. No real cluster reaches it, and a restored cluster that started near `u64::MAX`
/// would overflow.
const NUMBER_MAX: u64 = 1 << 48;
const MAGIC: &[u8] = b"ApexKVbk";
const END_MAGIC: &[u8] = b"ApexKVbe";
/// The format version written by commit 5e1ee27.
const LEGACY_VERSION: u32 = 1;
/// What `etcdctl snapshot save` gets is padded to a multiple of this, before its SHA-256.
const SNAPSHOT_ALIGNMENT: u64 = 512;
/// Superseded locations are dropped once there are this many, and twice as many as were left the last time.
const LOCATIONS_MIN: usize = 64;

/// Progress callback, called with the bytes done and the total.
pub(super) type ProgressFn<'a> = &'a dyn Fn(u64, u64);

/// The location of a record in the backup, or in the changes that follow it as if they were appended.
#[derive(Debug)]
pub(super) struct RecordLocation {
    /// The first half of the key's SHA-256. The key itself may be too long to keep in memory.
    pub(super) key_hash: [u8; 16],
    pub(super) version: u64,
    pub(super) offset: u64,
    /// The length of the record.
    pub(super) bytes: u32,
    /// Whether the record is a tombstone.
    is_tombstone: bool,
    /// Whether the key belongs to the system or is an element, and so is not a key of any database.
    reserved: bool,
    /// Whether the key is restored under another name.
    renamed: bool,
}

impl RecordLocation {
    fn new(id: EntryId, op: Op<'_>, offset: u64, is_legacy: bool) -> Result<RecordLocation> {
        let restored = renamed(op.key(), is_legacy)?;
        Ok(RecordLocation {
            key_hash: hash_key(op.key()),
            version: id.index,
            offset,
            bytes: (record::HEADER_BYTES + op.bytes()) as u32,
            is_tombstone: op.untyped().change() == Some(Change::Removed),
            reserved: split_database(&restored).is_none(),
            renamed: restored != op.key(),
        })
    }
}

/// Keeps the newest record of each key, unless it is a tombstone. No older record may be added afterwards.
fn drop_superseded(locations: &mut Vec<RecordLocation>) {
    locations.sort_unstable_by_key(|location| (location.key_hash, Reverse((location.version, location.offset))));
    locations.dedup_by_key(|location| location.key_hash);
    locations.retain(|location| !location.is_tombstone);
}

/// One moment on the cluster's clock and on the wall clock, at or after the last entry of a state.
#[derive(Clone, Copy, Debug)]
pub(super) struct BackupTime {
    /// 0 if it is unknown.
    pub(super) leader_ms: u64,
    pub(super) unix_ms: u64,
}

impl BackupTime {
    fn in_record(op: Op<'_>) -> Option<BackupTime> {
        let Op::Plain(Operation::Set { key: BACKUP_TIME, value }) = op else { return None };
        let value: &[u8; 16] = value.first_chunk()?;
        let time = BackupTime { leader_ms: LE::read_u64(value), unix_ms: LE::read_u64(&value[8..]) };
        (time.leader_ms.max(time.unix_ms) <= NUMBER_MAX).then_some(time)
    }
}

/// The offsets in the newest clock record.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StoredOffsets {
    pub(super) offsets: ClockOffsets,
    version: u64,
}

impl StoredOffsets {
    /// Takes the records in any order. Each clock record writes or removes both keys.
    fn note(&mut self, id: EntryId, op: Op<'_>) {
        let Op::Plain(Operation::SetWithLife { key: key @ (SKIPPED | EPOCH), life, .. }) = op else { return };
        if id.index > self.version {
            *self = StoredOffsets { offsets: ClockOffsets::default(), version: id.index };
        }
        if id.index == self.version {
            let offset = if key == SKIPPED { &mut self.offsets.skipped } else { &mut self.offsets.epoch };
            *offset = life.min(NUMBER_MAX);
        }
    }
}

/// Returns the first half of the key's SHA-256.
pub(super) fn hash_key(key: &[u8]) -> [u8; 16] {
    *Sha256::digest(key).first_chunk().expect("SHA-256 has 32 bytes")
}

/// Returns the name under which a key is restored. It differs only for keys from commit 5e1ee27 whose prefix is now
/// reserved.
pub(super) fn renamed(key: &[u8], is_legacy: bool) -> Result<Cow<'_, [u8]>> {
    let name = if is_legacy { rename_legacy(key) } else { None };
    let Some(name) = name else { return Ok(Cow::Borrowed(key)) };
    if name.len() > MAX_KEY {
        return Err(Error::Directory(format!(
            "a key of {} bytes has a prefix that is now reserved, and is too long to be prefixed with `{RENAMED}`; \
             delete or rename it with the binary of commit 5e1ee27",
            key.len()
        )));
    }
    Ok(Cow::Owned(name))
}

/// Returns the operation of a backup's record with another key.
pub(super) fn with_key<'a>(op: Op<'a>, key: &'a [u8]) -> Op<'a> {
    match op {
        Op::Plain(plain) => operation(key, plain.change().expect("a backup holds no mere condition")).into(),
        Op::Typed(put) => Op::Typed(TypedPut { key, ..put }),
        Op::RangeCount { .. } | Op::Origin { .. } | Op::Message { .. } | Op::Events(_) => {
            unreachable!("a backup holds no mere condition")
        }
    }
}

/// A summary of a verified backup.
#[derive(Debug)]
pub(super) struct BackupContents {
    pub(super) header: Header,
    /// Whether commit 5e1ee27 wrote it.
    pub(super) is_legacy: bool,
    /// The feature level of the cluster.
    pub(super) level: u32,
    pub(super) time: Option<BackupTime>,
    pub(super) clock: StoredOffsets,
    pub(super) records: u64,
    /// The length of the file.
    pub(super) bytes: u64,
    /// The file's SHA-256, in hexadecimal.
    pub(super) sha256: String,
    /// A hash of all records, which only someone who has the file can compute.
    pub(super) secret: [u8; 32],
    /// The locations of the live values, in file order.
    pub(super) locations: Vec<RecordLocation>,
}

impl BackupContents {
    /// Returns the last entry that the backup's state includes.
    pub(super) fn last(&self) -> EntryId {
        EntryId { term: self.header.term, index: self.header.index }
    }

    /// Returns the number of clients' keys in all databases.
    pub(super) fn keys(&self) -> usize {
        self.locations.iter().filter(|location| !location.reserved).count()
    }

    /// Returns the number of keys that a restore renames.
    pub(super) fn renamed(&self) -> usize {
        self.locations.iter().filter(|location| location.renamed).count()
    }

    /// Verifies the changes after this base, and advances the state by them.
    pub(super) fn advance(&mut self, replay: &Replay, progress: ProgressFn<'_>) -> Result<()> {
        let mut secret = Sha256::new_with_prefix(self.secret).chain_update(replay.revision.to_le_bytes());
        let mut offset = self.bytes;
        let end = offset + replay.bytes();
        let mut live = self.locations.len();
        let frame = replay.run(|record| {
            secret.update(record.bytes);
            self.clock.note(record.id, record.op);
            self.locations.push(RecordLocation::new(record.id, record.op, offset, false)?);
            offset += record.bytes.len() as u64;
            if self.locations.len() >= LOCATIONS_MIN.max(2 * live) {
                drop_superseded(&mut self.locations);
                live = self.locations.len();
            }
            progress(offset, end);
            Ok(())
        })?;
        drop_superseded(&mut self.locations);
        self.locations.sort_unstable_by_key(|location| location.offset);
        self.header = Header { term: frame.term.max(self.header.term), index: replay.revision, ..self.header };
        self.level = frame.level.max(self.level);
        // An earlier frame would count an outage in between, during which TTLs have paused.
        self.time = Some(BackupTime { leader_ms: frame.leader_ms, unix_ms: frame.unix_ms });
        secret.update([frame.term, frame.level.into()].map(u64::to_le_bytes).concat());
        self.secret = secret.finalize().into();
        Ok(())
    }

    /// Checks that a cluster would have log indexes left after the file `name` has been restored `restore_count` times.
    pub(super) fn check_index(&self, name: &str, restore_count: u64) -> Result<()> {
        match goes_on_after(self.last(), restore_count).index {
            ..=NUMBER_MAX => Ok(()),
            index => {
                Err(corrupt(name, 36, format!("a cluster cannot continue at index {index}: the highest one is 2^48")))
            }
        }
    }
}

fn corrupt(name: &str, offset: u64, reason: impl Into<String>) -> Error {
    Error::Corrupt { file: name.to_owned(), offset, reason: reason.into() }
}

/// Fails if this release does not support the feature level of the backup `name`.
fn check_level(name: &str, level: u32) -> Result<u32> {
    if level > LEVEL_MAX {
        let reason = format!(
            "it has feature level {level}, this release supports up to {LEVEL_MAX}: use the release that wrote it"
        );
        return Err(Error::Directory(format!("{name} is a backup of a newer apexkv: {reason}")));
    }
    Ok(level)
}

/// Reads the header, records and trailer of a backup in order.
pub(super) struct RecordReader<'a> {
    reader: BufReader<&'a File>,
    name: &'a str,
    path: &'a Path,
    /// The current item: the header, a record or the trailer.
    bytes: Vec<u8>,
    /// The offset of the next byte to read.
    at: u64,
}

impl<'a> RecordReader<'a> {
    /// The input must be at its beginning.
    pub(super) fn new(input: &'a BackupInput) -> RecordReader<'a> {
        RecordReader {
            reader: BufReader::with_capacity(BUFFER_BYTES, &input.file),
            name: &input.name,
            path: &input.path,
            bytes: Vec::new(),
            at: 0,
        }
    }

    /// Reads until the current item has `length` bytes. Returns false if the input ends first.
    fn fill(&mut self, length: usize) -> Result<bool> {
        let read = (&mut self.reader).take((length - self.bytes.len()) as u64).read_to_end(&mut self.bytes);
        self.at +=
            read.map_err(|source| Error::Io { doing: format!("read {} at {}", self.name, self.at), source })? as u64;
        Ok(self.bytes.len() == length)
    }

    /// Seeks forward to `offset`. Works only on regular files.
    pub(super) fn skip_to(&mut self, offset: u64) -> Result<()> {
        let moved = self.reader.seek_relative(offset as i64 - self.at as i64);
        self.at = offset;
        moved.map_err(|source| Error::Io { doing: format!("read {} at {offset}", self.name), source })
    }

    /// Reads the header, and returns it both decoded and raw.
    fn header(&mut self) -> Result<(Header, [u8; HEADER_BYTES])> {
        self.fill(HEADER_BYTES)?;
        let name = self.name;
        let Some(front) = self.bytes.first_chunk::<HEADER_BYTES>().copied() else {
            let is_truncated =
                !self.bytes.is_empty() && self.bytes.iter().zip(MAGIC).all(|(byte, magic)| byte == magic);
            return Err(if is_truncated { corrupt(name, 0, self.truncation_reason()) } else { self.not_a_backup() });
        };
        let is_intact = crc32fast::hash(&[MAGIC, &front[MAGIC.len()..44]].concat()) == LE::read_u32(&front[44..]);
        let has_magic = front.starts_with(MAGIC);
        let header = match Header::decode(&front) {
            Ok(header) => header,
            Err(reason) if has_magic && is_intact => {
                return Err(Error::Directory(format!("{name} is a backup of a newer apexkv: {reason}")));
            }
            Err(_) if !has_magic && !is_intact => {
                self.fill(FileReader::START_BYTES)?;
                return Err(self.not_a_backup());
            }
            Err(reason) => return Err(corrupt(name, 0, reason)),
        };
        if !(1..=NUMBER_MAX).contains(&header.index) || !(1..=NUMBER_MAX).contains(&header.term) {
            let reason =
                format!("term {} or index {} is out of range: both must be 1 to 2^48", header.term, header.index);
            return Err(corrupt(name, 28, reason));
        }
        Ok((header, front))
    }

    /// Returns the error for an input that is not a backup, naming its format if the first bytes reveal it.
    fn not_a_backup(&self) -> Error {
        let named = (!is_standard_input(self.path)).then_some(self.path);
        if let Some(foreign) = file_reader(self.path).foreign_file(named, &self.bytes) {
            return foreign_error(self.name, foreign);
        }
        let what = if self.bytes.is_empty() {
            "it is empty; check whether the command that wrote it has failed"
        } else {
            "it does not begin with `ApexKVbk`; name a file that `apexkv-client backup` or `apexkv backup` has written"
        };
        Error::Directory(format!("{} is not an ApexKV backup: {what}", self.name))
    }

    fn truncation_reason(&self) -> String {
        format!("it is truncated after {} bytes; check whether the command that wrote or copied it has failed", self.at)
    }

    /// Returns the next record with its offset, or `None` at the trailer, which is then the current item.
    pub(super) fn next(&mut self) -> Result<Option<(u64, &[u8])>> {
        let name = self.name;
        let at = self.at;
        self.bytes.clear();
        // The two cannot be confused: a trailer is shorter than a record header, and its magic bytes would be a length
        // above the maximum.
        let has_header = self.fill(record::HEADER_BYTES)?;
        if self.bytes.len() >= TRAILER_BYTES && self.bytes.starts_with(END_MAGIC) {
            return Ok(None);
        }
        if !has_header {
            return Err(corrupt(name, at, self.truncation_reason()));
        }
        let (length, _) = record::parse_header(&self.bytes)
            .map_err(|bad| corrupt(name, at, format!("invalid record header: {bad:?}")))?;
        let is_complete = self.fill(length)?;
        if !is_complete {
            return Err(corrupt(name, at, self.truncation_reason()));
        }
        record::parse(&self.bytes).map_err(|bad| corrupt(name, at, format!("invalid record: {bad:?}")))?;
        Ok(Some((at, &self.bytes)))
    }
}

/// Verifies a backup to its end, passing all its bytes to `copy`. The file's checksums detect corruption; only `sha256`
/// detects tampering.
///
/// Fails with [`Error::Corrupt`] and the offset, with [`Error::Directory`] if the input is not a backup or has a newer
/// format, or with [`Error::Io`].
pub(super) fn verify(
    input: &BackupInput,
    sha256: Option<&str>,
    copy: &mut dyn FnMut(&[u8]) -> Result<()>,
    progress: ProgressFn<'_>,
) -> Result<BackupContents> {
    let name = &input.name;
    let mut records = RecordReader::new(input);
    let (header, front) = records.header()?;
    let is_legacy = LE::read_u32(&front[MAGIC.len()..]) == LEGACY_VERSION;
    let mut trailer = Trailer::behind(&front);
    let mut sum = Sha256::new_with_prefix(front);
    let mut secret = Sha256::new_with_prefix(b"apexkv restore").chain_update(front);
    let mut locations = Vec::new();
    copy(&front)?;
    let mut level = LEVEL;
    let mut time = None;
    let mut clock = StoredOffsets::default();
    while let Some((offset, bytes)) = records.next()? {
        trailer.add(1, bytes);
        sum.update(bytes);
        secret.update(bytes);
        copy(bytes)?;
        if trailer.records == 1
            && let Some(found) = level_of(bytes)
            && found > LEVEL
        {
            level = check_level(name, found)?;
            continue;
        }
        let (record, _) = record::view(bytes);
        let id = record.id;
        let known = (1..=header.index).contains(&id.index) && (1..=header.term).contains(&id.term);
        let op = only_op(&record)
            .filter(|op| known && (op.typed().is_none() || level > LEVEL))
            .ok_or_else(|| corrupt(name, offset, format!("record {id} is not valid in a backup")))?;
        if id.index == header.index && level > LEVEL {
            time = time.or(BackupTime::in_record(op));
        }
        clock.note(id, op);
        locations.push(RecordLocation::new(id, op, offset, is_legacy)?);
        progress(offset, input.length.unwrap_or(offset));
    }
    let end = HEADER_BYTES as u64 + trailer.record_bytes;
    if !records.bytes.starts_with(&trailer.encode()) {
        return Err(corrupt(name, end, "the trailer does not match the records"));
    }
    let bytes = end + TRAILER_BYTES as u64;
    sum.update(trailer.encode());
    let mut suffix = vec![0; (bytes.next_multiple_of(SNAPSHOT_ALIGNMENT) - bytes) as usize];
    suffix.extend(sum.clone().chain_update(&suffix).finalize());
    records.fill(TRAILER_BYTES + suffix.len() + 1)?;
    let rest = &records.bytes[TRAILER_BYTES..];
    if !rest.is_empty() && rest != suffix {
        return Err(corrupt(
            name,
            bytes,
            "the backup ends here, and more bytes follow; check whether other output was appended to it",
        ));
    }
    copy(&records.bytes)?;
    let found = hex(&sum.chain_update(rest).finalize());
    if let Some(expected) = sha256.filter(|expected| !found.eq_ignore_ascii_case(expected)) {
        return Err(corrupt(name, 0, format!("its SHA-256 is {found}, and --sha256 says {expected}")));
    }
    drop_superseded(&mut locations);
    locations.sort_unstable_by_key(|location| location.offset);
    Ok(BackupContents {
        header,
        is_legacy,
        level,
        time,
        clock,
        records: trailer.records,
        bytes: records.at,
        sha256: found,
        secret: secret.finalize().into(),
        locations,
    })
}
