//! Which clients the flusher evicts while the output share is exhausted.

use super::*;
use Kind::*;
use std::sync::atomic::AtomicUsize;

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Reading,
    Stalled,
    Anonymous,
    StalledWorker,
    /// Stands for the holders that the flusher does not watch, such as etcd calls and forwarded batches.
    Unwatched,
    /// Counts as a worker at some calls only.
    Changing,
}

struct Stuck {
    kind: Kind,
    unsent: usize,
    is_evicted: AtomicBool,
}

impl BlockedClient for Stuck {
    fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        None
    }

    fn flush(self: Arc<Self>, _: StallLimits) -> bool {
        !self.is_evicted.load(SeqCst)
    }

    fn has_stalled(self: Arc<Self>, _: Duration) -> bool {
        self.kind != Reading
    }

    fn unsent(self: Arc<Self>) -> usize {
        self.unsent
    }

    fn is_unauthenticated(&self) -> bool {
        self.kind == Anonymous
    }

    fn is_worker(&self) -> bool {
        static CALLS: AtomicUsize = AtomicUsize::new(0);
        self.kind == StalledWorker || (self.kind == Changing && !CALLS.fetch_add(1, SeqCst).is_multiple_of(3))
    }

    fn evict_for_memory(self: Arc<Self>) {
        self.is_evicted.store(true, SeqCst);
    }
}

/// Returns which clients `evict` closes. It gets the watched clients, and a function for the used bytes of the share.
fn evicted_by<const N: usize>(
    clients: [(Kind, usize); N],
    evict: impl FnOnce(&[Arc<dyn BlockedClient>], &dyn Fn() -> usize),
) -> [bool; N] {
    let clients = clients.map(|(kind, unsent)| Arc::new(Stuck { kind, unsent, is_evicted: AtomicBool::new(false) }));
    let watched = clients.iter().filter(|client| client.kind != Unwatched);
    let watched: Vec<_> = watched.map(|client| Arc::clone(client) as Arc<dyn BlockedClient>).collect();
    let used =
        || clients.iter().filter(|client| !client.is_evicted.load(SeqCst)).map(|client| client.unsent).sum::<usize>();
    evict(&watched, &used);
    clients.map(|client| client.is_evicted.load(SeqCst))
}

/// Returns which clients one round evicts from a share of `limit` bytes.
fn evicted<const N: usize>(clients: [(Kind, usize); N], limit: usize) -> [bool; N] {
    evicted_by(clients, |watched, used| {
        evict_for_memory(watched, spares_workers(watched, used()), Duration::ZERO, || used() >= limit);
    })
}

fn evicted_between_rounds<const N: usize>(clients: [(Kind, usize); N]) -> [bool; N] {
    evicted_by(clients, |watched, used| {
        evict_largest_if_stalled(watched, spares_workers(watched, used()), Duration::ZERO)
    })
}

#[test]
fn of_the_clients_that_read_only_the_largest_is_evicted() {
    assert_eq!(evicted([(Reading, 10), (Reading, 30), (Reading, 20)], 5), [false, true, false]);
}

#[test]
fn stalled_clients_are_evicted_by_size_until_the_share_has_room() {
    assert_eq!(evicted([(Stalled, 10), (Stalled, 30), (Stalled, 20)], 15), [false, true, true]);
}

#[test]
fn no_user_is_evicted_for_the_memory_of_anonymous_clients() {
    assert_eq!(evicted([(Stalled, 30), (Anonymous, 20), (Anonymous, 20)], 50), [false, true, true]);
}

#[test]
fn a_client_without_bytes_in_the_output_share_is_not_evicted_for_it() {
    assert_eq!(evicted([(Stalled, 0), (Stalled, 1), (Stalled, 0)], 0), [false, true, false]);
}

#[test]
fn between_rounds_only_the_largest_client_is_evicted_and_only_if_it_has_stalled() {
    for kind in [Reading, Stalled] {
        assert_eq!(evicted_between_rounds([(Stalled, 10), (kind, 30)]), [false, kind == Stalled]);
    }
}

#[test]
fn a_client_with_popped_items_is_evicted_last() {
    let clients = [(Stalled, 10), (StalledWorker, 30), (Stalled, 20)];
    assert_eq!(evicted(clients, 35), [true, false, true]);
    assert_eq!(evicted(clients, 25), [true; 3]);
}

#[test]
fn a_stalled_worker_stays_while_others_have_most_of_the_share() {
    for worker_bytes in 1..100 {
        let clients = [(Reading, 20), (Reading, 30), (StalledWorker, worker_bytes)];
        let has_most = worker_bytes >= 50;
        assert_eq!(evicted(clients, 1), [false, !has_most, has_most], "{worker_bytes}");
        assert_eq!(evicted_between_rounds(clients), [false, false, has_most], "{worker_bytes}");
        let clients = [(Unwatched, 50), (StalledWorker, worker_bytes)];
        assert_eq!(evicted(clients, 1), [false, has_most], "{worker_bytes}");
        assert_eq!(evicted_between_rounds(clients), [false, has_most], "{worker_bytes}");
    }
}

#[test]
fn clients_may_become_workers_during_an_eviction() {
    for stride in 1..20 {
        let clients = std::array::from_fn(|number| (Changing, 1 + number * stride % 101));
        assert_eq!(evicted(clients, 0), [true; 100]);
    }
}
