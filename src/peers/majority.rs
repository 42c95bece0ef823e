//! Tells operators what helps when a node cannot reach a majority of the voters.

use crate::raft::{NodeId, quorum};
use crate::storage::files::membership::{Member, Role};

/// A node cannot tell a lost majority from its own isolation, so the advice must suit both.
const REMEDY: &str = "Start or reconnect them, with their own data directories: without a majority, no member can be \
    replaced, added or removed. If no node has a leader and their data is lost, stop all nodes, and keep their \
    directories. On one survivor, run `apexkv restore` with these directories and any archive, as a cluster of one. \
    Then start the others empty, with --join. The latest writes may be missing. The steps are in docs/recovery.md.";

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
