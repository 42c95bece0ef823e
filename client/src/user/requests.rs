//! The requests that list and change users. All of them require an admin.

use crate::attempt::decode_version;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{AUTH_LIST, AUTH_PUT, Command, SCAN_DEFAULT_LIMIT, Status};
use crate::scan::{Pair, decode_page};
use crate::user::User;

/// One entry of the cluster's user list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEntry {
    /// The name.
    pub name: String,
    /// The version of the record.
    pub version: u64,
    /// `None` if the user was removed, or if a newer release wrote its record.
    pub user: Option<User>,
    /// The user was removed.
    pub removed: bool,
}

impl Client {
    /// Stores a user if its record has the version `expected` (0 if the user has never existed). Returns the new
    /// version, or [`Error::Conflict`] with the current one. Every request that starts after this call returns is
    /// checked against the new record.
    pub fn put_user(&mut self, name: &str, expected: u64, user: &User) -> Result<u64, Error> {
        self.put_record(name, expected, &user.encode())
    }

    /// Removes a user if its record has the version `expected`. An empty record stays under the name.
    pub fn remove_user(&mut self, name: &str, expected: u64) -> Result<u64, Error> {
        self.put_record(name, expected, &[])
    }

    /// If the outcome is unknown, as after a lost response without a session, retries once to learn it. This is safe
    /// because at most one attempt can match the expected version.
    fn put_record(&mut self, name: &str, expected: u64, record: &[u8]) -> Result<u64, Error> {
        let value: [&[u8]; 3] = [&[AUTH_PUT], &expected.to_le_bytes(), record];
        let put = |client: &mut Client| client.perform(Command::Auth, name.as_bytes(), &value, decode_version);
        let lost = match put(self) {
            Err(lost @ Error::Unknown { .. }) => lost,
            other => return other,
        };
        match put(self) {
            Ok(version) => Ok(version),
            Err(Error::Conflict { current }) => {
                let ours = UserEntry {
                    name: name.to_owned(),
                    version: current,
                    user: User::decode(record),
                    removed: record.is_empty(),
                };
                let is_stored = self.users().is_ok_and(|all| all.contains(&ours));
                if is_stored { Ok(current) } else { Err(lost) }
            }
            Err(_) => Err(lost),
        }
    }

    /// Returns all users, including removed ones.
    pub fn users(&mut self) -> Result<Vec<UserEntry>, Error> {
        let mut all: Vec<UserEntry> = Vec::new();
        loop {
            let after = all.last().map_or(String::new(), |user| user.name.clone());
            let decode = |_: Status, payload: &[u8]| decode_page(payload, b"", after.as_bytes());
            let value: [&[u8]; 3] = [&[AUTH_LIST], &SCAN_DEFAULT_LIMIT.to_le_bytes(), after.as_bytes()];
            let page = self.perform(Command::Auth, b"", &value, decode)?;
            let entry = |pair: Pair| {
                let name = String::from_utf8_lossy(&pair.key).into_owned();
                UserEntry {
                    name,
                    version: pair.version,
                    user: User::decode(&pair.value),
                    removed: pair.value.is_empty(),
                }
            };
            all.extend(page.pairs.into_iter().map(entry));
            if !page.more {
                return Ok(all);
            }
        }
    }
}
