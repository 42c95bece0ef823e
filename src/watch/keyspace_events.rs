//! Keyspace notifications. While `notify-keyspace-events` is set, a thread of the leader publishes the events of each
//! applied entry. The entries of the executor and of evictions [list](crate::storage::files::event_list) their events.
//! The events of other entries are derived from the [history](crate::storage::index::history):
//!
//! | change | events |
//! |---|---|
//! | a string is written | `set`; then `expire`, if it has a TTL |
//! | a key is removed after its expiry time | `expired` |
//! | any other removal | `del` |
//!
//! With `keyspace-event-names types`, all events are derived. There is no `expire` then, and a change of a collection
//! sends the name of its type, on the key's channel only. Commands that commit together send one event for each key.
//!
//! A leader publishes only the entries of its own term, so no event is sent twice. Those that a leader had not sent
//! when it died are lost.

use crate::error::Result;
use crate::runtime::threads::{StopSignal, StoppableThread};
use crate::service::limits::{CHANNEL_BYTES_MAX, UNDELIVERED_BYTES_MAX};
use crate::service::pubsub::ChannelMessage;
use crate::service::pubsub::keyspace::{EventSettings, KEYEVENT, KEYSPACE, channel};
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::storage::files::event_list::{EventClass, KeyEvent, events_in};
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::reserved::{lease_in, split_database};
use crate::storage::files::value_type::ValueType;
use crate::storage::index::history::Change;
use crate::storage::index::messages::MessageEntry;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

/// How often the thread looks at the setting while nothing wakes it. The events since the setting's own entry are late,
/// but not lost.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
const WAITING_LISTS_MAX: usize = 100_000;

/// How far this node has come as the leader of a term.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Leadership {
    pub(crate) term: u64,
    /// The index of the term's first entry.
    pub(crate) first: u64,
    pub(crate) applied: u64,
    /// The time after those entries were applied.
    pub(crate) time: ExpiryTime,
}

/// Passes from the Raft thread to the publisher.
#[derive(Default)]
struct Progress {
    leadership: Leadership,
    /// The entries with lists that the publisher has yet to take, and their size.
    lists: VecDeque<MessageEntry>,
    bytes: usize,
    /// The index up to which lists were dropped, because too many have waited.
    dropped_up_to: u64,
}

#[derive(Default)]
struct Signals {
    progress: Mutex<Progress>,
    is_enabled: AtomicBool,
}

/// The running thread. Dropping it stops it.
pub(crate) struct KeyspaceEvents {
    signals: Arc<Signals>,
    thread: StoppableThread,
}

impl KeyspaceEvents {
    pub(crate) fn start(values: Values, shared: Arc<SharedState>) -> Result<KeyspaceEvents> {
        let signals = Arc::<Signals>::default();
        let publisher_signals = Arc::clone(&signals);
        let thread = StoppableThread::spawn("keyspace-events", move |stop| {
            let publisher = Publisher {
                values,
                shared,
                signals: publisher_signals,
                stop,
                leadership: Leadership::default(),
                position: 0,
                settings: EventSettings::default(),
                lists: VecDeque::new(),
            };
            publisher.run();
        })?;
        Ok(KeyspaceEvents { signals, thread })
    }

    /// For the Raft thread, after it has applied entries as the leader. Wakes the thread only while notifications are
    /// enabled.
    pub(crate) fn advance(&self, now: Leadership, entries: &[MessageEntry]) {
        let mut progress = self.signals.progress.lock();
        let known = progress.leadership;
        let time = if now.time.leader == 0 && now.term == known.term { known.time } else { now.time };
        let has_applied = known.applied < now.applied;
        if progress.bytes > UNDELIVERED_BYTES_MAX || progress.lists.len() > WAITING_LISTS_MAX {
            *progress = Progress { dropped_up_to: known.applied, ..Progress::default() };
        }
        progress.leadership = Leadership { time, ..now };
        for entry in entries.iter().filter(|entry| entry.has_events) {
            progress.bytes += entry.bytes();
            progress.lists.push_back(entry.clone());
        }
        drop(progress);
        if has_applied && self.signals.is_enabled.load(SeqCst) {
            self.thread.wake();
        }
    }
}

struct Publisher {
    values: Values,
    shared: Arc<SharedState>,
    signals: Arc<Signals>,
    stop: StopSignal,
    leadership: Leadership,
    /// The last revision that is done.
    position: u64,
    /// As of `position`.
    settings: EventSettings,
    lists: VecDeque<MessageEntry>,
}

