//! `backup --follow`, the *archiver*, and `backup --forget`. [`apexkv_client::archive`] describes the files.
//!
//! Times come from the archiver's own clock, and it looks four times a second. Changes that it fetches late have exact
//! revisions, but no times. Two restores of one file without `--now` have the same cluster id, so the second needs a
//! new directory.
//!
//! | file | contents |
//! |---|---|
//! | `follower` | fetches the changes of one cluster, and decides when a base is due |
//! | `change_log` | appends frames, and completes change files |
//! | `base`, `reporter` | write a base; tell the cluster the position. Each has a thread, so that the changes never wait |
//! | `retention` | which files are old enough to go |
//! | `display` | the progress line and the messages |

mod base;
mod change_log;
mod copy;
mod display;
mod follower;
mod reporter;
mod retention;

pub(crate) use copy::record_copy;

use super::args::BackupArguments;
use super::backup_dir::{lock, naming};
use super::exit::{CliError, Exit};
use super::json;
use super::output::Output;
use super::signals::Interruptible;
use apexkv_client::protocol::Status;
use apexkv_client::{Client, Error};
use change_log::{create_directory, write_error};
use display::Display;
use follower::{Follower, Turn, cluster_of};
use serde_json::json;
use std::path::Path;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs until it is interrupted, or fails in a way that no retry can mend.
pub(crate) fn follow(client: &mut Client, arguments: &BackupArguments) -> Result<Exit, CliError> {
    let dir = arguments.file.as_deref().filter(|dir| dir.as_os_str() != "-" && (dir.is_dir() || !dir.exists()));
    let dir = dir.ok_or_else(|| Error::Usage("--follow needs a directory, not a file or a pipe".to_owned()))?;
    create_directory(dir).map_err(naming(dir)).map_err(write_error)?;
    let _lock = lock(dir).map_err(write_error)?;
    let interrupt = Interruptible::new();
    let display = Display::new();
    let mut follower = None;
    while !interrupt.cancel.is_cancelled() {
        let began = Instant::now();
        match turn(client, &mut follower, dir, arguments, &display) {
            Ok(Turn::Behind) => continue,
            Ok(Turn::Idle) => {}
            Ok(Turn::OtherCluster) => follower = None,
            Err(error) if matches!(error.exit(), Exit::Denied | Exit::Usage) => return Err(error),
            Err(error) => display.trouble(&explained(error)),
        }
        std::thread::sleep(POLL_INTERVAL.saturating_sub(began.elapsed()));
    }
    if let Some(follower) = follower {
        follower.finish()?;
    }
    Ok(Exit::Success)
}

fn turn<'a>(
    client: &mut Client,
    follower: &mut Option<Follower<'a>>,
    dir: &Path,
    arguments: &'a BackupArguments,
    display: &'a Display,
) -> Result<Turn, CliError> {
    if let Some(follower) = follower {
        return follower.turn(client);
    }
    let cluster = cluster_of(client)?;
    *follower = Some(Follower::open(client, &dir.join(format!("{cluster:032x}")), cluster, arguments, display)?);
    Ok(Turn::Behind)
}

pub(crate) fn forget(client: &mut Client, output: &mut Output) -> Result<Exit, CliError> {
    let users = client.forget_archivers().map_err(|error| explained(error.into()))?;
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("users".to_owned(), json!(users));
        output.object(object)?;
    } else if users.is_empty() {
        output.line("no archiver is registered")?;
    } else {
        output.line(&format!("forgot the archiver of {}; one that still runs registers again", users.join(", ")))?;
    }
    Ok(Exit::Success)
}

/// An older node can only call these requests malformed.
fn explained(error: CliError) -> CliError {
    let CliError::Client(Error::Refused { status: status @ Status::BadRequest, endpoint, .. }) = error else {
        return error;
    };
    let message = "a continuous backup needs release 0.3.0 or later on the leader; update all nodes".to_owned();
    Error::Refused { status, endpoint, message }.into()
}
