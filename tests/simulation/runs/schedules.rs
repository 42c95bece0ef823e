//! Hand-written regression schedules. Most once left a cluster without a leader, or killed a node, although enough
//! nodes had all the data.

use apexkv::raft::EntryId;

use crate::simulation::faults::full::{fill, interrupt_writes, replace_leader, serves_reads};
use crate::simulation::oracles::leases::COUNTERS;
use crate::simulation::plan::{Coordination, Death, Fault, Healed, LEASE_CLOCKS, MILLISECOND, Plan, Release, SECOND};
use crate::simulation::runs::{agree, wait_for, wait_since};
use crate::simulation::world::{SimEvent, World};

/// Returns a plan without faults, for three nodes on a fast network.
pub(super) fn calm_plan() -> Plan {
    let plan = Plan::of_three_nodes();
    let mut plan =
        Plan { faults: Vec::new(), healed: Healed::All, latency: (100, 500), clients: 4, think: (100, 5_000), ..plan };
    (plan.coordination, plan.watches) = (Coordination::default(), None);
    plan.mix.set = 100;
    plan.limits.retain_log_bytes = u64::MAX;
    plan.limits.scrub_round_ms = u64::MAX / 1000;
    plan
}

/// Returns three nodes on a fast network. Clients have written for a while, and all nodes have the same log.
pub(crate) fn three_nodes(change: impl FnOnce(&mut Plan)) -> World {
    let mut plan = calm_plan();
    change(&mut plan);
    let mut world = World::new(plan);
    world.run_clients_for(2 * SECOND);
    wait_for(&mut world, "does not agree", |world| agree(world, 0));
    world
}

fn follower(world: &World) -> usize {
    (0..3).find(|node| Some(*node) != world.leader()).expect("two follow")
}

/// Returns the segments of a node's log, oldest first.
fn segments(world: &World, node: usize) -> Vec<String> {
    let mut names = world.members[node].disk.list().expect("a list of files");
    names.retain(|name| name.ends_with(".log"));
    names.sort();
    names
}

/// A follower that has lost the header blocks of its log does not know where the log ended, and learns it from the
/// other nodes. Then the leader fails permanently, and the follower restarts before its log is refilled.
#[test]
fn a_lowered_vote_floor_survives_a_restart() {
    let mut world = three_nodes(|plan| (plan.settings.append_bytes, plan.settings.window_bytes) = (100, 200));
    let (victim, leader) = (follower(&world), world.leader().expect("a leader"));
    world.die(victim, Death::Kill, None);
    for name in segments(&world, victim).into_iter().rev().take(3) {
        world.members[victim].corruption.add_file(&name);
        world.members[victim].disk.overwrite(&name, 0, &[0; 4096]).expect("an existing file");
    }
    world.schedule(world.now, SimEvent::Start(victim));
    let floor = |world: &World| world.members[victim].process.as_ref().map(|process| process.replica().node().floor());
    let end = world.members[leader].running().replica().node().last();
    let began = world.now;
    while floor(&world).is_none_or(|floor| floor > end) {
        assert!(world.now < began + 10 * SECOND, "the floor is not lowered: {:?}", floor(&world));
        world.run_until(world.now + 100);
    }
    // Wait until the lowered floor is durable.
    world.run_until(world.now + 4 * world.plan.sync.1);
    assert_ne!(floor(&world), Some(EntryId::default()), "the log is filled already");
    world.die(victim, Death::Kill, Some(MILLISECOND));
    world.die(leader, Death::Kill, None);
    world.run_until(world.now + 2 * MILLISECOND);
    wait_since(&mut world, began, "has no leader", |world| serves_reads(world, 1 << leader));
}

/// Returns three nodes on full disks, each with part of its last segment left.
fn three_full_nodes() -> World {
    let mut world = three_nodes(|plan| {
        // The smallest real segment size, with the usual reserve.
        (plan.segment_bytes, plan.reserve_bytes, plan.value_bytes) = (1 << 20, 2 << 20, (100, 2_000));
    });
    // A node with one segment more than the others would never fill it.
    while (1..3).any(|node| segments(&world, node).len() != segments(&world, 0).len()) {
        world.run_clients_for(20 * MILLISECOND);
        wait_for(&mut world, "does not agree", |world| agree(world, 0));
    }
    fill(&mut world);
    world.quiet = false;
    let has_space = |world: &World, node: usize| world.members[node].running().replica().position().no_room.is_none();
    let began = world.now;
    wait_since(&mut world, began, "fills no segment", |world| !(0..3).any(|node| has_space(world, node)));
    world.quiet = true;
    wait_since(&mut world, began, "does not agree", |world| agree(world, 0));
    world
}

/// An old leader has an entry that no other node has, and no space to truncate it. The new leader fails permanently.
#[test]
fn an_old_leader_drops_its_last_entry_on_a_full_disk() {
    let mut world = three_full_nodes();
    let leader = replace_leader(&mut world);
    world.isolate_only(1 << leader);
    wait_for(&mut world, "serves no reads", |world| serves_reads(world, 1 << leader));
}

