//! A user's whole record, which may confine the user to one Redis database.

use super::{Grant, User};
use serde_json::{Map, Value};

/// The number of Redis databases.
pub const DATABASE_COUNT: u8 = 16;

/// A user, and the database to which it may be confined.
///
/// The grants of a confined user hold only in its database, and it has channels of its own. The keys of the native
/// protocol and of the etcd API are in database 0. Releases before 0.6.0 give a confined user no permissions, and
/// [`User::decode`] does not read its record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    user: User,
    database: Option<u8>,
}

impl From<User> for Account {
    fn from(user: User) -> Account {
        Account { user, database: None }
    }
}

impl Account {
    /// Confines `user` to `database`, if there is one. The error is a message for the user.
    pub fn new(user: User, database: Option<u8>) -> Result<Account, String> {
        let Some(number) = database else { return Ok(user.into()) };
        if number >= DATABASE_COUNT {
            return Err(format!("there is no database {number}; choose 0 to {}", DATABASE_COUNT - 1));
        }
        if user.admin || user.grants.contains(&Grant::backup()) {
            return Err("a user who is confined to a database cannot be an admin or take backups; add another user \
                        for that"
                .to_owned());
        }
        Ok(Account { user, database })
    }

    /// Returns the secrets, the grants and the state of the user.
    pub fn user(&self) -> &User {
        &self.user
    }

    /// Returns the database to which the user is confined.
    pub fn database(&self) -> Option<u8> {
        self.database
    }

    /// Encodes the record as JSON. Without a database, it equals that of [`User::encode`].
    pub fn encode(&self) -> Vec<u8> {
        let mut fields = self.user.to_fields();
        if let Some(database) = self.database {
            fields["database"] = database.into();
        }
        fields.to_string().into_bytes()
    }

    /// Decodes a record. Returns `None` if the user was removed, or if this release does not understand the whole
    /// record.
    pub fn decode(record: &[u8]) -> Option<Account> {
        let mut fields: Map<String, Value> = serde_json::from_slice(record).ok()?;
        let database = match fields.remove("database") {
            Some(number) => Some(u8::try_from(number.as_u64()?).ok()?),
            None => None,
        };
        Account::new(User::from_fields(fields)?, database).ok()
    }
}
