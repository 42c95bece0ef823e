//! The value of a small collection's head: its elements in the order in which they were added. Each is the length of
//! its key (2 bytes), the length of its value (2 bytes), the key and the value.

use smallvec::SmallVec;

const LENGTHS_BYTES: usize = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Inline<'a>(pub(super) &'a [u8]);

impl<'a> Inline<'a> {
    /// Returns the keys and values.
    pub(super) fn iter(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let [key_length, value_length] = rest.split_off(..LENGTHS_BYTES)?.as_chunks().0 else { return None };
            let mut take = |length: &[u8; 2]| rest.split_off(..usize::from(u16::from_le_bytes(*length)));
            Some((take(key_length)?, take(value_length)?))
        })
    }

    pub(super) fn pairs(self) -> SmallVec<(&'a [u8], &'a [u8]), 32> {
        self.iter().collect()
    }

    pub(super) fn get(self, key: &[u8]) -> Option<&'a [u8]> {
        self.iter().find(|(found, _)| is_same(found, key)).map(|(_, value)| value)
    }

    /// Returns a copy in which `key` has this value, or is absent. Returns `None` if that has grown beyond `bytes_max`.
    pub(super) fn with(self, key: &[u8], value: Option<&[u8]>, bytes_max: usize) -> Option<Vec<u8>> {
        let size = |key: &[u8], value: &[u8]| LENGTHS_BYTES + key.len() + value.len();
        let start: usize =
            self.iter().take_while(|(found, _)| !is_same(found, key)).map(|(key, value)| size(key, value)).sum();
        let end = start + Inline(&self.0[start..]).iter().next().map_or(0, |(key, value)| size(key, value));
        let bytes = self.0.len() - (end - start) + value.map_or(0, |value| size(key, value));
        if bytes > bytes_max.max(self.0.len()) {
            return None;
        }
        let mut out = Vec::with_capacity(bytes);
        out.extend_from_slice(&self.0[..start]);
        if let Some(value) = value {
            for length in [key.len(), value.len()] {
                out.extend_from_slice(&u16::try_from(length).ok()?.to_le_bytes());
            }
            out.extend_from_slice(key);
            out.extend_from_slice(value);
        }
        out.extend_from_slice(&self.0[end..]);
        Some(out)
    }
}

/// The last byte tells most keys apart without a call.
fn is_same(one: &[u8], other: &[u8]) -> bool {
    one.last() == other.last() && one == other
}

#[cfg(test)]
mod tests;
