//! The subscribers of each channel, on this node and on others.

use crate::raft::NodeId;
use crate::service::pubsub::delivery::{Carrier, ChannelMessage, Delivery, LocalSubscription, replay};
use crate::service::pubsub::events::EventPublisher;
use crate::service::pubsub::feed::{Feed, Leader, Subscriber};
use crate::service::pubsub::keyspace::{are_events_enabled, may_subscribe};
use crate::service::pubsub::names::TopicName;
use crate::service::pubsub::path::{MessagePath, StreamPosition};
use crate::service::pubsub::patterns::{PatternTail, visit_candidates};
use crate::service::reads::glob::Glob;
use crate::service::replies::format::ReplyFormat;
use crate::service::replies::values::Values;
use crate::service::users::access::Access;
use crate::storage::index::messages::MessageEntry;
use parking_lot::Mutex;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::thread::Thread;
use std::time::Duration;

/// The memory of a name in a reply, besides its bytes.
const LISTED_NAME_OVERHEAD: usize = 100;
const DELIVERY_POLL: Duration = Duration::from_micros(200);

/// Whether a subscription names a channel or a pattern.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicKind {
    Channel,
    Pattern,
}

/// A node with subscribers, as seen by the leader.
pub(crate) trait RemoteNode: Send + Sync {
    /// Sends the node a message that this node published as leader of `term`. Never blocks.
    fn send(&self, term: u64, message: ChannelMessage<'_>);
}

/// The current leader or a possible successor, as seen by a node with subscribers. No method blocks.
pub(crate) trait Voter: Send + Sync {
    /// Tells the voter that this node now has `count` subscribers for `name`.
    fn announce(&self, kind: TopicKind, name: &[u8], count: usize);
    /// Asks the voter to acknowledge all announcements so far with this sequence number.
    fn sync(&self, sequence: u64);
}

#[derive(Clone, Default)]
struct Topic {
    pattern: Option<Arc<PatternTail>>,
    /// The subscribers on this node, by connection id. Boxed, because a tree with one value has space for eleven.
    local: BTreeMap<u64, Box<LocalSubscription>>,
    /// The subscriber counts of other nodes, by link id.
    remote: BTreeMap<u64, (Arc<dyn RemoteNode>, usize)>,
}

impl Topic {
    fn count(&self) -> usize {
        self.local.len() + self.remote.values().map(|(_, count)| count).sum::<usize>()
    }
}

/// A topic that matches a message, with its pattern if it has one.
type Match = (Option<Box<[u8]>>, Arc<Topic>);

type Topics = BTreeMap<Box<[u8]>, Arc<Topic>>;

#[derive(Default)]
struct Tables {
    /// Indexed by [`TopicKind`]. Copy-on-write, so that pattern matching and delivery happen outside the lock.
    topics: [Arc<Topics>; 2],
    voters: BTreeMap<u64, Arc<dyn Voter>>,
    sequence: u64,
}

impl Tables {
    fn change(&mut self, kind: TopicKind, name: &[u8], change: impl FnOnce(&mut Topic)) -> usize {
        let topics = Arc::make_mut(&mut self.topics[kind as usize]);
        let new = || {
            let pattern = (kind == TopicKind::Pattern).then(|| Arc::new(PatternTail::of(name)));
            Arc::new(Topic { pattern, ..Topic::default() })
        };
        let topic = Arc::make_mut(topics.entry(name.into()).or_insert_with(new));
        change(topic);
        let local = topic.local.len();
        if topic.count() == 0 {
            topics.remove(name);
        }
        local
    }

