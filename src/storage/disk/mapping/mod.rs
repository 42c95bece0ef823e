//! Memory maps of real files. This module and its submodules hold all `unsafe` code of the storage.
//!
//! | module | contents |
//! |---|---|
//! | this one | the maps, which [`super::real`] creates |
//! | `read_ahead` | decides which pages a read requests before it faults on them |
//! | `mincore` | asks which pages are in the page cache |
//! | `sigbus` | the handler that reports an unreadable page and restarts the process |
//! | `restart` | re-executes the binary |
//! | `fiemap` | asks the file system whether a file shares blocks with another |
//! | `write_back` | writes a range of a file to the device, without a sync |
//!
//! Safety contract for the maps: they are read-only and shared; ApexKV never truncates a mapped file or overwrites its
//! data; callers of [`Mapping::with`] pass only ranges that are already written and never change again; and no
//! reference into a map outlives that call. If another process truncates the file, or the device loses a sector, the
//! kernel sends SIGBUS. That is not undefined behaviour: the process reports the file and offset, and restarts itself.

#![allow(unsafe_code)]

mod fiemap;
mod mincore;
mod read_ahead;
mod restart;
mod sigbus;
mod write_back;

pub(super) use fiemap::shares_blocks;
pub use restart::{begin_anew, forbid_new_start, keep_arguments};
pub(in crate::storage) use sigbus::NOTE;
pub use sigbus::install_sigbus_handler;
pub(super) use write_back::write_back;

use crate::runtime::memory;
use crate::storage::disk::Mapping;
use memmap2::{Advice, MmapOptions, MmapRaw};
use read_ahead::{MappedPages, ReadAhead, RecentMisses, request_in_steps};
use sigbus::{MappingEntry, register};
use std::{cell::RefCell, fmt, fs::File, io, ops::Range, path::Path, sync::Arc};

static RECENT_MISSES: RecentMisses = RecentMisses::new(|| memory::plan().page_cache_bytes());

thread_local! {
    static READ_AHEAD: RefCell<ReadAhead> = const { RefCell::new(ReadAhead::new()) };
}

/// A read-only map of a real file, at the file's length when it was mapped.
struct FileMapping {
    map: MmapRaw,
    length: usize,
    entry: Option<&'static MappingEntry>,
}

/// Maps `file` for reading, at its current length. `path` is used only in the handler's message.
pub(in crate::storage) fn map(file: &File, path: &Path) -> io::Result<Arc<dyn Mapping>> {
    let length = usize::try_from(file.metadata()?.len()).map_err(|_| io::Error::from(io::ErrorKind::FileTooLarge))?;
    let map = MmapOptions::new().len(length).map_raw_read_only(file)?;
    mincore::prepare();
    let entry = register(map.as_ptr() as usize, length, path);
    Ok(Arc::new(FileMapping { map, length, entry }))
}

impl MappedPages for FileMapping {
    fn addresses(&self) -> Range<usize> {
        let start = self.map.as_ptr() as usize;
        start..start + self.length
    }

    fn request(&self, range: Range<usize>) {
        // After an error, the page faults read the range.
        let _ = self.map.advise_range(Advice::WillNeed, range.start, range.len());
    }

    /// If the kernel does not count, no miss is seen, and all read-ahead is left to the kernel.
    fn blocks_read(&self) -> u64 {
        // SAFETY: all zeros are a valid `rusage`, and the call writes only to `usage`.
        unsafe {
            let mut usage: libc::rusage = std::mem::zeroed();
            libc::getrusage(libc::RUSAGE_THREAD, &raw mut usage);
            usage.ru_inblock as u64
        }
    }
}

impl Mapping for FileMapping {
    fn with(&self, offset: u64, length: usize, visit: &mut dyn FnMut(&[u8])) {
        let end = usize::try_from(offset).ok().and_then(|offset| offset.checked_add(length));
        assert!(
            end.is_some_and(|end| end <= self.length),
            "{length} bytes at offset {offset} exceed a mapping of {} bytes",
            self.length
        );
        let start = offset as usize;
        // SAFETY: the range lies inside the map, which lives as long as `self`. By the contract above these bytes never
        // change again. The slice covers the range only: the end of the map may still be written.
        let bytes = unsafe { std::slice::from_raw_parts(self.map.as_ptr().add(start), length) };
        READ_AHEAD.with_borrow_mut(|thread| thread.before_read(self, start..start + length, &RECENT_MISSES));
        visit(bytes);
    }

    fn is_cached(&self, offset: u64, length: usize) -> bool {
        mincore::is_cached(&self.map, offset as usize..offset as usize + length)
    }

    fn start_read(&self, offset: u64, length: usize) {
        request_in_steps(self, offset as usize..offset as usize + length);
    }

    #[cfg(target_arch = "x86_64")]
    fn prefetch(&self, offset: u64, length: usize) {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        const CACHE_LINE: usize = 64;
        let first_line = offset as usize / CACHE_LINE * CACHE_LINE;
        for at in (first_line..offset as usize + length).step_by(CACHE_LINE) {
            // SAFETY: every x86-64 CPU has this instruction. It accepts any address, and neither reads nor faults.
            unsafe { _mm_prefetch::<_MM_HINT_T0>(self.map.as_ptr().wrapping_add(at).cast()) };
        }
    }
}

impl Drop for FileMapping {
    fn drop(&mut self) {
        // Must happen before the file is unmapped, because another map may get the same address immediately.
        if let Some(entry) = self.entry {
            entry.unregister();
        }
    }
}

impl fmt::Debug for FileMapping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "FileMapping({} bytes)", self.length)
    }
}

#[cfg(test)]
mod tests;
