//! `user apply`: makes the cluster's users match a directory, such as a projected volume of Kubernetes.

use super::gaps::warn_of_gaps;
use super::record::{add_grant, grant, hash_secret, keep_secrets, newer_release_message, parse_permission};
use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::output::{Output, shorten, warn};
use apexkv_client::user::{Account, AccountEntry, ROOT, SECRETS_MAX, User, check_name, read_secret};
use apexkv_client::{Client, Error, input};
use serde_json::json;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// How often a user is read and written again after a concurrent change or a lost response.
const RETRIES_MAX: u32 = 5;
/// Begins the line that confines a user.
const DATABASE: &str = "database:";
const UNCHANGED: &str = "unchanged";

pub(super) fn run(client: &mut Client, output: &mut Output, dir: &Path) -> Result<Exit, CliError> {
    let listed_users = read_users(dir).map_err(Error::Usage)?;
    let mut entries = client.accounts()?;
    for (name, listed) in &listed_users {
        let (_, stored) = stored_user(&entries, name)?;
        if let Some(database) = stored.and_then(Account::database).filter(|_| listed.database().is_none()) {
            return Err(Error::Usage(format!(
                "the user {name} is confined, but its grants lack the line database:{database}; add that line, or lift \
                 the confinement with `user remove {name}`"
            ))
            .into());
        }
    }
    let mut newly_confined = None;
    for (name, listed) in &listed_users {
        let mut retries = 0;
        let result = loop {
            match apply(client, &entries, name, listed) {
                Err(Error::Conflict { .. } | Error::Unknown { .. }) if retries < RETRIES_MAX => retries += 1,
                result => break result?,
            }
            entries = client.accounts()?;
        };
        print(output, name, result)?;
        if listed.database().is_some() && result != UNCHANGED {
            newly_confined = Some(name);
        }
    }
    // The gaps are the same for all confined users.
    if let Some(name) = newly_confined {
        warn_of_gaps(client, name);
    }
    Ok(Exit::Success)
}

/// Reads and validates all users of `dir`.
fn read_users(dir: &Path) -> Result<BTreeMap<String, Account>, String> {
    let unreadable = |error| format!("{}: {error}", dir.display());
    let mut users = BTreeMap::new();
    for entry in fs::read_dir(dir).map_err(unreadable)? {
        let file_name = entry.map_err(unreadable)?.file_name();
        // Kubernetes keeps the versions of a volume under such names.
        if file_name.as_encoded_bytes().starts_with(b"..") {
            continue;
        }
        let folder = dir.join(&file_name);
        let invalid = |reason: &str| format!("{}: {reason}", folder.display());
        let name = check_name(file_name.as_encoded_bytes()).map_err(|reason| invalid(&reason))?;
        if name == ROOT {
            return Err(invalid("root has no record: its secret is the file root.secret of each node"));
        }
        if !folder.is_dir() {
            return Err(invalid("expected a user's directory, with the files password and grants"));
        }
        users.insert(name.to_owned(), read_user(&folder)?);
    }
    Ok(users)
}

fn read_user(folder: &Path) -> Result<Account, String> {
    let password = folder.join("password");
    let secret = hash_secret(&read_secret(&password)?, &password.display().to_string());
    let grants = folder.join("grants");
    let invalid = |reason: String| format!("{}: {reason}", grants.display());
    let bytes = fs::read(&grants).map_err(|error| invalid(error.to_string()))?;
    let text = input::decode(&bytes).map_err(invalid)?;
    let mut user = User { secrets: vec![secret], ..User::default() };
    let mut database = None;
    for (number, line) in (1..).zip(text.lines().flat_map(split_at_cr)) {
        if let Some(text) = line.trim().strip_prefix(DATABASE) {
            let named = super::record::database(text).map_err(|reason| invalid(format!("line {number}: {reason}")))?;
            if database.replace(named).is_some_and(|earlier| earlier != named) {
                return Err(invalid(format!("line {number}: a user has one database; add a user for each")));
            }
            continue;
        }
        add_line(&mut user, line).map_err(|reason| invalid(format!("line {number}: {reason}")))?;
        if let Some(warning) = stray_text_warning(line) {
            warn(&format!("{}: line {number}: {warning}", grants.display()));
        }
    }
    if User::decode(&user.encode()).is_none() {
        return Err(invalid("too many permissions for one user; grant shorter prefixes".to_owned()));
    }
    Account::new(user, database).map_err(invalid)
}

