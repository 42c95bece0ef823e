use super::*;

/// Resizes a block of `from` bytes on another thread, and checks its contents and its allocator.
fn resize(from: usize, to: usize, is_maker_fast: bool, is_resizer_fast: bool) {
    let layout = |size| Layout::from_size_align(size, 16).expect("a valid layout");
    FAVOURS_SPEED.set(is_maker_fast);
    // SAFETY: the size is not zero.
    let block = unsafe { Allocator.alloc(layout(from)) };
    assert_eq!(is_of_mimalloc(block, layout(from)), is_maker_fast && from <= SMALL_BYTES_MAX);
    // SAFETY: the block has this size.
    unsafe { block.write_bytes(7, from) };
    let address = block.expose_provenance();
    let resizer = std::thread::spawn(move || {
        FAVOURS_SPEED.set(is_resizer_fast);
        // SAFETY: this thread now owns the block, and uses each pointer with its own layout.
        unsafe {
            let moved = Allocator.realloc(std::ptr::with_exposed_provenance_mut(address), layout(from), to);
            release_free_memory();
            assert_eq!(std::slice::from_raw_parts(moved, from.min(to)), vec![7; from.min(to)]);
            moved.write_bytes(8, to);
            Allocator.dealloc(moved, layout(to));
        }
    });
    resizer.join().expect("the block is intact");
}

#[test]
fn a_block_keeps_its_bytes_across_threads_and_allocators() {
    let sizes = [24, SMALL_BYTES_MAX, SMALL_BYTES_MAX + 1];
    for from in sizes {
        for to in sizes {
            for (is_maker_fast, is_resizer_fast) in [(true, true), (true, false), (false, true)] {
                resize(from, to, is_maker_fast, is_resizer_fast);
            }
        }
    }
}

/// Lets `make sanitize` see the calls into the C library.
#[test]
fn tuning_and_measuring_the_heap_leaves_its_blocks_intact() {
    let block = vec![7_u8; 1 << 16];
    configure();
    free_heap_bytes();
    release_free_memory();
    assert!(std::hint::black_box(block).iter().all(|byte| *byte == 7));
}