fn warn_of_loss() {
    log::warn!(target: "notifications_lost", "keyspace notifications are lost: keys change too fast");
}

impl Publisher {
    fn run(mut self) {
        while !self.stop.is_set() {
            std::thread::park_timeout(POLL_INTERVAL);
            self.take_progress();
            self.step();
        }
    }

    fn take_progress(&mut self) {
        let mut progress = self.signals.progress.lock();
        self.leadership = progress.leadership;
        let mut taken =
            std::mem::replace(&mut *progress, Progress { leadership: self.leadership, ..Progress::default() });
        drop(progress);
        if taken.dropped_up_to > self.position && self.settings.is_enabled() {
            warn_of_loss();
        }
        self.position = self.position.max(taken.dropped_up_to).max(self.leadership.first.saturating_sub(1));
        self.lists.append(&mut taken.lists);
        self.lists.retain(|entry| entry.index > self.position);
    }

    fn step(&mut self) {
        let applied = self.leadership.applied;
        if self.position >= applied {
            return;
        }
        let settings = EventSettings::read(&self.values, self.shared.defaults_to_redis_events.load(SeqCst));
        // The Raft thread is about to report that entry.
        if settings.version > applied {
            return;
        }
        self.publish_up_to(settings.version);
        self.settings = settings;
        self.signals.is_enabled.store(settings.is_enabled(), SeqCst);
        self.publish_up_to(applied);
    }

    fn publish_up_to(&mut self, last: u64) {
        while let Some(entry) = self.lists.pop_front_if(|entry| entry.index <= last) {
            if self.settings.has_redis_names && !self.stop.is_set() {
                self.visit_changes(entry.index - 1, |change| self.derive(change));
                self.position = entry.index - 1;
                self.publish_list(&entry);
                self.position = entry.index;
            }
        }
        self.visit_changes(last, |change| self.derive(change));
        self.position = self.position.max(last);
    }

    /// Visits the changes after `position`, up to the revision `last`.
    fn visit_changes(&self, last: u64, visit: impl Fn(Change<'_>)) {
        let history = self.values.store.history();
        let mut done = self.position;
        while done < last && self.settings.is_enabled() {
            let read = history.read(done + 1, last, |change| {
                visit(change);
                done = change.revision();
                if self.stop.is_set() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
            });
            if read.is_ok() {
                break;
            }
            warn_of_loss();
            done = done.max(history.oldest() - 1);
        }
    }

    fn publish_list(&self, entry: &MessageEntry) {
        let list = match entry.event_list() {
            Ok(list) => list,
            Err(error) => return (self.values.on_damage)(&error),
        };
        for event in events_in(&list) {
            if event.key.is_empty() {
                self.visit_changes(entry.index, |change| self.publish(KeyEvent { key: change.key(), ..event }, true));
            } else {
                self.publish(event, true);
            }
        }
    }

    fn derive(&self, change: Change<'_>) {
        let event = |class, name| KeyEvent::new(class, name, change.key());
        let Some(after) = change.after() else {
            let has_expired = change.before().is_some_and(|before| self.leadership.time.has_passed(before.life));
            let removal =
                if has_expired { event(EventClass::Expired, "expired") } else { event(EventClass::Generic, "del") };
            return self.publish(removal, true);
        };
        let kind = after.kind();
        let has_redis_names = self.settings.has_redis_names;
        if !kind.is_collection() {
            self.publish(event(EventClass::String, "set"), has_redis_names || kind.value_type != ValueType::EtcdString);
            if has_redis_names && after.life > 0 && lease_in(after.life).is_none() {
                self.publish(event(EventClass::Generic, "expire"), true);
            }
        } else if !has_redis_names {
            self.publish(event(EventClass::of(kind.value_type), kind.value_type.name()), false);
        }
    }

    fn publish(&self, event: KeyEvent<'_>, has_event_channel: bool) {
        let Some((database, key)) = split_database(event.key) else { return };
        if !self.settings.has(event.class) {
            return;
        }
        let send = |channel: Vec<u8>, payload| {
            if channel.len() <= CHANNEL_BYTES_MAX {
                self.shared.channels.publish(self.leadership.term, ChannelMessage { channel: &channel, payload });
            }
        };
        if self.settings.has(b'K') {
            send(channel(KEYSPACE, database, key), event.name);
        }
        if self.settings.has(b'E') && has_event_channel {
            send(channel(KEYEVENT, database, event.name), key);
        }
    }
}
