//! Notices a change of the limit on the memory. Each [`Ceiling`](limit::Ceiling) follows by itself. This file informs the
//! replica and the history, which get their limits as inputs.

use crate::config::flag_groups::FlagGroups;
use crate::replica::admission::AdmissionControl;
use crate::replica::control::Control;
use crate::runtime::memory::{self, limit};
use crate::runtime::memory_plan::MemoryPlan;
use crate::runtime::metrics::Metrics;
use crate::service::session::SharedState;
use crate::storage::index::store::Store;
use std::sync::Arc;
use std::time::{Duration, Instant};

const READ_INTERVAL: Duration = Duration::from_secs(1);

/// The rule for the ceiling of the index. It is chosen at the start.
#[derive(Clone, Copy, Debug)]
pub(super) enum IndexCeiling {
    /// `--max-index-bytes`.
    Stated(u64),
    /// See [`MemoryPlan::keeps_earlier_ceiling`].
    Earlier {
        loaded: u64,
    },
    Planned,
}

impl IndexCeiling {
    pub(super) fn choose(flag: Option<u64>, loaded: u64) -> IndexCeiling {
        match flag {
            Some(bytes) => IndexCeiling::Stated(bytes),
            None if memory::plan().keeps_earlier_ceiling(loaded) => IndexCeiling::Earlier { loaded },
            None => IndexCeiling::Planned,
        }
    }

    pub(super) fn bytes(self, plan: &MemoryPlan) -> u64 {
        match self {
            IndexCeiling::Stated(bytes) => bytes,
            IndexCeiling::Earlier { loaded } => plan.index_bytes(loaded),
            IndexCeiling::Planned => plan.index_bytes(0),
        }
    }
}

/// Runs on the `memory` thread.
pub(super) struct Resizer {
    pub(super) flags: FlagGroups,
    pub(super) index_ceiling: IndexCeiling,
    pub(super) admission: Arc<AdmissionControl>,
    pub(super) metrics: Arc<Metrics>,
    pub(super) send_control: Box<dyn Fn(Control) + Send>,
    pub(super) next_read: Instant,
}

impl Resizer {
    /// Reads the limit if that is due, and passes a change on.
    pub(super) fn poll(&mut self, store: &Store, shared: &SharedState) {
        let now = Instant::now();
        let is_due = now >= self.next_read;
        // Work may wait for the memory of sockets, so a large amount must not count long after it was freed.
        let is_large = limit::socket_bytes() > memory::plan().floor() as u64;
        // In a shortage, a second is too long to overlook sockets that fill.
        if is_due || is_large || memory::is_short() {
            limit::measure_sockets();
        }
        if is_due {
            self.next_read = now + READ_INTERVAL;
            if limit::refresh() {
                self.resize(store, shared);
            }
        }
    }

    fn resize(&self, store: &Store, shared: &SharedState) {
        let plan = memory::plan();
        (self.send_control)(Control::Resize { plan, index_bytes: self.index_ceiling.bytes(&plan) });
        store.history().set_limit(self.flags.history_bytes());
        self.admission.wake();
        self.metrics.connections_limit.set(shared.limits.connections_max.get() as u64);
        log_limit();
    }
}

/// Logs the limit and its source, and warns if the node cannot keep to the limit.
pub(super) fn log_limit() {
    match memory::size() {
        u64::MAX => log::warn!(target: "memory_limit", "the size of the memory is unknown; state it with --memory"),
        bytes => {
            log::info!(target: "memory_limit", "this node may use {} MiB of memory ({})", bytes >> 20, limit::source());
        }
    }
    if memory::resident_bytes().is_none() {
        log::warn!(
            target: "memory_unmeasured",
            "/proc/self/status does not show RssAnon, so this node cannot measure its memory and may exceed the limit; \
             mount /proc, or set --memory well below the real limit"
        );
    }
}
