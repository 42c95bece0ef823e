//! Files that hold no descriptor between reads. A node can have thousands of immutable files, while its limit on open
//! files may be only about a thousand.

use crate::storage::disk::{Disk, DiskFile, Mapping};
use std::io::{self, ErrorKind};
use std::sync::Arc;

/// A read-only file that is reopened for each call. It must not be renamed or removed while in use.
#[derive(Debug)]
pub(in crate::storage) struct ReopenedFile {
    disk: Arc<dyn Disk>,
    name: String,
}

impl ReopenedFile {
    /// Creates the handle without opening the file.
    pub(in crate::storage) fn new(disk: &Arc<dyn Disk>, name: &str) -> ReopenedFile {
        ReopenedFile { disk: Arc::clone(disk), name: name.to_owned() }
    }
}

impl DiskFile for ReopenedFile {
    fn write_at(&self, _: &[&[u8]], _: u64) -> io::Result<()> {
        read_only_error()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.disk.open(&self.name)?.read_at(buffer, offset)
    }

    fn length(&self) -> io::Result<u64> {
        self.disk.open(&self.name)?.length()
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        read_only_error()
    }

    fn sync(&self) -> io::Result<()> {
        read_only_error()
    }

    fn drop_cache(&self, offset: u64) -> io::Result<()> {
        self.disk.open(&self.name)?.drop_cache(offset)
    }

    fn map(&self) -> io::Result<Arc<dyn Mapping>> {
        self.disk.open(&self.name)?.map()
    }
}

/// The error for every attempt to modify a read-only file or directory.
pub(super) fn read_only_error<T>() -> io::Result<T> {
    Err(io::Error::new(ErrorKind::ReadOnlyFilesystem, "it is open for reading only"))
}
