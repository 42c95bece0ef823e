//! Backups: a consistent snapshot of a cluster at one log index, streamed from the leader as records and stored in a
//! file. This module defines the stream and file formats. It opens no files and does not decode the records.
//!
//! # File format
//!
//! Every release reads the backups of all earlier releases, back to commit 5e1ee27. Any format change needs a new
//! version. Version 1, written by that commit, has the same layout, but no operation 6 and no system keys.
//!
//! Integers are little-endian; a CRC is CRC-32 (IEEE).
//!
//! ```text
//! offset size field
//!      0    8 magic          "ApexKVbk"
//!      8    4 version        2; 3 if the cluster is above feature level 1
//!     12   16 cluster id     of the source cluster
//!     28    8 term           of the last entry in the state
//!     36    8 index          of that entry; no version in the file is higher
//!     44    4 header CRC     of the 44 bytes before it
//!     48    … records        back to back
//!      -28  8 magic          "ApexKVbe"
//!      -20  8 records        the number of records
//!      -12  8 record bytes   their total size; the file is 76 bytes larger
//!       -4  4 CRC            of all bytes before it
//! ```
//!
//! Records use the format of the server's log. Each starts with a 32-byte header: payload length u32, kind u8 = 2,
//! flags u8 = 0, extension u16 = 0, version u64, term u64, payload CRC u32, and a CRC u32 of the preceding 28 bytes.
//!
//! The payload is one operation: code u8 (1 set, 2 delete, 6 set with expiry), key length u32, value length u32, expiry
//! time u64 (code 6 only), key, value. Expiry times are on the cluster's clock. The system key `ff "apexkv" 00 03`
//! followed by eight zero bytes records that clock: its expiry field holds the clock's value when the record was
//! written.
//!
//! A key may appear several times. The record with the highest version wins; among equal versions, the last one wins.
//! If the winning record is a delete, the key is absent.
//!
//! # Feature levels
//!
//! The backup of a cluster above feature level 1 begins with a *level record*. It sets the system key
//! `ff "apexkv" 00 09 "level"` to the level (u32), and has version and term 0, so it is not part of the state. Such a
//! backup may hold leases and sessions, and an expiry field of 2^63 + id names a lease. [`Header::encode_before`] gives
//! it format version 3.
//!
//! It may also hold operation 9, which stores a value with its type: code u8, key length u32, value length u32, expiry
//! time u64, type u8, a CRC u32 of the operation's other bytes, a collection id u64 (unless the type is 0 or 1), key,
//! value. The server's `docs/contributing/storage-format.md` lists the types, and the system keys that hold the
//! elements of collections and the other Redis databases.
//!
//! A *time record* sets the system key `ff "apexkv" 00 09 "backup-time"` to the cluster's clock and the Unix time of
//! the state (u64 each, in ms). It counts only if its version is the index in the header.
//!
//! `etcdctl snapshot save` gets a backup, zeros up to a multiple of 512 bytes, and the SHA-256 of both.
//!
//! A program that was written for release 0.1.0 stores the same records under version 2. That file restores just as
//! well, because the level record decides. Release 0.1.0 refuses both: the first as too new, the second as corrupt.

use crate::attempt::decode_u64;
use crate::connection::Connection;
use crate::error::{Error, FailedAttempt, Failure};
use crate::protocol::{BACKUP_NEXT, Command, Status, encode_request};
use byteorder::{ByteOrder, LE};
use std::time::{Duration, Instant};

/// Size of the file's header.
pub const HEADER_BYTES: usize = 48;
/// Size of the file's trailer.
pub const TRAILER_BYTES: usize = 28;

const VERSION: u32 = 2;
/// The version of a backup that begins with a level record.
const LEVEL_VERSION: u32 = 3;
const LEVEL_KEY: &[u8] = b"\xffapexkv\0\x09level";
/// Where the level is in a level record: after the record's header, the operation's header, and the key.
const LEVEL_OFFSET: usize = 32 + 9 + LEVEL_KEY.len();
const MAGIC: &[u8; 8] = b"ApexKVbk";
const END_MAGIC: &[u8; 8] = b"ApexKVbe";

