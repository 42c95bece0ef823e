//! Which clients cache which keys, and the changes that they have not been told yet.

use crate::service::budgets::memory::{Reservation, Share};
use crate::service::fault::Fault;
use crate::service::users::access::Access;
use crate::storage::files::reserved::split_database;
use crate::storage::index::history::Change;
use crate::storage::index::store::Store;
use apexkv_client::user::Need;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;

/// The memory of a remembered key, a prefix or an unsent change, besides its name.
const NAME_OVERHEAD: usize = 320;
/// The keys of all clients get this part of their share. So do the prefixes of one client.
const SHARE_PART: usize = 4;
/// A step ends with the revision that reaches this many changes.
const STEP_CHANGES: usize = 1_024;

const NO_MEMORY: &str = "there are too many prefixes for the memory of this node; use fewer, or another node";

pub(crate) type KeyName = Arc<[u8]>;

/// A client with a cache. No method blocks.
pub(crate) trait CacheOwner: Send + Sync {
    fn access(&self) -> Access;
    /// Announces that these keys have changed. `None` stands for all keys.
    fn invalidate(&self, keys: Option<&[KeyName]>);
    fn close(&self);
}

/// By name and client id: the revision after which the client wants changes.
#[derive(Default)]
struct Readers(BTreeMap<KeyName, BTreeMap<u64, u64>>);

impl Readers {
    fn add(&mut self, name: &KeyName, client: u64, since: u64) {
        self.0.entry(Arc::clone(name)).or_default().insert(client, since);
    }

    fn remove(&mut self, name: &[u8], client: u64) {
        let Some(readers) = self.0.get_mut(name) else { return };
        readers.remove(&client);
        if readers.is_empty() {
            self.0.remove(name);
        }
    }

    /// Returns the clients that want a change of this revision.
    fn of(&self, name: &[u8], revision: u64) -> impl Iterator<Item = u64> {
        self.0.get(name).into_iter().flatten().filter(move |(_, since)| **since < revision).map(|(id, _)| *id)
    }
}

struct UnsentChange {
    /// `None` for a write of the client itself.
    database: Option<u8>,
    name: KeyName,
    /// `None` if the key may have expired, which its client must learn even from an entry of its own.
    revision: Option<u64>,
}

struct ClientCache {
    owner: Arc<dyn CacheOwner>,
    keys: BTreeSet<KeyName>,
    prefixes: Vec<KeyName>,
    unsent: Vec<UnsentChange>,
    own_revisions: BTreeSet<u64>,
    must_flush: bool,
    is_held: bool,
    /// Whether the current hold had begun at the last [`TrackingTable::flush_overdue`].
    is_held_long: bool,
    /// That of `keys` and `unsent`.
    memory: Reservation,
    prefix_memory: Reservation,
}

#[derive(Default)]
pub(super) struct TrackingTable {
    clients: BTreeMap<u64, ClientCache>,
    keys: Readers,
    prefixes: Readers,
    /// How many prefixes have each length.
    lengths: BTreeMap<usize, usize>,
    /// The sum of [`ClientCache::memory`].
    bytes: usize,
}

fn memory_of(name: &[u8]) -> usize {
    NAME_OVERHEAD + name.len()
}

fn cache_of(clients: &mut BTreeMap<u64, ClientCache>, id: u64) -> &mut ClientCache {
    clients.get_mut(&id).expect("a client has its cache until it removes it")
}

impl TrackingTable {
    pub(super) fn is_tracking(&self) -> bool {
        !self.keys.0.is_empty() || !self.prefixes.0.is_empty()
    }

    pub(super) fn add(&mut self, id: u64, owner: Arc<dyn CacheOwner>, memory: &Share) {
        let cache = ClientCache {
            owner,
            keys: BTreeSet::new(),
            prefixes: Vec::new(),
            unsent: Vec::new(),
            own_revisions: BTreeSet::new(),
            must_flush: false,
            is_held: false,
            is_held_long: false,
            memory: memory.reservation(),
            prefix_memory: memory.reservation(),
        };
        self.clients.insert(id, cache);
    }

