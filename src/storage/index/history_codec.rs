//! The encoding of a change in the [`history`](super::history). It exists only in memory. It is compact because memory
//! that is touched for the first time costs more than encoding does.
//!
//! ```text
//! revision - base, key length, length of the two states, key, state before, state after
//! state: 0 if the key is absent, else revision + 1 - version, segment, offset, bytes, packed, expiry field
//! ```
//!
//! All numbers are LEB128 varints. No change depends on another, so a reader can start at any of them.

use crate::storage::files::location::Location;
use crate::storage::index::keydir::ValueEntry;

/// A value with its expiry field, or `None` for an absent key.
pub(super) type KeyState = Option<(ValueEntry, u64)>;

/// Two states have four numbers of 64 bits and eight of 32. With the three numbers before the key, they fit
/// into [`Varints`].
const STATES_BYTES_MAX: u8 = 4 * 10 + 8 * 5;
const MORE: u8 = 0x80;
const _: () = assert!(STATES_BYTES_MAX < u8::MAX - 3 * 10);

/// Appends a change. `base` and the versions must not exceed `revision`.
pub(super) fn encode(out: &mut Vec<u8>, base: u64, revision: u64, key: &[u8], states: [KeyState; 2]) {
    let mut numbers = Varints::new();
    for state in states {
        let Some((ValueEntry { version, location: Location { segment, offset, bytes }, packed }, expires_at)) = state
        else {
            numbers.put(0);
            continue;
        };
        for number in [revision - version + 1, segment.into(), offset.into(), bytes.into(), packed.into(), expires_at] {
            numbers.put(number);
        }
    }
    let states_bytes = numbers.length;
    numbers.put(revision - base);
    numbers.put(key.len() as u64);
    numbers.put(states_bytes.into());
    let (states, head) = numbers.bytes[..numbers.length.into()].split_at(states_bytes.into());
    out.extend_from_slice(head);
    out.extend_from_slice(key);
    out.extend_from_slice(states);
}

/// The numbers of one change. Every `u8` is a valid position, so that writing a byte needs no check.
struct Varints {
    bytes: [u8; 256],
    length: u8,
}

impl Varints {
    fn new() -> Varints {
        Varints { bytes: [0; 256], length: 0 }
    }

    #[inline]
    fn put(&mut self, mut number: u64) {
        let mut at = self.length;
        while number >= u64::from(MORE) {
            self.bytes[usize::from(at)] = number as u8 | MORE;
            at = at.wrapping_add(1);
            number >>= 7;
        }
        self.bytes[usize::from(at)] = number as u8;
        self.length = at.wrapping_add(1);
    }
}

/// A change whose states are decoded only on demand, because most readers skip most changes.
#[derive(Clone, Copy, Debug)]
pub(super) struct EncodedChange<'a> {
    pub(super) revision: u64,
    pub(super) key: &'a [u8],
    states: &'a [u8],
}

impl<'a> EncodedChange<'a> {
    /// Takes the change with which `bytes` start.
    pub(super) fn take(bytes: &mut &'a [u8], base: u64) -> EncodedChange<'a> {
        let revision = base + take_varint(bytes);
        let key_bytes = take_varint(bytes) as usize;
        let states_bytes = take_varint(bytes) as usize;
        let (key, rest) = bytes.split_at(key_bytes);
        let (states, rest) = rest.split_at(states_bytes);
        *bytes = rest;
        EncodedChange { revision, key, states }
    }

    /// The states before and after.
    pub(super) fn states(&self) -> [KeyState; 2] {
        let mut bytes = self.states;
        let before = take_state(&mut bytes, self.revision);
        let after = take_state(&mut bytes, self.revision);
        [before, after]
    }
}

fn take_state(bytes: &mut &[u8], revision: u64) -> KeyState {
    let age = take_varint(bytes).checked_sub(1)?;
    let segment = take_varint(bytes) as u32;
    let offset = take_varint(bytes) as u32;
    let length = take_varint(bytes) as u32;
    let packed = take_varint(bytes) as u32;
    let expires_at = take_varint(bytes);
    let location = Location { segment, offset, bytes: length };
    Some((ValueEntry { version: revision - age, location, packed }, expires_at))
}

fn take_varint(bytes: &mut &[u8]) -> u64 {
    let mut number = 0;
    let mut shift = 0;
    loop {
        let byte = *bytes.split_off_first().expect("only whole changes are encoded");
        number |= u64::from(byte & !MORE) << shift;
        if byte < MORE {
            return number;
        }
        shift += 7;
    }
}

#[cfg(test)]
mod tests;
