//! Pub/sub. A subscription stays on its client's node, and the leader knows each node's subscriber counts. Messages
//! travel in the log, from which every node delivers them, or in the leader's *feed*, which a leader change interrupts.
//! **A subscriber never misses a message silently**: if one may have been lost, its connection is closed.
//!
//! | file | contents |
//! |---|---|
//! | `channels` | the subscribers on this node and on others |
//! | `delivery` | which of them get a message, and sending it |
//! | `events` | the keyspace notifications of an entry |
//! | `feed` | which leader sends the feed, and which subscribers survive a leader change |
//! | `keyspace` | the channels of keyspace notifications, and the permissions for all channels |
//! | `names` | the stored names of shard channels, and of the channels of confined users |
//! | `path` | whether messages take the log or the feed |
//! | `patterns` | which patterns match a channel |
//! | `subscriptions` | the subscriptions of one connection |

mod channels;
mod delivery;
mod events;
mod feed;
pub(crate) mod keyspace;
mod names;
mod path;
mod patterns;
mod subscriptions;

pub(crate) use channels::{Channels, RemoteNode, TopicKind, Voter};
pub(crate) use delivery::ChannelMessage;
pub(crate) use events::{EventPublisher, EventReplay, Leadership};
pub(crate) use feed::{Leader, Subscriber};
pub(crate) use names::TopicName;
pub(crate) use path::{MessagePath, REPLICATION_SETTING, StreamPosition};
pub(crate) use subscriptions::{SubscriptionKind, Subscriptions};

#[cfg(test)]
mod tests;
