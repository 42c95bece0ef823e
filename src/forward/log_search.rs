//! Finds the replies, messages and keyspace events that proxied connections have missed, in the leader's own log. After a failover many
//! connections ask at once, so one of their threads reads the log for all that wait, a part at a time. It
//! alternates between the query that is furthest behind, which the others join on its way, and the one that is furthest
//! ahead, which must not wait for a long search.

use crate::dispatch::node::NodeContext;
use crate::error::{self, Error};
use crate::forward::outcomes::Fate;
use crate::raft::EntryId;
use crate::replica::control::{Control, EntriesRequest};
use crate::replica::event::send_control;
use crate::runtime::grants::{audit, buffers};
use crate::runtime::mailbox::bounded;
use crate::service::budgets::memory::{Reservation, Share};
use crate::service::pubsub::{ChannelMessage, EventReplay};
use crate::service::replies::reply::WriteResult;
use crate::service::session::SharedState;
use crate::storage::compaction::applied_entries::{AppliedEntry, PinnedBytes};
use crate::storage::files::origin::{COMMANDS_MAX, OriginValue, RequestId};
use crate::storage::files::record::{self, Kind, Op};
use parking_lot::{Condvar, Mutex};
use std::collections::{BTreeMap, BTreeSet};

/// Each connection may recover so much, whatever the others hold.
const SPARED_BYTES: usize = 16 << 10;
/// A longer reply stays in the log until its turn.
const COPIED_BYTES_MAX: usize = 64;

/// What one connection asks. Each connection has one query at a time.
pub(crate) struct Query {
    pub(crate) source: u64,
    /// The number of the first command without a reply.
    pub(crate) first_command: u64,
    /// Replies are sought after this index, up to the end of `last_term`.
    pub(crate) floor: Option<u64>,
    pub(crate) last_term: u64,
    /// The id of the connection's reply queue. For a subscriber, that queue gets the messages after `delivered`.
    pub(crate) connection: u64,
    pub(crate) delivered: Option<u64>,
    /// Set if that queue gets keyspace events too.
    pub(crate) events: Option<EventReplay>,
    /// The applied index at which the search ends.
    pub(crate) through: u64,
}

