//! Authentication and permissions. User records are in the store; the root secret is a file on each node. `caller` has
//! the login state of a connection, `identity` its credentials, and `access` its permissions in each database. `logins`
//! counts the connections of each user, and `audit` logs what users do.
//!
//! A client that has not logged in acts as the user `default`, if that user exists and has no secret. This lets an open
//! cluster introduce users without downtime: `default` keeps all permissions until the last application logs in.
//!
//! Authentication is required on a node that has a root secret, and on every node whose state contains a user. There is
//! no switch to forget. A cluster that has ever had a user never becomes open again, because a removed user leaves an
//! empty record.

pub(crate) mod access;
pub(crate) mod audit;
pub(crate) mod caller;
pub(crate) mod identity;
mod logins;

use crate::replica::permissions::{Permissions, UserRecord};
use crate::runtime::metrics::Metrics;
use crate::service::users::access::Access;
use crate::service::users::audit::AuditLog;
use crate::service::users::identity::{ClientIdentity, DEFAULT};
use crate::service::users::logins::{LoginUse, Logins};
use crate::storage::files::reserved::user_key;
use crate::storage::index::store::Store;
use apexkv_client::input::clean_secret;
use apexkv_client::user::{Account, Hash, ROOT, User};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The error for a client whose permissions this node cannot check; see [`Users::awaits_records`].
pub(crate) const AWAITS_RECORDS: &str =
    "this node is being refilled, and does not know the users yet; try another node";

/// The users of a node.
#[derive(Default)]
pub struct Users {
    /// The hashes of the root secret, if this node has one: exactly as in its file, and without what an editor may have
    /// added.
    root: Option<Mutex<[Hash; 2]>>,
    /// How often the root secret has changed.
    root_changes: AtomicU64,
    /// `--insecure`: secrets may cross the network unencrypted.
    insecure: bool,
    /// Empty until the log has been recovered.
    store: OnceLock<Arc<Store>>,
    /// This node has started under a vote floor, because it dropped or quarantined its files.
    pub(crate) has_lost_files: AtomicBool,
    /// Another voter has said that clients must log in.
    pub(crate) is_login_required_elsewhere: AtomicBool,
    /// Empty until the client port is open.
    pub(crate) metrics: OnceLock<Arc<Metrics>>,
    logins: Logins,
    audit: AuditLog,
}

impl Users {
    /// Creates the users of a node from the hash of its root secret. If `insecure`, secrets may cross the network
    /// unencrypted.
    pub fn new(root: Option<Hash>, insecure: bool) -> Users {
        Users { root: root.map(|hash| Mutex::new([hash; 2])), insecure, ..Users::default() }
    }

    /// Starts to read user records from `store`.
    pub(crate) fn attach(&self, store: Arc<Store>) {
        assert!(self.store.set(store).is_ok(), "a node has one state");
    }

    /// Replaces the root secret. Connections that logged in with the old one lose their permissions.
    pub(crate) fn replace_root(&self, secret: &[u8]) {
        if let Some(root) = &self.root {
            let cleaned = clean_secret(secret);
            let hashes = [Hash::of(secret), Hash::of(cleaned.as_deref().unwrap_or(secret))];
            let before = std::mem::replace(&mut *root.lock(), hashes);
            if before != hashes {
                self.root_changes.fetch_add(1, SeqCst);
            }
        }
    }

    /// Returns the index of the last applied entry that changed a user, or 0.
    pub(crate) fn last_change(&self) -> u64 {
        self.store.get().map_or(0, |store| store.users())
    }

    /// Returns a number that grows whenever a user or the root secret changes.
    pub(crate) fn version(&self) -> u64 {
        self.last_change() + self.root_changes.load(SeqCst)
    }

    /// Whether the log has been recovered, so that user records are available.
    fn has_state(&self) -> bool {
        self.store.get().is_some()
    }

