//! One member: the core, and a disk that keeps only what was synced. Entries have no payload other than memberships:
//! each term has one leader, so term and index identify an entry. The host does exactly what the core's contract
//! requires.

use apexkv::raft::{
    Config, Entries, EntryId, Envelope, EqualSizes, HardState, LogTerms, Message, Node, NodeId, Recovered, Settings,
};

use super::bounds::Bounds;

/// Enough ticks to fire any timer.
pub(crate) const LONG: u32 = 10_000;
const ELECTION_TICKS: u32 = 10;
const HEARTBEAT_TICKS: u32 = 2;

/// A log write in flight: it replaces the log from index `from` on with `entries`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct LogWrite {
    from: u64,
    entries: Entries,
}

/// A running member.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Host {
    pub(crate) node: Node,
    /// Term and vote on the disk.
    pub(crate) stored: HardState,
    /// The entries on the disk.
    pub(crate) log: LogTerms,
    /// The log write in flight, if any.
    write: Option<LogWrite>,
    storing: Option<HardState>,
    /// First index that was not handed to the disk.
    unissued: u64,
}

fn settings() -> Settings {
    Settings {
        election_ticks: ELECTION_TICKS,
        heartbeat_ticks: HEARTBEAT_TICKS,
        suspicion_ticks: 1,
        election_ticks_max: 8 * ELECTION_TICKS,
        resend_ticks: HEARTBEAT_TICKS,
        stall_ticks: LONG * 10,
        ban_ticks: 0,
        append_bytes: 1,
        window_bytes: 100,
    }
}

fn boot(id: NodeId, stored: HardState, log: &LogTerms) -> Node {
    Node::new(id, settings(), 0, Recovered { hard_state: stored, outline: log.clone(), commit: 0 })
}

impl Host {
    pub(crate) fn new(id: NodeId, initial_members: Config) -> Host {
        let (stored, log) = (HardState::default(), LogTerms::new(EntryId::default(), initial_members));
        Host { node: boot(id, stored, &log), stored, log, write: None, storing: None, unissued: 1 }
    }

    /// Fires the heartbeat timer.
    pub(crate) fn heartbeat_timeout(&mut self) {
        self.node.tick(HEARTBEAT_TICKS);
    }

    /// Lets an election timeout pass in silence. A follower no longer considers its leader alive, and a leader that
    /// needs other voters steps down. Nothing else changes.
    pub(crate) fn fall_silent(&mut self) {
        self.node.tick(ELECTION_TICKS);
    }

    /// Passes a message to the core and notes any truncation that it requests.
    pub(crate) fn step(&mut self, envelope: Envelope) {
        if let Some(take) = self.node.step(envelope, true) {
            self.unissued = take.truncate_from.map_or(self.unissued, |first| self.unissued.min(first));
        }
    }

    /// Handles the core's output after an input, completing disk writes unless the bounds make them slow. Returns the
    /// outgoing messages and the latest confirmed ReadIndex round.
    pub(crate) fn flush(&mut self, bounds: &Bounds) -> (Vec<Envelope>, u64) {
        let mut sent = Vec::new();
        loop {
            self.node.take_noop();
            let ready = self.node.ready(&EqualSizes);
            sent.extend(ready.send);
            if let Some((_, state)) = ready.hard_state {
                self.storing = Some(state);
            }
            self.issue_write();
            let finished = (self.storing.is_some() && !bounds.slow_votes && self.finish_hard_state())
                || (self.write.is_some() && !bounds.slow_writes && self.finish_write());
            if !finished {
                let confirmed = ready.confirmed_round;
                self.node.normalise_for_search();
                return (sent, confirmed);
            }
            self.node.normalise_for_search();
        }
    }

    fn issue_write(&mut self) {
        let last = self.node.last().index;
        if self.write.is_none() && self.node.may_write() && self.unissued <= last {
            let entries = self.node.outline().entries(self.unissued, last + 1 - self.unissued);
            self.node.issue_write(last);
            self.write = Some(LogWrite { from: self.unissued, entries });
            self.unissued = last + 1;
        }
    }

    fn persist_write(&mut self) {
        if let Some(write) = self.write.take() {
            self.log.truncate(write.from);
            write.entries.runs.iter().for_each(|run| self.log.extend(run.term, run.count));
            write.entries.configs.into_iter().for_each(|(index, config)| self.log.push_config(index, config));
        }
    }

    /// Completes the log write in flight. Returns false if there is none.
    pub(crate) fn finish_write(&mut self) -> bool {
        let any = self.write.is_some();
        self.persist_write();
        if any {
            self.node.normalise_for_search();
            self.node.synced(1);
        }
        any
    }

    /// Completes the hard state write in flight. Returns false if there is none.
    pub(crate) fn finish_hard_state(&mut self) -> bool {
        let Some(state) = self.storing.take() else { return false };
        self.stored = state;
        self.node.normalise_for_search();
        self.node.hard_state_stored(1);
        true
    }

    /// Returns whether a log write is in flight, and whether a hard state write is.
    pub(crate) fn in_flight(&self) -> (bool, bool) {
        (self.write.is_some(), self.storing.is_some())
    }

    /// Crashes and restarts from the disk. `write` and `state` say whether the log write and the hard state write in
    /// flight survive.
    pub(crate) fn restart(&mut self, write: bool, state: bool) {
        if write {
            self.persist_write();
        }
        if let Some(state) = self.storing.filter(|_| state) {
            self.stored = state;
        }
        (self.node, self.write, self.storing) = (boot(self.node.id(), self.stored, &self.log), None, None);
        self.unissued = self.log.last().index + 1;
    }

    /// Returns whether this member, if it heard no leader, would grant a pre-vote to a candidate whose log ends in
    /// `last`.
    pub(crate) fn would_vote(&self, from: NodeId, last: EntryId) -> bool {
        let mut voter = self.clone();
        voter.fall_silent();
        let message = Message::PreVote { proposed_term: voter.node.term() + 10, last };
        voter.node.step(Envelope { from, to: voter.node.id(), term: 0, message }, true);
        let replies = voter.node.ready(&EqualSizes).send;
        replies
            .iter()
            .any(|reply| reply.to == from && matches!(reply.message, Message::PreVoteReply { granted: true, .. }))
    }

    /// Returns the term of the entry at `index` in the in-memory log.
    pub(crate) fn term_at(&self, index: u64) -> Option<u64> {
        self.node.outline().term_of(index)
    }
}
