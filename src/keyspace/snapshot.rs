//! The view for reads: the applied state, read on the client's thread. It looks up locations under a short lock, and the encoder copies the
//! values later.

use crate::keyspace::session::SessionWrite;
use crate::keyspace::txn::{KeyEntry, KeyspaceView, Names, Stop};
use crate::replica::event::TransactionReads;
use crate::replica::outcome::{Outcome, Transacted};
use crate::replica::time::LeaderTimeSample;
use crate::service::format::unreadable;
use crate::service::limits::NAMES_BYTES_MAX;
use crate::service::pubsub::ChannelMessage;
use crate::service::reply::StoredValue;
use crate::service::session::SharedState;
use crate::service::values::Values;
use crate::storage::files::record::Operation;

/// The applied state, for one command.
pub(crate) struct SnapshotView<'a> {
    values: &'a Values,
    /// The term in which this node leads.
    term: u64,
    /// What the Raft thread found at the command's position in the log.
    supplied: Option<Outcome>,
    has_looked_up: bool,
}

impl<'a> SnapshotView<'a> {
    pub(crate) fn new(values: &'a Values, term: u64, supplied: Option<Outcome>) -> SnapshotView<'a> {
        SnapshotView { values, term, supplied, has_looked_up: false }
    }

    /// Allows only one lookup per command, because a second one could see a later state.
    fn look_up_once(&mut self) -> Result<(), Stop> {
        if std::mem::replace(&mut self.has_looked_up, true) { Err(Stop::NeedsExecutor) } else { Ok(()) }
    }
}

impl KeyspaceView for SnapshotView<'_> {
    fn now(&mut self) -> LeaderTimeSample {
        self.values.time.moment()
    }

    fn get(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        self.look_up_once()?;
        Ok(match self.supplied.take() {
            None => self.values.store.lookup(key).map(KeyEntry::from),
            Some(Outcome::Found(located)) => Some(located.into()),
            Some(_) => None,
        })
    }

    fn peek(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.values.store.lookup(key).map(Into::into))
    }

    fn get_all(&mut self, keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        self.look_up_once()?;
        let (index, found) = self.values.store.lookup_all(keys);
        Ok((index, found.into_iter().map(|located| located.map(KeyEntry::from)).collect()))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        load(self.values, stored)
    }

    fn write_and_read(&mut self, _: &[Operation<'_>], _: Option<SessionWrite>, _: TransactionReads) -> Result<Transacted, Stop> {
        if let Some(Outcome::Transacted(done)) = self.supplied.take() { Ok(*done) } else { Err(Stop::NeedsExecutor) }
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Names, Stop> {
        let page = self.values.store.scan(prefix, after, limit, NAMES_BYTES_MAX, true);
        Ok((page.entries.into_iter().map(|(key, _)| key).collect(), page.more))
    }

    fn count(&mut self) -> Result<u64, Stop> {
        Ok(self.values.store.keys())
    }

    fn publish(&mut self, message: ChannelMessage<'_>, shared: &SharedState) -> Result<usize, Stop> {
        Ok(shared.channels.publish(self.term, message))
    }

    fn store(&self) -> Result<&Values, Stop> {
        Ok(self.values)
    }
}

/// Copies a stored value. Corruption aborts the whole transaction.
pub(crate) fn load(values: &Values, StoredValue { key, located, range }: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
    let mut value = Vec::new();
    values.read(key, located, range.clone(), &mut value).map_err(|error| Stop::Abort(unreadable(&error)))?;
    Ok(value)
}
