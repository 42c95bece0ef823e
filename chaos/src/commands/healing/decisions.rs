//! Decides which nodes are stuck, which fault stays in place, and which voters are killed. No I/O. A node that does not
//! respond has no status.

use crate::cluster::network::{Direction, LinkFault};
use crate::cluster::status::{NodeStatus, leader_among};
use crate::faults::links::{bridge, link_faults};
use crate::faults::schedule::FaultAction;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::cmp::Reverse;

/// A fault that stays in place while voters are killed. The default is no fault.
#[derive(Debug, Default)]
pub(super) struct LastingFault {
    pub(super) description: Option<String>,
    pub(super) paused: Option<usize>,
    pub(super) links: Vec<(Direction, LinkFault)>,
}

impl LastingFault {
    pub(super) fn choose(seed: u64, nodes: usize, has_network: bool) -> LastingFault {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let node = random.random_range(0..nodes);
        let number = node + 1;
        if !has_network {
            let description = Some(format!("node {number} paused"));
            return LastingFault { description, paused: Some(node), links: Vec::new() };
        }
        let next = (node + 1) % nodes;
        let cut = |action| link_faults(action, Some(node), nodes);
        let (description, links) = match random.random_range(0..4) {
            0 => (format!("no data to node {number}"), cut(FaultAction::OneWay { deaf: true })),
            1 => (format!("no data from node {number}"), cut(FaultAction::OneWay { deaf: false })),
            2 => (format!("node {} as a bridge", bridge(node, nodes) + 1), cut(FaultAction::Bridge)),
            _ => (format!("no data from node {number} to {}", next + 1), vec![((node, next), LinkFault::Held)]),
        };
        LastingFault { description: Some(description), paused: None, links }
    }
}

/// Returns as many nodes as any node says may fail. They are the nodes that the cluster needs most: those with the
/// fewest cut links, then the leader, then those that have applied the most.
pub(super) fn victims(statuses: &[Option<NodeStatus>], fault: &LastingFault) -> Vec<usize> {
    let margin = statuses.iter().flatten().map(|status| status.margin).max().unwrap_or(0);
    let mut candidates = Vec::new();
    for (node, status) in statuses.iter().enumerate() {
        let Some(status) = status else { continue };
        let cuts = fault.links.iter().filter(|((from, to), _)| *from == node || *to == node).count();
        candidates.push((cuts, !status.is_leader(), Reverse(status.applied_index), node));
    }
    candidates.sort_unstable();
    candidates.into_iter().take(margin).map(|(.., node)| node).collect()
}

/// Fails if `margin` is less than a healthy cluster of so many voters must report.
pub(super) fn require_full_margin(margin: usize, voters: usize) -> Result<(), String> {
    let full = (voters - 1) / 2;
    if margin < full { Err(format!("{margin} instead of {full}")) } else { Ok(()) }
}

/// Describes each node that has not applied `target` under the current leader, or that the leader does not count, with
/// the node's problems. `target` is `None` until there has been a leader.
pub(super) fn laggards(statuses: &[Option<NodeStatus>], target: Option<u64>) -> Vec<String> {
    let leader = leader_among(statuses).map(|(_, leader)| leader);
    let mut lines = Vec::new();
    for (node, status) in statuses.iter().enumerate() {
        let Some(status) = status else {
            lines.push(format!("node {} does not respond", node + 1));
            continue;
        };
        let Some(lag) = lag(status, leader.as_ref(), target.unwrap_or(0)) else { continue };
        lines.push(format!("node {} ({}) {lag}", node + 1, status.id));
        if status.problems.is_empty() {
            lines.push("  it reports no problem".to_owned());
        }
        lines.extend(status.problems.iter().map(|(cause, text)| format!("  it reports `{cause}`: {text}")));
    }
    lines
}

fn lag(status: &NodeStatus, leader: Option<&NodeStatus>, target: u64) -> Option<String> {
    let Some(leader) = leader.filter(|leader| leader.leader == status.leader) else {
        return Some("follows no current leader".to_owned());
    };
    if status.applied_index < target {
        return Some(format!("has applied {} of {target} entries", status.applied_index));
    }
    leader.uncounted.get(&status.id).map(|reason| format!("does not count: it {reason}"))
}

#[cfg(test)]
mod tests;
