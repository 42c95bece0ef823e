use super::*;
use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

const VALUE_BYTES: usize = 1_000;
const VALUES: usize = 16_000;
const FILE_BYTES: usize = VALUES * VALUE_BYTES;
const PAGES: usize = FILE_BYTES.div_ceil(PAGE_BYTES);

/// A file behind a simulated page cache, which starts empty.
struct ColdFile {
    cached: RefCell<BTreeSet<usize>>,
    /// The faults and requests that have reached the disk.
    disk_reads: Cell<usize>,
    probes: Cell<usize>,
    requests: Cell<usize>,
    misses: RecentMisses,
}

fn pages(range: Range<usize>) -> Range<usize> {
    range.start / PAGE_BYTES..range.end.div_ceil(PAGE_BYTES)
}

impl MappedPages for ColdFile {
    fn addresses(&self) -> Range<usize> {
        let start = 1_001 * PAGE_BYTES;
        start..start + FILE_BYTES
    }

    fn request(&self, range: Range<usize>) {
        assert!(range.end <= FILE_BYTES);
        self.requests.set(self.requests.get() + 1);
        // The kernel shortens a request.
        self.load(pages(range).take(32));
    }

    fn blocks_read(&self) -> u64 {
        self.probes.set(self.probes.get() + 1);
        self.disk_reads.get() as u64
    }
}

impl ColdFile {
    fn new() -> ColdFile {
        ColdFile {
            cached: RefCell::default(),
            disk_reads: Cell::new(0),
            probes: Cell::new(0),
            requests: Cell::new(0),
            misses: RecentMisses::new(|| 512 << 20),
        }
    }

    fn larger_than_memory() -> ColdFile {
        ColdFile { misses: RecentMisses::new(|| FILE_BYTES as u64 / 20), ..ColdFile::new() }
    }

    fn load(&self, pages: impl Iterator<Item = usize>) {
        let before = self.cached_pages();
        self.cached.borrow_mut().extend(pages);
        if self.cached_pages() > before {
            self.disk_reads.set(self.disk_reads.get() + 1);
        }
    }

    fn cached_pages(&self) -> usize {
        self.cached.borrow().len()
    }

    fn read_on(&self, thread: &mut ReadAhead, range: Range<usize>) {
        thread.before_read(self, range.clone(), &self.misses);
        for page in pages(range) {
            if !self.cached.borrow().contains(&page) {
                // The kernel reads around a fault.
                self.load(page.saturating_sub(64)..page + 64);
            }
        }
    }

    /// Reads the ranges on a new thread, and returns the thread.
    fn read(&self, ranges: impl IntoIterator<Item = Range<usize>>) -> ReadAhead {
        let mut thread = ReadAhead::new();
        for range in ranges {
            self.read_on(&mut thread, range);
        }
        thread
    }

    #[track_caller]
    fn assert_disk_reads_at_most(&self, most: usize) {
        assert!(self.disk_reads.get() <= most, "{} disk reads instead of at most {most}", self.disk_reads.get());
    }
}

fn value(number: usize) -> Range<usize> {
    number * VALUE_BYTES..(number + 1) * VALUE_BYTES
}

fn shuffled_values() -> impl Iterator<Item = Range<usize>> {
    let mut numbers = Vec::from_iter(0..VALUES);
    numbers.shuffle(&mut ChaCha8Rng::seed_from_u64(1));
    numbers.into_iter().map(value)
}

#[test]
fn random_reads_take_only_their_pages_if_they_are_few_or_the_data_exceeds_the_memory() {
    for (file, reads) in [(ColdFile::new(), 50), (ColdFile::larger_than_memory(), 2_000)] {
        file.read(shuffled_values().take(reads));
        let needed: BTreeSet<usize> = shuffled_values().take(reads).flat_map(pages).collect();
        assert_eq!(file.cached_pages(), needed.len());
    }
}

#[test]
fn cached_reads_request_nothing_and_are_rarely_probed() {
    let file = ColdFile::new();
    file.cached.borrow_mut().extend(0..PAGES);
    file.read(shuffled_values());
    assert!(file.probes.get() < VALUES / 60, "{} probes", file.probes.get());
    assert_eq!(file.requests.get() as u64, REQUESTS_AT_START);
}

#[test]
fn a_thread_stops_its_requests_after_many_hits_and_resumes_them_after_misses() {
    let file = ColdFile::new();
    let hits = std::iter::repeat_n(value(0), 5_000);
    let mut thread = file.read(hits.chain(shuffled_values().take(PROBE_INTERVAL_MAX as usize)));
    assert!(file.requests.get() < 1_200, "{} requests", file.requests.get());
    file.cached.borrow_mut().clear();
    file.read_on(&mut thread, value(0));
    assert_eq!(file.cached_pages(), 1);
}

#[test]
fn a_value_of_some_pages_is_one_request_and_a_long_value_is_left_to_the_kernel() {
    let file = ColdFile::new();
    let mut thread = file.read(std::iter::once(100..100_000));
    assert_eq!((file.disk_reads.get(), file.cached_pages()), (1, 25));
    file.read_on(&mut thread, 0..FILE_BYTES);
    assert_eq!(file.requests.get(), 1);
}

#[test]
fn a_scan_in_either_direction_is_soon_left_to_the_kernel() {
    for numbers in [Vec::from_iter(0..VALUES), Vec::from_iter((0..VALUES).rev())] {
        let file = ColdFile::larger_than_memory();
        file.read(numbers.into_iter().map(value));
        file.assert_disk_reads_at_most(PAGES / 40);
    }
}

#[test]
fn a_scan_that_begins_in_cached_pages_is_left_to_the_kernel_too() {
    for cached_pages in [1, 10, 100] {
        let file = ColdFile::new();
        file.cached.borrow_mut().extend(0..cached_pages);
        // Each fault reads more of these values than a thread requests after a miss.
        file.read((0..FILE_BYTES).step_by(100).map(|start| start..start + 100));
        assert!((file.requests.get() as u64) < 2 * REQUESTS_AFTER_MISS, "{} requests", file.requests.get());
    }
}

#[test]
fn a_scan_may_return_to_the_header_of_the_record_before_each_element() {
    let file = ColdFile::larger_than_memory();
    file.read((0..VALUES).flat_map(|number| [value(number / 700 * 700), value(number)]));
    file.assert_disk_reads_at_most(PAGES / 40);
}

#[test]
fn a_scan_in_another_order_than_the_file_does_not_read_page_by_page() {
    let file = ColdFile::new();
    file.read(shuffled_values());
    file.assert_disk_reads_at_most(PAGES / 8);
}

#[test]
fn scans_that_share_a_thread_do_not_read_page_by_page() {
    let file = ColdFile::new();
    let length = VALUES / 4;
    file.read((0..length).flat_map(|number| (0..4).map(move |scan| value(scan * length + number))));
    file.assert_disk_reads_at_most(PAGES / 4);
}

#[test]
fn a_window_is_requested_in_steps_that_the_kernel_does_not_shorten() {
    let file = ColdFile::new();
    request_in_steps(&file, 0..WINDOW_BYTES);
    assert_eq!(file.cached_pages(), WINDOW_BYTES / PAGE_BYTES);
}
