//! The caller's store, as the scheduler reads it.

use crate::compat::evaluator::update::State;
use crate::executor::source::BatchSource;
use crate::keyspace::overlay;
use crate::keyspace::txn::{EntryValue, KeyEntry, Stop};
use crate::service::fault::Fault;
use crate::service::replies::reply;
use crate::storage::files::value_type::ValueKind;
use std::sync::Arc;

/// The applied state, as a batch reads it.
pub trait Source {
    /// Looks up a key.
    fn look(&mut self, key: &[u8]) -> Option<Stored>;

    /// Returns the first client keys after `after` that start with `prefix`: at most `limit`, and at least one if any
    /// exists.
    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>>;

    /// Returns the number of client keys.
    fn count(&mut self) -> u64;

    /// Whether the batch has used up its time.
    fn is_late(&self) -> bool;
}

/// A value in the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The version.
    pub version: u64,
    /// The value and its expiry time, or the reason why this node cannot read them.
    pub state: Result<State, String>,
}

pub(super) struct Adapter<'a>(pub(super) &'a mut dyn Source);

impl overlay::KeySource for Adapter<'_> {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        let Some(Stored { version, state }) = self.0.look(key) else { return Ok(None) };
        let State { value, life: expires_at } = state.map_err(|reason| Stop::Abort(Fault::failed(reason)))?;
        Ok(Some(KeyEntry {
            version,
            expires_at,
            kind: ValueKind::default(),
            database: 0,
            value: EntryValue::InMemory(Arc::new(value)),
        }))
    }

    fn load(&self, _: &reply::StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        unreachable!("a lookup returns the value in memory")
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        self.0.names(prefix, after, limit)
    }

    fn count(&mut self) -> u64 {
        self.0.count()
    }

    /// Procedures only compare versions, so past removals do not matter.
    fn removed_after(&self, _: &[u8], _: u64) -> bool {
        false
    }
}

impl BatchSource for Adapter<'_> {
    fn is_late(&self) -> bool {
        self.0.is_late()
    }

    fn validate(&self, _: &[(&[u8], u64)], _: Option<u64>, _: bool) -> bool {
        unreachable!("without a term, the log validates every group")
    }
}
