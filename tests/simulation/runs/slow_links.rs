//! Schedules with long round trips and the default timeouts. They count the terms until a leader serves.

use std::collections::BTreeSet;

use apexkv::raft::Settings;

use crate::simulation::plan::{Death, Fault, MILLISECOND, Plan, Release, SECOND, Time};
use crate::simulation::runs::busy::core;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::schedules::calm_plan;
use crate::simulation::world::World;
use crate::simulation::world::node::number_of;

pub(super) const FOREVER: Time = 3_600 * SECOND;

/// Returns a plan for nodes that are up to `round_trip_ms` apart.
pub(super) fn distant_nodes(seed: u64, nodes: usize, round_trip_ms: u64) -> Plan {
    let one_way = round_trip_ms * MILLISECOND / 2;
    let plan = calm_plan();
    Plan {
        seed,
        nodes,
        settings: Settings { append_bytes: plan.settings.append_bytes, ..Settings::default() },
        latency: (one_way * 19 / 20, one_way),
        think: (200_000, 900_000),
        wake: (10, 100),
        late: 0,
        ..plan
    }
}

#[derive(Debug)]
pub(super) struct Election {
    pub(super) leader: usize,
    pub(super) term: u64,
    /// The terms since the last one that committed. A commit ends the backoff, even if its leader does not last.
    attempts: u64,
    pub(super) took: Time,
}

/// Runs until a leader serves in a term after `old_term`, and checks that this leader lasts.
pub(super) fn elect(world: &mut World, old_term: u64) -> Election {
    let began = world.now;
    let mut committed_terms = BTreeSet::new();
    let leader = loop {
        let mut processes = world.members.iter().map(|member| member.process.as_ref());
        if let Some(leader) =
            processes.position(|process| process.is_some_and(|process| process.replica().serving() > old_term))
            && !has_unheard_rival(world, leader)
        {
            break leader;
        }
        let cores = world.processes(0).map(|process| process.replica().node());
        committed_terms.extend(cores.filter_map(|core| core.outline().term_of(core.commit())));
        assert!(world.now < began + 60 * SECOND, "no leader serves after {} elections", world.counts.elections);
        world.run_until(world.now + 5 * MILLISECOND);
    };
    let term = core(world, leader).term();
    let backoff_began = committed_terms.range(old_term..term).last().copied().unwrap_or(old_term);
    let election = Election { leader, term, attempts: term - backoff_began, took: world.now - began };
    world.run_until(world.now + 8 * SECOND);
    assert!(core(world, leader).is_leader() && core(world, leader).term() == election.term, "the leader lasts");
    election
}

/// While the election timeout is shorter than a round trip, a rival can win its pre-vote before it hears of the leader.
/// The leader may commit its no-op before it hears of the rival's term, but its election has failed all the same.
fn has_unheard_rival(world: &World, leader: usize) -> bool {
    let term = core(world, leader).term();
    let mut processes = world.members.iter().filter_map(|member| member.process.as_ref());
    world.network.is_unmeasured && processes.any(|process| process.replica().node().term() > term)
}

pub(super) fn play(seed: u64) -> Counts {
    fail_over_in_few_terms(seed);
    elect_by_backoff_alone(seed);
    Counts::default()
}

fn fail_over_in_few_terms(seed: u64) {
    for round_trip_ms in [100, 300, 500, 1_000] {
        let nodes = if seed.is_multiple_of(2) { 3 } else { 5 };
        let mut world = World::new(distant_nodes(seed, nodes, round_trip_ms));
        let first = elect(&mut world, 0);
        assert!(first.term <= 4, "{first:?} with round trips of {round_trip_ms} ms");

        world.die(first.leader, Death::Kill, Some(4 * SECOND));
        let second = elect(&mut world, first.term);
        assert!(second.term <= first.term + 2, "{second:?} with round trips of {round_trip_ms} ms");
        assert!(second.took < 8 * round_trip_ms * MILLISECOND, "{second:?} with round trips of {round_trip_ms} ms");

        check_links_are_measured(&world);
        world.inject(Fault::Pause { node: second.leader, time: FOREVER });
        let third = elect(&mut world, second.term);
        assert!(third.term <= second.term + 2, "{third:?} with round trips of {round_trip_ms} ms");
        assert!(third.took < 15 * round_trip_ms * MILLISECOND, "{third:?} with round trips of {round_trip_ms} ms");
        world.check_history();
    }
}

