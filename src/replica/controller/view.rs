//! The controller's view of the cluster: the membership, the health of each member, and the join requests. Also
//! computes the fault tolerance, against which every change is checked.

use crate::raft::{NodeId, quorum};
use crate::storage::files::membership::{Member, Membership, Role};
use std::collections::BTreeMap;

/// How a node that is not a member wants to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinMode {
    /// It waits until an operator adds it.
    Wait,
    /// It joins automatically, and becomes a voter when that helps.
    Join,
    /// It joins automatically, and stays a learner.
    Learn,
}

/// A request from a node that is not a member. The node has proved that it is reachable at its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// The uuid of its data directory. Members keep it secret.
    pub uuid: u128,
    /// Its `--id`.
    pub id: String,
    /// The address at which other nodes reach it.
    pub address: String,
    /// How it wants to join.
    pub wish: JoinMode,
}

/// The health of a member, as the leader sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemberHealth {
    /// Milliseconds since the member's last message in this term.
    pub silent_ms: u64,
    /// It was heard from within an election timeout, and takes part in commits.
    pub live: bool,
    /// It could also lead: its disk works and has space, and its log is intact.
    pub able: bool,
    /// For a learner: it follows the log as fast as a voter.
    pub caught_up: bool,
    /// The percentage of the log that the member has.
    pub percent: u8,
}

/// The input of the controller's rules and of operators' commands.
#[derive(Clone, Copy, Debug)]
pub struct ClusterView<'a> {
    /// The current membership, which is committed.
    pub membership: &'a Membership,
    /// This node, the leader.
    pub own: NodeId,
    /// The health of each member, including the leader.
    pub contacts: &'a BTreeMap<NodeId, MemberHealth>,
    /// The join requests of nodes that are not members.
    pub applicants: &'a [JoinRequest],
    /// A member counts as silent after this many milliseconds without a message. It may then be replaced on an
    /// operator's command, or once a replacement has caught up.
    pub silent_after_ms: u64,
    /// A member that was silent for this many milliseconds may be replaced automatically, and nodes may join
    /// automatically. With `None`, only operators change the membership.
    pub replace_after_ms: Option<u64>,
    /// Members whose address differs from the one in the membership, with their new addresses.
    pub addresses: &'a [(NodeId, String)],
    /// A node is searching all others for entries that its log lacks, so no disk may be given up without a command.
    pub mending: bool,
    /// Enough time has passed since the last leadership transfer. Each one that fails stalls all writes for an election
    /// timeout.
    pub may_hand_over: bool,
}

impl<'a> ClusterView<'a> {
    pub(super) fn health(&self, number: NodeId) -> MemberHealth {
        self.contacts.get(&number).copied().unwrap_or_default()
    }

    pub(super) fn is_silent(&self, number: NodeId) -> bool {
        self.health(number).silent_ms >= self.silent_after_ms
    }

    /// Whether the member could vote or lead immediately, without making the others wait.
    pub(super) fn is_fit(&self, number: NodeId) -> bool {
        let contact = self.health(number);
        contact.live && contact.able && contact.caught_up
    }

    /// Whether leadership may be transferred to `to`, or with `None` to any voter. The leader accepts no writes until
    /// the target has the whole log, so a target that is behind must catch up first.
    pub(super) fn has_transfer_target(&self, to: Option<NodeId>) -> bool {
        let mut others =
            self.membership.members.iter().filter(|member| member.role == Role::Voter && member.number != self.own);
        self.may_hand_over && others.any(|voter| to.is_none_or(|to| to == voter.number) && self.is_fit(voter.number))
    }

    /// Returns the newest member with this id. Two members share an id only while one is replacing the other.
    pub(super) fn named(&self, id: &str) -> Option<&'a Member> {
        self.membership.members.iter().rev().find(|member| member.id == id)
    }

    /// Returns the join request with this id, if there is exactly one. If there are several, an operator must find out
    /// which one is meant.
    pub(super) fn join_request(&self, id: &str) -> Option<&'a JoinRequest> {
        // The list may be older than the membership.
        let is_new = |request: &&JoinRequest| self.membership.with_uuid(request.uuid).is_none();
        let mut named = self.applicants.iter().filter(|request| request.id == id).filter(is_new);
        let first = named.next()?;
        if named.next().is_some() { None } else { Some(first) }
    }

    /// Returns the member that `member` replaces, as long as it has not been removed.
    pub(super) fn replaced_by(&self, member: &Member) -> Option<&'a Member> {
        self.membership.member(member.replaces?)
    }

    /// Returns the member that is replacing `number`, or has replaced it.
    pub(super) fn replacement_of(&self, number: NodeId) -> Option<&'a Member> {
        self.membership.members.iter().rev().find(|member| member.replaces == Some(number))
    }

    /// The quorum that the membership `next` would have now.
    pub fn quorum_of(&self, next: &Membership) -> Quorum {
        let voters = || next.members.iter().filter(|member| member.role == Role::Voter);
        let live = voters().filter(|voter| self.health(voter.number).live).count();
        Quorum { voters: voters().count(), live }
    }
}

/// The number of voters, and how many of them are live.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quorum {
    /// The number of voters.
    pub voters: usize,
    /// The number of voters that could take part in a commit now.
    pub live: usize,
}

impl Quorum {
    /// How many voters make a majority.
    pub fn needed(self) -> usize {
        quorum::majority(self.voters)
    }

    /// Whether a majority of the voters is live.
    pub fn decides(self) -> bool {
        self.live >= self.needed()
    }

    /// How many of the live voters may fail without stopping the cluster.
    pub fn may_fail(self) -> usize {
        self.live.saturating_sub(self.needed())
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{ClusterView as View, JoinMode as Wish, JoinRequest as Applicant, MemberHealth as Contact};
