//! Messages from a real log to the subscribers of one node.

use super::keyspace::EVENTS_SETTING;
use super::*;
use crate::raft::NodeId;
use crate::service::budgets::memory::{ClientMemory, Share};
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::reply_queue::fixture::{Collected, queue_in};
use crate::service::replies::values::Values;
use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::reserved::setting_key;
use crate::storage::fixture;
use crate::storage::recovery::OpenedStorage;
use apexkv_client::protocol::Status;
use std::sync::Arc;

const LEADER: Leader = Leader { node: Some(NodeId(1)), term: 1, known_sequence: 0 };
const PAYLOADS: ReplyFormat = ReplyFormat::new(
    |out, _, reply| {
        if let Reply::Push(parts) = reply
            && let Some(Reply::Bytes(payload)) = parts.last()
        {
            out.bytes.extend_from_slice(payload);
        }
        Status::Ok
    },
    0,
);

struct TestNode {
    storage: OpenedStorage,
    values: Values,
    channels: Arc<Channels>,
    last_id: u64,
    memory: ClientMemory,
}

struct TestSubscriber {
    replies: Arc<ReplyQueue>,
    received: Arc<Collected>,
    _subscriptions: Subscriptions,
}

impl TestSubscriber {
    fn is_closed(&self) -> bool {
        self.replies.with(|slots| slots.is_closed())
    }
}

impl TestNode {
    fn new() -> TestNode {
        let mut storage = fixture::open_with(2 << 20);
        storage.applier.collect_messages();
        let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|error| panic!("{error}")));
        TestNode { storage, values, channels: Arc::default(), last_id: 0, memory: ClientMemory::new(1 << 30) }
    }

    fn apply(&mut self, ops: &[Op<'_>]) {
        let mut bytes = Vec::new();
        assert!(record::encode_ops_if_valid(&mut bytes, ops, record::RecordLimits::LARGEST));
        fixture::apply(&mut self.storage, &bytes);
    }

    fn configure(&mut self, name: &str, value: &str) {
        self.apply(&[Operation::Set { key: &setting_key(name), value: value.as_bytes() }.into()]);
        self.channels.refresh(&self.values);
    }

    fn deliver(&mut self) {
        let entries = self.storage.applier.take_messages();
        self.channels.deliver_logged(
            &entries,
            self.storage.applier.applied(),
            &mut EventPublisher::default(),
            &self.values,
        );
    }

    fn subscribe(&mut self, name: &str) -> TestSubscriber {
        self.last_id += 1;
        let (replies, received) = queue_in(self.last_id, &self.memory);
        let subscriber = Subscriber { replies: Arc::clone(&replies), caller: Some(Arc::default()) };
        let memory = Share::new(usize::MAX, Arc::default()).reservation();
        let mut subscriptions = Subscriptions::new(Arc::clone(&self.channels), subscriber, memory);
        let kind = if name.contains('*') { SubscriptionKind::Pattern } else { SubscriptionKind::Channel };
        let start = StreamPosition { path: MessagePath::by_setting(&self.values), index: self.values.store.applied() };
        subscriptions.add(kind, &[name.as_bytes().into()], PAYLOADS, start).expect("it is within the limits");
        assert!(subscriptions.confirm(1, LEADER));
        TestSubscriber { replies, received, _subscriptions: subscriptions }
    }
}

fn news(payload: &str) -> Op<'_> {
    Op::Message { channel: b"news", payload: payload.as_bytes() }
}

#[test]
fn logged_messages_arrive_if_their_entry_takes_effect_after_the_subscription() {
    let mut node = TestNode::new();
    let early = node.subscribe("*");
    node.apply(&[news("a")]);
    let late = node.subscribe("news");
    node.apply(&[Operation::Present { key: b"k" }.into(), news("refused")]);
    node.apply(&[Operation::Set { key: b"k", value: b"v" }.into(), news("b"), news("c")]);
    node.apply(&[Op::Message { channel: b"", payload: b"d" }]);
    node.deliver();
    assert_eq!(early.received.text(), "abcd");
    assert_eq!(late.received.text(), "bc");
    assert_eq!(node.values.store.keys(), 1);
}

#[test]
fn messages_do_not_count_as_operations_and_pass_on_a_full_disk() {
    let mut bytes = Vec::new();
    assert!(record::encode_ops_if_valid(
        &mut bytes,
        &[Operation::Remove { key: b"k" }.into(), news("a"), news("b")],
        record::RecordLimits { operations: 1, ..record::RecordLimits::LARGEST }
    ));
    assert!(!record::may_add_values(&bytes));
}

#[test]
fn a_new_leader_closes_only_the_subscribers_that_rely_on_the_feed() {
    let cases = [("yes", "", [false; 5]), ("yes", "KA", [false, false, true, true, true]), ("no", "", [true; 5])];
    for (replication, events, expected) in cases {
        let mut node = TestNode::new();
        node.configure(REPLICATION_SETTING, replication);
        let subscribers = ["__key", "n*", "*", "__key*:k", "__keyevent@0__:del"].map(|name| node.subscribe(name));
        node.configure(EVENTS_SETTING, events);
        node.channels.follow(Some(Leader { term: 2, ..LEADER }));
        assert_eq!(subscribers.map(|subscriber| subscriber.is_closed()), expected, "{replication}, {events}");
    }
}

#[test]
fn a_message_from_beyond_a_switch_closes_its_subscriber() {
    let mut node = TestNode::new();
    let overtaken = node.subscribe("other");
    let switched_twice = node.subscribe("news");
    node.channels.receive(LEADER, ChannelMessage { channel: b"other", payload: b"a" });
    node.configure(REPLICATION_SETTING, "no");
    let of_feed = node.subscribe("news");
    node.configure(REPLICATION_SETTING, "yes");
    let current = node.subscribe("news");
    node.apply(&[news("b")]);
    node.deliver();
    for subscriber in [overtaken, switched_twice, of_feed] {
        assert!(subscriber.is_closed());
        assert_eq!(subscriber.received.text(), "");
    }
    assert_eq!(current.received.text(), "b");
}

#[test]
fn subscribers_that_resume_together_share_a_missed_message() {
    let mut node = TestNode::new();
    let subscribers = [(); 10].map(|()| node.subscribe("news"));
    for subscriber in &subscribers {
        subscriber.received.accept_only(0);
    }
    let payload = &vec![0; 100_000];
    let before = node.memory.message.left();
    node.channels.replay(ChannelMessage { channel: b"news", payload }, |_| true);
    assert_eq!((before - node.memory.message.left()) / payload.len(), 1);
}
