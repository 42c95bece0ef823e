//! The published times without the machine's clock, for the simulator.

use super::*;

impl PublishedTime {
    /// Like [`PublishedTime::sample`], at this time on the machine's clock.
    pub(crate) fn sample_at(&self, machine_ms: u64) -> ClockSample {
        let (mut sample, at) = self.sample.lock().unwrap_or_default();
        sample.leader.age = machine_ms.saturating_sub(at.as_millis() as u64);
        sample
    }

    pub(crate) fn fresh_at(&self) -> u64 {
        self.fresh_at.load(Ordering::Acquire)
    }
}
