//! Injects faults, and clears them all when the cluster is healed.
//!
//! | module | contents |
//! |---|---|
//! | `absences` | nodes miss the retained log, on disks that cannot hold their data twice |
//! | `corruption` | bit rot, misdirected and lost writes, wiped and rolled-back disks, and which peers can detect them |
//! | `frozen` | faults stay in place, and as many voters die as the margin allows |
//! | `full` | all disks are full while leaders die |
//! | `scarce` | a backlog fills the disks or the index, and is deleted again |

pub(crate) mod absences;
pub(crate) mod corruption;
pub(crate) mod frozen;
pub(crate) mod full;
pub(crate) mod scarce;

use crate::simulation::plan::WallClock;
use apexkv::replica::event::Event;
use apexkv::storage::disk::simulated::{Effect, Errno, Fault as DiskFault, OperationKind};

use crate::simulation::plan::{Death, Fault, LEADER, MILLISECOND, Time};
use crate::simulation::world::node::position_of;
use crate::simulation::world::{SimEvent, World};

/// The maximum latency of a healed network. Thirty messages fit in the shortest election timeout.
const HEALED_LATENCY_MAX: Time = 5 * MILLISECOND;

impl World {
    pub(crate) fn inject(&mut self, mut fault: Fault) {
        if let Some(node) = fault.node_mut() {
            *node = if *node == LEADER { self.leader().unwrap_or(0) } else { self.present(*node) };
        }
        *self.counts.faults.entry(fault.kind()).or_default() += 1;
        match fault {
            Fault::Die { node, death, down } => self.die(node, death, Some(down)),
            Fault::KillThenPowerCut { node, down, alive, death } => {
                self.die(node, Death::Kill, Some(down));
                self.schedule(self.now + down + alive, SimEvent::CutPower { node, death, down });
            }
            Fault::Blackout { death, down } => {
                for node in 0..self.members.len() {
                    let later = self.random.below(100 * MILLISECOND);
                    self.die(node, death, Some(down + later));
                }
            }
            Fault::Pause { node, time } => self.members[node].paused_until = self.now + time,
            Fault::Clock { node, per_mille } => self.members[node].set_clock(self.now, per_mille),
            Fault::WallClock { node, error_ms, drift_per_mille } => {
                self.members[node].wall_clock = WallClock { set_at: self.now, error_ms, drift_per_mille };
            }
            Fault::Transfer { node } => self.order_transfer(node),
            Fault::Shutdown { node, down } => self.ask_to_stop(node, down),
            Fault::NewRelease { node, down } => {
                self.members[node].has_new_release = true;
                self.ask_to_stop(node, down);
            }
            Fault::Upgrade => self.order_upgrade(),
            Fault::ReadLeases { promise_ms } => self.want_read_leases(promise_ms),
            Fault::Sever { node, time } => self.inject_network_fault(Fault::Reject { mask: 1 << node, time }),
            Fault::LateTransfer { node, extra } => {
                if let Some(leader) = self.leader() {
                    self.network.slow_down(leader, node, self.now + 100 * MILLISECOND, extra);
                }
                self.order_transfer(node);
            }
            Fault::LoseDisk { node, down } => _ = self.lose_disk(node, down),
            Fault::Unmount { node, time } => self.unmount(node, time),
            Fault::Add { wish } => self.add_machine(wish),
            Fault::Remove { node } => self.order_removal(node),
            _ => {
                self.inject_network_fault(fault);
                self.inject_disk_fault(fault);
                self.inject_content_fault(fault);
            }
        }
    }

