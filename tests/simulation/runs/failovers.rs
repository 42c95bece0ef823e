//! Schedules for pipelines, each with one kind of fault. The faults are short, so no request may end as UNKNOWN.

use crate::simulation::plan::{Death, Fault, LEADER, MILLISECOND, PipelinePlan, Release, SECOND};
use crate::simulation::runs::schedules::three_nodes;
use crate::simulation::runs::{agree, wait_for};
use crate::simulation::world::pipelines::pipelines_are_answered;
use crate::simulation::world::{SimEvent, World};

/// Returns three nodes whose only clients send pipelines.
fn busy_nodes(link_faults: u64, timeout_ms: u32, script_ms: u64) -> World {
    let mut world = three_nodes(|plan| {
        plan.clients = 0;
        plan.admission_control = true;
        plan.coordination.release = Release::New;
        plan.sync = (2 * MILLISECOND, 8 * MILLISECOND);
        plan.segment_bytes = 1 << 20;
        plan.settings.append_bytes = 1 << 20;
        plan.settings.window_bytes = 1 << 20;
    });
    world.plan.pipelines =
        Some(PipelinePlan { think: (100, 5 * MILLISECOND), link_faults, timeout_ms, hang_ups: 0, script_ms });
    for node in 0..3 {
        world.connect_pipelines(node);
    }
    world.quiet = false;
    world
}

fn settle(world: &mut World) {
    world.quiet = true;
    wait_for(world, "leaves a pipeline waiting", |world| pipelines_are_answered(world, 0) && agree(world, 0));
    assert_eq!(world.counts.pipelines_timed_out, 0);
}

/// Injects a fault several times, each time while pipelines are in flight.
fn endure(fault: Fault) -> World {
    let mut world = busy_nodes(0, 5_000, 0);
    for _ in 0..10 {
        world.quiet = false;
        world.run_until(world.now + 40 * MILLISECOND);
        world.inject(fault);
        settle(&mut world);
    }
    world
}

#[test]
fn pipelines_outlive_killed_leaders() {
    let counts = endure(Fault::Die { node: LEADER, death: Death::Kill, down: 300 * MILLISECOND }).counts;
    assert!(counts.replies_from_log > 0 && counts.resent_after_term > 0, "{counts:?}");
}

#[test]
fn pipelines_outlive_frozen_leaders() {
    let counts = endure(Fault::Pause { node: LEADER, time: 1_200 * MILLISECOND }).counts;
    assert!(counts.replies_from_log > 0 && counts.resent_after_term > 0, "{counts:?}");
}

/// The entries of a leader that hears nothing still reach the others.
#[test]
fn a_deposed_leader_answers_the_writes_that_its_successor_commits() {
    let counts = endure(Fault::Isolate { node: LEADER, deaf: true, mute: false, time: SECOND }).counts;
    assert!(counts.replies_of_deposed > 0, "{counts:?}");
}

#[test]
fn a_deposed_leader_returns_the_writes_that_its_successor_overwrites() {
    let counts = endure(Fault::Sever { node: LEADER, time: SECOND }).counts;
    assert!(counts.resent_after_term > 0, "{counts:?}");
}

#[test]
fn pipelines_outlive_broken_links() {
    let mut world = busy_nodes(100, 5_000, 0);
    world.run_until(world.now + 4 * SECOND);
    settle(&mut world);
    let counts = &world.counts;
    assert!(counts.replies_from_log > 0 && counts.resent_after_fence > 0, "{counts:?}");
    assert!(world.oracle.numbered.refused_entries > 0);
}

#[test]
fn no_request_times_out_behind_scripts_that_take_longer_than_the_timeout() {
    let mut world = busy_nodes(0, 500, 2_000);
    world.run_until(world.now + 30 * SECOND);
    settle(&mut world);
    let counts = &world.counts;
    assert!(counts.long_runs > 10 && counts.reservation_waits > 0 && counts.early_ends > 0, "{counts:?}");
    assert_eq!(counts.pipelines_refused, 0);
}

#[test]
fn reservations_end_with_the_term_of_a_leader_that_is_cut_off_during_a_script() {
    let mut world = busy_nodes(0, 5_000, 500);
    for round in 1..=15 {
        world.schedule(world.now + round * 2 * SECOND, SimEvent::Fault(Fault::Sever { node: LEADER, time: SECOND }));
    }
    world.run_until(world.now + 32 * SECOND);
    settle(&mut world);
    assert!(world.counts.reservation_waits > 0 && world.counts.elections > 10, "{:?}", world.counts);
}
