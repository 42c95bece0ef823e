//! The controller's rules, as a pure function: which automatic membership change comes next. All plans are stored in
//! the membership, so the next leader continues where the last one stopped.
//!
//! A dead member is removed *before* its replacement is promoted, so that the new machine may safely die at any moment.
//! A live member is removed *after* the promotion. Either way, fault tolerance between the two changes is never lower
//! than before.

use crate::raft::NodeId;
use crate::replica::controller::view::{ClusterView, JoinMode, JoinRequest};
use crate::storage::files::membership::{Member, Membership, Plan, Role, VOTERS_MAX};

/// A replacement that has been silent for this long is removed if the old member is back.
const GIVE_UP_MS: u64 = 30_000;

/// What the leader does next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControllerAction {
    /// Propose this membership.
    Change(Membership),
    /// Transfer leadership, because the leader itself is to be removed.
    HandOver,
}

/// A rule returns all the changes that would help.
type Rule = fn(&ClusterView<'_>) -> Vec<Membership>;

/// Returns the first change that the cluster can afford.
pub fn next_step(view: &ClusterView<'_>) -> Option<ControllerAction> {
    // These two complete operators' commands. They may lower the fault tolerance, because the second half of a move
    // only takes back what the first half added.
    let commanded: [Rule; 2] = [finish_move, free_voter_slot];
    let automatic: [Rule; 6] = [replace, promote, give_up, add_replacement, admit, update_addresses];
    let commanded = commanded.iter().flat_map(|rule| rule(view)).filter(|next| is_affordable(view, next, true));
    let automatic = automatic
        .iter()
        .flat_map(|rule| rule(view))
        .filter(|next| is_affordable(view, next, false) && !endangers_data(view, next));
    let mut steps = commanded.chain(automatic).map(|next| {
        if next.member(view.own).is_none() { ControllerAction::HandOver } else { ControllerAction::Change(next) }
    });
    // A leader that is to be removed makes the other changes until it has a transfer target.
    steps.find(|step| *step != ControllerAction::HandOver || view.has_transfer_target(None))
}

/// Whether the cluster keeps a quorum after the change and, unless `may_tolerate_less`, its fault tolerance.
fn is_affordable(view: &ClusterView<'_>, next: &Membership, may_tolerate_less: bool) -> bool {
    if next.fault().is_some() {
        return false;
    }
    // Learners do not affect the quorum.
    if next.config().voters == view.membership.config().voters {
        return true;
    }
    let before = view.quorum_of(view.membership);
    let after = view.quorum_of(next);
    after.decides() && (may_tolerate_less || after.may_fail() >= before.may_fail())
}

/// Whether the change permanently gives up a disk while another node is looking for entries that only this disk may
/// have.
fn endangers_data(view: &ClusterView<'_>, next: &Membership) -> bool {
    view.mending && view.membership.members.iter().any(|member| next.member(member.number).is_none())
}

/// A planned move: the new member is a voter, so remove the old one.
fn finish_move(view: &ClusterView<'_>) -> Vec<Membership> {
    let moved =
        view.membership.members.iter().filter(|member| member.role == Role::Voter && view.health(member.number).live);
    moved.filter_map(|member| Some(without(view.membership, view.replaced_by(member)?.number))).collect()
}

/// A planned move at the maximum number of voters: remove the old member first.
fn free_voter_slot(view: &ClusterView<'_>) -> Vec<Membership> {
    if view.membership.config().voters.len() != VOTERS_MAX {
        return Vec::new();
    }
    let moves = ready(view).filter(|learner| learner.plan == Plan::Vote);
    moves.filter_map(|learner| Some(without(view.membership, view.replaced_by(learner)?.number))).collect()
}

/// A learner is ready to replace another member.
fn replace(view: &ClusterView<'_>) -> Vec<Membership> {
    let change = |learner: &Member| {
        let old = view.replaced_by(learner)?;
        if old.role == Role::Learner || view.is_silent(old.number) {
            return Some(without(view.membership, old.number));
        }
        // Unless this is a planned move, two machines have the same name, and an operator must stop one of them.
        (learner.plan == Plan::Vote).then(|| with_promoted(view.membership, learner.number))
    };
    ready(view).filter_map(change).collect()
}

/// Promotes a learner as soon as that helps.
fn promote(view: &ClusterView<'_>) -> Vec<Membership> {
    let voters = view.membership.config().voters.len();
    let free = || ready(view).filter(|learner| view.replaced_by(learner).is_none());
    let has_pair = free().count() >= 2 && voters + 2 <= VOTERS_MAX;
    let helps = voters.is_multiple_of(2) || has_pair;
    let mut useful: Vec<&Member> =
        free().filter(|learner| helps || learner.plan == Plan::Vote || learner.replaces.is_some()).collect();
    // A vacancy goes to the learner that was meant to fill it.
    useful.sort_by_key(|learner| learner.replaces.is_none());
    useful.into_iter().map(|learner| with_promoted(view.membership, learner.number)).collect()
}

/// Returns the learners that are meant to become voters, and are ready for it.
fn ready<'a>(view: &ClusterView<'a>) -> impl Iterator<Item = &'a Member> {
    let view = *view;
    let learners =
        view.membership.members.iter().filter(|member| member.role == Role::Learner && member.plan != Plan::Stay);
    learners.filter(move |learner| view.is_fit(learner.number))
}

