//! What a client may do, in each database.

use crate::replica::permissions::{Permissions, UserRecord};
use apexkv_client::user::{Account, Grant, Need, User};
use std::ops::Deref;
use std::sync::Arc;

/// The database of a confined user, and the user's permissions in it.
#[derive(Clone, Debug)]
pub(crate) struct Home {
    pub(crate) database: u8,
    pub(crate) permissions: Permissions,
}

/// It dereferences to the permissions that hold in all databases. **Those of a confined user have no grants,** so a
/// check that names no database refuses.
#[derive(Clone, Debug, Default)]
pub(crate) struct Access {
    everywhere: Permissions,
    home: Option<Home>,
}

impl From<Permissions> for Access {
    fn from(permissions: Permissions) -> Access {
        Access { everywhere: permissions, home: None }
    }
}

impl Deref for Access {
    type Target = Permissions;

    fn deref(&self) -> &Permissions {
        &self.everywhere
    }
}

impl Access {
    pub(crate) fn new(everywhere: Permissions, home: Option<Home>) -> Access {
        Access { everywhere, home }
    }

    /// `record` wraps a user with the key and the versions of its record.
    pub(super) fn of_account(account: &Account, record: impl Fn(User) -> UserRecord) -> Access {
        let permissions = |user| Permissions::User(Arc::new(record(user)));
        let with_grants = permissions(account.user().clone());
        let Some(database) = account.database() else { return with_grants.into() };
        Access {
            everywhere: permissions(User { grants: Vec::new(), ..account.user().clone() }),
            home: Some(Home { database, permissions: with_grants }),
        }
    }

    pub(crate) fn into_permissions(self) -> Permissions {
        self.everywhere
    }

    pub(crate) fn home(&self) -> Option<&Home> {
        self.home.as_ref()
    }

    /// Returns the database of a confined user.
    pub(crate) fn confinement(&self) -> Option<u8> {
        self.home.as_ref().map(|home| home.database)
    }

    pub(crate) fn in_database(&self, database: u8) -> &Permissions {
        self.home.as_ref().filter(|home| home.database == database).map_or(&self.everywhere, |home| &home.permissions)
    }

    /// Returns the permissions for what belongs to the user's own database, whichever is selected.
    pub(crate) fn at_home(&self) -> &Permissions {
        self.home.as_ref().map_or(&self.everywhere, |home| &home.permissions)
    }

    /// Returns the space of the client's channels.
    pub(crate) fn space(&self) -> u8 {
        self.confinement().unwrap_or(0)
    }

    /// Whether the client has lost its login since it had the `earlier` access, or any right of its user.
    pub(crate) fn is_less_than(&self, earlier: &Access) -> bool {
        if !self.include(Need::User) || self.confinement() != earlier.confinement() {
            return true;
        }
        let Permissions::User(record) = earlier.at_home() else { return false };
        let now = self.at_home();
        let is_kept = |Grant { prefix, read, write }: &Grant| {
            (!read || now.include(Need::ReadAll(prefix))) && (!write || now.include(Need::Write(prefix)))
        };
        record
            .user
            .as_ref()
            .is_some_and(|user| (user.admin && !now.include(Need::Admin)) || !user.grants.iter().all(is_kept))
    }
}

#[cfg(test)]
mod tests;
