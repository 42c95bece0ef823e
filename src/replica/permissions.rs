//! A client's permissions, and the user record that they come from.
//!
//! The connection's thread checks a request against the applied state, and the request then carries these permissions
//! with it. A write enters the log only if no earlier entry has changed them. A read gets its reply only if they are
//! still valid after its value was fetched. So no request that starts after a revocation was acknowledged is served,
//! not even by the next leader, which may have the revocation in its log without having applied it.

use crate::storage::index::store::Store;
use apexkv_client::user::{Need, User};
use std::sync::Arc;

/// What a client may do.
#[derive(Clone, Debug, Default)]
pub enum Permissions {
    /// Everything, regardless of the user records: the client is root, or the node itself.
    #[default]
    Root,
    /// Everything, as long as no user exists.
    Open,
    /// Nothing: the client logged in as root with a wrong secret.
    Stranger,
    /// What the user's record allows.
    User(Arc<UserRecord>),
}

/// The record of a client's user.
#[derive(Debug)]
pub struct UserRecord {
    /// The record's key.
    pub key: Box<[u8]>,
    /// The record's version; 0 if it does not exist.
    pub version: u64,
    /// The index of the last change to any user when the record was looked up. Until the next change, no new lookup is
    /// needed.
    pub users: u64,
    /// `None` if the client may do nothing, because the user was deleted or its secret was replaced.
    pub user: Option<User>,
}

impl Permissions {
    /// Whether these permissions cover what a request needs.
    pub fn include(&self, need: Need<'_>) -> bool {
        match self {
            Permissions::Root | Permissions::Open => true,
            Permissions::Stranger => false,
            Permissions::User(record) => record.user.as_ref().is_some_and(|user| user.may(need)),
        }
    }

    pub(crate) fn may_write_some_key(&self) -> bool {
        let writes = |user: &User| !user.disabled && (user.admin || user.grants.iter().any(|grant| grant.write));
        match self {
            Permissions::User(record) => record.user.as_ref().is_some_and(writes),
            other => other.include(Need::Admin),
        }
    }

    pub(crate) fn may_back_up(&self) -> bool {
        match self {
            Permissions::User(record) => record.user.as_ref().is_some_and(User::may_back_up),
            other => other.include(Need::Admin),
        }
    }

    /// Whether these permissions are unchanged in a state whose last change to any user was entry `users`. `version_of`
    /// returns the version of a user's record, if it is known for certain.
    pub fn hold(&self, users: u64, version_of: impl Fn(&[u8]) -> Option<u64>) -> bool {
        match self {
            Permissions::Root | Permissions::Stranger => true,
            Permissions::Open => users == 0,
            Permissions::User(record) => users == record.users || version_of(&record.key) == Some(record.version),
        }
    }

    /// Whether these permissions are unchanged in the applied state.
    pub fn hold_in(&self, store: &Store) -> bool {
        self.hold(store.users(), |key| Some(store.lookup(key).map_or(0, |found| found.version)))
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{Permissions as Rights, UserRecord as Record};