    fn change_local(&mut self, kind: TopicKind, name: &[u8], change: impl FnOnce(&mut Topic)) {
        let count = self.change(kind, name, change);
        for voter in self.voters.values() {
            voter.announce(kind, name, count);
        }
    }
}

/// The last entry whose messages are queued.
#[derive(Default)]
pub(super) struct Delivered {
    index: u64,
    /// The term in which this node has published the keyspace events up to that entry too, or 0.
    events_term: u64,
}

/// All subscriptions that a node knows.
#[derive(Default)]
pub struct Channels {
    tables: Mutex<Tables>,
    pub(super) feed: Feed,
    /// The number of subscriptions on this node.
    local_count: AtomicUsize,
    /// Held while messages of the log are matched and not yet queued.
    pub(super) delivering: Mutex<Delivered>,
    messenger: Mutex<Option<Thread>>,
    /// The last applied entry, and the last one that was passed on for delivery.
    applied: AtomicU64,
    last_to_deliver: AtomicU64,
}

impl Channels {
    /// Returns the topics that match `channel`, patterns last.
    fn matching(&self, channel: &[u8]) -> Vec<Match> {
        let (named, patterns) = {
            let [channels, patterns] = &self.tables.lock().topics;
            (channels.get(channel).cloned(), Arc::clone(patterns))
        };
        let mut matches = Vec::new();
        if let Some(topic) = named {
            matches.push((None, topic));
        }
        let TopicName { space, is_shard, .. } = TopicName::parse(channel);
        if is_shard {
            return matches;
        }
        visit_candidates(&patterns, channel, |name, topic, rest| {
            if TopicName::parse(name).space == space && topic.pattern.as_ref().is_some_and(|tail| tail.matches(rest)) {
                matches.push((Some(name.into()), Arc::clone(topic)));
            }
        });
        matches
    }

    /// Returns how many subscribers in the cluster would receive a message on `channel`.
    pub(crate) fn receivers(&self, channel: &[u8]) -> usize {
        self.matching(channel).iter().map(|(_, topic)| topic.count()).sum()
    }

    /// Sends a message through the feed to the subscribers on all nodes, and returns their number. This node must be
    /// the leader of `term`.
    pub(crate) fn publish(&self, term: u64, message: ChannelMessage<'_>) -> usize {
        let topics = self.matching(message.channel);
        let nodes: BTreeMap<_, _> = topics.iter().flat_map(|(_, topic)| &topic.remote).collect();
        for (node, _) in nodes.values() {
            node.send(term, message);
        }
        if self.feed.follow(Leader::this_node(term)) {
            deliver(&mut Delivery::default(), &topics, message, Carrier::Feed);
        }
        topics.iter().map(|(_, topic)| topic.count()).sum()
    }

    /// Delivers a message from another node to the local subscribers.
    pub(crate) fn receive(&self, leader: Leader, message: ChannelMessage<'_>) {
        if self.feed.follow(leader) {
            deliver(&mut Delivery::default(), &self.matching(message.channel), message, Carrier::Feed);
        }
    }

    /// Delivers the applied entries up to `last`, of which only `entries` have messages or lists of events. A corrupt
    /// entry is reported, and closes the local subscribers.
    pub(crate) fn deliver_logged(
        &self,
        entries: &[MessageEntry],
        last: u64,
        events: &mut EventPublisher,
        values: &Values,
    ) {
        let mut delivered = self.delivering.lock();
        let path = LazyCell::new(|| MessagePath::by_setting(values));
        let feed = |term, message: ChannelMessage<'_>| {
            self.publish(term, message);
        };
        let mut delivery = Delivery::default();
        for entry in entries {
            if events.has_work() {
                delivery.flush();
                events.publish(entry.index, Some(entry).filter(|entry| entry.has_events), &feed, values);
            }
            if !entry.has_messages {
                continue;
            }
            let carrier = Carrier::Log(StreamPosition { path: *path, index: entry.index });
            let read = entry.read(|channel, payload| {
                deliver(&mut delivery, &self.matching(channel), ChannelMessage { channel, payload }, carrier);
            });
            if let Err(error) = read {
                self.close_if(|start| start.index < entry.index);
                (values.on_damage)(&error);
            }
        }
        delivery.flush();
        events.publish(last, None, &feed, values);
        *delivered = Delivered { index: last, events_term: events.term_at(last) };
    }

    /// Closes all local subscribers instead of delivering the entries up to `last`.
    pub(crate) fn skip_logged(&self, last: u64) {
        let mut delivered = self.delivering.lock();
        self.close_if(|_| true);
        *delivered = Delivered { index: last, events_term: 0 };
    }

    /// For a port without a messenger, so that no UNSUBSCRIBE waits for one.
    #[cfg(any(test, fuzzing))]
    pub(crate) fn count_all_as_delivered(&self, term: u64) {
        *self.delivering.lock() = Delivered { index: u64::MAX, events_term: term };
    }

    /// For the Raft thread: of the newly `applied` entries, only those up to `last_to_deliver` need a delivery.
    pub(crate) fn note_applied(&self, applied: u64, last_to_deliver: Option<&MessageEntry>) {
        if let Some(entry) = last_to_deliver {
            self.last_to_deliver.store(entry.index, SeqCst);
        }
        self.applied.store(applied, SeqCst);
    }

