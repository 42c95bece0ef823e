//! Translates a fault into the link directions that it holds back, delays or breaks. Most faults affect both directions. No I/O.

use super::schedule::FaultAction;
use crate::cluster::network::{Direction, LinkFault};

/// Returns the directions that `action` affects in a cluster of `nodes` nodes. A `victim` of `None` means all nodes. The result is empty
/// for faults that target processes.
pub(crate) fn link_faults(action: FaultAction, victim: Option<usize>, nodes: usize) -> Vec<(Direction, LinkFault)> {
    let all = (0..nodes).flat_map(|from| (0..nodes).filter(move |to| *to != from).map(move |to| (from, to)));
    let touches = |(from, to): Direction| victim.is_none_or(|victim| from == victim || to == victim);
    let fault_of = |direction: Direction| match action {
        FaultAction::Kill | FaultAction::Pause | FaultAction::Members { .. } => None,
        FaultAction::Partition { size, .. } => crosses_partition(group(victim, size, nodes), direction).then_some(LinkFault::Held),
        FaultAction::OneWay { deaf } => {
            let affected = if deaf { direction.1 } else { direction.0 };
            (Some(affected) == victim).then_some(LinkFault::Held)
        }
        FaultAction::Bridge => crosses_partition(halves(victim.unwrap_or(0), nodes), direction).then_some(LinkFault::Held),
        FaultAction::Slow { delay } => touches(direction).then_some(LinkFault::Slow(delay)),
        FaultAction::Break { max_age } => touches(direction).then_some(LinkFault::Breaking(max_age)),
    };
    all.filter_map(|way| fault_of(way).map(|flow| (way, flow))).collect()
}

/// Returns the bridge node. It is the node after `victim`, so that a targeted leader is in one of the groups and is not the bridge.
pub(crate) fn bridge(victim: usize, nodes: usize) -> usize {
    (victim + 1) % nodes
}

/// Returns whether the direction connects nodes of different groups. A node without a group reaches every node.
fn crosses_partition(groups: impl Fn(usize) -> Option<usize>, (from, to): Direction) -> bool {
    matches!((groups(from), groups(to)), (Some(from), Some(to)) if from != to)
}

/// Assigns the `size` nodes starting at the victim to one group and the rest to another. Without a victim, each node is its own group.
fn group(victim: Option<usize>, size: usize, nodes: usize) -> impl Fn(usize) -> Option<usize> {
    move |node| Some(victim.map_or(node, |victim| usize::from((node + nodes - victim) % nodes < size)))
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
mod tests {
    use super::*;
    use std::time::Duration;

    fn held(action: FaultAction, victim: Option<usize>, nodes: usize) -> Vec<Direction> {
        let ways = link_faults(action, victim, nodes);
        assert!(ways.iter().all(|(_, flow)| *flow == LinkFault::Held), "{ways:?}");
        ways.into_iter().map(|(way, _)| way).collect()
    }

    #[test]
    fn a_partition_blocks_both_directions_between_the_group_and_the_others() {
        assert_eq!(held(FaultAction::Partition { size: 1, abrupt: false }, Some(2), 3), [(0, 2), (1, 2), (2, 0), (2, 1)]);
        let of_five = held(FaultAction::Partition { size: 2, abrupt: false }, Some(4), 5);
        assert_eq!(of_five.len(), 12, "two nodes times three others, both ways");
        assert!(!of_five.contains(&(4, 0)) && !of_five.contains(&(0, 4)), "the group is the victim and the node after it");
        assert_eq!(held(FaultAction::Partition { size: 1, abrupt: false }, None, 3).len(), 6, "all nodes: no node reaches another");
    }

    #[test]
    fn one_way_blocks_what_a_node_sends_or_what_it_receives() {
        assert_eq!(held(FaultAction::OneWay { deaf: false }, Some(1), 3), [(1, 0), (1, 2)]);
        assert_eq!(held(FaultAction::OneWay { deaf: true }, Some(1), 3), [(0, 1), (2, 1)]);
    }

    #[test]
    fn a_bridge_reaches_both_sides_that_do_not_reach_each_other() {
        assert_eq!(held(FaultAction::Bridge, Some(0), 3), [(0, 2), (2, 0)]);
        let of_five = held(FaultAction::Bridge, Some(2), 5);
        assert_eq!(of_five.len(), 8, "two nodes times two, both ways");
        assert!(of_five.iter().all(|(from, to)| *from != 3 && *to != 3), "node 3 is the bridge: {of_five:?}");
        assert!(of_five.iter().any(|(from, _)| *from == 2), "the victim is cut off from a node");
    }

    #[test]
    fn slow_and_breaking_links_are_those_of_the_victim_or_all() {
        let delay = Duration::from_millis(7);
        let ways_of_one = link_faults(FaultAction::Slow { delay }, Some(0), 3);
        assert_eq!(ways_of_one.len(), 4);
        assert!(ways_of_one.iter().all(|((from, to), flow)| (*from == 0 || *to == 0) && *flow == LinkFault::Slow(delay)));
        let all = link_faults(FaultAction::Break { max_age: delay }, None, 3);
        assert!(all.len() == 6 && all.iter().all(|(_, flow)| *flow == LinkFault::Breaking(delay)), "{all:?}");
    }

    #[test]
    fn faults_of_processes_change_no_link() {
        assert_eq!(link_faults(FaultAction::Kill, None, 3), []);
        assert_eq!(link_faults(FaultAction::Pause, Some(1), 3), []);
    }
}
