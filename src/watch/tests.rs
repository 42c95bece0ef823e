//! Tests of watches on a real store, without threads.

use crate::runtime::fixture::{rounds, seed};
use crate::service::budgets::memory::Reservation;
use crate::service::fault::FaultKind;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::user_key;
use crate::storage::files::value_type::ValueType;
use crate::storage::index::history_range::KeyRange;
use crate::storage::recovery::OpenedStorage;
use crate::watch::fixture::{CLUSTER, MEMORY, NOW, Node};
use crate::watch::message::{Body, Failure, Value, WatchItem, WatchMessage, WatchRequest};
use crate::watch::node::WatchLimits;
use crate::watch::registry::Watcher;
use crate::watch::scan::{HistoryScan, UNRESERVED_EVENTS_MAX};
use crate::watch::stream::WatchStream;
use crate::watch::wait_queues::QueueKind;
use crate::watch::waiters::{Ticket, Waiter};
use parking_lot::Mutex;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

#[derive(Default)]
struct Client {
    is_woken: AtomicBool,
    /// Since when it has not read a message, and the memory of that.
    unsent: Mutex<Option<(u64, Reservation)>>,
}

impl Watcher for Client {
    fn wake(&self) {
        self.is_woken.store(true, SeqCst);
    }

    fn blocked_since(&self) -> Option<u64> {
        self.unsent.lock().as_ref().map(|(since, _)| *since)
    }

    fn evict(&self) {
        *self.unsent.lock() = None;
    }
}

impl Node {
    fn connect(&self) -> (WatchStream, Arc<Client>) {
        let client = Arc::new(Client::default());
        (WatchStream::new(Arc::clone(&self.watches), client.clone()), client)
    }

    /// Opens watch 1 after the last entry, and takes its first message.
    fn watch(&mut self, request: WatchRequest) -> (WatchStream, Arc<Client>) {
        let seen = self.set(b"unwatched", b"");
        let (mut stream, client) = self.connect();
        stream.open(1, WatchRequest { seen, ..request }, NOW).expect("within the limits");
        assert_eq!(drain(&mut stream, NOW), [(seen, Body::Events(Vec::new()))]);
        (stream, client)
    }
}

fn prefix(prefix: &[u8]) -> WatchRequest {
    WatchRequest::new(KeyRange::Prefix(prefix.into()))
}

fn put(key: &[u8], revision: u64, value: &[u8]) -> WatchItem {
    WatchItem { key: key.into(), revision, created: revision, value: Some(value.to_vec()), previous: None }
}

fn state(items: Vec<WatchItem>) -> Body {
    Body::State { is_first: true, is_last: true, items }
}

fn drain(stream: &mut WatchStream, now: u64) -> Vec<(u64, Body)> {
    std::iter::from_fn(|| stream.next(now, &|_| true)).map(|message| (message.revision, message.body)).collect()
}

/// Asserts that the only watch of `stream` ends with an error that contains `text`, and returns its kind.
fn failure(stream: &mut WatchStream, now: u64, text: &str) -> FaultKind {
    match &drain(stream, now)[..] {
        [(_, Body::Failed(Failure::Fault(fault)))] if fault.text.contains(text) && stream.is_empty() => fault.kind,
        other => panic!("no failure with '{text}': {other:?}"),
    }
}

/// The version and the value of each key.
type State = BTreeMap<Box<[u8]>, (u64, Vec<u8>)>;

/// What a client knows about one watch.
struct Mirror {
    range: KeyRange,
    revision: u64,
    pages: Vec<WatchItem>,
}

