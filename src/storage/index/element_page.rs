//! The keys and locations of some elements, copied from the index, and a reader of their values.
//!
//! Neighbouring elements usually lie side by side in a file. So the reader copies a *span* of the file with several
//! values at once, and verifies the header of each record once. Each value is verified when it is asked for.

use crate::error::Result;
use crate::storage::files::record::{HEADER_BYTES, TypedPut, command_header, typed_put_bytes};
use crate::storage::files::segment::Segment;
use crate::storage::files::value_type::ValueType;
use crate::storage::index::guard::IndexGuard;
use crate::storage::index::keydir::ValueEntry;
use crate::storage::index::state::Located;
use crate::storage::index::value_pages::ValuePages;
use smallvec::SmallVec;
use std::ops::Range;
use std::sync::Arc;

const SPAN_BYTES_MAX: u64 = 8 << 10;
/// Copying this many bytes between two values takes about as long as starting another span.
const GAP_BYTES_MAX: u64 = 512;
/// Room for keys of this length is reserved.
const USUAL_KEY_BYTES: usize = 48;

#[derive(Debug)]
struct PageEntry {
    key: Range<u32>,
    value: ValueEntry,
}

impl PageEntry {
    /// Returns the bytes of its put in the file, unless no span can hold the put.
    fn put(&self) -> Option<Range<u64>> {
        let start = u64::from(self.value.location.offset) + u64::from(self.value.location.bytes);
        let length = typed_put_bytes(ValueType::String, self.key.len(), self.value.value_bytes() as usize) as u64;
        (self.value.typed() == Some(ValueType::String) && length <= SPAN_BYTES_MAX).then_some(start..start + length)
    }
}

/// A part of a file with whole puts.
#[derive(Debug, Default)]
pub(crate) struct Span {
    file: u32,
    bytes: Range<u64>,
    /// The offset of the first put's record. The headers of all later records lie within the span.
    first_record: u64,
}

impl Span {
    pub(crate) fn length(&self) -> usize {
        (self.bytes.end - self.bytes.start) as usize
    }
}

/// Elements are named by their position in the page.
#[derive(Debug, Default)]
pub(crate) struct ElementPage {
    keys: Vec<u8>,
    entries: Vec<PageEntry>,
    /// Sorted by id.
    files: SmallVec<Arc<Segment>, 2>,
}

impl ElementPage {
    pub(crate) fn clear(&mut self) {
        self.keys.clear();
        self.entries.clear();
        self.files.clear();
    }

    /// Adds the keys with these ranks, which must be elements. Returns their positions.
    pub(crate) fn extend(&mut self, index: &IndexGuard<'_>, ranks: Range<u64>) -> Range<usize> {
        let first = self.entries.len();
        let count = (ranks.end - ranks.start) as usize;
        self.entries.reserve(count);
        self.keys.reserve(count * USUAL_KEY_BYTES);
        let mut last_file = None;
        for (key, value) in index.0.keydir().select(ranks) {
            let file = value.location.segment;
            if last_file.replace(file) != Some(file)
                && let Err(at) = self.find_file(file)
            {
                self.files.insert(at, index.0.pin_segment(file));
            }
            let start = self.keys.len() as u32;
            self.keys.extend_from_slice(key);
            self.entries.push(PageEntry { key: start..self.keys.len() as u32, value: *value });
        }
        first..self.entries.len()
    }

    fn find_file(&self, id: u32) -> std::result::Result<usize, usize> {
        self.files.binary_search_by_key(&id, |file| file.id())
    }

    fn file(&self, id: u32) -> &Arc<Segment> {
        &self.files[self.find_file(id).expect("the page pins the files of its elements")]
    }

    #[inline]
    pub(crate) fn key(&self, at: usize) -> &[u8] {
        let key = &self.entries[at].key;
        &self.keys[key.start as usize..key.end as usize]
    }

    #[inline]
    pub(crate) fn value_bytes(&self, at: usize) -> usize {
        self.entries[at].value.value_bytes() as usize
    }

    pub(crate) fn pin(&self, at: usize) -> Located {
        let value = &self.entries[at].value;
        Located::new(value, 0, Arc::clone(self.file(value.location.segment)))
    }

