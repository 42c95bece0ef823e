//! Procedures: commands on any number of keys, which need not be known in advance. All their changes take effect
//! atomically.

use crate::commands::errors::error_line;
use crate::compat::evaluator::update::{Answer, State, Update};
use crate::keyspace::blind::too_many_keys;
use crate::keyspace::txn::{KeyEntry, Stop, Txn};
use crate::replica::outcome::Value;
use crate::replica::permissions::Permissions;
use crate::replica::time::LeaderTimeSample;
use crate::service::fault::{Fault, FaultKind};
use crate::service::replies::reply::PENDING_VERSION;
use crate::storage::files::record::MAX_BODY;
use apexkv_client::user::Need;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The maximum bytes of the key names that a procedure lists.
const NAMES_BYTES_MAX: usize = 4 << 20;
/// The maximum bytes of the values that it reads.
const WORKING_BYTES_MAX: usize = 3 * MAX_BODY;
/// The maximum deliveries of its messages, if it has several.
const DELIVERIES_MAX: usize = 100_000;
/// How many names are taken from the store at a time.
const NAMES_PAGE: usize = 1_000;

type ProcedureFn = dyn Fn(&mut Keys<'_>) -> Result<Value, Halt> + Send + Sync;

/// A command on any keys. It runs again if its entry is refused, so it must keep no state between runs.
#[derive(Clone)]
pub struct Procedure(Arc<ProcedureFn>);

impl Procedure {
    /// Wraps a function as one command.
    pub fn new(run: impl Fn(&mut Keys<'_>) -> Result<Value, Halt> + Send + Sync + 'static) -> Procedure {
        Procedure(Arc::new(run))
    }

    /// Runs it as part of another procedure, which must propagate any [`Halt`].
    pub fn run(&self, keys: &mut Keys<'_>) -> Result<Value, Halt> {
        (self.0)(keys)
    }
}

impl PartialEq for Procedure {
    fn eq(&self, other: &Procedure) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Procedure {}

impl fmt::Debug for Procedure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a program")
    }
}

/// Why a procedure ended without a result. Its changes are dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Halt {
    /// An entry in flight changes this key. The procedure runs again after that entry.
    Held(Box<[u8]>),
    /// This node cannot read a value, for this reason.
    Unread(String),
    /// The procedure exceeds a limit. The error for the client starts with its code.
    Refused(String),
    /// The client has no permission to do this.
    Denied,
}

impl Halt {
    pub(super) fn of(stop: Stop) -> Halt {
        match stop {
            Stop::KeyBusy(key) => Halt::Held(Box::from(&*key)),
            Stop::Error(fault) | Stop::Abort(fault) => match fault.kind {
                FaultKind::Failed => Halt::Unread(fault.text.into_owned()),
                FaultKind::Forbidden { .. } => Halt::Denied,
                _ => Halt::Refused(error_line(&fault).into_owned()),
            },
            Stop::Rerun(reason) => unreachable!("{reason:?} needs a store, and the source of a procedure has none"),
            Stop::NeedsExecutor | Stop::Proposed => unreachable!("the overlay view never ends a command with {stop:?}"),
        }
    }

    pub(super) fn into_stop(self) -> Stop {
        match self {
            Halt::Held(key) => Stop::KeyBusy(key.into()),
            Halt::Unread(reason) => Stop::Abort(Fault::failed(reason)),
            Halt::Refused(text) => Stop::Abort(Fault::coded(text)),
            Halt::Denied => Stop::Abort(Fault::FORBIDDEN),
        }
    }
}

/// The keys as a procedure sees them: the store, the earlier changes of the batch, and its own changes. If a method
/// returns a [`Halt`], the procedure must propagate it.
pub struct Keys<'a> {
    txn: Txn<'a>,
    moment: LeaderTimeSample,
    value_bytes_max: usize,
    /// The keys that the procedure has used, and whether it has changed them.
    used: BTreeMap<Box<[u8]>, bool>,
    /// Bytes of the values that it has read. A [`Source`](crate::evaluator::Source) loads each into memory.
    read_bytes: usize,
    /// What [`Keys::get`] has returned last.
    last: Option<State>,
    runs_again: bool,
    messages: usize,
    deliveries: usize,
}

