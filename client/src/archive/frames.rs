//! The format of change files. Integers are little-endian, and a CRC is CRC-32 (IEEE).
//!
//! ```text
//! the file: a header, then frames        a frame: a header, then records as in a backup
//! offset size                            offset size
//!      0    8 magic "ApexKVch"                0    4 magic "frme"
//!      8    4 version, 1                      4    4 feature level of its entries
//!     12   16 cluster id                      8    8 index before its first entry
//!     28    4 CRC of the bytes before        16    8 index of its last entry
//!                                            24    8 term of that entry
//!                                            32    8 leader time, ms; 0 if unknown
//!                                            40    8 Unix time, ms
//!                                            48    4 bit 0: caught up; other bits are ignored
//!                                            52    4 bytes of the records
//!                                            56    4 CRC of the records
//!                                            60    4 state hash before its first entry
//!                                            64    4 state hash after its last entry
//!                                            68    4 CRC of the bytes before
//! ```

use byteorder::{ByteOrder, LE};
use std::fmt;
use std::io::Read;

const MAGIC: &[u8; 8] = b"ApexKVch";
const VERSION: u32 = 1;
const FILE_HEADER_BYTES: usize = 32;
const FRAME_MAGIC: &[u8; 4] = b"frme";
const FRAME_HEADER_BYTES: usize = 72;
/// No cluster reaches this term or index, and no clock this time. It keeps all arithmetic from overflowing.
pub(super) const NUMBER_MAX: u64 = 1 << 48;

/// Describes the effects of the whole entries in `(previous, last]`. A frame without entries only marks a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Frame {
    /// The index before its first entry.
    pub previous: u64,
    /// The index of its last entry.
    pub last: u64,
    /// The term of that entry.
    pub term: u64,
    /// The feature level of all its entries.
    pub level: u32,
    /// The cluster's clock for TTLs when the frame was fetched; 0 if it was unknown.
    pub leader_ms: u64,
    /// The archiver's clock at that moment. All entries are older.
    pub unix_ms: u64,
    /// Whether `last` was the cluster's newest entry at that moment.
    pub is_caught_up: bool,
    /// The low half of the cluster's state hash after `previous`; 0 if it is unknown.
    pub previous_hash: u32,
    /// The same after `last`.
    pub hash: u32,
}

fn seal(header: &mut [u8]) {
    let (fields, crc) = header.split_at_mut(header.len() - 4);
    LE::write_u32(crc, crc32fast::hash(fields));
}

fn is_sealed(header: &[u8]) -> bool {
    header.split_last_chunk().is_some_and(|(fields, crc)| crc32fast::hash(fields) == u32::from_le_bytes(*crc))
}

/// Returns the first bytes of a change file.
pub fn file_header(cluster: u128) -> Vec<u8> {
    let mut header = [&MAGIC[..], &VERSION.to_le_bytes(), &cluster.to_le_bytes(), &[0; 4]].concat();
    seal(&mut header);
    header
}

impl Frame {
    /// Whether it begins with the state in which `earlier` ends. Terms and indexes cannot tell: they repeat if a
    /// cluster is restored twice, or all its disks are rolled back.
    pub fn continues(&self, earlier: &Frame) -> bool {
        let is_unknown = self.previous_hash == 0 || earlier.hash == 0;
        self.previous == earlier.last && (is_unknown || self.previous_hash == earlier.hash)
    }

    /// Returns the bytes that precede these records in a file.
    pub fn header(&self, records: &[u8]) -> Vec<u8> {
        let length = u32::try_from(records.len()).expect("the records of an entry are far shorter than 4 GiB");
        let mut header = [&FRAME_MAGIC[..], &self.level.to_le_bytes()].concat();
        for number in [self.previous, self.last, self.term, self.leader_ms, self.unix_ms] {
            header.extend(number.to_le_bytes());
        }
        for number in [self.is_caught_up.into(), length, crc32fast::hash(records), self.previous_hash, self.hash, 0] {
            header.extend(number.to_le_bytes());
        }
        seal(&mut header);
        header
    }

    fn decode(header: &[u8]) -> Option<Frame> {
        if !header.starts_with(FRAME_MAGIC) || !is_sealed(header) {
            return None;
        }
        let numbers = [8, 16, 24, 32, 40].map(|at| LE::read_u64(&header[at..]));
        let [previous, last, term, leader_ms, unix_ms] = numbers;
        let level = LE::read_u32(&header[4..]);
        let is_caught_up = LE::read_u32(&header[48..]) & 1 == 1;
        let [previous_hash, hash] = [60, 64].map(|at| LE::read_u32(&header[at..]));
        let is_valid = numbers.iter().all(|number| *number <= NUMBER_MAX) && previous <= last && term > 0;
        is_valid.then_some(Frame { previous, last, term, level, leader_ms, unix_ms, is_caught_up, previous_hash, hash })
    }
}

