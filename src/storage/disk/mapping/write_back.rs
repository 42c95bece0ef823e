//! Calls `sync_file_range`, for which rustix has no wrapper.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

/// Writes the dirty pages of a range to the device, and waits for them.
pub(in crate::storage::disk) fn write_back(file: BorrowedFd<'_>, offset: u64, length: u64) -> io::Result<()> {
    let flags = libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    // SAFETY: the descriptor is open, and the call takes no pointer.
    let failed = unsafe { libc::sync_file_range(file.as_raw_fd(), offset as _, length as _, flags) } != 0;
    if failed { Err(io::Error::last_os_error()) } else { Ok(()) }
}
