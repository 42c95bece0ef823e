//! A private directory in `TMPDIR`, into which a tool restores a state in order to read it.

use crate::error::{Error, Result};
use crate::runtime::threads;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use std::fs::Permissions;
use std::io::ErrorKind;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use tempfile::TempDir;

/// The only member of the restored cluster, which never runs.
pub(super) const MEMBER: &str = "scratch:1";

pub(super) fn create(tool: &str) -> Result<TempDir> {
    let prefix = format!("apexkv-{tool}-");
    let scratch = tempfile::Builder::new().prefix(&prefix).permissions(Permissions::from_mode(0o700)).tempdir();
    let scratch = scratch.map_err(Error::io("create a scratch directory; set TMPDIR"))?;
    remove_on_interrupt(scratch.path().to_owned())?;
    Ok(scratch)
}

/// Adds the remedy to an error of the scratch directory's disk.
pub(super) fn explain(error: Error) -> Error {
    match error {
        Error::Io { doing, source } => Error::Io { doing: format!("{doing} (TMPDIR names another place)"), source },
        other => other,
    }
}

/// The directory holds the values in plain text, so it must not outlast an interrupt.
fn remove_on_interrupt(path: PathBuf) -> Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM]).map_err(Error::io("handle signals"))?;
    let wait = move || {
        if let Some(signal) = signals.forever().next() {
            // It is not empty if the main thread has just added a file.
            while std::fs::remove_dir_all(&path).is_err_and(|error| error.kind() == ErrorKind::DirectoryNotEmpty) {}
            std::process::exit(128 + signal);
        }
    };
    threads::spawn("signals", wait).map(drop)
}
