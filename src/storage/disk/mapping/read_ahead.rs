//! Keeps the kernel from reading ahead where that does not pay.
//!
//! A fault on a page outside the page cache reads the device's whole read-ahead size, which suits only long values and
//! scans. So while a thread's reads miss the cache, the thread *requests* the pages of each short read before it
//! touches them, and the kernel reads no others.
//!
//! Several misses in one *window* of a file reveal a scan. Their order does not matter, because the order of the keys
//! is rarely the order in the files. The window is then read whole, and the reads that continue from there are left to
//! the kernel. A scan for which the kernel reads ahead already has too few misses for that. It shows as a miss after
//! many reads that lie close together.
//!
//! `MADV_RANDOM` is no alternative. Since Linux 6.4, reading a page of such a map does not count as using the page, so
//! each merge would evict the hottest values.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Range;

const PAGE_BYTES: usize = 4 << 10;
const WINDOW_BYTES: usize = 512 << 10;
/// Reading a window takes a disk about as long as reading this many single pages.
const MISSES_PER_WINDOW: u8 = 8;
/// The kernel shortens a request to the device's read-ahead size, whose default is this.
const REQUEST_BYTES_MAX: usize = 128 << 10;
/// A scan may jump this far, as it does between an element and the header of the element's record.
const SCAN_STEP_MAX: usize = 1 << 20;
/// A miss after this many such steps in a row belongs to a scan.
const SCAN_STEPS_MIN: u64 = 256;
/// A thread requests pages for this many reads after a miss. So many needless requests cost about as much as one
/// needless read-ahead.
const REQUESTS_AFTER_MISS: u64 = 1_024;
/// A new thread does not know yet whether its reads will miss.
const REQUESTS_AT_START: u64 = 8;
/// Looking for misses takes a system call. The number of reads between two such *probes* doubles up to this.
const PROBE_INTERVAL_MAX: u64 = 64;

/// The pages of a mapped file.
pub(super) trait MappedPages {
    /// The addresses of the map, which identify the file.
    fn addresses(&self) -> Range<usize>;

    /// Starts to read a range of the file into the page cache.
    fn request(&self, range: Range<usize>);

    /// Returns how much the calling thread has read or requested from any disk.
    fn blocks_read(&self) -> u64;
}

/// The recent misses of all threads.
pub(super) struct RecentMisses {
    /// By the address of the window.
    counts: Mutex<BTreeMap<usize, u8>>,
    /// Returns the assumed size of the page cache.
    page_cache_bytes: fn() -> u64,
}

impl RecentMisses {
    pub(super) const fn new(page_cache_bytes: fn() -> u64) -> RecentMisses {
        RecentMisses { counts: Mutex::new(BTreeMap::new()), page_cache_bytes }
    }

    /// Counts a miss, and returns whether the window is now worth reading.
    fn add(&self, window: usize) -> bool {
        let mut counts = self.counts.lock();
        // If the misses are spread over more windows than the page cache holds, whole windows would evict each other.
        if (counts.len() * WINDOW_BYTES) as u64 > (self.page_cache_bytes)() {
            counts.clear();
        }
        let count = counts.entry(window).or_default();
        *count = (*count + 1) % MISSES_PER_WINDOW;
        *count == 0
    }
}

/// The read-ahead state of one thread.
pub(super) struct ReadAhead {
    reads_since_miss: u64,
    /// The result of the last probe.
    blocks_read: u64,
    /// The address of the last read that belonged to a scan.
    scan_address: Option<usize>,
    /// The address of the last other read, and how many reads in a row have been a scan's step apart at most.
    last_address: usize,
    short_steps: u64,
}

impl ReadAhead {
    pub(super) const fn new() -> ReadAhead {
        ReadAhead {
            reads_since_miss: REQUESTS_AFTER_MISS - REQUESTS_AT_START,
            blocks_read: 0,
            scan_address: None,
            last_address: 0,
            short_steps: 0,
        }
    }

    /// Prepares the read of a range of `file`.
    pub(super) fn before_read(&mut self, file: &impl MappedPages, range: Range<usize>, misses: &RecentMisses) {
        if range.is_empty() || range.len() > REQUEST_BYTES_MAX {
            return;
        }
        let file_address = file.addresses().start;
        let address = file_address + range.start;
        if self.scan_address.is_some_and(|last| last.abs_diff(address) <= SCAN_STEP_MAX) {
            self.scan_address = Some(address);
            return;
        }
        self.short_steps = if self.last_address.abs_diff(address) <= SCAN_STEP_MAX { self.short_steps + 1 } else { 0 };
        self.last_address = address;
        self.reads_since_miss += 1;
        if self.reads_since_miss <= REQUESTS_AFTER_MISS {
            request_in_steps(file, range.clone());
        }
        let has_missed = self.probe_if_due(file);
        if !has_missed {
            return;
        }
        self.reads_since_miss = 0;
        // An earlier read may have caused the miss. In a scan, that read was probably in this window too.
        let window = range.start / WINDOW_BYTES * WINDOW_BYTES;
        let is_scan = self.short_steps >= SCAN_STEPS_MIN || misses.add(file_address + window);
        if is_scan {
            self.scan_address = Some(address);
            request_in_steps(file, window..window + WINDOW_BYTES);
        }
    }

    /// Returns true if a probe is due, and the thread has read from the disk since the last probe.
    fn probe_if_due(&mut self, file: &impl MappedPages) -> bool {
        if !self.reads_since_miss.is_power_of_two() && !self.reads_since_miss.is_multiple_of(PROBE_INTERVAL_MAX) {
            return false;
        }
        let before = self.blocks_read;
        self.blocks_read = file.blocks_read();
        self.blocks_read != before
    }
}

pub(super) fn request_in_steps(file: &impl MappedPages, range: Range<usize>) {
    let start = range.start / PAGE_BYTES * PAGE_BYTES;
    let end = range.end.min(file.addresses().len());
    for step in (start..end).step_by(REQUEST_BYTES_MAX) {
        file.request(step..end.min(step + REQUEST_BYTES_MAX));
    }
}

#[cfg(test)]
mod tests;
