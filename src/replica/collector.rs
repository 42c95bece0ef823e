//! The state of the leader's garbage collection in its current term.

use crate::replica::removers::GroupLimits;
use crate::storage::files::record::{Operation, encode_operations};
use crate::storage::index::store::Store;
use crate::storage::index::sweep::{SweepPass, SweepStop};

#[derive(Debug, Default)]
pub(super) struct Collector {
    pass: Option<SweepPass>,
    /// The keys that the pass has found for its next entry.
    swept: OrphanRemovals,
}

impl Collector {
    /// Takes a step of the sweep. Returns the keys for an entry once it has enough.
    pub(super) fn sweep(&mut self, store: &Store, limits: GroupLimits) -> Option<OrphanRemovals> {
        let index = store.index();
        let mut pass = self.pass.take().or_else(|| SweepPass::begin(&index))?;
        let stop = pass.step(&index, |key| self.swept.add(key, limits));
        if stop != SweepStop::Finished {
            self.pass = Some(pass);
        }
        if stop == SweepStop::Paused || self.swept.is_empty() {
            return None;
        }
        Some(std::mem::take(&mut self.swept))
    }

    /// Makes the next step begin a new pass.
    pub(super) fn end_pass(&mut self) {
        self.pass = None;
        self.swept = OrphanRemovals::default();
    }
}

/// The keys that one entry removes.
#[derive(Debug, Default)]
pub(super) struct OrphanRemovals {
    keys: Vec<Box<[u8]>>,
    bytes: usize,
}

impl OrphanRemovals {
    /// Adds the key if it fits, and returns whether it did.
    pub(super) fn add(&mut self, key: &[u8], limits: GroupLimits) -> bool {
        let bytes = self.bytes + Operation::Remove { key }.bytes();
        let fits = self.is_empty() || (self.keys.len() < limits.keys && bytes <= limits.bytes);
        if fits {
            self.keys.push(key.into());
            self.bytes = bytes;
        }
        fits
    }

    pub(super) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub(super) fn record(&self) -> Vec<u8> {
        let mut record = Vec::new();
        let removals: Vec<_> = self.keys.iter().map(|key| Operation::Remove { key }).collect();
        encode_operations(&mut record, &removals);
        record
    }
}
