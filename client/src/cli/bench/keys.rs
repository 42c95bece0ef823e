//! Picks the key of each request from a uniform or Zipfian distribution. The generator is seeded with the connection
//! number, so two runs with the same flags use the same keys in the same order.

use super::options::{BenchOptions, Distribution};
use super::zipf::Zipf;

/// Picks key numbers.
#[derive(Clone, Debug)]
pub(crate) enum KeyPicker {
    /// All keys have the same probability.
    Uniform { keys: u64 },
    /// Key 0 has the highest probability.
    Zipfian(Zipf),
}

impl KeyPicker {
    pub(crate) fn new(options: &BenchOptions) -> KeyPicker {
        match options.distribution {
            Distribution::Uniform => KeyPicker::Uniform { keys: options.keys },
            Distribution::Zipfian => KeyPicker::Zipfian(Zipf::new(options.keys, options.theta)),
        }
    }

    pub(crate) fn pick(&self, rng: &mut Rng) -> u64 {
        match self {
            KeyPicker::Uniform { keys } => rng.next() % keys,
            KeyPicker::Zipfian(zipf) => zipf.rank(|| rng.unit()) - 1,
        }
    }
}

/// The SplitMix64 random number generator: fast, and good enough to pick keys.
#[derive(Clone, Debug)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Rng {
        Rng(seed)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ mixed >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    /// Returns a number in `[0, 1)`.
    pub(crate) fn unit(&mut self) -> f64 {
        // A float holds 53 bits without rounding.
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }
}

#[cfg(test)]
mod tests;
