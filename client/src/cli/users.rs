//! The `user` command: manages users and their permissions.

mod apply;
mod gaps;
mod old_secrets;
mod record;

use super::exit::{CliError, Exit};
use super::output::{Output, warn};
use super::{json, secret_file};
use apexkv_client::text::escape;
use apexkv_client::user::{Account, Grant, Hash, ROOT, SECRET_BYTES_MIN, SECRETS_MAX, User, new_secret};
use apexkv_client::{Client, Error, input};
use clap::{Args, Subcommand, ValueHint};
use gaps::warn_of_gaps;
use old_secrets::{Survey, WARNING_TIME};
use record::{add_grant, database, grant, hash_secret, keep_secrets, newer_release_message, parse_permission};
use serde_json::json;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

#[derive(Debug, Args)]
pub(crate) struct UserArguments {
    #[command(subcommand)]
    action: UserCommand,
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// Create a user; prints its secret, which is stored nowhere else, or writes it to the --secret-to file
    Add {
        /// 1 to 64 letters, digits and characters of ._-@
        name: String,
        /// Permission on all keys that start with PREFIX: read:PREFIX, write:PREFIX or read-write:PREFIX; may be
        /// repeated
        #[arg(long = "grant", value_name = "MAY:PREFIX", value_parser = grant)]
        grants: Vec<Grant>,
        /// Confine the user, with its channels, to this Redis database. Without --grant, it may read and write all keys
        /// there
        #[arg(long, value_name = "N", value_parser = database, conflicts_with_all = ["admin", "backup"])]
        database: Option<u8>,
        /// Make the user an admin, who may do everything
        #[arg(long)]
        admin: bool,
        /// Allow the user to take backups, which hold all keys
        #[arg(long)]
        backup: bool,
        /// Create no secret; the user logs in with a certificate (see apexkv certs user)
        #[arg(long, conflicts_with = "secret_from")]
        no_secret: bool,
        /// Use the secret in this file instead of generating one; at least 32 bytes
        #[arg(long, value_name = "FILE", value_parser = existing_secret, value_hint = ValueHint::FilePath)]
        secret_from: Option<ExistingSecret>,
        /// Accept a shorter secret in --secret-from, such as the password that applications use for Redis
        #[arg(long, requires = "secret_from")]
        allow_short: bool,
        /// Write the new secret to this file, which must not exist; only you can read it
        #[arg(long, value_name = "FILE", conflicts_with_all = ["no_secret", "secret_from"])]
        secret_to: Option<PathBuf>,
    },
    /// Create or update the users that a directory describes; safe to repeat
    ///
    /// DIR/NAME/password holds the secret of the user NAME. DIR/NAME/grants has one permission per line: read:PREFIX,
    /// write:PREFIX, read-write:PREFIX, backup or admin. The whole rest of a line is the prefix, including any blanks.
    /// The user loses all other permissions. The line database:N confines the user to that database.
    ///
    /// After a secret has changed, the previous secret stays valid until the next change, or until
    /// `user secret NAME --only`. Disabled users stay disabled, and users that DIR lacks are left alone.
    Apply {
        /// The directory, with one subdirectory per user
        #[arg(value_hint = ValueHint::DirPath)]
        dir: PathBuf,
    },
    /// Confine a user, with its channels, to one Redis database; only `user remove` lifts that
    Confine {
        /// The user
        name: String,
        /// The database in which the user's grants hold from now on
        #[arg(long, value_name = "N", value_parser = database)]
        database: u8,
    },
    /// Grant permissions to a user
    Grant {
        /// The user
        name: String,
        /// read:PREFIX, write:PREFIX, read-write:PREFIX or backup
        #[arg(value_name = "MAY:PREFIX", value_parser = grant, required = true)]
        grants: Vec<Grant>,
    },
    /// Revoke permissions from a user
    Revoke {
        /// The user
        name: String,
        /// Permissions as printed by user list; revoking read:PREFIX from read-write:PREFIX leaves write:PREFIX
        #[arg(value_name = "MAY:PREFIX", value_parser = parse_permission, required = true)]
        grants: Vec<Grant>,
    },
    /// Rotate a secret: add a second one and print it. Once all applications use it, drop the first with --only. Adding
    /// a third also drops the first
    Secret {
        /// The user
        name: String,
        /// Add no secret; keep only the newest one
        #[arg(long)]
        only: bool,
        /// Write the new secret to this file, which must not exist; only you can read it
        #[arg(long, value_name = "FILE", conflicts_with = "only")]
        secret_to: Option<PathBuf>,
    },
    /// Suspend all permissions of a user; takes effect immediately on open connections
    Disable {
        /// The user
        name: String,
    },
    /// Restore the permissions of a disabled user
    Enable {
        /// The user
        name: String,
    },
    /// Remove a user; its open connections lose all permissions immediately
    Remove {
        /// The user
        name: String,
    },
    /// List the name, state and permissions of each user, and say who still uses the older one of two secrets
    List,
}

