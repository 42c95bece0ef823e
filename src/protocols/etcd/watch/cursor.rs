//! One watch: its position, and the step from there to its next events. Between two steps it pins no file.

use crate::protocols::etcd::kv::{key_value, watch_floor};
use crate::protocols::etcd::messages::{Event, EventType, FilterType, KeyValue, WatchCreateRequest};
use crate::protocols::etcd::status::Status;
use crate::service::budgets::memory::Reservation;
use crate::storage::index::history::Compacted;
use crate::storage::index::history_range::KeyRange;
use crate::watch::node::Watches;
use crate::watch::registry::{Backlog, SlotId};
use crate::watch::scan::{Found, FoundEvents, HistoryScan};

/// Approximate memory use of an event, without its keys and values.
const EVENT_BYTES: usize = 256;
/// A step ends with the revision in which it has looked at this many changes, so that the connection's other calls get
/// their turn.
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
    pub(super) fn new(
        request: &WatchCreateRequest,
        range: KeyRange,
        slot: SlotId,
        position: u64,
        compact_revision: u64,
    ) -> Cursor {
        let passes = |filter: FilterType| !request.filters.contains(&filter.into());
        Cursor {
            range,
            slot,
            position,
            sends_puts: passes(FilterType::Noput),
            sends_deletes: passes(FilterType::Nodelete),
            sends_previous: request.prev_kv,
            backlog: None,
            compact_revision,
        }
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
        let Ok(FoundEvents { events, bytes, cut, memory }) = self.read(watches, backlog, limit) else {
            return self.skip_compacted(watches, limit, 0);
        };
        let reached = cut.unwrap_or(backlog.position.min(limit));
        if bytes > watches.memory.limit() {
            return Advance::Compacted(reached + 1);
        }
        let Some(memory) = memory else { return Advance::Retry };
        self.position = self.position.max(reached);
        if self.position >= backlog.position {
            self.backlog = None;
        }
        match events.iter().map(|found| copy(watches, found)).collect::<Result<Vec<_>, _>>() {
            Err(status) => Advance::Failed(status),
            Ok(events) if !events.is_empty() => Advance::Events(events, memory),
            Ok(_) if may_be_marked || self.backlog.is_some() => Advance::More,
            Ok(_) => Advance::Idle,
        }
    }

    /// A single key that has not been written since the position needs no history. So the waiters for a lock survive a
    /// reconnect. A position from before a restore or a move says nothing about the key that the client has seen.
    fn skip_compacted(&mut self, watches: &Watches, limit: u64, compact_revision: u64) -> Advance {
        let store = &watches.values.store;
        if let KeyRange::Key(key) = &self.range
            && watch_floor(&watches.values).is_ok_and(|floor| self.position + 1 >= floor)
            && let (applied, found) = store.lookup_all(&[key])
            && found.iter().flatten().any(|found| found.version <= self.position)
        {
            self.position = self.position.max(applied.min(limit));
            return Advance::More;
        }
        Advance::Compacted(store.history().oldest().max(compact_revision))
    }

    /// Finds the next events of a backlog. A revision that exceeds the memory for watches comes alone, and incomplete.
    fn read(&self, watches: &Watches, backlog: Backlog, limit: u64) -> Result<FoundEvents, Compacted> {
        let scan = HistoryScan {
            range: &self.range,
            with_puts: self.sends_puts,
            with_deletes: self.sends_deletes,
            with_previous: self.sends_previous,
            changes_max: Some(CHANGES_PER_STEP),
            bytes_max: watches.memory.limit(),
        };
        scan.run(watches, backlog.first.max(self.position + 1), backlog.last.min(limit), event_bytes)
    }
}

/// Returns the memory that an event takes once its values are copied. Each value comes with the key.
fn event_bytes(found: &Found) -> usize {
    let keys = if found.previous.is_some() { 2 } else { 1 };
    EVENT_BYTES + keys * found.key.len() + found.value_bytes()
}

fn copy(watches: &Watches, Found { key, revision, value, previous }: &Found) -> Result<Event, Status> {
    let (kind, kv) = match value {
        Some(value) => (EventType::Put, key_value(&watches.values, key, value)?),
        None => (
            EventType::Delete,
            KeyValue { key: key.to_vec(), mod_revision: revision.cast_signed(), ..KeyValue::default() },
        ),
    };
    let prev_kv = previous.as_ref().map(|previous| key_value(&watches.values, key, previous)).transpose()?;
    Ok(Event { r#type: kind.into(), kv: Some(kv), prev_kv })
}
