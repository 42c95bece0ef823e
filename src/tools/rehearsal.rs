//! `apexkv restore --rehearse`: restores into a scratch directory, loads the result as a start does, and deletes it. It
//! opens no socket and reads no node's settings, so it cannot disturb a cluster.

use super::arguments::RestoreArguments;
use super::newest_source::Sources;
use super::output::{EarlyExit, OutputFormat, ToolOutput, terminal_bar};
use super::scratch::{self, MEMBER};
use super::source::{age_ttls, note_expired};
use crate::error::{Error, Result};
use crate::runtime::system;
use crate::service::cluster::clock::unix_ms;
use crate::storage::Options;
use crate::storage::disk::Disk;
use crate::storage::disk::real::RealDisk;
use crate::storage::recovery::directory::Directory;
use crate::storage::repair::OpenOutcome;
use indicatif::HumanDuration;
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) fn run(arguments: &RestoreArguments, output: &mut ToolOutput) -> std::result::Result<(), EarlyExit> {
    let began = Instant::now();
    let sources = Sources::open(arguments)?;
    let scratch = scratch::create("rehearsal")?;
    let (bar, progress) = terminal_bar();
    let newest = sources.verify_newest(scratch.path(), &bar, &progress)?;
    let age_ms = newest.unix_ms.map(|time| unix_ms().saturating_sub(time));
    let mut backup = newest.backup;
    bar.suspend(|| age_ttls(&mut backup, &arguments.point, unix_ms()));
    system::raise_open_files();
    let disk: Arc<dyn Disk> = Arc::new(RealDisk::open(scratch.path())?);
    let restored = backup.restore(Arc::clone(&disk), MEMBER, &[MEMBER.to_owned()], &|_| true, &progress);
    bar.finish_and_clear();
    note_expired(restored.map_err(scratch::explain)?.expired_keys());
    let header = backup.contents.header;
    drop(backup);
    let keys = load(disk).map_err(scratch::explain)?;
    let took = began.elapsed();
    match arguments.output {
        OutputFormat::Text => {
            let describe = |ms| format!("is {} old", HumanDuration(Duration::from_millis(ms)));
            let age = age_ms.map_or_else(|| "has no date".to_owned(), describe);
            let state = format!("the state at index {} of cluster {:032x}", header.index, header.cluster);
            output.line(&format!("a restore works: {keys} keys in {:.1} s; {state} {age}", took.as_secs_f64()))
        }
        OutputFormat::Json => output.object(json!({
            "ok": true,
            "keys": keys,
            "term": header.term,
            "index": header.index,
            "source_cluster_id": format!("{:032x}", header.cluster),
            "age_ms": age_ms,
            "took_ms": took.as_millis() as u64,
        })),
    }
}

/// Returns the number of keys.
fn load(disk: Arc<dyn Disk>) -> Result<u64> {
    let directory = Directory::open(disk, MEMBER)?;
    let options = Options { segment_bytes: directory.segment_bytes(), reserve_bytes: 0 };
    match directory.open_log(&options)? {
        OpenOutcome::Opened(opened) => Ok(opened.store.keys_of_all_databases()),
        OpenOutcome::Damaged(corrupt) => Err(Error::Directory(format!("the restored files: {}", corrupt.cause()))),
    }
}