/// The header of a backup file. Identifies the snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The source cluster.
    pub cluster: u128,
    /// Term of the last log entry in the snapshot.
    pub term: u64,
    /// Index of that entry.
    pub index: u64,
}

impl Header {
    /// Encodes the header with format version 2. Prefer [`Header::encode_before`].
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        self.encode_before(&[])
    }

    /// Encodes the header of a file that continues with `records`, the first chunk of the backup. They determine the
    /// format version.
    pub fn encode_before(&self, records: &[u8]) -> [u8; HEADER_BYTES] {
        let mut bytes = [0; HEADER_BYTES];
        bytes[..8].copy_from_slice(MAGIC);
        LE::write_u32(&mut bytes[8..], if level_of(records).is_some() { LEVEL_VERSION } else { VERSION });
        LE::write_u128(&mut bytes[12..], self.cluster);
        LE::write_u64(&mut bytes[28..], self.term);
        LE::write_u64(&mut bytes[36..], self.index);
        let crc = crc32fast::hash(&bytes[..44]);
        LE::write_u32(&mut bytes[44..], crc);
        bytes
    }

    /// Decodes the header. Fails if the magic bytes or the CRC are wrong, or if the format version is unsupported.
    pub fn decode(bytes: &[u8; HEADER_BYTES]) -> Result<Header, String> {
        if &bytes[..8] != MAGIC {
            return Err("it does not begin with the magic bytes of a backup".to_owned());
        }
        if crc32fast::hash(&bytes[..44]) != LE::read_u32(&bytes[44..]) {
            return Err("its header does not match its CRC".to_owned());
        }
        match LE::read_u32(&bytes[8..]) {
            1..=LEVEL_VERSION => Ok(Header {
                cluster: LE::read_u128(&bytes[12..]),
                term: LE::read_u64(&bytes[28..]),
                index: LE::read_u64(&bytes[36..]),
            }),
            version => Err(format!(
                "it has format version {version}, this release reads up to {LEVEL_VERSION}: use the release that wrote \
                 it"
            )),
        }
    }
}

/// Encodes the level record of a backup.
#[doc(hidden)]
pub fn level_record(level: u32) -> Vec<u8> {
    let payload =
        [&[1][..], &(LEVEL_KEY.len() as u32).to_le_bytes(), &4_u32.to_le_bytes(), LEVEL_KEY, &level.to_le_bytes()]
            .concat();
    let mut header = [0; 32];
    LE::write_u32(&mut header, payload.len() as u32);
    header[4] = 2;
    LE::write_u32(&mut header[24..], crc32fast::hash(&payload));
    let crc = crc32fast::hash(&header[..28]);
    LE::write_u32(&mut header[28..], crc);
    [&header[..], &payload].concat()
}

/// Returns the feature level if `records` begin with a level record.
#[doc(hidden)]
pub fn level_of(records: &[u8]) -> Option<u32> {
    let level = LE::read_u32(records.get(LEVEL_OFFSET..LEVEL_OFFSET + 4)?);
    records.starts_with(&level_record(level)).then_some(level)
}

/// The trailer of a backup file: record counts and the CRC of the whole file.
#[derive(Clone, Debug)]
pub struct Trailer {
    /// The number of records.
    pub records: u64,
    /// The total size of the records.
    pub record_bytes: u64,
    crc: crc32fast::Hasher,
}

impl Trailer {
    /// Starts a trailer for a file that begins with `header`. Pass the records to [`Trailer::add`].
    pub fn behind(header: &[u8; HEADER_BYTES]) -> Trailer {
        let mut crc = crc32fast::Hasher::new();
        crc.update(header);
        Trailer { records: 0, record_bytes: 0, crc }
    }

    /// Accounts for the next records of the file.
    pub fn add(&mut self, records: u64, bytes: &[u8]) {
        self.records += records;
        self.record_bytes += bytes.len() as u64;
        self.crc.update(bytes);
    }

