//! One watch: its position, and the step from there to its next events. Between two steps it pins no file.

use crate::protocols::etcd::kv::key_value;
use crate::protocols::etcd::messages::{Event, EventType, FilterType, KeyValue, WatchCreateRequest};
use crate::protocols::etcd::status::Status;
use crate::service::memory::Reservation;
use crate::storage::index::history::Compacted;
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::state::Located;
use crate::watch::node::Watches;
use crate::watch::registry::{Backlog, SlotId};
use std::ops::ControlFlow;

/// Approximate memory use of an event, without its keys and values.
const EVENT_BYTES: usize = 256;
/// A step ends with the revision in which it has looked at this many changes, so that the connection's other calls get their turn.
const CHANGES_PER_STEP: usize = 16 << 10;

/// The result of [`Cursor::step`].
pub(super) enum Advance {
    /// With these events, the watch is complete up to its position. The memory covers them and their encoded copy.
    Events(Vec<Event>, Reservation),
    /// There were no events so far, and there is more to read.
    More,
    /// There is nothing to read until the watch is marked, or the limit is lifted.
    Idle,
    /// The watch waits for memory. Nothing signals the end of that.
    Retry,
    /// The watch cannot go on. A new one may start at this revision.
    Compacted(u64),
    /// A value is corrupt. Skipping it would be a gap.
    Failed(Status),
}

/// An event whose values are not copied yet.
struct Found {
    key: Box<[u8]>,
    revision: u64,
    value: Option<Located>,
    previous: Option<Located>,
}

/// The events of whole revisions.
struct Batch {
    events: Vec<Found>,
    bytes: usize,
    /// The revision up to which they are complete.
    reached: u64,
}

pub(super) struct Cursor {
    pub(super) range: KeyRange,
    pub(super) slot: SlotId,
    /// The client has everything up to this revision. It is in the future while the start revision is.
    pub(super) position: u64,
    sends_puts: bool,
    sends_deletes: bool,
    sends_previous: bool,
    /// The backlog whose events are not all sent yet, if there is one.
    backlog: Option<Backlog>,
    /// The revision that the last Compact had named when the watch was created, until the first step.
    compact_revision: u64,
}

impl Cursor {
    pub(super) fn new(request: &WatchCreateRequest, range: KeyRange, slot: SlotId, position: u64, compact_revision: u64) -> Cursor {
        let passes = |filter: FilterType| !request.filters.contains(&filter.into());
        let (sends_puts, sends_deletes) = (passes(FilterType::Noput), passes(FilterType::Nodelete));
        Cursor { range, slot, position, sends_puts, sends_deletes, sends_previous: request.prev_kv, backlog: None, compact_revision }
    }

    /// Moves on, but not beyond the revision `limit`.
    pub(super) fn step(&mut self, watches: &Watches, limit: u64) -> Advance {
        if self.position >= limit {
            return Advance::Idle;
        }
        let compact_revision = std::mem::take(&mut self.compact_revision);
        if self.position + 1 < compact_revision {
            return self.skip_compacted(watches, limit, compact_revision);
        }
        // A mark that arrived since an earlier step took its backlog has had its turn already.
        let may_be_marked = self.backlog.is_some();
        let backlog = *self.backlog.get_or_insert_with(|| watches.take_backlog(&self.range, self.slot));
        let Ok(Batch { events, bytes, reached }) = self.read(watches, backlog, limit) else {
            return self.skip_compacted(watches, limit, 0);
        };
        if bytes > watches.memory.limit() {
            return Advance::Compacted(reached + 1);
        }
        let mut memory = watches.memory.reservation();
        if bytes > 0 && !memory.grow_unless_exhausted(2 * bytes) {
            return Advance::Retry;
        }
        self.position = self.position.max(reached);
        self.backlog.take_if(|backlog| self.position >= backlog.position);
        match events.iter().map(|found| copy(watches, found)).collect::<Result<Vec<_>, _>>() {
            Err(status) => Advance::Failed(status),
            Ok(events) if !events.is_empty() => Advance::Events(events, memory),
            Ok(_) if may_be_marked || self.backlog.is_some() => Advance::More,
            Ok(_) => Advance::Idle,
        }
    }

    /// A single key that has not been written since the position needs no history. So the waiters for a lock survive a reconnect.
    fn skip_compacted(&mut self, watches: &Watches, limit: u64, compact_revision: u64) -> Advance {
        let store = &watches.values.store;
        if let KeyRange::Key(key) = &self.range
            && let (applied, found) = store.lookup_all(&[key])
            && found.iter().flatten().any(|found| found.version <= self.position)
        {
            self.position = self.position.max(applied.min(limit));
            return Advance::More;
        }
        Advance::Compacted(store.history().oldest().max(compact_revision))
    }

    /// Finds the next events of a backlog. A revision that exceeds the memory for watches comes alone, and incomplete.
    fn read(&self, watches: &Watches, backlog: Backlog, limit: u64) -> Result<Batch, Compacted> {
        let mut batch = Batch { events: Vec::new(), bytes: 0, reached: backlog.position.min(limit) };
        // The number of events, and their bytes, before the current revision.
        let (mut changes, mut current, mut complete) = (0, 0, (0, 0));
        watches.values.store.history().read(backlog.first.max(self.position + 1), backlog.last.min(limit), |change| {
            let (key, revision) = (change.key(), change.revision());
            if std::mem::replace(&mut current, revision) < revision {
                if batch.bytes >= watches.limits.message_bytes || changes >= CHANGES_PER_STEP {
                    batch.reached = revision - 1;
                    return ControlFlow::Break(());
                }
                complete = (batch.events.len(), batch.bytes);
            }
            changes += 1;
            if !self.range.contains(key) {
                return ControlFlow::Continue(());
            }
            let (value, previous) = (change.after(), if self.sends_previous { change.before() } else { None });
            if if value.is_some() { self.sends_puts } else { self.sends_deletes } {
                let values = value.iter().chain(&previous).map(|value| value.value_bytes as usize).sum::<usize>();
                batch.bytes += EVENT_BYTES + key.len() * (1 + usize::from(previous.is_some())) + values;
                batch.events.push(Found { key: key.into(), revision, value, previous });
            }
            if batch.bytes <= watches.memory.limit() {
                return ControlFlow::Continue(());
            }
            batch.reached = revision;
            if let (events @ 1.., bytes) = complete {
                batch.events.truncate(events);
                (batch.bytes, batch.reached) = (bytes, revision - 1);
            }
            ControlFlow::Break(())
        })?;
        Ok(batch)
    }
}

fn copy(watches: &Watches, Found { key, revision, value, previous }: &Found) -> Result<Event, Status> {
    let (kind, kv) = match value {
        Some(value) => (EventType::Put, key_value(&watches.values, key, value)?),
        None => (EventType::Delete, KeyValue { key: key.to_vec(), mod_revision: revision.cast_signed(), ..KeyValue::default() }),
    };
    let prev_kv = previous.as_ref().map(|previous| key_value(&watches.values, key, previous)).transpose()?;
    Ok(Event { r#type: kind.into(), kv: Some(kv), prev_kv })
}
