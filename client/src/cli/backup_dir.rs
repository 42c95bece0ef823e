//! The directory of `backup --keep`. A backup in it is named `apexkv-CLUSTER-NUMBER-TIME.backup`, and no other file is
//! touched.
//!
//! The number, not the time, decides which backups are the oldest, because a clock can be set back. Each cluster has
//! its own series, so that an empty cluster that has replaced a lost one does not displace the backups that are needed
//! most.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The shape of the time in a name, in UTC. A zero stands for any digit.
const TIME_SHAPE: &str = "00000000T000000Z";

/// A backup that `--keep` has made.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct KeptBackup {
    /// The first eight hex digits of the cluster's id.
    cluster: String,
    number: u32,
    name: String,
}

impl KeptBackup {
    fn parse(name: &str) -> Option<KeptBackup> {
        let fields: Vec<&str> = name.strip_prefix("apexkv-")?.strip_suffix(".backup")?.split('-').collect();
        let [cluster, number, time] = fields[..] else { return None };
        let is_cluster = cluster.len() == 8 && cluster.bytes().all(|byte| byte.is_ascii_hexdigit());
        if !is_cluster || time.replace(|ch: char| ch.is_ascii_digit(), "0") != TIME_SHAPE {
            return None;
        }
        Some(KeptBackup { cluster: cluster.to_owned(), number: number.parse().ok()?, name: name.to_owned() })
    }
}

/// A directory of backups, locked against other runs.
pub(crate) struct BackupDir {
    path: PathBuf,
    /// The backups that it had when it was opened, the oldest of each cluster first.
    backups: Vec<KeptBackup>,
    _lock: File,
}

impl BackupDir {
    /// Locks the directory, and deletes what interrupted runs have left. Errors from this and all other methods name
    /// the file.
    pub(crate) fn open(path: &Path) -> io::Result<BackupDir> {
        // Without locks in the file system, two runs can make each other fail or keep a backup too many, but lose none.
        let lock = lock(path)?;
        let mut backups = Vec::new();
        for entry in fs::read_dir(path).map_err(naming(path))? {
            let entry = entry.map_err(naming(path))?;
            let Ok(name) = entry.file_name().into_string() else { continue };
            if !entry.file_type().is_ok_and(|kind| kind.is_file()) {
                continue;
            }
            if name.strip_suffix(".tmp").and_then(KeptBackup::parse).is_some() {
                remove(&entry.path())?;
            }
            backups.extend(KeptBackup::parse(&name));
        }
        backups.sort();
        Ok(BackupDir { path: path.to_owned(), backups, _lock: lock })
    }

    /// Returns the path for the next backup of a cluster.
    pub(crate) fn next_path(&self, cluster: u128) -> PathBuf {
        let number = self.series(cluster).next_back().map_or(1, |newest| newest.number.saturating_add(1));
        let time = humantime::format_rfc3339_seconds(SystemTime::now()).to_string().replace(['-', ':'], "");
        self.path.join(format!("apexkv-{}-{number:06}-{time}.backup", short_id(cluster)))
    }

    /// Deletes all but the newest `keep` of the backups that a cluster had when the directory was opened.
    pub(crate) fn delete_oldest(&self, cluster: u128, keep: usize) -> io::Result<()> {
        for backup in self.series(cluster).rev().skip(keep) {
            remove(&self.path.join(&backup.name))?;
        }
        Ok(())
    }

    /// Returns the number of backups of other clusters.
    pub(crate) fn count_of_others(&self, cluster: u128) -> usize {
        self.backups.len() - self.series(cluster).count()
    }

    fn series(&self, cluster: u128) -> impl DoubleEndedIterator<Item = &KeptBackup> {
        let id = short_id(cluster);
        self.backups.iter().filter(move |backup| backup.cluster == id)
    }
}

/// Locks a directory of backups, if its file system has locks.
pub(crate) fn lock(path: &Path) -> io::Result<File> {
    let lock = File::open(path).map_err(naming(path))?;
    if let Err(TryLockError::WouldBlock) = lock.try_lock() {
        let reason = "another process is writing a backup to this directory; wait for it to finish";
        return Err(naming(path)(io::Error::new(ErrorKind::ResourceBusy, reason)));
    }
    Ok(lock)
}

fn short_id(cluster: u128) -> String {
    format!("{:08x}", cluster >> 96)
}

/// Removes a file, unless someone has moved it away meanwhile.
pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(naming(path)(error)),
        _ => Ok(()),
    }
}

pub(crate) fn naming(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}
