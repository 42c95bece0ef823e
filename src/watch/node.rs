//! What the watches of a node share: the registry, the freshness of the node's state, their limits and their memory.
//! All times are milliseconds of one monotonic clock.

use crate::runtime::metrics::Counter;
use crate::service::budgets::memory::{Reservation, Share};
use crate::service::cluster::clock::AGE_MAX_MS;
use crate::service::fault::Fault;
use crate::service::limits::WATCHES_PER_CONNECTION_MAX;
use crate::service::replies::values::Values;
use crate::storage::index::history_range::KeyRange;
use crate::watch::registry::{Backlog, Mailbox, Registry, SlotId, Watcher};
use crate::watch::wait_queues::WaitQueues;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst, fence};

/// When memory is exhausted, a client that has not read its last message for this long may be evicted.
const BLOCKED_MIN_MS: u64 = 500;
/// Approximate memory use of a watch, without its key.
pub(super) const WATCH_BYTES: usize = 400;

const NO_MEMORY: &str = "this node has no memory left for watches; use fewer or shorter prefixes, or another node";

#[derive(Clone, Copy, Debug)]
pub(crate) struct WatchLimits {
    pub(crate) per_connection: usize,
    /// A message ends with the revision, and a page before the key, that reaches this size.
    pub(crate) message_bytes: usize,
    pub(crate) page_keys: usize,
    /// The changes that the notifier reads while it holds its lock once.
    pub(crate) notify_changes: usize,
}