impl Mirror {
    /// Checks a message against the states at all revisions. Returns whether the watch goes on.
    fn check(&mut self, WatchMessage { revision, body, .. }: WatchMessage, states: &[State]) -> bool {
        let in_range = |revision: u64| states[revision as usize].iter().filter(|(key, _)| self.range.contains(key));
        assert!(revision >= self.revision);
        match body {
            Body::Events(items) => {
                let mut expected = Vec::new();
                for revision in self.revision + 1..=revision {
                    for key in
                        in_range(revision - 1).chain(in_range(revision)).map(|(key, _)| key).collect::<BTreeSet<_>>()
                    {
                        let [before, after] =
                            [revision - 1, revision].map(|revision| states[revision as usize].get(key).cloned());
                        if before != after {
                            let previous = before.map(|(version, bytes)| Value { version, bytes });
                            expected.push(WatchItem {
                                key: key.clone(),
                                revision,
                                created: revision,
                                value: after.map(|(_, value)| value),
                                previous,
                            });
                        }
                    }
                }
                assert_eq!(items, expected, "{:?} from {} to {revision}", self.range, self.revision);
                self.revision = revision;
            }
            Body::State { is_first, is_last, items } => {
                if is_first {
                    self.pages.clear();
                }
                self.pages.extend(items);
                if is_last {
                    let expected: Vec<WatchItem> =
                        in_range(revision).map(|(key, (version, value))| put(key, *version, value)).collect();
                    assert_eq!(self.pages, expected, "{:?} at {revision}", self.range);
                    self.revision = revision;
                }
            }
            Body::Failed(Failure::Fault(fault)) if fault.text.contains("changed faster") => return false,
            other => panic!("{other:?}"),
        }
        true
    }
}

/// A connection, with what its client knows about each watch.
struct MirroredStream {
    stream: WatchStream,
    client: Arc<Client>,
    mirrors: BTreeMap<u64, Mirror>,
}

impl MirroredStream {
    fn new(node: &Node) -> MirroredStream {
        let (stream, client) = node.connect();
        MirroredStream { stream, client, mirrors: BTreeMap::new() }
    }

    /// Checks the next message, if the client was woken. Returns whether there was one.
    fn run(&mut self, states: &[State], now: u64) -> bool {
        let was_woken = self.client.is_woken.swap(false, SeqCst);
        if !was_woken {
            return false;
        }
        let Some(message) = self.stream.next(now, &|_| true) else { return false };
        let id = message.id;
        let goes_on = self.mirrors.get_mut(&id).expect("an open watch").check(message, states);
        if !goes_on {
            self.mirrors.remove(&id);
        }
        self.client.wake();
        true
    }
}

