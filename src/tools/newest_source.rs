//! Finds the newest state among the sources of a restore: archives, files, and the directories of stopped nodes.

use super::archive;
use super::arguments::RestoreArguments;
use super::backup_file::VerifiedBackup;
use super::backup_reader::ProgressFn;
use super::output::note;
use super::source::BackupSource;
use super::streams::{BackupInput, BackupPipe};
use super::survivor::{self, Survivor};
use super::times::show;
use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::storage::disk::real::{RealDisk, nearest_existing, unnamed_file};
use crate::storage::inspect::Inspected;
use crate::storage::recovery::directory::{IDENTITY, read_bootstrap_record};
use apexkv_client::text::escape;
use indicatif::ProgressBar;
use std::io::Seek;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

pub(super) struct Sources {
    /// Archives come first, because they decide which other sources count.
    backups: Vec<(PathBuf, BackupSource)>,
    directories: Vec<PathBuf>,
    sha256: Option<String>,
}

pub(super) struct NewestSource {
    pub(super) path: PathBuf,
    pub(super) backup: VerifiedBackup,
    /// When it had that state, if it tells.
    pub(super) unix_ms: Option<u64>,
    pub(super) is_archive: bool,
    /// Set for the directory of a node.
    pub(super) survivor: Option<Survivor>,
}

/// Compares the sources one by one, and keeps only the newest.
#[derive(Default)]
struct Comparison {
    /// The cluster of the first source, and that source.
    first: Option<(u128, PathBuf)>,
    /// The last entry of the newest archive, which is committed.
    archived: Option<EntryId>,
    newest: Option<NewestSource>,
    survivors: Vec<Survivor>,
}

fn name_of(path: &Path) -> String {
    escape(path.display().to_string().as_bytes())
}

/// The inspection of the directory reports any error.
fn cluster_of(directory: &Path) -> Option<u128> {
    let disk = RealDisk::open_read_only(directory).ok()?;
    Some(read_bootstrap_record(&disk).ok()??.cluster)
}

/// Makes sure that an error names its source.
fn of_source(path: &Path, error: Error) -> Error {
    let name = path.display().to_string();
    if error.to_string().contains(&name) { error } else { Error::Directory(format!("{name}: {error}")) }
}

impl Sources {
    pub(super) fn open(arguments: &RestoreArguments) -> Result<Sources> {
        let (directories, others): (Vec<PathBuf>, _) =
            arguments.sources.iter().cloned().partition(|path| path.join(IDENTITY).is_file());
        let flags = [
            ("--until", arguments.point.until.is_some()),
            ("--sha256", arguments.sha256.is_some()),
            ("--again", arguments.again > 1),
        ];
        if let Some((flag, _)) = flags.iter().find(|(_, is_given)| *is_given)
            && (others.len() > 1 || !directories.is_empty())
        {
            return Err(Error::Config(format!("{flag} is for a single backup or archive; name only that one")));
        }
        let mut backups = Vec::new();
        let cluster = directories.first().and_then(|directory| cluster_of(directory));
        for path in others {
            // After an earlier restore, an archive has a folder for each cluster.
            let series = cluster.map(|cluster| path.join(format!("{cluster:032x}"))).filter(|series| series.is_dir());
            let source = BackupSource::open(series.as_ref().unwrap_or(&path), &arguments.point)?;
            backups.push((path, source));
        }
        backups.sort_by_key(|(_, source)| matches!(source, BackupSource::File(_)));
        Ok(Sources { backups, directories, sha256: arguments.sha256.clone() })
    }

    pub(super) fn are_all_files(&self) -> bool {
        self.directories.is_empty() && self.backups.iter().all(|(_, source)| matches!(source, BackupSource::File(_)))
    }