impl Default for WatchLimits {
    fn default() -> WatchLimits {
        WatchLimits {
            per_connection: WATCHES_PER_CONNECTION_MAX,
            message_bytes: 64 << 10,
            page_keys: 1_000,
            notify_changes: 1_024,
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct WatchMetrics {
    pub(crate) requests: Counter,
    pub(crate) events: Counter,
    pub(crate) resyncs: Counter,
}

/// The registry, and the memory of the watches in it.
struct Registered {
    registry: Registry,
    memory: Reservation,
}

/// The watches of a node.
pub(crate) struct Watches {
    pub(crate) values: Values,
    pub(crate) cluster: u128,
    pub(crate) memory: Share,
    pub(crate) limits: WatchLimits,
    pub(crate) metrics: WatchMetrics,
    /// Held while a scan has many events, and no memory reserved for them.
    pub(super) large_scan: Mutex<()>,
    registered: Mutex<Registered>,
    /// Copies of the registry's length and position, for threads that must not wait for its lock.
    count: AtomicUsize,
    position: AtomicU64,
    /// The connections, by number.
    watchers: Mutex<BTreeMap<u64, Arc<dyn Watcher>>>,
    descriptors: AtomicUsize,
    /// The latest time at which the state is known to have been up to date, plus one; 0 if there is none.
    fresh_before: AtomicU64,
    /// The last change of a user that the connections were woken for.
    users: AtomicU64,
    pub(super) wait_queues: WaitQueues,
}

impl Watches {
    /// `memory` holds the watches and their messages. The host charges it with those that are unsent.
    pub(crate) fn new(values: Values, cluster: u128, memory: Share, limits: WatchLimits) -> Watches {
        let registered = Mutex::new(Registered { registry: Registry::default(), memory: memory.reservation() });
        Watches {
            values,
            cluster,
            memory,
            limits,
            metrics: WatchMetrics::default(),
            large_scan: Mutex::default(),
            registered,
            count: AtomicUsize::new(0),
            position: AtomicU64::new(0),
            watchers: Mutex::default(),
            descriptors: AtomicUsize::new(0),
            fresh_before: AtomicU64::new(0),
            users: AtomicU64::new(0),
            wait_queues: WaitQueues::default(),
        }
    }

    /// The number of watches.
    pub(crate) fn count(&self) -> usize {
        self.count.load(SeqCst)
    }

    /// The number of connections that have, or had, watches or a blocking command.
    #[cfg(test)]
    pub(crate) fn connections(&self) -> usize {
        self.watchers.lock().len()
    }

    /// The number of file descriptors that watchers hold for their wake-ups.
    pub(crate) fn descriptors(&self) -> usize {
        self.descriptors.load(SeqCst)
    }

    /// Whether [`Watches::notify`] has work. Takes no lock, so the Raft thread may call it.
    pub(crate) fn has_unread(&self) -> bool {
        // Pairs with the fence in `register`: either this thread sees the first watch, or that watch starts after the
        // applied entries.
        fence(SeqCst);
        self.count() > 0 && self.position.load(SeqCst) < self.values.store.applied()
    }

    /// The notifier's step: marks the watches that the next changes concern, and wakes their connections. Returns
    /// whether there were any.
    pub(crate) fn notify(&self) -> bool {
        let store = &self.values.store;
        let mut registered = self.registered.lock();
        let marks = registered.registry.advance(store.history(), || store.applied(), self.limits.notify_changes);
        self.position.store(registered.registry.position, SeqCst);
        drop(registered);
        for watcher in &marks.to_wake {
            watcher.wake();
        }
        self.wait_queues.notify(|range, slot| {
            self.take_backlog(range, slot);
        });
        marks.has_marked
    }

    /// Records the age of the node's state: the result of [`age_at`](crate::replica::age::age_at). An unknown age does
    /// not erase what was known before, so a leader whose Raft thread pauses for a moment keeps its watches.
    pub(crate) fn note_age(&self, now: u64, age: Option<u64>) {
        let Some(age) = age else {
            self.fresh_before.store(0, SeqCst);
            return;
        };
        let time = (now + 1).saturating_sub(age);
        if time > self.fresh_before.load(SeqCst) {
            self.fresh_before.fetch_max(time, SeqCst);
        }
    }

    /// Whether the node's state has everything that was committed at `time`.
    pub(crate) fn is_fresh_at(&self, time: u64) -> bool {
        self.fresh_before.load(SeqCst) > time
    }

    /// Whether the node may serve watches.
    pub(crate) fn may_serve(&self, now: u64) -> bool {
        self.is_fresh_at(now.saturating_sub(AGE_MAX_MS))
    }

    /// Does what no change triggers; to be called several times per second. Wakes all connections if they may have to
    /// end watches, and evicts the slowest ones while memory is exhausted.
    pub(crate) fn supervise(&self, now: u64) {
        let users = self.values.store.users();
        let users_before = self.users.swap(users, SeqCst);
        let must_wake = (users != users_before || !self.may_serve(now)) && self.count() > 0;
        if !must_wake && !self.memory.is_exhausted() {
            return;
        }
        let watchers: Vec<Arc<dyn Watcher>> = self.watchers.lock().values().cloned().collect();
        if must_wake {
            for watcher in &watchers {
                watcher.wake();
            }
        }
        let mut blocked: Vec<_> =
            watchers.iter().filter_map(|watcher| Some((watcher.blocked_since()?, watcher))).collect();
        blocked.sort_by_key(|(since, _)| *since);
        for (since, watcher) in blocked {
            if now < since + BLOCKED_MIN_MS || !self.memory.is_exhausted() {
                break;
            }
            watcher.evict();
        }
    }

    /// Adds a connection, and returns its number.
    pub(crate) fn connect(&self, watcher: Arc<dyn Watcher>) -> u64 {
        let mut watchers = self.watchers.lock();
        let number = watchers.last_key_value().map_or(0, |(last, _)| last + 1);
        if watcher.has_descriptor() {
            self.descriptors.fetch_add(1, SeqCst);
        }
        watchers.insert(number, watcher);
        number
    }

    pub(crate) fn disconnect(&self, number: u64) {
        let watcher = self.watchers.lock().remove(&number);
        if watcher.is_some_and(|watcher| watcher.has_descriptor()) {
            self.descriptors.fetch_sub(1, SeqCst);
        }
    }

    /// Registers a watch that has everything up to `seen`.
    pub(crate) fn register(
        &self,
        range: &KeyRange,
        seen: u64,
        mailbox: &Arc<Mailbox>,
        id: u64,
    ) -> Result<SlotId, Fault> {
        let Registered { registry, memory } = &mut *self.registered.lock();
        let bytes = memory.bytes() + bytes_of(range);
        // The other half is for messages, so that they never wait for memory that no eviction frees.
        if bytes > self.memory.limit() / 2 {
            return Err(Fault::overload(NO_MEMORY));
        }
        memory.resize(bytes);
        if self.count.fetch_add(1, SeqCst) == 0 {
            // The notifier does not run without watches.
            fence(SeqCst);
            registry.position = self.values.store.applied();
            self.position.store(registry.position, SeqCst);
        }
        Ok(registry.add(range, seen.saturating_add(1), Arc::clone(mailbox), id))
    }

    pub(crate) fn unregister(&self, range: &KeyRange, slot: SlotId) {
        let Registered { registry, memory } = &mut *self.registered.lock();
        registry.remove(range, slot);
        memory.resize(memory.bytes() - bytes_of(range));
        self.count.fetch_sub(1, SeqCst);
    }

    /// See [`Registry::take`].
    pub(crate) fn take_backlog(&self, range: &KeyRange, slot: SlotId) -> Backlog {
        self.registered.lock().registry.take(range, slot)
    }
}

/// The watch holds its range, and its group the prefix. The bounds of a span may be far longer than that.
fn bytes_of(range: &KeyRange) -> usize {
    WATCH_BYTES + range.bytes() + range.prefix().len()
}