/// Writes, the notifier and the watchers take turns at random. A watcher runs only if it was woken, so a lost wake-up
/// shows at the end.
#[test]
fn every_watch_gets_each_change_once_or_the_state() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let key = |random: &mut ChaCha8Rng| {
        let padding = if random.random_bool(0.2) { 130 } else { 0 };
        format!("{}{:padding$}/{}", random.random_range(0..3), "", random.random_range(0..5)).into_bytes()
    };
    for round in 0..rounds(20, 1_000) {
        let mut node =
            Node::with(WatchLimits { message_bytes: 200, page_keys: 3, notify_changes: 4, ..WatchLimits::default() });
        node.storage.store.history().set_limit([1 << 20, 6_000, 1_500, 0][round as usize % 4]);
        let mut states = vec![State::new()];
        let mut clients: Vec<_> = (0..3).map(|_| MirroredStream::new(&node)).collect();
        for id in 0..600 {
            let chosen = &mut clients[random.random_range(0..3)];
            match random.random_range(0..40) {
                0 => {
                    let key = key(&mut random);
                    let range = match [0, 1, key.len() - 1, key.len()][random.random_range(0..4)] {
                        length if length == key.len() => KeyRange::Key(key.into()),
                        length => KeyRange::Prefix(key[..length].into()),
                    };
                    let seen = (states.len() as u64 - 1).saturating_sub(random.random_range(0..20));
                    let request = WatchRequest { seen, with_previous: true, ..WatchRequest::new(range.clone()) };
                    chosen.stream.open(id, request, NOW).expect("within the limits");
                    chosen.client.wake();
                    chosen.mirrors.insert(id, Mirror { range, revision: seen, pages: Vec::new() });
                }
                1 if id % 2 == 0 => {
                    if let Some((id, _)) = chosen.mirrors.pop_first() {
                        assert!(chosen.stream.cancel(id).is_some());
                    }
                }
                1..10 => {
                    let keys: BTreeSet<_> = (0..random.random_range(1..4)).map(|_| key(&mut random)).collect();
                    let value = random.next_u64().to_le_bytes();
                    let mut next = states[states.len() - 1].clone();
                    let mut operations = Vec::new();
                    for key in &keys {
                        if random.random_bool(0.3) {
                            next.remove(&key[..]);
                            operations.push(Operation::Remove { key });
                        } else {
                            next.insert(key[..].into(), (states.len() as u64, value.to_vec()));
                            operations.push(Operation::Set { key, value: &value });
                        }
                    }
                    node.apply(&operations);
                    states.push(next);
                }
                10..15 => {
                    if node.watches.has_unread() {
                        node.watches.notify();
                    }
                }
                _ => {
                    chosen.run(&states, NOW);
                }
            }
        }
        node.notify();
        for mirrored in &mut clients {
            while mirrored.run(&states, NOW) {}
            for Mirror { range, revision, .. } in mirrored.mirrors.values() {
                let in_range = |state: &State| {
                    state.clone().into_iter().filter(|(key, _)| range.contains(key)).collect::<Vec<_>>()
                };
                assert_eq!(
                    in_range(&states[*revision as usize]),
                    in_range(&states[states.len() - 1]),
                    "{range:?} rests at {revision}"
                );
            }
            mirrored.client.wake();
            while mirrored.run(&states, NOW + 5_000) {}
            assert!(
                mirrored.mirrors.values().all(|mirror| mirror.revision == states.len() as u64 - 1),
                "each watch reports its progress"
            );
        }
        drop(clients);
        assert!(node.watches.count() == 0 && node.watches.connections() == 0 && !node.memory.is_above(usize::MAX));
    }
}

#[test]
fn a_quiet_watch_is_neither_woken_nor_compacted() {
    let mut node = Node::new();
    node.storage.store.history().set_limit(0);
    let (mut stream, client) = node.watch(prefix(b"quiet/"));
    for _ in 0..10 {
        node.set(b"busy", b"");
    }
    assert!(!client.is_woken.load(SeqCst) && stream.deadline() == NOW + 5_000);
    let revision = node.set(b"quiet/a", b"1");
    assert!(client.is_woken.load(SeqCst));
    assert_eq!(drain(&mut stream, NOW), [(revision, Body::Events(vec![put(b"quiet/a", revision, b"1")]))]);
    assert_eq!((node.watches.metrics.events.get(), node.watches.metrics.resyncs.get()), (1, 0));
}

#[test]
fn a_change_that_is_compacted_before_the_notifier_reads_it_causes_a_resynchronization() {
    let mut node = Node::new();
    node.storage.store.history().set_limit(0);
    let (mut stream, client) = node.watch(prefix(b"a"));
    let lost = node.apply(&[Operation::Set { key: b"a", value: b"1" }]);
    let last = node.set(b"other", b"");
    assert!(client.is_woken.load(SeqCst));
    assert_eq!(drain(&mut stream, NOW), [(last, state(vec![put(b"a", lost, b"1")]))]);
    assert_eq!(node.watches.metrics.resyncs.get(), 1);
}

