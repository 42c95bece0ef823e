//! Appends frames to `open.tmp`, and gives that file its final name. **The position advances only after a sync.**

use crate::cli::backup_dir::{naming, remove};
use crate::cli::exit::CliError;
use apexkv_client::archive::{ChangeReader, Damage, Frame, OPEN_NAME, Series, file_header};
use apexkv_client::backup::Header;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, BufReader, ErrorKind};
use std::ops::RangeInclusive;
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

const FILE_BYTES: u64 = 64 << 20;

pub(super) fn write_error(error: io::Error) -> CliError {
    CliError::LocalIo("write the archive", error)
}

/// Creates a private directory durably. Its parent must exist: a missing one is more likely a disk that is not mounted.
pub(super) fn create_directory(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(path) {
        Ok(()) => File::open(path.join(".."))?.sync_all(),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        Err(error) => Err(error),
    }
}

pub(super) struct ChangeLog {
    pub(super) series: Series,
    cluster: u128,
    /// The last entry that is durable, or that a base begins with. `None` if there is nothing to continue.
    pub(super) position: Option<Header>,
    open: Option<OpenFile>,
}

/// `open.tmp`. Anything after `length` is left from a failed write.
struct OpenFile {
    file: File,
    length: u64,
    entries: RangeInclusive<u64>,
    began: Instant,
}

/// The intact start of a change file.
#[derive(Default)]
struct IntactFrames {
    first: Option<Frame>,
    last: Option<Frame>,
    length: u64,
    damage: Option<Damage>,
}

fn intact_frames(file: &File, cluster: u128) -> IntactFrames {
    let mut reader = ChangeReader::new(BufReader::new(file), cluster);
    let mut intact = IntactFrames::default();
    loop {
        match reader.next_frame() {
            Ok(Some((frame, _))) => {
                intact.first.get_or_insert(frame);
                intact.last = Some(frame);
                intact.length = reader.offset();
            }
            end => return IntactFrames { damage: end.err(), ..intact },
        }
    }
}

impl ChangeLog {
    /// Continues after the last intact frame, which it also returns. The cluster sends anything later again.
    pub(super) fn recover(path: &Path, cluster: u128, warn: impl Fn(&str)) -> io::Result<(ChangeLog, Option<Frame>)> {
        create_directory(path).map_err(naming(path))?;
        let mut log =
            ChangeLog { series: Series::list(path).map_err(naming(path))?, cluster, position: None, open: None };
        let newest = log.series.changes.last().cloned();
        let open_path = path.join(OPEN_NAME);
        let mut last = None;
        if open_path.exists() {
            let file = OpenOptions::new().read(true).write(true).open(&open_path).map_err(naming(&open_path))?;
            // A killed archiver may have left frames that are only in the page cache.
            file.sync_all().map_err(naming(&open_path))?;
            let intact = intact_frames(&file, cluster);
            if let Some(damage) = intact.damage.filter(|damage| !damage.may_be_torn) {
                if damage.may_be_intact {
                    let text = format!("{damage}; if that lasts, move it away to fetch its changes again");
                    return Err(naming(&open_path)(io::Error::other(text)));
                }
                warn(&format!("{}: {damage}; fetching the rest again", open_path.display()));
            }
            // A copy of the directory may have an outdated one.
            let first =
                intact.first.filter(|first| newest.as_ref().is_none_or(|newest| *newest.end() <= first.previous));
            if let Some((first, end)) = first.zip(intact.last) {
                let entries = first.previous + 1..=end.last;
                log.open = Some(OpenFile { file, length: intact.length, entries, began: Instant::now() });
                last = Some(end);
            }
        }
        if let Some(entries) = newest.filter(|_| last.is_none()) {
            let path = log.series.changes_path(&entries);
            let file = File::open(&path).map_err(naming(&path))?;
            last = intact_frames(&file, cluster).last.filter(|frame| frame.last == *entries.end());
            if last.is_none() {
                warn(&format!("{} is damaged, so a new base follows; `apexkv check` names the loss", path.display()));
            }
        }
        log.position = last.map(|frame| Header { cluster, term: frame.term, index: frame.last });
        // An archiver that keeps crashing must complete files too.
        if let Err(error) = log.complete_if_due(Duration::ZERO) {
            warn(&error.to_string());
        }
        Ok((log, last))
    }

