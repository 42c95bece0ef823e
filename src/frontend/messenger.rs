//! The thread that delivers the pub/sub messages of applied entries, in any role of its node. It also closes the
//! subscribers that the log can no longer serve, and sends invalidations.

use crate::connection::client::Host;
use crate::error::Result;
use crate::frontend::invalidator::Invalidator;
use crate::runtime::threads::{StopSignal, StoppableThread};
use crate::service::limits::UNDELIVERED_BYTES_MAX;
use crate::service::pubsub::MessagePath;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::storage::index::messages::MessageEntry;
use crate::storage::index::store::Store;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often the thread looks at the settings and at the age of the state.
const INTERVAL: Duration = Duration::from_millis(100);
/// Entries are delivered together until they have this many bytes. An UNSUBSCRIBE waits for them.
const TURN_BYTES: usize = 64 << 10;

/// The entries that wait for delivery.
#[derive(Default)]
struct Undelivered {
    entries: VecDeque<MessageEntry>,
    bytes: usize,
}

impl Undelivered {
    fn push(&mut self, entries: Vec<MessageEntry>) {
        self.bytes += entries.iter().map(MessageEntry::bytes).sum::<usize>();
        self.entries.extend(entries);
    }

    /// Takes the next entries. If more than `bytes_max` wait, it fails with all of them.
    fn take(&mut self, bytes_max: usize) -> std::result::Result<Vec<MessageEntry>, VecDeque<MessageEntry>> {
        if self.bytes > bytes_max {
            self.bytes = 0;
            return Err(std::mem::take(&mut self.entries));
        }
        let left = self.bytes.saturating_sub(TURN_BYTES);
        let mut taken = Vec::new();
        while self.bytes > left
            && let Some(entry) = self.entries.pop_front()
        {
            self.bytes -= entry.bytes();
            taken.push(entry);
        }
        Ok(taken)
    }
}

/// The running thread. Dropping it stops it.
pub(crate) struct Messenger {
    shared: Arc<SharedState>,
    store: Arc<Store>,
    undelivered: Arc<Mutex<Undelivered>>,
    thread: StoppableThread,
}

impl Messenger {
    pub(super) fn start(host: Arc<Host>, values: Values) -> Result<Messenger> {
        let shared = Arc::clone(&host.node.shared);
        let store = Arc::clone(&values.store);
        let undelivered = Arc::<Mutex<Undelivered>>::default();
        let queue = Arc::clone(&undelivered);
        let thread = StoppableThread::spawn("messenger", move |stop| run(&host, &values, &queue, &stop))?;
        Ok(Messenger { shared, store, undelivered, thread })
    }

    /// For the Raft thread, with the entries that it has applied.
    pub(crate) fn deliver(&self, mut entries: Vec<MessageEntry>) {
        entries.retain(|entry| entry.has_messages);
        let must_deliver = !entries.is_empty() && self.shared.channels.has_subscriptions();
        self.shared.channels.note_applied(self.store.applied(), entries.last().filter(|_| must_deliver));
        if must_deliver {
            self.undelivered.lock().push(entries);
        } else if !self.shared.caches.is_behind(&self.store) {
            return;
        }
        self.thread.wake();
    }
}

fn run(host: &Host, values: &Values, undelivered: &Mutex<Undelivered>, stop: &StopSignal) {
    let channels = &host.node.shared.channels;
    let mut supervisor = Supervisor::default();
    let mut invalidator = Invalidator::default();
    let mut supervise_at = Instant::now();
    while !stop.is_set() {
        if Instant::now() >= supervise_at {
            supervisor.check(host, values);
            supervise_at = Instant::now() + INTERVAL;
        }
        let has_changes_left = invalidator.step(host);
        // A new leader may have a root secret that this node lacks.
        let can_check_permissions = || host.node.users.require_login() || host.requires_login() != Some(true);
        let next = undelivered.lock().take(UNDELIVERED_BYTES_MAX);
        match next {
            Ok(entries) if entries.is_empty() && has_changes_left => {}
            Ok(entries) if entries.is_empty() => {
                std::thread::park_timeout(supervise_at.saturating_duration_since(Instant::now()));
            }
            Ok(entries) if can_check_permissions() => channels.deliver_logged(&entries, values),
            Ok(entries) => channels.skip_logged(entries.last()),
            Err(dropped) => {
                log::warn!(
                    target: "client_cut",
                    "closed all subscribers, because their delivery is {} entries behind; spread them over more nodes",
                    dropped.len()
                );
                channels.skip_logged(dropped.back());
            }
        }
    }
}

/// Closes subscribers after a switch of the path, and when this node gets no entries.
#[derive(Default)]
struct Supervisor {
    path: MessagePath,
    /// For how long the state has been too old. It is a sum of intervals, so a node that was paused can catch up first.
    stale_for: Duration,
}

impl Supervisor {
    fn check(&mut self, host: &Host, values: &Values) {
        let shared = &host.node.shared;
        if !shared.channels.has_subscriptions() {
            self.stale_for = Duration::ZERO;
            return;
        }
        shared.channels.refresh(values);
        let path = host.node.message_path();
        if path != self.path {
            self.path = path;
            shared.channels.close_if(|start| start.path < path);
        }
        let age = values.time.age().map_or(Duration::MAX, Duration::from_millis);
        let turns_clients_away = shared.standing.is_withdrawn() && shared.limits.is_redis_timeout_default;
        let is_stale = turns_clients_away || age > shared.limits.longer_timeout();
        self.stale_for = if is_stale { self.stale_for + INTERVAL } else { Duration::ZERO };
        if self.stale_for > shared.election_time() {
            shared.channels.close_if(|start| start.path.is_logged);
        }
    }
}

#[cfg(test)]
mod tests;
