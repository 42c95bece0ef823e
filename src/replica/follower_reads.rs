//! The rules of linearizable reads at followers and learners. `forward/read_point.rs` has their messages and threads.
//!
//! **A node answers from a state that includes the leader's applied index, taken after the read arrived, in a confirmed
//! term.** That index is the *read point*. The commit index would be wrong: it can be ahead of the leader's own reads.
//! For the same reason, no message of the leader lets a follower apply more than the leader has applied.
//!
//! 1. The follower asks for a read point, and names the term in which it follows. Reads that arrive while it waits
//!    share the next request.
//! 2. If the leader serves in that term, neither of the two had voted in a later one when the reads arrived. Where they
//!    are a majority, that confirms the term. Otherwise a ReadIndex round does.
//! 3. The follower learns that the read point is committed, applies it, and then looks the keys up.

use crate::raft::{Message, NodeId, quorum};
use crate::replica::position::Position;
use crate::replica::reads::ReadIndexQueue;
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::index::store::Store;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReadPoint {
    pub(crate) index: u64,
    /// Keys that expire by this leader time are overdue. Only the leader can remove them, so it gets their reads.
    pub(crate) overdue: u64,
}

/// The leader's decision on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    Refused,
    Confirmed(ReadPoint),
    /// It may be sent once ReadIndex has confirmed the term.
    Unconfirmed(ReadPoint),
}

/// Returns the term for a request to `leader`, if this node follows it and has an intact state. For a request,
/// `position` must be taken after its reads have arrived.
pub(crate) fn followed_term(position: &Position, leader: NodeId) -> Option<u64> {
    let answer = position.answer.as_ref()?;
    let is_intact = !position.without_state && position.damage.is_none();
    // A read point is a bare index, at which a forked node has applied another entry.
    let matches_leader =
        matches!(answer.message, Message::HeartbeatReply { verified, .. } if verified >= position.commit);
    (answer.to == leader && is_intact && matches_leader).then_some(answer.term)
}

/// Decides on a request of `follower`. `position` must be taken after the request has arrived.
pub(crate) fn judge<C>(
    follower: NodeId,
    term: u64,
    position: &Position,
    queue: &ReadIndexQueue<C>,
    store: &Store,
    overdue_time: impl FnOnce() -> Option<ExpiryTime>,
) -> Verdict {
    let serves = || term > 0 && position.term == term && queue.serving() == term;
    if !serves() {
        return Verdict::Refused;
    }
    let Some(leader) = position.leader else { return Verdict::Refused };
    let Some(members) = &position.members else { return Verdict::Refused };
    // In this order, a key that is no longer overdue has its removal within the index.
    let time = overdue_time().unwrap_or_default();
    // The follower converts real time by its own state, which may lack the newest clock record.
    let overdue = time.leader.max(time.real.saturating_sub(store.skipped()));
    let point = ReadPoint { index: store.last_visible(), overdue };
    if !serves() {
        Verdict::Refused
    } else if quorum::reached_by_pair(&members.membership.config().voters, leader, follower) {
        Verdict::Confirmed(point)
    } else {
        Verdict::Unconfirmed(point)
    }
}

/// The reads that wait for one leader. `R` holds those that share a request.
#[derive(Debug, Default)]
pub(crate) struct ReadRounds<R> {
    asked: Option<R>,
    next: Option<R>,
}

impl<R: Default> ReadRounds<R> {
    /// Returns the round for a read that has just arrived. The request in flight may already have been judged.
    pub(crate) fn join(&mut self) -> &mut R {
        self.next.get_or_insert_default()
    }

    /// Starts the next round if it has reads and none is in flight. The caller must then send its request.
    pub(crate) fn start(&mut self) -> Option<&mut R> {
        if self.asked.is_some() {
            return None;
        }
        self.asked = self.next.take();
        self.asked.as_mut()
    }

    pub(crate) fn asked(&self) -> Option<&R> {
        self.asked.as_ref()
    }

    /// Ends the round in flight.
    pub(crate) fn finish(&mut self) -> Option<R> {
        self.asked.take()
    }
}

#[cfg(test)]
mod tests;
