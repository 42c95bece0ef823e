//! A large reply, encoded without its values. They stay pinned in the store, and are copied as the client reads.

use crate::error::Error;
use crate::service::limits::{PACED_REPLY_BYTES, PIECE_BYTES, REPLY_BYTES_PER_SECOND_MIN};
use crate::storage::index::state::Located;
use crate::storage::index::store::Checked;
use crc32fast::Hasher;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// A shorter value is copied, because its location would take about as much memory.
pub(crate) const PINNED_BYTES_MIN: usize = 64;

/// Estimates the memory for the list of pieces of a pinned string.
pub(crate) fn piece_list_bytes(located: &Located) -> usize {
    let pieces = if located.is_pieced() { (located.value_bytes as usize).div_ceil(PIECE_BYTES) } else { 0 };
    pieces * size_of::<(u32, Checked)>()
}
/// No client counts as slow before it has had this long.
const PACE_GRACE: Duration = Duration::from_secs(10);

/// Appends the form in which a value is sent.
pub(crate) type Translate = fn(&[u8], &mut Vec<u8>);

/// A verified value that is missing from an encoded reply.
#[derive(Debug)]
pub(crate) struct Gap {
    /// Its offset in the encoded bytes.
    pub(crate) at: usize,
    /// How many bytes it becomes.
    pub(crate) length: usize,
    pub(crate) value: Checked,
    pub(crate) translate: Option<Translate>,
}

impl Gap {
    /// A value that is sent as it is stored.
    pub(crate) fn plain(at: usize, value: Checked) -> Gap {
        Gap { at, length: value.bytes as usize, value, translate: None }
    }
}

/// Returns a copy of a value. Fails if it has changed since it was verified.
pub(crate) fn copy_whole(value: &Checked) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    value.copy(0, usize::MAX, &mut bytes);
    if crc32fast::hash(&bytes) == value.crc { Ok(bytes) } else { Err(value.changed()) }
}

/// Whether a reply of `length` bytes, of which `sent` have gone since `began`, pins its files and memory for too long.
/// That matters only while they are short.
pub(crate) fn is_read_slowly(length: usize, sent: usize, began: Instant) -> bool {
    let allowed = PACE_GRACE + Duration::from_secs((sent / REPLY_BYTES_PER_SECOND_MIN) as u64);
    length > PACED_REPLY_BYTES && began.elapsed() > allowed
}

/// A reply that is sent in chunks. All its values are verified before the first byte is sent, and each is verified
/// again before its last byte is sent.
#[derive(Debug)]
pub(crate) struct Streamed {
    bytes: Vec<u8>,
    position: usize,
    gaps: VecDeque<Gap>,
    /// How much of the first gap has been filled, and the CRC of these bytes.
    filled: usize,
    filled_crc: Hasher,
    /// The bytes of the first gap, if they are translated.
    translated: Vec<u8>,
    remaining: usize,
}

impl Streamed {
    /// The gaps must be in order.
    pub(crate) fn new(mut bytes: Vec<u8>, mut gaps: Vec<Gap>) -> Streamed {
        bytes.shrink_to_fit();
        gaps.shrink_to_fit();
        Streamed {
            remaining: bytes.len() + gaps.iter().map(|gap| gap.length).sum::<usize>(),
            bytes,
            position: 0,
            gaps: gaps.into(),
            filled: 0,
            filled_crc: Hasher::new(),
            translated: Vec::new(),
        }
    }

    pub(crate) fn remaining(&self) -> usize {
        self.remaining
    }

    /// Returns about the most memory that it will take.
    pub(crate) fn memory(&self) -> usize {
        let translated = self.gaps.iter().filter(|gap| gap.translate.is_some()).map(|gap| gap.length).max();
        let gap_bytes: usize = self.gaps.iter().map(|gap| size_of::<Gap>() + gap.value.heap_bytes()).sum();
        self.bytes.len() + gap_bytes + translated.unwrap_or(0)
    }

    /// Returns the most that a translation allocates during the next `limit` bytes.
    pub(crate) fn translation_bytes(&self, limit: usize) -> usize {
        let chunk = self.position + self.filled..self.position + self.filled + limit;
        let mut most = 0;
        let mut earlier_gap_bytes = 0;
        for gap in &self.gaps {
            let start = gap.at + earlier_gap_bytes;
            if start >= chunk.end {
                break;
            }
            if gap.translate.is_some() && chunk.contains(&start) {
                most = most.max(gap.value.bytes as usize + gap.length);
            }
            earlier_gap_bytes += gap.length;
        }
        most
    }

    /// Fills `out` up to `limit` bytes, and returns whether more follow. Fails if a value has changed since it was
    /// verified; `out` must not be sent in that case.
    pub(crate) fn next_chunk(&mut self, out: &mut Vec<u8>, limit: usize) -> Result<bool, Error> {
        while out.len() < limit && self.remaining > 0 {
            let before = out.len();
            let text_end = self.gaps.front().map_or(self.bytes.len(), |gap| gap.at);
            if self.position < text_end {
                let count = (text_end - self.position).min(limit - before);
                out.extend_from_slice(&self.bytes[self.position..][..count]);
                self.position += count;
            } else {
                self.fill_gap(out, limit - before)?;
            }
            self.remaining -= out.len() - before;
        }
        Ok(self.remaining > 0)
    }

    /// Appends at most `room` bytes of the first gap.
    fn fill_gap(&mut self, out: &mut Vec<u8>, room: usize) -> Result<(), Error> {
        let gap = &self.gaps[0];
        let count = room.min(gap.length - self.filled);
        let is_last = self.filled + count == gap.length;
        if let Some(translate) = gap.translate {
            if self.filled == 0 {
                self.translated.clear();
                self.translated.reserve_exact(gap.length);
                translate(&copy_whole(&gap.value)?, &mut self.translated);
            }
            out.extend_from_slice(&self.translated[self.filled..][..count]);
        } else {
            gap.value.copy(self.filled as u32, count, out);
            self.filled_crc.update(&out[out.len() - count..]);
            if is_last && std::mem::take(&mut self.filled_crc).finalize() != gap.value.crc {
                return Err(gap.value.changed());
            }
        }
        self.filled += count;
        if is_last {
            self.filled = 0;
            self.gaps.pop_front();
        }
        Ok(())
    }
}
