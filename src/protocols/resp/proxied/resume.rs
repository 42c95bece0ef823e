//! The start of an attachment: rebuilds the connection's state, and finds what the connection has missed.
//!
//! **A greeting gives no rights.** Its login is checked like any other, and its other records need the permissions of
//! their commands. Only a user causes a fence or a search, and only the connection's secret leads to its replies.

use crate::connection::attachment::frames::{FrameKind, Greeting};
use crate::connection::attachment::resumption::GAP;
use crate::connection::attachment::{Exit, cover};
use crate::connection::client::ConnectedClient;
use crate::connection::input::ReceiveBuffer;
use crate::connection::protocol::Context;
use crate::connection::proxy_input::ProxyInput;
use crate::dispatch::blocking::Blocking;
use crate::forward::log_search::{Query, SearchError};
use crate::keyspace::args::Args;
use crate::keyspace::command::check_key;
use crate::keyspace::multi::WatchedKey;
use crate::protocols::resp::encode;
use crate::protocols::resp::parse::{ParseProgress, Split, split};
use crate::protocols::resp::proxied::preamble::Preamble;
use crate::protocols::resp::proxied::records::Record;
use crate::protocols::resp::state::RespState;
use crate::protocols::resp::subscribe::new_subscriptions;
use crate::protocols::resp::tracking::{Tracking, TrackingOptions};
use crate::runtime::grants::step::Step;
use crate::service::limits::{CHANNEL_BYTES_MAX, WATCHED_BYTES_MAX, WATCHED_KEYS_MAX, timeout_ms};
use crate::service::pubsub::keyspace::EventSettings;
use crate::service::pubsub::{EventReplay, Leader, StreamPosition, Subscriptions};
use crate::service::replies::values::Values;
use crate::service::scripts::script_cache::Script;
use crate::service::session::SharedState;
use crate::service::users::caller::LoginPath;
use crate::storage::files::record::MAX_VALUE;
use apexkv_client::user::Need;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

pub(super) const DENIED: Exit = Exit::End("the connection has lost its login, or the right to a subscription");
const TIED_TO_NODE: Exit =
    Exit::End("no other node can continue MONITOR, tracking with REDIRECT, or an XREAD of so many streams");
const UNLOGGED_MESSAGES: Exit = Exit::End("messages may be lost, because pubsub-replication no bypasses the log");
const UNKNOWN_EVENTS: Exit =
    Exit::End("keyspace events may be lost, because their settings have just changed, or the last leader was of 0.5.0");

/// A preamble may name so many subscriptions that the client has ended, and may no longer have.
const DENIED_NAMES_MAX: usize = 64;

pub(super) struct Resumed {
    pub(super) preamble: Preamble,
    /// A PUBLISH within so many bytes of the input may have run without an entry.
    pub(super) doubtful_bytes: usize,
}

pub(super) fn is_user(client: &ConnectedClient) -> bool {
    client.session.caller.permissions().include(Need::User) && !client.node().users.is_wrongly_open()
}

pub(super) fn run(
    state: &mut RespState,
    client: &mut ConnectedClient,
    frames: &mut ProxyInput<'_>,
    input: &mut ReceiveBuffer,
    greeting: &Greeting,
) -> Result<Resumed, Exit> {
    let node = Arc::clone(&client.host.node);
    let values = &node.attached.get().ok_or(Exit::Detach)?.values;
    let cursor = client.attached().0.cursor.clone();
    if cursor.is_tied_to_node {
        return Err(TIED_TO_NODE);
    }
    client.attached().0.check_position(values.store.applied())?;
    let start = StreamPosition { path: node.message_path(), index: cursor.delivered };
    let restorer = Restorer {
        state,
        client,
        values,
        start,
        preamble: Preamble::default(),
        watched_bytes: 0,
        denied: BTreeSet::new(),
    };
    let preamble = restorer.run(frames, input, greeting.preamble_bytes as usize)?;
    if cursor.is_user && !is_user(client) {
        return Err(DENIED);
    }
    if client.attached().0.needs_fence(greeting) {
        commit_fence(client, greeting.term)?;
    }

    let subscriptions = state.subscriptions.as_ref().filter(|_| state.is_subscribed());
    let through = match subscriptions {
        Some(subscriptions) => join_delivery(client, subscriptions, values)?,
        None => {
            // The preamble may have subscribed and unsubscribed.
            let drop_held = || client.session.replies.with(|slots| slots.messages.drop_held());
            node.shared.channels.between_deliveries(None, drop_held);
            values.store.applied()
        }
    };
    let may_get_events = subscriptions.is_some_and(Subscriptions::uses_feed);
    let events = if may_get_events { event_replay(&node.shared, values, &preamble, cursor.delivered)? } else { None };
    let path = node.message_path();
    let (attachment, pipeline) = client.attached();
    if attachment.floor.is_some_and(|floor| path.is_logged && path.has_switched_after(floor)) {
        return Err(UNLOGGED_MESSAGES);
    }
    let query = Query { events, ..attachment.query(greeting, pipeline.replies.id(), through) };
    match state.node.log_search.find(&node, query) {
        Ok(found) => attachment.note_found(found),
        Err(SearchError::Gap) if attachment.framing.is_current() => return Err(GAP),
        Err(_) => return Err(Exit::Detach),
    }
    if let Some(tracking) = &state.tracking {
        // Only the earlier attachments have known the cached keys.
        tracking.flush_unknown();
    }
    Ok(Resumed { preamble, doubtful_bytes: if path.is_logged { 0 } else { greeting.resent_bytes as usize } })
}

