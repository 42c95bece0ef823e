//! One watch: its position, and the step from there to its next message. Between two steps it pins no file.

use crate::service::budgets::memory::Reservation;
use crate::service::fault::Fault;
use crate::service::replies::format::unreadable;
use crate::storage::index::history::Compacted;
use crate::storage::index::history_range::RangeAt;
use crate::storage::index::state::Located;
use crate::watch::message::{Body, Failure, Value, WatchItem, WatchMessage, WatchRequest};
use crate::watch::node::Watches;
use crate::watch::registry::{Backlog, SlotId};
use crate::watch::scan::{Found, FoundEvents, HistoryScan, reserve};
use apexkv_client::user::Need;

/// How long a new watch waits for the node to catch up with its client.
const START_TIMEOUT_MS: u64 = 5_000;
/// A watch ends after this many states in a row that could not be completed.
const STATE_ATTEMPTS_MAX: u8 = 3;
/// Approximate memory use of an item, without its key and values.
const ITEM_BYTES: usize = 64;
/// A revision with more bytes of events is sent as a new state, in pages. Clients refuse a message above 72 MiB.
const EVENTS_BYTES_MAX: usize = 71 << 20;
/// A state in progress may use this much memory without being charged.
const FREE_STATE_BYTES: usize = 512;

const STALE: &str =
    "this node's data is incomplete, or has not been up to date for 5 s; watch at another node, or try again";
const BEHIND: &str = "this node has not caught up with the client within 5 s; watch at another node, or try again";
const TOO_SLOW: &str = "the keys changed faster than their state could be sent; read faster, watch a longer prefix, or \
                        raise --history-bytes";

