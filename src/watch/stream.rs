//! The watches of one connection. They take turns, one message each, so that a long backlog delays no other watch.

use crate::service::fault::Fault;
use crate::watch::cursor::{Cursor, Permits, Step};
use crate::watch::message::{Body, WatchMessage, WatchRequest};
use crate::watch::node::Watches;
use crate::watch::registry::{Mailbox, Watcher};
use ahash::RandomState;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

/// Each watch reports its position at least this often, in milliseconds.
const PROGRESS_MS: u64 = 5_000;
/// The maximum pause before a waiting watch tries again.
const RETRY_MS_MAX: u64 = 32;

const ID_IN_USE: &str = "another watch of this connection had the same id, and has ended; give each watch its own id";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Turn {
    /// Waits for a mark or a timer.
    None,
    Queued,
    /// Waits for [`WatchStream::retry_at`].
    Retrying,
}

/// The watches of one connection. Only one thread at a time uses it.
///
/// That thread calls [`WatchStream::next`] whenever the client can take more: after opening a watch, after
/// [`Watcher::wake`], and at [`WatchStream::deadline`].
pub(crate) struct WatchStream {
    watches: Arc<Watches>,
    number: u64,
    mailbox: Arc<Mailbox>,
    cursors: HashMap<u64, (Turn, Cursor), RandomState>,
    queue: VecDeque<u64>,
    progress_at: u64,
    retry_at: u64,
    /// The pause before the next retry. It doubles until a waiting watch succeeds.
    retry_ms: u64,
    /// The last change of a user that the watches were checked against.
    users: u64,
}

impl WatchStream {
    pub(crate) fn new(watches: Arc<Watches>, watcher: Arc<dyn Watcher>) -> WatchStream {
        WatchStream {
            number: watches.connect(Arc::clone(&watcher)),
            mailbox: Arc::new(Mailbox::new(watcher)),
            watches,
            cursors: HashMap::default(),
            queue: VecDeque::new(),
            progress_at: 0,
            retry_at: u64::MAX,
            retry_ms: 1,
            users: 0,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.cursors.is_empty()
    }

    /// Opens a watch. It gets a first message as soon as it has started. After an error, no watch has this id.
    pub(crate) fn open(&mut self, id: u64, mut request: WatchRequest, now: u64) -> Result<(), Fault> {
        self.watches.metrics.requests.increment();
        if self.cancel(id).is_some() {
            return Err(ID_IN_USE.into());
        }
        let limit = self.watches.limits.per_connection;
        if self.cursors.len() >= limit {
            return Err(format!(
                "a connection may have {limit} watches; open another connection, or watch shorter prefixes"
            )
            .into());
        }
        if request.cluster != 0 && request.cluster != self.watches.cluster {
            request.seen = 0;
        }
        let slot = self.watches.register(&request.range, request.seen, &self.mailbox, id)?;
        if self.is_empty() {
            self.progress_at = now + PROGRESS_MS;
        }
        self.cursors.insert(id, (Turn::Queued, Cursor::new(id, request, slot, now)));
        self.queue.push_back(id);
        self.retry_ms = 1;
        Ok(())
    }

    /// Ends a watch. Returns the revision up to which it is complete, or `None` if there is no such watch.
    pub(crate) fn cancel(&mut self, id: u64) -> Option<u64> {
        let (turn, cursor) = self.cursors.remove(&id)?;
        if turn == Turn::Queued {
            self.queue.retain(|queued| *queued != id);
        }
        self.watches.unregister(&cursor.request.range, cursor.slot);
        Some(cursor.request.seen)
    }

    /// When [`WatchStream::next`] may have a message although the watcher was not woken.
    pub(crate) fn deadline(&self) -> u64 {
        if self.is_empty() { u64::MAX } else { self.progress_at.min(self.retry_at) }
    }

    /// Returns the next message of any watch, or `None` if there is none for now.
    pub(crate) fn next(&mut self, now: u64, permits: Permits<'_>) -> Option<WatchMessage> {
        self.fill_queue(now);
        while let Some(id) = self.queue.pop_front() {
            let (turn, cursor) = self.cursors.get_mut(&id).expect("only open watches are queued");
            *turn = Turn::None;
            match cursor.step(&self.watches, now, permits) {
                Step::Idle => {}
                Step::Retry => {
                    *turn = Turn::Retrying;
                    self.retry_at = self.retry_at.min(now + self.retry_ms);
                }
                Step::Send(message @ WatchMessage { body: Body::Ended | Body::Failed(_), .. }) => {
                    self.cancel(id);
                    return Some(message);
                }
                Step::Send(message) => {
                    *turn = Turn::Queued;
                    self.queue.push_back(id);
                    return Some(message);
                }
            }
        }
        if self.retry_at == u64::MAX {
            self.retry_ms = 1;
        }
        None
    }

    /// Queues the watches that were marked, whose timer has expired, or that may have to end.
    fn fill_queue(&mut self, now: u64) {
        let mut enqueue = |id: u64, turn: &mut Turn| {
            if *turn != Turn::Queued {
                *turn = Turn::Queued;
                self.queue.push_back(id);
            }
        };
        for id in self.mailbox.take() {
            if let Some((turn, _)) = self.cursors.get_mut(&id) {
                enqueue(id, turn);
            }
        }
        let reports_progress = now >= self.progress_at;
        let retries = now >= self.retry_at;
        let users = self.watches.values.store.users();
        let may_end = users != self.users || !self.watches.may_serve(now);
        self.users = users;
        if !reports_progress && !retries && !may_end {
            return;
        }
        let is_due = |turn: Turn| reports_progress || may_end || turn == Turn::Retrying;
        let mut due: Vec<_> = self.cursors.iter_mut().filter(|(_, (turn, _))| is_due(*turn)).collect();
        // The order of a hash table would make the simulator's runs irreproducible.
        due.sort_unstable_by_key(|(id, _)| **id);
        for (id, (turn, cursor)) in due {
            cursor.reports_progress |= reports_progress;
            enqueue(*id, turn);
        }
        if reports_progress {
            self.progress_at = now + PROGRESS_MS;
        }
        if retries {
            self.retry_ms = RETRY_MS_MAX.min(2 * self.retry_ms);
        }
        self.retry_at = u64::MAX;
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        for (_, cursor) in self.cursors.values() {
            self.watches.unregister(&cursor.request.range, cursor.slot);
        }
        self.watches.disconnect(self.number);
    }
}
