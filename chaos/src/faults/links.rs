//! Translates a fault into the link directions that it holds back, delays or breaks. Most faults affect both
//! directions. No I/O.

use super::schedule::FaultAction;
use crate::cluster::network::{Direction, LinkFault};

/// Returns the directions that `action` affects in a cluster of `nodes` nodes. A `victim` of `None` means all nodes.
/// The result is empty for faults that target processes.
pub(crate) fn link_faults(action: FaultAction, victim: Option<usize>, nodes: usize) -> Vec<(Direction, LinkFault)> {
    let touches = |(from, to): Direction| victim.is_none_or(|victim| from == victim || to == victim);
    let fault_of = |direction: Direction| match action {
        FaultAction::Kill | FaultAction::Pause | FaultAction::Members { .. } | FaultAction::Stop => None,
        FaultAction::Partition { size, .. } => {
            crosses_partition(group(victim, size, nodes), direction).then_some(LinkFault::Held)
        }
        FaultAction::OneWay { deaf } => {
            let affected = if deaf { direction.1 } else { direction.0 };
            (Some(affected) == victim).then_some(LinkFault::Held)
        }
        FaultAction::Bridge => {
            crosses_partition(halves(victim.unwrap_or(0), nodes), direction).then_some(LinkFault::Held)
        }
        FaultAction::Slow { delay } => touches(direction).then_some(LinkFault::Slow(delay)),
        FaultAction::Break { max_age } => touches(direction).then_some(LinkFault::Breaking(max_age)),
    };
    let mut faults = Vec::new();
    for from in 0..nodes {
        for to in (0..nodes).filter(|to| *to != from) {
            if let Some(fault) = fault_of((from, to)) {
                faults.push(((from, to), fault));
            }
        }
    }
    faults
}

/// Returns the bridge node. It is the node after `victim`, so that a targeted leader is in one of the groups and is not
/// the bridge.
pub(crate) fn bridge(victim: usize, nodes: usize) -> usize {
    (victim + 1) % nodes
}

/// Returns whether the direction connects nodes of different groups. A node without a group reaches every node.
fn crosses_partition(groups: impl Fn(usize) -> Option<usize>, (from, to): Direction) -> bool {
    matches!((groups(from), groups(to)), (Some(from), Some(to)) if from != to)
}

/// Assigns the `size` nodes starting at the victim to one group and the rest to another. Without a victim, each node is
/// its own group.
fn group(victim: Option<usize>, size: usize, nodes: usize) -> impl Fn(usize) -> Option<usize> {
    move |node| {
        let Some(victim) = victim else { return Some(node) };
        let distance = (node + nodes - victim) % nodes;
        Some(usize::from(distance < size))
    }
}

/// The bridge has no group. Half of the other nodes, starting with the victim, are one group, the rest another.
fn halves(victim: usize, nodes: usize) -> impl Fn(usize) -> Option<usize> {
    move |node| {
        // Counted backwards from the victim, so that the bridge comes last.
        let distance = (victim + nodes - node) % nodes;
        (node != bridge(victim, nodes)).then_some(usize::from(distance < (nodes - 1) / 2))
    }
}

#[cfg(test)]
mod tests;
