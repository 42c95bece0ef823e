//! The parts of a file that a read of one value touches.

use crate::storage::files::record;
use crate::storage::files::segment::Segment;
use crate::storage::index::state::Located;
use smallvec::{SmallVec, smallvec};
use std::hint::black_box;
use std::sync::Arc;

/// The smallest size of a page.
const PAGE_BYTES: usize = 4 << 10;
/// A disk reads this much in about the time of one page.
const SHORT_BYTES_MAX: usize = 128 << 10;

/// It pins the file.
#[derive(Debug)]
pub(crate) struct ValuePages {
    segment: Arc<Segment>,
    /// Offsets and lengths.
    ranges: SmallVec<[(u64, usize); 2]>,
}

impl PartialEq for ValuePages {
    fn eq(&self, other: &ValuePages) -> bool {
        Arc::ptr_eq(&self.segment, &other.segment) && self.ranges == other.ranges
    }
}

impl ValuePages {
    pub(crate) fn of(key: &[u8], located: &Located) -> ValuePages {
        let start = u64::from(located.offset);
        let ranges = match located.typed {
            None => smallvec![(start, located.record_bytes as usize)],
            Some(value_type) => {
                let put_offset = located.record_bytes as usize;
                let put_bytes = record::typed_put_bytes(value_type, key.len(), located.stored_bytes() as usize);
                if put_offset <= PAGE_BYTES {
                    smallvec![(start, put_offset + put_bytes)]
                } else {
                    smallvec![(start, record::HEADER_BYTES), (start + put_offset as u64, put_bytes)]
                }
            }
        };
        ValuePages { segment: Arc::clone(&located.segment), ranges }
    }

    /// Returns about how much of the page cache the value takes.
    pub(crate) fn bytes(&self) -> usize {
        self.ranges.iter().map(|(_, length)| length.next_multiple_of(PAGE_BYTES)).sum()
    }

    pub(crate) fn is_short(&self) -> bool {
        self.bytes() <= SHORT_BYTES_MAX
    }

    pub(crate) fn are_cached(&self) -> bool {
        self.ranges.iter().all(|(offset, length)| self.segment.is_cached(*offset, *length))
    }

    /// Has the disk begin with a short value. A long value is left to the kernel's read-ahead.
    pub(crate) fn start_read(&self) {
        if self.is_short() {
            for (offset, length) in &self.ranges {
                self.segment.start_read(*offset, *length);
            }
        }
    }

    /// Brings the value into the page cache, and waits for the disk. Nothing is verified.
    pub(crate) fn read(&self) {
        for (offset, length) in &self.ranges {
            self.segment.with_bytes(*offset, *length, &mut |bytes| {
                for byte in bytes.iter().step_by(PAGE_BYTES).chain(bytes.last()) {
                    black_box(*byte);
                }
            });
        }
    }
}
