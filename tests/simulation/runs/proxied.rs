//! Seeds in which proxied connections resume through several failovers in a row. Each leader fails just after it has
//! got their input. Links break, writes are refused or time out, and status reports come late.

use std::collections::BTreeMap;

use apexkv_kit::rounds;

use crate::simulation::plan::{Death, Fault, LEADER, MILLISECOND, Release, SECOND, Time};
use crate::simulation::random::{Random, seeds};
use crate::simulation::runs::schedules::three_nodes;
use crate::simulation::runs::{agree, describe};
use crate::simulation::world::World;
use crate::simulation::world::pipelines::proxied::{Incident, ProxyFaults, SimulatedProxy};

/// So many seeds have each incident.
const SEEDS: u64 = 8;
const EPISODES: usize = 3;
const WAIT_MAX: Time = 60 * SECOND;

struct Run {
    world: World,
    proxy: SimulatedProxy,
    random: Random,
    /// Without deaths, no connection may be closed.
    has_deaths: bool,
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut random = Random::new(seed, 90);
        let mut world = three_nodes(|plan| {
            plan.seed = seed;
            plan.clients = 0;
            plan.admission_control = true;
            plan.coordination.release = Release::New;
            plan.sync = (100, random.spread((MILLISECOND, 10 * MILLISECOND)));
            plan.segment_bytes = *random.pick(&[32 << 10, 256 << 10]);
            plan.limits.uncommitted_bytes = *random.pick(&[300, 1 << 20]);
            plan.settings.append_bytes = *random.pick(&[200, 1 << 20]);
            plan.settings.window_bytes = 1 << 20;
        });
        world.quiet = false;
        let faults = ProxyFaults {
            breaks: random.between((5, 100)),
            late_reports: random.below(600),
            refusals: random.below(400),
            loses_replies: false,
            timeout_ms: *random.pick(&[40, 100, 5_000]),
        };
        Run { proxy: SimulatedProxy::new(&mut world, faults), world, random, has_deaths: !seed.is_multiple_of(3) }
    }

    fn wait(&mut self, what: &str, is_done: impl Fn(&Run) -> bool) {
        let deadline = self.world.now + WAIT_MAX;
        while !is_done(self) {
            assert!(self.world.now < deadline, "waited in vain for {what}: {}", describe(&self.world));
            self.proxy.step(&mut self.world);
        }
    }

    fn pass(&mut self, longest: Time) {
        let until = self.world.now + self.random.below(longest);
        self.wait("the time to pass", |run| run.world.now >= until);
    }

    /// Lets writes time out within their term, before and after they have entered the log.
    fn stall_disks(&mut self) {
        let time = self.random.below(300 * MILLISECOND);
        for node in 0..self.world.members.len() {
            self.world.inject(Fault::HungDisk { node, time });
        }
        self.pass(2 * time);
    }

    fn fail_leader(&mut self) {
        let (node, time) = (LEADER, self.random.between((SECOND / 2, SECOND)));
        let successor = self.world.leader().map_or(0, |leader| (leader + 1) % self.world.members.len());
        let faults = [
            Fault::Pause { node, time },
            Fault::Sever { node, time },
            Fault::Isolate { node, deaf: true, mute: false, time },
            Fault::Transfer { node: successor },
            Fault::Die { node, death: Death::Kill, down: time / 10 },
            Fault::Die { node, death: Death::Tear, down: time / 10 },
            Fault::Shutdown { node, down: time / 10 },
        ];
        let term = self.proxy.term_with_input();
        self.world.inject(*self.random.pick(if self.has_deaths { &faults[..] } else { &faults[..4] }));
        // The leader may survive its fault.
        let until = self.world.now + 2 * time;
        self.wait("the next leader", |run| run.proxy.term_with_input() > term || run.world.now >= until);
    }

    fn play(mut self) -> Vec<Incident> {
        for _ in 0..EPISODES {
            self.pass(300 * MILLISECOND);
            self.stall_disks();
            self.proxy.faults.loses_replies = self.random.per_mille(700);
            for _ in 0..self.random.between((2, 4)) {
                self.pass(20 * MILLISECOND);
                self.fail_leader();
            }
            self.proxy.faults.loses_replies = false;
            self.world.quiet = true;
            self.wait("all replies", |run| run.proxy.is_idle());
            self.world.quiet = false;
        }
        self.world.quiet = true;
        self.wait("all nodes to agree", |run| agree(&run.world, 0));
        self.proxy.into_incidents()
    }
}

#[test]
fn proxied_connections_outlive_failovers_in_a_row() {
    let mut counts = BTreeMap::<Incident, u64>::new();
    let mut runs = 0;
    for seed in seeds(rounds(SEEDS, 200)) {
        runs += 1;
        for incident in Run::new(seed).play() {
            *counts.entry(incident).or_default() += 1;
        }
    }
    eprintln!("{counts:?}");
    for incident in [
        Incident::TwoFailovers,
        Incident::FourthLeader,
        Incident::RefusalBeforeWrite,
        Incident::LateOriginal,
        Incident::UndecidedWrite,
        Incident::LateReport,
    ] {
        assert!(runs < SEEDS || counts.contains_key(&incident), "no seed has had {incident:?}");
    }
}
