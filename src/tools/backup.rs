//! `apexkv backup`: writes the state of a stopped node to a backup, for a cluster that has permanently lost its quorum.
//! Reports which writes may be missing.

use super::arguments::OfflineBackupArguments;
use super::backup_reader::{renamed, with_key};
use super::output::{EarlyExit, OutputFormat, ToolOutput, inspect_directory, note, warn_renamed};
use super::streams::BackupPipe;
use crate::error::{Error, Result};
use crate::raft::{EntryId, quorum};
use crate::storage::files::data_file::encode_record;
use crate::storage::files::membership::{LEVEL, Member, Role};
use crate::storage::files::reserved::split_element;
use crate::storage::inspect::{Inspected, LogReport};
use apexkv_client::backup::{Header, level_record};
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
    let mut inspected = inspect_directory(&arguments.dir)?;
    inspected.commit_all()?;
    let written = write(arguments, &inspected, stream.as_mut())?;
    let report = &inspected.report;
    let (Some(log), Some(bootstrap), Some((identity, _))) = (&report.log, &report.founding, &report.node) else {
        unreachable!("a state was written, so there is a log");
    };
    let voters: Vec<&Member> =
        log.members.iter().flat_map(|entry| &entry.membership.members).filter(|one| one.role == Role::Voter).collect();
    let is_voter = voters.iter().any(|voter| voter.uuid == identity.uuid);
    let voters: Vec<&str> = voters.iter().map(|voter| voter.id.as_str()).collect();
    let lines = match arguments.output {
        OutputFormat::Text => summary(arguments, log, &voters, is_voter, &written),
        OutputFormat::Json => vec![object(arguments, bootstrap.cluster, log, &voters, &written).to_string()],
    };
    if stream.is_none() {
        return output.lines(&lines);
    }
    for line in &lines {
        note(line);
    }
    Ok(())
}

fn write(
    arguments: &OfflineBackupArguments,
    inspected: &Inspected,
    stream: Option<&mut BackupPipe>,
) -> Result<BackupSummary> {
    let last = inspected.report.log.as_ref().map_or(EntryId::default(), |log| log.last);
    let cluster = inspected.report.founding.as_ref().map_or(0, |bootstrap| bootstrap.cluster);
    if last.index == 0 {
        return Err(Error::Directory(format!(
            "the log in {} is empty: there is nothing to back up",
            arguments.dir.display()
        )));
    }
    let header = Header { cluster, term: last.term, index: last.index };
    let level_record = inspected.report.level().filter(|level| *level > LEVEL).map(level_record);
    if let Some(stream) = stream {
        let mut writer =
            stream.begin(header.encode_before(level_record.as_deref().unwrap_or_default())).map_err(failed)?;
        each_record(level_record, inspected, |record| writer.add(record))?;
        return writer.finish().map_err(failed);
    }
    let mut file = BackupFile::create(&arguments.file, arguments.force, &header).map_err(failed)?;
    each_record(level_record, inspected, |record| file.add(1, record))?;
    file.finish().map_err(failed)
}

fn failed(source: io::Error) -> Error {
    Error::Io { doing: "write the backup".to_owned(), source }
}

/// Passes the level record, if any, and then a record for each key to `add`.
fn each_record(
    level_record: Option<Vec<u8>>,
    inspected: &Inspected,
    mut add: impl FnMut(&[u8]) -> io::Result<()>,
) -> Result<()> {
    if let Some(record) = level_record {
        add(&record).map_err(failed)?;
    }
    let mut bytes = Vec::new();
    let mut renamed_keys = 0;
    let orphans = if inspected.is_legacy { Vec::new() } else { inspected.store()?.orphaned_collections() };
    inspected.puts(|written, op| {
        if split_element(op.key()).is_some_and(|(id, _)| orphans.binary_search(&id).is_ok()) {
            return Ok(());
        }
        let name = renamed(op.key(), inspected.is_legacy)?;
        if name != op.key() {
            renamed_keys += 1;
        }
        bytes.clear();
        encode_record(&mut bytes, written, with_key(op, &name));
        add(&bytes).map_err(failed)
    })?;
    warn_renamed(renamed_keys);
    Ok(())
}

fn summary(
    arguments: &OfflineBackupArguments,
    log: &LogReport,
    voters: &[&str],
    is_voter: bool,
    written: &BackupSummary,
) -> Vec<String> {
    let BackupSummary { records, bytes, sha256 } = written;
    let last = log.last;
    let file = escape(arguments.file.display().to_string().as_bytes());
    let file = if file == "-" { "standard output" } else { &file };
    let wrote = format!(
        "wrote {file}: {records} records, {bytes} bytes, the state at index {} of term {}",
        last.index, last.term
    );
    [wrote, format!("sha256 {sha256}")].into_iter().chain(caveats(log, voters, is_voter)).collect()
}

/// Explains which writes the backup may lack, and which of its writes may never have been acknowledged. `is_voter` says
/// whether this node was one of the `voters`.
fn caveats(log: &LogReport, voters: &[&str], is_voter: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(floor) = log.floor {
        let known = format!(
            "this node lost its log, which ended at index {} of term {}, and had not yet fetched all of it again",
            floor.index, floor.term
        );
        lines.push(format!("INCOMPLETE: {known}. Use the backup of another survivor if there is one"));
    }
    if log.knows_newer {
        lines.push(
            "INCOMPLETE: this node knows a newer membership than the one in its log. Use the backup of another \
             survivor if there is one"
                .to_owned(),
        );
    }
    let count = voters.len();
    let majority = quorum::majority(count);
    if !is_voter {
        lines.push(
            "this node was not a voter, so acknowledged writes may be missing: prefer a voter's backup".to_owned(),
        );
    } else if count == 1 {
        return lines;
    }
    if log.last.index > log.commit {
        let uncommitted = log.last.index - log.commit;
        lines.push(format!(
            "the last {uncommitted} entries are included, although this node does not know whether they were \
             acknowledged"
        ));
    }
    lines.push(format!(
        "the voters were {}; an acknowledged write is on at least {majority} of these {count}",
        voters.join(", ")
    ));
    let needed = count - majority + 1;
    lines.push(
        "back up all survivors, and restore the file with the highest term; if the terms are equal, the one with the \
         highest index"
            .to_owned(),
    );
    lines.push(format!(
        "with {needed} or more surviving voters, that file has every acknowledged write; with fewer, some may be \
         missing"
    ));
    lines
}

fn object(
    arguments: &OfflineBackupArguments,
    cluster: u128,
    log: &LogReport,
    members: &[&str],
    written: &BackupSummary,
) -> Value {
    json!({
        "ok": true,
        "file": arguments.file.display().to_string(),
        "bytes": written.bytes,
        "records": written.records,
        "cluster_id": format!("{cluster:032x}"),
        "term": log.last.term,
        "index": log.last.index,
        "commit_index": log.commit,
        "complete": log.floor.is_none() && !log.knows_newer,
        "members": members,
        "sha256": written.sha256,
    })
}
