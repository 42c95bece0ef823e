//! The content of a simulated file, in copy-on-write pages. Pages that were never written take no memory, so large
//! reserved files and copies of whole disks cost next to nothing.

use std::sync::Arc;

/// Page size in bytes; a multiple of the sector size.
const PAGE: usize = 4096;

/// A sparse byte array. Bytes that were never written are zero.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    pages: Vec<Option<Arc<[u8; PAGE]>>>,
    length: usize,
}

impl Content {
    pub(super) fn new(bytes: &[u8]) -> Content {
        let mut content = Content::default();
        content.resize(bytes.len());
        content.write(bytes, 0);
        content
    }

    pub(super) fn len(&self) -> usize {
        self.length
    }

    /// Extends with zeros, or truncates to `length`.
    pub(super) fn resize(&mut self, length: usize) {
        self.pages.resize(length.div_ceil(PAGE), None);
        if let Some(Some(page)) = self.pages.last_mut()
            && length < self.length
            && !length.is_multiple_of(PAGE)
        {
            Arc::make_mut(page)[length % PAGE..].fill(0);
        }
        self.length = length;
    }

    /// Writes `bytes` at `offset`. Panics if the range exceeds the length.
    pub(super) fn write(&mut self, bytes: &[u8], offset: usize) {
        assert!(offset + bytes.len() <= self.length, "{} bytes at {offset} exceed {} bytes", bytes.len(), self.length);
        let mut rest = bytes;
        let mut at = offset;
        while !rest.is_empty() {
            let start = at % PAGE;
            let (now, later) = rest.split_at(rest.len().min(PAGE - start));
            let page = self.pages[at / PAGE].get_or_insert_with(|| Arc::new([0; PAGE]));
            Arc::make_mut(page)[start..start + now.len()].copy_from_slice(now);
            at += now.len();
            rest = later;
        }
    }

    /// Fills `buffer` from `offset`. Panics if the range exceeds the length.
    pub(super) fn read(&self, buffer: &mut [u8], offset: usize) {
        assert!(
            offset + buffer.len() <= self.length,
            "{} bytes at {offset} exceed {} bytes",
            buffer.len(),
            self.length
        );
        let mut rest = buffer;
        let mut at = offset;
        while !rest.is_empty() {
            let start = at % PAGE;
            let (now, later) = rest.split_at_mut(rest.len().min(PAGE - start));
            match &self.pages[at / PAGE] {
                Some(page) => now.copy_from_slice(&page[start..start + now.len()]),
                None => now.fill(0),
            }
            at += now.len();
            rest = later;
        }
    }

    /// Copies `bytes` bytes at `offset` from `other`, growing if necessary. Whole pages are shared, not copied.
    pub(super) fn copy_from(&mut self, other: &Content, offset: usize, bytes: usize) {
        self.resize(self.length.max(offset + bytes));
        let mut at = offset;
        while at < offset + bytes {
            let step = (offset + bytes - at).min(PAGE - at % PAGE);
            match &other.pages[at / PAGE] {
                whole if step == PAGE => self.pages[at / PAGE].clone_from(whole),
                Some(page) => self.write(&page[at % PAGE..at % PAGE + step], at),
                None => self.write(&[0; PAGE][..step], at),
            }
            at += step;
        }
    }

    /// Whether both hold the same `bytes` bytes at `offset`.
    pub(super) fn equals(&self, other: &Content, offset: usize, bytes: usize) -> bool {
        let mut at = offset;
        while at < offset + bytes {
            let step = (offset + bytes - at).min(PAGE - at % PAGE);
            let part = at % PAGE..at % PAGE + step;
            let same = match (&self.pages[at / PAGE], &other.pages[at / PAGE]) {
                (Some(here), Some(there)) => Arc::ptr_eq(here, there) || here[part.clone()] == there[part],
                (None, None) => true,
                (Some(page), None) | (None, Some(page)) => page[part].iter().all(|byte| *byte == 0),
            };
            if !same {
                return false;
            }
            at += step;
        }
        true
    }

    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.length];
        self.read(&mut bytes, 0);
        bytes
    }
}

#[cfg(test)]
mod tests;
