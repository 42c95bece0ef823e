//! A numbered batch or call in flight, as an entry in this node's [`Outcomes`].

use crate::forward::outcomes::{Fate, Outcomes};
use crate::storage::files::origin::RequestId;
use parking_lot::Mutex;
use std::sync::Arc;

/// While an inquiry exists, the Raft thread collects the fates of the batch's requests.
pub(super) struct Inquiry {
    outcomes: Arc<Mutex<Outcomes>>,
    pub(super) first: RequestId,
}

impl Inquiry {
    /// See [`Outcomes::open`].
    pub(super) fn open(outcomes: &Arc<Mutex<Outcomes>>, term: u64, count: u64) -> Inquiry {
        let first = outcomes.lock().open(term, count);
        Inquiry { outcomes: Arc::clone(outcomes), first }
    }

    /// See [`Outcomes::note_answered`].
    pub(super) fn note_answered(&self, count: u64) {
        self.outcomes.lock().note_answered(self.first, count);
    }

    /// Shows the [`Outcomes::fates`] to `look`, which must be quick: the Raft thread needs the same lock.
    pub(super) fn with_fates<T>(&self, look: impl FnOnce(&mut dyn Iterator<Item = &Fate>) -> T) -> T {
        look(&mut self.outcomes.lock().fates(self.first))
    }

    /// Returns the size of the replies that the log has brought before the link.
    pub(super) fn reply_bytes(&self) -> usize {
        let bytes_of = |fate: &Fate| if let Fate::Replied { bytes, .. } = fate { bytes.len() } else { 0 };
        self.with_fates(|fates| fates.map(bytes_of).sum())
    }

    /// See [`Outcomes::take_fates`].
    pub(super) fn into_fates(self) -> Vec<Fate> {
        self.outcomes.lock().take_fates(self.first)
    }
}

impl Drop for Inquiry {
    fn drop(&mut self) {
        self.outcomes.lock().close(self.first);
    }
}