/// Why a change file cannot be read further.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Damage {
    /// Where the last intact frame ends.
    pub offset: u64,
    /// What is wrong there.
    pub reason: String,
    /// Whether an unfinished write would leave this: no frame follows.
    pub may_be_torn: bool,
    /// Whether the rest may be intact, because a read has failed, or the format is newer.
    pub may_be_intact: bool,
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at offset {}", self.reason, self.offset)
    }
}

/// Reads the frames of a change file, and verifies their CRCs and their order.
#[derive(Debug)]
pub struct ChangeReader<R> {
    input: R,
    cluster: u128,
    /// The end of the last intact frame.
    offset: u64,
    last: Option<Frame>,
    bytes: Vec<u8>,
}

impl<R: Read> ChangeReader<R> {
    /// The input must be at its beginning, and should be buffered.
    pub fn new(input: R, cluster: u128) -> ChangeReader<R> {
        ChangeReader { input, cluster, offset: 0, last: None, bytes: Vec::new() }
    }

    /// Returns the length of the file up to the end of the last intact frame.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Returns the next frame and its records, or `None` at the end. It must not be called again after an error.
    pub fn next_frame(&mut self) -> Result<Option<(Frame, &[u8])>, Damage> {
        if self.offset == 0 {
            self.read_file_header()?;
        }
        if !self.read(FRAME_HEADER_BYTES as u64)? {
            return if self.bytes.is_empty() { Ok(None) } else { Err(self.truncated()) };
        }
        let Some(frame) = Frame::decode(&self.bytes) else {
            return Err(self.corrupt("the header of a frame is corrupt"));
        };
        let length = LE::read_u32(&self.bytes[52..]).into();
        let crc = LE::read_u32(&self.bytes[56..]);
        if !self.read(length)? {
            return Err(self.truncated());
        }
        if crc32fast::hash(&self.bytes) != crc {
            return Err(self.corrupt("a frame does not match its CRC"));
        }
        if self.last.is_some_and(|last| !frame.continues(&last)) {
            return Err(self.damage("a frame does not continue the one before it"));
        }
        self.last = Some(frame);
        self.offset += FRAME_HEADER_BYTES as u64 + length;
        Ok(Some((frame, &self.bytes)))
    }

    fn read_file_header(&mut self) -> Result<(), Damage> {
        if !self.read(FILE_HEADER_BYTES as u64)? {
            return Err(self.truncated());
        }
        if !self.bytes.starts_with(MAGIC) || !is_sealed(&self.bytes) {
            return Err(self.corrupt("it lacks the header of a change file"));
        }
        let version = LE::read_u32(&self.bytes[8..]);
        if version != VERSION {
            return Err(self.unreadable(format!("it needs a newer release, and has the format version {version}")));
        }
        let cluster = LE::read_u128(&self.bytes[12..]);
        if cluster != self.cluster {
            return Err(self.damage(format!("it names another cluster, {cluster:032x},")));
        }
        self.offset = FILE_HEADER_BYTES as u64;
        Ok(())
    }

    /// Reads the next bytes, with no more memory than the input has. Returns false if it ends first.
    fn read(&mut self, length: u64) -> Result<bool, Damage> {
        self.bytes.clear();
        match (&mut self.input).take(length).read_to_end(&mut self.bytes) {
            Ok(count) => Ok(count as u64 == length),
            Err(error) => Err(self.unreadable(format!("it cannot be read ({error})"))),
        }
    }

    fn damage(&self, reason: impl Into<String>) -> Damage {
        Damage { offset: self.offset, reason: reason.into(), may_be_torn: false, may_be_intact: false }
    }

    fn unreadable(&self, reason: String) -> Damage {
        Damage { may_be_intact: true, ..self.damage(reason) }
    }

    fn truncated(&self) -> Damage {
        Damage { may_be_torn: true, ..self.damage("it is truncated") }
    }

    fn corrupt(&mut self, reason: &str) -> Damage {
        let is_read = self.read(1 << 28).is_ok();
        let has_later_frame = self.bytes.windows(FRAME_HEADER_BYTES).any(|header| Frame::decode(header).is_some());
        Damage { may_be_torn: is_read && !has_later_frame, ..self.damage(reason) }
    }
}