    /// Verifies all sources, and says which writes the newest one may lack. Temporary copies go to the disk of
    /// `data_dir`.
    pub(super) fn verify_newest(
        self,
        data_dir: &Path,
        bar: &ProgressBar,
        progress: ProgressFn<'_>,
    ) -> Result<NewestSource> {
        let has_several = self.backups.len() + self.directories.len() > 1;
        let list = |path: &Path, last: EntryId, unix_ms: Option<u64>| {
            let time = unix_ms.map_or_else(|| "no date".to_owned(), show);
            if has_several {
                bar.suspend(|| note(&format!("{}: term {}, index {}, {time}", name_of(path), last.term, last.index)));
            }
        };
        let mut comparison = Comparison::default();
        for (path, source) in self.backups {
            let archived_ms = match &source {
                BackupSource::Archive(series, revision) => Some(archive::time_of(series, *revision)),
                BackupSource::File(_) => None,
            };
            let backup = source.verify(data_dir, self.sha256.as_deref(), progress)?;
            let unix_ms = backup.contents.time.map(|time| time.unix_ms).or(archived_ms.flatten());
            list(&path, backup.last(), unix_ms);
            comparison.check_cluster(backup.contents.header.cluster, &path)?;
            comparison.offer(NewestSource { path, backup, unix_ms, is_archive: archived_ms.is_some(), survivor: None });
        }
        for path in self.directories {
            let (inspected, survivor) =
                bar.suspend(|| survivor::inspect(&path)).map_err(|error| of_source(&path, error))?;
            let unix_ms = last_write_ms(&path);
            list(&path, survivor.last, unix_ms);
            comparison.check_cluster(survivor.cluster, &path)?;
            comparison.survivors.push(survivor.clone());
            if comparison.is_won_by(&inspected, survivor.last).map_err(|error| of_source(&path, error))? {
                comparison.newest = None;
                let input = copy_state(inspected, &path, data_dir).map_err(|error| of_source(&path, error))?;
                let backup = VerifiedBackup::open(input, data_dir, None, progress)?;
                let survivor = Some(survivor);
                comparison.newest = Some(NewestSource { path, backup, unix_ms, is_archive: false, survivor });
            }
        }
        let newest = comparison.newest.expect("clap requires a source");
        bar.suspend(|| {
            if has_several {
                note(&format!("the newest source is {}", name_of(&newest.path)));
            }
            for line in survivor::restore_caveats(&comparison.survivors, newest.survivor.as_ref()) {
                note(&line);
            }
        });
        Ok(newest)
    }
}

impl Comparison {
    fn check_cluster(&mut self, cluster: u128, path: &Path) -> Result<()> {
        let (first, first_path) = self.first.get_or_insert_with(|| (cluster, path.to_owned()));
        if *first == cluster {
            return Ok(());
        }
        Err(Error::Config(format!(
            "{} belongs to cluster {first:032x}, and {} to {cluster:032x}; name only the sources of one cluster",
            name_of(first_path),
            name_of(path)
        )))
    }

    /// A log with a higher term may still end before the archive does.
    fn is_newer(&self, last: EntryId) -> bool {
        let reaches_archive = self.archived.is_none_or(|archived| last.index >= archived.index);
        reaches_archive && self.newest.as_ref().is_none_or(|newest| last > newest.backup.last())
    }

    fn offer(&mut self, source: NewestSource) {
        if self.is_newer(source.backup.last()) {
            self.archived = source.is_archive.then(|| source.backup.last()).or(self.archived);
            self.newest = Some(source);
        }
    }

    /// Like [`Comparison::is_newer`]. The log must not have another entry in place of the archive's last one.
    fn is_won_by(&self, directory: &Inspected, last: EntryId) -> Result<bool> {
        let mut wins = self.is_newer(last);
        if let Some(archived) = self.archived.filter(|archived| wins && archived.term != last.term) {
            directory.entries(|entry| -> Result<()> {
                wins &= entry.id.index != archived.index || entry.id.term == archived.term;
                Ok(())
            })?;
        }
        Ok(wins)
    }
}

/// Returns the latest change of a segment.
fn last_write_ms(directory: &Path) -> Option<u64> {
    let files = directory.read_dir().ok()?.flatten();
    let segments = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "log"));
    let latest = segments.filter_map(|file| file.metadata().ok()?.modified().ok()).max()?;
    Some(latest.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
}

/// Writes the backup of a directory to an unnamed file, and frees the directory's index.
fn copy_state(inspected: Inspected, path: &Path, data_dir: &Path) -> Result<BackupInput> {
    let folder = nearest_existing(data_dir);
    let failed = |source| Error::Io { doing: format!("keep a temporary copy in {}", folder.display()), source };
    let mut pipe = BackupPipe(unnamed_file(folder).map_err(failed)?);
    let written = survivor::write_stream(&inspected, &mut pipe, &failed)?;
    let BackupPipe(mut file) = pipe;
    file.rewind().map_err(failed)?;
    Ok(BackupInput { file, path: path.to_owned(), name: path.display().to_string(), length: Some(written.bytes) })
}
