//! A blocked client's side of the [queues](crate::watch::wait_queues): joining and leaving them.

use crate::service::fault::Fault;
use crate::storage::index::history_range::KeyRange;
use crate::watch::node::Watches;
use crate::watch::registry::Watcher;
use crate::watch::wait_queues::{Queue, QueueKind, Queues, Signal};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

/// An attempt that takes this long no longer holds up its queues. Its client may have stopped reading a large reply.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(1);

/// A connection that can wait. Like a connection with watches, it is also woken when users change, and while the node's
/// state is stale.
pub(crate) struct Waiter {
    watches: Arc<Watches>,
    number: u64,
    signal: Arc<Signal>,
}

impl Waiter {
    pub(crate) fn new(watches: Arc<Watches>, watcher: Arc<dyn Watcher>) -> Waiter {
        let number = watches.connect(Arc::clone(&watcher));
        let signal = Signal {
            watcher,
            is_due: AtomicBool::new(false),
            count: AtomicU64::new(0),
            has_submitted: AtomicBool::new(false),
            attempt_began: Mutex::new(None),
        };
        Waiter { watches, number, signal: Arc::new(signal) }
    }

    /// Joins the queues of these stored keys. Where no other waiter is responsible for earlier changes, it is due
    /// immediately. The waiter takes at most `count` items from a key.
    pub(crate) fn enqueue(
        &self,
        keys: impl Iterator<Item = Box<[u8]>>,
        kind: &QueueKind,
        count: u64,
    ) -> Result<Ticket<'_>, Fault> {
        let watches = &*self.watches;
        self.signal.count.store(count, SeqCst);
        self.signal.has_submitted.store(false, SeqCst);
        let mut ticket = Ticket { waiter: self, kind: kind.clone(), number: 0, queues: Vec::new(), is_idle: false };
        // Declared after the ticket, so that an error releases the lock before the ticket leaves its queues.
        let Queues { ids, by_id, last_number } = &mut *watches.wait_queues.queues.lock();
        *last_number += 1;
        ticket.number = *last_number;
        let mut is_due = *kind == QueueKind::Read;
        for (key_index, name) in keys.map(|key| (key, kind.clone())).enumerate() {
            let id = match ids.get(&name) {
                Some(id) => *id,
                None => {
                    let id = *last_number + 1;
                    let range = KeyRange::Key(name.0[..].into());
                    let slot = watches.register(&range, 0, &watches.wait_queues.mailbox, id)?;
                    watches.take_backlog(&range, slot);
                    by_id.insert(id, Queue { range, kind: kind.clone(), slot, waiters: BTreeMap::new() });
                    ids.insert(name, id);
                    *last_number = id;
                    is_due = true;
                    id
                }
            };
            let queue = by_id.get_mut(&id).expect("each id has a queue");
            if queue.waiters.insert(ticket.number, Arc::clone(&self.signal)).is_none() {
                ticket.queues.push((key_index, id));
            }
        }
        self.signal.is_due.store(is_due, SeqCst);
        Ok(ticket)
    }
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.watches.disconnect(self.number);
    }
}

/// A waiter's position in its queues. Dropping it leaves them.
pub(crate) struct Ticket<'a> {
    waiter: &'a Waiter,
    kind: QueueKind,
    number: u64,
    /// For each queue: the index of its key among the waiter's keys, and its id.
    queues: Vec<(usize, u64)>,
    /// Whether the waiter has found nothing when it was last due.
    is_idle: bool,
}

impl Ticket<'_> {
    /// Whether the waiter must look at its keys. Any change that it does not see then makes it due again.
    pub(crate) fn take_due(&self) -> bool {
        self.waiter.signal.is_due.swap(false, SeqCst)
    }

    /// Follows the submission of an attempt. Makes the next waiter due if the submitted attempts leave an item.
    /// `count_items` gets the index of one of this waiter's keys, and may return an estimate.
    pub(crate) fn pass_turn(&self, count_items: impl Fn(usize) -> u64) {
        if self.kind == QueueKind::Read {
            return;
        }
        self.waiter.signal.has_submitted.store(true, SeqCst);
        for (key_index, id) in &self.queues {
            if let Some((next, claimed_items)) = self.next_to_submit(*id)
                && count_items(*key_index) > claimed_items
            {
                next.make_due();
            }
        }
    }

    /// Returns the first waiter of a queue that has submitted no attempt, and how many items the earlier waiters take.
    fn next_to_submit(&self, queue_id: u64) -> Option<(Arc<Signal>, u64)> {
        let queues = self.waiter.watches.wait_queues.queues.lock();
        let mut claimed_items: u64 = 0;
        for signal in queues.by_id[&queue_id].waiters.values() {
            if !signal.has_submitted.load(SeqCst) {
                return Some((Arc::clone(signal), claimed_items));
            }
            claimed_items = claimed_items.saturating_add(signal.count.load(SeqCst));
        }
        None
    }

    /// Runs an attempt that begins `now`.
    pub(crate) fn attempt<T>(&self, now: Instant, run: impl FnOnce() -> T) -> T {
        *self.waiter.signal.attempt_began.lock() = Some(now);
        let outcome = run();
        *self.waiter.signal.attempt_began.lock() = None;
        outcome
    }

    /// Makes the waiter due if, in one of its queues, all waiters before it are stuck in their attempts.
    pub(crate) fn pass_stuck_waiters(&self, now: Instant) {
        let is_stuck =
            |signal: &Signal| signal.attempt_began.lock().is_some_and(|began| began + ATTEMPT_TIME_MAX <= now);
        let queues = self.waiter.watches.wait_queues.queues.lock();
        for (_, id) in &self.queues {
            let mut ahead = queues.by_id[id].waiters.iter().take_while(|(number, _)| **number < self.number).peekable();
            if ahead.peek().is_some() && ahead.all(|(_, signal)| is_stuck(signal)) {
                self.waiter.signal.is_due.store(true, SeqCst);
            }
        }
    }

    /// Notes that the waiter has got nothing, and keeps its position.
    pub(crate) fn keep_waiting(&self) {
        self.waiter.signal.has_submitted.store(false, SeqCst);
    }

    /// Leaves the queues. If the waiter `is_idle`, it has found nothing when it was last due, so the next waiters look
    /// only if a key has changed since.
    pub(crate) fn leave(mut self, is_idle: bool) {
        self.is_idle = is_idle;
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let watches = &*self.waiter.watches;
        let Queues { ids, by_id, .. } = &mut *watches.wait_queues.queues.lock();
        // Read under the lock, so that a later change makes the next waiter due instead.
        let passes_turn = self.kind != QueueKind::Read && (!self.is_idle || self.take_due());
        for (_, id) in &self.queues {
            let queue = by_id.get_mut(id).expect("a queue lasts while it has waiters");
            queue.waiters.remove(&self.number);
            match queue.waiters.first_key_value() {
                Some((next, signal)) if *next > self.number && passes_turn => signal.make_due(),
                Some(_) => {}
                None => {
                    watches.unregister(&queue.range, queue.slot);
                    ids.remove(&(queue.range.prefix().into(), queue.kind.clone()));
                    by_id.remove(id);
                }
            }
        }
    }
}
