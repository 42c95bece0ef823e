//! Watches: clients learn of every change to a key or a prefix, in revision order and once. Nothing here knows a
//! protocol or a socket, and only `notifier` has a thread or a clock.
//!
//! A watch is a range of keys and a position in the [history](crate::storage::index::history); it has no queue of
//! events. The *notifier* reads each change once, marks the watches that it concerns as *pending*, and wakes their
//! connections. Each connection's thread then reads the history at its client's pace. A watch that the history has left
//! behind gets the state of its range instead.
//!
//! | file | contents |
//! |---|---|
//! | `message` | what a client asks for, and what it is sent |
//! | `registry` | finds the watches of a key, and remembers which are pending |
//! | `node` | what the watches of a node share: the notifier's step, freshness, limits and memory |
//! | `scan` | finds a watch's next events in the history |
//! | `cursor` | one watch: from its position to its next message |
//! | `stream` | the watches of one connection, which take turns |
//! | `wait_queues`, `waiters` | the queues of clients in blocking commands; joining and leaving them |
//! | `notifier` | the notifier's thread |

mod cursor;
pub(crate) mod message;
pub(crate) mod node;
pub(crate) mod notifier;
pub(crate) mod registry;
pub(crate) mod scan;
pub(crate) mod stream;
pub(crate) mod wait_queues;
pub(crate) mod waiters;

#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod tests;
