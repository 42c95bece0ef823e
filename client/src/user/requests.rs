//! The requests that list and change users. All of them require an admin.

use crate::attempt::decode_version;
use crate::client::Client;
use crate::error::Error;
use crate::protocol::{AUTH_LIST, AUTH_OLD_SECRETS, AUTH_PUT, Command, SCAN_DEFAULT_LIMIT, Status};
use crate::scan::{Pair, decode_page};
use crate::user::{Account, User};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;

/// One entry of the cluster's user list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserEntry {
    /// The name.
    pub name: String,
    /// The version of the record.
    pub version: u64,
    /// `None` if the user was removed or is confined, or if a newer release wrote its record.
    pub user: Option<User>,
    /// The user was removed.
    pub removed: bool,
}

/// Like [`UserEntry`], with confined users.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AccountEntry {
    /// The name.
    pub name: String,
    /// The version of the record.
    pub version: u64,
    /// `None` if the user was removed, or if a newer release wrote its record.
    pub account: Option<Account>,
    /// The user was removed.
    pub removed: bool,
}

/// Who has logged in at one node with the older one of two secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OldSecretReport {
    /// The node knows nothing of earlier logins.
    pub uptime: Duration,
    /// By the name of the user.
    pub users: BTreeMap<String, OldSecretUse>,
}

/// The use of one old secret at one node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OldSecretUse {
    /// The open connections.
    pub connections: u64,
    /// The time since the last connection has ended, or zero.
    pub idle: Duration,
    /// Where the last connection came from.
    pub address: String,
}

impl OldSecretReport {
    fn parse(payload: &[u8]) -> Option<OldSecretReport> {
        let report: Value = serde_json::from_slice(payload).ok()?;
        let entry = |(name, usage): (&String, &Value)| {
            let connections = usage["connections"].as_u64()?;
            let idle = Duration::from_secs(usage["idle_seconds"].as_u64()?);
            Some((name.clone(), OldSecretUse { connections, idle, address: usage["address"].as_str()?.to_owned() }))
        };
        let users = report["users"].as_object()?.iter().map(entry).collect::<Option<_>>()?;
        Some(OldSecretReport { uptime: Duration::from_secs(report["uptime_seconds"].as_u64()?), users })
    }
}

impl Client {
    /// Stores a user if its record has the version `expected` (0 if the user has never existed). Returns the new
    /// version, or [`Error::Conflict`] with the current one. Every request that starts after this call returns is
    /// checked against the new record.
    pub fn put_user(&mut self, name: &str, expected: u64, user: &User) -> Result<u64, Error> {
        self.put_record(name, expected, &user.encode())
    }

    /// Like [`Client::put_user`], for a user that may be confined. Only [`Client::remove_user`] lifts a confinement.
    pub fn put_account(&mut self, name: &str, expected: u64, account: &Account) -> Result<u64, Error> {
        self.put_record(name, expected, &account.encode())
    }

    /// Removes a user if its record has the version `expected`. An empty record stays under the name.
    pub fn remove_user(&mut self, name: &str, expected: u64) -> Result<u64, Error> {
        self.put_record(name, expected, &[])
    }

    /// It uses no session, for which a full cluster has no room. If the outcome is unknown, it retries once to learn it.
    /// This is safe because at most one attempt can match the expected version.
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
                let is_ours =
                    |pair: &Pair| pair.key == name.as_bytes() && pair.version == current && pair.value == record;
                let is_stored = self.records().is_ok_and(|all| all.iter().any(is_ours));
                if is_stored { Ok(current) } else { Err(lost) }
            }
            Err(_) => Err(lost),
        }
    }

    /// Returns all users, including removed ones.
    pub fn users(&mut self) -> Result<Vec<UserEntry>, Error> {
        let entry = |AccountEntry { name, version, account, removed }| {
            let user = account.filter(|account| account.database().is_none()).map(|account| account.user().clone());
            UserEntry { name, version, user, removed }
        };
        Ok(self.accounts()?.into_iter().map(entry).collect())
    }

    /// Like [`Client::users`], with the records of confined users.
    pub fn accounts(&mut self) -> Result<Vec<AccountEntry>, Error> {
        let entry = |pair: Pair| AccountEntry {
            name: String::from_utf8_lossy(&pair.key).into_owned(),
            version: pair.version,
            account: Account::decode(&pair.value),
            removed: pair.value.is_empty(),
        };
        Ok(self.records()?.into_iter().map(entry).collect())
    }

    fn records(&mut self) -> Result<Vec<Pair>, Error> {
        let mut all: Vec<Pair> = Vec::new();
        loop {
            let after = all.last().map_or(Vec::new(), |pair| pair.key.clone());
            let decode = |_: Status, payload: &[u8]| decode_page(payload, b"", &after);
            let value: [&[u8]; 3] = [&[AUTH_LIST], &SCAN_DEFAULT_LIMIT.to_le_bytes(), &after];
            let page = self.perform(Command::Auth, b"", &value, decode)?;
            all.extend(page.pairs);
            if !page.more {
                return Ok(all);
            }
        }
    }

    /// Asks one node, which need not be the leader, who still uses an old secret. Does not retry. A node before 0.6.0
    /// refuses the request.
    pub fn old_secrets(&self, endpoint: &str) -> Result<OldSecretReport, Error> {
        let decode = |_, payload: &[u8]| OldSecretReport::parse(payload).ok_or("a malformed report".to_owned());
        self.query_node(endpoint, Command::Auth, &[&[AUTH_OLD_SECRETS]], decode).map(|(_, report)| report)
    }
}
