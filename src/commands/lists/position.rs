//! The keys of list items: `l` and a *position*, which is a sequence of big-endian u64, called digits here.
//!
//! Positions sort like the digits of a fraction, so there is always another one between two, and an insertion moves no
//! other item. A last digit after the first is never 0, since nothing would fit between such a position and its prefix.

use crate::commands::arguments::End;
use smallvec::SmallVec;

const TAG: u8 = b'l';
/// The first digit of the first item, which leaves equal space at both ends.
const MIDDLE: u64 = 1 << 63;
/// A list is renumbered before a position has this many digits (256 bytes), because keys are in memory.
const DIGITS_MAX: usize = 32;
/// A run of insertions at one place takes this fraction of the remaining gap for each item. Bisecting would need
/// another digit after 64 insertions; this needs one after two million.
const STEPS_PER_GAP: u128 = 1 << 16;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position(SmallVec<u64, 2>);

#[expect(clippy::big_endian_bytes, reason = "keys sort as bytes")]
impl Position {
    pub(super) fn first() -> Position {
        Position(SmallVec::from([MIDDLE]))
    }

    pub(super) fn from_key(key: &[u8]) -> Position {
        Position(key[1..].as_chunks().0.iter().map(|digit| u64::from_be_bytes(*digit)).collect())
    }

    pub(super) fn key(&self) -> SmallVec<u8, 24> {
        [TAG].into_iter().chain(self.0.iter().flat_map(|digit| digit.to_be_bytes())).collect()
    }

    /// Returns the position for a push, if this is the outermost item at that end. No list lives for 2^63 pushes.
    pub(super) fn beyond(&self, end: End) -> Position {
        Position(SmallVec::from([if end == End::First { self.0[0] - 1 } else { self.0[0] + 1 }]))
    }

    /// Returns a position between this one and the greater `next`, or `None` if it would be too long.
    pub(super) fn before(&self, next: &Position) -> Option<Position> {
        let mut digits = SmallVec::new();
        // Whether the digits so far are those of `next`, which then limits the following one.
        let mut is_limited = true;
        for depth in 0..DIGITS_MAX - 1 {
            let low = self.0.get(depth);
            let high = if is_limited { next.0.get(depth) } else { None };
            let floor = low.map_or(0, |low| u128::from(*low));
            let ceiling = high.map_or(1 << 64, |high| u128::from(*high));
            let gap = ceiling - floor;
            if gap < 2 {
                digits.push(floor as u64);
                is_limited &= gap == 0;
                continue;
            }
            // A neighbour that alone has a digit here is the newer one, and the next insertion is likely to be on the
            // same side of this.
            let digit = match (low, high) {
                (Some(_), None) => floor + (gap / STEPS_PER_GAP).max(1),
                (None, Some(_)) => ceiling - (gap / STEPS_PER_GAP).max(1),
                _ => floor + gap / 2,
            };
            digits.push(digit as u64);
            return Some(Position(digits));
        }
        None
    }
}

#[cfg(test)]
mod tests;
