//! Seeds in which proxied connections resume through several failovers in a row. Each leader fails just after it has
//! got their input. Links break, writes are refused or time out, and status reports come late.

use crate::simulation::plan::{Death, Fault, LEADER, MILLISECOND, ProxyPlan, Release, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::schedules::three_nodes;
use crate::simulation::runs::{agree, describe};
use crate::simulation::world::World;
use crate::simulation::world::pipelines::proxied::{ProxyFaults, SimulatedProxy};

const EPISODES: usize = 3;
const WAIT_MAX: Time = 60 * SECOND;

struct Run {
    world: World,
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
            plan.responder_delay = seed.is_multiple_of(2).then_some(2 * MILLISECOND);
            plan.admission_control = true;
            plan.coordination.release = Release::New;
            plan.sync = (100, random.spread((MILLISECOND, 10 * MILLISECOND)));
            plan.segment_bytes = *random.pick(&[32 << 10, 256 << 10]);
            plan.limits.uncommitted_bytes = *random.pick(&[300, 1 << 20]);
            plan.settings.append_bytes = *random.pick(&[200, 1 << 20]);
            plan.settings.window_bytes = 1 << 20;
        });
        world.quiet = false;
        world.connect_proxy(ProxyPlan { pause: (50, 2 * MILLISECOND), faults: ProxyFaults::draw(&mut random) });
        Run { world, random, has_deaths: !seed.is_multiple_of(3) }
    }

    fn proxy(&self) -> &SimulatedProxy {
        self.world.proxy.as_ref().expect("the proxy is connected")
    }

    fn lose_replies(&mut self, loses_replies: bool) {
        self.world.proxy.as_mut().expect("the proxy is connected").faults.loses_replies = loses_replies;
    }

    fn wait(&mut self, what: &str, is_done: impl Fn(&Run) -> bool) {
        let deadline = self.world.now + WAIT_MAX;
        while !is_done(self) {
            assert!(self.world.now < deadline, "waited in vain for {what}: {}", describe(&self.world));
            self.world.run_until(self.world.now + MILLISECOND);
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
        let term = self.proxy().term_with_input();
        self.world.inject(*self.random.pick(if self.has_deaths { &faults[..] } else { &faults[..4] }));
        // The leader may survive its fault.
        let until = self.world.now + 2 * time;
        self.wait("the next leader", |run| run.proxy().term_with_input() > term || run.world.now >= until);
    }

    fn play(mut self) -> Counts {
        for _ in 0..EPISODES {
            self.pass(300 * MILLISECOND);
            self.stall_disks();
            let loses_replies = self.random.per_mille(700);
            self.lose_replies(loses_replies);
            for _ in 0..self.random.between((2, 4)) {
                self.pass(20 * MILLISECOND);
                self.fail_leader();
            }
            self.lose_replies(false);
            self.world.quiet = true;
            self.wait("all replies", |run| run.proxy().is_idle());
            self.world.quiet = false;
        }
        self.world.quiet = true;
        self.wait("all nodes to agree", |run| agree(&run.world, 0));
        self.world.counts
    }
}

pub(super) fn play(seed: u64) -> Counts {
    Run::new(seed).play()
}
