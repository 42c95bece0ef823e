//! The present limits on the memory, which can change while the node runs. [`refresh`] reads and publishes them. Readers
//! take no lock.
//!
//! Never keep a share of the [`plan`] in a plain number. Compute the share at each use, or keep a [`Ceiling`].

use crate::runtime::memory_plan::MemoryPlan;
use crate::runtime::system::{self, MemoryLimits, MemorySource};
use parking_lot::Mutex;
use std::sync::LazyLock;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};

static LIMITS: LazyLock<PublishedLimits> = LazyLock::new(|| PublishedLimits::new(system::memory_limits()));
/// The kernel's memory for sockets, as the cgroup last reported it.
static SOCKET_BYTES: AtomicU64 = AtomicU64::new(0);

type Formula = Box<dyn Fn(&MemoryPlan) -> usize + Send>;

/// The limit of a budget.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ceiling {
    Fixed(usize),
    /// Changes with the plan.
    Planned(&'static AtomicUsize),
}

impl Ceiling {
    /// Returns a ceiling that always has the value of `formula` for the present plan. The ceiling is never freed, so
    /// call this only while the node starts.
    pub(crate) fn planned(formula: impl Fn(&MemoryPlan) -> usize + Send + 'static) -> Ceiling {
        LIMITS.add_ceiling(Box::new(formula))
    }

    /// Returns a ceiling of `1 / divisor` of this one. Call this only while the node starts.
    pub(crate) fn part(self, divisor: usize) -> Ceiling {
        match self {
            Ceiling::Fixed(value) => Ceiling::Fixed(value / divisor),
            Ceiling::Planned(_) => Ceiling::planned(move |_| self.get() / divisor),
        }
    }

    #[inline]
    pub(crate) fn get(self) -> usize {
        match self {
            Ceiling::Fixed(value) => value,
            Ceiling::Planned(value) => value.load(SeqCst),
        }
    }
}

impl From<usize> for Ceiling {
    fn from(value: usize) -> Ceiling {
        Ceiling::Fixed(value)
    }
}

/// During a change, a reader may see some old and some new numbers. No share depends on their agreement.
struct PublishedLimits {
    physical: AtomicU64,
    physical_max: AtomicU64,
    visible_max: AtomicU64,
    data: AtomicU64,
    address_space: AtomicU64,
    inputs: Mutex<Inputs>,
}

struct Inputs {
    limits: MemoryLimits,
    /// Oldest first, so that a formula may read an earlier ceiling.
    ceilings: Vec<(&'static AtomicUsize, Formula)>,
}

impl PublishedLimits {
    fn new(limits: MemoryLimits) -> PublishedLimits {
        PublishedLimits {
            physical: limits.plan.physical.into(),
            physical_max: limits.plan.physical_max.into(),
            visible_max: limits.plan.visible_max.into(),
            data: limits.data.into(),
            address_space: limits.address_space.into(),
            inputs: Mutex::new(Inputs { limits, ceilings: Vec::new() }),
        }
    }

    #[inline]
    fn plan(&self) -> MemoryPlan {
        MemoryPlan {
            physical: self.physical.load(Relaxed),
            physical_max: self.physical_max.load(Relaxed),
            visible_max: self.visible_max.load(Relaxed),
            ulimit: self.data.load(Relaxed).min(self.address_space.load(Relaxed)),
        }
    }

    fn add_ceiling(&self, formula: Formula) -> Ceiling {
        let mut inputs = self.inputs.lock();
        let value: &AtomicUsize = Box::leak(Box::new(AtomicUsize::new(formula(&inputs.limits.plan))));
        inputs.ceilings.push((value, formula));
        Ceiling::Planned(value)
    }

    /// Returns whether the plan has changed. An incomplete reading can only lower the limit.
    fn publish(&self, limits: MemoryLimits) -> bool {
        let mut inputs = self.inputs.lock();
        let before = inputs.limits.plan;
        let is_trusted = limits.is_complete || limits.plan.physical < before.physical;
        if !is_trusted || limits == inputs.limits {
            return false;
        }
        inputs.limits = limits;
        self.physical.store(limits.plan.physical, Relaxed);
        self.physical_max.store(limits.plan.physical_max, Relaxed);
        self.visible_max.store(limits.plan.visible_max, Relaxed);
        self.data.store(limits.data, Relaxed);
        self.address_space.store(limits.address_space, Relaxed);
        for (value, formula) in &inputs.ceilings {
            value.store(formula(&limits.plan), SeqCst);
        }
        limits.plan != before
    }
}

/// Returns the shares of the memory, for the present limits.
#[inline]
pub(crate) fn plan() -> MemoryPlan {
    LIMITS.plan()
}

/// Returns `ulimit -d`.
pub(super) fn data() -> u64 {
    LIMITS.data.load(Relaxed)
}

/// Returns `ulimit -v`.
pub(super) fn address_space() -> u64 {
    LIMITS.address_space.load(Relaxed)
}

/// Returns the origin of the tightest limit.
pub(crate) fn source() -> MemorySource {
    LIMITS.inputs.lock().limits.source
}

/// Puts `--memory` into effect.
pub(crate) fn state(bytes: u64) {
    system::state_memory(bytes);
    refresh();
}

/// Reads the limits again. Returns whether the plan has changed.
pub(crate) fn refresh() -> bool {
    LIMITS.publish(system::memory_limits())
}

/// Returns the result of the last [`measure_sockets`].
pub(crate) fn socket_bytes() -> u64 {
    SOCKET_BYTES.load(Relaxed)
}

/// Asks the cgroup for the kernel's memory for sockets.
pub(crate) fn measure_sockets() {
    SOCKET_BYTES.store(system::socket_bytes(source()).unwrap_or(0), Relaxed);
}

#[cfg(test)]
mod tests;
