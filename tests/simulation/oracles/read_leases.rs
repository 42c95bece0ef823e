//! The invariant of read leases: no node holds one, by its own clock, while another node has won a higher term.

use crate::simulation::world::World;

impl World {
    /// Checks all nodes, paused ones included. Called whenever a node publishes its lease or wins a term; in between,
    /// leases only end.
    pub(crate) fn check_read_leases(&self) {
        let Some((newest, winner)) = self.oracle.leaders.last_key_value() else { return };
        for node in 0..self.members.len() {
            if let Some(term) = self.leased_term(node) {
                assert!(
                    term == *newest,
                    "{node} holds a read lease in term {term}, although {winner} has won term {newest}"
                );
            }
        }
    }
}