impl Keys<'_> {
    pub(super) fn new<'a>(txn: &'a mut Txn<'_>, value_bytes_max: usize) -> Keys<'a> {
        let mut txn = txn.nested();
        // The caller decides whether reserved keys are allowed.
        txn.is_system = true;
        let moment = txn.now();
        Keys {
            txn,
            moment,
            value_bytes_max,
            used: BTreeMap::new(),
            read_bytes: 0,
            last: None,
            runs_again: false,
            messages: 0,
            deliveries: 0,
        }
    }

    pub(super) fn has_changed(&self) -> bool {
        self.used.values().any(|is_changed| *is_changed)
    }

    pub(super) fn update(&mut self, key: &[u8], update: &Update<'_>) -> Result<Answer, Halt> {
        self.txn.require(Need::Write(key)).map_err(Halt::of)?;
        let (version, mut state) = self.read(key)?.unzip();
        let version = match version {
            Some(PENDING_VERSION) => None,
            stored => Some(stored.unwrap_or(0)),
        };
        let answer = update.run(&mut state, version, &self.moment, self.value_bytes_max(key));
        if answer.changes() {
            self.write(key, state)?;
        }
        Ok(answer)
    }

    /// Notes the use of a key.
    fn note(&mut self, key: &[u8], entry: Option<&KeyEntry>) -> Result<(), Halt> {
        if !self.has_met(key) {
            self.used.insert(key.into(), false);
            self.read_bytes += entry.map_or(0, KeyEntry::len);
        }
        if self.read_bytes > WORKING_BYTES_MAX {
            return Err(beyond_limit("too many bytes for one transaction; split it"));
        }
        Ok(())
    }

    fn read(&mut self, key: &[u8]) -> Result<Option<(u64, State)>, Halt> {
        let entry = self.txn.get(key).map_err(Halt::of)?;
        self.note(key, entry.as_ref())?;
        let Some(entry) = entry else { return Ok(None) };
        let value = self.txn.value(key, &entry).map_err(Halt::of)?;
        Ok(Some((entry.version, State { value, life: entry.expires_at })))
    }

    fn write(&mut self, key: &[u8], state: Option<State>) -> Result<(), Halt> {
        self.used.insert(key.into(), true);
        let written = match state {
            Some(State { value, life }) => self.txn.put(key, value, life),
            None => self.txn.remove(key),
        };
        written.map_err(Halt::of)
    }

    /// Returns the value of a key, with its expiry time.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<&State>, Halt> {
        self.last = self.read(key)?.map(|(_, state)| state);
        Ok(self.last.as_ref())
    }

    /// Whether a key exists. Needs write permission only.
    pub fn is_there(&mut self, key: &[u8]) -> Result<bool, Halt> {
        let exists = self.txn.exists_to_change(key).map_err(Halt::of)?;
        // The value is in memory even if the client may not read it.
        let mut root = self.txn.nested();
        root.permissions = &Permissions::Root;
        let entry = root.get(key).map_err(Halt::of)?;
        self.note(key, entry.as_ref())?;
        Ok(exists)
    }

    /// Sets or removes the value of a key.
    pub fn put(&mut self, key: &[u8], state: Option<State>) -> Result<(), Halt> {
        // This makes the stored version a condition of the entry.
        self.is_there(key)?;
        if state.as_ref().is_some_and(|state| state.value.len() > self.value_bytes_max(key)) {
            return Err(beyond_limit("a value is longer than this server allows (--max-value-bytes)"));
        }
        self.write(key, state)
    }

    /// Returns the stored version of a key, or 0 if it is absent. Returns `None` if this batch has changed the key, or
    /// removes it as expired.
    pub fn version(&mut self, key: &[u8]) -> Result<Option<u64>, Halt> {
        let entry = self.txn.get(key).map_err(Halt::of)?;
        self.note(key, entry.as_ref())?;
        let is_unchanged = !self.used[key] && self.txn.is_unchanged(key, u64::MAX).map_err(Halt::of)?;
        Ok(is_unchanged.then(|| entry.map_or(0, |entry| entry.version)))
    }

    /// Whether the procedure has used a key.
    pub fn has_met(&self, key: &[u8]) -> bool {
        self.used.contains_key(key)
    }

    /// Returns the keys that start with `prefix`, in byte order. They are not a condition of the entry, so others may
    /// appear before it is applied.
    pub fn names(&mut self, prefix: &[u8]) -> Result<BTreeSet<Box<[u8]>>, Halt> {
        let mut names = BTreeSet::<Box<[u8]>>::new();
        let mut bytes = 0;
        loop {
            let after: &[u8] = names.last().map_or(&[], |last| last);
            let (page, more) = self.txn.names(prefix, after, NAMES_PAGE).map_err(Halt::of)?;
            bytes += page.iter().map(|name| name.len() + size_of::<Box<[u8]>>()).sum::<usize>();
            if bytes > NAMES_BYTES_MAX {
                return Err(Halt::Refused("ERR the names have more than 4 MiB; use SCAN".to_owned()));
            }
            names.extend(page);
            if !more {
                return Ok(names);
            }
        }
    }

    /// Returns the first keys after `after` that start with `prefix`: at most `limit`, and fewer if they exceed 4 MiB.
    /// They are not a condition of the entry.
    pub fn some_names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Vec<Box<[u8]>>, Halt> {
        self.txn.names(prefix, after, limit).map(|(names, _)| names).map_err(Halt::of)
    }

    /// Returns the number of keys. It is not a condition of the entry.
    pub fn count(&mut self) -> Result<u64, Halt> {
        self.txn.count().map_err(Halt::of)
    }

    /// Returns the leader time, by which keys expire.
    pub fn moment(&self) -> LeaderTimeSample {
        self.moment
    }

    /// Returns the maximum length of a value for `key`.
    pub fn value_bytes_max(&self, key: &[u8]) -> usize {
        self.value_bytes_max.min(self.txn.value_bytes_max(key))
    }

    /// Publishes a message once the procedure's changes have taken effect. `listeners` is the number of subscribers,
    /// for the delivery limit.
    pub fn publish(&mut self, channel: &[u8], message: &[u8], listeners: usize) -> Result<(), Halt> {
        self.txn.publish(channel, false, message).map_err(Halt::of)?;
        self.messages += 1;
        self.deliveries = self.deliveries.saturating_add(listeners);
        if self.messages > 1 && self.deliveries > DELIVERIES_MAX {
            return Err(beyond_limit("too many subscribers for one transaction; publish outside it"));
        }
        Ok(())
    }

    /// Has the procedure run again after its changes have taken effect. Only the last result is returned.
    pub fn go_on(&mut self) {
        self.runs_again = true;
        self.txn.run_again().expect("the overlay view runs commands again");
    }

    /// Fails if a nested procedure has called [`Keys::go_on`], because only a whole procedure can run again.
    pub fn is_done(&self) -> Result<(), Halt> {
        if self.runs_again { Err(Halt::of(too_many_keys())) } else { Ok(()) }
    }
}

fn beyond_limit(what: &str) -> Halt {
    Halt::of(Stop::beyond_limit(what))
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::Procedure as Program;
