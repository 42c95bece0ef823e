//! The subscriptions of one connection, and their limits.

use crate::service::budgets::memory::Reservation;
use crate::service::fault::Fault;
use crate::service::limits::{CHANNEL_BYTES_MAX, SUBSCRIPTION_OVERHEAD};
use crate::service::pubsub::channels::{Channels, TopicKind};
use crate::service::pubsub::delivery::LocalSubscription;
use crate::service::pubsub::feed::{FeedUse, Leader, Subscriber};
use crate::service::pubsub::keyspace::{may_match_events, may_subscribe};
use crate::service::pubsub::names::TopicName;
use crate::service::pubsub::path::StreamPosition;
use crate::service::pubsub::patterns::PatternTail;
use crate::service::replies::format::ReplyFormat;
use crate::service::users::access::Access;
use std::collections::BTreeSet;
use std::sync::Arc;

const NO_MEMORY: &str =
    "there are too many subscriptions for the memory of this node; unsubscribe from some, or use another node";

/// What a client subscribes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SubscriptionKind {
    Channel,
    Pattern,
    ShardChannel,
}

impl SubscriptionKind {
    pub(crate) const ALL: [SubscriptionKind; 3] = [Self::Channel, Self::Pattern, Self::ShardChannel];

    fn topic_kind(self) -> TopicKind {
        if self == Self::Pattern { TopicKind::Pattern } else { TopicKind::Channel }
    }

    pub(crate) fn is_permitted(self, name: &[u8], access: &Access) -> bool {
        may_subscribe(access, self.topic(access.space(), name), self == Self::Pattern)
    }

    fn topic(self, space: u8, name: &[u8]) -> TopicName<'_> {
        TopicName { space, is_shard: self == Self::ShardChannel, name }
    }
}

/// The subscriptions of one connection. Dropping this unsubscribes from all.
pub(crate) struct Subscriptions {
    channels: Arc<Channels>,
    subscriber: Arc<Subscriber>,
    /// Indexed by [`SubscriptionKind`].
    names: [BTreeSet<Box<[u8]>>; 3],
    /// The space of the client when it made the first of them.
    space: u8,
    memory: Reservation,
    /// The most that any subscription has used since there was none.
    feed_use: FeedUse,
}