#[test]
fn three_states_that_are_compacted_midway_end_the_watch() {
    let mut node = Node::with(WatchLimits { page_keys: 1, ..WatchLimits::default() });
    node.storage.store.history().set_limit(0);
    let (mut stream, _) = node.connect();
    stream.open(1, prefix(b""), NOW).expect("within the limits");
    for attempt in 0..4 {
        node.set(b"a", b"");
        node.set(b"b", b"");
        if attempt < 3 {
            let body = stream.next(NOW, &|_| true).map(|message| message.body);
            assert!(matches!(body, Some(Body::State { is_first: true, is_last: false, .. })), "{body:?}");
        }
    }
    assert_matches!(failure(&mut stream, NOW, "--history-bytes"), FaultKind::Busy(_));
}

#[test]
fn the_flags_and_the_cluster_decide_how_a_watch_starts() {
    let mut node = Node::new();
    let seen = node.set(b"a", b"1");
    let last = node.set(b"ab", b"2");
    let first_messages = |request| {
        let (mut stream, _) = node.connect();
        stream.open(1, request, NOW).expect("within the limits");
        drain(&mut stream, NOW)
            .into_iter()
            .map(|(revision, body)| (revision == last).then_some(body))
            .collect::<Option<Vec<_>>>()
    };
    let request = || WatchRequest { seen, ..prefix(b"a") };
    let all = || state(vec![put(b"a", seen, b"1"), put(b"ab", last, b"2")]);
    assert_eq!(
        first_messages(WatchRequest { cluster: CLUSTER, ..request() }),
        Some(vec![Body::Events(vec![put(b"ab", last, b"2")])])
    );
    assert_eq!(
        first_messages(WatchRequest { keys_only: true, ..request() }),
        Some(vec![Body::Events(vec![put(b"ab", last, b"")])])
    );
    assert_eq!(first_messages(WatchRequest { cluster: CLUSTER + 1, seen: u64::MAX, ..request() }), Some(vec![all()]));
    assert_eq!(first_messages(WatchRequest { with_state: true, ..request() }), Some(vec![all()]));
    assert_eq!(first_messages(WatchRequest { state_only: true, ..request() }), Some(vec![all(), Body::Ended]));
    assert_eq!(
        first_messages(WatchRequest::new(KeyRange::Key((*b"a").into()))),
        Some(vec![state(vec![put(b"a", seen, b"1")])])
    );
}

#[test]
fn a_watch_waits_for_the_node_to_catch_up_but_not_forever() {
    let mut node = Node::new();
    let (mut stream, _) = node.connect();
    stream.open(1, WatchRequest { seen: 1, ..prefix(b"") }, NOW).expect("within the limits");
    assert_eq!((drain(&mut stream, NOW), stream.deadline()), (Vec::new(), NOW + 1));
    node.set(b"a", b"1");
    node.set(b"a", b"2");
    assert_eq!(drain(&mut stream, NOW + 1), [(2, Body::Events(vec![put(b"a", 2, b"2")]))]);
    stream.cancel(1);
    stream.open(2, WatchRequest { seen: u64::MAX, ..prefix(b"") }, NOW).expect("within the limits");
    assert_eq!(drain(&mut stream, NOW + 4_999), []);
    assert_matches!(failure(&mut stream, NOW + 5_000, "has not caught up"), FaultKind::Busy(_));
}

#[test]
fn a_node_with_old_or_partial_data_ends_its_watches() {
    for (now, age) in [(NOW + 5_001, Some(5_001)), (NOW + 5_001, Some(u64::MAX)), (NOW + 2, None)] {
        let mut node = Node::new();
        let (mut stream, client) = node.watch(prefix(b"a"));
        node.watches.note_age(NOW + 1, Some(u64::MAX));
        node.watches.supervise(NOW + 1);
        assert!(
            drain(&mut stream, NOW + 1).is_empty() && !client.is_woken.load(SeqCst),
            "the state was up to date a moment ago"
        );
        node.watches.note_age(now, age);
        node.watches.supervise(now);
        assert!(client.is_woken.load(SeqCst));
        assert_matches!(failure(&mut stream, now, "another node"), FaultKind::Busy(_));
    }
}

