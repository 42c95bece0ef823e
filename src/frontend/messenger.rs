//! The thread that delivers the pub/sub messages of applied entries, in any role of its node. On the leader, it
//! publishes their keyspace events in the same order. It also closes the subscribers that the log can no longer serve, and sends invalidations.

use crate::connection::client::Host;
use crate::error::Result;
use crate::frontend::invalidator::Invalidator;
use crate::runtime::threads::{StopSignal, StoppableThread};
use crate::service::limits::UNDELIVERED_BYTES_MAX;
use crate::service::pubsub::{EventPublisher, Leadership, MessagePath};
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::storage::index::messages::MessageEntry;
use crate::storage::index::store::Store;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// How often the thread looks at the settings and at the age of the state.
const INTERVAL: Duration = Duration::from_millis(100);
/// Entries are delivered together until they have this many bytes. An UNSUBSCRIBE waits for them.
const TURN_BYTES: usize = 64 << 10;
/// If more entries wait, their keyspace events are dropped.
const WAITING_LISTS_MAX: usize = 100_000;

/// The entries that wait for delivery.
#[derive(Default)]
struct Undelivered {
    /// Those with messages or lists of events.
    entries: VecDeque<MessageEntry>,
    bytes: usize,
    /// How many of them have lists.
    lists: usize,
    applied: u64,
    /// As of this node's last turn as the leader.
    leadership: Leadership,
    /// Whether the messenger wants to hear of every entry that this leader applies.
    has_events: bool,
}

/// The next entries to deliver.
#[derive(Debug)]
struct Turn {
    entries: Vec<MessageEntry>,
    last: u64,
}

impl Undelivered {
    fn push(&mut self, entries: Vec<MessageEntry>, applied: u64) {
        self.bytes += entries.iter().map(MessageEntry::bytes).sum::<usize>();
        self.lists += entries.iter().filter(|entry| entry.has_events).count();
        self.entries.extend(entries);
        self.applied = applied;
    }

    /// Returns whether the messenger must wake up for this progress.
    fn note_leadership(&mut self, now: Leadership) -> bool {
        let known = self.leadership;
        let time = if now.time.leader == 0 && now.term == known.term { known.time } else { now.time };
        self.leadership = Leadership { time, ..now };
        self.has_events && known.applied < now.applied
    }

    /// Drops all lists if too much waits, so that events do not close the subscribers. Returns whether it has.
    fn shed_events(&mut self, bytes_max: usize) -> bool {
        if self.lists == 0 || (self.bytes <= bytes_max && self.lists <= WAITING_LISTS_MAX) {
            return false;
        }
        self.entries.retain_mut(|entry| {
            entry.has_events = false;
            entry.has_messages
        });
        self.bytes = self.entries.iter().map(MessageEntry::bytes).sum();
        self.lists = 0;
        true
    }

    /// Takes the next entries, at most up to the index `end`. If more than `bytes_max` wait, it fails with all of them.
    fn take(&mut self, bytes_max: usize, end: u64) -> std::result::Result<Turn, Turn> {
        if self.bytes > bytes_max {
            self.bytes = 0;
            self.lists = 0;
            return Err(Turn { entries: std::mem::take(&mut self.entries).into(), last: self.applied });
        }
        let left = self.bytes.saturating_sub(TURN_BYTES);
        let mut entries = Vec::new();
        while self.bytes > left
            && let Some(entry) = self.entries.pop_front_if(|entry| entry.index <= end)
        {
            self.bytes -= entry.bytes();
            self.lists -= usize::from(entry.has_events);
            entries.push(entry);
        }
        let before_next = self.entries.front().map_or(self.applied, |next| next.index - 1);
        Ok(Turn { entries, last: before_next.min(end) })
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

    /// For the Raft thread, with the entries that it has applied. `leadership` is `None` unless this node leads.
    pub(crate) fn deliver(&self, mut entries: Vec<MessageEntry>, leadership: Option<Leadership>) {
        let channels = &self.shared.channels;
        entries.retain_mut(|entry| {
            entry.has_messages &= channels.has_subscriptions();
            entry.has_events &= leadership.is_some();
            entry.has_messages || entry.has_events
        });
        let applied = self.store.applied();
        channels.note_applied(applied, entries.iter().rfind(|entry| entry.has_messages));
        let has_entries = !entries.is_empty();
        let mut undelivered = self.undelivered.lock();
        undelivered.push(entries, applied);
        let has_events = leadership.is_some_and(|leadership| undelivered.note_leadership(leadership));
        drop(undelivered);
        if has_entries || has_events || self.shared.caches.is_behind(&self.store) {
            self.thread.wake();
        }
    }
}

fn run(host: &Host, values: &Values, undelivered: &Mutex<Undelivered>, stop: &StopSignal) {
    let shared = &host.node.shared;
    let channels = &shared.channels;
    channels.set_messenger(std::thread::current());
    let mut supervisor = Supervisor::default();
    let mut invalidator = Invalidator::default();
    let mut events = EventPublisher::default();
    let mut supervise_at = Instant::now();
    while !stop.is_set() {
        if Instant::now() >= supervise_at {
            supervisor.check(host, values);
            supervise_at = Instant::now() + INTERVAL;
        }
        let has_changes_left = invalidator.step(host);

        let mut queue = undelivered.lock();
        let applied = queue.applied;
        events.follow(queue.leadership);
        let has_shed_events = queue.shed_events(UNDELIVERED_BYTES_MAX);
        let next = queue.take(UNDELIVERED_BYTES_MAX, if has_shed_events { u64::MAX } else { events.turn_end() });
        drop(queue);
        if has_shed_events || next.is_err() {
            events.skip_through(applied);
        }
        let was_enabled = events.is_enabled();
        events.read_settings(values, shared.defaults_to_redis_events.load(Relaxed));
        if events.is_enabled() != was_enabled {
            undelivered.lock().has_events = events.is_enabled();
        }

        // A new leader may have a root secret that this node lacks.
        let can_check_permissions = || host.node.users.require_login() || host.requires_login() != Some(true);
        let last = match next {
            Ok(Turn { entries, last }) if entries.is_empty() || can_check_permissions() => {
                channels.deliver_logged(&entries, last, &mut events, values);
                last
            }
            Ok(Turn { last, .. }) => {
                channels.skip_logged(last);
                last
            }
            Err(Turn { entries, last }) => {
                log::warn!(
                    target: "client_cut",
                    "closed all subscribers, because their delivery is {} entries behind; spread them over more nodes",
                    entries.len()
                );
                channels.skip_logged(last);
                last
            }
        };
        if last == applied && !has_changes_left {
            std::thread::park_timeout(supervise_at.saturating_duration_since(Instant::now()));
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