fn permission_text(grant: &Grant) -> String {
    if *grant == Grant::backup() { "backup".to_owned() } else { format!("{}:{}", grant.may(), escape(&grant.prefix)) }
}

/// Removes a permission. Fails unless the user has it on exactly this prefix, because a broader grant could still cover
/// the keys.
fn revoke_grant(user: &mut User, old: &Grant) -> Result<(), CliError> {
    // The prefix may be given raw, or escaped as `user list` prints it.
    let is_match = |held: &&mut Grant| held.prefix == old.prefix || escape(&held.prefix).as_bytes() == old.prefix;
    let matching: Vec<&mut Grant> = user.grants.iter_mut().filter(is_match).collect();
    let lacks_read = old.read && !matching.iter().any(|held| held.read);
    let lacks_write = old.write && !matching.iter().any(|held| held.write);
    if lacks_read || lacks_write {
        let text = format!("the user has no permission {}; see user list", permission_text(old));
        return Err(Error::Usage(text).into());
    }
    for held in matching {
        held.read &= !old.read;
        held.write &= !old.write;
    }
    user.grants.retain(|held| held.read || held.write);
    Ok(())
}

/// The secret of `--secret-from`.
#[derive(Clone, Copy, Debug)]
struct ExistingSecret {
    hash: Hash,
    bytes: usize,
}

fn existing_secret(path: &str) -> Result<ExistingSecret, String> {
    let secret = secret_file::read(&input::path(path.as_ref())?)?;
    Ok(ExistingSecret { hash: hash_secret(&secret, &format!("--secret-from {path}")), bytes: secret.len() })
}

impl ExistingSecret {
    fn accept(self, allow_short: bool) -> Result<Hash, Error> {
        if self.bytes >= SECRET_BYTES_MIN {
            return Ok(self.hash);
        }
        if !allow_short {
            return Err(Error::Usage(format!(
                "--secret-from: a secret has at least {SECRET_BYTES_MIN} bytes, this one {}; to keep an existing \
                 password, add --allow-short",
                self.bytes
            )));
        }
        warn(
            "the cluster stores a plain SHA-256 of the secret, so whoever has a backup can guess a short one; replace \
             it later with `apexkv-client user secret`",
        );
        Ok(self.hash)
    }
}

/// A new secret and the file to write it to. Without a file, the secret is printed.
#[derive(Clone, Copy)]
struct NewSecret<'a> {
    text: &'a str,
    file: Option<&'a Path>,
}

