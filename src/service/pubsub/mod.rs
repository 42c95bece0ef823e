//! Pub/sub. Messages are not in the log. A subscription stays on its client's node, and the leader knows how many
//! subscribers each node has. **A subscriber never misses a message silently**: if one may have been lost, its
//! connection is closed.
//!
//! | file | contents |
//! |---|---|
//! | `channels` | the subscribers on this node and on others; delivery |
//! | `feed` | which leader sends the messages, and which subscribers survive a leader change |
//! | `keyspace` | the channels of keyspace notifications, and the permissions for all channels |
//! | `subscriptions` | the subscriptions of one connection |

mod channels;
mod feed;
pub(crate) mod keyspace;
mod subscriptions;

pub(crate) use channels::{ChannelMessage, Channels, RemoteNode, TopicKind, Voter};
pub(crate) use feed::{Leader, Subscriber};
pub(crate) use subscriptions::Subscriptions;