impl Query {
    /// Returns the index after which the search begins.
    fn start(&self) -> u64 {
        self.floor.into_iter().chain(self.delivered).min().unwrap_or(self.through)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SearchError {
    /// The entries have left the log, or this node no longer knows their effects.
    Gap,
    /// A later search may succeed.
    Unavailable,
}

/// What the log says about one command.
pub(crate) enum LoggedFate {
    Copied(Fate),
    Pinned { index: u64, status: u8, reply: PinnedBytes },
}

impl LoggedFate {
    /// Returns the status of a recorded reply.
    pub(crate) fn status(&self) -> Option<u8> {
        match self {
            LoggedFate::Copied(Fate::Replied { status, .. }) | LoggedFate::Pinned { status, .. } => Some(*status),
            LoggedFate::Copied(_) => None,
        }
    }

    /// Returns how many bytes [`LoggedFate::load`] reads.
    pub(crate) fn pinned_bytes(&self) -> usize {
        if let LoggedFate::Pinned { reply, .. } = self { reply.length } else { 0 }
    }

    pub(crate) fn load(self) -> error::Result<Fate> {
        match self {
            LoggedFate::Copied(fate) => Ok(fate),
            LoggedFate::Pinned { index, status, reply } => Ok(Fate::Replied { index, status, bytes: reply.read()? }),
        }
    }
}

/// The fates of a connection's unanswered commands that the log names, by their numbers.
pub(crate) struct FoundReplies {
    pub(crate) fates: BTreeMap<u64, LoggedFate>,
    memory: Reservation,
}

impl FoundReplies {
    fn reserve(&mut self, bytes: usize) -> bool {
        let total = self.memory.bytes() + bytes;
        if total > SPARED_BYTES {
            return self.memory.grow_unless_exhausted(bytes);
        }
        audit::extend(bytes);
        self.memory.resize(total);
        true
    }
}

struct OpenQuery {
    query: Query,
    /// The index through which the log has been searched.
    position: u64,
    result: Result<FoundReplies, SearchError>,
}

impl OpenQuery {
    /// Notes that the entries after `after` have been read, up to `last`. Returns whether the query has its result.
    fn advance(&mut self, after: u64, last: EntryId) -> bool {
        if (after..last.index).contains(&self.position) {
            let is_past_replies = self.query.delivered.is_none() && last.term > self.query.last_term;
            self.position = if is_past_replies { self.query.through } else { last.index };
        }
        self.result.is_err() || self.position >= self.query.through
    }

    fn note(&mut self, number: u64, fate: impl FnOnce() -> LoggedFate) {
        let command = number & COMMANDS_MAX;
        let Ok(found) = &mut self.result else { return };
        if command < self.query.first_command {
            return;
        }
        if found.reserve(COPIED_BYTES_MAX + 2 * size_of::<LoggedFate>()) {
            // Of the attempts of a blocked command, the last one counts.
            found.fates.insert(command, fate());
        } else {
            self.result = Err(SearchError::Unavailable);
        }
    }

    fn learn(&mut self, entry: &AppliedEntry<'_>, number: u64, origin: &[u8]) {
        let index = entry.record.id.index;
        let took_effect = entry.took_effect;
        if self.query.floor.is_none_or(|floor| index <= floor.max(self.position)) {
            return;
        }
        let applied = |result| move || LoggedFate::Copied(Fate::Applied(result));
        match OriginValue::parse(number, origin).expect("a record is checked before it is staged") {
            OriginValue::Direct if took_effect => {
                self.note(number, applied(WriteResult::Written { version: index, existed: 0 }))
            }
            OriginValue::Direct => self.note(number, applied(WriteResult::Refused { operation: 0, current: 0 })),
            OriginValue::Replies(replies) if took_effect => {
                for reply in replies {
                    let status = reply.status;
                    self.note(reply.number, || match reply.bytes {
                        None => LoggedFate::Copied(Fate::ReplyOmitted),
                        Some(bytes) if bytes.len() > COPIED_BYTES_MAX => {
                            LoggedFate::Pinned { index, status, reply: entry.pin(bytes) }
                        }
                        Some(bytes) => LoggedFate::Copied(Fate::Replied { index, status, bytes: bytes.to_vec() }),
                    });
                }
            }
            OriginValue::Replies(_) | OriginValue::Fence => {}
        }
    }
}

/// The queries of a node, by their sources. They use no threads, so the simulator runs them too.
#[derive(Default)]
pub(crate) struct Queries {
    waiting: BTreeMap<u64, OpenQuery>,
    finished: BTreeMap<u64, OpenQuery>,
    serves_oldest: bool,
}

/// The queries that wait while the entries after the index `after` are read.
pub(crate) struct SearchPart {
    pub(crate) after: u64,
    queries: BTreeMap<u64, OpenQuery>,
    last: EntryId,
}

impl Queries {
    pub(crate) fn add(&mut self, query: Query, memory: &Share) {
        let result = Ok(FoundReplies { fates: BTreeMap::new(), memory: memory.reservation() });
        let queries = if query.start() < query.through { &mut self.waiting } else { &mut self.finished };
        queries.insert(query.source, OpenQuery { position: query.start(), query, result });
    }

    pub(crate) fn take_result(&mut self, source: u64) -> Option<Result<FoundReplies, SearchError>> {
        self.finished.remove(&source).map(|own| own.result)
    }

    /// Returns `None` if no query waits.
    pub(crate) fn begin_part(&mut self) -> Option<SearchPart> {
        let positions = self.waiting.values().map(|open| open.position);
        let after = if self.serves_oldest { positions.min() } else { positions.max() }?;
        self.serves_oldest = !self.serves_oldest;
        Some(SearchPart { after, queries: std::mem::take(&mut self.waiting), last: EntryId::default() })
    }

    /// Returns whether any query has got its result.
    pub(crate) fn end_part(&mut self, SearchPart { after, mut queries, last }: SearchPart) -> bool {
        let before = self.finished.len();
        self.finished.extend(queries.extract_if(.., |_, open| open.advance(after, last)));
        self.waiting.append(&mut queries);
        self.finished.len() > before
    }
}

#[derive(Default)]
pub(crate) struct LogSearch {
    state: Mutex<SearchState>,
    changed: Condvar,
}

#[derive(Default)]
struct SearchState {
    queries: Queries,
    is_running: bool,
}

impl LogSearch {
    pub(crate) fn find(&self, node: &NodeContext, query: Query) -> Result<FoundReplies, SearchError> {
        let source = query.source;
        let mut state = self.state.lock();
        state.queries.add(query, &node.outlet.memory.recovered);
        loop {
            if let Some(result) = state.queries.take_result(source) {
                return result;
            }
            if state.is_running {
                self.changed.wait(&mut state);
                continue;
            }
            state.is_running = true;
            let mut part = state.queries.begin_part().expect("the own query is open");
            drop(state);
            let after = part.after;
            part.search(&node.shared, |visit| read_entries(node, after, visit));
            state = self.state.lock();
            let has_results = state.queries.end_part(part);
            state.is_running = false;
            // Otherwise this thread reads the next part too.
            if has_results {
                self.changed.notify_all();
            }
        }
    }
}

type Visit<'a> = &'a mut dyn FnMut(&AppliedEntry<'_>);

impl SearchPart {
    /// Searches the entries that `read` visits, for the queries that have come so far.
    pub(crate) fn search(&mut self, shared: &SharedState, read: impl FnOnce(Visit<'_>) -> Result<(), SearchError>) {
        let SearchPart { after, ref mut queries, ref mut last } = *self;
        let missed_indexes = |OpenQuery { query, position, .. }: &OpenQuery| {
            query.delivered.map(|delivered| (query.connection, delivered.max(*position) + 1..=query.through))
        };
        let missed: BTreeMap<_, _> =
            queries.values().filter(|open| open.position >= after).filter_map(missed_indexes).collect();
        let events_of = |OpenQuery { query, .. }: &OpenQuery| Some((query.connection, query.events.clone()?));
        let listeners: Vec<_> = queries.values().filter_map(events_of).collect();
        let mut lacking_events = BTreeSet::new();
        let read = read(&mut |entry| {
            *last = entry.record.id;
            let took_effect = entry.took_effect;
            let payload = if entry.record.kind == Kind::Command { entry.record.payload } else { &[] };
            let has_missed = |id| missed.get(&id).is_some_and(|indexes| indexes.contains(&last.index));
            let replay = |message: ChannelMessage<'_>| shared.channels.replay(message, has_missed);
            // All listeners that have missed one entry have the same settings.
            if took_effect
                && let Some((_, events)) = listeners.iter().find(|(id, _)| has_missed(*id))
                && events.run(last.index, payload, &replay).is_err()
            {
                lacking_events.extend(listeners.iter().map(|(id, _)| *id).filter(|id| has_missed(*id)));
            }
            for op in record::ops(payload).flatten() {
                match op {
                    Op::Origin { key, value } => {
                        let id = RequestId::from_key(key);
                        if let Some(open) = queries.get_mut(&id.source)
                            && id.is_proxied()
                            && open.position >= after
                        {
                            open.learn(entry, id.number, value);
                        }
                    }
                    Op::Message { channel, payload } if took_effect && !missed.is_empty() => {
                        replay(ChannelMessage { channel, payload });
                    }
                    _ => {}
                }
            }
        });
        for open in queries.values_mut().filter(|open| lacking_events.contains(&open.query.connection)) {
            open.result = Err(SearchError::Gap);
        }
        if let Err(error) = read {
            for open in queries.values_mut().filter(|open| open.position == after) {
                open.result = Err(error);
            }
        }
    }
}

/// Visits at least one entry after the index `after`.
fn read_entries(node: &NodeContext, after: u64, visit: Visit<'_>) -> Result<(), SearchError> {
    let attached = node.attached.get().filter(|_| node.serving() > 0).ok_or(SearchError::Unavailable)?;
    let (answer, pinned) = bounded(1);
    send_control(
        &attached.raft.reads,
        &attached.raft.read_index,
        Control::PinEntries(EntriesRequest { after, answer }),
    );
    let pinned = pinned.recv_timeout(node.shared.limits.request_timeout).map_err(|_| SearchError::Unavailable)?;
    // One thread of a node searches at a time, so only a large buffer takes a grant.
    audit::extend(buffers::SMALL_BYTES);
    let read = pinned.ok_or(SearchError::Gap)?.read(visit);
    if let Err(error @ Error::Corrupt { .. }) = &read {
        (attached.values.on_damage)(error);
    }
    read.map_err(|_| SearchError::Unavailable)
}
