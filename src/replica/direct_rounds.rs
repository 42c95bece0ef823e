//! ReadIndex rounds that bypass the Raft thread. A client's thread sends the heartbeats itself, and the thread that
//! receives the deciding reply releases the reads, which saves two of the five thread switches of a read.
//!
//! This is only a shortcut. The replica opens it after a quick round of its own, with a [`RoundGrant`]: round numbers
//! that the core has set aside, and the followers that answered first. It closes the shortcut, and takes over the reads
//! that wait, as soon as anything is unusual: a slow reply, a step-down, a change of the voters. So timeouts and errors
//! exist only in the replica.
//!
//! A round confirms a read as any other does. Its number is sent for the first time after the read arrived, and the
//! followers that echo it form a majority with this node, which was serving in that term after the read arrived.

use crate::raft::{Envelope, Message, NodeId};
use crate::replica::outcome::{Outcome, Reply};
use crate::replica::reads::EarlyRead;
use parking_lot::Mutex;
use smallvec::SmallVec;
use std::ops::Range;
use std::sync::Arc;

/// What the replica allows other threads to do.
#[derive(Clone, Debug)]
pub(crate) struct RoundGrant {
    pub(crate) leader: NodeId,
    pub(crate) term: u64,
    /// Numbers that the core never sends.
    pub(crate) rounds: Range<u64>,
    /// Voters that are a majority together with the leader, each with a commit index that it may be told.
    pub(crate) followers: SmallVec<(NodeId, u64), 2>,
}

/// The heartbeats that start a round. The caller must send them.
pub(crate) type Heartbeats = SmallVec<Envelope, 2>;

/// The state that the replica shares with the threads of clients and peers.
#[derive(Debug)]
pub(crate) struct DirectRounds<C>(Mutex<RoundState<C>>);

#[derive(Debug)]
struct RoundState<C> {
    grant: Option<RoundGrant>,
    /// The number of the round in progress, or of the last one.
    round: u64,
    /// The followers that have not answered it.
    awaited: SmallVec<NodeId, 2>,
    /// The reads that it confirms, and those that arrived after it started.
    reads: Vec<EarlyRead<C>>,
    later: Vec<EarlyRead<C>>,
    confirmed: u64,
}

impl<C> Default for DirectRounds<C> {
    fn default() -> DirectRounds<C> {
        DirectRounds(Mutex::new(RoundState {
            grant: None,
            round: 0,
            awaited: SmallVec::new(),
            reads: Vec::new(),
            later: Vec::new(),
            confirmed: 0,
        }))
    }
}

impl<C> DirectRounds<C> {
    /// Takes a read, or returns it if it must go to the Raft thread.
    pub(crate) fn enter(&self, read: EarlyRead<C>) -> Result<Heartbeats, EarlyRead<C>> {
        let mut state = self.0.lock();
        // All reads that wait share one round, so one number is enough for them.
        if !state.grant.as_ref().is_some_and(|grant| grant.term == read.term && !grant.rounds.is_empty()) {
            return Err(read);
        }
        state.later.push(read);
        Ok(if state.awaited.is_empty() { state.start_round() } else { Heartbeats::new() })
    }

    /// Takes a message from a peer if it answers the round in progress. Returns the heartbeats of the next round and
    /// the replies to the confirmed reads, or `None` if the message is for the Raft thread.
    pub(crate) fn on_message(&self, envelope: &Envelope) -> Option<(Heartbeats, Vec<Reply<C>>)> {
        let Message::HeartbeatReply { round, .. } = envelope.message else { return None };
        let mut state = self.0.lock();
        if round != state.round || state.grant.as_ref()?.term != envelope.term {
            return None;
        }
        let at = state.awaited.iter().position(|follower| *follower == envelope.from)?;
        state.awaited.swap_remove(at);
        if !state.awaited.is_empty() {
            return Some((Heartbeats::new(), Vec::new()));
        }
        state.confirmed += 1;
        let replies = state
            .reads
            .drain(..)
            .map(|EarlyRead { client, slot, .. }| Reply { client, slot, outcome: Outcome::Proceed })
            .collect();
        let heartbeats = if state.later.is_empty() { Heartbeats::new() } else { state.start_round() };
        Some((heartbeats, replies))
    }

    pub(super) fn open(&self, grant: RoundGrant) {
        assert!(!grant.followers.is_empty(), "no reply would end the rounds of a sole voter");
        self.0.lock().grant = Some(grant);
    }

    /// Returns the reads that wait. No read is taken or confirmed afterwards.
    pub(super) fn close(&self) -> Vec<EarlyRead<C>> {
        let state = &mut *self.0.lock();
        state.grant = None;
        state.awaited = SmallVec::new();
        state.reads.drain(..).chain(state.later.drain(..)).collect()
    }

    /// The number of rounds that were confirmed since startup.
    pub(super) fn confirmed(&self) -> u64 {
        self.0.lock().confirmed
    }
}

impl<C> RoundState<C> {
    fn start_round(&mut self) -> Heartbeats {
        let RoundGrant { leader, term, rounds, followers } =
            self.grant.as_mut().expect("reads wait only while there is a grant");
        self.round = rounds.next().expect("a read is taken only while a number is left");
        self.awaited = followers.iter().map(|(follower, _)| *follower).collect();
        std::mem::swap(&mut self.reads, &mut self.later);
        let heartbeat = |&(to, commit)| Envelope {
            from: *leader,
            to,
            term: *term,
            message: Message::Heartbeat { commit, round: self.round },
        };
        followers.iter().map(heartbeat).collect()
    }
}

/// What the replica keeps about the direct rounds.
#[derive(Debug)]
pub(super) struct Supervision<C> {
    pub(super) shared: Arc<DirectRounds<C>>,
    pub(super) open: Option<OpenGrant>,
    /// When the replica's own round for early reads began, while it is in progress.
    pub(super) own_round_since: Option<u64>,
    /// The round numbers that the core has set aside, and the direct rounds that were confirmed by the last check.
    pub(super) reserved: u64,
    pub(super) confirmed: u64,
}

/// The conditions of the current grant.
#[derive(Debug)]
pub(super) struct OpenGrant {
    pub(super) term: u64,
    pub(super) voters: Vec<NodeId>,
    /// When the replica closes it, unless another round has been confirmed.
    pub(super) check_at: u64,
}
