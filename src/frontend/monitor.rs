//! The thread that decides the node's [`Standing`]. It also wakes the connections after a change of users.

use crate::connection::client::Host;
use crate::error::Result;
use crate::forward::forwarder::Route;
use crate::net::closed_ports::has_closed_port;
use crate::raft::{RoleName, quorum};
use crate::replica::position::PublishedPosition;
use crate::runtime::threads::{StopSignal, StoppableThread};
use crate::service::cluster::standing::Standing;
use crate::service::cluster::topology::Topology;
use crate::storage::files::membership::Role;
use std::sync::Arc;
use std::time::Duration;

/// How long a node may lack a leader before its standing changes. It counts from when Raft gives the leader up, and
/// grows with the election timeout on a busy machine.
const PATIENCE: Duration = Duration::from_secs(2);
const INTERVAL: Duration = Duration::from_millis(200);
/// Without a leader, so that clients are welcome again as soon as there is one.
const SHORT_INTERVAL: Duration = Duration::from_millis(20);

/// What the thread looks at.
pub(super) struct MonitoredNode {
    pub(super) host: Arc<Host>,
    pub(super) position: Arc<PublishedPosition>,
    /// The ids of the other nodes, as far as they are known before the log is open.
    pub(super) others: Vec<String>,
}

pub(super) fn start(node: MonitoredNode) -> Result<StoppableThread> {
    node.host.node.shared.standing.publish(Standing::Leaderless);
    StoppableThread::spawn("standing", move |stop| node.run(&stop))
}

impl MonitoredNode {
    fn run(&self, stop: &StopSignal) {
        let standing = &self.host.node.shared.standing;
        let mut outage = Outage::default();
        let mut has_warned = false;
        let mut interval = SHORT_INTERVAL;
        let mut announced_users = 0;
        while stop.sleep(interval) {
            let users = self.host.node.users.version();
            if users != announced_users && self.host.node.shared.bell.ring().is_ok() {
                announced_users = users;
            }
            self.host.node.shared.end_revoked_script(std::time::Instant::now());
            let topology = self.host.node.outlet.cluster.topology();
            if self.reaches_leader(&topology) {
                standing.publish(Standing::Serving);
                if has_warned {
                    log::info!(target: "serving_again", "this node reaches a leader, and serves all clients");
                }
                has_warned = false;
                outage = Outage::default();
                interval = INTERVAL;
                continue;
            }
            interval = SHORT_INTERVAL;
            let patience = PATIENCE + self.host.node.shared.time.election_delay();
            if standing.waits_for_other_cluster() {
                standing.publish(Standing::Withdrawn);
            } else if let Some(changed) = outage.extend(interval, self.may_others_serve(&topology), patience) {
                standing.publish(changed);
            }
            if standing.is_withdrawn() && !has_warned {
                has_warned = true;
                log::warn!(target: "withdrawn", "clients are sent to other nodes until this one reaches a leader");
            }
        }
    }

    fn reaches_leader(&self, topology: &Topology) -> bool {
        // A learner keeps its route to a leader that has stepped down.
        self.host.forwarder().is_some() && !topology.is_leaderless && !matches!(self.host.route(), Route::None)
    }

    fn may_others_serve(&self, topology: &Topology) -> bool {
        let position = self.position.latest();
        if position.members().is_empty() {
            return self.others.iter().any(|id| !has_closed_port(id));
        }
        let voters = || position.members().iter().filter(|member| member.role == Role::Voter);
        let stopped = voters().filter(|voter| has_closed_port(&voter.id)).count();
        position.role != Some(RoleName::Leader) && may_have_leader(topology, voters().count(), stopped)
    }
}

/// A time without a leader. It is a sum of intervals, so the time in which this process does not run is left out.
#[derive(Default)]
struct Outage {
    length: Duration,
    /// For how long the others may have been serving. It briefly seems so when they start again.
    isolation: Duration,
}

impl Outage {
    /// Returns the standing, once the outage has lasted long enough to change it.
    fn extend(&mut self, time: Duration, may_others_serve: bool, patience: Duration) -> Option<Standing> {
        self.length += time;
        self.isolation = if may_others_serve { self.isolation + time } else { Duration::ZERO };
        if self.isolation >= patience {
            return Some(Standing::Withdrawn);
        }
        (self.length >= patience).then_some(Standing::Leaderless)
    }
}

/// Whether a node that this one hears has a leader, or the voters of which it knows nothing could elect one.
fn may_have_leader(topology: &Topology, voters: usize, stopped: usize) -> bool {
    let heard = topology.nodes.iter().filter(|node| node.is_voter && !node.is_down).count();
    let unknown = voters.saturating_sub(heard + stopped);
    topology.nodes.iter().any(|node| node.is_replicating) || unknown >= quorum::majority(voters)
}

#[cfg(test)]
mod tests;
