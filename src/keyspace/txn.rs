//! The keys as a command sees them. [`Txn`] checks permissions and limits on each access, and a [`KeyspaceView`] does
//! the work.

use crate::keyspace::database::with_key;
use crate::keyspace::elements::Elements;
use crate::keyspace::entry::Form;
use crate::keyspace::guards::guards_of;
use crate::keyspace::meter::Meter;
use crate::keyspace::session::SessionWrite;
use crate::replica::event::TransactionReads;
use crate::replica::outcome::Transacted;
use crate::replica::permissions::Permissions;
use crate::replica::time::{ClockSample, LeaderTimeSample};
use crate::service::fault::Fault;
use crate::service::pubsub::keyspace::may_publish;
use crate::service::pubsub::{ChannelMessage, TopicName};
use crate::service::replies::reply::{PENDING_VERSION, Reply, StoredValue, WriteReply};
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::values::Values;
use crate::service::session::{CollectionIds, SharedState};
use crate::service::users::access::{Access, Home};
use crate::service::users::audit::{self, Act};
use crate::service::users::caller::Principal;
use crate::storage::files::event_list::{EventClass, KeyEvent};
use crate::storage::files::feature::Feature;
use crate::storage::files::put_chain::ChainLink;
use crate::storage::files::record::{Change, MAX_BODY, MAX_KEY, MAX_VALUE, Op, Operation};
use crate::storage::files::reserved::{RECEIPTS, database_key, is_reserved, lease_in, lease_key, session_key};
use crate::storage::files::value_type::ValueType;
use crate::storage::index::state::Located;
use crate::storage::index::value_pages::ValuePages;
use apexkv_client::user::Need;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Instant;

pub(crate) use crate::keyspace::entry::{EntryValue, Growth, KeyEntry, Names, NewValue, WRONG_TYPE};
pub(crate) use crate::keyspace::stop::{Reason, Stop};

/// The error for a reserved key.
pub(crate) const RESERVED: &str =
    "keys that begin with the bytes ff 'apexkv' 00 belong to the system; choose another key";
/// The size of a record beyond the value and two copies of the key: two operation headers, and the permission check of
/// its user.
const RECORD_OVERHEAD: usize = 34 + 128;

/// The memory of an element or a name that a command collects, and of its place in the reply.
const ITEM_OVERHEAD: usize = 192;

/// What a command returns.
pub(crate) type CommandResult<'a> = Result<Reply<'a>, Stop>;

pub(crate) type ExpiryWork<'a> = &'a mut dyn FnMut(&mut dyn KeyspaceView) -> Result<(), Stop>;

/// Operations that take effect atomically if all their conditions hold.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AtomicWrite<'a> {
    /// No key is written twice.
    pub(crate) operations: &'a [Operation<'a>],
    /// Only for the blind view. A command in the executor calls [`Txn::check_session`] and [`Txn::advance_session`].
    pub(crate) session: Option<SessionWrite>,
    /// Whether the reply needs to know how many of the keys existed.
    pub(crate) counts: bool,
    /// Whether it moves to the executor if it exceeds the limits of the direct path.
    pub(crate) is_bulk: bool,
    pub(crate) reply: WriteReply,
}

/// The state that a command runs against. The methods are documented on [`Txn`]. Calling one that a view does not
/// implement sends the command to the executor. All keys are stored keys; see [`Txn::stored_key`].
pub(crate) trait KeyspaceView {
    fn now(&mut self) -> ClockSample;
    /// Returns the feature level by which `feature` is allowed or refused.
    fn level_for(&self, feature: Feature) -> Result<u32, Stop>;

