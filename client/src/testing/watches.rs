//! The history and the watches of the in-memory node. As on a real node, a watch is a position in the history, and has
//! no queue.

use super::memory::{Change, MemoryStore, RESERVED};
use super::reply::{Reply, random};
use crate::protocol::coordination::{
    STATE_FIRST, STATE_LAST, WATCH_CANCEL, WATCH_ENDED, WATCH_EVENTS, WATCH_EXACT, WATCH_KEYS_ONLY,
};
use crate::protocol::coordination::{WATCH_STATE, WATCH_STATE_ONLY, WATCH_WITH_STATE};
use crate::protocol::{Status, encode_response};
use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

/// The history keeps about this many bytes of keys and values.
const HISTORY_BYTES: usize = 64 << 20;
/// A response ends with the item, or the revision, that reaches one of these limits.
const RESPONSE_BYTES: usize = 1 << 20;
const RESPONSE_ITEMS: u32 = 1_000;
const WATCHES_PER_CONNECTION: usize = 1_000;
/// The interval between the responses of a quiet watch, and how long a watch waits for a future revision.
const PATIENCE: Duration = Duration::from_secs(5);

/// The number of a connection, and a request id.
pub(super) type WatchId = (u64, u64);

#[derive(Debug)]
struct Watch {
    key: Vec<u8>,
    flags: u8,
    /// The client has everything up to this revision.
    seen: u64,
    needs_state: bool,
    /// Whether there is something to send.
    is_pending: bool,
    /// When it gets a response even if there is nothing to send.
    due: Instant,
}

impl Watch {
    fn covers(&self, key: &[u8]) -> bool {
        if self.flags & WATCH_EXACT == 0 { key.starts_with(&self.key) } else { key == self.key }
    }

    fn next_response(&self, revision: u64, now: Instant) -> Instant {
        if self.is_pending && self.seen <= revision { now } else { self.due }
    }
}

/// The encoded items of one response.
#[derive(Default)]
struct Items {
    count: u32,
    bytes: Vec<u8>,
}

impl Items {
    fn push(&mut self, watch: &Watch, key: &[u8], version: u64, value: Option<&[u8]>) {
        let sent = if watch.flags & WATCH_KEYS_ONLY == 0 { value.unwrap_or_default() } else { &[] };
        self.count += 1;
        self.bytes.push(u8::from(value.is_none()));
        self.bytes.extend([key.len() as u32, sent.len() as u32].map(u32::to_le_bytes).as_flattened());
        self.bytes.extend([version, version].map(u64::to_le_bytes).as_flattened());
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(sent);
    }

    fn is_full(&self) -> bool {
        self.count >= RESPONSE_ITEMS || self.bytes.len() >= RESPONSE_BYTES
    }
}

/// The recent changes, and the watches of all connections.
#[derive(Debug)]
pub(super) struct Watches {
    cluster: u128,
    history: VecDeque<Change>,
    history_bytes: usize,
    /// The history has all changes after this revision.
    compacted: u64,
    watches: BTreeMap<WatchId, Watch>,
}

fn of_connection(connection: u64) -> RangeInclusive<WatchId> {
    (connection, 0)..=(connection, u64::MAX)
}

fn size(change: &Change) -> usize {
    size_of::<Change>() + change.key.len() + change.value.as_ref().map_or(0, Vec::len)
}

impl Watches {
    pub(super) fn new() -> Watches {
        let cluster = u128::from(random()) << 64 | u128::from(random()) | 1;
        Watches { cluster, history: VecDeque::new(), history_bytes: 0, compacted: 0, watches: BTreeMap::new() }
    }

    /// Moves the store's changes into the history, and marks the watches that they concern.
    pub(super) fn publish(&mut self, store: &mut MemoryStore) {
        let changes = store.take_changes();
        for watch in self.watches.values_mut().filter(|watch| !watch.is_pending) {
            let first = changes.iter().find(|change| watch.covers(&change.key));
            watch.is_pending = first.is_some();
            watch.seen = first.map_or(store.revision(), |change| change.revision - 1);
        }
        self.history_bytes += changes.iter().map(size).sum::<usize>();
        self.history.extend(changes);
        while self.history_bytes > HISTORY_BYTES
            && let Some(oldest) =
                self.history.front().map(|change| change.revision).filter(|oldest| *oldest < store.revision())
        {
            self.compact(oldest);
        }
    }

    /// Drops the changes up to `revision`.
    pub(super) fn compact(&mut self, revision: u64) {
        let count = self.history.partition_point(|change| change.revision <= revision);
        for change in self.history.drain(..count) {
            self.history_bytes -= size(&change);
        }
        self.compacted = revision;
    }

