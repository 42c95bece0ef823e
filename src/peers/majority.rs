//! Tells operators what helps when a node cannot reach a majority of the voters.

use crate::raft::{NodeId, quorum};
use crate::storage::files::membership::{Member, Role};

/// A node cannot tell a lost majority from its own isolation, so the advice must suit both.
const REMEDY: &str = "Start or reconnect them, with their own data directories: without a majority, no member can be \
    replaced, added or removed. If no node has a leader and their data is lost, stop all nodes, run `apexkv backup \
    DATA_DIR FILE` on each survivor, and then `apexkv restore FILE` with the newest file on every node, with its \
    flags and a new data directory. The latest writes may be missing, so keep the old directories, but never start \
    them beside the new cluster. The steps are in docs/backup.md.";

/// Returns `None` if a node is connected to a majority, or else sentences that continue after the node's name.
pub(crate) fn describe_loss(members: &[Member], is_connected: impl Fn(NodeId) -> bool) -> Option<String> {
    let voters = || members.iter().filter(|member| member.role == Role::Voter);
    let missing: Vec<&str> = voters().filter(|voter| !is_connected(voter.number)).map(|voter| &*voter.id).collect();
    let all = voters().count();
    let reached = all - missing.len();
    if missing.is_empty() || reached >= quorum::majority(all) {
        return None;
    }
    Some(format!(
        "reaches only {reached} of {all} voters, which is no majority. Missing: {}. {REMEDY}",
        missing.join(", ")
    ))
}