/// Returns how to find the events after the index `delivered`, or `None` if there are none.
fn event_replay(
    shared: &SharedState,
    values: &Values,
    preamble: &Preamble,
    delivered: u64,
) -> Result<Option<EventReplay>, Exit> {
    let settings = EventSettings::read(values, shared.defaults_to_redis_events.load(Relaxed));
    if settings.version > delivered || (settings.is_enabled() && !preamble.covers_events) {
        return Err(UNKNOWN_EVENTS);
    }
    let now = shared.time.sample().expiry_time(0);
    Ok(settings.is_enabled().then(|| EventReplay { settings, store: Arc::clone(&values.store), now }))
}

/// Afterwards, this node has applied every entry that will ever hold a request of an earlier attachment.
fn commit_fence(client: &mut ConnectedClient, term: u64) -> Result<(), Exit> {
    let node = Arc::clone(&client.host.node);
    let principal = client.session.caller.principal();
    let (attachment, pipeline) = client.attached();
    pipeline.begin(None);
    let request = Blocking::begin(pipeline, &node, &principal, timeout_ms(node.shared.limits.request_timeout));
    request.and_then(|mut request| request.commit_fence(attachment.first_id, term)).map_err(|_| Exit::Detach)
}

/// Returns the index after which the subscriber gets its messages from the live delivery.
fn join_delivery(client: &mut ConnectedClient, subscriptions: &Subscriptions, values: &Values) -> Result<u64, Exit> {
    let (attachment, pipeline) = client.attached();
    let channels = &pipeline.node.shared.channels;
    channels.refresh(values);
    if subscriptions.uses_feed() && !subscriptions.confirm(channels.sync(), Leader::this_node(attachment.framing.term))
    {
        return Err(Exit::Detach);
    }
    attachment.may_get_events = subscriptions.uses_feed();
    let drop_held = || pipeline.replies.with(|slots| slots.messages.drop_held());
    let index = attachment.cut_messages(pipeline, values.store.applied(), drop_held)?;
    let path = pipeline.node.message_path();
    if !path.is_logged || path.has_switched_after(attachment.cursor.delivered) {
        return Err(UNLOGGED_MESSAGES);
    }
    attachment.subscribed_at = Some(index);
    Ok(index)
}

/// Applies the records of a preamble as they arrive.
struct Restorer<'a> {
    state: &'a mut RespState,
    client: &'a ConnectedClient,
    values: &'a Values,
    /// Where the subscriptions begin.
    start: StreamPosition,
    preamble: Preamble,
    watched_bytes: usize,
    /// The subscriptions without permission, with their kinds. A later record must end each.
    denied: BTreeSet<(u8, Box<[u8]>)>,
}