/// The power repeatedly fails for all nodes in the middle of a write.
#[test]
fn interrupted_writes_on_full_disks_cost_no_reads() {
    let mut world = three_full_nodes();
    for _ in 0..5 {
        interrupt_writes(&mut world);
        wait_for(&mut world, "serves no reads", |world| serves_reads(world, 0));
    }
}

/// All disks are full. A node that had to truncate an entry has only a small segment left, and the others much more.
/// Clients write for as long as they are allowed to. Then any one node fails permanently: the other two must not need
/// entries that one of them has no space for.
#[test]
fn the_last_writes_on_full_disks_cost_no_reads() {
    let mut world = three_full_nodes();
    replace_leader(&mut world);
    world.plan.value_bytes = (100, 2_000);
    world.run_clients_for(5 * SECOND);
    for gone in 0..3 {
        world.isolate_only(1 << gone);
        wait_for(&mut world, "serves no reads", |world| serves_reads(world, 1 << gone));
    }
}

/// No client writes, so no refused write tells the leader that its disk is full.
#[test]
fn leadership_goes_to_the_only_node_with_free_space() {
    let mut world = three_full_nodes();
    let with_space = follower(&world);
    world.unfill_disk(with_space);
    wait_for(&mut world, "does not move its leader", |world| world.leader() == Some(with_space));
}

/// Two disks are full, and the nodes have different amounts of segment space left. Clients write to the leader, which
/// has space, for as long as it accepts writes. Then the leader fails permanently.
#[test]
fn a_leader_with_free_space_accepts_no_writes_that_full_nodes_cannot_store() {
    let mut world = three_full_nodes();
    let with_space = replace_leader(&mut world);
    world.unfill_disk(with_space);
    world.plan.value_bytes = (100, 2_000);
    wait_for(&mut world, "keeps no leader", |world| world.leader() == Some(with_space));
    world.run_clients_for(5 * SECOND);
    world.isolate_only(1 << with_space);
    wait_for(&mut world, "serves no reads", |world| serves_reads(world, 1 << with_space));
}

/// A corrupt log loses more entries after the node has surveyed it. The other nodes have all of them.
#[test]
fn corruption_during_a_repair_restarts_the_repair() {
    let mut world = three_nodes(|_| {});
    let victim = follower(&world);
    world.die(victim, Death::Kill, None);
    let name = segments(&world, victim).remove(0);
    // Recovery does not read a segment whose hint is intact.
    let hint = name.replace(".log", ".hint");
    world.members[victim].disk.delete(&hint).expect("the oldest segment has a hint");
    [&hint, &name].iter().for_each(|file| world.members[victim].corruption.add_file(file));
    let rot = |world: &World, at| world.members[victim].disk.rot(&name, at, 1).expect("an existing file");
    rot(&world, 4096 + 200);
    world.schedule(world.now, SimEvent::Start(victim));
    world.run_until(world.now + 1);
    assert!(world.members[victim].repairing.is_some(), "no corruption is found");
    (0..20).for_each(|more| rot(&world, 4096 + 500 + 300 * more));
    wait_for(&mut world, "does not agree", |world| agree(world, 0));
}

/// The leader has entries that no other node has, and a corrupt hint, so it has lost its state but no entry. One other
/// node fails permanently.
#[test]
fn a_node_that_has_lost_only_its_state_still_replicates_its_entries() {
    let mut world = three_nodes(|plan| plan.limits.retain_log_bytes = 4 * plan.segment_bytes);
    let ahead = world.leader().expect("a leader");
    let (gone, other) = ((ahead + 1) % 3, (ahead + 2) % 3);
    world.die(gone, Death::Kill, None);
    world.die(other, Death::Kill, None);
    world.quiet = false;
    let last =
        |world: &World| world.members[ahead].process.as_ref().map(|process| process.replica().node().last().index);
    let before = last(&world);
    while last(&world) == before {
        world.run_until(world.now + 100);
    }
    world.run_until(world.now + 10 * MILLISECOND);
    world.quiet = true;
    world.die(ahead, Death::Kill, None);
    for name in segments(&world, ahead) {
        let hint = name.replace(".log", ".hint");
        if world.members[ahead].disk.rot(&hint, 200, 1).is_ok() {
            world.members[ahead].corruption.add_file(&hint);
        }
    }
    [ahead, other].into_iter().for_each(|node| world.schedule(world.now, SimEvent::Start(node)));
    world.run_until(world.now + 1);
    assert!(world.members[ahead].repairing.is_some(), "no corruption is found: {:?}", world.counts);
    wait_for(&mut world, "has no leader", |world| serves_reads(world, 1 << gone));
}

