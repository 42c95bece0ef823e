//! Full disks: every disk is full while leaders die, old leaders return, and the power fails. Any majority must still
//! serve reads.

use crate::simulation::plan::{Death, MILLISECOND, SECOND, Time};
use crate::simulation::runs::{agree, wait_for};
use crate::simulation::world::{SimEvent, World};

/// A time that no run reaches.
pub(crate) const FOREVER: Time = Time::MAX / 2;

/// Fills all disks, injects some faults, and frees the space again. All nodes must be intact and have the same log
/// beforehand.
pub(crate) fn endure_full_disks(world: &mut World) {
    fill(world);
    for _ in 0..world.random.between((1, 3)) {
        let first = match world.random.below(3) {
            0 => replace_leader(world),
            1 => {
                interrupt_writes(world);
                world.random.below(world.plan.nodes as u64) as usize
            }
            _ => world.leader().unwrap_or(0),
        };
        expect_reads_without(world, first);
        world.isolate_only(0);
        expect_reads(world, 0);
    }
    (0..world.plan.nodes).for_each(|node| world.unfill_disk(node));
    wait_for(world, "does not agree once there is space", |world| agree(world, 0));
}

/// Makes all disks full.
pub(crate) fn fill(world: &mut World) {
    for member in &mut world.members {
        member.full_until = FOREVER;
        member.disk.set_free_bytes(Some(0));
    }
}

/// Lets clients write a little for a moment. Entries that only one node has must fit in the space left on the others.
fn write(world: &mut World) {
    (world.plan.value_bytes, world.plan.batch, world.plan.depth) = ((8, 100), 2, 2);
    let time = world.random.between((10 * MILLISECOND, 300 * MILLISECOND));
    world.run_clients_for(time);
}

/// Makes a new leader write entries (at least its no-op) that reach no other node, and kills it. Another node takes
/// over, and then the old leader returns. Returns the final leader.
pub(crate) fn replace_leader(world: &mut World) -> usize {
    let Some(first) = world.leader().filter(|_| world.plan.nodes > 2) else { return 0 };
    world.die(first, Death::Kill, Some(SECOND));
    let deadline = world.now + 10 * SECOND;
    while world.leader().is_none() && world.now < deadline {
        world.run_until(world.now + 50);
    }
    let Some(old) = world.leader() else { return 0 };
    world.isolate_only(1 << old);
    write(world);
    world.die(old, Death::Kill, None);
    expect_reads(world, 1 << old);
    world.isolate_only(0);
    world.schedule(world.now, SimEvent::Start(old));
    let time = world.random.between((MILLISECOND, 2 * SECOND));
    world.run_until(world.now + time);
    world.leader().unwrap_or(0)
}

/// Cuts the power of all nodes while they write.
pub(crate) fn interrupt_writes(world: &mut World) {
    write(world);
    for node in 0..world.plan.nodes {
        let down = world.random.below(50 * MILLISECOND);
        world.die(node, Death::Tear, Some(down));
    }
    world.run_until(world.now + 50 * MILLISECOND);
}

/// Isolates the largest possible minority, starting at `first`, and expects the rest to serve reads.
pub(crate) fn expect_reads_without(world: &mut World, first: usize) {
    let nodes = world.plan.nodes;
    let isolated = (0..nodes - world.plan.majority()).fold(0, |mask, more| mask | 1 << ((first + more) % nodes));
    world.isolate_only(isolated);
    expect_reads(world, isolated);
}

/// Waits until the nodes that are not isolated serve reads.
///
/// Expects nothing if one of them lacks client operations that another has, because its disk may have no space for
/// them. `schedules.rs` tests with real segment sizes that there is enough.
fn expect_reads(world: &mut World, isolated: u64) {
    let here: Vec<usize> = (0..world.plan.nodes).filter(|node| isolated >> node & 1 == 0).collect();
    if !world.oracle.lack_operations(&here) {
        world.counts.full_disks_served += 1;
        wait_for(world, "serves no reads from full disks", |world| serves_reads(world, isolated));
    }
}

/// Whether one of the nodes that are not isolated leads in their highest term and can serve reads.
pub(crate) fn serves_reads(world: &World, isolated: u64) -> bool {
    let replicas: Vec<_> = world.processes(isolated).map(|process| process.replica()).collect();
    let term = replicas.iter().map(|replica| replica.node().term()).max();
    replicas.iter().any(|replica| replica.serving() > 0 && Some(replica.serving()) == term)
}
