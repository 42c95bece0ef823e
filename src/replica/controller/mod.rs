//! The membership controller runs on the leader: it replaces dead members with new machines, and promotes learners to
//! voters. Its rules and operators' commands are the only sources of membership changes, which happen one at a time.
//!
//! | file | what |
//! |---|---|
//! | `mod.rs` | what the leader observes; `handlers/controller.rs` proposes the changes |
//! | `view.rs` | the controller's view of the cluster, and its fault tolerance |
//! | `rules.rs` | which automatic change comes next |
//! | `commands.rs` | operators' commands |
//! | `departures.rs` | the live members that are drained before their removal |
//! | `auto_join.rs` | which nodes may join without a command |
//! | `catch_up.rs` | whether a learner has caught up enough to be promoted |
//! | `upgrade.rs` | whether the members allow a higher feature level; `handlers/upgrade.rs` proposes it |
//!
//! Rules and commands are pure functions of the [`ClusterView`]. Only the membership itself carries over from one
//! leader to the next.

mod auto_join;
pub(super) mod catch_up;
pub mod commands;
pub(crate) mod departures;
pub mod rules;
pub(crate) mod upgrade;
pub mod view;

pub(crate) use auto_join::AutoJoinList;
pub(crate) use upgrade::SupportedLevels;
pub use view::{ClusterView, JoinMode, JoinRequest, MemberHealth, Quorum};

use crate::raft::NodeId;
use crate::replica::controller::catch_up::CatchUpRounds;
use crate::storage::files::membership::Membership;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What the leader observes about the members, published for STATUS. Empty on all other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MembershipStatus {
    /// The health of every member.
    pub contacts: BTreeMap<NodeId, MemberHealth>,
    /// The join requests of nodes that are not members.
    pub applicants: Vec<JoinRequest>,
    /// A member that was silent for this many milliseconds is replaced automatically.
    pub replace_after_ms: Option<u64>,
}

/// The controller's state: what the leader knows in addition to the membership.
#[derive(Debug, Default)]
pub(crate) struct MembershipController {
    pub(super) status: Arc<MembershipStatus>,
    pub(super) catch_up: BTreeMap<NodeId, CatchUpRounds>,
    /// The commit index at the last observation.
    pub(super) committed: u64,
    /// When this node became leader.
    pub(super) leads_since: Option<u64>,
    /// When the next observation is due.
    pub(super) due: u64,
    /// A change of the voters that waits for the future voters to confirm that they are live.
    pub(super) proposal: Option<PendingVoterChange>,
    pub(super) departures: departures::Departures,
    /// No further leadership transfer starts before this time.
    pub(super) handover_due: u64,
    /// Members whose address differs from the one in the membership, with their new addresses.
    pub(crate) addresses: Vec<(NodeId, String)>,
    /// Until this time, a node that is repairing its log may need entries that only a silent member has.
    pub(super) repairing_until: u64,
    /// The nodes that may join without a command; `None` for all.
    pub(super) eligible: Option<Arc<AutoJoinList>>,
    /// The feature levels that the peers support; `None` if the host does not report them.
    pub(super) levels: Option<Arc<SupportedLevels>>,
    pub(super) origin: upgrade::ClusterOrigin,
    /// The term in which this node stopped keeping clients waiting for the first upgrade.
    pub(super) unblocked_term: u64,
}

/// A change of the voters that is not in the log yet.
///
/// A change takes effect as soon as it is in the log. If the new quorum then needs a voter that has just died, or whose
/// disk hangs, the cluster stalls, permanently if that disk is lost. So a majority of the future voters must first make
/// a no-op durable.
#[derive(Debug)]
pub(super) struct PendingVoterChange {
    pub(super) next: Membership,
    /// The index of that no-op.
    pub(super) entry: u64,
    /// After this time the change is dropped, and the next observation or the repeated command decides again.
    pub(super) until: u64,
}

impl MembershipController {
    /// See [`MembershipStatus`].
    pub(crate) fn status(&self) -> Arc<MembershipStatus> {
        Arc::clone(&self.status)
    }

    /// Replaces the list of join requests.
    pub(crate) fn set_join_requests(&mut self, requests: Vec<JoinRequest>) {
        Arc::make_mut(&mut self.status).applicants = requests;
    }
}

// Names in release 0.1.0.
#[doc(hidden)]
pub use self::{
    ClusterView as View, JoinMode as Wish, JoinRequest as Applicant, MemberHealth as Contact,
    MembershipStatus as Outlook, commands as orders,
};

#[cfg(test)]
mod tests;
