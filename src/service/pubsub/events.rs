//! Keyspace notifications. While `notify-keyspace-events` is set, the leader's messenger publishes the events of each
//! applied entry, before the entry's messages. The entries of the executor and of evictions
//! [list](crate::storage::files::event_list) their events. The events of other entries are derived from the
//! [history](crate::storage::index::history):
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
//! when it died are *replayed* to the listeners behind a proxy. Other listeners are closed.

use crate::service::limits::CHANNEL_BYTES_MAX;
use crate::service::pubsub::delivery::ChannelMessage;
use crate::service::pubsub::keyspace::{EventSettings, KEYEVENT, KEYSPACE, channel};
use crate::service::pubsub::names::TopicName;
use crate::service::replies::values::Values;
use crate::storage::files::event_list::{EventClass, KeyEvent, events_in};
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::reserved::{lease_in, split_database};
use crate::storage::files::value_type::ValueType;
use crate::storage::index::history::{Change, Compacted, History};
use crate::storage::index::messages::MessageEntry;
use crate::storage::index::store::Store;
use std::ops::ControlFlow;
use std::sync::Arc;

/// The events of at most so many entries are published together. Messages and invalidations wait for them.
const TURN_ENTRIES: u64 = 1_024;
/// A new leader's time may begin so far behind the time by which its predecessor has removed keys.
const CLOCK_LAG_MS: u64 = 10_000;

/// Turns changes and lists into messages.
struct Emitter<'a> {
    settings: EventSettings,
    history: &'a History,
    send: &'a dyn Fn(ChannelMessage<'_>),
}