impl Subscriptions {
    pub(crate) fn new(channels: Arc<Channels>, subscriber: Subscriber, memory: Reservation) -> Subscriptions {
        subscriber.replies.expect_messages();
        Subscriptions {
            channels,
            subscriber: Arc::new(subscriber),
            names: Default::default(),
            space: 0,
            memory,
            feed_use: FeedUse::Nothing,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }

    pub(crate) fn count_of(&self, kind: SubscriptionKind) -> usize {
        self.names[kind as usize].len()
    }

    /// Returns the number that a confirmation shows. Shard channels are counted apart.
    pub(crate) fn count_like(&self, kind: SubscriptionKind) -> usize {
        let of_shard = self.count_of(SubscriptionKind::ShardChannel);
        if kind == SubscriptionKind::ShardChannel { of_shard } else { self.count() - of_shard }
    }

    pub(crate) fn names(&self, kind: SubscriptionKind) -> Vec<Box<[u8]>> {
        self.names[kind as usize].iter().cloned().collect()
    }

    pub(crate) fn contains(&self, kind: SubscriptionKind, name: &[u8]) -> bool {
        self.names[kind as usize].contains(name)
    }

    pub(crate) fn are_permitted(&self, access: &Access) -> bool {
        let is_permitted =
            |kind: SubscriptionKind, name: &[u8]| self.space == access.space() && kind.is_permitted(name, access);
        SubscriptionKind::ALL
            .into_iter()
            .all(|kind| self.names[kind as usize].iter().all(|name| is_permitted(kind, name)))
    }

    /// Subscribes to all `names` or to none. Returns the number of subscriptions after each. The messages after `start`
    /// are queued from now on.
    pub(crate) fn add(
        &mut self,
        kind: SubscriptionKind,
        names: &[Box<[u8]>],
        format: ReplyFormat,
        start: StreamPosition,
    ) -> Result<Vec<usize>, Fault> {
        self.reserve(kind, names)?;
        if self.count() == 0 {
            self.space = self.subscriber.caller.as_ref().map_or(0, |caller| caller.access().space());
        }
        let mut counts = Vec::with_capacity(names.len());
        for name in names {
            let is_new = self.names[kind as usize].insert(name.clone());
            if is_new {
                self.feed_use = self.feed_use.max(feed_use(kind, name, start));
                self.channels.add(
                    kind.topic_kind(),
                    &kind.topic(self.space, name).stored(),
                    LocalSubscription { subscriber: Arc::clone(&self.subscriber), format, start },
                );
            }
            counts.push(self.count_like(kind));
        }
        Ok(counts)
    }

    /// Reserves memory for the new ones of `names`. A connection gets at most half of the share, so that one that never
    /// unsubscribes does not stop the transactions of all others.
    fn reserve(&mut self, kind: SubscriptionKind, names: &[Box<[u8]>]) -> Result<(), Fault> {
        let bytes_max = self.memory.share().limit() / 2;
        let mut seen = BTreeSet::new();
        let mut bytes = 0;
        for name in names.iter().filter(|name| !self.names[kind as usize].contains(*name)) {
            if name.len() > CHANNEL_BYTES_MAX {
                return Err(format!("the name has {} bytes; the limit is {CHANNEL_BYTES_MAX}", name.len()).into());
            }
            if kind == SubscriptionKind::Channel && TopicName::parse(name).name != &**name {
                return Err("this name belongs to a shard channel; use SSUBSCRIBE".into());
            }
            let is_new = seen.insert(name);
            if is_new {
                bytes += memory_of(kind, name);
            }
            if self.memory.bytes() + bytes > bytes_max {
                return Err(format!(
                    "there are too many subscriptions for the {bytes_max} bytes of one connection; unsubscribe from \
                     some, or use another connection"
                )
                .into());
            }
        }
        if self.memory.try_grow(bytes) { Ok(()) } else { Err(NO_MEMORY.into()) }
    }

    /// Records that `leader` has acknowledged these subscriptions up to `sequence`. From now on no message is missed
    /// silently. Returns false if the leader has changed.
    pub(crate) fn confirm(&self, sequence: u64, leader: Leader) -> bool {
        if !self.uses_feed() {
            return true;
        }
        if !self.channels.feed.follow(leader) {
            return false;
        }
        self.channels.feed.confirm(&self.subscriber, self.feed_use, sequence, leader.term)
    }

    /// Sets the format of later messages.
    pub(crate) fn set_format(&self, format: ReplyFormat) {
        self.reformat(format);
        self.wait_for_delivery();
    }

    /// Like [`Subscriptions::set_format`], but messages in the old format may still be queued afterwards.
    pub(crate) fn reformat(&self, format: ReplyFormat) {
        for kind in SubscriptionKind::ALL {
            for name in &self.names[kind as usize] {
                self.channels.set_format(
                    kind.topic_kind(),
                    &kind.topic(self.space, name).stored(),
                    &self.subscriber,
                    format,
                );
            }
        }
    }

    /// Waits for the messages of the log that were matched before the last change. They must precede the reply to it.
    pub(crate) fn wait_for_delivery(&self) {
        let _delivering = self.channels.delivering.lock();
        self.subscriber.replies.with(|slots| slots.release_held_messages());
    }

    /// Whether any of its messages may come through a link to the leader.
    pub(crate) fn uses_feed(&self) -> bool {
        self.feed_use != FeedUse::Nothing
    }

    pub(crate) fn remove(&mut self, kind: SubscriptionKind, name: &[u8]) {
        if self.names[kind as usize].remove(name) {
            self.memory.resize(self.memory.bytes() - memory_of(kind, name));
            self.channels.remove(kind.topic_kind(), &kind.topic(self.space, name).stored(), &self.subscriber);
            if self.count() == 0 {
                self.channels.feed.forget(&self.subscriber);
                self.feed_use = FeedUse::Nothing;
            }
        }
    }

    pub(crate) fn clear(&mut self) {
        for kind in SubscriptionKind::ALL {
            while let Some(name) = self.names[kind as usize].first().cloned() {
                self.remove(kind, &name);
            }
        }
        self.wait_for_delivery();
    }
}

fn memory_of(kind: SubscriptionKind, name: &[u8]) -> usize {
    let compiled = if kind == SubscriptionKind::Pattern { PatternTail::of(name).memory() } else { 0 };
    SUBSCRIPTION_OVERHEAD + name.len() + compiled
}

fn feed_use(kind: SubscriptionKind, name: &[u8], start: StreamPosition) -> FeedUse {
    if !start.path.is_logged {
        FeedUse::Everything
    } else if may_match_events(name, kind == SubscriptionKind::Pattern) {
        FeedUse::Events
    } else {
        FeedUse::Nothing
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        self.clear();
    }
}

#[cfg(test)]
mod tests;