#[test]
fn a_revocation_ends_busy_and_idle_watches_and_a_denial_waits_for_fresh_data() {
    let mut node = Node::new();
    let (mut busy, _) = node.watch(prefix(b"a"));
    let (mut idle, client) = node.watch(prefix(b"b"));
    let denied = |stream: &mut WatchStream, now| stream.next(now, &|_| false).map(|message| message.body);
    node.set(b"a", b"secret");
    assert_eq!(denied(&mut busy, NOW), Some(Body::Failed(Failure::Denied)));
    node.set(&user_key(b"user"), b"");
    node.watches.supervise(NOW);
    assert!(client.is_woken.load(SeqCst));
    assert_eq!(denied(&mut idle, NOW), Some(Body::Failed(Failure::Denied)));

    idle.open(2, prefix(b"a"), NOW + 10).expect("within the limits");
    assert_eq!(denied(&mut idle, NOW + 10), None, "the permission may have been granted in the last 10 ms");
    node.watches.note_age(NOW + 60, Some(50));
    assert_eq!(denied(&mut idle, NOW + 60), Some(Body::Failed(Failure::Denied)));
    assert_eq!(node.watches.count(), 0);
}

#[test]
fn an_unreadable_value_ends_the_watch() {
    let mut node = Node::new();
    let (mut stream, _) = node.watch(prefix(b"a"));
    let value = b"the value to corrupt";
    let revision = node.set(b"a", value);
    let OpenedStorage { log, workers, .. } = &mut node.storage;
    while let Some((job, _)) = log.next_job(revision) {
        log.completed(&workers.writer.run(job).expect("the disk works"));
    }
    let file =
        node.disk.list().expect("the disk works").into_iter().find(|name| name.ends_with(".log")).expect("a segment");
    let offset =
        node.disk.durable(&file).expect("the disk works").windows(value.len()).position(|bytes| bytes == value);
    node.disk.rot(&file, offset.expect("the value is written") as u64, 1).expect("the disk works");
    assert_eq!(failure(&mut stream, NOW, "cannot read the value"), FaultKind::Failed);
}

#[test]
fn the_number_and_the_memory_of_watches_are_limited() {
    let node = Node::with(WatchLimits { per_connection: 2, ..WatchLimits::default() });
    let (mut one, _) = node.connect();
    let (mut other, _) = node.connect();
    let refusal = |stream: &mut WatchStream, id, key: &[u8]| {
        stream.open(id, prefix(key), NOW).map_or_else(|fault| fault.text, |()| "".into())
    };
    assert!(refusal(&mut one, 1, &[0; MEMORY / 4]).contains("no memory left"));
    assert_eq!([refusal(&mut one, 1, b"a"), refusal(&mut one, 2, b"a"), refusal(&mut other, 1, b"a")], ["", "", ""]);
    assert!(refusal(&mut one, 3, b"a").contains("a connection may have 2 watches"));
    assert!(refusal(&mut one, 2, b"a").contains("the same id"));
    assert_eq!((refusal(&mut other, 2, b"a"), node.watches.count()), ("".into(), 3));
}

#[test]
fn exhausted_memory_evicts_the_client_that_is_blocked_longest_and_loses_no_event() {
    let mut node = Node::new();
    let (mut stream, _) = node.watch(prefix(b"a"));
    let blocked = [NOW + 1, NOW].map(|since| {
        let (stream, client) = node.connect();
        let mut unsent = node.memory.reservation();
        unsent.resize(MEMORY / 2);
        *client.unsent.lock() = Some((since, unsent));
        (stream, client)
    });
    let are_blocked = || blocked.each_ref().map(|(_, client)| client.blocked_since().is_some());
    let revision = node.set(b"a", b"1");
    node.watches.supervise(NOW + 100);
    assert_eq!((drain(&mut stream, NOW + 100), are_blocked()), (Vec::new(), [true, true]), "they may be about to read");
    node.watches.supervise(NOW + 1_000);
    assert_eq!(are_blocked(), [true, false]);
    assert_eq!(drain(&mut stream, NOW + 1_000), [(revision, Body::Events(vec![put(b"a", revision, b"1")]))]);
}

