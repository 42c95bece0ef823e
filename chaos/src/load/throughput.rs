//! Counts responses over time, in slices of 100 ms from the start of the session.

use std::time::Duration;

/// The length of a slice.
pub(crate) const SLICE: Duration = Duration::from_millis(100);
/// Maximum number of slices, which bounds memory use. It is enough for a month; later responses are not counted.
const SLICES_MAX: usize = 30_000_000;

/// One count per slice.
#[derive(Debug, Default)]
pub(crate) struct Throughput(Vec<u32>);

impl Throughput {
    /// Counts a response that arrived `at` after the start.
    pub(crate) fn count(&mut self, at: Duration) {
        let slice = usize::try_from(at.as_millis() / SLICE.as_millis()).unwrap_or(usize::MAX);
        if slice < SLICES_MAX {
            if self.0.len() <= slice {
                self.0.resize(slice + 1, 0);
            }
            self.0[slice] = self.0[slice].saturating_add(1);
        }
    }

    /// Returns the counts so far.
    pub(crate) fn slices(&self) -> &[u32] {
        &self.0
    }
}

#[cfg(test)]
mod tests;
