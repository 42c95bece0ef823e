//! All disks return to images from different moments of one term, and the nodes start in any order. A leader must
//! commit again, and each node must either catch up, or report its fork and keep its data. `oracles/forks.rs` has the
//! checks of every step.

use apexkv::replica::event::{ClientBatch, Event};
use apexkv::replica::permissions::Permissions;
use apexkv::storage::disk::simulated::DiskImage;
use apexkv::storage::files::record::{Operation, encode_operation};

use crate::simulation::oracles::forks::Branches;
use crate::simulation::plan::{Death, Fault, LEADER, MILLISECOND, Plan, Release, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::schedules::calm_plan;
use crate::simulation::runs::{agree, describe, wait_for};
use crate::simulation::world::pipelines::FENCES;
use crate::simulation::world::{SimEvent, World};

/// Nodes start and fail for this long after the restore.
const TURMOIL: Time = 2 * SECOND;
/// Covers several campaign bans of leaders that only forked nodes follow.
const WRITE_TIMEOUT: Time = 120 * SECOND;

fn plan_of(seed: u64) -> Plan {
    let mut random = Random::new(seed, 102);
    let mut plan = Plan {
        seed,
        nodes: *random.pick(&[3, 3, 5]),
        clients: 0,
        has_follower_reads: true,
        has_archiver: false,
        lasting_history: None,
        segment_bytes: 16 << 10,
        // Transfers stay slow, but their faults would never end here.
        chunk_breaks: 0,
        value_bytes: (8, *random.pick(&[100, 2_000])),
        latency: (100, random.spread((200, 10_000))),
        ..calm_plan()
    };
    plan.coordination.release = Release::New;
    plan.settings.append_bytes = random.spread((100, 1 << 16));
    plan.limits.retain_log_bytes = *random.pick(&[0, 0, u64::MAX]);
    plan.limits.merge_look_ms = 100;
    plan
}

/// Sends a write of a new key to the leader, and returns whether the leader has applied the write soon afterwards.
fn try_write(world: &mut World) -> bool {
    let key = format!("w{}", world.now).into_bytes();
    let leader = world.leader();
    if let Some(leader) = leader {
        let value = vec![0; world.random.between(world.plan.value_bytes) as usize];
        let mut record = Vec::new();
        encode_operation(&mut record, &Operation::Set { key: &key, value: &value });
        // The replies to this client are dropped.
        let batch = ClientBatch::writes(FENCES, [world.now], record, 1_000, Permissions::Root);
        world.post(leader, Event::Client(batch));
    }
    world.run_until(world.now + 30 * MILLISECOND);
    let process = leader.and_then(|leader| world.members[leader].process.as_ref());
    let is_applied = process.is_some_and(|process| process.store.lookup(&key).is_some());
    if is_applied && let Some(branches) = &mut world.oracle.branches {
        branches.writes.push((world.oracle.operations.len(), key));
    }
    is_applied
}

fn write(world: &mut World, count: u64) {
    let deadline = world.now + WRITE_TIMEOUT;
    for _ in 0..count {
        while !try_write(world) {
            assert!(world.now < deadline, "no leader commits: {}", describe(world));
        }
    }
}

/// Returns the nodes with their images, oldest first.
fn take_images(world: &mut World) -> Vec<(usize, DiskImage)> {
    loop {
        write(world, 1);
        let elections = world.counts.elections;
        wait_for(world, "does not agree", |world| agree(world, 0));
        world.run_until(world.now + 200 * MILLISECOND);
        let first = world.random.below(world.plan.nodes as u64) as usize;
        let mut images = Vec::new();
        for node in (first..world.plan.nodes).chain(0..first) {
            let count = *world.random.pick(&[0, 3, 20, 50]);
            write(world, count);
            images.push((node, world.members[node].disk.snapshot()));
        }
        if world.counts.elections == elections {
            return images;
        }
    }
}

fn restore(world: &mut World, images: Vec<(usize, DiskImage)>) {
    for node in 0..world.plan.nodes {
        world.die(node, Death::Kill, None);
    }
    // No message outlasts a restore.
    world.run_until(world.now + 10 * SECOND);
    world.oracle.branches = Some(Branches::default());
    for (rank, (node, image)) in images.into_iter().enumerate() {
        world.members[node].disk.restore(image);
        world.end_disk(node, Death::Tear);
        let is_late = world.random.per_mille(if rank < world.plan.majority() { 100 } else { 800 });
        let delay = world.random.below(if is_late { TURMOIL } else { 100 * MILLISECOND });
        world.schedule(world.now + delay, SimEvent::Start(node));
    }
}

/// Kills some leaders just after their election, so that logs branch without a commit, and other nodes at any time.
fn endure_turmoil(world: &mut World) {
    let end = world.now + TURMOIL;
    let is_idle = world.random.per_mille(400);
    let mut elections = world.counts.elections;
    while world.now < end {
        let down = world.random.spread((MILLISECOND, SECOND));
        if world.counts.elections > elections && world.random.per_mille(400) {
            world.inject(Fault::Die { node: LEADER, death: Death::Tear, down });
        } else if world.random.per_mille(5) {
            let node = world.random.below(world.plan.nodes as u64) as usize;
            world.inject(Fault::Die { node, death: Death::Tear, down });
        }
        elections = world.counts.elections;
        if is_idle || world.leader().is_none() {
            world.run_until(world.now + 5 * MILLISECOND);
        } else {
            try_write(world);
        }
    }
}

/// Returns the incarnation and the applied index of each node that reports a fork, if the leader does lack entries of
/// that node. Returns `None` while any other node lacks a write.
fn settled_forks(world: &World) -> Option<Vec<(u64, u64)>> {
    let branches = world.oracle.branches.as_ref()?;
    let leader = world.members[world.leader()?].running().replica().node();
    let mut forks = Vec::new();
    for member in &world.members {
        let process = member.process.as_ref()?;
        let core = process.replica().node();
        // A leader that has compacted the entry cannot show that an earlier leader was the odd one out.
        let can_match =
            branches.agrees(core, leader.term(), core.commit()) && leader.outline().base().index <= core.commit();
        if process.position.fork().is_some() && !can_match {
            forks.push((process.incarnation, process.store.applied()));
        } else if !branches.writes.iter().all(|(_, key)| process.store.lookup(key).is_some()) {
            return None;
        }
    }
    Some(forks)
}

fn settle(world: &mut World) -> Vec<(u64, u64)> {
    wait_for(world, "leaves a node behind without a report", |world| settled_forks(world).is_some());
    settled_forks(world).expect("the cluster has settled")
}

pub(super) fn play(seed: u64) -> Counts {
    let mut world = World::new(plan_of(seed));
    let images = take_images(&mut world);
    restore(&mut world, images);
    endure_turmoil(&mut world);
    write(&mut world, 1);
    let forks = settle(&mut world);
    // The leader passes the commit indexes of the forked nodes. Idle nodes compare their state hashes.
    while world.leader().is_none_or(|leader| {
        let applied = world.members[leader].running().store.applied();
        forks.iter().any(|(_, forked_at)| applied < *forked_at)
    }) {
        write(&mut world, 1);
    }
    world.run_until(world.now + 2 * SECOND);
    // The leader compacts its log, and offers snapshots.
    write(&mut world, 60);
    world.run_until(world.now + SECOND);
    assert_eq!(settle(&mut world), forks, "a forked node has restarted, or changed its data");
    Counts { lasting_forks: forks.len() as u64, ..world.counts }
}
