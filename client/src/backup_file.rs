//! Writes a backup file atomically: to a temporary name first, renamed once it is complete and synced.
//! [`crate::backup`] defines the format.

use crate::backup::{Header, Trailer};
use crate::text::hex;
use sha2::{Digest, Sha256};
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, BufWriter, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// A backup file being written. Dropping it before [`BackupFile::finish`] removes what was written.
#[derive(Debug)]
pub struct BackupFile {
    target: PathBuf,
    /// `FILE.tmp`, in the target's directory so that it can be renamed. Empty after the rename.
    temporary: PathBuf,
    replace: bool,
    file: BufWriter<File>,
    sha256: Sha256,
    /// The header until it is written. Its format version depends on the first records.
    header: Option<Header>,
    trailer: Trailer,
}

/// Describes a complete, durable backup file.
#[derive(Clone, Debug)]
pub struct BackupSummary {
    /// The number of records.
    pub records: u64,
    /// The size of the file.
    pub bytes: u64,
    /// The SHA-256 of the file, in hex.
    pub sha256: String,
}

impl BackupFile {
    /// Rejects an unusable target: standard output, a directory, a device, or an existing file unless `replace` is set.
    pub fn check(target: &Path, replace: bool) -> Result<(), String> {
        if target.as_os_str() == "-" {
            return Err(
                "a backup cannot go to standard output; name a file: a backup must be complete and durable".to_owned()
            );
        }
        match std::fs::metadata(target) {
            Ok(found) if !found.is_file() => Err(format!(
                "{} is not a regular file; name another one, or use `backup -` for a pipe",
                target.display()
            )),
            Ok(_) if !replace => {
                Err(format!("{} exists; name another file, or replace it with --force", target.display()))
            }
            _ => Ok(()),
        }
    }

    /// Creates the temporary file with mode 0600, because values may be secret. Errors from this and all other methods
    /// name the file.
    pub fn create(target: &Path, replace: bool, header: &Header) -> io::Result<BackupFile> {
        let mut temporary = OsString::from(target);
        temporary.push(".tmp");
        let temporary = PathBuf::from(temporary);
        let file = create(&temporary).map_err(|error| with_path(&temporary, error))?;
        Ok(BackupFile {
            target: target.to_owned(),
            temporary,
            replace,
            file: BufWriter::with_capacity(1 << 20, file),
            sha256: Sha256::new(),
            header: Some(*header),
            trailer: Trailer::behind(&header.encode()),
        })
    }

    /// Writes the header, unless it has been written.
    fn begin(&mut self, records: &[u8]) -> io::Result<()> {
        let Some(header) = self.header.take() else { return Ok(()) };
        let header = header.encode_before(records);
        self.trailer = Trailer::behind(&header);
        self.write(&header)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.sha256.update(bytes);
        self.file.write_all(bytes).map_err(|error| with_path(&self.temporary, error))
    }

    /// Appends `count` encoded records.
    pub fn add(&mut self, count: u64, records: &[u8]) -> io::Result<()> {
        self.begin(records)?;
        self.trailer.add(count, records);
        self.write(records)
    }

    /// The size of all records so far.
    pub fn record_bytes(&self) -> u64 {
        self.trailer.record_bytes
    }

    /// Writes the trailer, syncs the file, and durably renames it to its target.
    pub fn finish(mut self) -> io::Result<BackupSummary> {
        self.begin(&[])?;
        self.write(&self.trailer.encode())?;
        let bytes = self.sync().map_err(|error| with_path(&self.temporary, error))?;
        BackupFile::check(&self.target, self.replace)
            .map_err(|reason| io::Error::new(io::ErrorKind::AlreadyExists, reason))?;
        fs::rename(&self.temporary, &self.target).map_err(|error| with_path(&self.target, error))?;
        sync_directory(&self.target).map_err(|error| with_path(&self.target, error))?;
        self.temporary = PathBuf::new();
        Ok(BackupSummary { records: self.trailer.records, bytes, sha256: hex(&self.sha256.finalize_reset()) })
    }

    /// Syncs the file and returns its size.
    fn sync(&mut self) -> io::Result<u64> {
        self.file.flush()?;
        let file = self.file.get_ref();
        file.sync_all()?;
        Ok(file.metadata()?.len())
    }
}

impl Drop for BackupFile {
    fn drop(&mut self) {
        if !self.temporary.as_os_str().is_empty() {
            // Ignore errors: the caller reports the error that aborted the backup.
            let _ = fs::remove_file(&self.temporary);
        }
    }
}

fn with_path(path: &Path, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// Replaces a small file atomically, so that either the old or the new version survives a power failure. The file gets
/// mode 0600.
#[doc(hidden)]
pub fn replace_file(path: &Path, text: &str) -> io::Result<()> {
    let temporary = path.with_extension("new");
    let mut file = create(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    sync_directory(path)
}

/// Creates and locks a new file. An existing file at `path` may be readable by others or be a link, so it is removed
/// first. Fails if another process is writing it.
fn create(path: &Path) -> io::Result<File> {
    let found = fs::symlink_metadata(path).ok();
    // Keep the old file locked until the new one is locked.
    let _old = match &found {
        Some(found) if found.is_file() => Some(claim(path, File::open(path)?)?),
        _ => None,
    };
    if found.is_some() {
        fs::remove_file(path)?;
    }
    claim(path, OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?)
}

/// Locks `file` and checks that `path` still refers to it. Only the process that holds this lock may replace `path`.
fn claim(path: &Path, file: File) -> io::Result<File> {
    let is_free = !matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    if is_free && fs::symlink_metadata(path)?.ino() == file.metadata()?.ino() {
        return Ok(file);
    }
    Err(io::Error::new(
        io::ErrorKind::ResourceBusy,
        "another process is writing this file; wait for it to finish, or name another file",
    ))
}

fn sync_directory(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::BackupSummary as Written;
