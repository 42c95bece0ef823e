//! The `backup` command: streams a backup from the leader to a file or to standard output.

use super::args::BackupArguments;
use super::exit::{CliError, Exit};
use super::json;
use super::output::Output;
use apexkv_client::backup::{Header, Trailer};
use apexkv_client::backup_file::{BackupFile, BackupSummary};
use apexkv_client::text::hex;
use apexkv_client::{Client, Error};
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::fs::File;
use std::io::{self, IsTerminal, Write};

/// How many times a backup is restarted after its node fails.
const RESTARTS_MAX: u32 = 5;

pub(crate) fn run(client: &mut Client, output: &mut Output, arguments: &BackupArguments) -> Result<Exit, CliError> {
    BackupFile::check(&arguments.file, arguments.force).map_err(Error::Usage)?;
    let (header, written) = with_restarts(output, |started| write_to_file(client, arguments, started))?;
    print(output, arguments, &header, &written)
}

/// Runs `backup -`. The caller has redirected `output` to standard error.
pub(crate) fn run_to_stdout(client: &mut Client, output: &mut Output, arguments: &BackupArguments) -> Result<Exit, CliError> {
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
    print(output, arguments, &header, &written)
}

/// Retries `attempt` whenever its node fails. `attempt` sets its argument to true once a node has opened a backup.
fn with_restarts<T>(output: &mut Output, mut attempt: impl FnMut(&mut bool) -> Result<T, CliError>) -> Result<T, CliError> {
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
fn write_to_file(client: &mut Client, arguments: &BackupArguments, started: &mut bool) -> Result<(Header, BackupSummary), CliError> {
    let mut backup = client.backup()?;
    *started = true;
    let (bar, header) = (progress_bar(backup.bytes()), backup.header());
    let mut file = BackupFile::create(&arguments.file, arguments.force, &header).map_err(write_error)?;
    while let Some((count, records)) = backup.next_records()? {
        file.add(count, records).map_err(write_error)?;
        bar.set_position(file.record_bytes());
    }
    let written = file.finish().map_err(write_error)?;
    bar.finish_and_clear();
    Ok((header, written))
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

/// Writes one complete backup to standard output. Writes nothing until the first records arrive, so that it can be restarted until then.
fn write_to_stdout(client: &mut Client, sink: &mut StdoutSink, started: &mut bool) -> Result<(Header, BackupSummary), CliError> {
    let mut backup = client.backup()?;
    *started = true;
    let (bar, header) = (progress_bar(backup.bytes()), backup.header());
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
    Ok((header, BackupSummary { records: trailer.records, bytes: sink.bytes, sha256: hex(&sink.sha256.finalize_reset()) }))
}

/// Builds the error for a backup that failed after partial output. Keeps the exit code of the cause.
fn incomplete(failure: CliError, bytes: u64) -> CliError {
    let text = |cause: String| format!("{cause}; the output is incomplete, with at most {bytes} bytes: discard it, and repeat the command");
    match failure {
        CliError::LocalIo(action, error) => CliError::LocalIo(action, io::Error::new(error.kind(), text(error.to_string()))),
        CliError::Client(error @ Error::Unavailable { .. }) => CliError::Unavailable(text(format!("the backup was interrupted: {error}"))),
        other => CliError::WrongResult(text(other.message())),
    }
}

/// Returns a progress bar, which is hidden unless standard error is a terminal. `bytes` is an upper bound.
fn progress_bar(bytes: u64) -> ProgressBar {
    let bar = if io::stderr().is_terminal() { ProgressBar::new(bytes) } else { ProgressBar::hidden() };
    let style = ProgressStyle::with_template("{bar:40} {bytes} of at most {total_bytes}, {bytes_per_sec}");
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}

fn print(output: &mut Output, arguments: &BackupArguments, header: &Header, written: &BackupSummary) -> Result<Exit, CliError> {
    let BackupSummary { records, bytes, sha256 } = written;
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("file".to_owned(), json!(arguments.file.display().to_string()));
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