/// Takes each CR for the end of a line, if all those lines are valid.
fn split_at_cr(line: &str) -> Vec<&str> {
    let is_valid = |part: &str| {
        matches!(part.trim(), "" | "admin") || part.starts_with(DATABASE) || parse_permission(part).is_ok()
    };
    if line.split('\r').all(is_valid) { line.split('\r').collect() } else { vec![line] }
}

/// Returns a warning if a prefix seems to include a blank, a comment, quotes or a further permission by mistake.
fn stray_text_warning(line: &str) -> Option<String> {
    let (_, prefix) = line.split_once(':')?;
    let is_invisible = |ch: char| ch.is_whitespace() || ch.is_control() || matches!(ch, '\u{200b}' | '\u{feff}');
    let is_list = prefix.split([',', ';']).skip(1).any(|rest| rest.is_empty() || parse_permission(rest).is_ok());
    let has_comment = prefix.trim_end_matches('#').contains('#');
    if !prefix.contains(is_invisible) && !prefix.starts_with(['"', '\'']) && !is_list && !has_comment {
        return None;
    }
    Some(format!(
        "this permission covers only the keys that begin with {:?}. If that is not meant, give each permission a line \
         of its own, without blanks, quotes or a comment",
        shorten(prefix)
    ))
}

/// Adds the permission of one line. An unknown line is not quoted in the error, because it may be a misplaced secret.
fn add_line(user: &mut User, line: &str) -> Result<(), String> {
    match line.trim() {
        "" => {}
        "admin" => user.admin = true,
        // The line is not trimmed here: without its trailing blank, a prefix would cover more keys.
        _ if parse_permission(line).is_ok() => add_grant(user, &grant(line)?),
        _ => {
            return Err(
                "expected read:PREFIX, write:PREFIX, read-write:PREFIX, backup or admin, or database:N".to_owned()
            );
        }
    }
    Ok(())
}

/// Returns the version of a user's record, and the user if it exists. Fails on the record of a newer release.
fn stored_user<'a>(entries: &'a [AccountEntry], name: &str) -> Result<(u64, Option<&'a Account>), Error> {
    let Some(entry) = entries.iter().find(|entry| entry.name == name) else { return Ok((0, None)) };
    if entry.account.is_none() && !entry.removed {
        return Err(Error::Usage(newer_release_message(name)));
    }
    Ok((entry.version, entry.account.as_ref()))
}

/// Brings one user up to date, with at most one write. Returns the word to print.
fn apply(client: &mut Client, entries: &[AccountEntry], name: &str, listed: &Account) -> Result<&'static str, Error> {
    let (version, stored) = stored_user(entries, name)?;
    let Some(stored) = stored else {
        client.put_account(name, version, listed)?;
        return Ok("created");
    };
    let account = Account::new(merge(stored.user(), listed.user()), listed.database()).map_err(Error::Usage)?;
    if account == *stored {
        return Ok(UNCHANGED);
    }
    client.put_account(name, version, &account)?;
    Ok("changed")
}

/// Returns the stored user with the listed permissions. The listed secret becomes the newest secret even if the user
/// has it already, as after a rollback: otherwise the next rotation would drop the secret that is in use.
fn merge(stored: &User, listed: &User) -> User {
    let mut user = User { admin: listed.admin, ..stored.clone() };
    let has_listed_grants = listed.grants.iter().all(|grant| stored.grants.contains(grant));
    if !has_listed_grants || stored.grants.len() != listed.grants.len() {
        user.grants.clone_from(&listed.grants);
    }
    user.secrets.retain(|secret| !listed.secrets.contains(secret));
    user.secrets.extend(&listed.secrets);
    keep_secrets(&mut user, SECRETS_MAX);
    user
}

fn print(output: &mut Output, name: &str, result: &str) -> Result<(), CliError> {
    if !output.is_json() {
        return output.line(&format!("{name}\t{result}"));
    }
    let mut object = json::object(true, "OK");
    object.insert("user".to_owned(), json!(name));
    object.insert("result".to_owned(), json!(result));
    output.object(object)
}
