//! Reads a text file line by line, as UTF-8. It may have byte order marks, and may be UTF-16 as PowerShell writes it.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};

/// The longest value, in base64 or with every byte escaped, fits.
const LINE_BYTES_MAX: usize = 256 << 20;
const BUFFER_BYTES: usize = 256 << 10;
/// Input that pauses for this long counts as idle.
const IDLE_TIME: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };

#[derive(Clone, Copy, PartialEq)]
enum Encoding {
    Utf8,
    /// With the position of the low byte in a unit.
    Utf16(usize),
}

pub(super) enum LineError {
    Io(io::Error),
    Invalid(String),
}

impl From<io::Error> for LineError {
    fn from(error: io::Error) -> LineError {
        LineError::Io(error)
    }
}

pub(super) struct Lines {
    input: BufReader<File>,
    encoding: Encoding,
    bytes: Vec<u8>,
    /// The number of the last line, from 1, and the bytes up to its end.
    pub(super) number: u64,
    pub(super) position: u64,
}

impl Lines {
    pub(super) fn new(file: File) -> Lines {
        Lines {
            input: BufReader::with_capacity(BUFFER_BYTES, file),
            encoding: Encoding::Utf8,
            bytes: Vec::new(),
            number: 0,
            position: 0,
        }
    }

    /// Whether the next line would have to be waited for, as with a pipe from a slow program.
    pub(super) fn is_idle(&self) -> bool {
        if self.input.buffer().contains(&b'\n') {
            return false;
        }
        poll(&mut [PollFd::new(self.input.get_ref(), PollFlags::IN)], Some(&IDLE_TIME)) == Ok(0)
    }

    /// Appends to `bytes`, up to and including the next byte of a line feed. Returns false if the input has ended
    /// before.
    fn read_until_line_feed(&mut self) -> Result<bool, LineError> {
        let space = (LINE_BYTES_MAX + 1).saturating_sub(self.bytes.len());
        let count = self.input.by_ref().take(space as u64).read_until(b'\n', &mut self.bytes)?;
        if self.bytes.len() > LINE_BYTES_MAX {
            return Err(LineError::Invalid(format!(
                "it is longer than {} MiB; split a collection into parts",
                LINE_BYTES_MAX >> 20
            )));
        }
        Ok(count > 0 && self.bytes.ends_with(b"\n"))
    }

    /// Returns the next line without surrounding whitespace. It may be empty.
    pub(super) fn next(&mut self) -> Result<Option<&str>, LineError> {
        self.bytes.clear();
        self.number += 1;
        let mut has_more = self.read_until_line_feed()?;
        if self.number == 1 {
            self.encoding = detect(&self.bytes).map_err(|reason| LineError::Invalid(reason.to_owned()))?;
        }
        if let Encoding::Utf16(low) = self.encoding {
            // The byte of a line feed also occurs within other characters.
            while has_more {
                if !self.bytes.len().is_multiple_of(2) {
                    self.input.by_ref().take(1).read_to_end(&mut self.bytes)?;
                }
                if self.bytes.last_chunk::<2>().is_some_and(|unit| unit[low] == b'\n' && unit[1 - low] == 0) {
                    break;
                }
                has_more = self.read_until_line_feed()?;
            }
        }
        if self.bytes.is_empty() {
            self.number -= 1;
            return Ok(None);
        }
        self.position += self.bytes.len() as u64;
        let invalid = |encoding| LineError::Invalid(format!("it is not valid {encoding}: save the file as UTF-8"));
        if let Encoding::Utf16(low) = self.encoding {
            let units: Vec<u16> =
                self.bytes.chunks_exact(2).map(|pair| u16::from(pair[low]) | u16::from(pair[1 - low]) << 8).collect();
            self.bytes = String::from_utf16(&units).map_err(|_| invalid("UTF-16"))?.into_bytes();
        }
        let text = std::str::from_utf8(&self.bytes).map_err(|_| invalid("UTF-8"))?;
        // After `cat`, any line may begin with a byte order mark.
        Ok(Some(text.trim_matches(|ch: char| ch.is_whitespace() || ch == '\u{feff}')))
    }
}

/// Tells the encoding from the first bytes, or what else the file is.
fn detect(start: &[u8]) -> Result<Encoding, &'static str> {
    match start {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err("the file is UTF-32: save it as UTF-8"),
        [0xff, 0xfe, ..] | [b'{', 0, ..] => Ok(Encoding::Utf16(0)),
        [0xfe, 0xff, ..] | [0, b'{', ..] => Ok(Encoding::Utf16(1)),
        [0x1f, 0x8b, ..] => Err("the file is compressed: pipe `gzip -dc FILE` to `apexkv-client import -`"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => Err("the file is compressed: pipe `zstd -dc FILE` to `apexkv-client import -`"),
        _ if start.starts_with(b"ApexKVbk") => Err("the file is a backup, not an export: `apexkv restore` reads it"),
        _ if start.starts_with(b"REDIS0") => {
            Err("the file is an RDB file: start a redis-server on it, and use --from redis://HOST:PORT")
        }
        _ => Ok(Encoding::Utf8),
    }
}