    /// Encodes the trailer.
    pub fn encode(&self) -> [u8; TRAILER_BYTES] {
        let mut bytes = [0; TRAILER_BYTES];
        bytes[..8].copy_from_slice(END_MAGIC);
        LE::write_u64(&mut bytes[8..], self.records);
        LE::write_u64(&mut bytes[16..], self.record_bytes);
        let mut crc = self.crc.clone();
        crc.update(&bytes[..24]);
        LE::write_u32(&mut bytes[24..], crc.finalize());
        bytes
    }
}

/// The leader's response to a request to open a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenedBackup {
    id: u64,
    pub(crate) header: Header,
    bytes: u64,
}

pub(crate) fn decode_opened(status: Status, payload: &[u8]) -> Result<OpenedBackup, String> {
    if status != Status::Ok || payload.len() != 48 {
        return Err(format!("{} with {} bytes instead of the 48 of an opened backup", status.name(), payload.len()));
    }
    let header = Header {
        cluster: LE::read_u128(&payload[8..]),
        term: LE::read_u64(&payload[24..]),
        index: LE::read_u64(&payload[32..]),
    };
    Ok(OpenedBackup { id: LE::read_u64(payload), header, bytes: LE::read_u64(&payload[40..]) })
}

/// A backup stream; see [`crate::Client::backup`]. The node keeps the snapshot until the connection closes.
#[derive(Debug)]
pub struct Backup {
    pub(crate) connection: Connection,
    opened: OpenedBackup,
    timeout: Duration,
    position: u64,
    finished: bool,
}

impl Backup {
    pub(crate) fn new(connection: Connection, opened: OpenedBackup, timeout: Duration) -> Backup {
        Backup { connection, opened, timeout, position: 0, finished: false }
    }

    /// Returns the header that identifies the snapshot.
    pub fn header(&self) -> Header {
        self.opened.header
    }

    /// Returns an estimate of the total size of the records. Large transactions can make them longer.
    pub fn bytes(&self) -> u64 {
        self.opened.bytes
    }

    /// Returns the record count and the bytes of the next chunk, or `None` at the end. The client's timeout applies to
    /// each call separately. A backup cannot be resumed after an error. [`Error::Unavailable`] means that the node is
    /// unreachable or has closed the backup: start a new one.
    pub fn next_records(&mut self) -> Result<Option<(u64, &[u8])>, Error> {
        if self.finished {
            return Ok(None);
        }
        let started = Instant::now();
        let endpoint = self.connection.endpoint().to_owned();
        let unavailable = |failure: Failure| Error::Unavailable {
            waited: started.elapsed(),
            attempts: vec![FailedAttempt { endpoint: endpoint.clone(), failure }],
        };
        let mut frame = Vec::new();
        let value: [&[u8]; 3] = [&[BACKUP_NEXT], &self.opened.id.to_le_bytes(), &self.position.to_le_bytes()];
        encode_request(&mut frame, Command::Backup, &[], &value);
        let deadline = started + self.timeout;
        self.connection.send(&frame, deadline).map_err(|error| unavailable(Failure::NoAnswer(error.to_string())))?;
        let response =
            self.connection.receive(deadline).map_err(|error| unavailable(Failure::NoAnswer(error.to_string())))?;
        let text = || String::from_utf8_lossy(response.payload).into_owned();
        match response.status {
            Status::Ok => {}
            Status::BadRequest | Status::Busy => return Err(unavailable(Failure::Busy(text()))),
            status => return Err(Error::Refused { status, endpoint, message: text() }),
        }
        let malformed =
            || unavailable(Failure::Malformed(format!("an invalid backup chunk of {} bytes", response.payload.len())));
        let (header, records) = response.payload.split_at_checked(13).ok_or_else(malformed)?;
        let next = decode_u64(&header[1..9]).ok_or_else(malformed)?;
        let count = u64::from(LE::read_u32(&header[9..]));
        let has_more = header[0] == 1;
        let count_fits = if records.is_empty() { count == 0 && !has_more } else { count > 0 };
        if header[0] > 1 || next != self.position + 1 || !count_fits {
            return Err(malformed());
        }
        self.position = next;
        self.finished = !has_more;
        Ok((count > 0).then_some((count, records)))
    }
}

#[cfg(test)]
mod tests;