/// Whether the watcher has a permission, according to the applied state.
pub(crate) type Permits<'a> = &'a dyn Fn(Need<'_>) -> bool;

/// The result of [`Cursor::step`].
pub(super) enum Step {
    /// Another step must follow, unless the message ends the watch.
    Send(WatchMessage),
    /// Nothing is to be sent until the watch is marked.
    Idle,
    /// The watch waits for memory, or for the node to catch up. Nothing signals the end of that.
    Retry,
}

enum Phase {
    /// Opened at this time, and not checked against the node's state yet.
    Starting(u64),
    State(Box<StateTransfer>),
    /// Has the backlog whose events are not all sent yet, if there is one.
    Events(Option<Backlog>),
    /// Only the end is left to send.
    Done,
}

struct StateTransfer {
    range: RangeAt,
    is_first: bool,
    /// The memory of `range`.
    memory: Reservation,
    failed_attempts: u8,
}

pub(super) struct Cursor {
    id: u64,
    /// Its `seen` advances with each message.
    pub(super) request: WatchRequest,
    pub(super) slot: SlotId,
    phase: Phase,
    /// The next step sends a message even if there are no events.
    pub(super) reports_progress: bool,
}

impl Cursor {
    pub(super) fn new(id: u64, request: WatchRequest, slot: SlotId, now: u64) -> Cursor {
        Cursor { id, request, slot, phase: Phase::Starting(now), reports_progress: true }
    }

    pub(super) fn step(&mut self, watches: &Watches, now: u64, permits: Permits<'_>) -> Step {
        if !watches.may_serve(now) {
            return self.fail(Fault::overload(STALE));
        }
        let step = match self.phase {
            Phase::Starting(opened) => match self.start(watches, opened, permits) {
                Some(step) => step,
                None if now < opened + START_TIMEOUT_MS => return Step::Retry,
                None => return self.fail(Fault::overload(BEHIND)),
            },
            Phase::State(_) => self.next_page(watches),
            Phase::Events(_) => self.next_events(watches),
            Phase::Done => self.send(Body::Ended, None),
        };
        // After the copy, so that nothing is sent that was written after a revocation.
        if permits(self.request.need()) { step } else { self.send(Body::Failed(Failure::Denied), None) }
    }

    /// Takes the first step. Returns `None` while the node must catch up first.
    fn start(&mut self, watches: &Watches, opened: u64, permits: Permits<'_>) -> Option<Step> {
        if !permits(self.request.need()) {
            // The permission may have been granted by an entry that this node has not applied yet.
            let is_denied = watches.is_fresh_at(opened) && !permits(self.request.need());
            return is_denied.then(|| self.send(Body::Failed(Failure::Denied), None));
        }
        if watches.values.store.applied() < self.request.seen {
            return None;
        }
        if self.request.seen == 0 || self.request.with_state || self.request.state_only {
            return Some(self.begin_state(watches, 0));
        }
        self.phase = Phase::Events(None);
        Some(self.next_events(watches))
    }

    fn begin_state(&mut self, watches: &Watches, failed_attempts: u8) -> Step {
        // The state covers the backlog.
        watches.take_backlog(&self.request.range, self.slot);
        let range = RangeAt::new(watches.values.store.applied());
        self.phase = Phase::State(Box::new(StateTransfer {
            range,
            is_first: true,
            memory: watches.memory.reservation(),
            failed_attempts,
        }));
        self.next_page(watches)
    }

    fn next_page(&mut self, watches: &Watches) -> Step {
        let Phase::State(state) = &mut self.phase else { unreachable!("pages are sent while a state is") };
        if watches.memory.is_exhausted() {
            // Watches that wait for memory while they hold some could wait for each other.
            return if state.memory.bytes() > 0 { self.restart_state(watches) } else { Step::Retry };
        }
        let limits = &watches.limits;
        let WatchRequest { range, keys_only, .. } = &self.request;
        let Ok((page, end)) =
            state.range.peek(&watches.values.store, range, limits.page_keys, limits.message_bytes, *keys_only)
        else {
            return self.restart_state(watches);
        };
        let found =
            |(key, value): (_, Located)| Found { key, revision: value.version, value: Some(value), previous: None };
        let found: Vec<Found> = page.entries.into_iter().map(found).collect();
        let memory = reserve(watches, found.iter().map(|found| item_bytes(found, *keys_only)).sum());
        if memory.is_some() {
            state.range.advance(end);
        }
        state.memory.resize(state.range.bytes().saturating_sub(FREE_STATE_BYTES));
        if memory.is_none() {
            return Step::Retry;
        }
        let revision = state.range.revision();
        let is_first = std::mem::take(&mut state.is_first);
        let is_last = !page.more;
        let items = match self.copy(watches, found) {
            Ok(items) => items,
            Err(fault) => return self.fail(fault),
        };
        if is_last {
            self.phase = if self.request.state_only { Phase::Done } else { Phase::Events(None) };
            self.request.seen = revision;
            self.reports_progress = false;
        }
        Step::Send(WatchMessage {
            id: self.id,
            revision,
            body: Body::State { is_first, is_last, items },
            _memory: memory,
        })
    }

    fn restart_state(&mut self, watches: &Watches) -> Step {
        match &self.phase {
            Phase::State(state) if state.failed_attempts + 1 < STATE_ATTEMPTS_MAX => {
                self.begin_state(watches, state.failed_attempts + 1)
            }
            _ => self.fail(Fault::overload(TOO_SLOW)),
        }
    }

    fn next_events(&mut self, watches: &Watches) -> Step {
        let Phase::Events(current) = &mut self.phase else { unreachable!("events follow the state") };
        let request = &self.request;
        let backlog = *current.get_or_insert_with(|| watches.take_backlog(&request.range, self.slot));
        let Ok(FoundEvents { events: found, bytes: ..=EVENTS_BYTES_MAX, cut, memory }) =
            read_events(watches, request, backlog)
        else {
            watches.metrics.resyncs.increment();
            return self.begin_state(watches, 0);
        };
        if memory.is_none() {
            return Step::Retry;
        }
        if cut.is_none() {
            *current = None;
        }
        let items = match self.copy(watches, found) {
            Ok(items) => items,
            Err(fault) => return self.fail(fault),
        };
        self.request.seen = self.request.seen.max(cut.unwrap_or(backlog.position));
        let reports_progress = std::mem::take(&mut self.reports_progress);
        if !reports_progress && items.is_empty() {
            return Step::Idle;
        }
        watches.metrics.events.add(items.len() as u64);
        self.send(Body::Events(items), memory)
    }

    /// Copies the values. One that cannot be read ends the watch, because skipping it would be a gap.
    fn copy(&self, watches: &Watches, found: Vec<Found>) -> Result<Vec<WatchItem>, Fault> {
        found.into_iter().map(|found| self.copy_item(watches, found)).collect()
    }

    fn copy_item(
        &self,
        watches: &Watches,
        Found { key, revision, value, previous }: Found,
    ) -> Result<WatchItem, Fault> {
        let mut item = WatchItem { key, revision, created: revision, value: None, previous: None };
        if let Some(value) = value {
            item.created = watches.values.counters(&item.key, &value).map_err(|error| unreadable(&error))?.created;
            item.value = Some(self.copy_value(watches, &item.key, &value)?);
        }
        if let Some(previous) = previous {
            item.previous =
                Some(Value { version: previous.version, bytes: self.copy_value(watches, &item.key, &previous)? });
        }
        Ok(item)
    }

    fn copy_value(&self, watches: &Watches, key: &[u8], located: &Located) -> Result<Vec<u8>, Fault> {
        let mut bytes = Vec::new();
        if !self.request.keys_only {
            watches
                .values
                .read(key, located, 0..located.value_bytes, &mut bytes)
                .map_err(|error| unreadable(&error))?;
        }
        Ok(bytes)
    }

    fn send(&self, body: Body, memory: Option<Reservation>) -> Step {
        Step::Send(WatchMessage { id: self.id, revision: self.request.seen, body, _memory: memory })
    }

    fn fail(&self, fault: Fault) -> Step {
        self.send(Body::Failed(Failure::Fault(fault)), None)
    }
}

/// Returns the memory that an item takes once its values are copied.
fn item_bytes(found: &Found, keys_only: bool) -> usize {
    let value_bytes = if keys_only { 0 } else { found.value_bytes() };
    ITEM_BYTES + found.key.len() + value_bytes
}

/// Finds the next events of a backlog.
fn read_events(watches: &Watches, request: &WatchRequest, backlog: Backlog) -> Result<FoundEvents, Compacted> {
    let scan = HistoryScan {
        range: &request.range,
        with_puts: true,
        with_deletes: true,
        with_previous: request.with_previous,
        changes_max: None,
        bytes_max: EVENTS_BYTES_MAX,
    };
    scan.run(watches, backlog.first.max(request.seen + 1), backlog.last, |found| item_bytes(found, request.keys_only))
}
