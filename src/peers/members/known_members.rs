//! All nodes that this node believes may be members.
//!
//! Quorums are counted only by the membership in the local log (`raft/membership.rs`). Links, however, are opened to
//! every possible member, because the local log may be out of date and its next leader may be a node that it does not
//! list yet.

use crate::peers::wire::handshake::{Hello, Invitation, RejectionCause};
use crate::raft::{EntryId, NodeId};
use crate::replica::position::Position;
use crate::storage::files::identity::BootstrapRecord;
use crate::storage::files::membership::{Member, MembershipEntry, Plan, Role};
use std::sync::Arc;

/// The union of the memberships that this node knows: in force, committed, and reported by others.
#[derive(Clone, Debug)]
pub struct KnownMembers {
    /// The newest membership in the local log.
    in_force: MembershipEntry,
    /// The newest membership that is known to be committed.
    committed: MembershipEntry,
    /// The newest membership from another node's log, or from a local log that was lost.
    reported: MembershipEntry,
}

impl KnownMembers {
    /// Knows only the initial members.
    pub fn founded(bootstrap: &BootstrapRecord) -> KnownMembers {
        KnownMembers::new(bootstrap, MembershipEntry::founded(bootstrap))
    }

    /// Knows the initial members and `seen`, the newest membership that this node has ever seen. Nothing else is known
    /// until the log is open.
    pub fn new(bootstrap: &BootstrapRecord, seen: MembershipEntry) -> KnownMembers {
        let initial = MembershipEntry::founded(bootstrap);
        KnownMembers { in_force: initial.clone(), committed: initial, reported: seen }
    }

    /// Combines the memberships in the local log with one that was `reported` from elsewhere.
    pub fn of(bootstrap: &BootstrapRecord, position: &Position, reported: &MembershipEntry) -> KnownMembers {
        let known =
            |members: &Option<MembershipEntry>| members.clone().unwrap_or_else(|| MembershipEntry::founded(bootstrap));
        let in_force = known(&position.members);
        let committed = known(&position.committed_members);
        // Up to its commit index, the local log has every valid membership. Any other one in that range was truncated.
        // Until the Raft thread runs, the position has that index, but no memberships.
        let is_lost = position.members.is_some() && reported.id.index <= position.commit;
        KnownMembers { reported: if is_lost { in_force.clone() } else { reported.clone() }, in_force, committed }
    }

    /// Adopts a committed membership from another node, if it is newer.
    pub fn learn(&mut self, committed: MembershipEntry) {
        if committed.id > self.committed.id {
            self.committed = committed;
        }
    }

    /// The newest membership, which may not be committed.
    pub fn newest(&self) -> &MembershipEntry {
        let newer = if self.reported.id > self.in_force.id { &self.reported } else { &self.in_force };
        if self.committed.id > newer.id { &self.committed } else { newer }
    }

    /// Returns each possible member once.
    pub fn members(&self) -> impl Iterator<Item = &Member> {
        let all = [self.newest(), &self.in_force, &self.reported, &self.committed].map(|known| &*known.membership);
        let is_first =
            move |at: usize, member: &Member| all[..at].iter().all(|newer| newer.member(member.number).is_none());
        let members =
            (0..all.len()).flat_map(move |at| all[at].members.iter().filter(move |member| is_first(at, member)));
        members.filter(|member| self.removal_of(member.number).is_none())
    }

    /// The member with this number.
    pub fn member(&self, number: NodeId) -> Option<&Member> {
        self.members().find(|member| member.number == number)
    }

    /// Returns the newest member with this id. Two members share an id while one replaces the other.
    pub fn named(&self, id: &str) -> Option<&Member> {
        self.members().filter(|member| member.id == id).max_by_key(|member| member.number)
    }

    /// Returns the member that sent this hello.
    pub fn sender(&self, hello: &Hello) -> Option<&Member> {
        self.members().find(|member| member.uuid == hello.uuid && member.id == hello.id)
    }

    /// Returns the committed entry that shows that the member with this number has been removed. Numbers are never
    /// reused, so this is final.
    pub fn removal_of(&self, number: NodeId) -> Option<EntryId> {
        let MembershipEntry { id, membership } = &self.committed;
        let was_given = (1..=membership.last_number).contains(&number.0);
        (was_given && membership.member(number).is_none()).then_some(*id)
    }

    /// Returns the highest member number that is known to be assigned.
    pub fn last_number(&self) -> u32 {
        self.committed.membership.last_number
    }

    /// Returns the feature level that is known to be committed.
    pub(crate) fn level(&self) -> u32 {
        self.committed.membership.level
    }

    /// Returns the invitation for the sender of `hello`, or `None` if the committed membership does not include it.
    pub fn invitation_of(&self, hello: &Hello, bootstrap: &BootstrapRecord) -> Option<Invitation> {
        let member = self.committed.membership.with_uuid(hello.uuid)?;
        (member.id == hello.id).then(|| self.tell(bootstrap))
    }

    /// Returns the rejection cause for a node that is not a member.
    pub fn refuse(&self, cluster: u128, leader: Option<(String, String)>) -> RejectionCause {
        RejectionCause::NoMember { cluster, entry: self.committed.id, leader }
    }

    /// Whether this node is the only voter, and has therefore assigned every member number itself. All known
    /// memberships must agree, because after a quarantine the log may hold only an older one.
    pub fn is_sole_voter(&self, own: NodeId) -> bool {
        [&self.committed, &self.in_force, self.newest()].iter().all(|known| known.membership.is_sole_voter(own))
    }

    /// Adds the sender of an authenticated hello if no known membership includes it. It was admitted while this node
    /// was away, and can report the current members. Until it has, it is treated as a learner.
    pub fn meet(&mut self, hello: &Hello) {
        let number = hello.number;
        if number.0 <= self.last_number() || self.member(number).is_some() {
            return;
        }
        let member = Member {
            number,
            role: Role::Learner,
            plan: Plan::Stay,
            replaces: None,
            uuid: hello.uuid,
            id: hello.id.clone(),
            address: hello.reached_at().to_owned(),
        };
        Arc::make_mut(&mut self.reported.membership).members.push(member);
    }

    /// Returns the committed membership, for a peer that is repairing its log.
    pub fn tell(&self, bootstrap: &BootstrapRecord) -> Invitation {
        Invitation { founding: bootstrap.clone(), members: self.committed.clone() }
    }
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::KnownMembers as Roll;

#[cfg(test)]
mod tests;