    /// Returns a span with the value of an element, and those of the next or the previous elements as far as they lie
    /// close by. Returns `None` for a value that must be read alone.
    pub(crate) fn span_from(&self, at: usize, is_reversed: bool) -> Option<Span> {
        let location = self.entries[at].value.location;
        let mut span =
            Span { file: location.segment, bytes: self.entries[at].put()?, first_record: location.offset.into() };
        let written = self.file(span.file).written();
        let step = if is_reversed { -1 } else { 1 };
        let mut next = at.wrapping_add_signed(step);
        while let Some(entry) = self.entries.get(next)
            && entry.value.location.segment == span.file
            && let Some(put) = entry.put()
        {
            let joined = span.bytes.start.min(put.start)..span.bytes.end.max(put.end);
            let is_near = put.start <= span.bytes.end + GAP_BYTES_MAX && span.bytes.start <= put.end + GAP_BYTES_MAX;
            // Staged records may lie in different chunks.
            let is_contiguous = joined.end <= written || entry.value.location.offset == location.offset;
            if !is_near || !is_contiguous || joined.end - joined.start > SPAN_BYTES_MAX {
                break;
            }
            span.bytes = joined;
            span.first_record = span.first_record.min(entry.value.location.offset.into());
            next = next.wrapping_add_signed(step);
        }
        Some(span)
    }

    /// Returns what the reads from a span touch.
    pub(crate) fn pages_of(&self, span: &Span) -> ValuePages {
        ValuePages::of_puts(self.file(span.file), span.first_record, span.bytes.clone())
    }
}

/// The copy of a span.
#[derive(Debug, Default)]
pub(crate) struct SpanReader {
    span: Span,
    copy: Vec<u8>,
    /// The file, the offset and the version of the last record whose header was verified.
    verified: Option<(u32, u32, u64)>,
}

impl SpanReader {
    #[inline]
    pub(crate) fn holds(&self, page: &ElementPage, at: usize) -> bool {
        let entry = &page.entries[at];
        let Span { file, bytes, .. } = &self.span;
        entry.value.location.segment == *file
            && entry.put().is_some_and(|put| bytes.start <= put.start && put.end <= bytes.end)
    }

    pub(crate) fn load(&mut self, page: &ElementPage, span: Span) {
        let length = span.length();
        self.copy.clear();
        let there =
            page.file(span.file).with_bytes(span.bytes.start, length, &mut |bytes| self.copy.extend_from_slice(bytes));
        assert!(there, "{span:?} is neither staged nor written");
        self.span = span;
    }

    /// Verifies and returns a value that the reader [holds](SpanReader::holds).
    pub(crate) fn value(&mut self, page: &ElementPage, at: usize) -> Result<&[u8]> {
        let entry = &page.entries[at];
        let ValueEntry { version, location, .. } = entry.value;
        let corrupt = |reason: String| {
            crate::storage::corrupt(page.file(location.segment).name(), u64::from(location.offset), reason)
        };
        let record = Some((location.segment, location.offset, version));
        if self.verified != record {
            command_header(&self.header(page, location.offset.into()), version).map_err(corrupt)?;
            self.verified = record;
        }
        let put = entry.put().expect("the span holds the put");
        let bytes =
            &self.copy[(put.start - self.span.bytes.start) as usize..(put.end - self.span.bytes.start) as usize];
        Ok(TypedPut::verified(bytes, page.key(at), ValueType::String).map_err(corrupt)?.value)
    }

    fn header(&self, page: &ElementPage, offset: u64) -> [u8; HEADER_BYTES] {
        let mut header = [0; HEADER_BYTES];
        if let Some(at) = offset.checked_sub(self.span.bytes.start) {
            header.copy_from_slice(&self.copy[at as usize..][..HEADER_BYTES]);
        } else {
            let there =
                page.file(self.span.file).with_bytes(offset, HEADER_BYTES, &mut |bytes| header.copy_from_slice(bytes));
            assert!(there, "the first record of {:?} is neither staged nor written", self.span);
        }
        header
    }
}
