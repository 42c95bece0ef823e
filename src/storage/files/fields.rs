//! Reads and writes little-endian fields, for the files of a data directory and for frames between nodes.
//!
//! The input may come from a corrupt disk or an unknown peer, so reading never panics, never runs past the end, and
//! never allocates for a length that the input does not contain. Records and fixed-size headers instead read their
//! fields by offset, with `byteorder`.

use crate::error::Error;
use crate::raft::EntryId;
use byteorder::{ByteOrder, LE, WriteBytesExt};

/// The largest accepted term, index, boot counter or generation. No node reaches it, and adding to it cannot overflow.
pub const NUMBER_MAX: u64 = 1 << 62;

/// Describes a format violation. In a file it is corruption, and the caller adds the location; from a peer it is a
/// protocol error.
#[derive(Debug)]
pub struct Malformed(pub String);

impl From<Malformed> for Error {
    fn from(malformed: Malformed) -> Error {
        Error::Protocol(malformed.0)
    }
}

type Result<T> = std::result::Result<T, Malformed>;

/// A cursor over the fields that have not been read yet.
#[derive(Clone, Copy, Debug)]
pub struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    /// Starts reading at the beginning of `bytes`.
    pub fn new(bytes: &'a [u8]) -> Fields<'a> {
        Fields(bytes)
    }

    /// Reads `count` raw bytes.
    pub fn bytes(&mut self, count: usize) -> Result<&'a [u8]> {
        let Some((bytes, rest)) = self.0.split_at_checked(count) else {
            return Err(Malformed(format!("a field of {count} bytes, where only {} are left", self.0.len())));
        };
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads a `u8`.
    pub fn u8(&mut self) -> Result<u8> {
        self.bytes(1).map(|bytes| bytes[0])
    }

    /// Reads a `u16`.
    pub fn u16(&mut self) -> Result<u16> {
        self.bytes(2).map(LE::read_u16)
    }

    /// Reads a `u32`.
    pub fn u32(&mut self) -> Result<u32> {
        self.bytes(4).map(LE::read_u32)
    }

    /// Reads a `u64`.
    pub fn u64(&mut self) -> Result<u64> {
        self.bytes(8).map(LE::read_u64)
    }

    /// Reads a `u128`.
    pub fn u128(&mut self) -> Result<u128> {
        self.bytes(16).map(LE::read_u128)
    }

    /// Reads a term, an index or another counter: a `u64` of at most [`NUMBER_MAX`].
    pub fn number(&mut self) -> Result<u64> {
        let number = self.u64()?;
        if number > NUMBER_MAX {
            return Err(Malformed(format!("{number} is too large for a term, an index or a round")));
        }
        Ok(number)
    }

    /// Reads a byte that must be 0 or 1.
    pub fn flag(&mut self) -> Result<bool> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(Malformed(format!("a flag of {other}, which must be 0 or 1"))),
        }
    }

    /// Reads the term and the index of an entry. Fails if only one of them is 0.
    pub fn entry_id(&mut self) -> Result<EntryId> {
        let id = EntryId { term: self.number()?, index: self.number()? };
        if (id.term == 0) != (id.index == 0) {
            return Err(Malformed(format!("an entry id {id} in which only one of term and index is zero")));
        }
        Ok(id)
    }

    /// Reads a byte string of at most `max` bytes, prefixed with its length as a `u16`.
    pub fn blob(&mut self, max: usize) -> Result<&'a [u8]> {
        let length = usize::from(self.u16()?);
        if length > max {
            return Err(Malformed(format!("a field of {length} bytes, where at most {max} are allowed")));
        }
        self.bytes(length)
    }

    /// Reads a UTF-8 string of at most `max` bytes, prefixed with its length as a `u16`.
    pub fn text(&mut self, max: usize) -> Result<String> {
        let text = std::str::from_utf8(self.blob(max)?);
        text.map(str::to_owned).map_err(|_| Malformed("a text that is not UTF-8".to_owned()))
    }

    /// Returns the unread bytes without consuming them.
    pub fn rest(&self) -> &'a [u8] {
        self.0
    }

    /// Fails if any bytes are left.
    pub fn end(self) -> Result<()> {
        match self.0.len() {
            0 => Ok(()),
            more => Err(Malformed(format!("{more} bytes after the last field"))),
        }
    }
}

/// Appends fields that [`Fields`] reads back.
pub trait Put {
    /// Appends a `u16`.
    fn put_u16(&mut self, number: u16);
    /// Appends a `u32`.
    fn put_u32(&mut self, number: u32);
    /// Appends a `u64`.
    fn put_u64(&mut self, number: u64);
    /// Appends a `u128`.
    fn put_u128(&mut self, number: u128);
    /// Appends the term, then the index.
    fn put_entry_id(&mut self, id: EntryId);
    /// Appends `bytes`, prefixed with their length as a `u16`. Panics above 65,535 bytes; callers enforce their own,
    /// lower limits.
    fn put_blob(&mut self, bytes: &[u8]);
}

const INFALLIBLE: &str = "writing to a `Vec` cannot fail";

impl Put for Vec<u8> {
    fn put_u16(&mut self, number: u16) {
        self.write_u16::<LE>(number).expect(INFALLIBLE);
    }

    fn put_u32(&mut self, number: u32) {
        self.write_u32::<LE>(number).expect(INFALLIBLE);
    }

    fn put_u64(&mut self, number: u64) {
        self.write_u64::<LE>(number).expect(INFALLIBLE);
    }

    fn put_u128(&mut self, number: u128) {
        self.write_u128::<LE>(number).expect(INFALLIBLE);
    }

    fn put_entry_id(&mut self, id: EntryId) {
        self.put_u64(id.term);
        self.put_u64(id.index);
    }

    fn put_blob(&mut self, bytes: &[u8]) {
        self.put_u16(u16::try_from(bytes.len()).expect("every variable field has a limit far below 64 KiB"));
        self.extend_from_slice(bytes);
    }
}
