//! The `backup` command: streams a backup from the leader to a file or to standard output.

use super::args::BackupArguments;
use super::backup_dir::BackupDir;
use super::exit::{CliError, Exit};
use super::json;
use super::output::{Output, warn};
use apexkv_client::backup::{Header, Trailer, level_of};
use apexkv_client::backup_file::{BackupFile, BackupSummary};
use apexkv_client::protocol::Status;
use apexkv_client::text::hex;
use apexkv_client::{Client, Error};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How many times a backup is restarted after its node fails.
const RESTARTS_MAX: u32 = 5;

/// A backup that is durable in a file.
struct StoredBackup {
    path: PathBuf,
    header: Header,
    summary: BackupSummary,
    began: Instant,
    /// Whether the cluster keeps a record of its backups, as it does from feature level 2 on.
    is_recordable: bool,
}

pub(crate) fn run(
    client: &mut Client,
    output: &mut Output,
    arguments: &BackupArguments,
    to_stdout: bool,
) -> Result<Exit, CliError> {
    let Some(path) = &arguments.file else { return record(client, output) };
    if let Some(keep) = arguments.keep {
        return run_in_dir(client, output, path, keep as usize);
    }
    if to_stdout {
        return run_to_stdout(client, output, path);
    }
    BackupFile::check(path, arguments.force).map_err(Error::Usage)?;
    let stored = store(client, output, |_| path.clone(), arguments.force)?;
    print(output, &stored.path, &stored.header, &stored.summary)
}

/// Runs `backup --record`.
fn record(client: &mut Client, output: &mut Output) -> Result<Exit, CliError> {
    client.record_backup(Duration::ZERO).map_err(|error| match error {
        Error::Refused { status: status @ Status::BadRequest, endpoint, .. } => {
            let message =
                "release 0.1.0 records no backups; install this release on all nodes, and run `apexkv-client upgrade`"
                    .to_owned();
            Error::Refused { status, endpoint, message }
        }
        other => other,
    })?;
    if output.is_json() {
        output.object(json::object(true, "OK"))?;
    }
    Ok(Exit::Success)
}

/// Runs `backup --keep`.
fn run_in_dir(client: &mut Client, output: &mut Output, path: &Path, keep: usize) -> Result<Exit, CliError> {
    if !path.is_dir() {
        return Err(
            Error::Usage(format!("--keep needs a directory, and {} is none; create it first", path.display())).into()
        );
    }
    let dir = BackupDir::open(path).map_err(write_error)?;
    let stored = store(client, output, |header| dir.next_path(header.cluster), false).map_err(|error| match error {
        CliError::LocalIo(action, error)
            if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
        {
            let remedy = "no backup is deleted before the next one is complete, so enlarge the disk, or delete some \
                          and lower --keep";
            CliError::LocalIo(action, io::Error::new(error.kind(), format!("{error}; {remedy}")))
        }
        other => other,
    })?;
    let cluster = stored.header.cluster;
    dir.delete_oldest(cluster, keep - 1)
        .map_err(|error| CliError::LocalIo("delete an old backup after storing the new one", error))?;
    let count = dir.count_of_others(cluster);
    if count > 0 {
        warn(&format!("{} also has backups of other clusters ({count}), which --keep does not delete", path.display()));
    }
    if !output.is_json() {
        output.line(&stored.path.display().to_string())?;
    }
    print(output, &stored.path, &stored.header, &stored.summary)
}

/// Writes a backup to the file that `path_for` names, and then tells the cluster that it is stored.
fn store(
    client: &mut Client,
    output: &mut Output,
    path_for: impl Fn(&Header) -> PathBuf,
    replace: bool,
) -> Result<StoredBackup, CliError> {
    let stored = with_restarts(output, |started| write_to_file(client, &path_for, replace, started))?;
    // This is only a warning, because a backup matters most when the cluster is in trouble.
    if stored.is_recordable
        && let Err(error) = client.record_backup(stored.began.elapsed())
    {
        warn(&format!("the backup is complete, but the cluster has not recorded it for monitoring: {error}"));
    }
    Ok(stored)
}

/// Runs `backup -`. The caller has redirected `output` to standard error. The backup is not recorded: its reader may
/// yet fail to store it.
fn run_to_stdout(client: &mut Client, output: &mut Output, name: &Path) -> Result<Exit, CliError> {
    let file = output.file().map_err(write_error)?;
    if file.is_terminal() {
        let reason = "standard output is a terminal, and a backup is binary: pipe it to a program, or name a file";
        return Err(Error::Usage(reason.to_owned()).into());
    }
    let mut sink = StdoutSink { file, sha256: Sha256::new(), bytes: 0 };
    let (header, written) = with_restarts(output, |started| {
        write_to_stdout(client, &mut sink, started)
            .map_err(|failure| if sink.bytes == 0 { failure } else { incomplete(failure, sink.bytes) })
    })?;
    print(output, name, &header, &written)
}

