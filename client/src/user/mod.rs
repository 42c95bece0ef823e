//! Users: their stored records, secrets and permissions. The only I/O is generating a secret and reading one from a
//! file.
//!
//! A record is a JSON object, for example
//! `{"secrets":["sha256:…"],"grants":[{"prefix":"shop/","may":"read-write"}],"admin":false,"disabled":false}`. A prefix
//! that is not UTF-8 is stored in `prefix_base64`. A record with an unknown field grants nothing, because a newer
//! release may use that field to restrict the user. An empty record marks a removed user. The record of a confined user
//! also has `"database":3`; see [`Account`].

mod account;
mod requests;

use crate::text::{base64, from_base64, hex};
pub use account::{Account, DATABASE_COUNT};
pub use requests::{AccountEntry, OldSecretReport, OldSecretUse, UserEntry};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use std::fmt;
use std::io::{self, Read};
use std::path::Path;

/// The built-in user whose secret is in a file on each node. It has no record.
pub const ROOT: &str = "root";
/// The maximum length of a user name.
pub const NAME_BYTES_MAX: usize = 64;
/// The maximum number of secrets per user: the current one, and the next one during a rotation.
pub const SECRETS_MAX: usize = 2;
/// The minimum length of a secret that does not come from [`new_secret`], in bytes.
pub const SECRET_BYTES_MIN: usize = 32;
/// The maximum length of a secret, in bytes.
pub const SECRET_BYTES_MAX: usize = 1024;
/// The maximum number of grants per user. Every request is checked against all of them.
const GRANTS_MAX: usize = 1000;
/// The prefix of [`Grant::backup`]. It is reserved, so it covers no key.
const BACKUP_PREFIX: &[u8] = b"\xffapexkv\0backup";

/// A permission that a request requires. A request may require several, and the user must have all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need<'a> {
    /// Being logged in.
    User,
    /// Reading anything about a key.
    Read(&'a [u8]),
    /// Listing and reading all keys with this prefix. A single grant must cover all of them.
    ReadAll(&'a [u8]),
    /// Writing a key.
    Write(&'a [u8]),
    /// Being an admin.
    Admin,
}

/// A permission on all keys with a given prefix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// The prefix; empty for all keys.
    pub prefix: Vec<u8>,
    /// Whether the keys may be read.
    pub read: bool,
    /// Whether the keys may be written.
    pub write: bool,
}

/// The SHA-256 of a secret. Secrets have enough entropy that no slow password hash is needed.
#[derive(Clone, Copy, Eq)]
pub struct Hash([u8; 32]);

impl Hash {
    /// The hash of a secret.
    pub fn of(secret: &[u8]) -> Hash {
        Hash(Sha256::digest(secret).into())
    }

    /// The hash with these bytes.
    pub fn from_bytes(bytes: [u8; 32]) -> Hash {
        Hash(bytes)
    }

    /// The bytes of the hash.
    pub fn to_bytes(self) -> [u8; 32] {
        self.0
    }

    fn parse(text: &str) -> Option<Hash> {
        let digits = text.strip_prefix("sha256:")?;
        if digits.len() != 64 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return None;
        }
        let byte = |at: usize| u8::from_str_radix(&digits[2 * at..2 * at + 2], 16).unwrap_or(0);
        Some(Hash(std::array::from_fn(byte)))
    }
}

/// Compares in constant time.
impl PartialEq for Hash {
    fn eq(&self, other: &Hash) -> bool {
        self.0.iter().zip(other.0).fold(0, |differences, (one, other)| differences | (one ^ other)) == 0
    }
}

impl fmt::Display for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{}", hex(&self.0))
    }
}

impl fmt::Debug for Hash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the hash of a secret")
    }
}

/// A user's record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// The hashes of the secrets that the user can log in with.
    pub secrets: Vec<Hash>,
    /// The user's permissions.
    pub grants: Vec<Grant>,
    /// The user may do everything.
    pub admin: bool,
    /// The user may do nothing until an admin enables it again.
    pub disabled: bool,
}

impl User {
    /// Whether the user has the permission `need`.
    pub fn may(&self, need: Need<'_>) -> bool {
        if self.disabled {
            return false;
        }
        if self.admin {
            return true;
        }
        match need {
            Need::User => true,
            Need::Read(key) | Need::ReadAll(key) => {
                self.grants.iter().any(|grant| grant.read && key.starts_with(&grant.prefix))
            }
            Need::Write(key) => self.grants.iter().any(|grant| grant.write && key.starts_with(&grant.prefix)),
            Need::Admin => false,
        }
    }

    /// Whether the user may take backups, which hold all keys and the hashes of all secrets.
    pub fn may_back_up(&self) -> bool {
        !self.disabled && (self.admin || self.grants.contains(&Grant::backup()))
    }

    /// Encodes the record as JSON.
    pub fn encode(&self) -> Vec<u8> {
        self.to_fields().to_string().into_bytes()
    }