    /// Calls `act` while no delivery runs. Returns the index through which all messages of the log are queued, and
    /// after which none is. With the term of this leader, the same holds for keyspace events, or the result is 0.
    pub(crate) fn between_deliveries(&self, events_term: Option<u64>, act: impl FnOnce()) -> u64 {
        let delivered = self.delivering.lock();
        act();
        if let Some(term) = events_term {
            return if term == delivered.events_term { delivered.index } else { 0 };
        }
        let applied = self.applied.load(SeqCst);
        if delivered.index < self.last_to_deliver.load(SeqCst) { delivered.index } else { applied.max(delivered.index) }
    }

    /// Names the thread that calls [`Channels::deliver_logged`].
    pub(crate) fn set_messenger(&self, thread: Thread) {
        *self.messenger.lock() = Some(thread);
    }

    /// For a thread that waits for a delivery. Entries without messages do not wake the messenger.
    pub(crate) fn give_messenger_a_turn(&self) {
        if let Some(thread) = &*self.messenger.lock() {
            thread.unpark();
        }
        std::thread::sleep(DELIVERY_POLL);
    }

    /// Delivers an earlier message of the log to each local subscriber whose connection `has_missed` it.
    pub(crate) fn replay(&self, message: ChannelMessage<'_>, has_missed: impl Fn(u64) -> bool) {
        for (pattern, topic) in self.matching(message.channel) {
            let behind = topic.local.iter().filter(|(id, _)| has_missed(**id));
            replay(behind.map(|(_, subscription)| &**subscription), pattern.as_deref(), message);
        }
    }

    /// Closes the local subscribers that have a subscription with such a start.
    pub(crate) fn close_if(&self, must_close: impl Fn(StreamPosition) -> bool) {
        let tables = self.tables.lock().topics.clone();
        let topics = tables.iter().flat_map(|topics| topics.values());
        for subscription in topics.flat_map(|topic| topic.local.values()) {
            if must_close(subscription.start) {
                subscription.subscriber.close();
            }
        }
    }

    /// Tells the feed what it depends on. Called periodically while there are subscriptions, and before each new one.
    pub(crate) fn refresh(&self, values: &Values) {
        self.feed.configure(are_events_enabled(values), values.time.election_delay());
    }

    /// Whether this node has any subscription, confirmed or not. Takes no lock.
    pub(crate) fn has_subscriptions(&self) -> bool {
        self.local_count.load(SeqCst) > 0
    }

    /// Closes the subscribers that may have missed a message in a leader change. Called periodically while there are
    /// subscribers.
    pub(crate) fn follow(&self, leader: Option<Leader>) {
        match leader {
            Some(leader) => {
                self.feed.follow(leader);
            }
            None => self.feed.follow_nobody(),
        }
    }

    /// Records that `leader` has drained and delivered its last message.
    pub(crate) fn end_term(&self, leader: Leader) {
        self.feed.end(leader);
    }

    /// Whether this node has a confirmed subscriber that relies on the feed.
    pub(crate) fn has_subscribers(&self) -> bool {
        self.feed.has_subscribers()
    }

    /// Reports that messages from `node` may have been lost. If it is the current leader, the subscribers that
    /// rely on the feed are closed.
    pub(crate) fn interrupt(&self, node: NodeId) {
        self.feed.interrupt(node);
    }

    /// Returns the channels, or the shard channels, that have subscribers, match `pattern`, and to which a client with
    /// `access` may subscribe. `charge` gets the bytes that each adds to the list, and may stop the listing.
    pub(crate) fn names<E>(
        &self,
        pattern: &[u8],
        of_shard: bool,
        access: &Access,
        mut charge: impl FnMut(usize) -> Result<(), E>,
    ) -> Result<Vec<Box<[u8]>>, E> {
        let channels = Arc::clone(&self.tables.lock().topics[TopicKind::Channel as usize]);
        let pattern = Glob::new(pattern);
        let mut names = Vec::new();
        for channel in channels.keys() {
            let topic = TopicName::parse(channel);
            let name = topic.name;
            let is_listed = topic.is_shard == of_shard && may_subscribe(access, topic, false) && pattern.matches(name);
            charge(if is_listed { LISTED_NAME_OVERHEAD + name.len() } else { 0 })?;
            if is_listed {
                names.push(name.into());
            }
        }
        Ok(names)
    }

