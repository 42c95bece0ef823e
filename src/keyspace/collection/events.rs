//! The keyspace events of collections.

use crate::keyspace::collection::Collection;
use crate::keyspace::command::check_key;
use crate::keyspace::txn::{Stop, Txn};
use crate::storage::files::event_list::EventClass;

impl Collection<'_> {
    /// Sends an event in the class of the collection's type.
    pub(crate) fn notify(&self, txn: &mut Txn<'_>, event: &'static str) {
        txn.notify(EventClass::of(self.value_type), event, self.name);
    }

    /// Like [`Collection::notify`], followed by `del` if no element is left.
    pub(crate) fn notify_removal(&self, txn: &mut Txn<'_>, event: &'static str) -> Result<(), Stop> {
        self.notify(txn, event);
        if txn.view.lists_events() && !self.exists(txn)? {
            txn.notify(EventClass::Generic, "del", self.name);
        }
        Ok(())
    }
}

impl Txn<'_> {
    /// Has `store` replace a key by a result. Sends `event`, or `del` if an empty result has removed the key.
    pub(crate) fn store_result<T>(
        &mut self,
        key: &[u8],
        event: &'static str,
        store: impl FnOnce(&mut Self) -> Result<T, Stop>,
    ) -> Result<T, Stop> {
        if !self.view.lists_events() {
            return store(self);
        }
        check_key(key, &self.shared.limits)?;
        let existed = self.exists_to_change(key)?;
        let stored = store(self)?;
        match self.view.get(&self.stored_key(key)?)? {
            Some(entry) => self.notify(EventClass::of(entry.kind.value_type), event, key),
            None if existed => self.notify(EventClass::Generic, "del", key),
            None => {}
        }
        Ok(stored)
    }
}
