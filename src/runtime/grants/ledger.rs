//! Decides who gets memory, and in which order. It measures nothing, and has no clock and no lock.
//!
//! free = unused at the last measurement − bytes spent since − unspent grants

use crate::runtime::memory::Claim;
use std::collections::VecDeque;

/// A step of up to this size may use the reserve while no other step runs.
pub(super) const SMALL_STEP_BYTES: i64 = 8 << 20;

/// A request for memory.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand {
    pub(super) claim: Claim,
    pub(super) bytes: i64,
}

/// `W` identifies a waiter.
#[derive(Debug)]
pub(super) struct Ledger<W> {
    margin: i64,
    unused: i64,
    spent: i64,
    granted: i64,
    /// The part of `granted` that steps hold. They end soon, and without a client's help.
    granted_to_steps: i64,
    /// The part that forwarded batches hold, for as long as the leader takes.
    credited: i64,
    waiters: VecDeque<(W, Demand)>,
}

impl<W> Ledger<W> {
    pub(super) const fn new() -> Ledger<W> {
        Ledger {
            margin: 0,
            unused: 0,
            spent: 0,
            granted: 0,
            granted_to_steps: 0,
            credited: 0,
            waiters: VecDeque::new(),
        }
    }

    /// Takes a measurement that includes all bytes spent so far.
    pub(super) fn measured(&mut self, unused: i64, margin: i64) {
        self.unused = unused;
        self.margin = margin;
        self.spent = 0;
    }

    /// Whether much has been spent since the last measurement. That count misses the allocator's overhead, and
    /// everything that was freed.
    pub(super) fn is_outdated(&self) -> bool {
        self.spent > self.unused.max(0) / 16
    }

    pub(super) fn granted(&self) -> i64 {
        self.granted
    }

    pub(super) fn waiters(&self) -> impl ExactSizeIterator<Item = &W> {
        self.waiters.iter().map(|(waiter, _)| waiter)
    }

    pub(super) fn free(&self, claim: Claim) -> i64 {
        self.unused - self.spent - self.granted - claim.part_of(self.margin)
    }

    /// Returns the bytes that the demand lacks while steps hold `step_bytes`.
    fn missing(&self, Demand { claim, bytes }: Demand, step_bytes: i64) -> i64 {
        // Steps and batches take their worst case. Each kind leaves half of the free memory to other work.
        let alike = match claim {
            Claim::Read | Claim::Request => step_bytes,
            Claim::Credit => self.credited,
            _ => 0,
        };
        let may_use_reserve = alike == 0 && bytes <= SMALL_STEP_BYTES;
        let claim = match claim {
            // Only replies stay behind, and the output share bounds those.
            Claim::Read | Claim::Credit if may_use_reserve => return 0,
            Claim::Request if may_use_reserve => Claim::Buffer,
            claim => claim,
        };
        let free = self.free(claim) + self.granted_to_steps - step_bytes;
        (bytes + alike - free).max(0)
    }

    fn fits(&self, demand: Demand) -> bool {
        self.missing(demand, self.granted_to_steps) == 0
    }

    fn fits_without_steps(&self, demand: Demand) -> bool {
        self.missing(demand, 0) == 0
    }

    /// Whether the demand would fit if all grants ended unspent.
    pub(super) fn fits_alone(&self, demand: Demand) -> bool {
        self.fits_without_steps(demand) || demand.bytes <= self.free(demand.claim) + self.granted
    }

    /// Grants a demand that fits now. A step does not overtake a waiter that only other steps hold up.
    pub(super) fn try_grant(&mut self, demand: Demand) -> bool {
        let must_queue =
            demand.claim.is_step() && self.waiters.iter().any(|(_, earlier)| self.fits_without_steps(*earlier));
        let is_granted = !must_queue && self.fits(demand);
        if is_granted {
            self.add(demand.claim, demand.bytes);
        }
        is_granted
    }

    pub(super) fn enqueue(&mut self, waiter: W, demand: Demand) {
        let position = match demand.claim {
            Claim::Buffer => self.waiters.partition_point(|(_, earlier)| earlier.claim == Claim::Buffer),
            _ => self.waiters.len(),
        };
        self.waiters.insert(position, (waiter, demand));
    }

    pub(super) fn dequeue(&mut self, is_waiter: impl Fn(&W) -> bool) {
        self.waiters.retain(|(waiter, _)| !is_waiter(waiter));
    }

    /// Grants the demand of the next waiter, if that fits. A waiter that needs more than the end of the running steps
    /// holds up nobody: the work behind it may have to free its memory.
    pub(super) fn grant_next(&mut self) -> Option<W> {
        let position = self.waiters.iter().position(|(_, demand)| self.fits_without_steps(*demand))?;
        if !self.fits(self.waiters[position].1) {
            return None;
        }
        let (waiter, demand) = self.waiters.remove(position)?;
        self.add(demand.claim, demand.bytes);
        Some(waiter)
    }

    /// Takes back `bytes` of a grant, whose holder has used `spent` bytes.
    pub(super) fn settle(&mut self, claim: Claim, bytes: i64, spent: i64) {
        self.add(claim, -bytes);
        self.spent += spent;
    }

    fn add(&mut self, claim: Claim, bytes: i64) {
        self.granted += bytes;
        if claim.is_step() {
            self.granted_to_steps += bytes;
        } else if claim == Claim::Credit {
            self.credited += bytes;
        }
    }
}

#[cfg(test)]
mod tests;
