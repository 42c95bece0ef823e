//! Whether the cluster's feature level can be raised: which level each member supports, and which members are in the
//! way.

use crate::raft::NodeId;
use crate::storage::files::membership::Membership;
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// The highest feature level that each connected peer supports, from the hello of its control link. Shared between the
/// peer port and the membership controller. A level is forgotten when the link closes, because the peer may come back
/// with another release.
#[derive(Debug, Default)]
pub(crate) struct SupportedLevels(Mutex<BTreeMap<NodeId, u32>>);

impl SupportedLevels {
    pub(crate) fn set(&self, peer: NodeId, level: u32) {
        self.0.lock().insert(peer, level);
    }

    pub(crate) fn forget(&self, peer: NodeId) {
        self.0.lock().remove(&peer);
    }

    /// Returns `None` if the peer is not connected.
    pub(crate) fn of(&self, peer: NodeId) -> Option<u32> {
        self.0.lock().get(&peer).copied()
    }
}

/// Who founded the cluster, which decides whether it may be upgraded unasked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ClusterOrigin {
    /// An older release, or a restore. The operator may want to go back.
    #[default]
    Inherited,
    /// This process, together with nodes of release 0.1.0. There is nothing to go back to until the first write.
    Mixed,
    /// Members that all supported this level, which is marked in the cluster's id.
    New(u32),
}

/// The ids of the members, learners included, that prevent an upgrade to `level`.
#[derive(Debug, Default)]
pub(crate) struct UpgradeBlockers {
    pub(crate) level: u32,
    pub(crate) too_old: Vec<String>,
    pub(crate) down: Vec<String>,
}

impl UpgradeBlockers {
    /// Examines the next step towards `goal`: the highest level that all responding members support, and at least the
    /// next one. `supported` returns the level that a member supports, or `None` if it does not respond.
    pub(crate) fn find(
        membership: &Membership,
        goal: u32,
        supported: impl Fn(NodeId) -> Option<u32>,
    ) -> UpgradeBlockers {
        let common = membership.members.iter().filter_map(|member| supported(member.number)).fold(goal, u32::min);
        let mut blockers = UpgradeBlockers { level: common.max(membership.level + 1), ..UpgradeBlockers::default() };
        for member in &membership.members {
            match supported(member.number) {
                Some(level) if level >= blockers.level => {}
                Some(_) => blockers.too_old.push(member.id.clone()),
                None => blockers.down.push(member.id.clone()),
            }
        }
        blockers
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.too_old.is_empty() && self.down.is_empty()
    }

    /// Names the members and the remedy.
    pub(crate) fn describe(&self) -> String {
        let too_old = self.too_old.join(", ");
        let down = self.down.join(", ");
        let mut text = format!("feature level {} needs every member", self.level);
        if !too_old.is_empty() {
            text.push_str(&format!("; too old: {too_old} (restart with the new release)"));
        }
        if !down.is_empty() {
            text.push_str(&format!("; down: {down} (start, replace or remove)"));
        }
        text
    }
}
