//! Finds the replies and messages that proxied connections have missed, in the leader's own log. After a failover many
//! connections ask at once, so one of their threads reads the log for all that wait, a part at a time. It
//! alternates between the query that is furthest behind, which the others join on its way, and the one that is furthest
//! ahead, which must not wait for a long search.

use crate::dispatch::node::NodeContext;
use crate::error::Error;
use crate::forward::outcomes::Fate;
use crate::raft::EntryId;
use crate::replica::control::{Control, EntriesRequest};
use crate::replica::event::send_control;
use crate::runtime::mailbox::bounded;
use crate::service::budgets::memory::Reservation;
use crate::service::pubsub::ChannelMessage;
use crate::service::replies::reply::WriteResult;
use crate::storage::files::origin::{COMMANDS_MAX, OriginValue, RequestId};
use crate::storage::files::record::{self, Kind, Op, Record};
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;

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

/// The fates of a connection's unanswered commands that the log names, by their numbers.
pub(crate) struct FoundReplies {
    pub(crate) fates: BTreeMap<u64, Fate>,
    memory: Reservation,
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

    fn note(&mut self, number: u64, bytes: usize, fate: impl FnOnce() -> Fate) {
        let command = number & COMMANDS_MAX;
        let Ok(found) = &mut self.result else { return };
        if command < self.query.first_command {
            return;
        }
        if found.memory.grow_unless_exhausted(bytes + 2 * size_of::<Fate>()) {
            // Of the attempts of a blocked command, the last one counts.
            found.fates.insert(command, fate());
        } else {
            self.result = Err(SearchError::Unavailable);
        }
    }

    fn learn(&mut self, index: u64, took_effect: bool, number: u64, origin: &[u8]) {
        if self.query.floor.is_none_or(|floor| index <= floor.max(self.position)) {
            return;
        }
        match OriginValue::parse(number, origin).expect("a record is checked before it is staged") {
            OriginValue::Direct if took_effect => {
                self.note(number, 0, || Fate::Applied(WriteResult::Written { version: index, existed: 0 }))
            }
            OriginValue::Direct => {
                self.note(number, 0, || Fate::Applied(WriteResult::Refused { operation: 0, current: 0 }))
            }
            OriginValue::Replies(replies) if took_effect => {
                for reply in replies {
                    let replied = |bytes: &[u8]| Fate::Replied { index, status: reply.status, bytes: bytes.to_vec() };
                    self.note(reply.number, reply.bytes.map_or(0, <[u8]>::len), || {
                        reply.bytes.map_or(Fate::ReplyOmitted, replied)
                    });
                }
            }
            OriginValue::Replies(_) | OriginValue::Fence => {}
        }
    }
}

/// Queries by their sources.
type Queries = BTreeMap<u64, OpenQuery>;

#[derive(Default)]
pub(crate) struct LogSearch {
    state: Mutex<SearchState>,
    changed: Condvar,
}

#[derive(Default)]
struct SearchState {
    waiting: Queries,
    finished: Queries,
    is_running: bool,
    serves_oldest: bool,
}

impl LogSearch {
    pub(crate) fn find(&self, node: &NodeContext, query: Query) -> Result<FoundReplies, SearchError> {
        let result = Ok(FoundReplies { fates: BTreeMap::new(), memory: node.outlet.memory.output.reservation() });
        if query.start() >= query.through {
            return result;
        }
        let source = query.source;
        let mut state = self.state.lock();
        state.waiting.insert(source, OpenQuery { position: query.start(), query, result });
        loop {
            if let Some(own) = state.finished.remove(&source) {
                return own.result;
            }
            if state.is_running {
                self.changed.wait(&mut state);
                continue;
            }
            state.is_running = true;
            state.serves_oldest = !state.serves_oldest;
            let mut queries = std::mem::take(&mut state.waiting);
            let positions = queries.values().map(|open| open.position);
            let after = if state.serves_oldest { positions.min() } else { positions.max() };
            drop(state);
            let finished = search_part(node, after.expect("the own query is open"), &mut queries);
            state = self.state.lock();
            state.waiting.append(&mut queries);
            let has_results = !finished.is_empty();
            state.finished.extend(finished);
            state.is_running = false;
            // Otherwise this thread reads the next part too.
            if has_results {
                self.changed.notify_all();
            }
        }
    }
}

/// Reads the next entries after the index `after`, for the queries that have come so far. Takes the finished queries.
fn search_part(node: &NodeContext, after: u64, queries: &mut Queries) -> Queries {
    let missed_indexes = |OpenQuery { query, position, .. }: &OpenQuery| {
        query.delivered.map(|delivered| (query.connection, delivered.max(*position) + 1..=query.through))
    };
    let missed: BTreeMap<_, _> =
        queries.values().filter(|open| open.position >= after).filter_map(missed_indexes).collect();
    let mut last = EntryId::default();
    let read = read_entries(node, after, |entry, took_effect| {
        last = entry.id;
        let payload = if entry.kind == Kind::Command { entry.payload } else { &[] };
        for op in record::ops(payload).flatten() {
            match op {
                Op::Origin { key, value } => {
                    let id = RequestId::from_key(key);
                    if let Some(open) = queries.get_mut(&id.source)
                        && id.is_proxied()
                        && open.position >= after
                    {
                        open.learn(last.index, took_effect, id.number, value);
                    }
                }
                Op::Message { channel, payload } if took_effect && !missed.is_empty() => {
                    let has_missed = |id| missed.get(&id).is_some_and(|indexes| indexes.contains(&last.index));
                    node.shared.channels.replay(ChannelMessage { channel, payload }, has_missed);
                }
                _ => {}
            }
        }
    });
    if let Err(error) = read {
        for open in queries.values_mut().filter(|open| open.position == after) {
            open.result = Err(error);
        }
    }
    queries.extract_if(.., |_, open| open.advance(after, last)).collect()
}

/// Visits at least one entry after the index `after`.
fn read_entries(node: &NodeContext, after: u64, visit: impl FnMut(&Record<'_>, bool)) -> Result<(), SearchError> {
    let attached = node.attached.get().filter(|_| node.serving() > 0).ok_or(SearchError::Unavailable)?;
    let (answer, pinned) = bounded(1);
    send_control(
        &attached.raft.reads,
        &attached.raft.read_index,
        Control::PinEntries(EntriesRequest { after, answer }),
    );
    let pinned = pinned.recv_timeout(node.shared.limits.request_timeout).map_err(|_| SearchError::Unavailable)?;
    let read = pinned.ok_or(SearchError::Gap)?.read(visit);
    if let Err(error @ Error::Corrupt { .. }) = &read {
        (attached.values.on_damage)(error);
    }
    read.map_err(|_| SearchError::Unavailable)
}
