//! Authentication and permissions. User records are in the store; the root secret is a file on each node. `caller` has
//! the login state of a connection, and `identity` its credentials.
//!
//! A client that has not logged in acts as the user `default`, if that user exists and has no secret. This lets an open
//! cluster introduce users without downtime: `default` keeps all permissions until the last application logs in.
//!
//! Authentication is required on a node that has a root secret, and on every node whose state contains a user. There is
//! no switch to forget. A cluster that has ever had a user never becomes open again, because a removed user leaves an
//! empty record.

pub(crate) mod caller;
pub(crate) mod identity;

use crate::replica::permissions::{Permissions, UserRecord};
use crate::service::users::identity::{ClientIdentity, DEFAULT};
use crate::storage::files::reserved::user_key;
use crate::storage::index::store::Store;
use apexkv_client::input::clean_secret;
use apexkv_client::user::{Hash, ROOT, User};
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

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

    /// Returns the permissions of `identity`. `last_change` is the result of [`Users::last_change`] from before the
    /// lookup.
    fn permissions_of(&self, identity: &ClientIdentity, last_change: u64) -> Permissions {
        let name = identity.name().unwrap_or(DEFAULT);
        if name == ROOT {
            let is_root = self.root.as_ref().is_some_and(|root| identity.has_secret(&*root.lock()));
            return if is_root { Permissions::Root } else { Permissions::Stranger };
        }
        let key = user_key(name.as_bytes());
        let mut version = 0;
        let mut user = None;
        if let Some(store) = self.store.get()
            && let Some(found) = store.lookup(&key)
        {
            let mut record = Vec::new();
            match store.read(&key, &found, &mut record) {
                Ok(()) => user = User::decode(&record),
                Err(error) => {
                    log::error!(target: "read_refused", "the record of the user {name} cannot be read: {error}")
                }
            }
            version = found.version;
        }
        let user = user.filter(|user| !user.disabled && identity.has_secret(&user.secrets));
        Permissions::User(Arc::new(UserRecord { key, version, users: last_change, user }))
    }
}
