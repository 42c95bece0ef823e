//! Uses the `FIEMAP` ioctl to find out whether a file shares blocks with another, in which case overwriting it needs
//! new space.

use std::os::fd::{AsRawFd, BorrowedFd};

/// `struct fiemap` of Linux, with its extents.
#[repr(C)]
#[derive(Default)]
struct ExtentMap {
    start: u64,
    length: u64,
    flags: u32,
    mapped: u32,
    capacity: u32,
    reserved: u32,
    extents: [FiemapExtent; 32],
}

/// `struct fiemap_extent` of Linux.
#[repr(C)]
#[derive(Default)]
struct FiemapExtent {
    logical: u64,
    physical: u64,
    length: u64,
    reserved: [u64; 2],
    flags: u32,
    more_reserved: [u32; 3],
}

/// Whether a file shares blocks with a snapshot or another file. Returns `false` if the file system does not report it.
pub(in crate::storage::disk) fn shares_blocks(file: BorrowedFd<'_>) -> bool {
    const FS_IOC_FIEMAP: u32 = 0xc020_660b;
    const FIEMAP_EXTENT_SHARED: u32 = 0x2000;
    let mut start = 0;
    loop {
        let mut map = ExtentMap { start, length: u64::MAX, ..ExtentMap::default() };
        map.capacity = map.extents.len() as u32;
        // SAFETY: the descriptor is open, `map` has the layout that the request expects, and the kernel writes at most
        // `capacity` extents.
        let failed = unsafe { libc::ioctl(file.as_raw_fd(), FS_IOC_FIEMAP as _, &raw mut map) } != 0;
        if failed {
            return false;
        }
        let extents = map.extents.get(..map.mapped as usize).unwrap_or_default();
        if extents.iter().any(|extent| extent.flags & FIEMAP_EXTENT_SHARED != 0) {
            return true;
        }
        match extents.last().map(|last| last.logical.saturating_add(last.length)) {
            Some(end) if end > start => start = end,
            _ => return false,
        }
    }
}
