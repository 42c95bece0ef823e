//! A backlog fills the disks or the index. While a majority runs that can hold the backlog, a consumer must be able to
//! delete all of it in any order. Then the producer must be accepted again, although nobody adds space.

use apexkv::replica::headroom::DiskSpace;

use crate::simulation::faults::absences::mask_of;
use crate::simulation::plan::{Death, MILLISECOND, SECOND, ScarcityPlan};
use crate::simulation::runs::{STEP, agree, wait_for};
use crate::simulation::world::World;
use crate::simulation::world::backlog::BacklogMode;
use crate::simulation::world::node::number_of;

/// The nodes outside the mask `isolated` must be intact, and have ample space.
pub(crate) fn endure_backlog(world: &mut World, plan: ScarcityPlan, isolated: u64) {
    consume_all(world);
    wait_for(world, "does not agree before its backlog", |world| agree(world, isolated));
    let mut running: Vec<usize> = (0..world.plan.nodes).filter(|node| isolated >> node & 1 == 0).collect();
    let first = world.random.below(running.len() as u64) as usize;
    running.rotate_left(first);
    shrink_disks(world, plan, &running);
    // With one record in each slow chunk, a snapshot of thousands of jobs would outlast the time for healing.
    world.plan.chunk_bytes = world.plan.chunk_bytes.max(4 << 10);
    expect_producer(world);
    let spare = running.len() - world.plan.majority();
    let dies_early = world.random.per_mille(600);
    if dies_early {
        wait_for(world, "does not agree on small disks", |world| agree(world, isolated));
    } else {
        fill(world);
        // A node restarts to install a snapshot.
        wait_for(world, "does not restart", |world| running.iter().all(|node| world.members[*node].process.is_some()));
        // The survivors must be able to hold the data.
        running.sort_by_key(|node| {
            let process = world.members[*node].running();
            let holds_own_data = process.replica().space_report().is_none_or(|report| report.slack >= 0);
            (holds_own_data, process.store.applied(), world.members[*node].disk_bytes)
        });
    }
    let (dead, survivors) = running.split_at(spare);
    for node in dead {
        world.hold_down(*node);
    }
    if dies_early {
        fill(world);
    }
    drain(world, survivors);
    expect_producer(world);
    wait_for(world, "does not agree on drained disks", |world| agree(world, isolated | mask_of(dead)));
    world.counts.backlogs_drained += 1;
    for node in running {
        world.unfill_disk(node);
        world.start(node);
    }
    wait_for(world, "does not agree after its backlog", |world| agree(world, isolated));
}

/// The index keeps each of its 4,096 hash tables at the smallest size when the table becomes empty. Batches of short jobs
/// allocate most of the tables, which would fill a small simulated index for good.
const EMPTY_TABLES_BYTES: u64 = 4096 * 36;

/// In half of the seeds, the disks differ.
fn shrink_disks(world: &mut World, plan: ScarcityPlan, nodes: &[usize]) {
    let spread = world.random.below(2) * plan.disk_bytes.1 / 2;
    let tables = if plan.has_batches { EMPTY_TABLES_BYTES } else { 0 };
    for node in nodes {
        let member = &mut world.members[*node];
        let store = &member.running().store;
        let bytes = plan.disk_bytes.1 + store.live_bytes() + world.random.below(spread);
        member.index_capacity = plan.index_bytes.map(|(_, largest)| store.index_bytes() + tables + largest);
        member.resize_disk(Some(bytes.max(member.disk.used_bytes() - member.fixed_bytes)));
    }
    world.run_until(world.now + SECOND);
    // Healing ends a pause at once for the Raft thread only. The thread `vitals` sleeps until the pause was due to end.
    wait_for(world, "does not report its disks", |world| nodes.iter().all(|node| knows_disks(world, *node, nodes)));
}

/// Whether `node` has measured its own disk at its current size, and has such a report from each voter among `nodes`.
fn knows_disks(world: &World, node: usize, nodes: &[usize]) -> bool {
    let Some(process) = &world.members[node].process else { return false };
    let known = process.shared.surroundings.latest();
    let is_current = |owner: usize, disk: DiskSpace| world.members[owner].disk_bytes == Some(disk.size);
    let has_report = |peer: usize| {
        known.peers_disks.iter().any(|report| report.node == number_of(peer) && is_current(peer, report.disk))
    };
    let voters = &process.replica().node().config().voters;
    let mut peers = nodes.iter().copied().filter(|peer| *peer != node && voters.contains(&number_of(*peer)));
    is_current(node, known.own_disk) && peers.all(has_report)
}

fn fill(world: &mut World) {
    let is_batched = world.plan.scarcity.is_some_and(|plan| plan.has_batches);
    world.counts.batched_backlogs += u64::from(is_batched);
    world.backlog.mode = if is_batched { BacklogMode::Batching } else { BacklogMode::Producing };
    if is_batched {
        // These checks would take most of the time.
        world.oracle.state_check_every = 5_000;
        world.plan.limits.scrub_round_ms = 60_000;
        for process in world.members.iter_mut().filter_map(|member| member.process.as_mut()) {
            process.replica_mut().limits.scrub_round_ms = world.plan.limits.scrub_round_ms;
        }
    }
    // The producer also takes the space that cleaning frees.
    for _ in 0..2 {
        let sent = world.backlog.sent;
        wait_for(world, "never refuses its producer", |world| {
            world.backlog.refused > world.backlog.written.max(sent) + 20
        });
    }
    world.backlog.mode = BacklogMode::Mixed;
}

/// Deletes all jobs in random order. In some seeds, the nodes restart meanwhile.
fn drain(world: &mut World, nodes: &[usize]) {
    world.backlog.mode = BacklogMode::Draining;
    for _ in 0..world.random.below(3) {
        let pause = world.random.spread((MILLISECOND, SECOND));
        world.run_until(world.now + pause);
        let node = *world.random.pick(nodes);
        let death = *world.random.pick(&[Death::Kill, Death::Tear, Death::LoseAll]);
        world.die(node, death, Some(10 * MILLISECOND));
    }
    while let jobs @ 1.. = world.jobs() {
        wait_for(world, "does not let its consumer delete the jobs", |world| world.jobs() <= jobs * 9 / 10);
    }
}

pub(super) fn consume_all(world: &mut World) {
    world.backlog.mode = BacklogMode::Consuming;
    wait_for(world, "does not let its consumer delete the jobs", |world| world.jobs() == 0);
}

/// Waits until a new write of the producer has taken effect.
pub(crate) fn expect_producer(world: &mut World) {
    let sent = world.backlog.sent;
    world.backlog.mode = BacklogMode::Producing;
    let is_accepted = |world: &World| world.backlog.written > sent;
    // A member that falls silent during its refill may be loading the snapshot. Its log stays for a minute.
    let awaits_member =
        |world: &World| world.processes(0).any(|process| process.replica().keeps_log_for_silent_refill());
    let overdue = world.now + 60 * SECOND;
    while !is_accepted(world) && awaits_member(world) && world.now < overdue {
        world.run_until(world.now + STEP);
    }
    wait_for(world, "with free space accepts no producer", is_accepted);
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