/// Followers exchange no messages, but their next election needs the round trips between them.
fn check_links_are_measured(world: &World) {
    for node in 0..world.members.len() {
        for peer in (0..world.members.len()).filter(|peer| *peer != node) {
            assert!(core(world, node).round_trip(number_of(peer)) > 0, "{node} ignores its link to {peer}");
        }
    }
}

/// Each of the three nodes may fail three times before its timeout exceeds the longest round trip.
fn elect_by_backoff_alone(seed: u64) {
    for round_trip_ms in [200, 500, 1_000] {
        let mut world = World::new(distant_nodes(seed, 3, round_trip_ms));
        world.network.is_unmeasured = true;
        let first = elect(&mut world, 0);
        assert!(first.attempts <= 10, "{first:?} with round trips of {round_trip_ms} ms");
        world.die(first.leader, Death::Kill, None);
        let second = elect(&mut world, first.term);
        assert!(second.attempts <= 10, "{second:?} with round trips of {round_trip_ms} ms");
    }
}

/// Returns three nodes, their election, and a follower that is 500 ms from the other two.
fn one_distant_follower() -> (World, Election, usize) {
    let mut world = World::new(Plan { think: (10_000, 50_000), ..distant_nodes(0, 3, 1) });
    let election = elect(&mut world, 0);
    let far = (election.leader + 1) % 3;
    for near in (0..3).filter(|node| *node != far) {
        for (from, to) in [(near, far), (far, near)] {
            world.inject(Fault::Slow { from, to, time: FOREVER, extra: 250 * MILLISECOND });
        }
    }
    world.run_until(world.now + 5 * SECOND);
    (world, election, far)
}

#[test]
fn a_near_majority_keeps_its_timeout_until_it_needs_the_distant_voter() {
    let (mut world, first, far) = one_distant_follower();
    let near = 3 - first.leader - far;
    assert_eq!([first.leader, near, far].map(|node| core(&world, node).patience()), [150, 150, 2_000]);
    world.die(first.leader, Death::Kill, None);
    assert_eq!(elect(&mut world, first.term).term, first.term + 1);
    assert_eq!(core(&world, near).patience(), 2_000);
}

#[test]
fn a_silent_leader_no_longer_counts_in_the_nearest_majority() {
    let (mut world, first, far) = one_distant_follower();
    let near = 3 - first.leader - far;
    world.inject(Fault::Pause { node: first.leader, time: FOREVER });
    world.run_until(world.now + SECOND);
    assert_eq!(core(&world, near).patience(), 2_000);
    assert_eq!(elect(&mut world, first.term).term, first.term + 1);
}

#[test]
fn leadership_is_transferred_to_a_distant_voter_under_load() {
    let (mut world, first, far) = one_distant_follower();
    world.members[first.leader].running_mut().replica_mut().begin_handover(Some(number_of(far)));
    let second = elect(&mut world, first.term);
    assert_eq!((second.leader, second.term), (far, first.term + 1));
}

/// The election timeout is longer than the promise here, and must not prolong the lease.
#[test]
fn a_read_lease_on_slow_links_ends_with_its_promise() {
    let mut plan = distant_nodes(0, 3, 300);
    plan.coordination.release = Release::New;
    plan.faults.push((0, Fault::ReadLeases { promise_ms: 900 }));
    let mut world = World::new(plan);
    let first = elect(&mut world, 0);
    assert_eq!(world.leased_term(first.leader), Some(first.term));
    world.inject(Fault::Sever { node: first.leader, time: FOREVER });
    world.run_until(world.now + 900 * MILLISECOND);
    assert_eq!(world.leased_term(first.leader), None);
    let second = elect(&mut world, first.term);
    assert_eq!(world.leased_term(second.leader), Some(second.term));
    world.check_history();
}