    fn to_fields(&self) -> Value {
        let grants = self.grants.iter().map(|grant| {
            let (name, prefix) = match std::str::from_utf8(&grant.prefix) {
                Ok(prefix) => ("prefix", prefix.to_owned()),
                Err(_) => ("prefix_base64", base64(&grant.prefix)),
            };
            json!({ name: prefix, "may": grant.may() })
        });
        json!({
            "secrets": self.secrets.iter().map(Hash::to_string).collect::<Vec<_>>(),
            "grants": grants.collect::<Vec<_>>(),
            "admin": self.admin,
            "disabled": self.disabled,
        })
    }

    /// Decodes a record. Returns `None` if the user was removed or is [confined](Account), or if this release does not
    /// understand the whole record.
    pub fn decode(record: &[u8]) -> Option<User> {
        User::from_fields(serde_json::from_slice(record).ok()?)
    }

    fn from_fields(mut fields: Map<String, Value>) -> Option<User> {
        let Value::Array(secrets) = fields.remove("secrets")? else { return None };
        let Value::Array(grants) = fields.remove("grants")? else { return None };
        let user = User {
            secrets: secrets.iter().map(|hash| Hash::parse(hash.as_str()?)).collect::<Option<Vec<_>>>()?,
            grants: grants.into_iter().map(grant).collect::<Option<Vec<_>>>()?,
            admin: fields.remove("admin")?.as_bool()?,
            disabled: fields.remove("disabled")?.as_bool()?,
        };
        let fits = user.secrets.len() <= SECRETS_MAX && user.grants.len() <= GRANTS_MAX;
        (fits && fields.is_empty()).then_some(user)
    }
}

impl Grant {
    /// Returns the permission to take backups. No other grant includes it.
    pub fn backup() -> Grant {
        Grant { prefix: BACKUP_PREFIX.to_vec(), read: true, write: false }
    }

    /// Returns the name of the permission: `read`, `write` or `read-write`.
    pub fn may(&self) -> &'static str {
        match (self.read, self.write) {
            (true, true) => "read-write",
            (true, false) => "read",
            _ => "write",
        }
    }

    /// Returns the grant with the permission name `may` on `prefix`; `None` for an unknown name.
    pub fn named(may: &str, prefix: &[u8]) -> Option<Grant> {
        let (read, write) = match may {
            "read" => (true, false),
            "write" => (false, true),
            "read-write" => (true, true),
            _ => return None,
        };
        Some(Grant { prefix: prefix.to_vec(), read, write })
    }
}

fn grant(value: Value) -> Option<Grant> {
    let Value::Object(mut fields) = value else { return None };
    let text = |fields: &mut Map<String, Value>, name: &str| fields.remove(name)?.as_str().map(str::to_owned);
    let may = text(&mut fields, "may")?;
    let prefix = match text(&mut fields, "prefix") {
        Some(prefix) => prefix.into_bytes(),
        None => from_base64(&text(&mut fields, "prefix_base64")?)?,
    };
    if !fields.is_empty() {
        return None;
    }
    Grant::named(&may, &prefix)
}

/// Validates a user name. The error is a message for the user.
pub fn check_name(name: &[u8]) -> Result<&str, String> {
    let letters = |name: &&str| name.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"._-@".contains(&letter));
    let name = std::str::from_utf8(name).ok().filter(letters).filter(|name| (1..=NAME_BYTES_MAX).contains(&name.len()));
    name.ok_or_else(|| format!("a user name must be 1 to {NAME_BYTES_MAX} letters, digits or the characters ._-@"))
}

/// Generates a secret: `apx_` followed by 43 random letters and digits, which hold 256 bits of entropy.
pub fn new_secret() -> io::Result<String> {
    const LETTERS: &[u8; 62] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
    let mut random = std::fs::File::open("/dev/urandom")?;
    let mut secret = "apx_".to_owned();
    while secret.len() < 4 + 43 {
        let mut byte = [0];
        random.read_exact(&mut byte)?;
        // Rejection sampling avoids modulo bias.
        if byte[0] < 4 * 62 {
            secret.push(char::from(LETTERS[usize::from(byte[0]) % 62]));
        }
    }
    Ok(secret)
}

/// Reads a secret from a file, without trailing whitespace. The error is a message for the user.
pub fn read_secret(path: &Path) -> Result<Vec<u8>, String> {
    let mut secret = std::fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
    secret.truncate(secret.trim_ascii_end().len());
    if !(SECRET_BYTES_MIN..=SECRET_BYTES_MAX).contains(&secret.len()) {
        return Err(format!(
            "{}: a secret has {SECRET_BYTES_MIN} to {SECRET_BYTES_MAX} bytes, this one {}",
            path.display(),
            secret.len()
        ));
    }
    Ok(secret)
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::UserEntry as Known;

#[cfg(test)]
mod tests;
