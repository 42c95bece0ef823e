//! Decides when a node with corruption restarts itself (re-exec), because files are repaired from other nodes only at
//! startup. The replica asks the other nodes for their data status every few seconds, and restarts as soon as they can
//! help. No operator is needed. It also replies to the same query from its peers.
//!
//! * A leader with corruption first transfers leadership to a node that can help.
//! * A node does not restart while the cluster needs it: the other nodes must form a majority that is running and can
//!   accept entries. Nodes with corruption ask one after another. A cluster of two always needs both nodes, so an
//!   operator must restart the affected one.
//! * A process runs for at least a few seconds, so that a failing disk cannot keep its node out of the cluster with a
//!   restart loop.

use crate::raft::{EntryId, quorum};
use crate::replica::event::DataStatus;

/// The state of the decision to restart. Times are milliseconds since startup.
#[derive(Debug, Default)]
pub(crate) struct RestartState {
    /// When the corruption was found.
    pub(super) since: Option<u64>,
    pub(super) ask_at: u64,
    /// The last startup could not repair the corruption with entries from other nodes, so a node with all data is
    /// needed.
    pub(crate) needs_intact_peer: bool,
}

impl RestartState {
    pub(super) fn can_help(&self, status: &DataStatus) -> bool {
        let has_enough = if self.needs_intact_peer { status.whole } else { status.filled };
        status.running && has_enough
    }
}

/// Whether the other voters, whose logs end at `lasts`, have everything that was committed. A cluster of `voters` can
/// then continue without this node's log, which ends at `own`. `is_initial` means that the membership has never
/// changed.
pub fn suffice(voters: usize, is_initial: bool, lasts: &[EntryId], own: Option<EntryId>) -> bool {
    let majority = quorum::majority(voters);
    // With two initial voters, every commit needed both. After a membership change, the other voter may lack entries
    // that this node committed together with a former member.
    let is_initial_pair = is_initial && voters == 2;
    let has_all = is_initial_pair || own.is_some_and(|own| lasts.iter().any(|last| *last >= own));
    lasts.len() >= majority || (lasts.len() + 1 >= majority && has_all)
}