#[test]
fn a_large_revision_is_not_collected_while_memory_is_exhausted() {
    let mut node = Node::new();
    let request = prefix(b"a");
    let keys: Vec<_> = (0..UNRESERVED_EVENTS_MAX + 100).map(|number| format!("a{number}")).collect();
    let sets: Vec<_> = keys.iter().map(|key| Operation::Set { key: key.as_bytes(), value: b"" }).collect();
    let revision = node.apply(&sets);
    let scan = HistoryScan {
        range: &request.range,
        with_puts: true,
        with_deletes: true,
        with_previous: false,
        changes_max: None,
        bytes_max: usize::MAX,
    };
    let run = || scan.run(&node.watches, revision, revision, |_| MEMORY / 100).expect("it is in the history");
    let first = run();
    assert!(first.memory.is_some() && first.events.len() == keys.len());
    let second = run();
    assert!(second.memory.is_none() && second.events.len() == UNRESERVED_EVENTS_MAX);
    drop(first);
    let other_scan = node.watches.large_scan.lock();
    assert!(run().memory.is_none());
    drop(other_scan);
    assert_eq!(run().events.len(), keys.len());
}

const LIST: QueueKind = QueueKind::Pop(ValueType::List);

fn group(name: &str) -> QueueKind {
    QueueKind::Group(name.as_bytes().into())
}

fn new_waiters(node: &Node, count: usize) -> Vec<Waiter> {
    (0..count).map(|_| Waiter::new(Arc::clone(&node.watches), Arc::new(Client::default()))).collect()
}

/// Joins the queues of the keys with these letters.
fn join<'a>(waiter: &'a Waiter, letters: &str, kind: &QueueKind) -> Option<Ticket<'a>> {
    waiter.enqueue(letters.bytes().map(|letter| [letter].into()), kind, 1).ok()
}