    /// Serves a WATCH. Returns the response if it is the watch's last.
    pub(super) fn handle(&mut self, id: WatchId, key: &[u8], value: &[u8], revision: u64) -> Option<Reply> {
        let existed = self.watches.remove(&id).is_some();
        let fields = value.split_first().and_then(|(flags, rest)| {
            let (cluster, seen) = rest.split_first_chunk()?;
            Some((*flags, u128::from_le_bytes(*cluster), u64::from_le_bytes(seen.try_into().ok()?)))
        });
        let Some((flags, cluster, seen)) = fields else {
            return Some(Reply::bad_request("a WATCH has 25 bytes of value"));
        };
        if flags & WATCH_CANCEL != 0 {
            return Some(Reply::ok(&self.header(WATCH_ENDED, revision)));
        }
        if flags & !(WATCH_EXACT | WATCH_KEYS_ONLY | WATCH_WITH_STATE | WATCH_STATE_ONLY) != 0 {
            return Some(Reply::bad_request("a WATCH with unknown flags"));
        }
        if key.starts_with(RESERVED) || (key.is_empty() && flags & WATCH_EXACT != 0) {
            return Some(Reply::bad_request("a key is missing or reserved"));
        }
        if existed {
            return Some(Reply::bad_request("the request id already names a watch"));
        }
        if self.watches.range(of_connection(id.0)).count() >= WATCHES_PER_CONNECTION {
            return Some(Reply::refusal(Status::Error, "a connection has at most 1000 watches; open another"));
        }
        let seen = if cluster == 0 || cluster == self.cluster { seen } else { 0 };
        let needs_state = seen == 0 || flags & (WATCH_WITH_STATE | WATCH_STATE_ONLY) != 0;
        self.watches.insert(
            id,
            Watch { key: key.to_vec(), flags, seen, needs_state, is_pending: true, due: Instant::now() + PATIENCE },
        );
        None
    }

    /// When a watch of the connection next has a response.
    pub(super) fn next_response(&self, connection: u64, revision: u64, now: Instant) -> Option<Instant> {
        self.watches.range(of_connection(connection)).map(|(_, watch)| watch.next_response(revision, now)).min()
    }

    /// Appends the responses that are due on a connection.
    pub(super) fn respond(&mut self, connection: u64, store: &MemoryStore, out: &mut Vec<u8>) {
        let revision = store.revision();
        let now = Instant::now();
        let due =
            self.watches.extract_if(of_connection(connection), |_, watch| watch.next_response(revision, now) <= now);
        for (id, mut watch) in due.collect::<Vec<_>>() {
            let mut send = |payload: &[&[u8]]| encode_response(out, Status::Ok, payload, Some(id.1));
            if watch.seen > revision {
                let reason = format!("the node is at revision {revision}, and has not reached {}", watch.seen);
                encode_response(out, Status::Busy, &[reason.as_bytes()], Some(id.1));
                continue;
            } else if watch.needs_state || watch.seen < self.compacted {
                self.send_state(&watch, store, &mut send);
                watch.seen = revision;
            } else {
                watch.seen = self.send_events(&watch, revision, &mut send);
            }
            if watch.flags & WATCH_STATE_ONLY == 0 {
                self.watches.insert(
                    id,
                    Watch { needs_state: false, is_pending: watch.seen < revision, due: now + PATIENCE, ..watch },
                );
            } else {
                send(&[&self.header(WATCH_ENDED, revision)]);
            }
        }
    }

    /// Ends the watches of a connection, and returns their request ids.
    pub(super) fn end_all(&mut self, connection: u64) -> Vec<u64> {
        self.watches.extract_if(of_connection(connection), |_, _| true).map(|((_, request_id), _)| request_id).collect()
    }

    pub(super) fn count(&self) -> usize {
        self.watches.len()
    }

    fn send_state(&self, watch: &Watch, store: &MemoryStore, send: &mut impl FnMut(&[&[u8]])) {
        let mut pairs = store.pairs_from(&watch.key).take_while(|(key, ..)| watch.covers(key)).peekable();
        let mut flags = STATE_FIRST;
        while flags & STATE_LAST == 0 {
            let mut items = Items::default();
            while !items.is_full()
                && let Some((key, version, value)) = pairs.next()
            {
                items.push(watch, key, version, Some(value));
            }
            if pairs.peek().is_none() {
                flags |= STATE_LAST;
            }
            send(&[&self.header(WATCH_STATE, store.revision()), &[flags], &items.count.to_le_bytes(), &items.bytes]);
            flags &= !STATE_FIRST;
        }
    }

    /// Sends one response, and returns the revision up to which the watch is then complete.
    fn send_events(&self, watch: &Watch, mut revision: u64, send: &mut impl FnMut(&[&[u8]])) -> u64 {
        let unseen = self.history.range(self.history.partition_point(|change| change.revision <= watch.seen)..);
        let mut items = Items::default();
        let mut last = watch.seen;
        for change in unseen.filter(|change| watch.covers(&change.key)) {
            if items.is_full() && change.revision > last {
                revision = last;
                break;
            }
            items.push(watch, &change.key, change.revision, change.value.as_deref());
            last = change.revision;
        }
        send(&[&self.header(WATCH_EVENTS, revision), &items.count.to_le_bytes(), &items.bytes]);
        revision
    }

    fn header(&self, kind: u8, revision: u64) -> Vec<u8> {
        [&[kind][..], &self.cluster.to_le_bytes(), &revision.to_le_bytes()].concat()
    }
}
