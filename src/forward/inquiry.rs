//! A numbered batch or call in flight, as an entry in this node's [`Outcomes`].

use crate::forward::outcomes::{Fate, Knowledge, Outcomes};
use crate::storage::files::origin::RequestId;
use parking_lot::Mutex;
use std::sync::Arc;

/// While it exists, the Raft thread collects what the log shows of its requests.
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

    pub(super) fn knowledge(&self) -> Knowledge {
        self.outcomes.lock().knowledge(self.first)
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
