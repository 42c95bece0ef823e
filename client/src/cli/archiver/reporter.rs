//! Tells the cluster how far the archive has come. That is a write, which may wait long, so it has a thread.

use crate::cli::exit::CliError;
use crate::cli::output::warn;
use apexkv_client::Client;
use apexkv_client::backup::Header;
use std::sync::mpsc::{Sender, channel};
use std::thread;
use std::time::SystemTime;

pub(super) struct Report {
    pub(super) id: u64,
    pub(super) synced: Header,
    /// The time of the newest state that can be restored.
    pub(super) restorable_at: Option<SystemTime>,
    pub(super) gaps: u64,
}

/// Starts the thread. It ends when the sender is dropped.
pub(super) fn start(client: &Client) -> Result<Sender<Report>, CliError> {
    let mut client = client.settings().build()?;
    let (sender, reports) = channel::<Report>();
    let run = move || {
        let mut has_warned = false;
        while let Ok(oldest) = reports.recv() {
            let Report { id, synced, restorable_at, gaps } = reports.try_iter().last().unwrap_or(oldest);
            let age = restorable_at.map(|time| time.elapsed().unwrap_or_default());
            let result = client.report_archive(id, &synced, age, gaps);
            if !has_warned && let Err(error) = &result {
                warn(&format!("the cluster has not recorded the position of the archive: {error}"));
            }
            has_warned = result.is_err();
        }
    };
    let spawned = thread::Builder::new().name("reporter".to_owned()).spawn(run);
    spawned.map_err(|error| CliError::LocalIo("start a thread", error))?;
    Ok(sender)
}
