//! Backups in shell pipelines: opens an input given as a path or `-`, and writes a backup to standard output or a named
//! pipe.

use super::output::note;
use crate::error::{Error, Result};
use crate::storage::disk::real::sync_if_regular;
use apexkv_client::backup::{HEADER_BYTES, TRAILER_BYTES, Trailer};
use apexkv_client::backup_file::BackupSummary;
use apexkv_client::input::{self, FileReader, ForeignFile};
use apexkv_client::text::hex;
use sha2::{Digest, Sha256};
use std::fs::{File, OpenOptions};
use std::io::{self, BufWriter, IsTerminal, Seek, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

/// For these paths the existing descriptor is used, because they cannot be opened if it is a socket or another user's
/// pipe.
const STANDARD_INPUT: [&str; 3] = ["/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"];
const STANDARD_OUTPUT: [&str; 4] = ["-", "/dev/stdout", "/dev/fd/1", "/proc/self/fd/1"];

/// Returns whether `path` means standard input. An existing file or directory called `-` takes precedence.
pub(super) fn is_standard_input(path: &Path) -> bool {
    STANDARD_INPUT.iter().any(|name| path.as_os_str() == *name) || (path.as_os_str() == "-" && !path.exists())
}

/// Describes the running command, which was given `path`, for the advice about a file that is no backup.
pub(super) fn file_reader(path: &Path) -> FileReader {
    let mut words: Vec<_> = std::env::args_os().collect();
    // The program and its subcommand come first.
    let at = words.iter().skip(2).position(|word| input::path(word.as_ref()).is_ok_and(|named| named == path));
    if let Some(at) = at {
        words.remove(2 + at);
    }
    FileReader::restore(&words)
}

pub(super) fn foreign_error(name: &str, foreign: ForeignFile) -> Error {
    Error::Io { doing: format!("read {name}, which is not an ApexKV backup"), source: io::Error::other(foreign) }
}

/// Returns the commands that bring in the file of a [`foreign_error`].
pub(super) fn advised_commands(error: &Error) -> Option<&str> {
    let Error::Io { source, .. } = error else { return None };
    source.get_ref()?.downcast_ref::<ForeignFile>()?.commands.as_deref()
}

/// A backup opened for reading.
#[derive(Debug)]
pub(super) struct BackupInput {
    pub(super) file: File,
    pub(super) path: PathBuf,
    /// The name to use in messages.
    pub(super) name: String,
    /// The length of a regular file that is read from its start, and so can be read twice. Otherwise `None`.
    pub(super) length: Option<u64>,
}

impl BackupInput {
    /// Opens a file, a pipe or standard input.
    pub(super) fn open(path: &Path) -> Result<BackupInput> {
        let (name, opened) = if is_standard_input(path) {
            ("standard input".to_owned(), io::stdin().as_fd().try_clone_to_owned().map(File::from))
        } else {
            (path.display().to_string(), File::open(path))
        };
        if name == "-" {
            note("apexkv: warning: reading the file called -, and not standard input; write /dev/stdin for that");
        }
        let mut file = opened.map_err(Error::io(format!("open {name}")))?;
        if file.is_terminal() {
            return Err(Error::Config(format!(
                "{name} is a terminal; pipe a backup into this command, or name its file"
            )));
        }
        let found = file.metadata().map_err(Error::io(format!("stat {name}")))?;
        if found.is_dir() {
            if let Some(foreign) = file_reader(path).foreign_directory(path) {
                return Err(foreign_error(&name, foreign));
            }
            return Err(Error::Directory(format!(
                "{name} is a directory; `apexkv backup {name} FILE` makes a backup of a data directory"
            )));
        }
        let length = (found.is_file() && file.stream_position().is_ok_and(|at| at == 0)).then_some(found.len());
        Ok(BackupInput { file, path: path.to_owned(), name, length })
    }
}

/// Standard output, a named pipe or an unnamed file, as the target of a backup.
pub(super) struct BackupPipe(pub(super) File);

impl BackupPipe {
    /// Returns `None` if `path` is neither standard output nor a named pipe.
    pub(super) fn open(path: &Path) -> Result<Option<BackupPipe>> {
        let opened = if STANDARD_OUTPUT.iter().any(|name| path.as_os_str() == *name) {
            io::stdout().as_fd().try_clone_to_owned().map(File::from)
        } else if path.metadata().is_ok_and(|found| found.file_type().is_fifo()) {
            OpenOptions::new().write(true).open(path)
        } else {
            return Ok(None);
        };
        let file = opened.map_err(Error::io(format!("open {}", path.display())))?;
        if file.is_terminal() {
            return Err(Error::Config(
                "standard output is a terminal, and a backup is binary; redirect it, or name a file".to_owned(),
            ));
        }
        Ok(Some(BackupPipe(file)))
    }

    /// Writes the header.
    pub(super) fn begin(&mut self, front: [u8; HEADER_BYTES]) -> io::Result<StreamWriter<'_>> {
        let mut out = BufWriter::with_capacity(1 << 20, &self.0);
        out.write_all(&front)?;
        Ok(StreamWriter { out, sum: Sha256::new_with_prefix(front), trailer: Trailer::behind(&front) })
    }
}

/// A backup being written to a [`BackupPipe`]. Until [`StreamWriter::finish`] is called it has no trailer, so every
/// reader rejects it.
pub(super) struct StreamWriter<'a> {
    out: BufWriter<&'a File>,
    sum: Sha256,
    trailer: Trailer,
}

impl StreamWriter<'_> {
    /// Adds a record.
    pub(super) fn add(&mut self, record: &[u8]) -> io::Result<()> {
        self.trailer.add(1, record);
        self.sum.update(record);
        self.out.write_all(record)
    }

    /// Writes the trailer, and syncs the output if it was redirected to a file.
    pub(super) fn finish(mut self) -> io::Result<BackupSummary> {
        let end = self.trailer.encode();
        self.out.write_all(&end)?;
        self.out.flush()?;
        sync_if_regular(self.out.get_ref())?;
        let bytes = (HEADER_BYTES + TRAILER_BYTES) as u64 + self.trailer.record_bytes;
        Ok(BackupSummary { records: self.trailer.records, bytes, sha256: hex(&self.sum.chain_update(end).finalize()) })
    }
}
