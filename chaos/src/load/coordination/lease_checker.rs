//! Checks when one lease and its keys end: never early, all at once, and for good. No I/O: the caller passes the time.

use std::time::{Duration, Instant};

/// The minimum time between two reads of the keys.
pub(super) const READ_INTERVAL: Duration = Duration::from_millis(20);
/// A lease must expire within this many successful reads after its TTL. Reads are counted because TTLs pause while
/// there is no leader.
const OVERDUE_READS_MAX: u32 = 500;

pub(super) struct LeaseChecker {
    ttl: Duration,
    /// The lease must exist until then: when its last acknowledged grant or renewal was sent, plus the TTL.
    deadline: Instant,
    /// The numbers of the keys whose write was acknowledged. Others may or may not exist.
    attached: Vec<usize>,
    /// Whether a revocation has been sent.
    revoking: bool,
    /// How the keys are known to have ended.
    ended: Option<&'static str>,
    overdue_reads: u32,
}

impl LeaseChecker {
    /// Creates a checker for a lease whose grant was sent at `sent`.
    pub(super) fn new(sent: Instant, ttl: Duration) -> LeaseChecker {
        LeaseChecker { ttl, deadline: sent + ttl, attached: Vec::new(), revoking: false, ended: None, overdue_reads: 0 }
    }

    /// Returns whether the keys may exist, and reads would show their end.
    pub(super) fn has_keys(&self) -> bool {
        self.ended.is_none() && !self.attached.is_empty()
    }

    /// Checks an acknowledged write of key `number` with the lease.
    pub(super) fn attached(&mut self, number: usize) -> Result<(), String> {
        self.attached.push(number);
        match self.ended {
            Some(how) => Err(format!("a key was attached after {how}")),
            None => Ok(()),
        }
    }

    /// Checks an acknowledged renewal that was sent at `sent`.
    pub(super) fn renewed(&mut self, sent: Instant) -> Result<(), String> {
        self.deadline = sent + self.ttl;
        self.overdue_reads = 0;
        match self.ended {
            Some(how) => Err(format!("a renewal succeeded after {how}")),
            None => Ok(()),
        }
    }

    /// Records that a revocation is about to be sent.
    pub(super) fn revoking(&mut self) {
        self.revoking = true;
    }

    /// Records that a revocation was acknowledged.
    pub(super) fn revoked(&mut self) {
        self.ended = Some("an acknowledged revocation");
    }

    /// Checks a response, received before `now`, which says that the lease has ended.
    pub(super) fn gone(&self, now: Instant) -> Result<(), String> {
        let early = self.deadline.saturating_duration_since(now);
        if self.revoking || early.is_zero() { Ok(()) } else { Err(format!("it expired at least {early:?} too early")) }
    }

    /// Checks an atomic read of all keys, which returned before `now`.
    pub(super) fn read(&mut self, present: &[bool], now: Instant) -> Result<(), String> {
        let any_present = present.contains(&true);
        if let Some(how) = self.ended {
            return if any_present { Err(format!("a key exists after {how}")) } else { Ok(()) };
        }
        if self.attached.iter().any(|number| present.get(*number) != Some(&true)) {
            self.ended = Some("its expiry");
            self.gone(now)?;
            return if any_present {
                Err("some of its keys were deleted before the others".to_owned())
            } else {
                Ok(())
            };
        }
        if now > self.deadline {
            self.overdue_reads += 1;
        }
        if self.overdue_reads > OVERDUE_READS_MAX {
            self.attached.clear();
            return Err(format!("its keys still exist {:?} after its TTL", now - self.deadline));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
