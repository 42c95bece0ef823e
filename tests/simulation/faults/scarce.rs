//! A backlog fills the disks or the index of a healthy cluster. A consumer must be able to delete all of it, and then
//! the producer must be accepted again, although nobody adds space.

use crate::simulation::plan::{SECOND, ScarcityPlan};
use crate::simulation::runs::{agree, wait_for};
use crate::simulation::world::World;
use crate::simulation::world::backlog::BacklogMode;

/// All nodes must be intact, and have ample space.
pub(crate) fn endure_backlog(world: &mut World, plan: ScarcityPlan) {
    consume_all(world);
    wait_for(world, "does not agree before its backlog", |world| agree(world, 0));
    for member in &mut world.members {
        let store = &member.running().store;
        let (live_bytes, index_bytes) = (store.live_bytes(), store.index_bytes());
        member.resize_disk(Some((plan.disk_bytes.1 + live_bytes).max(member.disk.used_bytes() - member.fixed_bytes)));
        member.index_capacity = plan.index_bytes.map(|(_, largest)| index_bytes + largest);
    }
    expect_producer(world);
    world.backlog.mode = BacklogMode::Producing;
    wait_for(world, "never refuses its producer", |world| world.backlog.refused > world.backlog.written + 20);
    consume_all(world);
    expect_producer(world);
    world.counts.backlogs_drained += 1;
    for node in 0..world.members.len() {
        world.unfill_disk(node);
    }
    wait_for(world, "does not agree after its backlog", |world| agree(world, 0));
}

pub(super) fn consume_all(world: &mut World) {
    world.backlog.mode = BacklogMode::Consuming;
    wait_for(world, "does not let its consumer delete the jobs", |world| !world.has_jobs());
}

/// Waits until a new write of the producer has taken effect.
pub(crate) fn expect_producer(world: &mut World) {
    let sent = world.backlog.sent;
    world.backlog.mode = BacklogMode::Producing;
    wait_for(world, "with free space accepts no producer", |world| world.backlog.written > sent);
    world.backlog.mode = BacklogMode::Mixed;
}

/// The small memory of a voter that stays away limits the others for a minute. Lets that time pass without clients.
pub(crate) fn outlast_absent_voters(world: &mut World, isolated: u64) {
    let has_small_memory = world.plan.scarcity.is_some_and(|plan| plan.index_bytes.is_some());
    let may_miss_voter = isolated != 0 || world.members.iter().any(|member| member.gone || member.is_corrupt());
    if has_small_memory && may_miss_voter {
        world.quiet = true;
        world.run_until(world.now + 60 * SECOND);
        world.quiet = false;
    }
}
