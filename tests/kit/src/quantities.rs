//! Texts for durations and sizes: at the edges of the integer types, beyond them, and malformed.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// Most of these make a second, or nearly all the seconds of a `Duration`, in some unit.
const EDGES: [u64; 9] = [0, 1, 16, 1_000, 1_000_000_000, u64::MAX / 60, u64::MAX / 2, u64::MAX - 1, u64::MAX];
const DURATION_UNITS: [&str; 12] = ["ns", "ns", "µs", "ms", "ms ", "s", "s", "s ", "m", "h", "days ", "y"];
const SIZE_UNITS: [&str; 9] = ["", "B", "kB", " MiB", "G", "EiB", "e19", "e-9", "e-99999999999"];
const INSERTIONS: [&str; 10] = [" ", "_", ".", ".5", "0", "4", "5", "9", "-", "é"];

/// The kind of a value that has a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quantity {
    /// Such as `1h 30m`.
    Duration,
    /// Such as `64MiB`.
    Size,
}

impl Quantity {
    /// The largest value that parses.
    pub fn largest(self) -> &'static str {
        match self {
            Quantity::Duration => "18446744073709551615s999999999ns",
            Quantity::Size => "18446744073709551615",
        }
    }

    /// The smallest value above zero.
    pub fn smallest(self) -> &'static str {
        match self {
            Quantity::Duration => "1ns",
            Quantity::Size => "1",
        }
    }

    /// A value that overflows only by its last carry.
    pub fn overflowing(self) -> &'static str {
        match self {
            Quantity::Duration => "18446744073709551615s 1000000000ns",
            Quantity::Size => "18446744073709551615.5",
        }
    }

    /// Generates texts without end.
    pub fn texts(self, seed: u64) -> impl Iterator<Item = String> {
        let mut rng = StdRng::seed_from_u64(seed);
        std::iter::repeat_with(move || match self {
            Quantity::Duration => (0..rng.random_range(1..=3)).map(|_| term(&mut rng, &DURATION_UNITS)).collect(),
            Quantity::Size => term(&mut rng, &SIZE_UNITS),
        })
    }
}

/// A number with one of these units.
fn term(rng: &mut StdRng, units: &[&str]) -> String {
    let number = if rng.random_bool(0.8) { pick(rng, &EDGES) } else { rng.random::<u64>() >> rng.random_range(0..64) };
    let mut text = number.to_string();
    while rng.random_bool(0.3) {
        let at = if rng.random_bool(0.5) { text.len() } else { rng.random_range(0..text.len()) };
        text.insert_str(text.floor_char_boundary(at), pick(rng, &INSERTIONS));
    }
    text + pick(rng, units)
}

fn pick<T: Copy>(rng: &mut StdRng, choices: &[T]) -> T {
    choices[rng.random_range(0..choices.len())]
}
