//! Which clients the flusher evicts while the output share is exhausted.

use super::*;
use std::cell::Cell;

/// A client that never reads.
struct Stuck {
    unsent: usize,
    is_evicted: AtomicBool,
}

impl BlockedClient for Stuck {
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    fn flush(self: Arc<Self>, _: Duration) -> bool {
        !self.is_evicted.load(SeqCst)
    }

    fn unsent(self: Arc<Self>) -> usize {
        self.unsent
    }

    fn is_unauthenticated(&self) -> bool {
        false
    }

    fn evict_for_memory(self: Arc<Self>) {
        self.is_evicted.store(true, SeqCst);
    }
}

/// Runs the flusher while the share stays exhausted for `rounds` rounds. Returns which clients it has evicted.
fn evicted<const N: usize>(unsent: [usize; N], rounds: u32) -> [bool; N] {
    let flusher = Flusher::new().expect("a descriptor");
    let left = Cell::new(rounds);
    let clients = unsent.map(|unsent| Arc::new(Stuck { unsent, is_evicted: AtomicBool::new(false) }));
    for client in &clients {
        flusher.watch(client.clone());
    }
    flusher.run(Duration::ZERO, || {
        left.set(left.get() - 1);
        if left.get() == 0 {
            flusher.stop();
        }
        true
    });
    clients.map(|client| client.is_evicted.load(SeqCst))
}

#[test]
fn each_full_round_of_exhaustion_evicts_the_client_with_the_most_unsent_bytes() {
    assert_eq!(evicted([10, 30, 20], 1), [false; 3]);
    assert_eq!(evicted([10, 30, 20], 2), [false, true, false]);
    assert_eq!(evicted([10, 30, 20], 3), [false, true, true]);
}

#[test]
fn a_client_without_bytes_in_the_output_share_is_not_evicted_for_it() {
    assert_eq!(evicted([0, 1, 0], 5), [false, true, false]);
}
