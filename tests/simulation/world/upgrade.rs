//! The operator who restarts nodes with a new release, and raises the feature level. An old release is the same code,
//! except that it announces no level and never upgrades the cluster.

use apexkv::replica::control::Control;
use apexkv::runtime::mailbox::bounded;

use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::node::position_of;
use crate::simulation::world::{SimEvent, World};

/// The interval at which the operator repeats the upgrade command.
const RETRY_INTERVAL: Time = 100 * MILLISECOND;

impl World {
    /// Sends the upgrade command to the leader, and again until the upgrade is committed.
    pub(crate) fn order_upgrade(&mut self) {
        if self.oracle.levels.raised_at.is_some() {
            return;
        }
        self.wants_upgrade = true;
        self.schedule(self.now + RETRY_INTERVAL, SimEvent::Upgrade);
        let Some(leader) = self.leader() else { return };
        // An old release does not know the command.
        if self.members[leader].running().has_new_release {
            self.post_control(leader, Control::Upgrade(bounded(1).0));
        }
    }
}

/// Whether the operator waits for an upgrade that no member prevents.
pub(crate) fn upgrade_is_due(world: &World, isolated: u64) -> bool {
    let allows = |node: usize| {
        let process = world.members.get(node).and_then(|member| member.process.as_ref());
        isolated >> node & 1 == 0 && process.is_some_and(|process| process.has_new_release)
    };
    let all_allow = || {
        world
            .newest_members()
            .is_some_and(|newest| newest.membership.members.iter().all(|it| allows(position_of(it.number))))
    };
    world.wants_upgrade && world.oracle.levels.raised_at.is_none() && all_allow()
}
