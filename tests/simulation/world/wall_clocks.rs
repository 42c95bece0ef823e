//! The agreed time that each node derives from wall clocks that drift and jump.

use apexkv::raft::NodeId;
use apexkv::replica::agreed_time::{ClockReading, agreed_offset};

use crate::simulation::world::World;
use crate::simulation::world::node::position_of;

impl World {
    /// A node reads the clocks of the voters that it has links from.
    pub(super) fn agreed_time(&self, node: usize, voters: &[NodeId]) -> Option<i64> {
        let process = self.members[node].running();
        let unix_ms = |node: usize| self.members[node].wall_clock.unix_ms(self.now);
        let known = voters.iter().filter(|voter| position_of(**voter) == node || process.registry.alive(**voter));
        let readings: Vec<_> = known.map(|voter| ClockReading::exact(unix_ms(position_of(*voter)))).collect();
        agreed_offset(&readings, voters.len(), unix_ms(node))
    }
}
