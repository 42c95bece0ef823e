//! Sends messages to the subscribers on this node. The messages for one subscriber share a system call.

use crate::runtime::grants::audit;
use crate::service::pubsub::feed::Subscriber;
use crate::service::pubsub::keyspace::{may_match_events, may_receive};
use crate::service::pubsub::names::TopicName;
use crate::service::pubsub::path::StreamPosition;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::reply::Reply;
use crate::service::replies::unsent_messages::SharedMessage;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How much memory is collected for one subscriber, and for all.
const SUBSCRIBER_BYTES_MAX: usize = 64 << 10;
const COLLECTED_BYTES_MAX: usize = 4 << 20;

/// A published message.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChannelMessage<'a> {
    pub(crate) channel: &'a [u8],
    pub(crate) payload: &'a [u8],
}

/// How a message has reached this node.
#[derive(Clone, Copy)]
pub(super) enum Carrier {
    Feed,
    Log(StreamPosition),
}

/// One subscription of a connection of this node.
#[derive(Clone)]
pub(super) struct LocalSubscription {
    pub(super) subscriber: Arc<Subscriber>,
    pub(super) format: ReplyFormat,
    pub(super) start: StreamPosition,
}

/// Queues a message that subscribers have missed, before their held messages. They share one copy for each format.
pub(super) fn replay<'a>(
    subscriptions: impl Iterator<Item = &'a LocalSubscription>,
    pattern: Option<&[u8]>,
    message: ChannelMessage<'_>,
) {
    let mut encoded = BTreeMap::new();
    for LocalSubscription { subscriber, format, .. } in subscriptions {
        let Subscriber { replies, caller: Some(client) } = &**subscriber else { continue };
        if may_receive(&client.access(), TopicName::parse(message.channel), message.payload) {
            let shared = encoded.entry(format.tag).or_insert_with(|| {
                // As in a live delivery, one thread encodes a message, and then charges it to the message share.
                audit::extend(3 * (message.channel.len() + message.payload.len()));
                replies.new_message(format.to_bytes(&push_of(pattern, message)))
            });
            replies.push_shared_urgently(Arc::clone(shared));
        }
    }
}

impl LocalSubscription {
    fn is_newer_than(&self, carrier: Carrier) -> bool {
        matches!(carrier, Carrier::Log(position) if position.index <= self.start.index)
    }

    /// False if the path has changed, so that earlier messages may be missing.
    fn expects(&self, carrier: Carrier, channel: TopicName<'_>) -> bool {
        let path = self.start.path;
        match carrier {
            Carrier::Feed => !path.is_logged || (!channel.is_shard && may_match_events(channel.name, false)),
            Carrier::Log(position) => path.is_logged && position.path <= path,
        }
    }
}

/// The messages for one subscriber.
struct CollectedMessages {
    subscriber: Arc<Subscriber>,
    messages: Vec<Arc<SharedMessage>>,
    bytes: usize,
}

/// Messages on their way to the subscribers. Dropping it sends the rest.
#[derive(Default)]
pub(super) struct Delivery {
    /// By connection id.
    collected: BTreeMap<u64, CollectedMessages>,
    bytes: usize,
    closed: BTreeSet<u64>,
}

impl Delivery {
    /// Adds a message for those subscribers of a channel or pattern that still have permission to receive it.
    pub(super) fn add(
        &mut self,
        subscriptions: &BTreeMap<u64, Box<LocalSubscription>>,
        pattern: Option<&[u8]>,
        ChannelMessage { channel, payload }: ChannelMessage<'_>,
        carrier: Carrier,
    ) {
        let topic = TopicName::parse(channel);
        let message = push_of(pattern, ChannelMessage { channel, payload });
        // The message may be large: it is encoded once for each protocol version.
        let mut encoded = BTreeMap::new();
        for (id, subscription) in subscriptions {
            let LocalSubscription { subscriber, format, .. } = &**subscription;
            let is_allowed =
                || subscriber.caller.as_ref().is_none_or(|caller| may_receive(&caller.access(), topic, payload));
            if self.closed.contains(id) || subscription.is_newer_than(carrier) || !is_allowed() {
                continue;
            }
            if !subscription.expects(carrier, topic) {
                subscriber.close();
                continue;
            }
            let encode = || subscriber.replies.new_message(format.to_bytes(&message));
            let shared = Arc::clone(encoded.entry(format.tag).or_insert_with(encode));
            match carrier {
                // Its messages come one by one.
                Carrier::Feed => self.send(subscriber, [shared]),
                Carrier::Log(_) => self.collect(subscriber, shared),
            }
        }
    }

    fn collect(&mut self, subscriber: &Arc<Subscriber>, message: Arc<SharedMessage>) {
        let empty = || CollectedMessages { subscriber: Arc::clone(subscriber), messages: Vec::new(), bytes: 0 };
        let collected = self.collected.entry(subscriber.replies.id()).or_insert_with(empty);
        self.bytes += message.memory();
        collected.bytes += message.memory();
        collected.messages.push(message);
        if collected.bytes >= SUBSCRIBER_BYTES_MAX || self.bytes >= COLLECTED_BYTES_MAX {
            self.flush();
        }
    }

    pub(super) fn flush(&mut self) {
        for collected in std::mem::take(&mut self.collected).into_values() {
            self.send(&collected.subscriber, collected.messages);
        }
        self.bytes = 0;
    }

    fn send(&mut self, subscriber: &Subscriber, messages: impl IntoIterator<Item = Arc<SharedMessage>>) {
        let is_open = subscriber.replies.push_messages(messages);
        if !is_open {
            self.closed.insert(subscriber.replies.id());
        }
    }
}

impl Drop for Delivery {
    fn drop(&mut self) {
        self.flush();
    }
}

fn push_of<'a>(pattern: Option<&'a [u8]>, ChannelMessage { channel, payload }: ChannelMessage<'a>) -> Reply<'a> {
    let TopicName { is_shard, name, .. } = TopicName::parse(channel);
    let parts: &[&[u8]] = match (pattern, is_shard) {
        (Some(pattern), _) => &[b"pmessage", TopicName::parse(pattern).name, name, payload],
        (None, true) => &[b"smessage", name, payload],
        (None, false) => &[b"message", name, payload],
    };
    Reply::Push(parts.iter().map(|part| Reply::Bytes((*part).into())).collect())
}
