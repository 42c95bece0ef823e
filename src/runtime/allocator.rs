//! The memory allocator of the C library.

#![allow(unsafe_code)]

/// Returns freed memory to the operating system. The GNU allocator keeps that of small blocks, and may not use it for
/// large ones or in other threads. Call it rarely: allocations can wait for it for tens of milliseconds.
pub(crate) fn release_free_memory() {
    // SAFETY: the call takes the allocator's locks, and touches no memory that is in use.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}