/// The leader dies right after it has removed a lease. Nothing else has a TTL, so only the keys tell the next leader of
/// its work.
#[test]
fn a_new_leader_deletes_the_keys_of_a_lease_that_is_gone() {
    let mut world = three_nodes(|plan| {
        (plan.clients, plan.coordination.release) = (0, Release::New);
    });
    let run_until = |world: &mut World, what: &str, done: &dyn Fn(&World) -> bool| {
        let deadline = world.now + 10 * SECOND;
        while !done(world) {
            assert!(world.now < deadline, "the cluster does not {what}");
            world.run_until(world.now + 1);
        }
    };
    let leader = world.leader().expect("a leader");
    world.lease_client.server = leader;
    world.grant(3_600_000);
    run_until(&mut world, "grant the lease", &|world| !world.lease_client.leases.is_empty());
    let (id, _) = world.lease_client.leases[0];
    let keys = |world: &World| world.oracle.leased_keys(world.oracle.commit()).count();
    world.attach(COUNTERS.iter().map(|key| (*key, id)).collect());
    run_until(&mut world, "attach the keys", &|world| keys(world) == COUNTERS.len());
    world.revoke(id);
    run_until(&mut world, "remove the lease", &|world| !world.oracle.has_lease(id, world.oracle.commit()));
    world.isolate_only(1 << leader);
    world.die(leader, Death::Kill, None);
    wait_for(&mut world, "keeps the keys", |world| keys(world) == 0);
    assert_eq!((world.oracle.leases.deletions, world.oracle.leases.resumed), (1, 1));
}

/// Returns three nodes whose clients mostly read, and their leader, which holds a read lease. The promise time is
/// longer than any election timeout, and the clocks are the worst that read leases allow.
fn three_nodes_with_a_read_lease() -> (World, usize) {
    let mut world = three_nodes(|plan| {
        (plan.coordination.release, plan.think, plan.batch) = (Release::New, (5_000, 40_000), 2);
        (plan.mix.set, plan.mix.get, plan.mix.set_with_ttl, plan.mix.commands) = (5, 40, 0, 0);
        plan.faults.push((0, Fault::ReadLeases { promise_ms: 600 }));
    });
    let leader = world.leader().expect("a leader");
    for node in 0..3 {
        world.inject(Fault::Clock { node, per_mille: if node == leader { LEASE_CLOCKS.0 } else { LEASE_CLOCKS.1 } });
    }
    world.quiet = false;
    world.run_until(world.now + SECOND);
    assert!(world.leased_term(leader).is_some() && world.counts.lease_reads > 0, "{:?}", world.counts);
    (world, leader)
}

/// Runs until another node than `old` holds a read lease, and has the history judged.
fn await_successor(mut world: World, old: usize) {
    wait_for(&mut world, "moves no read lease", |world| {
        (0..3).any(|node| node != old && world.leased_term(node).is_some())
    });
    world.run_until(world.now + SECOND / 2);
    world.check_history();
}

/// The leader's Raft thread does not run, so only its clock ends the lease. The voters see its links reset.
#[test]
fn a_paused_leader_has_lost_its_read_lease_before_another_one_is_elected() {
    let (mut world, leader) = three_nodes_with_a_read_lease();
    world.inject(Fault::Pause { node: leader, time: SECOND });
    world.inject(Fault::Sever { node: leader, time: SECOND });
    await_successor(world, leader);
}

#[test]
fn voters_that_restart_elect_no_leader_during_a_read_lease() {
    let (mut world, leader) = three_nodes_with_a_read_lease();
    world.inject(Fault::Pause { node: leader, time: SECOND });
    (0..3).filter(|node| *node != leader).for_each(|node| world.die(node, Death::LoseAll, Some(MILLISECOND)));
    await_successor(world, leader);
}

/// The order to campaign arrives after the transfer has timed out, and the old leader does not hear of the election.
#[test]
fn a_late_transfer_finds_the_read_lease_given_up() {
    let (mut world, leader) = three_nodes_with_a_read_lease();
    let (successor, term) = (follower(&world), world.leased_term(leader));
    world.inject(Fault::LateTransfer { node: successor, extra: 300 * MILLISECOND });
    world.run_until(world.now + 250 * MILLISECOND);
    assert_eq!(Some(world.members[leader].running().read_queue.serving()), term, "it still leads");
    world.inject(Fault::Pause { node: leader, time: SECOND });
    await_successor(world, leader);
}

/// What read leases cannot survive: a hypervisor suspends the leader together with its clock. The oracle must notice
/// that.
#[test]
#[should_panic(expected = "holds a read lease in term")]
fn a_frozen_clock_keeps_a_read_lease_too_long() {
    let (mut world, leader) = three_nodes_with_a_read_lease();
    world.inject(Fault::Pause { node: leader, time: 10 * SECOND });
    world.inject(Fault::Clock { node: leader, per_mille: 0 });
    world.run_until(world.now + 2 * SECOND);
}
