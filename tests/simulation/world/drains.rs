//! Nodes that drain before a stop or their removal, and the invariant of removals: a member that responds is removed
//! only after its drain has ended or timed out.

use std::collections::{BTreeMap, BTreeSet};

use apexkv::raft::NodeId;
use apexkv::replica::Replica;
use apexkv::replica::controller::departures::PublishedDepartures;
use apexkv::replica::event::Event;
use apexkv::service::cluster::drain::DrainPhase;

use crate::simulation::plan::{SECOND, Time};
use crate::simulation::world::World;
use crate::simulation::world::node::number_of;

/// The leader waits so long for a drain, and not at all for a member that has been silent for `SILENT_MS`.
const TIMEOUT_MS: u64 = 20_000;
const SILENT_MS: u32 = 3_000;
/// A drained node serves again once its leader has not asked for so long.
const REOPEN_AFTER: Time = 3 * SECOND;

#[derive(Default)]
pub(super) struct NodeDrain {
    /// The members that this node asks to drain.
    pub(super) departures: PublishedDepartures,
    /// When this node's own drain ends.
    ends_at: Time,
    reopens_at: Time,
    /// `None` unless this node leads.
    removals: Option<RemovalWitness>,
}

/// The facts that a leader has known about the other members.
#[derive(Default)]
struct RemovalWitness {
    members: Vec<NodeId>,
    /// When the leader first asked each member to drain, in milliseconds of its own clock.
    asked_at: BTreeMap<NodeId, u64>,
    drained: BTreeSet<NodeId>,
    /// Until when each member may be removed for its silence. A change of the voters first waits for a no-op.
    silent_until: BTreeMap<NodeId, u64>,
}

impl World {
    /// Takes a step of a node's main thread.
    pub(super) fn follow_drain(&mut self, node: usize) {
        if !self.plan.drains {
            return;
        }
        let process = self.members[node].running_mut();
        let heard = process.position.latest().leader.and_then(|leader| process.vitals.heard.get(&leader));
        if let Some(stats) = heard.filter(|stats| stats.departing.contains(&number_of(node))) {
            process.drain.reopens_at = stats.sent_at + REOPEN_AFTER;
        }
        let is_stopping = process.stopping.is_some();
        let must_leave = is_stopping || self.now < process.drain.reopens_at;
        match process.shared.drain.phase() {
            _ if !must_leave => process.shared.drain.publish(DrainPhase::None),
            DrainPhase::None => {
                let hangs = !is_stopping && self.random.per_mille(500);
                process.drain.ends_at = self.now + if hangs { 30 * SECOND } else { self.random.below(SECOND) };
                process.shared.drain.publish(DrainPhase::Announced);
                self.wake_soon(node);
            }
            DrainPhase::Drained if is_stopping => self.post(node, Event::Shutdown),
            _ if self.now >= process.drain.ends_at => process.shared.drain.publish(DrainPhase::Drained),
            _ => {}
        }
    }

    /// Whether a leader may still remove a member on its own, after the operator has given up.
    pub(super) fn has_departures(&self) -> bool {
        self.processes(0).any(|process| !process.drain.departures.lock().is_empty())
    }

    /// Checks the members that a leader has removed in this turn.
    pub(super) fn check_removals(&mut self, node: usize, replica: &Replica<u64>) {
        let now_ms = replica.now;
        let process = self.members[node].running_mut();
        if !self.plan.drains || !replica.is_leader() {
            process.drain.removals = None;
            return;
        }
        let witness = process.drain.removals.get_or_insert_default();
        let departing = process.drain.departures.lock().clone();
        for member in &departing {
            witness.asked_at.entry(*member).or_insert(now_ms);
        }
        for &member in &witness.members {
            if process.vitals.heard.get(&member).is_some_and(|stats| stats.has_drained) {
                witness.drained.insert(member);
            }
            // The tick of the turn that removes a member adds up to one heartbeat interval to its silence.
            let next_tick = self.plan.settings.heartbeat_ticks;
            if replica.node().contact(member).is_some_and(|contact| contact.silent + next_tick >= SILENT_MS) {
                witness.silent_until.insert(member, now_ms + self.plan.limits.disk_stall_ms + 2 * u64::from(next_tick));
            }
            if replica.membership().member(member).is_some() {
                continue;
            }
            if witness.drained.contains(&member) {
                self.counts.removals_after_drain += 1;
            } else if witness
                .asked_at
                .get(&member)
                .is_some_and(|asked_at| now_ms + u64::from(next_tick) >= asked_at + TIMEOUT_MS)
            {
                self.counts.removals_after_timeout += 1;
            } else {
                let was_silent = witness.silent_until.get(&member).is_some_and(|until| now_ms <= *until);
                assert!(was_silent, "{node} removes member {member} before its drain has ended");
            }
        }
        witness.asked_at.retain(|member, _| departing.contains(member));
        witness.drained.retain(|member| departing.contains(member));
        witness.members = replica.membership().members.iter().map(|member| member.number).collect();
    }
}
