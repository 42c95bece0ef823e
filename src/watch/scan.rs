//! Finds the next events of a watch in the history, in whole revisions. The cursors of both watch protocols use it.

use crate::runtime::grants::step::poll_cover;
use crate::service::budgets::memory::Reservation;
use crate::storage::index::history::Compacted;
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::state::Located;
use crate::watch::node::Watches;
use std::ops::ControlFlow;

/// Only one scan at a time collects more events of a revision, because their memory is reserved only at its end.
pub(super) const UNRESERVED_EVENTS_MAX: usize = 256;
const SHORT_KEY_BYTES: usize = 256;

/// An event, or a key of a state, whose values are not copied yet.
pub(crate) struct Found {
    pub(crate) key: Box<[u8]>,
    pub(crate) revision: u64,
    /// `None` if the key was deleted.
    pub(crate) value: Option<Located>,
    pub(crate) previous: Option<Located>,
}

impl Found {
    /// The length of both values.
    pub(crate) fn value_bytes(&self) -> usize {
        self.value.iter().chain(&self.previous).map(|value| value.value_bytes as usize).sum()
    }
}

/// The result of [`HistoryScan::run`].
#[derive(Default)]
pub(crate) struct FoundEvents {
    pub(crate) events: Vec<Found>,
    pub(crate) bytes: usize,
    /// The last revision of a scan that has ended early.
    pub(crate) cut: Option<u64>,
    /// For the events and their encoded copy. `None` if there is none at present: the scan must then be repeated later.
    pub(crate) memory: Option<Reservation>,
}

/// Which changes are events, and when to stop. A scan always ends with the revision in which its events fill a message.
pub(crate) struct HistoryScan<'a> {
    pub(crate) range: &'a KeyRange,
    pub(crate) with_puts: bool,
    pub(crate) with_deletes: bool,
    pub(crate) with_previous: bool,
    /// The scan ends with the revision in which it has looked at this many changes. Without this limit, it passes over
    /// all changes of other keys, and ends only right before a change in the range.
    pub(crate) changes_max: Option<usize>,
    /// The scan ends before a revision that takes its events above this size. If no events precede that, it comes
    /// alone, and incomplete.
    pub(crate) bytes_max: usize,
}

impl HistoryScan<'_> {
    /// Finds the events of the revisions `first ..= last`. `bytes_of` returns the memory that an event will take.
    pub(crate) fn run(
        &self,
        watches: &Watches,
        first: u64,
        last: u64,
        bytes_of: impl Fn(&Found) -> usize,
    ) -> Result<FoundEvents, Compacted> {
        let mut found = FoundEvents::default();
        let mut changes = 0;
        let mut current = 0;
        // What was found before the current revision.
        let mut earlier_events = 0;
        let mut earlier_bytes = 0;
        let mut turn = None;
        let mut lacks_memory = false;
        watches.values.store.history().read(first, last, |change| {
            let key = change.key();
            let revision = change.revision();
            let is_in_range = self.range.contains(key);
            if !is_in_range && self.changes_max.is_none() {
                return ControlFlow::Continue(());
            }
            if revision > current {
                if found.bytes >= watches.limits.message_bytes || self.changes_max.is_some_and(|max| changes >= max) {
                    found.cut = Some(revision - 1);
                    return ControlFlow::Break(());
                }
                current = revision;
                earlier_events = found.events.len();
                earlier_bytes = found.bytes;
            }
            changes += 1;
            if !is_in_range {
                return ControlFlow::Continue(());
            }
            let value = change.after();
            let is_wanted = if value.is_some() { self.with_puts } else { self.with_deletes };
            if !is_wanted {
                return ControlFlow::Continue(());
            }
            if turn.is_none() && found.events.len() - earlier_events == UNRESERVED_EVENTS_MAX {
                // A thread that waited here would not answer its client's pings.
                turn = watches.large_scan.try_lock();
                lacks_memory = turn.is_none() || watches.memory.is_exhausted();
                if lacks_memory {
                    return ControlFlow::Break(());
                }
            }
            let previous = if self.with_previous { change.before() } else { None };
            let event = Found { key: key.into(), revision, value, previous };
            found.bytes += bytes_of(&event);
            found.events.push(event);
            // Few long keys take more than the events that need no reservation.
            if key.len() > SHORT_KEY_BYTES && !poll_cover(key.len()) {
                lacks_memory = true;
                return ControlFlow::Break(());
            }
            if found.bytes <= self.bytes_max {
                return ControlFlow::Continue(());
            }
            if earlier_events > 0 {
                found.events.truncate(earlier_events);
                found.bytes = earlier_bytes;
                found.cut = Some(revision - 1);
            } else {
                found.cut = Some(revision);
            }
            ControlFlow::Break(())
        })?;
        if found.events.is_empty() {
            found.memory = Some(watches.memory.reservation());
        } else if !lacks_memory {
            found.memory = reserve(watches, found.bytes);
        }
        drop(turn);
        Ok(found)
    }
}

/// Reserves the memory for items of `bytes`, and for their encoded copy.
pub(super) fn reserve(watches: &Watches, bytes: usize) -> Option<Reservation> {
    let mut memory = watches.memory.reservation();
    memory.grow_unless_exhausted(2 * bytes).then_some(memory)
}