impl Emitter<'_> {
    fn visit_changes(&self, index: u64, visit: impl Fn(Change<'_>)) -> Result<(), Compacted> {
        self.history.read(index, index, |change| {
            visit(change);
            ControlFlow::Continue(())
        })
    }

    /// Emits the list of the entry `index`. After an error, only the events that name no key are missing.
    fn emit_list(&self, index: u64, list: &[u8]) -> Result<(), Compacted> {
        let mut result = Ok(());
        for event in events_in(list) {
            if event.key.is_empty() {
                let emit = |change: Change<'_>| self.emit(KeyEvent { key: change.key(), ..event }, true);
                result = result.and(self.visit_changes(index, emit));
            } else {
                self.emit(event, true);
            }
        }
        result
    }

    /// `is_expiry` gets the expiry field of a removed key.
    fn derive(&self, change: Change<'_>, is_expiry: impl Fn(u64) -> bool) {
        let event = |class, name| KeyEvent::new(class, name, change.key());
        let Some(after) = change.after() else {
            let has_expired = change.before().is_some_and(|before| is_expiry(before.life));
            let removal =
                if has_expired { event(EventClass::Expired, "expired") } else { event(EventClass::Generic, "del") };
            return self.emit(removal, true);
        };
        let kind = after.kind();
        let has_redis_names = self.settings.has_redis_names;
        if !kind.is_collection() {
            self.emit(event(EventClass::String, "set"), has_redis_names || kind.value_type != ValueType::EtcdString);
            if has_redis_names && after.life > 0 && lease_in(after.life).is_none() {
                self.emit(event(EventClass::Generic, "expire"), true);
            }
        } else if !has_redis_names {
            self.emit(event(EventClass::of(kind.value_type), kind.value_type.name()), false);
        }
    }

    fn emit(&self, event: KeyEvent<'_>, has_event_channel: bool) {
        let Some((database, key)) = split_database(event.key) else { return };
        if !self.settings.has(event.class) {
            return;
        }
        let send = |channel: Vec<u8>, payload| {
            if channel.len() > CHANNEL_BYTES_MAX {
                return;
            }
            (self.send)(ChannelMessage { channel: &channel, payload });
            if database > 0 {
                let of_confined_users = TopicName { space: database, is_shard: false, name: &channel };
                (self.send)(ChannelMessage { channel: &of_confined_users.stored(), payload });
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

/// Sends a message to all subscribers, for the leader of a term.
type Feed<'a> = &'a dyn Fn(u64, ChannelMessage<'_>);

/// Publishes the events of this node's latest term as the leader.
#[derive(Default)]
pub(crate) struct EventPublisher {
    leadership: Leadership,
    /// The last revision that is done.
    position: u64,
    /// As of `position`, and in the applied state.
    settings: EventSettings,
    newest_settings: EventSettings,
}

fn warn_of_loss() {
    log::warn!(target: "notifications_lost", "keyspace notifications are lost: keys change too fast");
}

impl EventPublisher {
    /// Precedes each turn of the messenger.
    pub(crate) fn follow(&mut self, leadership: Leadership) {
        self.leadership = leadership;
        self.position = self.position.max(leadership.first.saturating_sub(1));
    }

    /// Follows [`EventPublisher::follow`], so that no change of the settings up to its entries is missed.
    pub(crate) fn read_settings(&mut self, values: &Values, defaults_to_redis: bool) {
        if self.position < self.leadership.applied {
            self.newest_settings = EventSettings::read(values, defaults_to_redis);
        }
    }

    /// Gives up the events up to `last`, because their lists were dropped.
    pub(crate) fn skip_through(&mut self, last: u64) {
        if last > self.position && self.is_enabled() {
            warn_of_loss();
        }
        self.position = self.position.max(last);
    }

    pub(crate) fn is_enabled(&self) -> bool {
        self.settings.is_enabled() || self.newest_settings.is_enabled()
    }

    /// Whether any entry still to be delivered may have events.
    pub(super) fn has_work(&self) -> bool {
        self.is_enabled() && self.position < self.leadership.applied
    }

    /// Returns the last entry that the next turn may include.
    pub(crate) fn turn_end(&self) -> u64 {
        let end = self.position + TURN_ENTRIES;
        if self.is_enabled() && end < self.leadership.applied { end } else { u64::MAX }
    }

    /// Returns the term in which this node has applied the entry `index` as the leader, or 0.
    pub(super) fn term_at(&self, index: u64) -> u64 {
        if index <= self.leadership.applied { self.leadership.term } else { 0 }
    }

    /// Publishes the events up to the entry `last`. `listed` is that entry, if it has a list.
    pub(super) fn publish(&mut self, last: u64, listed: Option<&MessageEntry>, feed: Feed<'_>, values: &Values) {
        let last = last.min(self.leadership.applied);
        if self.newest_settings.version < last {
            self.derive_through(self.newest_settings.version, feed, values);
            self.settings = self.newest_settings;
        }
        let is_due = |entry: &&MessageEntry| entry.index == last && entry.index > self.position;
        let Some(entry) = listed.filter(is_due).filter(|_| self.settings.has_redis_names) else {
            return self.derive_through(last, feed, values);
        };
        self.derive_through(last - 1, feed, values);
        self.position = last;
        match entry.event_list() {
            Ok(list) => self.with_emitter(feed, values, |emitter| {
                if emitter.emit_list(last, &list).is_err() {
                    warn_of_loss();
                }
            }),
            Err(error) => (values.on_damage)(&error),
        }
    }

    fn with_emitter(&self, feed: Feed<'_>, values: &Values, emit: impl FnOnce(Emitter<'_>)) {
        let send = |message: ChannelMessage<'_>| feed(self.leadership.term, message);
        emit(Emitter { settings: self.settings, history: values.store.history(), send: &send });
    }

    fn derive_through(&mut self, last: u64, feed: Feed<'_>, values: &Values) {
        let mut done = self.position;
        self.position = done.max(last);
        self.with_emitter(feed, values, |emitter| {
            while done < last && self.settings.is_enabled() {
                let read = emitter.history.read(done + 1, last, |change| {
                    emitter.derive(change, |life| self.leadership.time.has_passed(life));
                    done = change.revision();
                    ControlFlow::Continue(())
                });
                if read.is_ok() {
                    break;
                }
                warn_of_loss();
                done = done.max(emitter.history.oldest() - 1);
            }
        });
    }
}

/// Finds the events of earlier entries again. The settings must not have changed since those entries.
#[derive(Clone)]
pub(crate) struct EventReplay {
    pub(crate) settings: EventSettings,
    pub(crate) store: Arc<Store>,
    pub(crate) now: ExpiryTime,
}

impl EventReplay {
    /// Sends the events of the entry `index`, which has taken effect and has this payload.
    pub(crate) fn run(&self, index: u64, payload: &[u8], send: &dyn Fn(ChannelMessage<'_>)) -> Result<(), Compacted> {
        let emitter = Emitter { settings: self.settings, history: self.store.history(), send };
        let ops = || record::ops(payload).flatten();
        let list = ops().find_map(|op| if let Op::Events(list) = op { Some(list) } else { None });
        if let Some(list) = list.filter(|_| self.settings.has_redis_names) {
            return emitter.emit_list(index, list);
        }
        // The TTL of a key that a client has deleted may have passed by now. So only an entry in the form of the leader's
        // own removals counts as an expiry, and an overdue key that a command has removed gets `del`.
        let is_expiry = ops().count() == 1 && matches!(ops().next(), Some(Op::Plain(Operation::End { .. })));
        let latest = ExpiryTime { leader: self.now.leader + CLOCK_LAG_MS, real: self.now.real + CLOCK_LAG_MS };
        emitter.visit_changes(index, |change| emitter.derive(change, |life| is_expiry && latest.has_passed(life)))
    }
}
