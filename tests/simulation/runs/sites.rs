//! Nodes in several sites. The leader leaves a far site once, unless an admin has chosen it. Equal sites and passing
//! delays cause no handover.

use apexkv::replica::controller::commands::{CommandVerdict, MembershipCommand};
use apexkv::replica::event::{Event, MembershipRequest};
use apexkv::runtime::mailbox::bounded;

use crate::simulation::plan::{Death, Fault, MILLISECOND, Release, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::busy::core;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::slow_links::{FOREVER, distant_nodes, elect};
use crate::simulation::world::World;
use crate::simulation::world::node::number_of;

/// Long enough for a handover that is due.
const SETTLING_TIME: Time = 30 * SECOND;

fn start(seed: u64, round_trip_ms: u64) -> World {
    let mut plan = distant_nodes(seed, if seed.is_multiple_of(2) { 3 } else { 5 }, round_trip_ms);
    plan.coordination.release = Release::New;
    plan.admission_control = true;
    // This makes the nodes exchange their stats.
    plan.drains = true;
    World::new(plan)
}

/// Lengthens the round trip between a node and all others.
fn move_away(world: &mut World, node: usize, extra_ms: u64, time: Time) {
    for other in (0..world.members.len()).filter(|other| *other != node) {
        for (from, to) in [(node, other), (other, node)] {
            world.inject(Fault::Slow { from, to, time, extra: extra_ms * MILLISECOND / 2 });
        }
    }
}

fn assert_leads(world: &World, node: usize, term: u64) {
    assert!(core(world, node).is_leader() && core(world, node).term() == term, "{node} no longer leads term {term}");
}

pub(super) fn play(seed: u64) -> Counts {
    leave_far_site_unless_chosen(seed);
    stay_among_equal_sites(seed);
    Counts::default()
}

fn leave_far_site_unless_chosen(seed: u64) {
    let mut world = start(seed, 1);
    let far = elect(&mut world, 0);
    move_away(&mut world, far.leader, Random::new(seed, 1).between((12, 80)), FOREVER);
    let near = elect(&mut world, far.term);
    assert!(near.leader != far.leader && near.term == far.term + 1, "{near:?} after {far:?}");
    assert!((15 * SECOND..SETTLING_TIME).contains(&near.took), "{near:?}");
    assert_eq!(world.counts.handovers, 1, "no request was in flight");
    world.run_until(world.now + SETTLING_TIME);
    assert_leads(&world, near.leader, near.term);

    // A restart makes the far node forget the pause after its attempt.
    world.die(far.leader, Death::Kill, Some(SECOND));
    world.run_until(world.now + 8 * SECOND);
    let (answer, verdict) = bounded(1);
    let order = MembershipCommand::Transfer(number_of(far.leader));
    world.feed(near.leader, Event::Order(MembershipRequest { order, answer }));
    let verdict = verdict.try_recv().expect("it is answered at once");
    assert!(matches!(verdict, Ok(CommandVerdict::HandOver(..))), "{verdict:?}");
    let chosen = elect(&mut world, near.term);
    world.run_until(world.now + SETTLING_TIME);
    assert_leads(&world, far.leader, chosen.term);
    let named = world.members[far.leader].running().shared.placement.lock().faster;
    assert!(named.is_some(), "the status names no faster voter");
    world.check_history();
}

fn stay_among_equal_sites(seed: u64) {
    let mut random = Random::new(seed, 2);
    let mut world = start(seed, random.between((1, 30)));
    let election = elect(&mut world, 0);
    for _ in 0..4 {
        let time = random.between((SECOND, 12 * SECOND));
        move_away(&mut world, election.leader, 60, time);
        world.run_until(world.now + time + 3 * SECOND);
    }
    assert_leads(&world, election.leader, election.term);
}
