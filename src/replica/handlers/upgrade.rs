//! Raises the cluster's feature level: on an operator's command, or automatically in a new cluster.
//!
//! The level is part of the membership, so an upgrade is a membership entry with the same members. It is proposed only
//! if the current process of every member supports the level, and features may be used once it is committed.
//!
//! Every cluster starts at level 1. The leader upgrades it unasked if its [`ClusterOrigin`] allows that. The first
//! clients wait for the upgrade, so that they find all features.

use crate::raft::{ConfigChangeError, NodeId};
use crate::replica::Replica;
use crate::replica::controller::SupportedLevels;
use crate::replica::controller::commands::CommandVerdict;
use crate::replica::controller::upgrade::{ClusterOrigin, UpgradeBlockers};
use crate::storage::files::cluster_id;
use crate::storage::files::membership::{LEVEL, LEVEL_MAX, Membership};
use crate::storage::files::reserved::EVENT_NAMES;
use std::sync::Arc;

/// How long the leader of a new cluster keeps clients waiting for members that have not connected yet, in milliseconds.
const FIRST_UPGRADE_WAIT_MS: u64 = 10_000;
/// The level that a [`ClusterOrigin::Mixed`] cluster reaches unasked, as it does under a leader of 0.2.0.
const MIXED_LEVEL: u32 = 2;
const OLD_EVENTS: &str = "; keyspace notifications keep their names: for those of Redis, run `apexkv-client config \
                          keyspace-event-names redis`";

impl<C: Clone> Replica<C> {
    /// Allows upgrades. The host must keep `levels` up to date.
    pub(in crate::replica) fn enable_upgrades(&mut self, levels: Arc<SupportedLevels>) {
        self.controller.levels = Some(levels);
        self.controller.origin = self.origin_at_startup();
    }

    fn origin_at_startup(&self) -> ClusterOrigin {
        let is_initial_member = self.membership().member(self.node.id()).is_some();
        if let Some(level) = cluster_id::marked_level(self.log.cluster()) {
            ClusterOrigin::New(level)
        } else if self.node.term() == 0 && is_initial_member {
            ClusterOrigin::Mixed
        } else {
            ClusterOrigin::Inherited
        }
    }

    /// The feature level of the committed membership. No record of a higher level may be proposed.
    pub(crate) fn level(&self) -> u32 {
        self.committed_membership().membership.level
    }

    /// Whether this leader keeps clients waiting because a new cluster is about to upgrade itself. Once false, it stays
    /// false for the term.
    pub(crate) fn awaits_first_upgrade(&self) -> bool {
        self.may_upgrade_unasked() && self.controller.unblocked_term != self.node.term() && !self.is_in_use()
    }

    fn may_upgrade_unasked(&self) -> bool {
        self.node.is_leader() && self.level() < self.unasked_level()
    }

    /// The highest level that the cluster may reach without an operator's command.
    fn unasked_level(&self) -> u32 {
        match self.controller.origin {
            ClusterOrigin::New(level) => level,
            ClusterOrigin::Mixed if self.log.first() == 1 && !self.log.holds_commands() => MIXED_LEVEL,
            ClusterOrigin::Mixed | ClusterOrigin::Inherited => LEVEL,
        }
    }

    /// Whether clients are known to have written. They do not wait for the upgrade again after each election.
    fn is_in_use(&self) -> bool {
        self.log.holds_commands() || self.applier.store().keys() > 0
    }

    /// Upgrades a new cluster as soon as all members allow it, or lets clients in without the upgrade.
    pub(crate) fn upgrade_new_cluster(&mut self) {
        if !self.may_upgrade_unasked() {
            return;
        }
        if self.is_in_use() {
            self.controller.unblocked_term = self.node.term();
        }
        if self.membership().level > self.level() {
            return;
        }
        let blockers = self.upgrade_blockers(self.unasked_level());
        if blockers.is_empty() {
            let proposed = self.propose_upgrade(blockers.level);
            if proposed.is_ok() {
                return;
            }
        }
        let is_late = self.controller.leads_since.is_some_and(|since| self.now >= since + FIRST_UPGRADE_WAIT_MS);
        if self.awaits_first_upgrade() && (is_late || !blockers.too_old.is_empty()) {
            self.controller.unblocked_term = self.node.term();
            let is_automatic = matches!(self.controller.origin, ClusterOrigin::New(_));
            let then = if is_automatic { "It then upgrades itself" } else { "Then run apexkv-client upgrade" };
            log::warn!(
                target: "feature_level",
                "this new cluster serves clients at feature level {}, without newer features: {}. {then}",
                self.level(),
                blockers.describe()
            );
        }
    }

    /// Evaluates an operator's upgrade command, and starts to execute it. The error is the leader, if this node knows
    /// it.
    pub(crate) fn execute_upgrade(&mut self) -> Result<CommandVerdict, Option<NodeId>> {
        if !self.node.is_leader() {
            return Err(self.node.leader());
        }
        if self.level() >= LEVEL_MAX {
            let has_chosen_events = cluster_id::defaults_to_redis_events(self.log.cluster())
                || self.applier.is_within_entry()
                || self.applier.store().lookup(EVENT_NAMES).is_some();
            let note = if has_chosen_events { "" } else { OLD_EVENTS };
            return Ok(CommandVerdict::Done(format!("the cluster is at feature level {}{note}", self.level())));
        }
        if self.membership().level == self.level() {
            let blockers = self.upgrade_blockers(LEVEL_MAX);
            // The command is repeated until it is done, so it may just have raised the level as far as it can.
            if !blockers.too_old.is_empty() && self.level() > LEVEL {
                let text = format!("the cluster is at feature level {}; {}", self.level(), blockers.describe());
                return Ok(CommandVerdict::Done(text));
            }
            if !blockers.too_old.is_empty() {
                return Ok(CommandVerdict::Refused(blockers.describe()));
            }
            if !blockers.down.is_empty() {
                return Ok(CommandVerdict::Waits(blockers.describe()));
            }
            if let Err(refused) = self.propose_upgrade(blockers.level) {
                return Ok(CommandVerdict::Busy(self.explain(refused)));
            }
        }
        Ok(CommandVerdict::Waits(format!("raising the feature level to {}", self.membership().level)))
    }

    fn upgrade_blockers(&self, goal: u32) -> UpgradeBlockers {
        // The link of a machine that has lost power stays open for some seconds.
        let responds =
            |member| self.node.contact(member).is_some_and(|contact| u64::from(contact.silent) < self.node.patience());
        UpgradeBlockers::find(self.membership(), goal, |member| {
            if member == self.node.id() {
                Some(LEVEL_MAX)
            } else if responds(member) {
                self.controller.levels.as_ref()?.of(member)
            } else {
                None
            }
        })
    }

    fn propose_upgrade(&mut self, level: u32) -> Result<(), ConfigChangeError> {
        // A pending change of the voters holds a copy of the membership, with the old level.
        if self.controller.proposal.is_some() {
            return Err(ConfigChangeError::UnderWay);
        }
        let upgraded = Membership { level, ..Membership::clone(self.membership()) };
        self.change_members(&upgraded)?;
        Ok(())
    }
}