impl Restorer<'_> {
    fn run(mut self, frames: &mut ProxyInput<'_>, input: &mut ReceiveBuffer, bytes: usize) -> Result<Preamble, Exit> {
        let mut progress = ParseProgress::default();
        let mut missing = bytes;
        let mut is_first = true;
        while missing > 0 || !input.bytes().is_empty() {
            let next = match split(input.bytes(), &mut progress, MAX_VALUE) {
                Split::Args(args, length) => {
                    self.apply(&args, is_first)?;
                    Ok(length)
                }
                Split::Incomplete(record_bytes) if missing > 0 => Err(record_bytes),
                _ => return Err(Exit::MALFORMED),
            };
            match next {
                Ok(length) => {
                    input.consume(length);
                    is_first = false;
                }
                Err(record_bytes) => {
                    let (FrameKind::Preamble, length) = frames.next_header(self.client, input)? else {
                        return Err(Exit::MALFORMED);
                    };
                    missing = missing.checked_sub(length).ok_or(Exit::MALFORMED)?;
                    frames.read_payload(self.client, length, input, record_bytes)?;
                }
            }
        }
        if !self.denied.is_empty() {
            return Err(DENIED);
        }
        frames.note_progress();
        self.state.publish();
        self.preamble.note_restored(bytes, self.state, self.client);
        Ok(self.preamble)
    }

    fn apply(&mut self, args: &Args<'_>, is_first: bool) -> Result<(), Exit> {
        let _step = Step::begin();
        cover(self.client.node(), 2 * args.working_memory())?;
        let state = &mut *self.state;
        let caller = &self.client.session.caller;
        match Record::parse(args).ok_or(Exit::MALFORMED)? {
            Record::Login { .. } if !is_first => return Err(Exit::MALFORMED),
            Record::Login { name, secret } => {
                let candidate = caller.candidate(name, secret).map_err(Exit::End)?;
                let is_accepted = caller.try_log_in(&candidate);
                if !is_accepted {
                    candidate.report_failed_login(LoginPath::Preamble);
                    return Err(DENIED);
                }
            }
            Record::Labels(labels) => {
                [state.name, state.library_name, state.library_version] = labels;
                state.remote.is_redis_py = state.library_name.starts_with("redis-py");
            }
            Record::Modes(modes) => {
                let before = std::mem::replace(&mut state.version, modes.version.into());
                if let Some(subscriptions) = &state.subscriptions
                    && before != state.version
                {
                    subscriptions.reformat(encode::format(state.version));
                }
                state.database = modes.database;
                state.reply_mode = modes.replies;
                if let Some(tracking) = &mut state.tracking {
                    tracking.has_exception = modes.has_caching_exception;
                }
            }
            Record::NoTracking => state.tracking = None,
            Record::Unwatch => {
                state.unwatch();
                self.watched_bytes = 0;
            }
            Record::Unsubscribe(kind, name) => {
                self.denied.remove(&(kind as u8, name.into()));
                if let Some(subscriptions) = &mut state.subscriptions {
                    subscriptions.remove(kind, name);
                }
            }
            _ if !is_user(self.client) => return Err(DENIED),
            Record::Tracking(_) => {
                let options = TrackingOptions::parse(args).map_err(|_| Exit::MALFORMED)?;
                let own = Arc::clone(&state.registration.as_ref().ok_or(Exit::Detach)?.record);
                state.tracking = None;
                Tracking::enable(&mut state.tracking, options, own, None, &Context::of(self.client))
                    .map_err(|_| Exit::Detach)?;
            }
            Record::Subscribe(kind, name) if !kind.is_permitted(name, &caller.access()) => {
                if name.len() > CHANNEL_BYTES_MAX || self.denied.len() == DENIED_NAMES_MAX {
                    return Err(DENIED);
                }
                self.denied.insert((kind as u8, name.into()));
            }
            Record::Subscribe(kind, name) => {
                let subscriptions = state.subscriptions.get_or_insert_with(|| new_subscriptions(self.client, None));
                subscriptions
                    .add(kind, &[name.into()], encode::format(state.version), self.start)
                    .map_err(|_| Exit::Detach)?;
            }
            Record::CoversEvents => self.preamble.covers_events = true,
            Record::Watch { database, key, since } => self.watch(database, key, since)?,
            Record::Script(text) => {
                let script = Arc::new(Script::new(text));
                self.client.node().shared.scripts.add(&script);
                self.preamble.note_script(&script);
            }
        }
        Ok(())
    }

    fn watch(&mut self, database: u8, key: &[u8], since: Option<u64>) -> Result<(), Exit> {
        let node = self.client.node();
        let transaction = &mut self.state.transaction;
        self.watched_bytes += key.len();
        if transaction.watched.len() >= WATCHED_KEYS_MAX || self.watched_bytes > WATCHED_BYTES_MAX {
            return Err(Exit::MALFORMED);
        }
        let memory = transaction.watched_memory.get_or_insert_with(|| node.outlet.memory.session.reservation());
        if !memory.try_grow(key.len() + 2 * size_of::<WatchedKey>()) {
            return Err(Exit::Detach);
        }
        let may_watch = check_key(key, &node.shared.limits).is_ok()
            && self.client.session.caller.access().in_database(database).include(Need::Read(key));
        // As after a refused WATCH, the next EXEC does nothing.
        let since = since.filter(|index| may_watch && *index <= self.values.store.applied());
        transaction.watched.push(WatchedKey {
            database,
            key: if may_watch { key.into() } else { Box::default() },
            since,
        });
        Ok(())
    }
}
