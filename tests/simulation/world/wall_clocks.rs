//! The cluster time that each node derives from wall clocks that drift and jump, and its invariants.

use std::time::Duration;

use apexkv::raft::{NodeId, quorum};
use apexkv::replica::Replica;
use apexkv::replica::agreed_time::{CarriedTime, ClockReading, ClusterTime, KnownClocks};

use crate::simulation::plan::{MILLISECOND, WallClock};
use crate::simulation::world::World;
use crate::simulation::world::node::position_of;

/// How far a minority of wrong clocks may move the cluster time: a second, and the ignored drift.
const ERROR_MAX_MS: i64 = 1_020;
/// How much a measured outage may delay TTLs: its margin, and the error of the agreed time at both ends.
const LATENESS_MAX_MS: i64 = 1_000 + ERROR_MAX_MS;

#[derive(Clone, Copy, Default)]
pub(super) struct NodeClocks {
    carried: CarriedTime,
    /// Whether the process has seen an agreement, or has heard a peer that must carry the time.
    must_carry: bool,
    /// Whether its last comparison included a majority of the clocks.
    knows_majority: bool,
    /// Whether the process has led, or has heard a leader's time.
    has_known_leader_time: bool,
}

impl World {
    /// A node reads the clocks and the carried times of the voters that it has links from.
    pub(super) fn compare_clocks(&mut self, node: usize, voters: &[NodeId], recorded: Option<i64>) -> ClusterTime {
        let process = self.members[node].running();
        let machine_us = |node: usize| self.members[node].local(self.now) as i64;
        let offset_of = |other: usize| self.members[other].wall_clock.unix_ms(self.now) - machine_us(node) / 1_000;
        let mut state = process.wall_clocks;
        let mut readings = Vec::new();
        let known = voters.iter().filter(|voter| position_of(**voter) == node || process.registry.alive(**voter));
        for voter in known.map(|voter| position_of(*voter)) {
            readings.push(ClockReading::exact(offset_of(voter)));
            let Some(peer) = self.members[voter].process.as_ref().filter(|_| voter != node) else { continue };
            state.must_carry |= peer.wall_clocks.must_carry;
            if let Some(offset) = peer.wall_clocks.carried.offset() {
                state.carried.inherit(offset + (machine_us(voter) - machine_us(node)).div_euclid(1_000));
            }
        }
        state.knows_majority = readings.len() >= quorum::majority(voters.len());
        let clocks = KnownClocks { readings, voters: voters.len(), own: offset_of(node), recorded };
        let time = state.carried.compare(&clocks);
        state.must_carry |= time.is_agreed;
        self.members[node].running_mut().wall_clocks = state;
        time
    }

    /// Checks the times that a turn has published, if most wall clocks and all monotonic clocks are right.
    pub(super) fn check_wall_clocks(&mut self, node: usize, replica: &Replica<u64>) {
        if self.plan.wrong_wall_clocks.is_some_and(|wrong| wrong < self.plan.majority()) {
            self.check_cluster_time(node);
            self.check_lateness(node, replica);
        }
    }

    /// A time that is ahead deletes keys before their date, and claims jobs early. A time that is behind backdates
    /// deliveries, whose jobs are then claimed early.
    fn check_cluster_time(&self, node: usize) {
        let member = &self.members[node];
        let process = member.running();
        let own = Duration::from_millis(member.wall_clock.unix_ms(self.now) as u64);
        let time = process.time.unix_time_at(own, Duration::from_micros(member.local(self.now)));
        let lead_ms = time.as_millis() as i64 - WallClock::default().unix_ms(self.now);
        if process.wall_clocks.must_carry {
            assert!(lead_ms.abs() <= ERROR_MAX_MS, "{node} must carry the time, and is {lead_ms} ms off");
        } else if process.wall_clocks.knows_majority {
            assert!(lead_ms <= ERROR_MAX_MS, "{node} knows a right clock, and is {lead_ms} ms ahead");
        }
    }

    /// The first leader after an outage either counts the outage, or reports that TTLs have paused.
    fn check_lateness(&mut self, node: usize, replica: &Replica<u64>) {
        let process = self.members[node].running_mut();
        let ends_outage = !process.wall_clocks.has_known_leader_time;
        process.wall_clocks.has_known_leader_time |= replica.known_time() > 0;
        if replica.clock.time.now() == 0 {
            return;
        }
        let lag_ms = (self.now / MILLISECOND) as i64 - replica.clock.expiry_time().real as i64;
        let lateness_ms = self.oracle.expiries.note_lag(lag_ms);
        if ends_outage && process.store.next_real_deadline().is_some() && self.plan.outage_max_ms > 0 {
            let is_reported = process.time.uncounted_outage.lock().is_some();
            assert!(is_reported || lateness_ms <= LATENESS_MAX_MS, "{node} silently delays TTLs by {lateness_ms} ms");
        }
    }
}
