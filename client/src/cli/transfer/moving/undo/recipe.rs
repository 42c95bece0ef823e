//! The commands that bring back the keys of an undo file. Only ApexKV reads an export, so for a Redis or an etcd, a
//! script beside the file starts a temporary node.

use super::file::create_private;
use crate::cli::transfer::arguments::{LoginArguments, program_and_connection_flags};
use crate::cli::transfer::moving::marker::{FoundMarker, Overlap};
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::record::DATABASES;
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::{self, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

const SCRIPT: &str = include_str!("restore.sh");
/// Each of these in the script gets a free port.
const ADDRESS: &str = "@ADDRESS@";

/// What an undo file holds.
#[derive(Default)]
pub(super) struct Saved {
    pub(super) keys: u64,
    pub(super) leased_keys: u64,
    pub(super) libraries: u64,
    /// The target's databases that had keys without a lease.
    pub(super) databases: BTreeSet<u32>,
}

pub(in crate::cli::transfer::moving) struct Recipe {
    pub(in crate::cli::transfer::moving) file: String,
    pub(in crate::cli::transfer::moving) commands: Vec<String>,
    /// The file and the commands, explained.
    pub(in crate::cli::transfer::moving) text: String,
}

/// An export has only the databases of a cluster. A higher database of a Redis is always alone in its move.
pub(super) fn database_in_file(database: u32) -> u8 {
    u8::try_from(database).ok().filter(|database| *database < DATABASES).unwrap_or(0)
}

/// Quotes a word for a shell.
fn quote(word: impl AsRef<OsStr>) -> String {
    let word = word.as_ref();
    match word.to_str().filter(|text| !text.contains(char::is_control)).map(shlex::try_quote) {
        Some(Ok(quoted)) => quoted.into_owned(),
        _ => format!("$'{}'", word.as_bytes().escape_ascii()),
    }
}

/// Whether the script runs this program, to undo the unfinished move with this marker.
pub(in crate::cli::transfer::moving) fn is_being_undone(marker: &FoundMarker) -> bool {
    marker.overlap != Overlap::None && std::env::var("UNDOES_MOVE_FROM").is_ok_and(|source| source == marker.source)
}

pub(super) fn write_script(undo_file: &Path, route: &Route) -> io::Result<()> {
    let mut script = SCRIPT.replace("@SOURCE@", &quote(route.source.cluster_id().unwrap_or_default()));
    let mut listeners = Vec::new();
    while script.contains(ADDRESS) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        script = script.replacen(ADDRESS, &listener.local_addr()?.to_string(), 1);
        listeners.push(listener);
    }
    let client = std::env::current_exe().unwrap_or_else(|_| "apexkv-client".into());
    let server = Some(client.with_file_name("apexkv")).filter(|path| path.exists()).unwrap_or_else(|| "apexkv".into());
    let mut file = create_private(&undo_file.with_extension("sh"))?;
    file.write_all(script.replace("@SERVER@", &quote(server)).replace("@CLIENT@", &quote(client)).as_bytes())?;
    file.sync_all()
}

/// Returns the command that resets one database of a Redis or an etcd. It shows no password.
fn script_command(file: &Path, database: u32, route: &Route, login: &LoginArguments) -> Result<String, Stop> {
    let target = &route.target;
    let url = if target.is_etcd() { target.to_string() } else { format!("{target}/{database}") };
    let mut command = format!("sh {} --to {} --replace", quote(file.with_extension("sh")), quote(url));
    if database != u32::from(database_in_file(database)) {
        command += &format!(" --into-db {}", database_in_file(database));
    }
    let user = target.locate()?.user;
    let flags = [
        ("prefix", Some(OsStr::from_bytes(&route.scope.prefix)).filter(|prefix| !prefix.is_empty())),
        ("to-user", user.as_deref().map(OsStr::from_bytes)),
        ("to-password-file", login.from_password_file.as_deref().map(Path::as_os_str)),
        ("to-cacert", login.from_cacert.as_deref().map(Path::as_os_str)),
        ("to-cert", login.from_cert.as_deref().map(Path::as_os_str)),
        ("to-key", login.from_key.as_deref().map(Path::as_os_str)),
    ];
    for (flag, value) in flags {
        if let Some(value) = value {
            command += &format!(" --{flag}={}", quote(value));
        }
    }
    Ok(command)
}

impl Recipe {
    pub(super) fn new(file: &Path, saved: &Saved, route: &Route, login: &LoginArguments) -> Result<Recipe, Stop> {
        let target = &route.target;
        let libraries = if saved.libraries > 0 { " and the libraries" } else { "" };
        let mut lines = vec![format!("Saved {}{libraries} of {target} in {}", keys(saved.keys), file.display())];
        let mut commands = Vec::new();
        if saved.leased_keys > 0 {
            let fate = if target.is_cluster() { "come back with a plain TTL" } else { "are left out" };
            lines.push(format!("Leases cannot be brought back. Their keys {fate}: {}.", keys(saved.leased_keys)));
        }
        if let Some(endpoints) = target.endpoints() {
            let mut words = program_and_connection_flags();
            // Another shell may have another APEXKV_ENDPOINTS.
            if !words.iter().any(|word| word.as_bytes().starts_with(b"--endpoints")) {
                words.extend(["--endpoints".into(), endpoints.into()]);
            }
            let client = Vec::from_iter(words.iter().map(quote)).join(" ");
            commands.push(format!("{client} import {}", quote(file)));
            lines.push("This brings them back, over any newer values; --prefix narrows it:".to_owned());
        } else {
            for database in &saved.databases {
                commands.push(script_command(file, *database, route, login)?);
            }
            if !commands.is_empty() {
                let lacks_password = login.from_password_file.is_none() && !target.locate()?.passwords.is_empty();
                let password = if lacks_password { ", with the password in APEXKV_FROM_PASSWORD" } else { "" };
                lines.push(format!(
                    "To reset a database to that state, run its command{password}; to narrow it, add or lengthen --prefix:"
                ));
            } else if saved.libraries > 0 {
                lines.push("To bring a library back, pass its value to FUNCTION LOAD REPLACE.".to_owned());
            }
        }
        lines.extend(commands.iter().map(|command| format!("  {command}")));
        Ok(Recipe { file: file.display().to_string(), commands, text: lines.join("\n") })
    }
}
