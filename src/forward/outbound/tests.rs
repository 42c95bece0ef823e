//! How the frames of a voter affect the subscribers of this node, which has not applied any user change.

use crate::dispatch::node::NodeContext;
use crate::forward::frames::{FrameKind, SUBSCRIPTIONS_LANE};
use crate::forward::link::{Frame, FrameHandler};
use crate::forward::outbound::{Outbound, OutboundReader};
use crate::forward::outcomes::Outcomes;
use crate::raft::NodeId;
use crate::service::pubsub::{self, Subscriber, Subscriptions};
use crate::service::replies::reply_queue::fixture::{FORMAT, queue};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

const TERM: u64 = 5;

fn link() -> Outbound {
    let node = NodeContext::without_log(Arc::default(), 1 << 30);
    Outbound::new(NodeId(1), 0, node, Arc::default(), Arc::new(Mutex::new(Outcomes::new(1))))
}

fn receive(link: &Outbound, kind: FrameKind, parts: &[&[u8]]) {
    let frame = Frame { kind, lane: SUBSCRIPTIONS_LANE, payload: Some(parts.concat().into()), reserved: None };
    OutboundReader { link, marker: None }.frame(frame).expect("a valid frame");
}

fn acknowledge(link: &Outbound, sequence: u64, serving: u64, users: u64) {
    receive(link, FrameKind::Synced, &[&sequence.to_le_bytes(), &serving.to_le_bytes(), &users.to_le_bytes(), &[0]]);
}

#[test]
fn a_node_that_lacks_the_last_change_of_a_user_closes_its_subscribers_instead_of_delivering() {
    for (users, is_delivered) in [(0_u64, true), (7, false)] {
        let link = link();
        let (replies, sink) = queue(1);
        let subscriber = Subscriber { replies: Arc::clone(&replies), caller: Some(Arc::default()) };
        let channels = Arc::clone(&link.node.shared.channels);
        let memory = link.node.outlet.memory.session.reservation();
        let mut subscriptions = Subscriptions::new(channels, subscriber, memory);
        subscriptions
            .add(pubsub::SubscriptionKind::Channel, &[b"news"[..].into()], FORMAT, Default::default())
            .expect("within the limits");
        assert!(subscriptions.confirm(1, link.as_leader(TERM)));
        receive(
            &link,
            FrameKind::Message,
            &[&TERM.to_le_bytes(), &users.to_le_bytes(), &4_u32.to_le_bytes(), b"news", b"hello"],
        );
        let is_open = replies.with(|slots| !slots.is_closed());
        assert_eq!(
            (sink.text().contains("Push"), is_open),
            (is_delivered, is_delivered),
            "a user changed at index {users}"
        );
    }
}

#[test]
fn a_subscription_is_authorized_only_with_the_users_of_the_leader() {
    for (sequence, users, is_synced) in [(2, 0, true), (1, 0, false), (2, 7, false)] {
        let link = link();
        acknowledge(&link, sequence, TERM, users);
        assert_eq!(
            link.wait_until_synced(2, Duration::ZERO),
            is_synced,
            "sequence {sequence}, a user changed at index {users}"
        );
    }
}

#[test]
fn a_successor_knew_only_what_it_acknowledged_before_it_served() {
    let link = link();
    acknowledge(&link, 1, 0, 0);
    assert_eq!(link.as_leader(TERM).known_sequence, 1);
    acknowledge(&link, 2, TERM, 0);
    acknowledge(&link, 3, TERM, 0);
    assert_eq!([TERM - 1, TERM, TERM + 1].map(|term| link.as_leader(term).known_sequence), [0, 1, 3]);
}
