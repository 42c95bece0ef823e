//! Finds the replies and messages that proxied connections have missed, in the leader's own log. After a failover many
//! connections ask at once, so one of their threads reads the log for all that wait.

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

    fn is_complete_at(&self, last: EntryId) -> bool {
        last.index.max(self.start()) >= self.through || (self.delivered.is_none() && last.term > self.last_term)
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
    result: Result<FoundReplies, SearchError>,
}

impl OpenQuery {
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
        if self.query.floor.is_none_or(|floor| index <= floor) {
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
}

impl LogSearch {
    pub(crate) fn find(&self, node: &NodeContext, query: Query) -> Result<FoundReplies, SearchError> {
        let result = Ok(FoundReplies { fates: BTreeMap::new(), memory: node.outlet.memory.output.reservation() });
        if query.start() >= query.through {
            return result;
        }
        let source = query.source;
        let mut state = self.state.lock();
        state.waiting.insert(source, OpenQuery { query, result });
        loop {
            if let Some(own) = state.finished.remove(&source) {
                return own.result;
            }
            if state.is_running {
                self.changed.wait(&mut state);
                continue;
            }
            state.is_running = true;
            let queries = std::mem::take(&mut state.waiting);
            drop(state);
            let finished = search(node, queries);
            state = self.state.lock();
            state.finished.extend(finished);
            state.is_running = false;
            self.changed.notify_all();
        }
    }
}

fn search(node: &NodeContext, mut queries: Queries) -> Queries {
    let missed_indexes = |Query { connection, delivered, through, .. }: &Query| {
        delivered.map(|delivered| (*connection, delivered + 1..=*through))
    };
    let mut missed: BTreeMap<_, _> = queries.values().filter_map(|open| missed_indexes(&open.query)).collect();
    let mut finished = Queries::new();
    let mut last = EntryId::default();
    while let Some(start) = queries.values().map(|open| open.query.start()).min() {
        let after = start.max(last.index);
        let read = read_entries(node, after, |entry, took_effect| {
            last = entry.id;
            let payload = if entry.kind == Kind::Command { entry.payload } else { &[] };
            for op in record::ops(payload).flatten() {
                match op {
                    Op::Origin { key, value } => {
                        let id = RequestId::from_key(key);
                        if let Some(open) = queries.get_mut(&id.source).filter(|_| id.is_proxied()) {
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
            for open in queries.values_mut().filter(|open| open.query.start() <= after) {
                open.result = Err(error);
                missed.remove(&open.query.connection);
            }
        }
        finished.extend(queries.extract_if(.., |_, open| open.result.is_err() || open.query.is_complete_at(last)));
    }
    finished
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
