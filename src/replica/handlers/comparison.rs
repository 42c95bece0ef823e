//! Sends this node's state hashes to the leader, or compares those of all nodes.

use crate::error::Error;
use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::comparison::{HashVerdict, compare_hashes};
use crate::replica::event::ReplicaMessage;
use crate::storage::files::state_hash::{Checkpoint, StateHash};
use std::collections::BTreeMap;

/// Interval at which a node resends its latest checkpoint, in case the leader has changed or the message was lost. A
/// node that has applied nothing for this long counts as idle.
const RESEND_MS: u64 = 1_000;

impl<C: Clone> Replica<C> {
    /// On the leader, compares the new checkpoints. On any other node, reports them to the leader.
    pub(crate) fn compare(&mut self) {
        let newest = self.applier.checkpoints().newest();
        if !self.node.is_leader() {
            // The next leader collects its own checkpoints.
            self.comparison.reported.clear();
            self.comparison.alarm = None;
            self.report_checkpoints(newest);
            return;
        }
        let Some(newest) = newest.filter(|newest| newest.index != self.comparison.newest) else { return };
        let fresh: Vec<Checkpoint> = self.applier.checkpoints().after(self.comparison.newest).collect();
        self.comparison.newest = newest.index;
        for checkpoint in fresh {
            self.compare_at(checkpoint.index);
        }
    }

    /// Reports new checkpoints to the leader, and periodically resends the latest.
    fn report_checkpoints(&mut self, newest: Option<Checkpoint>) {
        let Some(leader) = self.node.leader() else { return };
        // The leader would tell a forked node to exit, and the restart would forget the fork.
        if !self.node.matches_leader() {
            return;
        }
        let is_resend_due = self.now >= self.comparison.resend_at;
        let newest_index = newest.map_or(0, |newest| newest.index);
        if newest_index != self.comparison.newest || is_resend_due {
            let reported = self.comparison.newest.min(newest_index.saturating_sub(1));
            for checkpoint in self.applier.checkpoints().after(reported) {
                self.actions.notes.push((leader, ReplicaMessage::StateHash(checkpoint)));
            }
            self.comparison.newest = newest_index;
        }
        if is_resend_due {
            let current = Checkpoint { index: self.applier.applied(), hash: self.applier.hash() };
            let is_idle = self.comparison.applied == current.index;
            self.comparison.applied = current.index;
            if is_idle && current.index > newest_index && current.hash.is_known() {
                self.actions.notes.push((leader, ReplicaMessage::StateHash(current)));
            }
            self.comparison.resend_at = self.now + RESEND_MS;
        }
    }

    /// The hash of this node's state after an entry, if it is still known.
    fn hash_at(&self, index: u64) -> Option<StateHash> {
        if index == self.applier.applied() && self.applier.hash().is_known() {
            return Some(self.applier.hash());
        }
        self.applier.checkpoints().at(index)
    }

    /// Handles a peer's message about state hashes or leader time.
    pub(crate) fn on_replica_message(&mut self, from: NodeId, note: ReplicaMessage) {
        match note {
            ReplicaMessage::StateHash(checkpoint) if self.node.is_leader() => {
                self.comparison.reported.entry(from).or_default().push(checkpoint);
                self.compare_at(checkpoint.index);
            }
            ReplicaMessage::StateHash(_) => {}
            ReplicaMessage::LeaderTime { term, time, commit, stamp } => {
                self.on_leader_time(from, term, time, commit, stamp)
            }
            ReplicaMessage::Heard { stamp } => self.age.record_stamp(from, stamp),
            ReplicaMessage::Diverged { index, expected, found } => {
                // The leader may have compared an older state: from before a snapshot was installed, or of an earlier
                // process of this node.
                if self.hash_at(index) == Some(found) && expected != found {
                    self.actions.fatal = Some(diverged(index, expected, found));
                }
            }
        }
    }

    /// On the leader: compares the known hashes after an entry.
    fn compare_at(&mut self, index: u64) {
        // Ignore the hashes of removed nodes.
        let config = self.node.config();
        let is_member = |peer: &NodeId| config.voters.contains(peer) || config.learners.contains(peer);
        self.comparison.reported.retain(|peer, _| is_member(peer));
        let mut hashes = BTreeMap::new();
        for (peer, checkpoints) in &self.comparison.reported {
            if let Some(hash) = checkpoints.at(index) {
                hashes.insert(*peer, hash);
            }
        }
        if let Some(hash) = self.hash_at(index) {
            hashes.insert(self.node.id(), hash);
        }
        match compare_hashes(&self.node.config().voters, &hashes) {
            HashVerdict::Agreed { majority: false } => {}
            HashVerdict::Agreed { majority: true } => {
                self.comparison.alarm.take_if(|alarm| alarm.index <= index);
            }
            HashVerdict::Split => self.comparison.raise_alarm(index, &hashes),
            HashVerdict::Diverged { expected, differing } => {
                self.comparison.alarm.take_if(|alarm| alarm.index <= index);
                for (node, found) in differing {
                    self.stop_diverged_node(node, index, found, expected);
                }
            }
        }
    }

    fn stop_diverged_node(&mut self, node: NodeId, index: u64, found: StateHash, expected: StateHash) {
        if node == self.node.id() {
            self.actions.fatal = Some(diverged(index, expected, found));
            return;
        }
        log::error!(
            target: "state_differs",
            "node {node} is told to exit: its state after entry {index} has the hash {found}, a majority has {expected}"
        );
        // If the node keeps running, it will report the same hash again. After a restart its state may be correct.
        self.comparison.reported.remove(&node);
        self.actions.notes.push((node, ReplicaMessage::Diverged { index, expected, found }));
    }
}

fn diverged(index: u64, expected: StateHash, found: StateHash) -> Error {
    Error::Diverged { index, expected: expected.number(), found: found.number() }
}