/// Retries `attempt` whenever its node fails. `attempt` sets its argument to true once a node has opened a backup.
fn with_restarts<T>(
    output: &mut Output,
    mut attempt: impl FnMut(&mut bool) -> Result<T, CliError>,
) -> Result<T, CliError> {
    let mut restarts = 0;
    loop {
        let mut started = false;
        match attempt(&mut started) {
            // If no backup was opened, the search for a leader has already timed out, so do not retry.
            Err(CliError::Client(error @ Error::Unavailable { .. })) if started && restarts < RESTARTS_MAX => {
                restarts += 1;
                output.note(&format!("apexkv-client: restarting the backup: {error}"))?;
            }
            result => return result,
        }
    }
}

fn write_error(error: io::Error) -> CliError {
    CliError::LocalIo("write the backup", error)
}

/// Writes one complete backup to the file.
fn write_to_file(
    client: &mut Client,
    path_for: impl Fn(&Header) -> PathBuf,
    replace: bool,
    started: &mut bool,
) -> Result<StoredBackup, CliError> {
    let began = Instant::now();
    let mut backup = client.backup()?;
    *started = true;
    let bar = progress_bar(backup.bytes());
    let header = backup.header();
    let path = path_for(&header);
    let mut is_recordable = false;
    let mut file = BackupFile::create(&path, replace, &header).map_err(write_error)?;
    while let Some((count, records)) = backup.next_records()? {
        is_recordable |= level_of(records).is_some();
        file.add(count, records).map_err(write_error)?;
        bar.set_position(file.record_bytes());
    }
    let summary = file.finish().map_err(write_error)?;
    bar.finish_and_clear();
    Ok(StoredBackup { path, header, summary, began, is_recordable })
}

/// Standard output, with the hash and the count of the bytes that may have been written.
struct StdoutSink {
    file: File,
    sha256: Sha256,
    bytes: u64,
}

impl StdoutSink {
    fn write(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.sha256.update(bytes);
        self.bytes += bytes.len() as u64;
        self.file.write_all(bytes).map_err(write_error)
    }
}

/// Writes one complete backup to standard output. Writes nothing until the first records arrive, so that it can be
/// restarted until then.
fn write_to_stdout(
    client: &mut Client,
    sink: &mut StdoutSink,
    started: &mut bool,
) -> Result<(Header, BackupSummary), CliError> {
    let mut backup = client.backup()?;
    *started = true;
    let bar = progress_bar(backup.bytes());
    let header = backup.header();
    let mut next = backup.next_records()?;
    let front = header.encode_before(next.map_or(&[], |(_, records)| records));
    let mut trailer = Trailer::behind(&front);
    sink.write(&front)?;
    while let Some((count, records)) = next {
        trailer.add(count, records);
        sink.write(records)?;
        bar.set_position(trailer.record_bytes);
        next = backup.next_records()?;
    }
    sink.write(&trailer.encode())?;
    if sink.file.metadata().is_ok_and(|file| file.is_file()) {
        sink.file.sync_all().map_err(write_error)?;
    }
    bar.finish_and_clear();
    let sha256 = hex(&sink.sha256.finalize_reset());
    Ok((header, BackupSummary { records: trailer.records, bytes: sink.bytes, sha256 }))
}

/// Builds the error for a backup that failed after partial output. Keeps the exit code of the cause.
fn incomplete(failure: CliError, bytes: u64) -> CliError {
    let text = |cause: String| {
        format!("{cause}; the output is incomplete, with at most {bytes} bytes: discard it, and repeat the command")
    };
    match failure {
        CliError::LocalIo(action, error) => {
            CliError::LocalIo(action, io::Error::new(error.kind(), text(error.to_string())))
        }
        CliError::Client(error @ Error::Unavailable { .. }) => {
            CliError::Unavailable(text(format!("the backup was interrupted: {error}")))
        }
        other => CliError::WrongResult(text(other.message())),
    }
}

/// Returns a progress bar, which is hidden unless standard error is a terminal. `bytes` is an estimate.
fn progress_bar(bytes: u64) -> ProgressBar {
    let bar = if io::stderr().is_terminal() { ProgressBar::new(bytes) } else { ProgressBar::hidden() };
    let style = ProgressStyle::with_template("{bar:40} {bytes} of at most {total_bytes}, {bytes_per_sec}");
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

fn print(output: &mut Output, path: &Path, header: &Header, written: &BackupSummary) -> Result<Exit, CliError> {
    let BackupSummary { records, bytes, sha256 } = written;
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("file".to_owned(), json!(path.display().to_string()));
        object.insert("bytes".to_owned(), json!(bytes));
        object.insert("records".to_owned(), json!(records));
        object.insert("cluster_id".to_owned(), json!(format!("{:032x}", header.cluster)));
        object.insert("term".to_owned(), json!(header.term));
        object.insert("index".to_owned(), json!(header.index));
        object.insert("sha256".to_owned(), json!(sha256));
        output.object(object)?;
    } else {
        let state = format!("the state of cluster {:032x} at index {}", header.cluster, header.index);
        output.line(&format!("{state}: {records} records, {bytes} bytes"))?;
        output.line(&format!("sha256 {sha256}"))?;
    }
    Ok(Exit::Success)
}
