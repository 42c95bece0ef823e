//! Schedules in which nodes run late. That must cause no election unless only the leader stays late, and must not slow
//! down a later failover for long.

use apexkv::raft::{Node, Settings};
use apexkv::replica::age::age_at;

use crate::simulation::plan::{Death, Fault, MILLISECOND, SECOND, Time};
use crate::simulation::runs::schedules::three_nodes;
use crate::simulation::world::World;

/// Returns three calm nodes with the default timeouts and without load, and their leader.
fn calm_nodes() -> (World, usize) {
    let world = three_nodes(|plan| {
        plan.settings = Settings { append_bytes: plan.settings.append_bytes, ..Settings::default() };
        plan.think = (20_000, 100_000);
        plan.wake = (10, 100);
        plan.late = 0;
    });
    let leader = world.leader().expect("a leader");
    (world, leader)
}

pub(super) fn core(world: &World, node: usize) -> &Node {
    world.members[node].running().replica().node()
}

fn age(world: &World, node: usize) -> u64 {
    let fresh_at = world.members[node].running().time.fresh_at();
    age_at(world.now / MILLISECOND, fresh_at).expect("it has a state")
}

/// Pauses the nodes, and lets them run for a moment afterwards.
fn pause(world: &mut World, nodes: &[usize], ms: u64) {
    for &node in nodes {
        world.inject(Fault::Pause { node, time: ms * MILLISECOND });
    }
    world.run_until(world.now + (ms + 70) * MILLISECOND);
}

/// Pauses the nodes for ever longer times, up to far more than the configured election timeout.
fn grow_busy(world: &mut World, nodes: &[usize]) {
    for ms in [40, 60, 80, 100, 150, 250, 400, 700] {
        for _ in 0..5 {
            pause(world, nodes, ms);
        }
    }
}

fn time_to_successor(world: &mut World, old: usize) -> Time {
    let began = world.now;
    while world.leader().is_none_or(|leader| leader == old) {
        assert!(world.now < began + 10 * SECOND, "no successor is elected");
        world.run_until(world.now + MILLISECOND);
    }
    world.now - began
}

#[test]
fn a_pause_of_the_whole_machine_causes_no_election() {
    let (mut world, leader) = calm_nodes();
    let term = core(&world, leader).term();
    world.quiet = false;
    for ms in [10_000, 2_000, 400] {
        pause(&mut world, &[0, 1, 2], ms);
        assert_eq!(age(&world, leader), 0, "the leader knows that it still leads");
    }
    world.run_until(world.now + 3 * SECOND);
    assert_eq!(core(&world, leader).term(), term);
    world.check_history();
}

#[test]
fn a_late_leader_and_late_followers_cause_no_election() {
    for offsets in [&[0][..], &[1, 2]] {
        let (mut world, leader) = calm_nodes();
        let term = core(&world, leader).term();
        let late: Vec<usize> = offsets.iter().map(|offset| (leader + offset) % 3).collect();
        world.quiet = false;
        grow_busy(&mut world, &late);
        assert!(core(&world, leader).is_leader(), "{late:?} were late");
        assert_eq!(core(&world, leader).term(), term, "{late:?} were late");
        world.check_history();
    }
}

/// Lets the nodes slow down by degrees, and stay slow for half a minute. Returns the number of new terms.
fn crawl(world: &mut World, nodes: &[usize]) -> u64 {
    let before = core(world, 0).term();
    grow_busy(world, nodes);
    for _ in 0..40 {
        pause(world, nodes, 700);
    }
    core(world, 0).term() - before
}

#[test]
fn a_lastingly_slow_leader_is_replaced_once_in_five_minutes() {
    let (mut world, first) = calm_nodes();
    assert_eq!(crawl(&mut world, &[first]), 1);
    let second = world.leader().expect("a leader");
    assert_ne!(second, first);
    // The first leader forgets its own lateness.
    world.run_until(world.now + 200 * SECOND);
    assert_eq!(crawl(&mut world, &[second]), 0);
    world.run_until(world.now + 60 * SECOND);
    assert_eq!(crawl(&mut world, &[second]), 1);
}