    /// Returns the leader with the highest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let cores = self.processes(0).map(|process| process.replica().node());
        let leader = cores.filter(|core| core.is_leader()).max_by_key(|core| core.term());
        leader.map(|core| position_of(core.id()))
    }

    fn inject_network_fault(&mut self, fault: Fault) {
        let nodes = self.members.len();
        let apart = |mask: u64, from: usize, to: usize| from != to && (mask >> from & 1) != (mask >> to & 1);
        match fault {
            Fault::OneWayPartition { from, to, time } => self.network.block(from, to, self.now + time),
            Fault::Isolate { node, deaf, mute, time } => {
                for other in (0..nodes).filter(|other| *other != node) {
                    if deaf {
                        self.network.block(other, node, self.now + time);
                    }
                    if mute {
                        self.network.block(node, other, self.now + time);
                    }
                }
            }
            Fault::Slow { from, to, time, extra } => self.network.slow_down(from, to, self.now + time, extra),
            Fault::Partition { mask, time } | Fault::Reject { mask, time } => {
                for from in 0..nodes {
                    (0..nodes)
                        .filter(|to| apart(mask, from, *to))
                        .for_each(|to| self.network.block(from, to, self.now + time));
                }
                if matches!(fault, Fault::Reject { .. }) {
                    self.reset_where(|from, to| apart(mask, from, to));
                }
            }
            Fault::Break { from, to } => self.reset_where(|a, b| (a, b) == (from, to)),
            _ => {}
        }
    }

    /// Isolates exactly the nodes in the mask. Resets all connections, because those that wait for a partition to end
    /// would wait forever.
    pub(crate) fn isolate_only(&mut self, nodes: u64) {
        self.network.heal(|node| nodes >> node & 1 == 1);
        self.reset_where(|_, _| true);
    }

    fn reset_where(&mut self, hit: impl Fn(usize, usize) -> bool) {
        for number in 0..self.network.connections.len() {
            let (from, to) = (self.network.connections[number].from, self.network.connections[number].to);
            if hit(from, to) {
                self.reset(number);
            }
        }
        self.break_transfers(hit);
    }

    fn inject_disk_fault(&mut self, fault: Fault) {
        match fault {
            Fault::SlowDisk { node, time, extra } => {
                self.members[node].slow_until = self.now + time;
                self.members[node].slow_extra = extra;
            }
            Fault::HungDisk { node, time } => self.members[node].hung_until = self.now + time,
            Fault::IoError { node, nth, .. } => {
                self.failing.insert(node);
                let fails = [OperationKind::Write, OperationKind::Sync];
                let kind = Some(*self.random.pick(&fails));
                let fault =
                    DiskFault { kind, name: String::new(), nth, lasting: false, effect: Effect::Fail(Errno::IO) };
                self.members[node].disk.inject(fault);
            }
            Fault::FullDisk { node, time } => {
                let (free, _) = self.members[node].disk.free_bytes_and_size();
                let free = free.min(self.random.below(self.plan.segment_bytes));
                self.members[node].disk.set_free_bytes(Some(free));
                self.members[node].full_until = self.now + time;
                self.schedule(self.now + time, SimEvent::FreeSpace(node));
            }
            Fault::PowerCutWhileStarting { node, after, death, down } => {
                self.die(node, death, None);
                if self.members[node].process.is_none() && !self.members[node].gone {
                    self.interrupted.insert(node, (death, down));
                    self.members[node].disk.power_off_at(after);
                    self.schedule(self.now + 10 * MILLISECOND, SimEvent::Start(node));
                }
            }
            _ => {}
        }
    }

    /// Asks a process to shut down gracefully. If nodes drain, its main thread does that first.
    fn ask_to_stop(&mut self, node: usize, down: Time) {
        if let Some(process) = &mut self.members[node].process {
            process.stopping.get_or_insert((self.now, down));
            if !self.plan.drains {
                self.post(node, Event::Shutdown);
            }
        }
    }

    pub(crate) fn free_space(&mut self, node: usize) {
        let member = &mut self.members[node];
        if self.now >= member.full_until {
            member.resize_disk(member.disk_bytes);
        }
    }

    /// Calls off the errors and power cuts that wait on a node's disk.
    pub(crate) fn clear_disk_faults(&mut self, node: usize) {
        self.interrupted.remove(&node);
        self.failing.remove(&node);
        self.members[node].disk.clear_faults();
    }

    /// Clears all faults. Only the nodes for which `keep` is true stay isolated.
    pub(crate) fn heal(&mut self, keep: impl Fn(usize) -> bool) {
        self.stop_rolled_back_nodes();
        self.network.heal(&keep);
        self.stabilize_network();
        self.end_membership_changes();
        for node in 0..self.members.len() {
            let member = &mut self.members[node];
            member.paused_until = 0;
            member.hung_until = 0;
            member.slow_until = 0;
            member.set_clock(self.now, 1000);
            self.clear_disk_faults(node);
            self.unfill_disk(node);
            // A shutdown cannot be called off.
            if self.members[node].process.as_ref().is_some_and(|process| process.stopping.is_some()) {
                self.die(node, Death::Kill, None);
            }
            self.start(node);
            self.wake_soon(node);
        }
        self.replace_dead_witnesses();
    }

    /// Makes the network faster than the election timeouts. Clients keep their rate, which may be more than small
    /// appends can carry.
    fn stabilize_network(&mut self) {
        let plan = &mut self.plan;
        plan.silent_loss = 0;
        plan.duplication = 0;
        plan.late = 0;
        plan.chunk_breaks = 0;
        plan.chunk_pause.1 = plan.chunk_pause.1.min(HEALED_LATENCY_MAX);
        plan.latency.1 = plan.latency.1.min(HEALED_LATENCY_MAX);
    }
}
