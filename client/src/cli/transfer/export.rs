//! The `export` command: copies the lines that the leader writes to standard output.

use super::arguments::ExportArguments;
use super::progress::{self, keys};
use super::target::find_leader;
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::output::{Output, warn, warn_of_star};
use apexkv_client::protocol::export::{EXPORT_KEEP, EXPORT_NEXT, EXPORT_OPEN};
use apexkv_client::protocol::{Command, Status};
use apexkv_client::{Client, Connection, Error};
use serde_json::json;
use std::fs::File;
use std::io::{self, IsTerminal, Write};
use std::os::unix::ffi::OsStrExt;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// While standard output is blocked, the node is told this often that the export is still wanted.
const KEEP_INTERVAL: Duration = Duration::from_secs(5);
/// A chunk may need many reads from a disk, and an export that fails starts again.
const CHUNK_TIMEOUT_MIN: Duration = Duration::from_secs(30);
const RETRY_PAUSE: Duration = Duration::from_millis(100);

pub(crate) fn export(
    options: &ConnectionOptions,
    client: &mut Client,
    output: &mut Output,
    arguments: &ExportArguments,
) -> Result<Exit, CliError> {
    let (mut connection, opened) = open(options, client, arguments.prefix.as_bytes())?;
    let (index, readable) = opened.split_first_chunk().ok_or_else(malformed)?;
    if !readable.is_empty() {
        let readable = String::from_utf8_lossy(readable);
        warn(&format!("this user may read only the keys with these prefixes, and any others are left out: {readable}"));
    }
    let (count, bytes) = copy(&mut connection, options.timeout.max(CHUNK_TIMEOUT_MIN), output)?;
    if count == 0 {
        warn_of_star(arguments.prefix.as_bytes());
    }
    let index = u64::from_le_bytes(*index);
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("keys".to_owned(), json!(count));
        object.insert("bytes".to_owned(), json!(bytes));
        object.insert("index".to_owned(), json!(index));
        object.insert("restricted".to_owned(), json!(!readable.is_empty()));
        output.object(object)?;
    } else {
        output.line(&format!("exported {} at index {index}", keys(count)))?;
    }
    Ok(Exit::Success)
}

fn malformed() -> CliError {
    CliError::WrongResult("the node has sent an invalid response to an export".to_owned())
}

/// Sends one request of an export. [`CliError::Unavailable`] means that another attempt may succeed.
fn call(connection: &mut Connection, value: &[&[u8]], timeout: Duration) -> Result<Vec<u8>, CliError> {
    let deadline = Instant::now() + timeout;
    let endpoint = connection.endpoint().to_owned();
    let unavailable = |reason: &dyn std::fmt::Display| CliError::Unavailable(format!("{endpoint}: {reason}"));
    connection.request(Command::Backup, &[], value, deadline).map_err(|error| unavailable(&error))?;
    let response = connection.receive(deadline).map_err(|error| unavailable(&error))?;
    let message = || String::from_utf8_lossy(response.payload).into_owned();
    match response.status {
        Status::Ok => Ok(response.payload.to_vec()),
        Status::NotLeader => Err(unavailable(&"it is not the leader")),
        Status::Busy => Err(unavailable(&message())),
        status => Err(Error::Refused { status, message: message(), endpoint }.into()),
    }
}

fn open(options: &ConnectionOptions, client: &mut Client, prefix: &[u8]) -> Result<(Connection, Vec<u8>), CliError> {
    let started = Instant::now();
    loop {
        let leader = find_leader(client)?;
        match open_at(options, &leader, prefix) {
            Err(error) if error.exit() == Exit::Unavailable && started.elapsed() < options.timeout => {
                thread::sleep(RETRY_PAUSE)
            }
            Err(CliError::Client(Error::Refused { status: status @ Status::BadRequest, endpoint, .. })) => {
                let message =
                    "the leader runs release 0.1.0, which cannot export: update the nodes; the feature level may stay"
                        .to_owned();
                return Err(Error::Refused { status, endpoint, message }.into());
            }
            opened => return opened,
        }
    }
}

fn open_at(options: &ConnectionOptions, leader: &str, prefix: &[u8]) -> Result<(Connection, Vec<u8>), CliError> {
    let mut connection = options.open(leader, Instant::now() + options.timeout)?;
    let payload = call(&mut connection, &[&[EXPORT_OPEN], prefix], options.timeout)?;
    Ok((connection, payload))
}

/// Copies all chunks, and returns the number of keys and of bytes. A thread writes them, because the reader may pause
/// for long.
fn copy(connection: &mut Connection, timeout: Duration, output: &Output) -> Result<(u64, u64), CliError> {
    let mut file = output.file().map_err(CliError::from_output)?;
    let bar = progress::start(!file.is_terminal());
    let (chunks, to_write) = channel::<(Vec<u8>, bool)>();
    let (results, written) = channel();
    let write = move || {
        for (text, has_more) in to_write {
            let result = write_chunk(&mut file, &text, has_more);
            // Ignore errors: the export has failed if nobody waits for the result.
            let _ = results.send(result);
        }
    };
    thread::Builder::new()
        .name("export".to_owned())
        .spawn(write)
        .map_err(|error| CliError::LocalIo("start a thread", error))?;
    let mut bytes = 0;
    let mut is_writing = false;
    loop {
        let mut chunk = call(connection, &[&[EXPORT_NEXT]], timeout).map_err(incomplete)?;
        let [more, count @ ..] = *chunk.first_chunk::<9>().ok_or_else(malformed)?;
        let has_more = more == 1;
        let count = u64::from_le_bytes(count);
        chunk.drain(..9);
        if is_writing {
            wait(&written, has_more.then_some(&mut *connection), timeout)?;
        }
        bytes += chunk.len() as u64;
        is_writing = chunks.send((chunk, has_more)).is_ok();
        bar.set_position(count);
        if !has_more {
            wait(&written, None, timeout)?;
            return Ok((count, bytes));
        }
    }
}

/// Writes a chunk, and syncs a regular file after the last one.
fn write_chunk(file: &mut File, text: &[u8], has_more: bool) -> io::Result<()> {
    let must_sync = !has_more && file.metadata().is_ok_and(|metadata| metadata.is_file());
    file.write_all(text)?;
    if must_sync {
        file.sync_all()?;
    }
    Ok(())
}

/// Waits until a chunk is written, and keeps the export on `connection` open meanwhile.
fn wait(
    written: &Receiver<io::Result<()>>,
    mut connection: Option<&mut Connection>,
    timeout: Duration,
) -> Result<(), CliError> {
    loop {
        match written.recv_timeout(KEEP_INTERVAL) {
            Ok(result) => return result.map_err(CliError::from_output),
            Err(RecvTimeoutError::Timeout) => {
                if let Some(connection) = &mut connection {
                    call(connection, &[&[EXPORT_KEEP]], timeout).map_err(incomplete)?;
                }
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err(CliError::from_output(io::Error::other("the writing thread has ended")));
            }
        }
    }
}

/// Adds to an error that the output cannot be used. Keeps the exit code.
fn incomplete(error: CliError) -> CliError {
    let text = |cause: String| format!("{cause}; the output is incomplete: discard it, and repeat the command");
    match error {
        CliError::Client(Error::Refused { status, endpoint, message }) => {
            Error::Refused { status, endpoint, message: text(message) }.into()
        }
        other => CliError::Unavailable(text(format!("the export was interrupted: {}", other.message()))),
    }
}
