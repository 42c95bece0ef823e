//! Seeds in which a minority of the wall clocks is wrong, and a node with a right clock is mostly absent, so that no
//! majority agrees. `world/wall_clocks.rs` and `oracles/time.rs` have the invariants.

use crate::simulation::plan::{Death, Fault, MILLISECOND, Plan, Release, SECOND};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::schedules::calm_plan;
use crate::simulation::world::World;

const FAULTS: usize = 10;

pub(super) fn play(seed: u64) -> Counts {
    let mut random = Random::new(seed, 1_040);
    let nodes = *random.pick(&[3, 3, 5]);
    let mut world = World::new(plan_with_ttls(seed, nodes));
    for node in 0..nodes / 2 {
        world.inject(wrong_clock(node, &mut random));
    }
    world.run_until(2 * SECOND);
    let absent = nodes - 1;
    for _ in 0..FAULTS {
        if random.per_mille(750) {
            world.die(absent, Death::Kill, None);
        } else {
            world.start(absent);
        }
        world.run_until(world.now + random.below(SECOND));
        endure_fault(&mut world, &mut random);
    }
    assert!(world.oracle.operations.iter().any(|operation| operation.committed));
    world.check_history();
    world.counts
}

fn plan_with_ttls(seed: u64, nodes: usize) -> Plan {
    let mut plan = Plan {
        seed,
        nodes,
        wrong_wall_clocks: Some(nodes / 2),
        outage_max_ms: u64::MAX,
        ttls_ms: (2_000, 12_000),
        clients: 2,
        batch: 2,
        think: (100 * MILLISECOND, SECOND),
        ..calm_plan()
    };
    plan.coordination.release = Release::New;
    plan.mix.set_with_ttl = 500;
    plan
}

fn wrong_clock(node: usize, random: &mut Random) -> Fault {
    let error_ms = *random.pick(&[-1, 1]) * random.spread((400, 100_000_000)) as i64;
    Fault::WallClock { node, error_ms, drift_per_mille: *random.pick(&[0, 0, -100, 100]) }
}

fn endure_fault(world: &mut World, random: &mut Random) {
    let node = random.below(world.plan.nodes as u64 - 1) as usize;
    let time = random.between((SECOND / 2, 4 * SECOND));
    let (fault, duration) = match random.below(7) {
        0 => (wrong_clock(0, random), 0),
        1 => (Fault::Transfer { node: 0 }, 0),
        2 => (Fault::Pause { node, time }, time),
        3 => (Fault::Sever { node, time }, time),
        4 => (Fault::Die { node, death: Death::Kill, down: time }, time),
        _ => (Fault::Blackout { death: Death::Tear, down: time }, time),
    };
    world.inject(fault);
    world.run_until(world.now + duration + SECOND);
}
