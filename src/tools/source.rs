//! What `apexkv restore` and `apexkv export` read: a backup, or an archive up to some point.

use super::archive::{self, ArchivedSeries, Replay};
use super::arguments::PointArguments;
use super::backup_file::VerifiedBackup;
use super::backup_reader::{ProgressFn, verify};
use super::output::{note, warn};
use super::streams::BackupInput;
use super::times::{Until, show};
use crate::error::{Error, Result};
use std::path::Path;

pub(super) enum BackupSource {
    File(BackupInput),
    /// With the revision to restore.
    Archive(ArchivedSeries, u64),
}

impl BackupSource {
    /// Finds the point, and says how a time was understood.
    pub(super) fn open(path: &Path, point: &PointArguments) -> Result<BackupSource> {
        let all = archive::find(path)?;
        if all.is_empty() {
            let input = BackupInput::open(path)?;
            if point.until.is_some() {
                let remedy = "--until needs the directory of `apexkv-client backup --follow`";
                return Err(Error::Config(format!("{} holds only one state: {remedy}", input.name)));
            }
            return Ok(BackupSource::File(input));
        }
        let (series, revision) = archive::choose(all, point.until)?;
        let time = archive::time_of(&series, revision).map(|time| format!(", archived at {}", show(time)));
        let meaning = match point.until {
            Some(Until::Time(unix_ms)) => format!("the last state before {}", show(unix_ms)),
            Some(Until::Revision(_)) => "the state".to_owned(),
            None => "the newest state".to_owned(),
        };
        note(&format!("{meaning} is revision {revision}{}", time.unwrap_or_default()));
        Ok(BackupSource::Archive(series, revision))
    }

    /// Verifies all that the state needs. See [`VerifiedBackup::open`] for the other arguments.
    pub(super) fn verify(
        self,
        data_dir: &Path,
        sha256: Option<&str>,
        progress: ProgressFn<'_>,
    ) -> Result<VerifiedBackup> {
        let (series, revision) = match self {
            BackupSource::File(input) => return VerifiedBackup::open(input, data_dir, sha256, progress),
            BackupSource::Archive(..) if sha256.is_some() => {
                return Err(Error::Config(
                    "--sha256 is for a single file, not for a directory; leave it out".to_owned(),
                ));
            }
            BackupSource::Archive(series, revision) => (series, revision),
        };
        let mut bases: Vec<u64> = series.names.bases.iter().copied().filter(|base| *base <= revision).collect();
        loop {
            let base = bases.pop().expect("a restorable revision has a base");
            match verify_base(&series, base, progress) {
                Ok(backup) if base == revision => return Ok(backup),
                Ok(backup) => return backup.with_changes(Replay { series, base, revision }, progress),
                Err(error) if bases.is_empty() => {
                    let end = series
                        .names
                        .bases
                        .iter()
                        .find(|later| **later > revision)
                        .map_or(series.newest(), |later| later - 1);
                    return Err(Error::Directory(format!("{error}; that costs revisions {base} to {end}")));
                }
                Err(error) => warn(&format!("{error}; trying the base before it")),
            }
        }
    }
}

pub(super) fn verify_base(series: &ArchivedSeries, base: u64, progress: ProgressFn<'_>) -> Result<VerifiedBackup> {
    let input = BackupInput::open(&series.names.base_path(base))?;
    let contents = verify(&input, None, &mut |_| Ok(()), progress)?;
    let header = contents.header;
    if header.cluster != series.cluster || header.index != base {
        let found = format!("revision {} of cluster {:032x}", header.index, header.cluster);
        return Err(Error::Directory(format!("{} does not belong here: it holds {found}", input.name)));
    }
    Ok(VerifiedBackup::new(input, contents))
}

/// Lets the TTLs of a state count the time up to `now_ms`, unless they are to pause.
pub(super) fn age_ttls(backup: &mut VerifiedBackup, point: &PointArguments, now_ms: u64) {
    if !point.pause_ttls && !backup.age_ttls_to(now_ms) {
        warn("this backup does not say when it was made, so TTLs and leases keep the time that they had left");
    }
}

pub(super) fn note_expired(keys: u64) {
    if keys > 0 {
        note(&format!("keys whose TTL or lease has run out since: {keys}; --pause-ttls keeps them"));
    }
}

#[cfg(test)]
mod tests;