    /// The revisions that the files give, by their names.
    pub(super) fn restorable(&self) -> Vec<RangeInclusive<u64>> {
        self.series.restorable(self.open.as_ref().map(|open| open.entries.clone()))
    }

    /// Appends the frame that follows the position. After an error, the same or another one may be tried.
    pub(super) fn append(&mut self, frame: &Frame, records: &[u8]) -> io::Result<()> {
        let path = self.series.path.join(OPEN_NAME);
        let open = match &mut self.open {
            Some(open) => open,
            None => self.open.insert(OpenFile::create(&self.series.path, self.cluster, frame).map_err(naming(&path))?),
        };
        open.append(frame, records).map_err(naming(&path))?;
        self.position = Some(Header { cluster: self.cluster, term: frame.term, index: frame.last });
        Ok(())
    }

    /// Renames the open file if it has entries, and is this old or large enough.
    pub(super) fn complete_if_due(&mut self, age: Duration) -> io::Result<()> {
        let is_due = |open: &&OpenFile| open.began.elapsed() >= age || open.length >= FILE_BYTES;
        let Some(open) = self.open.as_ref().filter(is_due).filter(|open| !open.entries.is_empty()) else {
            return Ok(());
        };
        let path = self.series.path.join(OPEN_NAME);
        open.file.set_len(open.length).and_then(|()| open.file.sync_all()).map_err(naming(&path))?;
        match fs::rename(&path, self.series.changes_path(&open.entries)) {
            Ok(()) => self.series.changes.push(open.entries.clone()),
            // Somebody has removed it, which shows as a gap.
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(naming(&path)(error)),
        }
        self.open = None;
        File::open(&self.series.path).and_then(|dir| dir.sync_all()).map_err(naming(&self.series.path))
    }

    /// Returns the id by which the cluster knows this archive. A directory that was lost gets a new one, so the old one
    /// falls behind, and raises an alert.
    pub(super) fn id(&mut self) -> io::Result<u64> {
        if let Some(id) = self.series.id {
            return Ok(id);
        }
        let id = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
        let path = self.series.id_path(id);
        File::create(&path).and_then(|_| File::open(&self.series.path)?.sync_all()).map_err(naming(&path))?;
        Ok(*self.series.id.insert(id))
    }

    /// Renames the directory, so that nothing is ever appended to it. Returns its new path.
    pub(super) fn set_aside(&mut self) -> io::Result<PathBuf> {
        self.complete_if_due(Duration::ZERO)?;
        let id = self.id()?;
        let aside = self.series.path.with_extension(format!("diverged-{id}"));
        fs::rename(&self.series.path, &aside).map_err(naming(&aside))?;
        Ok(aside)
    }

    /// Ends this run of frames. The next one begins with a base.
    pub(super) fn break_off(&mut self) -> io::Result<()> {
        self.complete_if_due(Duration::ZERO)?;
        self.open = None;
        self.position = None;
        Ok(())
    }
}

impl OpenFile {
    fn create(dir: &Path, cluster: u128, first: &Frame) -> io::Result<OpenFile> {
        let path = dir.join(OPEN_NAME);
        remove(&path)?;
        let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        let header = file_header(cluster);
        file.write_all_at(&header, 0)?;
        file.sync_all()?;
        File::open(dir)?.sync_all()?;
        let entries = first.previous + 1..=first.previous;
        Ok(OpenFile { file, length: header.len() as u64, entries, began: Instant::now() })
    }

    fn append(&mut self, frame: &Frame, records: &[u8]) -> io::Result<()> {
        if self.file.metadata()?.len() > self.length {
            self.file.set_len(self.length)?;
        }
        let header = frame.header(records);
        let records_at = self.length + header.len() as u64;
        let written =
            self.file.write_all_at(&header, self.length).and_then(|()| self.file.write_all_at(records, records_at));
        if let Err(error) = written.and_then(|()| self.file.sync_data()) {
            // After a failed sync the cache still shows the frame, and a restart would believe it.
            self.file.set_len(self.length)?;
            return Err(error);
        }
        self.length = records_at + records.len() as u64;
        self.entries = *self.entries.start()..=frame.last;
        Ok(())
    }
}