/// Returns the positions of the tickets that have become due since the last call.
fn due(tickets: &[Option<Ticket<'_>>]) -> Vec<usize> {
    (0..tickets.len()).filter(|at| tickets[*at].as_ref().is_some_and(Ticket::take_due)).collect()
}

#[test]
fn a_change_makes_the_first_waiter_of_each_type_and_group_due_and_all_readers() {
    use QueueKind::{Pop, Read};
    let mut node = Node::new();
    let kinds = [LIST, LIST, LIST, Pop(ValueType::SortedSet), Read, Read, group("g"), group("g"), group("h")];
    let waiters = new_waiters(&node, kinds.len());
    let mut tickets: Vec<_> = waiters.iter().zip(&kinds).map(|(waiter, kind)| join(waiter, "aba", kind)).collect();
    assert_eq!(due(&tickets), [0, 3, 4, 5, 6, 8], "they must look for changes from before they came");
    node.set(b"other", b"");
    assert!(due(&tickets).is_empty());
    for key in [b"a", b"b", b"a"] {
        node.set(key, b"");
        assert_eq!(due(&tickets), [0, 3, 4, 5, 6, 8]);
    }
    tickets[1] = None;
    tickets[4] = None;
    assert!(due(&tickets).is_empty());
    tickets[0] = None;
    tickets[6] = None;
    assert_eq!(due(&tickets), [2, 7]);
    drop(tickets);
    assert_eq!(node.watches.count(), 0);
}

/// Lets a waiter submit an attempt while its keys have so many items, and returns the waiters that become due.
fn share(tickets: &[Option<Ticket<'_>>], at: usize, items: &[u64]) -> Vec<usize> {
    tickets[at].as_ref().expect("the waiter has not left").pass_turn(|key_index| items[key_index]);
    due(tickets)
}

#[test]
fn in_a_burst_each_submitted_attempt_wakes_only_the_next_waiter() {
    let node = Node::new();
    let waiters = new_waiters(&node, 16);
    let mut tickets: Vec<_> = waiters.iter().map(|waiter| join(waiter, "aab", &LIST)).collect();
    assert_eq!(due(&tickets), [0]);
    for at in 0..11 {
        assert_eq!(share(&tickets, at, &[12, 12, 0]), [at + 1]);
    }
    assert!(share(&tickets, 11, &[12, 12, 0]).is_empty());

    // Waiter 1 gets nothing, and keeps its position.
    tickets[1].as_ref().expect("the waiter has not left").keep_waiting();
    assert_eq!(share(&tickets, 11, &[0, 0, 100]), [1]);
    tickets[0] = None;
    assert_eq!(due(&tickets), [1]);
}

#[test]
fn the_consumers_of_a_group_are_woken_by_their_counts() {
    let node = Node::new();
    let waiters = new_waiters(&node, 4);
    let keys = || [Box::from(&b"s"[..])].into_iter();
    let counts = [2, 3, u64::MAX, 1];
    let tickets: Vec<_> =
        waiters.iter().zip(counts).map(|(waiter, count)| waiter.enqueue(keys(), &group("g"), count).ok()).collect();
    assert_eq!(due(&tickets), [0]);
    assert!(share(&tickets, 0, &[2]).is_empty());
    assert_eq!(share(&tickets, 0, &[5]), [1]);
    assert!(share(&tickets, 1, &[5]).is_empty());
    assert_eq!(share(&tickets, 1, &[100]), [2]);
    assert!(share(&tickets, 2, &[100]).is_empty());
}

#[test]
fn a_waiter_that_times_out_wakes_the_next_only_if_it_may_leave_an_item() {
    let mut node = Node::new();
    let waiters = new_waiters(&node, 4);
    let mut tickets: Vec<_> = waiters.iter().map(|waiter| join(waiter, "ab", &LIST)).collect();
    assert_eq!(due(&tickets), [0]);
    tickets[0].take().expect("the waiter has joined").leave(true);
    assert!(due(&tickets).is_empty());
    node.set(b"b", b"");
    tickets[1].take().expect("the waiter has joined").leave(true);
    assert_eq!(due(&tickets), [2]);
    tickets[2].take().expect("the waiter has joined").leave(false);
    assert_eq!(due(&tickets), [3]);
}

#[test]
fn a_waiter_that_exceeds_the_limit_of_watches_leaves_nothing_behind() {
    let node = Node::with_memory(WatchLimits::default(), 5 * super::node::WATCH_BYTES);
    let waiter = Waiter::new(Arc::clone(&node.watches), Arc::new(Client::default()));
    let refused = waiter.enqueue([b"a", b"b", b"c"].into_iter().map(|key| Box::from(&key[..])), &LIST, 1).err();
    assert!(refused.is_some_and(|fault| fault.text.contains("no memory left")));
    assert_eq!((node.watches.count(), node.watches.connections()), (0, 1));
}

#[test]
fn the_next_waiter_passes_one_that_is_stuck_in_its_attempt() {
    let node = Node::new();
    let waiters = new_waiters(&node, 3);
    let tickets: Vec<_> = waiters.iter().map(|waiter| join(waiter, "a", &LIST)).collect();
    assert_eq!(due(&tickets), [0]);
    let began = std::time::Instant::now();
    let due_after = |ms| {
        for ticket in tickets.iter().flatten() {
            ticket.pass_stuck_waiters(began + std::time::Duration::from_millis(ms));
        }
        due(&tickets)
    };
    let first = tickets[0].as_ref().expect("the waiter has joined");
    assert_eq!(first.attempt(began, || [due_after(999), due_after(1_000)]), [vec![], vec![1]]);
    assert!(due_after(1_000).is_empty());
}