    pub(super) fn remove(&mut self, id: u64) {
        self.forget_keys(id);
        let Some(cache) = self.clients.remove(&id) else { return };
        for prefix in &cache.prefixes {
            self.prefixes.remove(prefix, id);
            self.lengths.entry(prefix.len()).and_modify(|count| *count -= 1);
        }
        self.lengths.retain(|_, count| *count > 0);
    }

    pub(super) fn set_owner(&mut self, id: u64, owner: Arc<dyn CacheOwner>) {
        cache_of(&mut self.clients, id).owner = owner;
    }

    pub(super) fn add_prefixes(&mut self, id: u64, prefixes: &[KeyName], since: u64) -> Result<(), Fault> {
        let cache = cache_of(&mut self.clients, id);
        let memory = &mut cache.prefix_memory;
        let bytes: usize = prefixes.iter().map(|prefix| memory_of(prefix)).sum();
        if memory.bytes() + bytes > memory.share().limit() / SHARE_PART || (bytes > 0 && !memory.try_grow(bytes)) {
            return Err(NO_MEMORY.into());
        }
        for prefix in prefixes {
            cache.prefixes.push(Arc::clone(prefix));
            self.prefixes.add(prefix, id, since);
            *self.lengths.entry(prefix.len()).or_default() += 1;
        }
        Ok(())
    }

    pub(super) fn hold(&mut self, id: u64) {
        cache_of(&mut self.clients, id).is_held = true;
    }

    pub(super) fn remember(&mut self, id: u64, name: &[u8], since: u64) {
        let cache = cache_of(&mut self.clients, id);
        if cache.must_flush || cache.keys.contains(name) {
            return;
        }
        let name = KeyName::from(name);
        cache.keys.insert(Arc::clone(&name));
        self.keys.add(&name, id, since);
        self.charge(id, &name);
    }

    pub(super) fn announce_now(&mut self, id: u64, name: &[u8]) {
        let cache = cache_of(&mut self.clients, id);
        let Some(name) = cache.keys.get(name).cloned() else { return };
        if cache.is_held {
            // The reply to a read of the key may follow, so the key stays remembered.
            return cache.owner.invalidate(Some(&[name]));
        }
        cache.unsent.push(UnsentChange { database: None, name: Arc::clone(&name), revision: None });
        self.charge(id, &name);
        self.send(id);
    }

    /// Counts a name that a client has got. If memory is exhausted, the client with the most flushes its cache.
    fn charge(&mut self, id: u64, name: &[u8]) {
        let memory = &mut cache_of(&mut self.clients, id).memory;
        memory.resize(memory.bytes() + memory_of(name));
        self.bytes += memory_of(name);
        if self.bytes > memory.share().limit() / SHARE_PART
            && let Some((largest, _)) = self.clients.iter().max_by_key(|(_, cache)| cache.memory.bytes())
        {
            self.flush(*largest);
        }
    }

    /// `position` is a revision up to which no more changes will be found.
    pub(super) fn release(&mut self, id: u64, own: &[u64], position: u64) {
        let cache = cache_of(&mut self.clients, id);
        cache.is_held = false;
        cache.is_held_long = false;
        cache.own_revisions.extend(own);
        self.send(id);
        let cache = cache_of(&mut self.clients, id);
        cache.own_revisions = cache.own_revisions.split_off(&(position + 1));
    }

    fn forget_keys(&mut self, id: u64) {
        let cache = cache_of(&mut self.clients, id);
        for name in std::mem::take(&mut cache.keys) {
            self.keys.remove(&name, id);
        }
        cache.unsent = Vec::new();
        self.bytes -= cache.memory.bytes();
        cache.memory.resize(0);
    }

