//! Translates a fault into the link directions that it holds back, delays or breaks. Most faults affect both directions. No I/O.

use super::schedule::Action;
use crate::cluster::network::{Flow, Way};

/// Returns the directions that `action` affects in a cluster of `nodes` nodes. A `victim` of `None` means all nodes. The result is empty
/// for faults that target processes.
pub(crate) fn ways(action: Action, victim: Option<usize>, nodes: usize) -> Vec<(Way, Flow)> {
    let all = (0..nodes).flat_map(|from| (0..nodes).filter(move |to| *to != from).map(move |to| (from, to)));
    let touches = |(from, to): Way| victim.is_none_or(|victim| from == victim || to == victim);
    let flow = |way: Way| match action {
        Action::Kill | Action::Pause | Action::Members { .. } => None,
        Action::Partition { size, .. } => is_cut(group(victim, size, nodes), way).then_some(Flow::Held),
        Action::OneWay { deaf } => {
            let struck = if deaf { way.1 } else { way.0 };
            (Some(struck) == victim).then_some(Flow::Held)
        }
        Action::Bridge => is_cut(halves(victim.unwrap_or(0), nodes), way).then_some(Flow::Held),
        Action::Slow { delay } => touches(way).then_some(Flow::Slow(delay)),
        Action::Break { life } => touches(way).then_some(Flow::Breaking(life)),
    };
    all.filter_map(|way| flow(way).map(|flow| (way, flow))).collect()
}

/// Returns the bridge node. It is the node after `victim`, so that a targeted leader is in one of the groups and is not the bridge.
pub(crate) fn bridge(victim: usize, nodes: usize) -> usize {
    (victim + 1) % nodes
}

/// Returns whether the direction connects nodes of different groups. A node without a group reaches every node.
fn is_cut(groups: impl Fn(usize) -> Option<usize>, (from, to): Way) -> bool {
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
        let place = (victim + nodes - node) % nodes;
        (node != bridge(victim, nodes)).then_some(usize::from(place < (nodes - 1) / 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn held(action: Action, victim: Option<usize>, nodes: usize) -> Vec<Way> {
        let ways = ways(action, victim, nodes);
        assert!(ways.iter().all(|(_, flow)| *flow == Flow::Held), "{ways:?}");
        ways.into_iter().map(|(way, _)| way).collect()
    }

    #[test]
    fn a_partition_cuts_both_ways_between_the_group_and_the_others() {
        assert_eq!(held(Action::Partition { size: 1, abrupt: false }, Some(2), 3), [(0, 2), (1, 2), (2, 0), (2, 1)]);
        let of_five = held(Action::Partition { size: 2, abrupt: false }, Some(4), 5);
        assert_eq!(of_five.len(), 12, "two nodes times three others, both ways");
        assert!(!of_five.contains(&(4, 0)) && !of_five.contains(&(0, 4)), "the group is the victim and the node after it");
        assert_eq!(held(Action::Partition { size: 1, abrupt: false }, None, 3).len(), 6, "all nodes: no node reaches another");
    }

    #[test]
    fn one_way_cuts_what_a_node_sends_or_what_it_receives() {
        assert_eq!(held(Action::OneWay { deaf: false }, Some(1), 3), [(1, 0), (1, 2)]);
        assert_eq!(held(Action::OneWay { deaf: true }, Some(1), 3), [(0, 1), (2, 1)]);
    }

    #[test]
    fn a_bridge_reaches_both_sides_that_do_not_reach_each_other() {
        assert_eq!(held(Action::Bridge, Some(0), 3), [(0, 2), (2, 0)]);
        let of_five = held(Action::Bridge, Some(2), 5);
        assert_eq!(of_five.len(), 8, "two nodes times two, both ways");
        assert!(of_five.iter().all(|(from, to)| *from != 3 && *to != 3), "node 3 is the bridge: {of_five:?}");
        assert!(of_five.iter().any(|(from, _)| *from == 2), "the victim is cut off from a node");
    }

    #[test]
    fn slow_and_breaking_links_are_those_of_the_victim_or_all() {
        let delay = Duration::from_millis(7);
        let ways_of_one = ways(Action::Slow { delay }, Some(0), 3);
        assert_eq!(ways_of_one.len(), 4);
        assert!(ways_of_one.iter().all(|((from, to), flow)| (*from == 0 || *to == 0) && *flow == Flow::Slow(delay)));
        let all = ways(Action::Break { life: delay }, None, 3);
        assert!(all.len() == 6 && all.iter().all(|(_, flow)| *flow == Flow::Breaking(delay)), "{all:?}");
    }

    #[test]
    fn faults_of_processes_change_no_link() {
        assert_eq!(ways(Action::Kill, None, 3), []);
        assert_eq!(ways(Action::Pause, Some(1), 3), []);
    }
}
