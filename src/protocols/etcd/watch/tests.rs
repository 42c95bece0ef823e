//! Tests of a stream on a real store, without threads.

use super::stream::{FRAGMENT_BYTES, Next, Viewer, WatchStream};
use super::{READING_MS_MAX, Signals, Unsent};
use crate::protocols::etcd::messages::*;
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::fixture::{rounds, seed};
use crate::runtime::wake::Wake;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::{setting_key, user_key};
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::store::Store;
use crate::watch::fixture::{MEMORY, NOW, Node};
use crate::watch::node::WatchLimits;
use prost::Message;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

struct TestViewer {
    store: Arc<Store>,
    /// A revision that the node has passed on from the leader.
    heard: Cell<u64>,
    is_denied: Cell<bool>,
}

impl Viewer for Rc<TestViewer> {
    fn revision(&self) -> u64 {
        self.store.applied().max(self.heard.get())
    }

    fn header(&self, revision: u64) -> ResponseHeader {
        ResponseHeader { revision: revision.cast_signed(), ..ResponseHeader::default() }
    }

    fn check(&self, _: &KeyRange) -> Result<(), Status> {
        if self.is_denied.get() { Err(Status::PERMISSION_DENIED) } else { Ok(()) }
    }
}

/// Polls like the transport: only after a request or a wake-up, and at the time that the stream has named.
struct Client {
    stream: WatchStream<Rc<TestViewer>>,
    viewer: Rc<TestViewer>,
    signals: Arc<Signals>,
    wake: Arc<Wake>,
    now: u64,
    poll_at: Option<u64>,
}

impl Client {
    fn new(node: &Node, requires_leader: bool) -> Client {
        let viewer = Rc::new(TestViewer {
            store: Arc::clone(&node.storage.store),
            heard: Cell::new(0),
            is_denied: Cell::new(false),
        });
        let wake = Arc::new(Wake::new().expect("a descriptor"));
        let signalled = Arc::clone(&wake);
        let signals = Arc::new(Signals {
            wake: Arc::new(move || signalled.signal()),
            queued_at: 0.into(),
            is_evicted: false.into(),
        });
        let stream = WatchStream::new(Arc::clone(&node.watches), signals.clone(), Rc::clone(&viewer), requires_leader);
        Client { stream, viewer, signals, wake, now: NOW, poll_at: None }
    }

    fn send(&mut self, request: RequestUnion) -> &mut Client {
        self.stream.receive(&WatchRequest { request_union: Some(request) }.encode_to_vec(), self.now);
        self.poll_at = Some(self.now);
        self
    }

    fn create(&mut self, request: WatchCreateRequest) -> &mut Client {
        self.send(RequestUnion::CreateRequest(request))
    }

    fn cancel(&mut self, watch_id: i64) -> &mut Client {
        self.send(RequestUnion::CancelRequest(WatchCancelRequest { watch_id }))
    }

    fn request_progress(&mut self) -> &mut Client {
        self.send(RequestUnion::ProgressRequest(WatchProgressRequest {}))
    }

    /// Lets time pass on a node that stays up to date.
    fn after(&mut self, node: &Node, ms: u64) -> &mut Client {
        self.now += ms;
        node.watches.note_age(self.now, Some(0));
        self
    }

    fn next(&mut self) -> Option<WatchResponse> {
        while self.wake.is_signalled() || self.poll_at.is_some_and(|at| at <= self.now) {
            self.wake.clear();
            self.poll_at = Some(self.now);
            match self.stream.next(self.now) {
                Next::Send(bytes, _) => return Some(WatchResponse::decode(bytes.as_slice()).expect("a reply")),
                Next::Wait(until) => self.poll_at = until,
                Next::End(status) => panic!("{status:?}"),
            }
        }
        None
    }

    /// The replies that are due, each as `ID@REVISION` followed by what it says.
    fn replies(&mut self) -> Vec<String> {
        std::iter::from_fn(|| self.next()).map(|reply| describe(&reply)).collect()
    }
}

