//! Tracks which leader this node receives the feed from. A subscriber that relies on the feed survives a leader change
//! only if it provably missed nothing:
//!
//! * the old leader drained, and sent its *end marker* after its last message;
//! * there was no other leader in between;
//! * the new leader knew the subscription before it began to serve.
//!
//! After any other change the subscriber is closed. A transaction can commit while its message is lost with the leader,
//! and clients check their state again only when they reconnect.

use crate::raft::NodeId;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::users::caller::Caller;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long the first message of a successor waits for the old leader's end marker.
const MARKER_TIMEOUT: Duration = Duration::from_millis(200);
/// Subscribers of a node that has known no leader for this long are closed, so that they can try another node. Both
/// timeouts grow with the election timeout on a busy machine.
const LEADERLESS_TIMEOUT: Duration = Duration::from_millis(900);

/// A connection with subscriptions.
pub(crate) struct Subscriber {
    pub(crate) replies: Arc<ReplyQueue>,
    /// The client whose permissions are checked. `None` on the Sentinel port, which needs no login.
    pub(crate) caller: Option<Arc<Caller>>,
}

impl Subscriber {
    pub(super) fn close(&self) {
        log::debug!("{:?}: closed, the subscriber may have missed a message", self.replies);
        self.replies.close();
    }
}

/// What a subscriber gets from the feed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FeedUse {
    Nothing,
    /// Keyspace notifications, while they are enabled.
    Events,
    Everything,
}

struct ConfirmedSubscriber {
    subscriber: Arc<Subscriber>,
    /// The sequence number of its latest subscription.
    sequence: u64,
    usage: FeedUse,
}

impl ConfirmedSubscriber {
    fn relies_on_feed(&self, has_events: bool) -> bool {
        self.usage == FeedUse::Everything || has_events
    }
}

/// A leader, as the source of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Leader {
    /// `None` for this node.
    pub(crate) node: Option<NodeId>,
    pub(crate) term: u64,
    /// The sequence number up to which it knew this node's subscriptions before it began to serve.
    pub(crate) known_sequence: u64,
}

impl Leader {
    pub(crate) fn this_node(term: u64) -> Leader {
        Leader { node: None, term, known_sequence: u64::MAX }
    }
}

#[derive(Default)]
pub(super) struct Feed {
    state: Mutex<FeedState>,
    changed: Condvar,
}

#[derive(Default)]
struct FeedState {
    node: Option<NodeId>,
    term: u64,
    has_ended: bool,
    leaderless_since: Option<Instant>,
    has_events: bool,
    election_delay: Duration,
    /// Those that may get anything from the feed, by connection id.
    subscribers: BTreeMap<u64, ConfirmedSubscriber>,
}

impl FeedState {
    fn is_relied_on(&self) -> bool {
        self.subscribers.values().any(|confirmed| confirmed.relies_on_feed(self.has_events))
    }

    fn switch_to(&mut self, leader: Leader) {
        if leader.term > self.term {
            let is_seamless = leader.term == self.term + 1 && self.has_ended;
            self.close_after(if is_seamless { leader.known_sequence } else { 0 });
            self.node = leader.node;
            self.term = leader.term;
            self.has_ended = false;
        }
    }

    /// Closes the subscribers whose sequence number is above `keep`. This runs under the lock, so before any later
    /// message is delivered.
    fn close_after(&mut self, keep: u64) {
        self.subscribers.retain(|_, confirmed| {
            let must_close = confirmed.sequence > keep && confirmed.relies_on_feed(self.has_events);
            if must_close {
                confirmed.subscriber.close();
            }
            !must_close
        });
    }
}

impl Feed {
    pub(super) fn configure(&self, has_events: bool, election_delay: Duration) {
        let mut state = self.state.lock();
        state.has_events = has_events;
        state.election_delay = election_delay;
    }

    /// Switches to `leader` if it is new. Called before each of its messages, and periodically. Returns false if a
    /// later leader is known.
    pub(super) fn follow(&self, leader: Leader) -> bool {
        let mut state = self.state.lock();
        if leader.term > state.term {
            let deadline = Instant::now() + MARKER_TIMEOUT + state.election_delay;
            let may_survive =
                |state: &FeedState| leader.term == state.term + 1 && leader.known_sequence > 0 && state.is_relied_on();
            while may_survive(&state) && !state.has_ended {
                let wait = self.changed.wait_until(&mut state, deadline);
                if wait.timed_out() {
                    break;
                }
            }
            state.switch_to(leader);
            self.changed.notify_all();
        }
        state.leaderless_since = None;
        leader.term == state.term
    }

    /// Closes all subscribers after [`LEADERLESS_TIMEOUT`]. Called periodically while no leader is known.
    pub(super) fn follow_nobody(&self) {
        let mut state = self.state.lock();
        let since = *state.leaderless_since.get_or_insert_with(Instant::now);
        if since.elapsed() > LEADERLESS_TIMEOUT + state.election_delay {
            state.close_after(0);
        }
    }

    /// Handles the end marker of `leader`. This may be the first sign of it, if it led briefly and published nothing.
    pub(super) fn end(&self, leader: Leader) {
        let mut state = self.state.lock();
        state.switch_to(leader);
        if state.term == leader.term {
            state.has_ended = true;
        }
        self.changed.notify_all();
    }

    pub(super) fn has_subscribers(&self) -> bool {
        self.state.lock().is_relied_on()
    }

    /// Closes all subscribers if `node` is the current leader, because its messages may have been lost.
    pub(super) fn interrupt(&self, node: NodeId) {
        let mut state = self.state.lock();
        if state.node == Some(node) && !state.has_ended {
            state.close_after(0);
            self.changed.notify_all();
        }
    }

    /// Registers a subscriber whose subscriptions up to `sequence` are known to the leader of `term`. Returns false if
    /// that term is over.
    pub(super) fn confirm(&self, subscriber: &Arc<Subscriber>, usage: FeedUse, sequence: u64, term: u64) -> bool {
        let mut state = self.state.lock();
        let is_current = state.term == term && !state.has_ended;
        if is_current {
            let confirmed = ConfirmedSubscriber { subscriber: Arc::clone(subscriber), sequence, usage };
            state.subscribers.insert(subscriber.replies.id(), confirmed);
        }
        is_current
    }

    /// Unregisters a connection that has no subscription left.
    pub(super) fn forget(&self, subscriber: &Subscriber) {
        self.state.lock().subscribers.remove(&subscriber.replies.id());
    }
}

#[cfg(test)]
mod tests;
