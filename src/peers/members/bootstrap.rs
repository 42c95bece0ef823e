//! Bootstrap decisions: a pure state machine that takes the peers' replies and says what an empty node does next.
//! Sockets, files and randomness are left to `join` and its caller.
//!
//! A node uses the same command line for every start. A cluster is bootstrapped only when every node in `--peers`
//! reports that it is empty and names the same members. The node with the lowest id, and no other, then writes the
//! bootstrap record. The others wait until a member sends them their invitation.
//!
//! A node that a running cluster does not know asks to join: an operator adds it, or it replaces a lost disk. It gets a
//! new member number, so the cluster does not hold it to the votes and acknowledgements of the lost disk.

use crate::peers::wire::handshake::Invitation;
use crate::storage::files::identity::{BootstrapRecord, InitialMember};
use crate::storage::files::membership::VOTERS_MAX;
use std::collections::BTreeMap;

/// A peer's reply, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapReply {
    /// The peer belongs to no cluster.
    Empty {
        /// The uuid of its data directory.
        uuid: u128,
        /// The members that its command line names, sorted.
        members: Vec<String>,
    },
    /// The peer belongs to a cluster in which this node is a member.
    Member(Box<Invitation>),
    /// The peer belongs to a cluster that does not include this node. The text says what happens next.
    Outside(String),
    /// The peer refuses this node, for this reason.
    Refused(String),
    /// The peer did not reply, for this reason.
    Silent(String),
}

/// What an empty node does next. All texts are for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Poll again. The text names the peers that the node waits for, and why.
    Wait(String),
    /// Bootstrap the cluster: store this record, then send it to all peers.
    Found(BootstrapRecord),
    /// Store this invitation, then start as a member.
    Adopt(Box<Invitation>),
    /// Poll again, because a running cluster may admit this node.
    Apply(String),
    /// A peer refuses this node.
    Refused(String),
    /// The command lines or bootstrap records contradict each other, so no cluster may be bootstrapped.
    Mismatch(String),
}

/// The state of an empty node that is about to bootstrap or join a cluster.
#[derive(Clone, Debug)]
pub struct EmptyNode {
    own: InitialMember,
    members: Vec<String>,
    cluster: u128,
    answers: BTreeMap<String, BootstrapReply>,
}

impl EmptyNode {
    /// Creates the state of a node whose command line names `members` (sorted, including its own id). `cluster` is the
    /// random id that the cluster gets if this node bootstraps it.
    pub fn new(own: InitialMember, members: Vec<String>, cluster: u128) -> EmptyNode {
        assert!(cluster != 0, "cluster id 0 means none");
        assert!(members.contains(&own.id), "{} must be among its own members {members:?}", own.id);
        assert!(members.is_sorted_by(|a, b| a < b), "members are sorted and distinct: {members:?}");
        EmptyNode { own, members, cluster, answers: BTreeMap::new() }
    }

    /// The ids of the peers, sorted.
    pub fn peers(&self) -> impl Iterator<Item = &String> {
        self.members.iter().filter(|id| **id != self.own.id)
    }

    /// Stores a peer's newest reply. An invitation is only ever replaced by another invitation, because a bootstrap
    /// cannot be undone. From nodes that the command line does not name, only invitations are stored.
    pub fn answered(&mut self, peer: &str, answer: BootstrapReply) {
        let known = matches!(self.answers.get(peer), Some(BootstrapReply::Member(_)));
        let named = self.members.iter().any(|id| id == peer) && peer != self.own.id;
        if matches!(answer, BootstrapReply::Member(_)) || (named && !known) {
            self.answers.insert(peer.to_owned(), answer);
        }
    }

    /// Returns what to do next.
    pub fn step(&self) -> BootstrapStep {
        let invitations = || {
            self.answers.iter().filter_map(|(peer, answer)| match answer {
                BootstrapReply::Member(invitation) => Some((peer, invitation)),
                _ => None,
            })
        };
        // A disk that was admitted twice has a different number in each membership. Only the newest is valid.
        if let Some((member, invitation)) = invitations().max_by_key(|(_, invitation)| invitation.members.id) {
            let cluster = invitation.founding.cluster;
            return match invitations().find(|(_, other)| other.founding.cluster != cluster) {
                Some((other, second)) => BootstrapStep::Mismatch(format!(
                    "{member} belongs to cluster {cluster:032x} and {other} to {:032x}: --peers mixes nodes of two \
                     clusters",
                    second.founding.cluster
                )),
                None => self.adopt(member, invitation),
            };
        }
        for answer in self.answers.values() {
            if let BootstrapReply::Outside(text) = answer {
                return BootstrapStep::Apply(text.clone());
            }
        }
        self.step_without_cluster()
    }

    fn adopt(&self, peer: &str, invitation: &Invitation) -> BootstrapStep {
        match invitation.members.membership.with_uuid(self.own.uuid) {
            Some(member) if member.id == self.own.id => BootstrapStep::Adopt(Box::new(invitation.clone())),
            _ => BootstrapStep::Mismatch(format!(
                "{peer} sent a membership that does not include {} with this disk",
                self.own.id
            )),
        }
    }

    fn step_without_cluster(&self) -> BootstrapStep {
        let mut initial_members = vec![self.own.clone()];
        let mut waiting = Vec::new();
        for peer in self.peers() {
            match self.answers.get(peer) {
                Some(BootstrapReply::Empty { members, .. }) if *members != self.members => {
                    return BootstrapStep::Mismatch(format!(
                        "{peer} was started with the members {} and this node with {}: give all nodes the same set",
                        members.join(","),
                        self.members.join(",")
                    ));
                }
                Some(BootstrapReply::Empty { uuid, .. }) => {
                    initial_members.push(InitialMember { id: peer.clone(), uuid: *uuid })
                }
                Some(BootstrapReply::Refused(reason)) => {
                    return BootstrapStep::Refused(format!("{peer} refuses this node: {reason}"));
                }
                Some(BootstrapReply::Silent(reason)) => waiting.push(format!("{peer} ({reason})")),
                Some(BootstrapReply::Member(_) | BootstrapReply::Outside(_)) | None => {
                    waiting.push(format!("{peer} (not asked yet)"))
                }
            }
        }
        initial_members.sort_by(|a, b| a.id.cmp(&b.id));
        if let Some(twins) = same_uuid(&initial_members) {
            return BootstrapStep::Mismatch(format!(
                "{twins} have the same uuid: a data directory was copied, remove the copy"
            ));
        }
        if !waiting.is_empty() {
            return BootstrapStep::Wait(waiting.join(", "));
        }
        if initial_members.len() > VOTERS_MAX {
            let named = initial_members.len();
            return BootstrapStep::Mismatch(format!(
                "--peers names {named} nodes, and at most {VOTERS_MAX} can bootstrap a cluster: add the others \
                 afterwards"
            ));
        }
        match initial_members.first() {
            Some(first) if first.id != self.own.id => {
                BootstrapStep::Wait(format!("{} (it bootstraps the cluster)", first.id))
            }
            _ => BootstrapStep::Found(BootstrapRecord { cluster: self.cluster, members: initial_members }),
        }
    }
}

fn same_uuid(initial_members: &[InitialMember]) -> Option<String> {
    let mut seen: BTreeMap<u128, &str> = BTreeMap::new();
    for member in initial_members {
        if let Some(twin) = seen.insert(member.uuid, &member.id) {
            return Some(format!("{twin} and {}", member.id));
        }
    }
    None
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{BootstrapReply as Answer, BootstrapStep as Step};

#[cfg(test)]
mod tests;
