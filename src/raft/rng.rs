//! The core's random number generator. It is plain data, so that a node can be cloned, compared and hashed with it.

/// SplitMix64 (Steele, Lea and Flood, 2014): one word of state and a full period, good enough to randomize timeouts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct SplitMix64(u64);

impl SplitMix64 {
    pub(super) fn new(seed: u64) -> SplitMix64 {
        SplitMix64(seed)
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    }

    /// Returns a token that matches a reply to its request. It is never 0, and its two highest bits are clear.
    pub(super) fn token(&mut self) -> u64 {
        (self.next() >> 2).max(1)
    }

    /// Returns a number in `from..=to`.
    pub(super) fn between(&mut self, from: u32, to: u32) -> u32 {
        let span = u64::from(to.max(from) - from) + 1;
        from + (self.next() % span) as u32
    }
}