fn revision_of(reply: &WatchResponse) -> i64 {
    reply.header.as_ref().expect("a header").revision
}

fn describe(reply: &WatchResponse) -> String {
    let pair = |kv: &KeyValue| {
        format!("{}={}@{}", kv.key.escape_ascii(), kv.value[..kv.value.len().min(4)].escape_ascii(), kv.mod_revision)
    };
    let mut words = vec![format!("{}@{}", reply.watch_id, revision_of(reply))];
    let flags = [(reply.created, "created"), (reply.canceled, "canceled"), (reply.fragment, "fragment")];
    words.extend(flags.iter().filter(|(is_set, _)| *is_set).map(|(_, name)| (*name).to_owned()));
    if reply.compact_revision != 0 {
        words.push(format!("compacted to {}", reply.compact_revision));
    }
    if !reply.cancel_reason.is_empty() {
        words.push(reply.cancel_reason.clone());
    }
    for event in &reply.events {
        words.extend(event.kv.iter().map(|kv| format!("{}{}", if event.r#type == 0 { "+" } else { "-" }, pair(kv))));
        words.extend(event.prev_kv.iter().map(|kv| format!("was {}", pair(kv))));
    }
    words.join(" ")
}

fn range(key: &str, range_end: &str, start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { key: key.into(), range_end: range_end.into(), start_revision, ..WatchCreateRequest::default() }
}

/// A node at revision 2 with the keys `a` and `b`, and a client.
fn start() -> (Node, Client) {
    let mut node = Node::new();
    node.set(b"a", b"1");
    node.set(b"b", b"2");
    let client = Client::new(&node, false);
    (node, client)
}

const NOTHING: [&str; 0] = [];

#[test]
fn events_begin_at_the_start_revision_or_after_the_created_reply() {
    let (mut node, mut client) = start();
    client.create(range("a", "c", 0)).create(range("b", "\0", 2)).create(range("a", "", 4));
    assert_eq!(client.replies(), ["0@2 created", "1@2 created", "2@2 created", "1@2 +b=2@2"]);
    node.set(b"a", b"3");
    assert_eq!(client.replies(), ["0@3 +a=3@3"]);
    node.apply(&[Operation::Delete { key: b"a" }, Operation::Set { key: b"c", value: b"4" }]);
    node.notify();
    let mut replies = client.replies();
    replies.sort();
    assert_eq!(replies, ["0@4 -a=@4", "1@4 +c=4@4", "2@4 -a=@4"]);
}

#[test]
fn a_lagging_node_sends_no_event_for_a_write_that_it_has_acknowledged() {
    let (mut node, mut client) = start();
    client.viewer.heard.set(3);
    assert_eq!(client.create(range("a", "", 0)).request_progress().replies(), ["0@3 created"]);
    node.set(b"a", b"3");
    node.set(b"a", b"4");
    assert_eq!(client.after(&node, 50).replies(), ["-1@3", "0@4 +a=4@4"]);
}

#[test]
fn filters_and_previous_values() {
    let (mut node, mut client) = start();
    node.set(b"a", b"3");
    node.apply(&[Operation::Delete { key: b"a" }]);
    for (filters, expected) in [
        (vec![7], "0@4 +a=1@1 +a=3@3 was a=1@1 -a=@4 was a=3@3"),
        (vec![0], "1@4 -a=@4 was a=3@3"),
        (vec![1], "2@4 +a=1@1 +a=3@3 was a=1@1"),
    ] {
        assert_eq!(
            client.create(WatchCreateRequest { filters, prev_kv: true, ..range("a", "", 1) }).replies()[1..],
            [expected]
        );
    }
    assert_eq!(
        client.create(WatchCreateRequest { filters: vec![1, 0], ..range("a", "", 1) }).replies(),
        ["3@4 created"]
    );
}

#[test]
fn ids_refusals_and_cancellation() {
    let (mut node, mut client) = start();
    let named = |watch_id| WatchCreateRequest { watch_id, ..range("a", "", 0) };
    client.create(named(1)).create(named(0)).create(named(0)).create(named(-7));
    assert_eq!(client.replies(), ["1@2 created", "0@2 created", "2@2 created", "-7@2 created"]);
    for (request, reason) in [
        (named(1), "mvcc: duplicate watch ID"),
        (named(-1), "the watch id -1"),
        (range("b", "b", 0), "mvcc: watcher range is empty"),
        (range("a", "", -1), "etcdserver: mvcc: required revision has been compacted"),
        (WatchCreateRequest { key: user_key(b"root").to_vec(), ..named(0) }, "keys that start with"),
    ] {
        assert!(matches!(
            &client.create(request).replies()[..],
            [only] if only.starts_with(&format!("-1@2 created canceled {reason}"))
        ));
    }
    assert_eq!(
        client.cancel(0).cancel(0).cancel(1).cancel(2).cancel(9).replies(),
        ["0@2 canceled", "1@2 canceled", "2@2 canceled"]
    );
    node.set(b"a", b"3");
    assert_eq!(client.replies(), ["-7@3 +a=3@3"]);
    client.stream.receive(&[0xff], NOW);
    assert!(matches!(client.stream.next(NOW), Next::End(Status { code: Code::Internal, .. })));
    drop(client);
    assert_eq!((node.watches.count(), node.watches.connections()), (0, 0));
}

#[test]
fn only_memory_limits_the_watches_of_a_stream() {
    let node = Node::with_memory(WatchLimits::default(), 16 << 20);
    let mut client = Client::new(&node, false);
    for _ in 0..11_000 {
        let reply = client.create(range("a", "", 0)).next().expect("a reply");
        assert!(!reply.canceled);
    }
    assert!((0..11_000).any(|_| client.create(range("a", "", 0)).replies()[0].contains("no memory left")));
}

#[test]
fn quiet_watches_that_ask_get_progress_unless_they_start_in_the_future() {
    let (mut node, mut client) = start();
    let notified = |key, start| WatchCreateRequest { progress_notify: true, ..range(key, "", start) };
    client
        .create(notified("a", 0))
        .create(notified("b", 0))
        .create(notified("c", 5))
        .create(range("d", "", 0))
        .replies();
    node.set(b"b", b"3");
    assert_eq!(client.after(&node, 4_999).replies(), ["1@3 +b=3@3"]);
    assert_eq!(client.after(&node, 1).replies(), ["0@3"]);
    node.set(b"x", b"");
    assert_eq!(client.after(&node, 5_000).replies(), ["0@4", "1@4", "2@4"]);
}

#[test]
fn a_progress_request_follows_earlier_events_and_holds_back_later_ones() {
    let (mut node, mut client) = start();
    assert_eq!(client.request_progress().replies(), NOTHING);
    client.create(range("a", "", 0)).create(range("b", "", 0)).replies();
    node.apply(&[Operation::Set { key: b"a", value: b"3" }]);
    assert_eq!(client.request_progress().create(range("c", "", 0)).replies(), NOTHING, "the notifier is behind");
    node.set(b"b", b"4");
    assert_eq!(client.after(&node, 1).replies(), ["0@3 +a=3@3", "-1@3", "2@4 created", "1@4 +b=4@4"]);
}

#[test]
fn a_progress_request_waits_for_a_start_revision_in_the_future() {
    let (mut node, mut client) = start();
    client.create(range("a", "", 0)).create(range("b", "", 5)).request_progress().replies();
    node.set(b"a", b"3");
    assert_eq!(client.after(&node, 50).replies(), ["0@3 +a=3@3"]);
    node.set(b"x", b"");
    assert_eq!(client.after(&node, 50).replies(), ["-1@4"]);
    assert_eq!(client.create(range("b", "", i64::MAX)).request_progress().replies(), ["2@4 created"]);
    assert_eq!(client.after(&node, 5_000).replies(), NOTHING);
    assert_eq!(client.poll_at, None, "the request has lapsed");
    assert_eq!(client.request_progress().cancel(2).replies(), ["2@4 canceled", "-1@4"]);
}

#[test]
fn a_compacted_watch_is_canceled_unless_its_only_key_is_unchanged() {
    for is_by_client in [false, true] {
        let (mut node, mut client) = start();
        node.set(b"b", b"3");
        node.set(b"b", b"4");
        if is_by_client {
            node.set(&setting_key("etcd-compact-revision"), b"4");
        } else {
            node.set(b"x", b"");
            node.storage.store.history().compact(3);
        }
        assert_eq!(client.create(range("a", "b", 3)).replies(), ["0@5 created", "0@0 canceled compacted to 4"]);
        assert_eq!(client.create(range("a", "", 1)).replies(), ["1@5 created", "1@0 canceled compacted to 4"]);
        assert_eq!(client.create(range("absent", "", 3)).replies(), ["2@5 created", "2@0 canceled compacted to 4"]);
        assert_eq!(client.create(range("b", "", 4)).replies(), ["3@5 created", "3@5 +b=4@4"]);
        assert_eq!(client.create(range("a", "", 2)).replies(), ["4@5 created"]);
        node.set(b"a", b"6");
        assert_eq!(client.replies(), ["4@6 +a=6@6"]);
    }
}

#[test]
fn the_history_overtakes_a_slow_watch_but_not_a_quiet_one() {
    let (mut node, mut client) = start();
    client.create(range("a", "b", 0)).create(range("b", "c", 0)).replies();
    node.set(b"a", b"3");
    node.storage.store.history().compact(3);
    node.set(b"b", b"4");
    assert_eq!(client.replies(), ["0@0 canceled compacted to 4", "1@4 +b=4@4"]);
}

#[test]
fn a_revision_is_split_only_on_request_and_then_nothing_comes_between() {
    let mut node = Node::with_memory(WatchLimits::default(), 8 << 20);
    let mut client = Client::new(&node, false);
    let value = vec![b'v'; FRAGMENT_BYTES / 3];
    for key in [b"a", b"b", b"c"] {
        node.set(key, &value);
    }
    node.apply(&[b"a", b"b", b"c"].map(|key| Operation::Delete { key }));
    let request = |fragment| WatchCreateRequest { fragment, prev_kv: true, ..range("a", "z", 4) };
    assert_eq!(
        client.create(request(false)).replies()[1..],
        ["0@4 -a=@4 was a=vvvv@1 -b=@4 was b=vvvv@2 -c=@4 was c=vvvv@3"]
    );
    client.create(request(true)).next();
    assert_eq!(
        client.next().as_ref().map(describe).as_deref(),
        Some("1@4 fragment -a=@4 was a=vvvv@1 -b=@4 was b=vvvv@2")
    );
    assert_eq!(client.cancel(0).replies(), ["1@4 -c=@4 was c=vvvv@3", "0@4 canceled"]);
}

#[test]
fn a_revision_that_can_never_fit_cancels_the_watch_after_the_earlier_events() {
    let mut node = Node::with_memory(WatchLimits::default(), 10_000);
    let mut client = Client::new(&node, false);
    node.set(b"a", b"1");
    node.apply(&[b"a", b"b"].map(|key| Operation::Set { key, value: &[0; 5_000] }));
    node.set(b"a", b"3");
    assert_eq!(
        client.create(range("a", "z", 1)).replies(),
        ["0@3 created", "0@1 +a=1@1", "0@0 canceled compacted to 3"]
    );
}

#[test]
fn events_wait_for_memory_and_the_client_that_holds_it_is_evicted() {
    let (mut node, mut client) = start();
    let slow = Client::new(&node, false);
    let mut memory = node.memory.reservation();
    client.create(range("a", "", 0)).replies();
    memory.resize(MEMORY);
    slow.signals.queued_at.store(NOW, SeqCst);
    let unsent = Unsent { signals: Arc::clone(&slow.signals), _memory: memory };
    node.set(b"a", b"3");
    assert_eq!(client.request_progress().replies(), NOTHING);
    node.watches.supervise(NOW + READING_MS_MAX);
    assert!(!slow.signals.is_evicted.load(SeqCst));
    node.watches.supervise(NOW + READING_MS_MAX + 1_000);
    assert!(
        slow.signals.is_evicted.load(SeqCst) && slow.wake.is_signalled() && !client.signals.is_evicted.load(SeqCst)
    );
    drop(unsent);
    assert_eq!(slow.signals.queued_at.load(SeqCst), 0);
    assert_eq!(client.after(&node, 50).replies(), ["0@3 +a=3@3", "-1@3"]);
}

#[test]
fn a_denial_waits_until_the_node_is_up_to_date_and_a_revocation_cancels() {
    const DENIED: &str = "canceled rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    let (mut node, mut client) = start();
    client.viewer.is_denied.set(true);
    assert_eq!(client.create(range("a", "", 0)).replies(), [format!("-1@2 created {DENIED}")]);
    client.now += 1;
    assert_eq!(client.create(range("a", "", 0)).replies(), NOTHING);
    assert!(!client.stream.wants_request());
    client.viewer.is_denied.set(false);
    assert_eq!(client.after(&node, 50).create(range("b", "", 0)).replies(), ["0@2 created", "1@2 created"]);
    client.viewer.is_denied.set(true);
    node.set(b"a", b"secret");
    assert_eq!(client.replies(), [format!("0@0 {DENIED}")]);
    node.set(&user_key(b"someone"), b"");
    node.watches.supervise(client.now);
    assert_eq!(client.replies(), [format!("1@0 {DENIED}")]);
}

#[test]
fn a_new_stream_waits_briefly_for_the_node_to_be_up_to_date() {
    for catches_up in [true, false] {
        let node = Node::new();
        let mut client = Client::new(&node, true);
        client.now = NOW + 10_000;
        client.create(range("a", "", 0));
        assert!(matches!(client.stream.next(client.now), Next::Wait(Some(at)) if at < client.now + 1_000));
        if catches_up {
            node.watches.note_age(client.now, Some(0));
            assert_eq!(client.replies(), ["0@0 created"]);
        } else {
            assert!(matches!(client.stream.next(client.now + 1_000), Next::End(status) if status == Status::NO_LEADER));
        }
    }
}

#[test]
fn a_node_that_is_not_up_to_date_ends_the_stream() {
    for (requires_leader, expected) in [(true, Status::NO_LEADER), (false, Status::TIMED_OUT)] {
        let node = Node::new();
        let mut client = Client::new(&node, requires_leader);
        client.create(range("a", "", 0)).replies();
        assert!(matches!(client.stream.next(NOW + 5_000), Next::Wait(None)));
        node.watches.supervise(NOW + 5_001);
        assert!(client.wake.is_signalled());
        assert!(matches!(client.stream.next(NOW + 5_001), Next::End(status) if status == expected));
    }
}

/// Writes, the notifier, requests and the client's reads interleave at random. A client may resume from any reply.
#[test]
fn every_reply_is_a_bookmark() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    for _ in 0..rounds(20, 500) {
        let mut node = Node::with(WatchLimits { message_bytes: 600, notify_changes: 2, ..WatchLimits::default() });
        let mut client = Client::new(&node, false);
        let mut writes = Vec::<(i64, u8)>::new();
        // The keys and the position of each watch.
        let mut positions = BTreeMap::new();
        let mut requested = std::collections::VecDeque::new();
        let mut answers = 0;
        for step in 0..400 {
            let applied = node.storage.store.applied().cast_signed();
            let choice = if step < 300 { random.random_range(0..12) } else { [3, 6][step % 2] };
            match choice {
                0..3 => {
                    let keys: Vec<[u8; 1]> =
                        (1..6).filter(|_| random.random_bool(0.3)).chain([9]).map(|key| [key]).collect();
                    node.apply(&keys.iter().map(|key| Operation::Set { key, value: b"" }).collect::<Vec<_>>());
                    writes.extend(keys.iter().map(|[key]| (applied + 1, *key)));
                }
                3 => {
                    node.watches.notify();
                }
                4 if positions.len() + requested.len() < 5 => {
                    let first = random.random_range(1..5);
                    let start_revision = random.random_range(0..applied + 4);
                    client.create(WatchCreateRequest {
                        key: vec![first],
                        range_end: vec![first + 2],
                        ..range("", "", start_revision)
                    });
                    requested.push_back((first..first + 2, start_revision));
                }
                5 => {
                    client.request_progress();
                }
                _ => {
                    for reply in std::iter::from_fn(|| client.after(&node, 5).next()).take(if step < 300 {
                        1
                    } else {
                        usize::MAX
                    }) {
                        let revision = revision_of(&reply);
                        if reply.created {
                            let (keys, start) = requested.pop_front().expect("a request");
                            positions.insert(reply.watch_id, (keys, if start == 0 { revision } else { start - 1 }));
                            continue;
                        }
                        if reply.watch_id == -1 {
                            answers += 1;
                        }
                        let sent: Vec<_> = reply
                            .events
                            .iter()
                            .flat_map(|event| &event.kv)
                            .map(|kv| (kv.mod_revision, kv.key[0]))
                            .collect();
                        for (_, (keys, position)) in
                            positions.iter_mut().filter(|(id, _)| [-1, **id].contains(&reply.watch_id))
                        {
                            assert!((*position..=applied).contains(&revision));
                            let due = writes
                                .iter()
                                .filter(|(at, key)| (*position + 1..=revision).contains(at) && keys.contains(key));
                            assert_eq!(sent, due.copied().collect::<Vec<_>>());
                            *position = revision;
                        }
                    }
                }
            }
            if step == 299 {
                node.notify();
            }
        }
        let is_complete = |(keys, position): &(std::ops::Range<u8>, i64)| {
            !writes.iter().any(|(at, key)| at > position && keys.contains(key))
        };
        assert!(answers > 0 && requested.is_empty() && positions.values().all(is_complete));
    }
}

#[test]
fn both_bounds_of_a_range_count_against_the_memory_for_watches() {
    let (node, mut client) = start();
    let wide = range(&"a".repeat(MEMORY / 5), &"z".repeat(MEMORY / 5), 0);
    assert_eq!(client.create(wide.clone()).replies(), ["0@2 created"]);
    assert!(matches!(
        &client.create(wide).replies()[..],
        [only] if only.starts_with("-1@2 created canceled this node has no memory")
    ));
    drop(client);
    assert!(!node.memory.is_above(usize::MAX));
}

/// Each descriptor that is counted takes a connection slot away.
#[test]
fn a_stream_does_not_count_as_a_file_descriptor() {
    let (node, _client) = start();
    let redis_client = node.watches.connect(Arc::new(Wake::new().expect("a descriptor")));
    assert_eq!((node.watches.connections(), node.watches.descriptors()), (2, 1));
    node.watches.disconnect(redis_client);
    assert_eq!(node.watches.descriptors(), 0);
}

#[test]
fn a_half_closed_stream_ends_after_its_last_watch() {
    let (mut node, mut client) = start();
    client.create(range("a", "", 0)).stream.end_requests();
    assert_eq!(client.replies(), ["0@2 created"]);
    node.set(b"a", b"3");
    assert_eq!(client.replies(), ["0@3 +a=3@3"]);

    let mut client = Client::new(&node, false);
    client.create(range("a", "", 0)).cancel(0).stream.end_requests();
    assert!(client.next().is_some_and(|reply| reply.created));
    assert!(client.next().is_some_and(|reply| reply.canceled));
    assert!(matches!(client.stream.next(NOW), Next::End(status) if status == super::stream::CANCELED));
}
