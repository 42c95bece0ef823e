//! Clients that wait in a blocking command, like BLPOP. Those that wait for the same key form a queue, which holds one
//! watch. They read no events: a change only makes waiters *due*, and a due waiter looks at its keys.
//!
//! A change makes only the first waiter of a queue due. A first waiter that leaves makes the next one due, unless it
//! knows that there is nothing to take. So the waiters are served one at a time, in order. XREAD consumes nothing, so a
//! change makes all of its waiters due.
//!
//! In a *burst*, that would cost a commit for each item. So a waiter passes the turn as soon as its attempt is
//! *submitted*, if items are left. Submitted attempts reach the executor in order, and share commits. No waiter depends
//! on such a wake-up: the first waiter of a queue stays responsible for the key.

use crate::storage::files::value_type::ValueType;
use crate::storage::index::history_range::KeyRange;
use crate::watch::registry::{Mailbox, SlotId, Watcher};
use ahash::RandomState;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Instant;

pub(super) struct Signal {
    pub(super) watcher: Arc<dyn Watcher>,
    pub(super) is_due: AtomicBool,
    /// The most items that the waiter's command takes from a key.
    pub(super) count: AtomicU64,
    /// Whether the waiter's attempt is on its way to the executor, or has succeeded.
    pub(super) has_submitted: AtomicBool,
    /// When the waiter's current attempt began.
    pub(super) attempt_began: Mutex<Option<Instant>>,
}

impl Signal {
    pub(super) fn make_due(&self) {
        if !self.is_due.swap(true, SeqCst) {
            self.watcher.wake();
        }
    }
}

/// What the waiters of a queue want from their key. Each kind has its own queue: otherwise a waiter for a list would
/// hold up the waiters for a sorted set, and one consumer group another.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum QueueKind {
    /// They pop from a collection of this type.
    Pop(ValueType),
    /// They are consumers in the group with this name.
    Group(Arc<[u8]>),
    /// They all read the same entries of a stream.
    Read,
}

/// The waiters for one key and one kind.
pub(super) struct Queue {
    pub(super) range: KeyRange,
    pub(super) kind: QueueKind,
    pub(super) slot: SlotId,
    /// By ticket.
    pub(super) waiters: BTreeMap<u64, Arc<Signal>>,
}

impl Queue {
    /// Returns the waiters that a change concerns.
    fn front(&self) -> impl Iterator<Item = &Arc<Signal>> {
        self.waiters.values().take(if self.kind == QueueKind::Read { usize::MAX } else { 1 })
    }
}

#[derive(Default)]
pub(super) struct Queues {
    pub(super) ids: HashMap<(Box<[u8]>, QueueKind), u64, RandomState>,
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
