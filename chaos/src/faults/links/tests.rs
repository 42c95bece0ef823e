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
    assert_eq!(
        held(FaultAction::Partition { size: 1, abrupt: false }, None, 3).len(),
        6,
        "all nodes: no node reaches another"
    );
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
