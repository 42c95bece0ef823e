//! Read leases as the server wires them, by each node's own clock, and the operator who turns them on and off.

use apexkv::raft::NodeId;
use apexkv::replica::control::Control;
use apexkv::replica::event::Slot;
use apexkv::replica::outcome::{Outcome, Reply};
use apexkv::replica::read_lease::shared::{ReadLeaseCommand, ReadLeaseMessage};
use apexkv::runtime::mailbox::bounded;

use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::{SimEvent, World};

/// The interval at which the operator repeats the command.
const RETRY_INTERVAL: Time = 20 * MILLISECOND;

impl World {
    /// Returns a node's clock for read leases. It starts again with each process, as after a reboot.
    pub(crate) fn lease_clock(&self, node: usize) -> u64 {
        self.members[node].local(self.now) / MILLISECOND
    }

    /// Returns the term in which a node holds a read lease now, as its connection threads see it.
    pub(crate) fn leased_term(&self, node: usize) -> Option<u64> {
        let queue = &self.members[node].process.as_ref()?.read_queue;
        Some(queue.serving()).filter(|term| queue.has_lease(*term, || self.lease_clock(node)))
    }

    /// Whether a read lease confirms a read in `term` now. If so, the read is counted.
    pub(crate) fn confirm_by_lease(&mut self, node: usize, term: u64) -> bool {
        let Some(process) = &self.members[node].process else { return false };
        let is_confirmed = process.read_queue.has_lease(term, || self.lease_clock(node));
        let is_alone = process.replica().node().config().voters.len() == 1;
        *(if is_alone { &mut self.counts.sole_voter_reads } else { &mut self.counts.lease_reads }) +=
            u64::from(is_confirmed);
        is_confirmed
    }

    /// Answers a read that was looked up first, and then confirmed by a read lease.
    pub(crate) fn answer_by_lease(&mut self, node: usize, client: u64, slot: Slot) {
        self.members[node].running_mut().traffic.release(client, slot);
        self.answer(node, Reply { client, slot, outcome: Outcome::Proceed });
    }

    /// Delivers an ask or a grant, as the thread of a link does.
    pub(crate) fn read_lease_message_arrives(&mut self, from: NodeId, node: usize, message: ReadLeaseMessage) {
        self.post_control(node, Control::ReadLeaseMessage { from, message, arrived: self.lease_clock(node) });
    }

    /// Makes the operator want this promise time, 0 for off.
    pub(crate) fn want_read_leases(&mut self, promise_ms: u32) {
        if self.wanted_promise_ms.replace(promise_ms).is_none() {
            self.order_read_leases();
        }
    }

    /// Sends the operator's command to the leader, and again until that has the setting or the clients stop.
    pub(crate) fn order_read_leases(&mut self) {
        let leader = self.leader().and_then(|leader| Some((leader, self.members[leader].process.as_ref()?)));
        let setting = leader.map(|(_, process)| process.replica().read_leases.promise_ms);
        // An old release does not know the command.
        let leader = leader.filter(|(_, process)| process.has_new_release).map(|(leader, _)| leader);
        self.wanted_promise_ms = self.wanted_promise_ms.filter(|wanted| Some(*wanted) != setting && !self.quiet);
        let Some(wanted) = self.wanted_promise_ms else { return };
        self.schedule(self.now + RETRY_INTERVAL, SimEvent::OrderReadLeases);
        let command = if wanted == 0 { ReadLeaseCommand::Off } else { ReadLeaseCommand::On(Some(wanted)) };
        if let Some(leader) = leader {
            self.post_control(leader, Control::SetReadLeases(command, bounded(1).0));
        }
    }
}

/// Whether the leader holds a read lease, or has a reason not to. A node that has lost its state does not know the
/// setting.
pub(crate) fn holds_due_read_lease(world: &World) -> bool {
    let is_exempt = |leader: usize| {
        let replica = world.members[leader].running().replica();
        replica.read_leases.promise_ms == 0 || replica.read_leases.given_up_term == replica.node().term()
    };
    world.members.iter().any(|member| member.is_corrupt())
        || world.leader().is_some_and(|leader| is_exempt(leader) || world.leased_term(leader).is_some())
}
