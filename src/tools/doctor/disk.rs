//! Checks of the data directory: permissions, file system, free space and fsync latency.

use super::finding::DoctorFinding;
use crate::config::Config;
use crate::error::Result;
use crate::storage::disk::real::{RealDisk, nearest_existing, open_directory, time_syncs, unnamed_file, write_remedy};
use crate::storage::disk::{Disk, copy_on_write};
use crate::storage::recovery::directory;
use indicatif::HumanBytes;
use rustix::fs::{Access, FsWord, access, statfs};
use rustix::process::geteuid;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

const SYNCS: usize = 500;
/// Time budget for the fsync test. A slow disk completes fewer than `SYNCS`.
const SYNCS_TIME: Duration = Duration::from_secs(3);
/// Clients do not notice the disk if its p99 fsync latency is at most this.
const SYNC_GOOD: Duration = Duration::from_millis(10);
/// Above this p99 latency, the disk constantly delays clients.
const SYNC_BAD: Duration = Duration::from_millis(100);
/// No storage that survives a power failure syncs faster than this.
const SYNC_REAL: Duration = Duration::from_micros(20);
/// A disk with space for fewer segments will soon be full.
const SEGMENTS_MIN: u64 = 8;

/// Unsuitable file systems: magic number, name, and the problem.
const UNSUITABLE: [(FsWord, &str, &str); 6] = [
    (0x0102_1994, "tmpfs", "is held in memory, so a reboot loses all data"),
    (0x8584_58f6, "ramfs", "is held in memory, so a reboot loses all data"),
    (0x794c_7630, "overlay", "is deleted with its container: mount a volume"),
    (0x6969, "NFS", "may lose or delay what a node has synced"),
    (0xff53_4d42, "SMB", "may lose or delay what a node has synced"),
    (0xfe53_4d42, "SMB", "may lose or delay what a node has synced"),
];

/// Checks permissions, file system and free space.
pub(super) fn directory(config: &Config) -> Vec<DoctorFinding> {
    let path = nearest_existing(&config.data_dir);
    let unsuitable =
        statfs(path).ok().and_then(|system| UNSUITABLE.iter().find(|(number, ..)| *number == system.f_type));
    let space = disk_space(path, config).unwrap_or_else(|error| DoctorFinding::warning(format!("disk space: {error}")));
    let mut findings = vec![permissions(path, config)];
    if let Some((_, name, reason)) = unsuitable {
        let text =
            format!("file system: {} is on {name}, which {reason}; name a local disk with --data-dir", path.display());
        findings.push(DoctorFinding::bad(text));
    }
    findings.extend(overwrites(path, config));
    findings.push(space);
    findings
}

/// Checks that the node can overwrite its files on a full disk. Returns `None` on file systems where that always works.
fn overwrites(path: &Path, config: &Config) -> Option<DoctorFinding> {
    // Probing with an unnamed file shows what startup can do, and changes nothing.
    let probe = unnamed_file(path).ok()?;
    let wanted = config.data_dir.display();
    if let Err(warning) = copy_on_write::turn_off(&probe, &config.data_dir) {
        return Some(DoctorFinding::warning(format!("file system: {warning}")));
    }
    let disk = RealDisk::open_read_only(path).ok()?;
    let has_run = path == config.data_dir && matches!(directory::owner(&disk), Ok(Some(_)));
    let effect = "if the disk fills up, this node exits";
    if has_run && File::open(path).is_ok_and(copy_on_write::lacks_nocow) {
        let remedy = "restart it while there is free space: a start sets NOCOW and copies the files that need it";
        return Some(DoctorFinding::warning(format!(
            "file system: {wanted} is on btrfs without NOCOW: {effect}; {remedy}"
        )));
    }
    let files = if has_run { directory::copy_on_write_files(&disk) } else { Vec::new() };
    if !files.is_empty() {
        return Some(DoctorFinding::warning(format!(
            "file system: {} in {wanted} are copy-on-write, because they share blocks with a snapshot or a copy, or \
             are older than NOCOW: {effect}; restart it while there is free space, which copies them, and exclude the \
             directory from snapshots",
            files.join(", ")
        )));
    }
    let good = format!(
        "file system: btrfs, on which the node sets NOCOW; a snapshot of {wanted} would undo that until the next start"
    );
    copy_on_write::is_on_btrfs(&probe).then(|| DoctorFinding::good(good))
}

