//! The parts of a file that a read of one value touches.

use crate::storage::files::record;
use crate::storage::files::segment::Segment;
use crate::storage::index::state::Located;
use ahash::RandomState;
use smallvec::SmallVec;
use std::collections::HashSet;
use std::hint::black_box;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The smallest size of a page.
const PAGE_BYTES: usize = 4 << 10;
/// A disk reads this much in about the time of one page.
const SHORT_BYTES_MAX: usize = 128 << 10;
/// The kernel seldom evicts a page so soon after a read.
const REMEMBERED_TIME: Duration = Duration::from_secs(1);
const REMEMBERED_PAGES_MAX: usize = 8_192;

/// It pins the file.
#[derive(Debug)]
pub(crate) struct ValuePages {
    segment: Arc<Segment>,
    /// Offsets and lengths.
    ranges: SmallVec<(u64, usize), 2>,
}

impl PartialEq for ValuePages {
    fn eq(&self, other: &ValuePages) -> bool {
        Arc::ptr_eq(&self.segment, &other.segment) && self.ranges == other.ranges
    }
}

impl ValuePages {
    pub(crate) fn of(key: &[u8], located: &Located) -> ValuePages {
        let start = u64::from(located.offset);
        let Some(value_type) = located.typed else {
            return ValuePages {
                segment: Arc::clone(&located.segment),
                ranges: SmallVec::from([(start, located.record_bytes as usize)]),
            };
        };
        let put_start = start + u64::from(located.record_bytes);
        let put_bytes = record::typed_put_bytes(value_type, key.len(), located.stored_bytes() as usize);
        ValuePages::of_puts(&located.segment, start, put_start..put_start + put_bytes as u64)
    }

    /// The pages of adjacent typed puts, and of the header of the first put's record.
    pub(super) fn of_puts(segment: &Arc<Segment>, header: u64, puts: Range<u64>) -> ValuePages {
        let ranges = if puts.start - header <= PAGE_BYTES as u64 {
            SmallVec::from([(header, (puts.end - header) as usize)])
        } else {
            SmallVec::from([(header, record::HEADER_BYTES), (puts.start, (puts.end - puts.start) as usize)])
        };
        ValuePages { segment: Arc::clone(segment), ranges }
    }

    /// Returns about how much of the page cache the value takes.
    pub(crate) fn bytes(&self) -> usize {
        self.ranges.iter().map(|(_, length)| length.next_multiple_of(PAGE_BYTES)).sum()
    }

    pub(crate) fn is_short(&self) -> bool {
        self.bytes() <= SHORT_BYTES_MAX
    }

    /// The file's id, and the offset of the value's end in the file.
    pub(crate) fn position(&self) -> (u32, u64) {
        (self.segment.id(), self.ranges.last().map_or(0, |(offset, length)| offset + *length as u64))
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

/// The pages that were just found in the page cache. Asking the kernel takes longer than reading a short value.
#[derive(Debug, Default)]
pub(crate) struct CachedPages {
    /// The file's id, and the page's number.
    pages: HashSet<(u32, u64), RandomState>,
    since: Option<Instant>,
}

impl CachedPages {
    pub(crate) fn forget_old(&mut self, now: Instant) {
        if self.since.is_none_or(|since| now >= since + REMEMBERED_TIME) {
            self.pages.clear();
            self.since = Some(now);
        }
    }

    /// Whether the whole value is in the page cache.
    pub(crate) fn hold(&mut self, value: &ValuePages) -> bool {
        let page_bytes = PAGE_BYTES as u64;
        let numbers =
            |&(offset, length): &(u64, usize)| offset / page_bytes..(offset + length as u64).div_ceil(page_bytes);
        let pages = value.ranges.iter().flat_map(numbers).map(|number| (value.segment.id(), number));
        if pages.clone().all(|page| self.pages.contains(&page)) {
            return true;
        }
        let is_cached = value.are_cached();
        if is_cached && value.is_short() && self.pages.len() < REMEMBERED_PAGES_MAX {
            self.pages.extend(pages);
        }
        is_cached
    }
}