    /// Whether the cluster has users, but this node cannot check them until it is refilled.
    pub(crate) fn awaits_records(&self) -> bool {
        let is_empty = self.has_lost_files.load(SeqCst) && self.store.get().is_some_and(|store| store.applied() == 0);
        is_empty && (self.has_root() || self.is_login_required_elsewhere.load(SeqCst))
    }

    /// Whether all clients have [`Permissions::Open`] here only because this node awaits its records.
    pub(crate) fn is_wrongly_open(&self) -> bool {
        !self.has_root() && self.awaits_records()
    }

    pub(crate) fn has_root(&self) -> bool {
        self.root.is_some()
    }

    /// Whether clients must log in.
    pub(crate) fn require_login(&self) -> bool {
        self.root.is_some() || self.last_change() > 0
    }

    /// Whether a secret may be sent over a connection with this address: it is encrypted or local, or `--insecure` is
    /// set.
    fn trusts(&self, address: IpAddr, is_encrypted: bool) -> bool {
        is_encrypted || self.insecure || address.to_canonical().is_loopback()
    }

    /// Whether `user` may be stored. Without a root secret, the first user must be an admin who can log in, or nobody
    /// could create the next.
    pub(crate) fn may_store(&self, name: &str, user: &User) -> bool {
        let can_log_in = !user.disabled && (!user.secrets.is_empty() || name == DEFAULT);
        (user.admin && can_log_in) || self.require_login()
    }

    /// Returns the version of a user's record, or 0, and the user if it exists.
    pub(crate) fn account(&self, name: &str) -> (u64, Option<Account>) {
        let key = user_key(name.as_bytes());
        let Some((store, found)) = self.store.get().and_then(|store| Some((store, store.lookup(&key)?))) else {
            return (0, None);
        };
        let mut record = Vec::new();
        if let Err(error) = store.read(&key, &found, &mut record) {
            log::error!(target: "read_refused", "the record of the user {name} cannot be read: {error}");
            return (found.version, None);
        }
        (found.version, Account::decode(&record))
    }

    /// Returns the access of `identity`. `last_change` is the result of [`Users::last_change`] from before the lookup.
    fn access_of(&self, identity: &ClientIdentity, last_change: u64) -> Access {
        let name = identity.name().unwrap_or(DEFAULT);
        if name == ROOT {
            let is_root = self.root.as_ref().is_some_and(|root| identity.has_secret(&*root.lock()));
            return if is_root { Permissions::Root } else { Permissions::Stranger }.into();
        }
        let (version, account) = self.account(name);
        let record = |user| UserRecord { key: user_key(name.as_bytes()), version, users: last_change, user };
        match account.filter(|account| !account.user().disabled && identity.has_secret(&account.user().secrets)) {
            Some(account) => Access::of_account(&account, |user| record(Some(user))),
            None => Permissions::User(Arc::new(record(None))).into(),
        }
    }

    /// Returns the user with the most connections to this node, and their number.
    pub(crate) fn busiest_user(&self) -> Option<(String, usize)> {
        self.logins.busiest_user().filter(|_| self.require_login())
    }

    /// Reports who has logged in with the older one of two secrets, within this node's `uptime`.
    pub(crate) fn old_secret_report(&self, uptime: Duration) -> Value {
        let mut users = serde_json::Map::new();
        for ((name, hash), LoginUse { connections, at, address }) in self.logins.all() {
            let (_, account) = self.account(&name);
            if account
                .is_some_and(|account| hash.is_some_and(|hash| is_old_secret(account.user(), Hash::from_bytes(hash))))
            {
                let idle = if connections > 0 { Duration::ZERO } else { at.elapsed() };
                users.insert(
                    name,
                    json!({ "connections": connections, "idle_seconds": idle.as_secs(), "address": &*address }),
                );
            }
        }
        json!({ "uptime_seconds": uptime.as_secs(), "users": users })
    }
}

fn is_old_secret(user: &User, hash: Hash) -> bool {
    matches!(user.secrets[..], [older, newer] if older == hash && newer != hash)
}
