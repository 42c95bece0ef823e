//! Reads a text file line by line, as UTF-8. It may have byte order marks, and may be UTF-16 as PowerShell writes it.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::fd::AsFd;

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
    TooLong,
    /// With what is wrong with it.
    Encoding(&'static str),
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
    bytes_max: usize,
    /// The number of the last line, from 1, and the bytes up to its end.
    pub(super) number: u64,
    pub(super) position: u64,
}

impl Lines {
    pub(super) fn of_standard_input(bytes_max: usize) -> io::Result<Lines> {
        Ok(Lines::new(io::stdin().as_fd().try_clone_to_owned()?.into(), bytes_max))
    }

    /// A line may have `bytes_max`.
    pub(super) fn new(file: File, bytes_max: usize) -> Lines {
        Lines {
            input: BufReader::with_capacity(BUFFER_BYTES, file),
            encoding: Encoding::Utf8,
            bytes: Vec::new(),
            bytes_max,
            number: 0,
            position: 0,
        }
    }

    pub(super) fn file(&self) -> &File {
        self.input.get_ref()
    }

    /// Returns up to `length` bytes from the start, before any line is read. Waits for no more than the first line.
    pub(super) fn start(&mut self, length: usize) -> io::Result<Vec<u8>> {
        self.input.by_ref().take(length as u64).read_until(b'\n', &mut self.bytes)?;
        Ok(self.bytes.iter().chain(self.input.buffer()).take(length).copied().collect())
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
        loop {
            let space = (self.bytes_max + 1).saturating_sub(self.bytes.len());
            if space == 0 {
                return Err(LineError::TooLong);
            }
            // Left to itself, the buffer could grow to twice the limit.
            if self.bytes.len() == self.bytes.capacity() {
                self.bytes.reserve_exact(self.bytes.len().max(BUFFER_BYTES).min(space));
            }
            let spare = space.min(self.bytes.capacity() - self.bytes.len());
            let count = self.input.by_ref().take(spare as u64).read_until(b'\n', &mut self.bytes)?;
            let is_complete = count > 0 && self.bytes.ends_with(b"\n");
            if is_complete || count < spare {
                return Ok(is_complete);
            }
        }
    }

    /// Returns the next line without its line end.
    pub(super) fn next(&mut self) -> Result<Option<&str>, LineError> {
        // The first line goes on after what `start` has read.
        if self.number > 0 {
            self.bytes.clear();
        }
        self.number += 1;
        let mut has_more = self.bytes.ends_with(b"\n") || self.read_until_line_feed()?;
        if self.number == 1 {
            self.encoding = detect(&self.bytes)?;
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
        if let Encoding::Utf16(low) = self.encoding {
            let units =
                self.bytes.as_chunks::<2>().0.iter().map(|pair| u16::from(pair[low]) | u16::from(pair[1 - low]) << 8);
            let text: Result<String, _> = char::decode_utf16(units).collect();
            self.bytes = text.map_err(|_| LineError::Encoding("it is not valid UTF-16"))?.into_bytes();
        }
        let text = std::str::from_utf8(&self.bytes).map_err(|_| LineError::Encoding("it is not valid UTF-8"))?;
        let text = text.trim_suffix('\n');
        Ok(Some(text.trim_suffix('\r')))
    }
}

/// Strips whitespace and byte order marks. After `cat`, any line may begin with one.
pub(super) fn trim(line: &str) -> &str {
    line.trim_matches(|ch: char| ch.is_whitespace() || ch == '\u{feff}')
}

/// Tells the encoding from the first bytes.
fn detect(start: &[u8]) -> Result<Encoding, LineError> {
    match start {
        [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(LineError::Encoding("it is UTF-32")),
        [0xff, 0xfe, ..] | [b' '..=b'~', 0, ..] => Ok(Encoding::Utf16(0)),
        [0xfe, 0xff, ..] | [0, b' '..=b'~', ..] => Ok(Encoding::Utf16(1)),
        _ => Ok(Encoding::Utf8),
    }
}