/// Removes a replacement that has gone silent and is no longer needed.
fn give_up(view: &ClusterView<'_>) -> Vec<Membership> {
    let is_needless = |learner: &&Member| {
        let is_back = view.replaced_by(learner).is_some_and(|old| !view.is_silent(old.number));
        let is_gone = view.health(learner.number).silent_ms >= GIVE_UP_MS;
        learner.role == Role::Learner && learner.plan == Plan::VoteIfUseful && is_back && is_gone
    };
    view.membership.members.iter().filter(is_needless).map(|learner| without(view.membership, learner.number)).collect()
}

/// An empty machine responds at the address of a silent member: add it as a learner that replaces that member.
fn add_replacement(view: &ClusterView<'_>) -> Vec<Membership> {
    let Some(timeout) = view.replace_after_ms else { return Vec::new() };
    let change = |request: &JoinRequest| {
        let old = view.named(&request.id)?;
        let is_gone = view.health(old.number).silent_ms >= timeout;
        let is_replaceable = is_gone && old.number != view.own && view.replacement_of(old.number).is_none();
        let is_only_request = view.join_request(&request.id).is_some();
        let is_reached = request.address == old.address || request.address == old.id;
        if is_replaceable && is_only_request && is_reached {
            with_replacement(view.membership, request, old.number)
        } else {
            None
        }
    };
    view.applicants.iter().filter_map(change).collect()
}

/// Stores a member's new address. Otherwise, members that know only the old one could not find it after a restart.
fn update_addresses(view: &ClusterView<'_>) -> Vec<Membership> {
    let mut next = view.membership.clone();
    for member in &mut next.members {
        if let Some((_, address)) = view.addresses.iter().find(|(number, _)| *number == member.number) {
            member.address = address.clone();
        }
    }
    if next == *view.membership { Vec::new() } else { vec![next] }
}

/// Adds the nodes that ask to join automatically.
fn admit(view: &ClusterView<'_>) -> Vec<Membership> {
    if view.replace_after_ms.is_none() {
        return Vec::new();
    }
    let change = |request: &JoinRequest| {
        let plan = match request.wish {
            JoinMode::Wait => return None,
            JoinMode::Join => Plan::VoteIfUseful,
            JoinMode::Learn => Plan::Stay,
        };
        let is_new = view.named(&request.id).is_none() && view.join_request(&request.id).is_some();
        if is_new { with_learner(view.membership, request, plan, None) } else { None }
    };
    view.applicants.iter().filter_map(change).collect()
}

/// Returns the membership with one more learner, or `None` if it is full or a member already has this data directory.
pub(super) fn with_learner(
    membership: &Membership,
    request: &JoinRequest,
    plan: Plan,
    replaces: Option<NodeId>,
) -> Option<Membership> {
    let mut next = membership.clone();
    next.last_number += 1;
    next.members.push(Member {
        number: NodeId(next.last_number),
        role: Role::Learner,
        plan,
        replaces,
        uuid: request.uuid,
        id: request.id.clone(),
        address: request.address.clone(),
    });
    next.fault().is_none().then_some(next)
}

/// Returns the membership in which a joining node is to replace `old`. If `old` is a learner, it is replaced
/// immediately.
pub(super) fn with_replacement(membership: &Membership, request: &JoinRequest, old: NodeId) -> Option<Membership> {
    let member = membership.member(old)?;
    if member.role == Role::Learner {
        return with_learner(&without(membership, old), request, member.plan, member.replaces);
    }
    with_learner(membership, request, Plan::VoteIfUseful, Some(old))
}

/// The membership without one member.
pub(super) fn without(membership: &Membership, number: NodeId) -> Membership {
    let mut next = membership.clone();
    next.members.retain(|member| member.number != number);
    next
}

/// The membership with a learner promoted to voter.
fn with_promoted(membership: &Membership, number: NodeId) -> Membership {
    let mut next = membership.clone();
    for member in next.members.iter_mut().filter(|member| member.number == number) {
        member.role = Role::Voter;
        member.plan = Plan::Stay;
    }
    next
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::ControllerAction as Step;