    /// Returns the number of subscribers of a channel, not counting pattern subscriptions.
    pub(crate) fn subscribers(&self, channel: &[u8]) -> usize {
        self.tables.lock().topics[TopicKind::Channel as usize].get(channel).map_or(0, |topic| topic.count())
    }

    /// Returns the number of channels that have subscribers.
    pub(crate) fn channels(&self) -> usize {
        self.tables.lock().topics[TopicKind::Channel as usize].len()
    }

    pub(crate) fn patterns(&self) -> usize {
        self.tables.lock().topics[TopicKind::Pattern as usize].len()
    }

    /// Counts the patterns that have subscribers, and to which a client with `access` may subscribe.
    pub(crate) fn patterns_for(&self, access: &Access) -> usize {
        let patterns = Arc::clone(&self.tables.lock().topics[TopicKind::Pattern as usize]);
        patterns.keys().filter(|pattern| may_subscribe(access, TopicName::parse(pattern), true)).count()
    }

    pub(super) fn add(&self, kind: TopicKind, name: &[u8], subscription: LocalSubscription) {
        self.local_count.fetch_add(1, SeqCst);
        self.tables.lock().change_local(kind, name, |topic| {
            topic.local.insert(subscription.subscriber.replies.id(), Box::new(subscription));
        });
    }

    pub(super) fn set_format(&self, kind: TopicKind, name: &[u8], subscriber: &Subscriber, format: ReplyFormat) {
        self.tables.lock().change(kind, name, |topic| {
            if let Some(subscription) = topic.local.get_mut(&subscriber.replies.id()) {
                subscription.format = format;
            }
        });
    }

    pub(super) fn remove(&self, kind: TopicKind, name: &[u8], subscriber: &Subscriber) {
        self.tables.lock().change_local(kind, name, |topic| {
            topic.local.remove(&subscriber.replies.id());
        });
        self.local_count.fetch_sub(1, SeqCst);
    }

    /// Asks all voters to acknowledge the current subscriptions, and returns the sequence number to wait for.
    pub(crate) fn sync(&self) -> u64 {
        let mut tables = self.tables.lock();
        tables.sequence += 1;
        for voter in tables.voters.values() {
            voter.sync(tables.sequence);
        }
        tables.sequence
    }

    /// Announces all local subscriptions to a voter, and then every change until [`Channels::remove_voter`].
    pub(crate) fn add_voter(&self, link: u64, voter: Arc<dyn Voter>) {
        let mut tables = self.tables.lock();
        for kind in [TopicKind::Channel, TopicKind::Pattern] {
            let local = tables.topics[kind as usize].iter().filter(|(_, topic)| !topic.local.is_empty());
            for (name, topic) in local {
                voter.announce(kind, name, topic.local.len());
            }
        }
        voter.sync(tables.sequence);
        tables.voters.insert(link, voter);
    }

    pub(crate) fn remove_voter(&self, link: u64) {
        self.tables.lock().voters.remove(&link);
    }

    /// Records that the node at the other end of `link` now has `count` subscribers for `name`.
    pub(crate) fn set_remote(&self, link: u64, node: Arc<dyn RemoteNode>, kind: TopicKind, name: &[u8], count: usize) {
        self.tables.lock().change(kind, name, |topic| {
            if count == 0 {
                topic.remote.remove(&link);
            } else {
                topic.remote.insert(link, (node, count));
            }
        });
    }

    /// Forgets the subscribers of a node whose link has ended.
    pub(crate) fn remove_remote(&self, link: u64) {
        let mut tables = self.tables.lock();
        for kind in [TopicKind::Channel, TopicKind::Pattern] {
            let topics = tables.topics[kind as usize].iter().filter(|(_, topic)| topic.remote.contains_key(&link));
            let names: Vec<Box<[u8]>> = topics.map(|(name, _)| name.clone()).collect();
            for name in names {
                tables.change(kind, &name, |topic| {
                    topic.remote.remove(&link);
                });
            }
        }
    }
}

fn deliver(delivery: &mut Delivery, topics: &[Match], message: ChannelMessage<'_>, carrier: Carrier) {
    for (pattern, topic) in topics.iter().filter(|(_, topic)| !topic.local.is_empty()) {
        delivery.add(&topic.local, pattern.as_deref(), message, carrier);
    }
}
