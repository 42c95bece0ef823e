//! Writes a base, on a thread and a connection of its own. Dropping it abandons the file.

use super::change_log::write_error;
use crate::cli::backup_dir::remove;
use crate::cli::exit::CliError;
use crate::cli::output::warn;
use apexkv_client::archive::Series;
use apexkv_client::backup::Header;
use apexkv_client::backup_file::BackupFile;
use apexkv_client::{Cancel, Client, Error};
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Instant;

pub(super) struct RunningBase {
    pub(super) progress: Arc<BaseProgress>,
    /// The file is not completed while this exists.
    hold: Option<Sender<()>>,
    thread: Option<JoinHandle<Result<u64, CliError>>>,
}

#[derive(Default)]
pub(super) struct BaseProgress {
    /// Set once the leader has pinned the state.
    pub(super) header: OnceLock<Header>,
    pub(super) written_bytes: AtomicU64,
    cancel: Cancel,
}

/// Returns the index of the base.
fn write(
    mut client: Client,
    series: &Series,
    cluster: u128,
    progress: &BaseProgress,
    released: &Receiver<()>,
) -> Result<u64, CliError> {
    let began = Instant::now();
    let mut backup = client.backup()?;
    let header = backup.header();
    if header.cluster != cluster {
        return Err(CliError::WrongResult(format!("--endpoints also lead to the cluster {:032x}", header.cluster)));
    }
    let mut file = BackupFile::create(&series.base_path(header.index), true, &header).map_err(write_error)?;
    progress.header.get_or_init(|| header);
    while let Some((count, records)) = backup.next_records()? {
        if progress.cancel.is_cancelled() {
            return Err(Error::Cancelled.into());
        }
        file.add(count, records).map_err(write_error)?;
        progress.written_bytes.store(file.record_bytes(), Relaxed);
    }
    released.recv().expect_err("the sender is only dropped");
    if progress.cancel.is_cancelled() {
        return Err(Error::Cancelled.into());
    }
    file.finish().map_err(write_error)?;
    if let Err(error) = client.record_backup(began.elapsed()) {
        warn(&format!("the cluster has not recorded the new base for monitoring: {error}"));
    }
    Ok(header.index)
}

impl RunningBase {
    /// A base that `is_held` is not completed before [`RunningBase::release`].
    pub(super) fn start(
        client: &Client,
        series: Series,
        cluster: u128,
        is_held: bool,
    ) -> Result<RunningBase, CliError> {
        let client = client.settings().build()?;
        let progress = Arc::<BaseProgress>::default();
        let shared = Arc::clone(&progress);
        let (hold, released) = mpsc::channel();
        let spawned = thread::Builder::new()
            .name("base".to_owned())
            .spawn(move || write(client, &series, cluster, &shared, &released));
        let thread = spawned.map_err(|error| CliError::LocalIo("start a thread", error))?;
        Ok(RunningBase { progress, hold: is_held.then_some(hold), thread: Some(thread) })
    }

    pub(super) fn release(&mut self) {
        self.hold = None;
    }

    /// Returns the result, once.
    pub(super) fn outcome(&mut self) -> Option<Result<u64, CliError>> {
        let thread = self.thread.take_if(|thread| thread.is_finished())?;
        Some(thread.join().expect("a panic ends the process"))
    }
}

impl Drop for RunningBase {
    fn drop(&mut self) {
        self.progress.cancel.cancel();
        self.release();
        if let Some(thread) = self.thread.take() {
            // Ignore errors: the thread has only to remove its file.
            let _ = thread.join();
        }
    }
}

/// Removes the bases that killed archivers have begun.
pub(super) fn remove_unfinished(dir: &Path) -> io::Result<()> {
    for entry in dir.read_dir()? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().ends_with(".backup.tmp") {
            remove(&entry.path())?;
        }
    }
    Ok(())
}