    pub(super) fn flush(&mut self, id: u64) {
        let cache = cache_of(&mut self.clients, id);
        cache.must_flush |= !cache.keys.is_empty() || !cache.prefixes.is_empty();
        self.forget_keys(id);
        self.send(id);
    }

    pub(super) fn flush_unknown(&mut self, id: u64) {
        cache_of(&mut self.clients, id).must_flush = true;
        self.flush(id);
    }

    pub(super) fn flush_all(&mut self) {
        for id in Vec::from_iter(self.clients.keys().copied()) {
            self.flush(id);
        }
    }

    /// Has the clients flush whose invalidations wait for a slow reply. They get those too, after that reply.
    pub(super) fn flush_overdue(&mut self) {
        for cache in self.clients.values_mut() {
            if cache.is_held_long && (cache.must_flush || !cache.unsent.is_empty()) {
                cache.owner.invalidate(None);
            }
            cache.is_held_long = cache.is_held;
        }
    }

    pub(super) fn close_all(&self) {
        for cache in self.clients.values() {
            cache.owner.close();
        }
    }

    /// Announces some changes after the revision `position`, and returns how far it has come.
    pub(super) fn advance(&mut self, store: &Store, position: u64) -> u64 {
        let mut reached = store.applied();
        if !self.is_tracking() {
            return reached;
        }
        let mut concerned = BTreeSet::new();
        let mut count = 0;
        let mut current = position;
        let read = store.history().read(position + 1, reached, |change| {
            if current < change.revision() && count >= STEP_CHANGES {
                reached = change.revision() - 1;
                return ControlFlow::Break(());
            }
            current = change.revision();
            count += 1;
            self.note(change, &mut concerned);
            ControlFlow::Continue(())
        });
        if read.is_err() {
            self.flush_all();
        }
        for id in concerned {
            self.send(id);
        }
        reached
    }

    fn note(&mut self, change: Change<'_>, concerned: &mut BTreeSet<u64>) {
        let Some((database, name)) = split_database(change.key()) else { return };
        let mut readers: Vec<u64> = self.keys.of(name, change.revision()).collect();
        for prefix in self.lengths.keys().map_while(|length| name.get(..*length)) {
            readers.extend(self.prefixes.of(prefix, change.revision()));
        }
        if readers.is_empty() {
            return;
        }
        let may_have_expired = change.after().is_none() && change.before().is_some_and(|before| before.life > 0);
        let revision = (!may_have_expired).then_some(change.revision());
        let name = KeyName::from(name);
        for id in readers {
            cache_of(&mut self.clients, id).unsent.push(UnsentChange {
                database: Some(database),
                name: Arc::clone(&name),
                revision,
            });
            self.charge(id, &name);
            concerned.insert(id);
        }
    }

    /// Tells a client of its unsent changes unless they are held, and forgets their keys.
    fn send(&mut self, id: u64) {
        let cache = cache_of(&mut self.clients, id);
        if cache.is_held {
            return;
        }
        if cache.must_flush {
            cache.must_flush = false;
            cache.owner.invalidate(None);
            return self.forget_keys(id);
        }
        let access = cache.owner.access();
        let mut names = Vec::new();
        let mut freed = 0;
        for UnsentChange { database, name, revision } in std::mem::take(&mut cache.unsent) {
            freed += memory_of(&name);
            let is_own = revision.is_some_and(|revision| cache.own_revisions.contains(&revision));
            let permissions = database.map_or(access.at_home(), |database| access.in_database(database));
            // A forbidden key stays remembered, so that the change of its user flushes the cache.
            if is_own || !permissions.include(Need::Read(&name)) {
                continue;
            }
            if cache.keys.remove(&name) {
                self.keys.remove(&name, id);
                freed += memory_of(&name);
            }
            names.push(name);
        }
        cache.memory.resize(cache.memory.bytes() - freed);
        self.bytes -= freed;
        names.sort_unstable();
        names.dedup();
        if !names.is_empty() {
            cache.owner.invalidate(Some(&names));
        }
    }
}
