//! Handles Raft messages from peers, and changes of the links to them. Announces the commit index to followers.

use crate::raft::{Envelope, Message, NodeId};
use crate::replica::Replica;
use crate::replica::actions::Outgoing;
use crate::replica::event::{Incoming, LinkChange};
use crate::storage::files::record;

impl<C: Clone> Replica<C> {
    pub(crate) fn on_peer(&mut self, incoming: Incoming) {
        let Incoming { envelope, mut records } = incoming;
        let from = envelope.from;
        let term = envelope.term;
        let (first_sent, commit) = match &envelope.message {
            Message::Append { prev, commit, .. } => (prev.index + 1, Some(*commit)),
            Message::Snapshot { .. } => {
                self.snapshots.last_at_offer = Some(self.node.last());
                (0, None)
            }
            _ => (0, None),
        };
        let has_space = records.is_empty()
            || (!self.snapshots.is_installing()
                && !self.must_apply_first()
                && self.has_space_for_append(first_sent, &records));
        let is_campaigning = matches!(envelope.message, Message::PreVote { .. } | Message::Vote { .. });
        let is_bulk = envelope.message.is_bulk();
        let plan = self.node.step(envelope, has_space);
        if is_bulk && self.unlinked_peers.contains(&from) {
            // The last appends of a dead leader may arrive after its control link has ended.
            self.node.link_down(from);
        }
        if term == self.node.term() && !is_campaigning {
            self.contact.hear(&self.node, from, self.age.now);
        }
        if self.node.leader() == Some(from) && commit.is_some_and(|commit| self.node.may_rely_on(commit)) {
            self.to_apply = self.to_apply.or(commit);
        }
        let Some(plan) = plan else { return };
        if let Some(from) = plan.truncate_from {
            self.log.truncate(from);
            self.account.costs.clear();
            self.applier.truncate(from);
        }
        let mut skip = 0;
        for _ in first_sent..plan.first {
            skip += record::length_unchecked(&records[skip..]);
        }
        records.drain(..skip);
        self.clock.time.appended(term);
        self.clock.real.hear(term);
        self.stage(records);
    }

    /// Whether entries fill the memory because they arrive faster than this node applies them.
    fn must_apply_first(&self) -> bool {
        let large_bytes = self.applier.large_bytes();
        // Small entries take about twice the lower bound that the applier reports.
        let small_bytes = 2 * (self.applier.pending_bytes() - large_bytes);
        large_bytes + small_bytes > self.limits.stage_bytes && self.applier.applied() < self.node.commit()
    }

    /// Reports whether the gate holds the next writes.
    pub(crate) fn set_gathering(&mut self, is_gathering: bool) {
        self.announcer.expects_append = is_gathering;
    }

    /// Limits the commit index in the outgoing messages to the applied index, and adds the heartbeats that announce it.
    /// Reads use the leader's applied state, so a follower that is ahead of it could send a watcher an event that the
    /// next read contradicts.
    pub(crate) fn announce_commit(&mut self) {
        let node = &self.node;
        let applied = self.applier.applied();
        for Outgoing { envelope, .. } in &mut self.actions.send {
            if let Some(index) = limit_commit(&mut envelope.message, applied) {
                self.announcer.note_sent(envelope.to, index, self.now);
            }
        }
        self.announcer.retain(|peer| node.matched(peer).is_some());
        let is_idle = applied == node.last().index;
        for &to in node.config().voters.iter().chain(&node.config().learners) {
            let Some(mut message) = node.heartbeat_for(to) else { continue };
            let Some(index) = limit_commit(&mut message, applied) else { continue };
            let is_due = self.announcer.is_due(to, index, is_idle, self.now);
            if is_due {
                let envelope = Envelope { from: node.id(), to, term: node.term(), message };
                self.actions.send.push(Outgoing { envelope, records: Vec::new() });
            }
        }
    }

    pub(crate) fn on_link(&mut self, peer: NodeId, change: LinkChange) {
        match change {
            LinkChange::Up { fresh } => {
                self.unlinked_peers.remove(&peer);
                self.retention.member(peer, self.log.first()).restart_wait(self.now);
                self.age.forget(peer);
                self.node.begin();
                self.node.link_up(peer, fresh);
            }
            LinkChange::Down => {
                self.unlinked_peers.insert(peer);
                self.contact.lose(peer);
                self.node.link_down(peer);
            }
            LinkChange::Dropped => self.node.dropped(peer),
            LinkChange::Arriving => self.node.arriving(peer),
        }
    }
}

/// Lowers the commit index in a message to `applied`. Returns the index up to which the message lets its receiver apply
/// entries, or `None` if it carries no commit index.
fn limit_commit(message: &mut Message, applied: u64) -> Option<u64> {
    let (commit, verified) = match message {
        Message::Append { prev, entries, commit, .. } => (commit, prev.index + entries.count()),
        Message::Heartbeat { commit, .. } => (commit, u64::MAX),
        _ => return None,
    };
    *commit = applied.min(*commit);
    Some(verified.min(*commit))
}