#[test]
fn a_lastingly_busy_majority_keeps_its_leader() {
    for offsets in [&[0, 1, 2][..], &[0, 1], &[1, 2]] {
        let (mut world, leader) = calm_nodes();
        let late: Vec<usize> = offsets.iter().map(|offset| (leader + offset) % 3).collect();
        assert_eq!(crawl(&mut world, &late), 0, "{late:?} were late");
    }
}

/// Heartbeats arrive at every phase of the other nodes' own timers.
#[test]
fn an_idle_cluster_does_not_stretch_its_election_timeout() {
    let (mut world, leader) = calm_nodes();
    world.inject(Fault::Clock { node: leader, per_mille: 997 });
    world.run_until(world.now + 20 * SECOND);
    assert_eq!([0, 1, 2].map(|node| core(&world, node).patience()), [150; 3]);
}

#[test]
fn the_election_timeout_returns_to_the_configured_one() {
    let (mut world, _) = calm_nodes();
    let timeouts = |world: &World| [0, 1, 2].map(|node| core(world, node).patience());
    assert_eq!(timeouts(&world), [150; 3]);
    grow_busy(&mut world, &[0, 1, 2]);
    assert_eq!(timeouts(&world), [1_000; 3]);
    world.run_until(world.now + 200 * SECOND);
    assert_eq!(timeouts(&world), [150; 3]);
}

#[test]
fn busy_nodes_replace_a_killed_leader_at_once_and_a_frozen_one_within_two_seconds() {
    let (mut world, leader) = calm_nodes();
    grow_busy(&mut world, &[0, 1, 2]);
    world.inject(Fault::Pause { node: leader, time: 3 * SECOND });
    assert!(time_to_successor(&mut world, leader) < 2_050 * MILLISECOND);
    world.run_until(world.now + 3 * SECOND);
    let leader = world.leader().expect("a leader");
    world.die(leader, Death::Kill, None);
    assert!(time_to_successor(&mut world, leader) < 100 * MILLISECOND);
}

#[test]
fn repeated_freezes_of_the_leader_do_not_slow_down_the_failover() {
    let (mut world, _) = calm_nodes();
    for round in 0..10 {
        let leader = world.leader().expect("a leader");
        world.inject(Fault::Pause { node: leader, time: 800 * MILLISECOND });
        assert!(time_to_successor(&mut world, leader) < 800 * MILLISECOND, "round {round}");
        world.run_until(world.now + SECOND);
        assert_eq!([0, 1, 2].map(|node| core(&world, node).patience()), [150; 3], "round {round}");
    }
}

/// Replies from before the pause reach the leader after it, and nothing tells it of its successor.
#[test]
fn a_resumed_leader_reports_the_true_age_of_its_state() {
    let (mut world, leader) = calm_nodes();
    for from in (0..3).filter(|node| *node != leader) {
        world.inject(Fault::Slow { from, to: leader, time: SECOND, extra: 55 * MILLISECOND });
    }
    world.run_until(world.now + 200 * MILLISECOND);
    let paused_at = world.now;
    world.inject(Fault::Pause { node: leader, time: 3 * SECOND });
    for from in (0..3).filter(|node| *node != leader) {
        world.inject(Fault::Slow { from, to: leader, time: 5 * SECOND, extra: 5 * SECOND });
    }
    time_to_successor(&mut world, leader);
    world.run_until(paused_at + 3 * SECOND + MILLISECOND);
    assert!(core(&world, leader).is_leader(), "it has not noticed");
    for _ in 0..500 {
        assert!(age(&world, leader) >= 3_000, "{} ms", age(&world, leader));
        world.run_until(world.now + MILLISECOND);
    }
}

/// The leader waits for a majority for longer than the others wait for a leader.
#[test]
fn a_stretched_timeout_does_not_hide_the_age_of_an_isolated_leader() {
    let (mut world, leader) = calm_nodes();
    grow_busy(&mut world, &[0, 1, 2]);
    world.inject(Fault::Partition { mask: 1 << leader, time: 5 * SECOND });
    world.run_until(world.now + 500 * MILLISECOND);
    assert!(core(&world, leader).is_leader());
    assert!((499..600).contains(&age(&world, leader)), "{} ms", age(&world, leader));
}