pub(crate) fn run(client: &mut Client, output: &mut Output, arguments: &UserArguments) -> Result<Exit, CliError> {
    match &arguments.action {
        UserCommand::Add { name, grants, database, admin, backup, no_secret, secret_from, allow_short, secret_to } => {
            let existing = secret_from.map(|secret| secret.accept(*allow_short)).transpose()?;
            let former = client.accounts()?.into_iter().find(|entry| entry.name == *name);
            if former.as_ref().is_some_and(|entry| !entry.removed) {
                return Err(
                    Error::Usage(format!("the user {name} already exists; see user grant and user secret")).into()
                );
            }
            let secret = if *no_secret || secret_from.is_some() { None } else { Some(generate_secret()?) };
            let secrets = secret.iter().map(|secret| Hash::of(secret.as_bytes())).chain(existing).collect();
            let mut user = User { secrets, grants: Vec::new(), admin: *admin, disabled: false };
            for new in grants {
                add_grant(&mut user, new);
            }
            if database.is_some() && grants.is_empty() {
                user.grants.push(Grant { prefix: Vec::new(), read: true, write: true });
            }
            if *backup {
                add_grant(&mut user, &Grant::backup());
            }
            let secret = secret.as_deref().map(|text| NewSecret { text, file: secret_to.as_deref() });
            let record = UserRecord { version: former.map_or(0, |entry| entry.version), user, database: *database };
            let exit = store(client, output, name, record, secret)?;
            if database.is_some() {
                warn_of_gaps(client, name);
            }
            Ok(exit)
        }
        UserCommand::Confine { name, database } => {
            let record = UserRecord { database: Some(*database), ..find(client, name)? };
            let exit = store(client, output, name, record, None)?;
            warn_of_gaps(client, name);
            Ok(exit)
        }
        UserCommand::Apply { dir } => apply::run(client, output, dir),
        UserCommand::Grant { name, grants } => change(client, output, name, |user| {
            for new in grants {
                add_grant(user, new);
            }
        }),
        UserCommand::Revoke { name, grants } => {
            let mut record = find(client, name)?;
            for old in grants {
                revoke_grant(&mut record.user, old)?;
            }
            store(client, output, name, record, None)
        }
        UserCommand::Secret { name, only: true, .. } => {
            let mut record = find(client, name)?;
            if record.user.secrets.len() > 1 {
                match Survey::take_within(client, WARNING_TIME) {
                    Some(survey) => survey.warn_of_use(name),
                    None => warn(&format!("the nodes have not said in time who still uses the old secret of {name}")),
                }
            }
            keep_secrets(&mut record.user, 1);
            store(client, output, name, record, None)
        }
        UserCommand::Secret { name, only: false, secret_to } => {
            let secret = generate_secret()?;
            let mut record = find(client, name)?;
            if record.user.secrets.len() >= SECRETS_MAX {
                warn(&format!("{name} has two secrets already, so the older one stops working"));
            }
            keep_secrets(&mut record.user, SECRETS_MAX - 1);
            record.user.secrets.push(Hash::of(secret.as_bytes()));
            store(client, output, name, record, Some(NewSecret { text: &secret, file: secret_to.as_deref() }))
        }
        UserCommand::Disable { name } => change(client, output, name, |user| user.disabled = true),
        UserCommand::Enable { name } => change(client, output, name, |user| user.disabled = false),
        UserCommand::Remove { name } => {
            let version = find(client, name)?.version;
            client.remove_user(name, version)?;
            print_result(output, name, None)
        }
        UserCommand::List => list(client, output),
    }
}

fn list(client: &mut Client, output: &mut Output) -> Result<Exit, CliError> {
    let mut survey = None;
    for entry in client.accounts()?.iter().filter(|entry| !entry.removed) {
        let Some(account) = &entry.account else {
            output.note(&newer_release_message(&entry.name))?;
            continue;
        };
        let has_old_secret = account.user().secrets.len() > 1;
        let survey = has_old_secret.then(|| &*survey.get_or_insert_with(|| Survey::take(client)));
        print(output, &entry.name, account, survey)?;
    }
    Ok(Exit::Success)
}

fn generate_secret() -> Result<String, CliError> {
    new_secret().map_err(|error| CliError::LocalIo("generate a secret", error))
}

/// A user's record while it is changed.
struct UserRecord {
    /// The version that it replaces.
    version: u64,
    user: User,
    database: Option<u8>,
}

