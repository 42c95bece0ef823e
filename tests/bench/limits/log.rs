//! An append-only log in a preallocated, synced file. Overwriting changes no metadata, which makes it the fastest way
//! to make bytes durable. The log wraps around at the end of the file, so the file never grows.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

const BYTES: u64 = 64 << 20;

/// The log file. It is unlinked once open, so nothing is left behind however the process exits.
pub(crate) struct PreallocatedLog {
    file: File,
    end: u64,
}

impl PreallocatedLog {
    pub(crate) fn create(path: &Path) -> io::Result<PreallocatedLog> {
        let file = File::create(path)?;
        std::fs::remove_file(path)?;
        let fill = vec![0xa5; 1 << 20];
        for offset in (0..BYTES).step_by(fill.len()) {
            file.write_all_at(&fill, offset)?;
        }
        file.sync_all()?;
        Ok(PreallocatedLog { file, end: 0 })
    }

    /// Appends the bytes and returns when they are durable.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        if self.end + bytes.len() as u64 > BYTES {
            self.end = 0;
        }
        self.file.write_all_at(bytes, self.end)?;
        self.end += bytes.len() as u64;
        self.file.sync_data()
    }
}
