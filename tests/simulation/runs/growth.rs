//! A store outgrows a manifest in which each tiny file counts as many, while nodes crash. A corrupt node must be
//! refilled, and full disks must take writes again after a few deletes.
//! A follower whose disk the store has outgrown must catch up after deletes.

use apexkv::storage::files::manifest::FILES_MAX;

use crate::simulation::faults::absences::rot_old_files;
use crate::simulation::faults::scarce::expect_producer;
use crate::simulation::plan::{Death, MILLISECOND, Plan, Release, SECOND, ScarcityPlan};
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::schedules::calm_plan;
use crate::simulation::runs::{agree, wait_for};
use crate::simulation::world::World;
use crate::simulation::world::backlog::BacklogMode;

const WEIGHT: usize = 128;
const SEGMENT: u64 = 12 * 4096;
/// The bytes that fill the manifest if files do not grow.
const OLD_CAP: u64 = (FILES_MAX / WEIGHT) as u64 * SEGMENT;

fn plan_of(seed: u64) -> Plan {
    let mut plan = Plan {
        // With such a seed, none of three nodes is short of memory.
        seed: 5 * seed + 1,
        clients: 0,
        admission_control: true,
        has_archiver: false,
        lasting_history: None,
        turns_read_only: false,
        file_weight: WEIGHT,
        segment_bytes: SEGMENT,
        reserve_bytes: 6 * SEGMENT,
        sync: (50, 500),
        prepare: (500, 5 * MILLISECOND),
        chunk_bytes: 1 << 20,
        chunk_pause: (1, MILLISECOND),
        chunk_breaks: 0,
        scarcity: Some(ScarcityPlan {
            disk_bytes: (100 * OLD_CAP, 100 * OLD_CAP),
            headroom_bytes: None,
            index_bytes: None,
            has_absences: false,
            has_batches: false,
            key_bytes: 8,
            value_bytes: (6_000, 14_000),
            think: (MILLISECOND, 10 * MILLISECOND),
        }),
        ..calm_plan()
    };
    plan.coordination.release = Release::New;
    plan.settings.append_bytes = 32 << 10;
    plan.settings.window_bytes = 128 << 10;
    plan.limits.retain_log_bytes = 4 * SEGMENT;
    plan.limits.merge_look_ms = 50;
    plan
}

fn live_bytes(world: &World) -> u64 {
    world.processes(0).map(|process| process.store.live_bytes()).max().unwrap_or(0)
}

/// Stops the writes, and waits until all nodes have the same keys in few files.
fn settle(world: &mut World, what: &str) {
    world.backlog.mode = BacklogMode::Mixed;
    wait_for(world, what, |world| {
        agree(world, 0) && world.processes(0).all(|process| process.snapshots.listed_files() <= FILES_MAX / 2 / WEIGHT)
    });
    assert!(world.processes(0).all(|process| process.store.live_bytes() == live_bytes(world)));
}

fn grow(world: &mut World, factor: u64) {
    for step in 1..=factor {
        world.backlog.mode = BacklogMode::Producing;
        wait_for(world, "stops growing", |world| live_bytes(world) >= step * OLD_CAP);
        let node = world.random.below(3) as usize;
        let death = *world.random.pick(&[Death::Kill, Death::Tear, Death::LoseAll]);
        world.die(node, death, Some(50 * MILLISECOND));
    }
    settle(world, "does not join its files");
    assert_eq!(world.backlog.refused, 0, "a write was refused for lack of space");
}

fn refill(world: &mut World) {
    let node = world.random.below(3) as usize;
    world.die(node, Death::Kill, None);
    rot_old_files(world, node, 20);
    world.start(node);
    settle(world, "does not refill a corrupt node");
}

fn fill_disks_and_delete(world: &mut World) {
    expect_producer(world);
    settle(world, "does not agree before full disks");
    // Another program takes all free space, and then the space of the garbage and the history too.
    for _ in 0..2 {
        world.run_until(world.now + 3 * SECOND);
        for member in &mut world.members {
            member.resize_disk(Some(100 * OLD_CAP));
            // The server's preparer does this while it is idle.
            member.running().preparer.keep_reserve().expect("there is space");
            member.resize_disk(Some(member.disk.used_bytes() - member.fixed_bytes));
        }
    }
    world.run_until(world.now + SECOND);
    world.backlog.mode = BacklogMode::Producing;
    wait_for(world, "never refuses its producer", |world| world.backlog.refused > world.backlog.written + 20);
    let full = live_bytes(world);
    world.backlog.mode = BacklogMode::Consuming;
    wait_for(world, "takes no deletes", |world| live_bytes(world) < full / 10 * 8);
    expect_producer(world);
    settle(world, "does not agree after full disks");
}

fn heal_full_follower(seed: u64, retain_log_bytes: u64) {
    let mut plan = Plan { file_weight: 1, evicts: false, ..plan_of(seed) };
    plan.limits.retain_log_bytes = retain_log_bytes;
    let mut world = World::new(plan);
    world.quiet = true;
    expect_producer(&mut world);
    wait_for(&mut world, "does not agree", |world| world.leader().is_some() && agree(world, 0));
    let node = (world.leader().expect("a node leads") + 1) % 3;
    world.members[node].resize_disk(Some(40 * SEGMENT));
    let leader_bytes = |world: &World| world.leader().map(|node| world.members[node].running().store.live_bytes());
    let peak = world.random.between((48, 56)) * SEGMENT;
    world.backlog.mode = BacklogMode::Producing;
    wait_for(&mut world, "stops growing", |world| live_bytes(world) >= peak);
    world.backlog.mode = BacklogMode::Consuming;
    wait_for(&mut world, "takes no deletes", |world| leader_bytes(world).is_some_and(|bytes| bytes < 16 * SEGMENT));
    world.backlog.mode = BacklogMode::Mixed;
    assert_eq!(world.counts.snapshots_begun, 0, "the log lacks the next entry of {node}");
    world.run_until(world.now + 60 * SECOND);
    wait_for(&mut world, "leaves a full follower behind", |world| agree(world, 0));
    assert_eq!(world.counts.file_drops, 1);
    let store = &world.members[node].running().store;
    world.oracle.model.compare(node, store.applied(), store, false);
    expect_producer(&mut world);
    wait_for(&mut world, "does not agree after the refill", |world| agree(world, 0));
}

pub(super) fn play(seed: u64) -> Counts {
    heal_full_follower(2 * seed, u64::MAX);
    heal_full_follower(2 * seed + 1, 24 * SEGMENT);
    let mut world = World::new(plan_of(seed));
    world.quiet = true;
    grow(&mut world, if seed % 10 == 9 { 14 } else { 2 });
    refill(&mut world);
    fill_disks_and_delete(&mut world);
    world.counts
}
