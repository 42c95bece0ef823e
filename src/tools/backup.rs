//! `apexkv backup`: writes the state of a stopped node to a backup, for a cluster that has permanently lost its quorum.
//! Reports which writes may be missing.

use super::arguments::OfflineBackupArguments;
use super::output::{EarlyExit, OutputFormat, ToolOutput, note};
use super::streams::BackupPipe;
use super::survivor::{self, Survivor};
use crate::error::{Error, Result};
use crate::storage::inspect::Inspected;
use apexkv_client::backup_file::{BackupFile, BackupSummary};
use apexkv_client::text::escape;
use serde_json::{Value, json};
use std::io;

/// Checks the directory, writes the file, and prints the result.
pub(super) fn run(arguments: &OfflineBackupArguments, output: &mut ToolOutput) -> std::result::Result<(), EarlyExit> {
    let mut stream = BackupPipe::open(&arguments.file)?;
    if stream.is_none() {
        BackupFile::check(&arguments.file, arguments.force).map_err(Error::Config)?;
    }
    let (inspected, survivor) = survivor::inspect(&arguments.dir)?;
    let written = match &mut stream {
        Some(stream) => survivor::write_stream(&inspected, stream, &failed)?,
        None => write_file(arguments, &inspected)?,
    };
    let lines = match arguments.output {
        OutputFormat::Text => summary(arguments, &survivor, &written),
        OutputFormat::Json => vec![object(arguments, &survivor, &written).to_string()],
    };
    if stream.is_none() {
        return output.lines(&lines);
    }
    for line in &lines {
        note(line);
    }
    Ok(())
}

fn write_file(arguments: &OfflineBackupArguments, inspected: &Inspected) -> Result<BackupSummary> {
    let mut file =
        BackupFile::create(&arguments.file, arguments.force, &survivor::header(inspected)).map_err(failed)?;
    survivor::each_record(inspected, |record| file.add(1, record).map_err(failed))?;
    file.finish().map_err(failed)
}

fn failed(source: io::Error) -> Error {
    Error::Io { doing: "write the backup".to_owned(), source }
}

fn summary(arguments: &OfflineBackupArguments, survivor: &Survivor, written: &BackupSummary) -> Vec<String> {
    let BackupSummary { records, bytes, sha256 } = written;
    let last = survivor.last;
    let file = escape(arguments.file.display().to_string().as_bytes());
    let file = if file == "-" { "standard output" } else { &file };
    let wrote = format!(
        "wrote {file}: {records} records, {bytes} bytes, the state at index {} of term {}",
        last.index, last.term
    );
    let mut lines = vec![wrote, format!("sha256 {sha256}")];
    lines.extend(survivor.caveats());
    if !survivor.is_sole_voter() {
        lines.push(survivor.describe_voters());
        lines.push("back up all survivors, and give all files to `apexkv restore`, which takes the newest".to_owned());
        lines.push(format!(
            "with {} or more surviving voters, that file has every acknowledged write; with fewer, some may be missing",
            survivor.voters_needed()
        ));
    }
    lines
}

fn object(arguments: &OfflineBackupArguments, survivor: &Survivor, written: &BackupSummary) -> Value {
    json!({
        "ok": true,
        "file": arguments.file.display().to_string(),
        "bytes": written.bytes,
        "records": written.records,
        "cluster_id": format!("{:032x}", survivor.cluster),
        "term": survivor.last.term,
        "index": survivor.last.index,
        "commit_index": survivor.commit,
        "complete": survivor.is_complete(),
        "members": survivor.voter_ids(),
        "sha256": written.sha256,
    })
}