    fn get(&mut self, _key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Looks a key up without making the transaction depend on it.
    fn peek(&mut self, _key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn get_all(&mut self, _keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn load(&self, _stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Fails with [`Reason::ColdValue`] if the run must not wait for the disk to read this value.
    fn admit_read(&self, _stored: &StoredValue<'_>) -> Result<(), Stop> {
        Ok(())
    }
    /// Like `admit_read`, for the pages of several values.
    fn admit_pages(&self, _pages: &dyn Fn() -> ValuePages) -> Result<(), Stop> {
        Ok(())
    }
    fn put(&mut self, _key: &[u8], _value: Option<NewValue>) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Returns a stored string or piece from memory, where it stays for the rest of the run, if there is plenty.
    fn cached(&mut self, _key: &[u8], _located: &Located) -> Result<Option<Arc<Vec<u8>>>, Stop> {
        Ok(None)
    }
    /// Takes the value out of a string that this run has written. The caller must put one back.
    fn take_written(&mut self, _key: &[u8]) -> Result<Option<Vec<u8>>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Like `get`, but all calls see one state, and the value of an inline collection is in memory.
    fn head(&mut self, _key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Returns the form of the collection that `head` finds.
    fn form(&mut self, key: &[u8], value_type: ValueType) -> Result<Form, Stop> {
        Ok(Form::of_loaded(self.head(key)?.as_ref(), value_type))
    }
    /// Returns the elements of a collection whose id came from `head` or `create_elements`.
    fn elements(&self, _id: u64) -> Result<Elements<'_>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Returns an unused id for the collection with the head `key`.
    fn create_elements(&mut self, _key: &[u8], _ids: &CollectionIds) -> Result<u64, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Sets or removes an element, and returns the length of its previous value. If that is a change, the caller must
    /// write the head.
    fn put_element(&mut self, _id: u64, _key: &[u8], _value: Option<Vec<u8>>) -> Result<Option<usize>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Whether any hash may have field TTLs.
    fn has_field_timers(&self) -> bool {
        true
    }
    /// Returns the real time by which the fields of the hash with this head have expired, or 0 if none may expire.
    fn field_expiry_time(&mut self, _key: &[u8]) -> Result<u64, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Does `work`, whose changes do not make the command a write.
    fn expire(&mut self, _work: ExpiryWork<'_>) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Counts the `bytes` that expiry has removed from the hash with this head. A total of `bytes_max` ends the run,
    /// which is repeated after [`Txn::sweep_fields`] of its hashes.
    fn count_expiry(&mut self, _key: &[u8], _bytes: usize, _bytes_max: usize) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn charge(&mut self, _elements: usize, _bytes: usize) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Like `charge`, for elements that the command does not keep.
    fn count_visits(&mut self, count: usize) -> Result<(), Stop> {
        self.charge(count, 0)
    }
    /// Returns the memory that has been charged so far.
    fn kept_bytes(&self) -> usize {
        0
    }
    fn meter(&mut self) -> Result<&mut Meter, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn write(&mut self, _write: AtomicWrite<'_>) -> CommandResult<'static> {
        Err(Stop::NeedsExecutor)
    }
    fn write_and_read(
        &mut self,
        _operations: &[Operation<'_>],
        _session: Option<SessionWrite>,
        _looks: TransactionReads,
    ) -> Result<Transacted, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Makes the transaction depend on all keys with a prefix, including those that do not exist yet.
    fn depend_on_prefix(&mut self, _prefix: &[u8]) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Makes the transaction depend on the expiry time of the lease with this key.
    fn depend_on_lease(&mut self, _key: &[u8]) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn names(
        &mut self,
        _prefix: &[u8],
        _after: &[u8],
        _limit: usize,
        _copy: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn count_after(&self, _prefix: &[u8], _after: &[u8]) -> Result<u64, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn last_key(&self, _prefix: &[u8]) -> Result<Option<Box<[u8]>>, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn count(&mut self, _database: u8) -> Result<u64, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn publish(&mut self, _message: ChannelMessage<'_>, _shared: &SharedState) -> Result<usize, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn is_unchanged(&mut self, _key: &[u8], _since: u64) -> Result<bool, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Whether an earlier command of this batch has changed a key that this run has read.
    fn was_changed_in_batch(&self, _key: &[u8]) -> bool {
        false
    }
    fn check_reads(&mut self) -> Result<(), Stop> {
        Ok(())
    }
    fn note_delivery(&mut self) {}
    /// Whether `notify` may have an effect.
    fn lists_events(&self) -> bool {
        false
    }
    fn notify(&mut self, _event: KeyEvent<'_>) {}
    fn audit(&mut self, act: AuditedAct) {
        act.log();
    }
    /// Announces a write that the command can do without, and returns whether to make the write. If the entry is
    /// refused for lack of space, the command runs again and gets false.
    fn begin_optional_write(&mut self) -> bool {
        false
    }
    fn run_again(&mut self, _position: Option<StepPosition>) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn step_position(&self) -> Option<&StepPosition> {
        None
    }
    /// Whether the run has changed a key or published.
    fn has_effects(&self) -> bool {
        false
    }
    fn store(&self) -> Result<&Values, Stop> {
        Err(Stop::NeedsExecutor)
    }
    /// Returns the store, if replies may pin its values.
    fn values(&self) -> Option<&Values> {
        None
    }
    fn applied_state(&mut self) -> Result<&Values, Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn write_alone(&mut self, _ops: &[Op<'_>]) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
    fn chain_end(&self, _key: &[u8]) -> Option<ChainLink> {
        None
    }
    fn write_link(&mut self, _ops: &[Op<'_>], _key: &[u8], _link: ChainLink) -> Result<(), Stop> {
        Err(Stop::NeedsExecutor)
    }
}

/// Adds the condition that the client's user is unchanged.
fn with_user_check<'a, 'o>(permissions: &'o Permissions, ops: &'a [Op<'o>]) -> Cow<'a, [Op<'o>]> {
    let Permissions::User(user) = permissions else { return ops.into() };
    let user_is_unchanged = Op::from(Operation::Check { key: &user.key, version: user.version });
    [&[user_is_unchanged], ops].concat().into()
}

/// How far a command has come that goes through all keys in several entries.
#[derive(Clone, Debug)]
pub(crate) struct StepPosition {
    pub(crate) database: u8,
    /// The last name that is done, and the last that is to be done.
    pub(crate) after: Box<[u8]>,
    pub(crate) last: Box<[u8]>,
}

/// An act for the audit log, which waits until its transaction has taken effect.
#[derive(Debug)]
pub(crate) struct AuditedAct {
    principal: Arc<Principal>,
    pub(crate) what: (Act, Vec<u8>),
}

impl AuditedAct {
    pub(crate) fn log(self) {
        let (act, detail) = self.what;
        self.principal.audit(act, detail);
    }
}

/// A transaction of one client.
pub(crate) struct Txn<'t> {
    pub(super) view: &'t mut dyn KeyspaceView,
    /// Those that hold in all databases. A confined user has its grants in `home`.
    pub(crate) permissions: &'t Permissions,
    home: Option<&'t Home>,
    /// The client whose acts are logged.
    pub(crate) principal: Option<&'t Arc<Principal>>,
    pub(crate) shared: &'t SharedState,
    /// The client whose commands are timed.
    pub(crate) client: Option<&'t ReplyQueue>,
    /// Whether the command is part of a MULTI or a script.
    pub(crate) is_nested: bool,
    /// Whether a script has called it.
    pub(crate) is_in_script: bool,
    /// Whether it is part of a MULTI that watches keys.
    pub(crate) is_watching: bool,
    /// Whether it gives a TTL to a key that its MULTI has just set with MSET.
    pub(crate) completes_mset: bool,
    /// Whether reserved keys may be used.
    pub(crate) is_system: bool,
    /// The session of the command's write, if it has one.
    pub(crate) session: Option<SessionWrite>,
    /// The database to which names refer.
    pub(crate) database: u8,
    /// Whether the command only runs to see if it would write. Its first change then ends it with
    /// [`Stop::NeedsExecutor`].
    pub(crate) is_probe: bool,
    /// Whether the entry must record a reply of any size, because a proxy has no other way to get a lost one.
    pub(crate) is_proxied: bool,
    /// Whether the command's lookups count as hits and misses.
    pub(super) counts_lookups: bool,
}

impl<'t> Txn<'t> {
    pub(crate) fn new(
        view: &'t mut dyn KeyspaceView,
        permissions: &'t Permissions,
        shared: &'t SharedState,
    ) -> Txn<'t> {
        Txn {
            view,
            permissions,
            home: None,
            principal: None,
            shared,
            client: None,
            is_nested: false,
            is_in_script: false,
            is_watching: false,
            completes_mset: false,
            is_system: false,
            session: None,
            database: 0,
            is_probe: false,
            is_proxied: false,
            counts_lookups: false,
        }
    }

    /// Like [`Txn::new`], for a client that may be confined.
    pub(crate) fn with_access(view: &'t mut dyn KeyspaceView, access: &'t Access, shared: &'t SharedState) -> Txn<'t> {
        Txn { home: access.home(), ..Txn::new(view, access, shared) }
    }

    /// Returns this transaction with its commands timed, and its acts logged.
    pub(crate) fn of_client<'c>(&'c mut self, client: &'c ReplyQueue, principal: &'c Arc<Principal>) -> Txn<'c> {
        Txn { view: &mut *self.view, client: Some(client), principal: Some(principal), ..*self }
    }

    pub(crate) fn access(&self) -> Access {
        Access::new(self.permissions.clone(), self.home.cloned())
    }

    pub(crate) fn is_confined(&self) -> bool {
        self.home.is_some()
    }

    /// Returns the client's permissions in the current database.
    pub(crate) fn permissions_here(&self) -> &'t Permissions {
        self.home.filter(|home| home.database == self.database).map_or(self.permissions, |home| &home.permissions)
    }

    /// Has an act logged once the transaction has taken effect.
    pub(crate) fn audit(&mut self, act: Act, detail: impl AsRef<[u8]>) {
        if let Some(principal) = self.principal {
            let what = (act, audit::shorten(detail.as_ref()).to_vec());
            self.view.audit(AuditedAct { principal: Arc::clone(principal), what });
        }
    }

    /// Does the `work` of the command `name`, and notes its time for INFO and SLOWLOG.
    pub(crate) fn timed<'a, T>(
        &mut self,
        name: &'static str,
        args: impl ExactSizeIterator<Item = &'a [u8]>,
        work: impl FnOnce(&mut Txn<'_>) -> T,
    ) -> T {
        let Some(client) = self.client else { return work(self) };
        let began = Instant::now();
        let result = work(self);
        let took = began.elapsed();
        self.shared.command_stats.add_run(name, took);
        self.shared.slow_commands.note(took, args, client, self.principal);
        result
    }

    /// Returns this transaction for the commands of a MULTI or a script.
    pub(crate) fn nested(&mut self) -> Txn<'_> {
        Txn { view: &mut *self.view, is_nested: true, ..*self }
    }

    /// Returns this transaction with access to the reserved keys. Fails unless the client is an admin.
    pub(crate) fn as_admin(&mut self) -> Result<Txn<'_>, Stop> {
        self.require(Need::Admin)?;
        Ok(self.as_system())
    }

    /// Returns this transaction with access to all keys, whoever the client is. Only for keys that the server chooses.
    pub(crate) fn as_system(&mut self) -> Txn<'_> {
        Txn {
            view: &mut *self.view,
            permissions: &Permissions::Root,
            home: None,
            is_system: true,
            database: 0,
            ..*self
        }
    }

    /// Returns this transaction with its names in another database.
    pub(crate) fn in_database(&mut self, database: u8) -> Txn<'_> {
        Txn { view: &mut *self.view, database, ..*self }
    }

    pub(crate) fn has_feature(&self, feature: Feature) -> Result<bool, Stop> {
        Ok(feature.is_available_at(self.level_for(feature)?))
    }

    pub(crate) fn level_for(&self, feature: Feature) -> Result<u32, Stop> {
        self.view.level_for(feature)
    }

    pub(crate) fn require_feature(&self, feature: Feature) -> Result<(), Stop> {
        let level = self.level_for(feature)?;
        Ok(feature.require(level).map_err(Fault::from)?)
    }

    /// Returns the key under which a name of the current database is stored.
    pub(crate) fn stored_key<'k>(&self, name: &'k [u8]) -> Result<Cow<'k, [u8]>, Stop> {
        // No stored key is empty. The empty name of another database is just as absent.
        if name.is_empty() && self.database == 0 { Ok(database_key(1, name)) } else { self.stored_bound(name) }
    }

    /// Like [`Txn::stored_key`], for a prefix or a cursor. An empty one stands for the start of the current database.
    fn stored_bound<'k>(&self, name: &'k [u8]) -> Result<Cow<'k, [u8]>, Stop> {
        if self.database == 0 {
            return Ok(name.into());
        }
        self.require_feature(Feature::Collections)?;
        let key = database_key(self.database, name);
        let maximum = MAX_KEY - (key.len() - name.len());
        if name.len() > maximum {
            Err(Stop::beyond_limit(format_args!("a key in this database has at most {maximum} bytes")))
        } else {
            Ok(key)
        }
    }

    /// Counts work on collections against the limits of the command. A
    /// [`Collection`](crate::keyspace::collection::Collection) counts its own accesses, so call this only for work or
    /// memory beyond them.
    pub(crate) fn charge(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        self.view.charge(elements, bytes)
    }

    /// Counts the memory of items that the command collects, with `bytes` in all. Outside the executor, the number of
    /// elements in [`Txn::charge`] bounds that memory.
    pub(crate) fn charge_items(&mut self, count: usize, bytes: usize) -> Result<(), Stop> {
        let Ok(meter) = self.meter() else { return Ok(()) };
        meter.charge(0, count.saturating_mul(ITEM_OVERHEAD).saturating_add(bytes))
    }

    /// Moves the command to the executor, which bounds its memory, unless it runs there.
    pub(crate) fn require_executor(&mut self) -> Result<(), Stop> {
        self.meter().map(drop)
    }

    /// Returns the account of the run's time and memory. Only the executor has one.
    pub(crate) fn meter(&mut self) -> Result<&mut Meter, Stop> {
        self.view.meter()
    }

    /// Fails if a long run has read keys from different states. Code that could loop on such reads calls this often.
    pub(crate) fn check_reads(&mut self) -> Result<(), Stop> {
        self.view.check_reads()
    }

    /// Runs `work`, which frees all the memory that it is charged for.
    pub(crate) fn briefly<T>(&mut self, work: impl FnOnce(&mut Self) -> T) -> T {
        let Ok(before) = self.meter().map(|meter| meter.working()) else { return work(self) };
        let result = work(self);
        if let Ok(meter) = self.meter() {
            meter.rewind(before);
        }
        result
    }

    /// Checks that the command may change a key.
    pub(super) fn require_write(&self, key: &[u8]) -> Result<(), Stop> {
        self.require(Need::Write(key))?;
        if self.is_probe { Err(Stop::NeedsExecutor) } else { Ok(()) }
    }

    /// Fails for the empty key. A command that changes another key first must call this before that change.
    pub(crate) fn require_storable(&self, key: &[u8]) -> Result<(), Stop> {
        if key.is_empty() { Err(Fault::key_length(key, self.shared.limits.key_bytes_max).into()) } else { Ok(()) }
    }

    pub(crate) fn require(&self, need: Need<'_>) -> Result<(), Stop> {
        let names_reserved_key = matches!(need, Need::Read(key) | Need::Write(key) if is_reserved(key));
        if names_reserved_key && !self.is_system {
            return Err(Stop::Abort(RESERVED.into()));
        }
        if !self.permissions_here().include(need) {
            self.require_own_database()?;
            return Err(Stop::Abort(Fault::FORBIDDEN));
        }
        Ok(())
    }

    /// Fails if the client is confined to another database than the current one.
    pub(crate) fn require_own_database(&self) -> Result<(), Stop> {
        match self.home {
            Some(home) if home.database != self.database => Err(Stop::Abort(Fault::confined_to(home.database))),
            _ => Ok(()),
        }
    }

    /// Returns the leader time.
    pub(crate) fn now(&mut self) -> LeaderTimeSample {
        self.view.now().leader
    }

    /// Returns the leader time, with the real time.
    pub(crate) fn clocks(&mut self) -> ClockSample {
        self.view.now()
    }

    /// Reads a string. Fails with WRONGTYPE for a collection.
    pub(crate) fn get(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        self.get_any(key)?.map(KeyEntry::string).transpose()
    }

    /// Reads a key of any type.
    pub(crate) fn get_any(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        self.require(Need::Read(key))?;
        let entry = self.view.get(&self.stored_key(key)?)?;
        self.count_lookup(entry.is_some());
        Ok(entry.map(|entry| KeyEntry { database: self.database, ..entry }))
    }

    pub(super) fn count_lookup(&self, is_hit: bool) {
        if self.counts_lookups {
            let counter = if is_hit { &self.shared.hits } else { &self.shared.misses };
            counter.increment();
        }
    }

    /// Returns the type of a key that [`Txn::names`] has listed. It is validated with the list.
    pub(crate) fn listed_type(&mut self, key: &[u8]) -> Result<Option<ValueType>, Stop> {
        self.require(Need::Read(key))?;
        Ok(self.view.peek(&self.stored_key(key)?)?.map(|entry| entry.kind.value_type))
    }

    /// Reads several keys of any type from one state, and returns the log index of that state. Two calls of
    /// [`Txn::get`] could see half of a write.
    pub(crate) fn get_all(&mut self, keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        self.charge_items(keys.len(), 0)?;
        for key in keys {
            self.require(Need::Read(key))?;
        }
        let (index, mut entries) = if self.database == 0 && keys.iter().all(|key| !key.is_empty()) {
            self.view.get_all(keys)?
        } else {
            let stored: Vec<_> = keys.iter().map(|key| self.stored_key(key)).collect::<Result<_, _>>()?;
            self.view.get_all(&stored.iter().map(|key| &**key).collect::<Vec<_>>())?
        };
        for entry in &mut entries {
            self.count_lookup(entry.is_some());
            if let Some(entry) = entry {
                entry.database = self.database;
            }
        }
        Ok((index, entries))
    }

    /// Returns the leader time at which a key expires, or 0 if it has no TTL. For a leased key, that is the expiry time
    /// of its lease. The result must not be stored.
    pub(crate) fn deadline(&mut self, entry: &KeyEntry) -> Result<u64, Stop> {
        let field = self.unleased_expiry(entry)?;
        Ok(if field == 0 { 0 } else { self.clocks().leader_deadline(field) })
    }

    /// Returns the expiry field of a key, or that of its lease.
    pub(crate) fn unleased_expiry(&mut self, entry: &KeyEntry) -> Result<u64, Stop> {
        let Some(lease) = lease_in(entry.expires_at) else { return Ok(entry.expires_at) };
        if self.is_nested {
            self.view.depend_on_lease(&lease_key(lease))?;
        }
        // Without its lease, the key is overdue.
        Ok(self.view.peek(&lease_key(lease))?.map_or(1, |lease| lease.expires_at))
    }

    /// Returns the version of `entry`, which belongs to `key`, or `None` if this transaction has written it.
    pub(crate) fn version(&self, key: &[u8], entry: &KeyEntry) -> Result<Option<u64>, Stop> {
        if entry.version != PENDING_VERSION {
            return Ok(Some(entry.version));
        }
        let key = self.stored_key(key)?;
        if self.view.was_changed_in_batch(&key) { Err(Stop::KeyBusy(key.into())) } else { Ok(None) }
    }

    /// In the executor: fails if the command's session has moved on. The session is read like any key, so commands of
    /// many sessions can share an entry, and all run again if one of the sessions changes first.
    pub(crate) fn check_session(&mut self) -> Result<(), Stop> {
        let Some(session) = self.session else { return Ok(()) };
        let key = session_key(session.id);
        match self.view.get(&key)?.map_or(0, |entry| entry.version) {
            // Another attempt has run in this batch, and its version is not known yet.
            PENDING_VERSION => Err(Stop::KeyBusy(key.into())),
            version if version == session.sequence => Ok(()),
            version => Err(Fault::repeated(version).into()),
        }
    }

    /// In the executor, as the last step after [`Txn::check_session`]: records the command and its result in its
    /// session.
    pub(crate) fn advance_session(&mut self, result: &[u8]) -> Result<(), Stop> {
        let Some(session) = self.session else { return Ok(()) };
        let expires_at = session.deadline(self.now());
        self.view.put(&session_key(session.id), Some(NewValue::string(session.record(result).into_vec(), expires_at)))
    }

    /// Whether a key exists. This needs write permission only: a client that may change a key may also know that it
    /// exists.
    pub(crate) fn exists_to_change(&mut self, key: &[u8]) -> Result<bool, Stop> {
        self.require(Need::Write(key))?;
        Ok(self.view.get(&self.stored_key(key)?)?.is_some())
    }

    /// For a solo job that will read the etcd counters of this key: see [`KeyspaceView::admit_read`].
    pub(crate) fn admit_counters(&self, key: &[u8]) -> Result<(), Stop> {
        match self.view.values().and_then(|values| values.store.lookup(key)) {
            Some(located) if located.has_counters() => {
                self.view.admit_read(&StoredValue { key: key.into(), located, range: 0..0 })
            }
            _ => Ok(()),
        }
    }

    /// Returns the maximum length of a value for `key`.
    pub(crate) fn value_bytes_max(&self, key: &[u8]) -> usize {
        (self.shared.limits.value_bytes_max as usize).min(MAX_BODY.saturating_sub(2 * key.len() + RECORD_OVERHEAD))
    }

    /// Sets a key. `expires_at` is its expiry field; see [`KeyEntry::expires_at`].
    pub(crate) fn put(&mut self, key: &[u8], value: Vec<u8>, expires_at: u64) -> Result<(), Stop> {
        self.put_value(key, NewValue::string(value, expires_at))
    }

    pub(super) fn put_value(&mut self, key: &[u8], value: NewValue) -> Result<(), Stop> {
        self.require_write(key)?;
        self.require_storable(key)?;
        // A receipt has an item of any allowed size, and its key.
        if !value.kind.is_collection() && !key.starts_with(RECEIPTS) {
            self.check_length(key, value.bytes.len())?;
        }
        self.view.put(&self.stored_key(key)?, Some(value))
    }

    pub(super) fn check_length(&self, key: &[u8], length: usize) -> Result<(), Stop> {
        if length > self.value_bytes_max(key) {
            return Err(Stop::beyond_limit("a value is longer than this server allows (--max-value-bytes)"));
        }
        Ok(())
    }

    pub(crate) fn remove(&mut self, key: &[u8]) -> Result<(), Stop> {
        self.require_write(key)?;
        if key.is_empty() {
            return Ok(());
        }
        self.view.put(&self.stored_key(key)?, None)
    }

    /// Like [`Txn::remove`], with the event `del` if the key exists.
    pub(crate) fn delete(&mut self, key: &[u8]) -> Result<(), Stop> {
        if self.view.lists_events() && self.exists_to_change(key)? {
            self.notify(EventClass::Generic, "del", key);
        }
        self.remove(key)
    }

    /// Sends a keyspace event for a key that the command has used, once the transaction has taken effect.
    pub(crate) fn notify(&mut self, class: EventClass, name: &'static str, key: &[u8]) {
        // A command that changes nothing may have run without the permission.
        if self.view.lists_events() && self.permissions_here().include(Need::Write(key)) {
            self.view.notify(KeyEvent::new(class, name, &database_key(self.database, key)));
        }
    }

    /// Writes as the last step of a command. If the command has read nothing, the write goes straight to the log, and
    /// its conditions are checked when it is applied. It sends the events `set`, `expire` and `del` itself.
    pub(crate) fn write(&mut self, operations: &[Operation<'_>], reply: WriteReply) -> CommandResult<'static> {
        self.submit(AtomicWrite { operations, session: self.session, counts: false, is_bulk: false, reply })
    }

    /// Like [`Txn::write`], with the higher limits of the executor. If `counts`, it tells `reply` how many of the keys
    /// existed.
    pub(crate) fn write_bulk(
        &mut self,
        operations: &[Operation<'_>],
        counts: bool,
        reply: WriteReply,
    ) -> CommandResult<'static> {
        self.submit(AtomicWrite { operations, session: None, counts, is_bulk: true, reply })
    }

    fn submit(&mut self, write: AtomicWrite<'_>) -> CommandResult<'static> {
        self.require_operations(write.operations)?;
        if self.database == 0 {
            return self.view.write(write);
        }
        let keys: Vec<_> =
            write.operations.iter().map(|operation| self.stored_key(operation.key())).collect::<Result<_, _>>()?;
        let operations: Vec<_> =
            write.operations.iter().zip(&keys).map(|(operation, key)| with_key(*operation, key)).collect();
        self.view.write(AtomicWrite { operations: &operations, ..write })
    }

    /// Writes, and reads keys immediately before or after the write. The caller must check the read permissions. The
    /// command runs twice: the first run proposes the entry, and the second receives its outcome. Only for database 0.
    pub(crate) fn write_and_read(
        &mut self,
        operations: &[Operation<'_>],
        looks: TransactionReads,
    ) -> Result<Transacted, Stop> {
        self.require_operations(operations)?;
        let mut done = self.view.write_and_read(operations, self.session, looks)?;
        if let Err((operation, current)) = &mut done.result {
            *operation = guards_of(operations, self.session).explain(*operation, *current)?;
        }
        Ok(done)
    }

    fn require_operations(&self, operations: &[Operation<'_>]) -> Result<(), Stop> {
        for operation in operations {
            // A failed condition reveals the version, so it needs read permission. Learning that a deleted key existed
            // does not.
            let is_unconditional = matches!(
                operation,
                Operation::Set { .. }
                    | Operation::SetWithLife { .. }
                    | Operation::Delete { .. }
                    | Operation::Remove { .. }
            );
            if !is_unconditional {
                self.require(Need::Read(operation.key()))?;
            }
            self.require_storable(operation.key())?;
            let Some(change) = operation.change() else { continue };
            self.require_write(operation.key())?;
            // Arguments built by a script have not passed the parser's length check.
            if self.is_nested
                && let Change::Stored { value, .. } = change
            {
                self.check_length(operation.key(), value.len())?;
            }
        }
        Ok(())
    }

    /// Returns the first keys after `after` that start with `prefix`: at most `limit`, and fewer if they are long.
    /// Outside a MULTI or a script, other keys may appear before the command commits.
    pub(crate) fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Names, Stop> {
        let mut names = Vec::new();
        let has_more = self.copy_names(prefix, after, limit, &mut |name| names.push(name.into()))?;
        Ok((names, has_more))
    }

    /// Like [`Txn::names`], but lends each name to `copy`, which may run under the lock of the index.
    pub(crate) fn copy_names(
        &mut self,
        prefix: &[u8],
        after: &[u8],
        limit: usize,
        copy: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, Stop> {
        self.require(Need::ReadAll(prefix))?;
        if self.database == 0 {
            if is_reserved(prefix) && !self.is_system {
                return Ok(false);
            }
            self.note_listing(prefix)?;
            return self.view.names(prefix, after, limit, copy);
        }
        let stored_prefix = self.stored_bound(prefix)?;
        let stored_after = self.stored_bound(after)?;
        self.note_listing(&stored_prefix)?;
        let name_start = stored_prefix.len() - prefix.len();
        self.view.names(&stored_prefix, &stored_after, limit, &mut |key| copy(&key[name_start..]))
    }

    /// Estimates how many keys [`Txn::names`] would find without a limit. The number is not validated, and ignores the
    /// transaction's own changes.
    pub(crate) fn count_after(&self, prefix: &[u8], after: &[u8]) -> Result<u64, Stop> {
        self.require(Need::ReadAll(prefix))?;
        self.view.count_after(&self.stored_bound(prefix)?, &self.stored_bound(after)?)
    }

    /// Returns the greatest name, which is empty if there is none. The result is not validated.
    pub(crate) fn last_name(&self) -> Result<Box<[u8]>, Stop> {
        self.require(Need::ReadAll(&[]))?;
        let prefix = self.stored_bound(&[])?;
        Ok(self.view.last_key(&prefix)?.map_or_else(Box::default, |key| key[prefix.len()..].into()))
    }

    /// Makes a MULTI or a script depend on what it is about to list. Of the system's keys it lists only receipts, in a
    /// flush, and a new receipt also changes a list of the flushed database.
    fn note_listing(&mut self, stored_prefix: &[u8]) -> Result<(), Stop> {
        if self.is_nested && !self.is_system { self.view.depend_on_prefix(stored_prefix) } else { Ok(()) }
    }

    /// Returns the number of keys. It is validated like [`Txn::names`].
    pub(crate) fn count(&mut self) -> Result<u64, Stop> {
        self.require(Need::User)?;
        self.require_own_database()?;
        let stored_prefix = self.stored_bound(&[])?;
        self.note_listing(&stored_prefix)?;
        self.view.count(self.database)
    }

    /// Sends a message once the transaction has taken effect, and returns the number of subscribers.
    pub(crate) fn publish(&mut self, name: &[u8], is_shard: bool, payload: &[u8]) -> Result<usize, Stop> {
        let access = self.access();
        let topic = TopicName { space: access.space(), is_shard, name };
        if !may_publish(&access, topic) {
            return Err(Stop::Abort(Fault::FORBIDDEN_CHANNEL));
        }
        // The arguments that a script passes have met no limit yet.
        if payload.len() > MAX_VALUE {
            return Err(Stop::beyond_limit("a message is longer than 64 MiB; split it"));
        }
        self.view.publish(ChannelMessage { channel: &topic.stored(), payload }, self.shared)
    }

    /// Whether a key has not been written, removed or expired since the state with the log index `since`.
    pub(crate) fn is_unchanged(&mut self, key: &[u8], since: u64) -> Result<bool, Stop> {
        self.require(Need::Read(key))?;
        self.view.is_unchanged(&self.stored_key(key)?, since)
    }

    /// Marks the command as that of a queue's consumer, although it may remove nothing.
    pub(crate) fn note_delivery(&mut self) {
        self.view.note_delivery();
    }

    /// Has the command run again after its changes have taken effect. Only the reply of the last run is sent.
    pub(crate) fn run_again(&mut self) -> Result<(), Stop> {
        self.view.run_again(None)
    }

    /// Like [`Txn::run_again`]. Once this run has taken effect, the next finds `position` in [`Txn::step_position`].
    pub(crate) fn run_again_from(&mut self, position: StepPosition) -> Result<(), Stop> {
        self.view.run_again(Some(position))
    }

    pub(crate) fn step_position(&self) -> Option<&StepPosition> {
        self.view.step_position()
    }

    /// See [`KeyspaceView::begin_optional_write`].
    pub(crate) fn begin_optional_write(&mut self) -> bool {
        self.view.begin_optional_write()
    }

    /// Returns the store itself, if the client has the permission `need`. Only for commands with the flag `DIRECT`.
    pub(crate) fn store(&self, need: Need<'_>) -> Result<&Values, Stop> {
        self.require(need)?;
        self.view.store()
    }

    /// Returns the applied state, for a read that joins no read set and needs no permission.
    pub(crate) fn unvalidated_values(&self) -> Option<&Values> {
        self.view.values()
    }

    /// For a solo job: returns the applied state, without the changes of the batch. The job must check permissions
    /// itself. Unless it calls [`Txn::write_alone`], its result is confirmed by ReadIndex.
    pub(crate) fn applied_state(&mut self) -> Result<&Values, Stop> {
        self.view.applied_state()
    }

    /// For a solo job that is about to write: voids its entry if any key with this prefix changes first.
    pub(crate) fn depend_on_prefix(&mut self, prefix: &[u8]) -> Result<(), Stop> {
        self.view.depend_on_prefix(prefix)
    }

    /// For a solo job, as its last step: proposes an entry with these operations, which must include the conditions for
    /// all that it has read. If one fails, the job runs again.
    pub(crate) fn write_alone(&mut self, ops: &[Op<'_>]) -> Result<(), Stop> {
        self.view.write_alone(&with_user_check(self.permissions, ops))
    }

    /// For a solo job: returns the put of this key in this batch that its own may follow.
    pub(crate) fn chain_end(&self, key: &[u8]) -> Option<ChainLink> {
        self.view.chain_end(key)
    }

    /// Like [`Txn::write_alone`], for a put of `key` that others may follow, and that follows [`Txn::chain_end`].
    pub(crate) fn write_link(&mut self, ops: &[Op<'_>], key: &[u8], link: ChainLink) -> Result<(), Stop> {
        self.view.write_link(&with_user_check(self.permissions, ops), key, link)
    }
}
