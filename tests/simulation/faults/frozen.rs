//! Faults stay in place. Once the stats have settled, as many voters die as any node's margin allows, and a plain write
//! must still commit. A cluster that already reports full disks and refuses that write promises nothing. If the next
//! segment fills a disk that is needed, the cluster must report that, and must still commit deletes.

use apexkv::raft::NodeId;

use crate::simulation::faults::full::FOREVER;
use crate::simulation::plan::{Death, Fault, MILLISECOND, Plan, Release, SECOND, ScarcityPlan, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::describe;
use crate::simulation::runs::schedules::three_nodes;
use crate::simulation::world::World;
use crate::simulation::world::node::position_of;

/// Most faults of a schedule end within this time, unless they are frozen.
const RECOVERY_TIME: Time = 2 * SECOND;
/// The stats show a silent, stalled or lagging voter within this time.
const SETTLING_TIME: Time = 4 * SECOND;
/// This covers a few of the longest election timeouts, and the campaign ban of a stalled leader.
const WRITE_TIMEOUT: Time = 40 * SECOND;
/// Even on a full disk, a leader keeps the log for a dead member for this long, because the member may be restarting.
const RESTART_TIME: Time = 60 * SECOND;

impl Plan {
    /// Returns the plan of a seed whose faults never end. A fence or a full index would refuse writes at any margin.
    pub(crate) fn with_frozen_faults(seed: u64) -> Plan {
        let mut random = Random::new(seed, 110);
        let kinds: [fn(u64) -> Plan; 4] = [Plan::of, Plan::of, Plan::changing, Plan::with_scarce_space];
        let plan_of = *random.pick(&kinds);
        let nodes = *random.pick(&[3, 3, 4, 5, 5, 5, 5, 5]);
        let mut plans = (seed << 8..).map(plan_of);
        let mut plan = plans.find(|plan| plan.nodes == nodes && !plan.corrupts_all).expect("there are many seeds");
        plan.freezes_faults = true;
        plan.turns_read_only = false;
        plan.coordination.release = Release::New;
        plan.scarcity = plan.scarcity.map(|scarcity| ScarcityPlan { index_bytes: None, ..scarcity });
        plan.time = SECOND;
        // A disk that is mounted again would end a voter after the margin was read.
        plan.faults.retain(|(at, fault)| *at < plan.time && !matches!(fault, Fault::Unmount { .. }));
        plan
    }
}

pub(crate) fn spend_margin(world: &mut World) {
    settle(world);
    if reports_full_disks(world) && !write_within(world, SETTLING_TIME) {
        world.counts.margins_of_full_clusters += 1;
        return;
    }
    let first = world.leader().filter(|_| world.random.per_mille(500));
    kill_spare_voters(world, first);
}

/// Whether too many voters are in their headroom, which is the critical problem `disk`.
fn reports_full_disks(world: &World) -> bool {
    world
        .leader()
        .is_some_and(|leader| world.members[leader].running().replica().disk_figures().majority.is_in_headroom())
}

fn has_full_leader(world: &World) -> bool {
    world.leader().is_some_and(|leader| world.members[leader].running().position.latest().no_room.is_some())
}

/// Whether all these voters still admit producers, but the next segment takes one of them into its headroom. The no-op of
/// a new leader may begin that segment.
fn is_one_segment_from_full(world: &World, voters: &[NodeId]) -> bool {
    let processes = voters.iter().filter_map(|voter| world.members[position_of(*voter)].process.as_ref());
    let disks: Vec<_> = processes.map(|process| process.replica().disk_figures()).collect();
    let admit_producers = disks.iter().all(|disk| !disk.refuses_producers);
    admit_producers && disks.iter().any(|disk| disk.distance < world.plan.segment_bytes)
}

/// Begins with the node `first`, if that is a voter.
fn kill_spare_voters(world: &mut World, first: Option<usize>) {
    let margins = (0..world.members.len()).filter_map(|node| Some((node, world.margin_at(node)?)));
    let Some((witness, margin)) = margins.max_by_key(|(_, margin)| margin.spare) else { return };
    if margin.spare <= 0 {
        world.counts.margins_withheld += 1;
        return;
    }
    let mut voters = world.members[witness].running().replica().node().config().voters.clone();
    // An impaired voter that survives may also disturb the others.
    voters.retain(|voter| margin.impairment_of(*voter).is_none() || world.random.per_mille(200));
    let mut victims = Vec::new();
    for _ in 0..margin.spare {
        let any = world.random.below(voters.len() as u64) as usize;
        let chosen = voters.iter().position(|voter| Some(position_of(*voter)) == first).unwrap_or(any);
        let victim = position_of(voters.swap_remove(chosen));
        let death = *world.random.pick(&[Death::Kill, Death::LoseAll]);
        world.die(victim, death, None);
        world.members[victim].gone = true;
        victims.push(victim);
    }
    voters.retain(|voter| margin.impairment_of(*voter).is_none());
    let is_nearly_full = is_one_segment_from_full(world, &voters);
    // The write must also succeed once the stats of the victims are stale.
    world.run_until(world.now + SETTLING_TIME);
    let mut has_written = write_within(world, WRITE_TIMEOUT);
    if !has_written && has_full_leader(world) {
        world.counts.margins_spent_late += 1;
        has_written = write_within(world, RESTART_TIME);
    }
    if !has_written && is_nearly_full && reports_full_disks(world) {
        world.counts.margins_ended_by_full_disks += 1;
        has_written = delete_within(world, WRITE_TIMEOUT);
    }
    assert!(has_written, "{witness} reports {margin:?}, but no write commits without {victims:?}: {}", describe(world));
    world.counts.margins_spent += 1;
    world.counts.margins_spent_despite_faults += u64::from(!margin.uncounted.is_empty());
}

fn settle(world: &mut World) {
    world.stabilize_network();
    // With more faults, few seeds would have a margin to spend.
    let late_faults = match world.random.below(8) {
        0 | 1 => {
            freeze_current_faults(world);
            0
        }
        // This fault meets a busy cluster, so that its node falls behind.
        2 | 3 => {
            add_lasting_fault(world);
            0
        }
        4 => 2,
        _ => 1,
    };
    for node in 0..world.members.len() {
        world.clear_disk_faults(node);
        world.members[node].set_clock(world.now, 1000);
    }
    world.run_clients_for(500 * MILLISECOND);
    world.run_until(world.now + RECOVERY_TIME);
    world.stop_rolled_back_nodes();
    let fills_disks = world.random.per_mille(500);
    for node in 0..world.members.len() {
        let member = &mut world.members[node];
        // Corruption that is found later would be a further failure.
        if member.is_corrupt() && member.process.as_ref().is_some_and(|process| process.position.latest().able) {
            world.retire(node);
        } else if fills_disks && member.full_until != FOREVER {
            fill_disk(world, node, 60);
        }
    }
    for _ in 0..late_faults {
        add_lasting_fault(world);
    }
    // Only a write reveals a hung disk.
    write_within(world, SETTLING_TIME);
    world.run_until(world.now + SETTLING_TIME);
}

fn freeze_current_faults(world: &mut World) {
    for node in 0..world.members.len() {
        let member = &mut world.members[node];
        member.gone |= member.process.is_none() && member.repairing.is_none();
        for until in [&mut member.paused_until, &mut member.hung_until, &mut member.full_until] {
            if *until > world.now {
                *until = FOREVER;
            }
        }
        for peer in 0..world.members.len() {
            if world.is_blocked(node, peer) {
                world.network.block(node, peer, FOREVER);
            }
        }
    }
}

fn add_lasting_fault(world: &mut World) {
    let nodes = world.plan.nodes;
    let node = world.random.below(nodes as u64) as usize;
    let to = (node + 1 + world.random.below(nodes as u64 - 1) as usize) % nodes;
    let time = FOREVER - world.now;
    let deaf = world.random.per_mille(500);
    match world.random.below(10) {
        0..3 => world.inject(Fault::OneWayPartition { from: node, to, time }),
        3 => world.inject(Fault::Isolate { node, deaf, mute: !deaf, time }),
        4 => world.inject(Fault::Pause { node, time }),
        5 | 6 => world.inject(Fault::HungDisk { node, time }),
        7 => world.inject(Fault::FullDisk { node, time }),
        8 => leave_only_headroom(world, node),
        _ => {
            let percent = world.random.between((90, 100));
            fill_disk(world, node, percent);
        }
    }
}

/// Another program fills a large disk, whose headroom is four segments. The node can still write.
fn leave_only_headroom(world: &mut World, node: usize) {
    let member = &mut world.members[node];
    member.resize_disk(Some(1 << 30));
    member.disk.set_free_bytes(Some(2 * world.plan.segment_bytes));
    member.full_until = FOREVER;
}

/// Resizes a node's disk so that its files take this share.
fn fill_disk(world: &mut World, node: usize, percent: u64) {
    let member = &mut world.members[node];
    let used = member.disk.used_bytes().saturating_sub(member.fixed_bytes).max(world.plan.reserve_bytes);
    member.resize_disk(Some(used * 100 / percent));
}

/// Repeats a small write, and returns whether it has committed in time.
fn write_within(world: &mut World, timeout: Time) -> bool {
    let deadline = world.now + timeout;
    let sent = world.backlog.sent;
    while world.backlog.written <= sent && world.now < deadline {
        if let Some(leader) = world.leader().filter(|leader| world.members[*leader].paused_until <= world.now) {
            world.produce(leader, 8, (8, 8), false);
        }
        world.run_until(world.now + 500 * MILLISECOND);
    }
    world.backlog.written > sent
}

/// Repeats the delete of a key that [`write_within`] has written, and returns whether it has committed in time.
fn delete_within(world: &mut World, timeout: Time) -> bool {
    let deadline = world.now + timeout;
    let jobs = world.jobs();
    while world.jobs() >= jobs && world.now < deadline {
        if let Some(leader) = world.leader().filter(|leader| world.members[*leader].paused_until <= world.now) {
            world.consume(leader, 1);
        }
        world.run_until(world.now + 500 * MILLISECOND);
    }
    world.jobs() < jobs
}

/// A cut link lowers the margin. So does a follower in its headroom, which would refuse producers if commits needed it.
#[test]
fn no_margin_overlooks_a_fault_that_leaves_all_followers_up_to_date() {
    for cuts_link in [true, false] {
        let mut world = three_nodes(|plan| {
            plan.clients = 0;
            plan.freezes_faults = true;
            plan.coordination.release = Release::New;
        });
        assert!(write_within(&mut world, WRITE_TIMEOUT));
        let leader = world.leader().expect("a write has committed");
        assert_eq!(world.margin_at(leader).map(|margin| margin.spare), Some(1));
        let follower = (leader + 1) % 3;
        if cuts_link {
            world.network.block(follower, (leader + 2) % 3, FOREVER);
        } else {
            leave_only_headroom(&mut world, follower);
        }
        world.run_until(world.now + SETTLING_TIME);
        assert_eq!(world.margin_at(leader).map(|margin| margin.spare), Some(0));
    }
}

/// The follower still has a prepared segment, so nothing has failed yet. A missing reserve has the first claim to space.
#[test]
fn no_margin_counts_a_voter_without_room_for_a_further_segment() {
    for lends_reserve in [false, true] {
        let mut world = three_nodes(|plan| {
            plan.clients = 0;
            plan.freezes_faults = true;
            plan.reserve_bytes = 8 * plan.segment_bytes;
            plan.coordination.release = Release::New;
        });
        assert!(write_within(&mut world, WRITE_TIMEOUT));
        let leader = world.leader().expect("a write has committed");
        let follower = (leader + 1) % 3;
        leave_only_headroom(&mut world, follower);
        // The headroom of so small a disk is below a segment, and does not lower the margin first.
        world.members[follower].disk_bytes = Some(2 * world.plan.segment_bytes);
        let mut needed = world.plan.segment_bytes;
        if lends_reserve {
            world.members[follower].running().merger.as_ref().expect("no merge runs").use_up_reserve();
            needed += world.plan.reserve_bytes;
        }
        for (free, spare) in [(needed - 1, 0), (needed, 1)] {
            world.members[follower].disk.set_free_bytes(Some(free));
            world.run_until(world.now + SETTLING_TIME);
            assert_eq!(world.members[follower].running().position.latest().no_room, None);
            assert_eq!(world.margin_at(leader).map(|margin| margin.spare), Some(spare), "{free} bytes are free");
        }
    }
}
