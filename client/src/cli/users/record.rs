//! Parses permissions and secrets, and changes a user's record in memory.

use crate::cli::output::{warn, warn_of_star};
use apexkv_client::input;
use apexkv_client::user::{DATABASE_COUNT, Grant, Hash, User};

pub(super) fn database(text: &str) -> Result<u8, String> {
    let number = text.parse().ok().filter(|number| *number < DATABASE_COUNT);
    number.ok_or_else(|| format!("a database is a number from 0 to {}", DATABASE_COUNT - 1))
}

/// Parses a permission to be granted. Rejects a trailing `*`.
pub(super) fn grant(text: &str) -> Result<Grant, String> {
    match text.strip_suffix('*') {
        Some(prefix) => {
            Err(format!("a permission covers all keys that start with PREFIX, without wildcards: write {prefix}"))
        }
        None => {
            let grant = parse_permission(text)?;
            warn_of_star(&grant.prefix);
            Ok(grant)
        }
    }
}

pub(super) fn parse_permission(text: &str) -> Result<Grant, String> {
    if text == "backup" {
        return Ok(Grant::backup());
    }
    let found = text.split_once(':').and_then(|(may, prefix)| Grant::named(may, prefix.as_bytes()));
    found.ok_or_else(|| "expected read:PREFIX, write:PREFIX or read-write:PREFIX".to_owned())
}

/// Adds a permission to a user, merging it with an existing grant on the same prefix.
pub(super) fn add_grant(user: &mut User, new: &Grant) {
    match user.grants.iter_mut().find(|held| held.prefix == new.prefix) {
        Some(held) => {
            held.read |= new.read;
            held.write |= new.write;
        }
        None => user.grants.push(new.clone()),
    }
}

/// Drops all but the newest `count` secrets.
pub(super) fn keep_secrets(user: &mut User, count: usize) {
    let excess = user.secrets.len().saturating_sub(count);
    user.secrets.drain(..excess);
}

/// Returns the hash of a secret from a file. `label` names the file in a warning.
pub(super) fn hash_secret(secret: &[u8], label: &str) -> Hash {
    if let Some(added) = input::secret_warning(secret) {
        warn(&format!("{label}: {added}, which is part of the secret: applications must send it, too"));
    }
    Hash::of(secret)
}

pub(super) fn newer_release_message(name: &str) -> String {
    format!("the record of the user {name} was written by a newer release: use that release's apexkv-client")
}