fn find(client: &mut Client, name: &str) -> Result<UserRecord, CliError> {
    if name == ROOT {
        return Err(
            Error::Usage("root has no record: its secret is the file root.secret of each node".to_owned()).into()
        );
    }
    let entry = client.accounts()?.into_iter().find(|entry| entry.name == name && !entry.removed);
    let entry = entry.ok_or_else(|| Error::Usage(format!("there is no user {name}; see user list")))?;
    let account = entry.account.ok_or_else(|| Error::Usage(newer_release_message(name)))?;
    Ok(UserRecord { version: entry.version, user: account.user().clone(), database: account.database() })
}

/// Stores a user and outputs its new secret, if there is one.
fn store(
    client: &mut Client,
    output: &mut Output,
    name: &str,
    record: UserRecord,
    secret: Option<NewSecret<'_>>,
) -> Result<Exit, CliError> {
    let account = Account::new(record.user, record.database).map_err(Error::Usage)?;
    if let Some(NewSecret { text, file: Some(file) }) = secret {
        secret_file::write(file, text)?;
    }
    let stored = client.put_account(name, record.version, &account);
    if let Err(error) = &stored
        && let Some(NewSecret { text, file }) = secret
    {
        if matches!(error, Error::Unknown { .. }) {
            let secret = file.map_or(text.to_owned(), |file| format!("the content of {}", file.display()));
            // Repeating the command could drop the secret that applications currently use.
            output.note(&format!(
                "{secret} may now be a valid secret of {name}: try to log in with it before you repeat the command"
            ))?;
        } else if let Some(file) = file {
            secret_file::discard(file);
        }
    }
    stored?;
    print_result(output, name, secret)
}

fn change(
    client: &mut Client,
    output: &mut Output,
    name: &str,
    change: impl FnOnce(&mut User),
) -> Result<Exit, CliError> {
    let mut record = find(client, name)?;
    change(&mut record.user);
    store(client, output, name, record, None)
}

/// Prints the result, including the new secret unless it was written to a file.
fn print_result(output: &mut Output, name: &str, secret: Option<NewSecret<'_>>) -> Result<Exit, CliError> {
    let file = secret.and_then(|secret| secret.file);
    let printed = if file.is_none() { secret.map(|secret| secret.text) } else { None };
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("user".to_owned(), json!(name));
        if let Some(secret) = printed {
            object.insert("secret".to_owned(), json!(secret));
        }
        if let Some(file) = file {
            object.insert("secret_file".to_owned(), json!(file.display().to_string()));
        }
        output.object(object)?;
    } else if let Some(secret) = printed {
        output.line(secret)?;
    }
    if printed.is_some() && is_world_readable_file(output) {
        warn("the file with the secret is world-readable: chmod 600 it; --secret-to FILE writes such a file safely");
    }
    Ok(Exit::Success)
}

fn is_world_readable_file(output: &Output) -> bool {
    let metadata = output.file().and_then(|file| file.metadata());
    metadata.is_ok_and(|metadata| metadata.is_file() && metadata.mode() & 0o004 != 0)
}

/// Only a user with two secrets has a `survey`.
fn print(output: &mut Output, name: &str, account: &Account, survey: Option<&Survey>) -> Result<(), CliError> {
    let user = account.user();
    let database = account.database().map(|database| format!("database:{database}"));
    let grants = database.into_iter().chain(user.grants.iter().map(permission_text));
    if let Some(survey) = survey {
        output.note(&format!("the old secret of {name}: {}", survey.describe(name)))?;
    }
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("user".to_owned(), json!(name));
        object.insert("admin".to_owned(), json!(user.admin));
        object.insert("disabled".to_owned(), json!(user.disabled));
        object.insert("secrets".to_owned(), json!(user.secrets.len()));
        object.insert("grants".to_owned(), json!(grants.collect::<Vec<_>>()));
        if let Some(survey) = survey {
            object.insert("old_secret".to_owned(), survey.json(name));
        }
        return output.object(object);
    }
    let state = if user.disabled {
        "disabled"
    } else if user.admin {
        "admin"
    } else {
        "user"
    };
    output.line(&format!("{name}\t{state}\t{}", grants.collect::<Vec<_>>().join(" ")))
}

#[cfg(test)]
mod tests;
