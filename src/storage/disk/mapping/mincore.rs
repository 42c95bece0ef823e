//! Asks the kernel which pages of a map are in the page cache. Where the kernel does not tell, all count as cached.

use memmap2::MmapRaw;
use std::ops::Range;
use std::ptr::null_mut;
use std::sync::LazyLock;

const PAGES_PER_CALL: usize = 256;

static IS_ALLOWED: LazyLock<bool> = LazyLock::new(is_allowed);

/// Call this while the process is small, because it may fork.
pub(super) fn prepare() {
    LazyLock::force(&IS_ALLOWED);
}

/// A seccomp filter may kill the caller, as systemd's `@system-service` does. So a child process makes the first call.
pub(super) fn is_allowed() -> bool {
    // SAFETY: the child makes only system calls, on an empty range. `waitpid` writes only to `status`.
    unsafe {
        if libc::prctl(libc::PR_GET_SECCOMP) == 0 {
            return true;
        }
        let child = libc::fork();
        if child == 0 {
            libc::prctl(libc::PR_SET_DUMPABLE, libc::c_ulong::from(false));
            libc::_exit(libc::mincore(null_mut(), 0, null_mut()));
        }
        let mut status = 0;
        child > 0 && libc::waitpid(child, &raw mut status, 0) == child && status == 0
    }
}

pub(super) fn is_cached(map: &MmapRaw, range: Range<usize>) -> bool {
    if !*IS_ALLOWED {
        return true;
    }
    // SAFETY: the call has no preconditions.
    let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let step_bytes = PAGES_PER_CALL * page_bytes;
    let first_page = range.start / page_bytes * page_bytes;
    let end = map.len().min(range.end);
    (first_page..end).step_by(step_bytes).all(|start| {
        let bytes = step_bytes.min(end - start);
        let mut pages = [1; PAGES_PER_CALL];
        // SAFETY: the range lies inside the map, and `pages` has a byte for each page of the range.
        unsafe { libc::mincore(map.as_mut_ptr().add(start).cast(), bytes, pages.as_mut_ptr()) };
        pages[..bytes.div_ceil(page_bytes)].iter().all(|flags| flags & 1 == 1)
    })
}
