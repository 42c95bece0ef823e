//! A blocked client's side of the [queues](crate::watch::wait_queues): joining and leaving them.

use crate::service::fault::Fault;
use crate::storage::files::value_type::ValueType;
use crate::storage::index::history_range::KeyRange;
use crate::watch::node::Watches;
use crate::watch::registry::Watcher;
use crate::watch::wait_queues::{Queue, Queues, Signal};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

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
        Waiter { watches, number, signal: Arc::new(Signal { watcher, is_due: AtomicBool::new(false) }) }
    }

    /// Joins the queues of these stored keys. Where no other waiter is responsible for earlier changes, it is due
    /// immediately.
    pub(crate) fn enqueue(
        &self,
        keys: impl Iterator<Item = Box<[u8]>>,
        value_type: ValueType,
    ) -> Result<Ticket<'_>, Fault> {
        let watches = &*self.watches;
        let mut ticket = Ticket { waiter: self, number: 0, queues: Vec::new() };
        // Declared after the ticket, so that an error releases the lock before the ticket leaves its queues.
        let Queues { ids, by_id, last_number } = &mut *watches.wait_queues.queues.lock();
        *last_number += 1;
        ticket.number = *last_number;
        let mut is_due = value_type == ValueType::Stream;
        for name in keys.map(|key| (key, value_type)) {
            let id = match ids.get(&name) {
                Some(id) => *id,
                None => {
                    let id = *last_number + 1;
                    let range = KeyRange::Key(name.0[..].into());
                    let slot = watches.register(&range, 0, &watches.wait_queues.mailbox, id)?;
                    watches.take_backlog(&range, slot);
                    by_id.insert(id, Queue { range, value_type, slot, waiters: BTreeMap::new() });
                    ids.insert(name, id);
                    *last_number = id;
                    is_due = true;
                    id
                }
            };
            let queue = by_id.get_mut(&id).expect("each id has a queue");
            if queue.waiters.insert(ticket.number, Arc::clone(&self.signal)).is_none() {
                ticket.queues.push(id);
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
    number: u64,
    queues: Vec<u64>,
}

impl Ticket<'_> {
    /// Whether the waiter must look at its keys. Any change that it does not see then makes it due again.
    pub(crate) fn take_due(&self) -> bool {
        self.waiter.signal.is_due.swap(false, SeqCst)
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let watches = &*self.waiter.watches;
        let Queues { ids, by_id, .. } = &mut *watches.wait_queues.queues.lock();
        for id in &self.queues {
            let queue = by_id.get_mut(id).expect("a queue lasts while it has waiters");
            queue.waiters.remove(&self.number);
            match queue.waiters.first_key_value() {
                Some((next, signal)) if *next > self.number && queue.value_type != ValueType::Stream => {
                    signal.make_due()
                }
                Some(_) => {}
                None => {
                    watches.unregister(&queue.range, queue.slot);
                    ids.remove(&(queue.range.prefix().into(), queue.value_type));
                    by_id.remove(id);
                }
            }
        }
    }
}
