//! The server's memory allocator: mimalloc for the small blocks of the executor, and the C library for all others.
//!
//! Scripts allocate and free small blocks all the time, which mimalloc does much faster. But it keeps over 100 kB for
//! each thread that uses it, and a node has a thread for each connection.

#![allow(unsafe_code)]

use crate::runtime::memory;
use mimalloc::MiMalloc;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::env;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// No block of mimalloc is larger.
const SMALL_BYTES_MAX: usize = 8 << 10;
/// mimalloc reserves address space by the gigabyte and keeps it, so it is not used under a lower `ulimit`.
const MIMALLOC_ULIMIT_MIN: u64 = 16 << 30;

thread_local! {
    static FAVOURS_SPEED: Cell<bool> = const { Cell::new(false) };
    static THREAD_BYTES: Cell<isize> = const { Cell::new(0) };
    /// Only a debug build keeps it.
    static THREAD_PEAK: Cell<isize> = const { Cell::new(0) };
}

/// Returns the bytes that the current thread has allocated, less those that it has freed. The number stays 0 in a
/// program with another allocator.
#[inline]
pub(super) fn thread_bytes() -> isize {
    THREAD_BYTES.get()
}

/// Returns the highest [`thread_bytes`] since the last call.
pub(super) fn take_thread_peak() -> isize {
    THREAD_PEAK.replace(thread_bytes())
}

#[inline]
fn count(change: isize) {
    let bytes = THREAD_BYTES.get().wrapping_add(change);
    THREAD_BYTES.set(bytes);
    if cfg!(debug_build) && bytes > THREAD_PEAK.get() {
        THREAD_PEAK.set(bytes);
    }
}

/// Has the current thread take its small blocks from mimalloc. Any thread may free them.
pub(crate) fn favour_speed() {
    FAVOURS_SPEED.set(memory::ulimit() >= MIMALLOC_ULIMIT_MIN);
}

/// Has the C library keep little freed memory. Call it before any thread is started.
pub(crate) fn configure() {
    #[cfg(target_env = "gnu")]
    {
        // By default, both thresholds rise with the largest block that was freed.
        const THRESHOLD_MIN: u64 = 1 << 20;
        // This holds the parts of a backup or an export, whose pages would otherwise be faulted in each time.
        const THRESHOLD_MAX: u64 = 4 << 20;
        const DEFAULT_ARENAS_PER_CPU: u64 = 8;
        // After a burst, each arena keeps memory that no trim returns.
        const ARENAS_MAX: u64 = 16;
        // Each arena keeps up to the threshold, and reserves address space in steps of 64 MiB. So the threshold rises
        // only if the memory would do for more arenas than the default.
        let arenas = memory::plan().arenas_max();
        // SAFETY: these calls take and return only numbers.
        unsafe {
            let cpus = libc::sysconf(libc::_SC_NPROCESSORS_ONLN).max(1) as u64;
            let threshold =
                (arenas / (DEFAULT_ARENAS_PER_CPU * cpus) * THRESHOLD_MIN).clamp(THRESHOLD_MIN, THRESHOLD_MAX);
            libc::mallopt(libc::M_MMAP_THRESHOLD, threshold as i32);
            libc::mallopt(libc::M_TRIM_THRESHOLD, threshold as i32);
            libc::mallopt(libc::M_ARENA_MAX, arenas.min(DEFAULT_ARENAS_PER_CPU * cpus).min(ARENAS_MAX) as i32);
        }
    }
}

/// From now on, large buffers go back to the system when they are freed. That is slower, but each arena would otherwise
/// keep the gaps of its own peak.
pub(crate) fn map_large_blocks() {
    #[cfg(target_env = "gnu")]
    // SAFETY: this call takes and returns only numbers.
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 64 << 10);
    }
}

/// Under a low `ulimit`, starts this program again so that glibc unmaps the stacks of ended threads. By default it keeps
/// 40 MiB of them, which would take the margin for good. It reads that setting only from the environment of a new program.
pub(crate) fn limit_stack_cache() {
    const VARIABLE: &str = "GLIBC_TUNABLES";
    const SETTING: &str = "glibc.pthread.stack_cache_size";
    const CACHE_BYTES: u32 = 1 << 20;
    const AMPLE_ULIMIT: u64 = 2 << 30;
    let inherited = env::var(VARIABLE).unwrap_or_default();
    if !cfg!(target_env = "gnu")
        || memory::ulimit() >= AMPLE_ULIMIT
        || !may_start_again()
        || inherited.contains(SETTING)
    {
        return;
    }
    let mut arguments = env::args_os();
    let (Ok(program), Some(name)) = (env::current_exe(), arguments.next()) else { return };
    let settings = format!("{SETTING}={CACHE_BYTES}:{inherited}");
    // Ignore errors: the node also works with the larger cache.
    let _ = Command::new(program).arg0(name).args(arguments).env(VARIABLE, settings.trim_end_matches(':')).exec();
    // The attempt has reset this signal, which Rust programs ignore.
    // SAFETY: the call takes only numbers.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
}

/// glibc hides its settings from a program with file capabilities, which would start itself for ever. A program that
/// was an argument of the loader would start only the loader.
fn may_start_again() -> bool {
    // SAFETY: these calls take and return only numbers.
    let (secure, loader_address) = unsafe { (libc::getauxval(libc::AT_SECURE), libc::getauxval(libc::AT_BASE)) };
    secure == 0 && (loader_address != 0 || cfg!(target_feature = "crt-static"))
}

/// The global allocator of the `apexkv` binary.
#[derive(Debug)]
pub struct Allocator;

fn goes_to_mimalloc(size: usize) -> bool {
    size <= SMALL_BYTES_MAX && FAVOURS_SPEED.get()
}

fn is_of_mimalloc(block: *mut u8, layout: Layout) -> bool {
    // SAFETY: the call takes any address.
    layout.size() <= SMALL_BYTES_MAX && unsafe { mimalloc::sys::mi_any_heap_contains(block.cast()) }
}

// SAFETY: each block is resized and freed by the allocator that has made it.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { if goes_to_mimalloc(layout.size()) { MiMalloc.alloc(layout) } else { System.alloc(layout) } }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        unsafe { System.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        unsafe {
            if is_of_mimalloc(block, layout) { MiMalloc.dealloc(block, layout) } else { System.dealloc(block, layout) }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        unsafe {
            if !is_of_mimalloc(block, layout) {
                count(size as isize - layout.size() as isize);
                return System.realloc(block, layout, size);
            }
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                moved.copy_from_nonoverlapping(block, size.min(layout.size()));
                count(-(layout.size() as isize));
                MiMalloc.dealloc(block, layout);
            }
            moved
        }
    }
}

/// Returns a lower bound of the free bytes within the C library's heap. It is as slow as [`release_free_memory`].
pub(crate) fn free_heap_bytes() -> u32 {
    // SAFETY: the call takes the allocator's locks, and returns only numbers.
    #[cfg(target_env = "gnu")]
    return unsafe { libc::mallinfo() }.fordblks as u32;
    #[cfg(not(target_env = "gnu"))]
    0
}

/// Returns freed memory to the operating system. Call it rarely: it can take tens of milliseconds.
pub(crate) fn release_free_memory() {
    if memory::ulimit() >= MIMALLOC_ULIMIT_MIN {
        mimalloc::collect(true);
    }
    // SAFETY: the call takes the allocator's locks, and touches no memory that is in use.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}

#[cfg(test)]
mod tests;