fn permissions(path: &Path, config: &Config) -> DoctorFinding {
    let wanted = config.data_dir.display();
    if path != config.data_dir {
        let found = path.display();
        return match access(path, Access::WRITE_OK | Access::EXEC_OK) {
            Ok(()) => DoctorFinding::good(format!("data directory: {wanted} will be created in {found}")),
            Err(error) => {
                let remedy = write_remedy(
                    &error.into(),
                    "create the directory and give it to this user, or name another one with --data-dir",
                );
                DoctorFinding::bad(format!(
                    "data directory: this user cannot create {wanted} in {found} ({error}): {remedy}"
                ))
            }
        };
    }
    // Root often runs this for a service that runs as another user.
    if geteuid().is_root()
        && let Ok(metadata) = path.metadata()
        && metadata.uid() != 0
    {
        let owner = metadata.uid();
        let remedy =
            format!("run this command as that user to test its permissions: sudo -u '#{owner}' apexkv doctor …");
        return DoctorFinding::warning(format!(
            "data directory: {wanted} belongs to user {owner}, and only that user can run this node; {remedy}"
        ));
    }
    match open_directory(path) {
        Ok((_, None)) => DoctorFinding::good(format!("data directory: {wanted} belongs to this user alone")),
        Ok((_, Some(warning))) => DoctorFinding::warning(warning),
        Err(error) => DoctorFinding::bad(error.to_string()),
    }
}

fn disk_space(path: &Path, config: &Config) -> Result<DoctorFinding> {
    let disk = RealDisk::open_read_only(path)?;
    let stored = if path == config.data_dir { directory::owner(&disk)? } else { None };
    let suitable = match stored {
        Some((_, segment_bytes)) => segment_bytes,
        None => directory::segment_bytes(&disk)?,
    };
    let free = disk.free_bytes().unwrap_or(u64::MAX);
    let segment = config.sizes(suitable).segment_bytes;
    let text = format!("disk space: {} free", HumanBytes(free));
    if free >= SEGMENTS_MIN * segment {
        return Ok(DoctorFinding::good(text));
    }
    let needed = HumanBytes(SEGMENTS_MIN * segment);
    Ok(DoctorFinding::warning(format!(
        "{text}; with less than {needed}, the node will soon refuse writes: free some space"
    )))
}

/// Measures the fsync latency.
pub(super) fn syncs(config: &Config) -> Vec<DoctorFinding> {
    let path = nearest_existing(&config.data_dir);
    vec![match time_syncs(path, SYNCS, SYNCS_TIME) {
        Ok(times) => rate_syncs(times),
        Err(error) => {
            let remedy =
                if error.kind() == ErrorKind::PermissionDenied { ": run this as the user of the node" } else { "" };
            DoctorFinding::warning(format!("disk: it cannot be tested in {} ({error}){remedy}", path.display()))
        }
    }]
}

fn rate_syncs(mut times: Vec<Duration>) -> DoctorFinding {
    times.sort_unstable();
    let quantile = |part: usize| times.get(times.len() * part / 100).copied().unwrap_or_default();
    let median = quantile(50);
    let slow = quantile(99);
    let milliseconds = |time: Duration| format!("{:.2} ms", time.as_secs_f64() * 1e3);
    let rate = (1.0 / median.as_secs_f64().max(1e-9)).round();
    let text =
        format!("disk: about {rate} syncs per second; median {}, p99 {}", milliseconds(median), milliseconds(slow));
    if slow > SYNC_BAD {
        DoctorFinding::bad(format!(
            "{text}: each write waits for a sync, so use a faster disk, or one without other load"
        ))
    } else if slow > SYNC_GOOD {
        DoctorFinding::warning(format!("{text}: clients will notice; a dedicated SSD is better"))
    } else if median < SYNC_REAL {
        DoctorFinding::warning(format!(
            "{text}: that is too fast for a real disk; make sure that it keeps synced data in a power failure"
        ))
    } else {
        DoctorFinding::good(text)
    }
}

#[cfg(test)]
mod tests;
