//! Clients that wait in a blocking command, like BLPOP. Those that wait for the same key form a queue, which holds one
//! watch. They read no events: a change only makes waiters *due*, and a due waiter looks at its keys.
//!
//! A change makes only the first waiter of a queue due, and a first waiter that leaves makes the next one due. So the
//! waiters are served one at a time, in order. A stream is not consumed by reading, so its changes make all waiters
//! due.

use crate::storage::files::value_type::ValueType;
use crate::storage::index::history_range::KeyRange;
use crate::watch::registry::{Mailbox, SlotId, Watcher};
use ahash::RandomState;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

pub(super) struct Signal {
    pub(super) watcher: Arc<dyn Watcher>,
    pub(super) is_due: AtomicBool,
}

impl Signal {
    pub(super) fn make_due(&self) {
        if !self.is_due.swap(true, SeqCst) {
            self.watcher.wake();
        }
    }
}

/// The waiters for one key and one type. With one queue for all types, a waiter for a list would hold up those for a
/// sorted set.
pub(super) struct Queue {
    pub(super) range: KeyRange,
    pub(super) value_type: ValueType,
    pub(super) slot: SlotId,
    /// By ticket.
    pub(super) waiters: BTreeMap<u64, Arc<Signal>>,
}

impl Queue {
    /// Returns the waiters that a change concerns.
    fn front(&self) -> impl Iterator<Item = &Arc<Signal>> {
        self.waiters.values().take(if self.value_type == ValueType::Stream { usize::MAX } else { 1 })
    }
}

#[derive(Default)]
pub(super) struct Queues {
    pub(super) ids: HashMap<(Box<[u8]>, ValueType), u64, RandomState>,
    /// By the id of their watch.
    pub(super) by_id: HashMap<u64, Queue, RandomState>,
    /// The last id or ticket that was given out.
    pub(super) last_number: u64,
}

/// The queues of a node. Their lock is taken before that of the registry.
pub(super) struct WaitQueues {
    pub(super) queues: Mutex<Queues>,
    pub(super) mailbox: Arc<Mailbox>,
}

/// The owner of the queues' mailbox. The notifier empties that itself, so nobody is woken.
struct Nobody;

impl Watcher for Nobody {
    fn wake(&self) {}
}

impl Default for WaitQueues {
    fn default() -> WaitQueues {
        WaitQueues { queues: Mutex::default(), mailbox: Arc::new(Mailbox::new(Arc::new(Nobody))) }
    }
}

impl WaitQueues {
    /// Part of the notifier's step: wakes waiters for the keys that have changed. `rearm` has the next change mark a
    /// watch again.
    pub(super) fn notify(&self, rearm: impl Fn(&KeyRange, SlotId)) {
        for id in self.mailbox.take() {
            if let Some(queue) = self.queues.lock().by_id.get(&id) {
                rearm(&queue.range, queue.slot);
                for signal in queue.front() {
                    signal.make_due();
                }
            }
        }
    }
}
