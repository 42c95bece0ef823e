//! What a watcher asks for, and the messages that it is sent. Messages hold copies of the values, so they pin no file.

use crate::service::budgets::memory::Reservation;
use crate::service::fault::Fault;
use crate::storage::index::history_range::KeyRange;
use apexkv_client::user::Need;

/// A new watch.
#[derive(Clone, Debug)]
pub(crate) struct WatchRequest {
    pub(crate) range: KeyRange,
    /// The cluster that `seen` refers to; 0 for any.
    pub(crate) cluster: u128,
    /// The client has everything up to this revision. With 0, the watch starts with the state.
    pub(crate) seen: u64,
    /// Send all values as empty.
    pub(crate) keys_only: bool,
    /// Send each event with the value that it replaces.
    pub(crate) with_previous: bool,
    /// Start with the state, even if the history reaches back to `seen`.
    pub(crate) with_state: bool,
    /// Send the state, and end.
    pub(crate) state_only: bool,
}

impl WatchRequest {
    /// A watch that sends the state of `range`, and then its events.
    pub(crate) fn new(range: KeyRange) -> WatchRequest {
        WatchRequest {
            range,
            cluster: 0,
            seen: 0,
            keys_only: false,
            with_previous: false,
            with_state: false,
            state_only: false,
        }
    }

    /// The permission that the watcher needs.
    pub(super) fn need(&self) -> Need<'_> {
        match &self.range {
            KeyRange::Key(key) => Need::Read(key),
            range => Need::ReadAll(range.prefix()),
        }
    }
}

/// A message of the watch `id`.
#[derive(Debug)]
pub(crate) struct WatchMessage {
    pub(crate) id: u64,
    pub(crate) revision: u64,
    pub(crate) body: Body,
    /// Covers the items and one encoded copy of them.
    pub(super) _memory: Option<Reservation>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Body {
    /// With these events, the watch is complete up to the message's revision.
    Events(Vec<WatchItem>),
    /// A page of the range at the message's revision. A first page discards any incomplete state before it.
    State { is_first: bool, is_last: bool, items: Vec<WatchItem> },
    /// The watch has sent all that was asked for.
    Ended,
    /// The watch has ended early.
    Failed(Failure),
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Failure {
    /// The watcher lacks the permission, or has lost it.
    Denied,
    Fault(Fault),
}

/// An event, or a key of a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WatchItem {
    pub(crate) key: Box<[u8]>,
    /// The revision that wrote or deleted the key.
    pub(crate) revision: u64,
    /// The revision that created the key, if an etcd client has overwritten it since; otherwise `revision`.
    pub(crate) created: u64,
    /// `None` if the key was deleted.
    pub(crate) value: Option<Vec<u8>>,
    /// See [`WatchRequest::with_previous`]. `None` if the key was created.
    pub(crate) previous: Option<Value>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Value {
    pub(crate) version: u64,
    pub(crate) bytes: Vec<u8>,
}
