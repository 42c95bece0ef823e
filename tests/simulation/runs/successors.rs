//! A cluster that was restored from this one answers at the address of a dead member. The real rules decide whether
//! each node waits. A successor never costs a serving cluster its leader, and a returning cluster never serves.

use std::collections::BTreeSet;

use apexkv::peers::succession::rules::{Meeting, Start, Succession};
use apexkv::replica::surroundings::Participation;
use apexkv::storage::files::lineage::Note;

use crate::simulation::plan::{Death, MILLISECOND, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::slow_links::distant_nodes;
use crate::simulation::world::World;
use crate::simulation::world::node::number_of;

const SUCCESSOR: u128 = 0x5ecc;
/// The successor has the address of this node.
const REPLACED: usize = 0;
const STEP: Time = 5 * MILLISECOND;
const REDIAL_TIME: (Time, Time) = (MILLISECOND, 500 * MILLISECOND);

/// The peer threads of one process.
struct Dialer {
    incarnation: u64,
    rules: Succession,
    dial_at: Time,
}

struct Scene {
    world: World,
    random: Random,
    /// For each node: what its disk holds, and its process.
    notes: Vec<BTreeSet<Note>>,
    dialers: Vec<Option<Dialer>>,
    successor_answers: bool,
    ignored: Vec<u128>,
}

impl Scene {
    /// Returns a cluster that serves without the member [`REPLACED`].
    fn new(seed: u64, nodes: usize) -> Scene {
        let mut scene = Scene {
            world: World::new(distant_nodes(seed, nodes, 2)),
            random: Random::new(seed, 1),
            notes: vec![BTreeSet::new(); nodes],
            dialers: (0..nodes).map(|_| None).collect(),
            successor_answers: false,
            ignored: Vec::new(),
        };
        scene.run_until_served(0);
        scene.run(SECOND);
        scene.world.die(REPLACED, Death::Kill, None);
        scene.run_until_served(0);
        scene.run(SECOND);
        scene
    }

    fn follow(&mut self, node: usize) {
        let now = self.world.now;
        let Some(process) = &self.world.members[node].process else { return };
        let machine_ms = self.world.members[node].local(now) / MILLISECOND;
        if self.dialers[node].as_ref().is_none_or(|dialer| dialer.incarnation != process.incarnation) {
            let rules = Succession::new(Start {
                notes: self.notes[node].clone(),
                ignored: self.ignored.clone(),
                other_members: [number_of(REPLACED)].into(),
                last_index: 1,
                listen_ms: 0,
                now: machine_ms,
            });
            // The first dial may take longer than an election.
            let dial_at = now + self.random.between((0, 1_500 * MILLISECOND));
            self.dialers[node] = Some(Dialer { incarnation: process.incarnation, rules, dial_at });
        }
        let dialer = self.dialers[node].as_mut().expect("it was just set");
        let leader = process.position.latest().leader;
        let has_leader = leader.is_some_and(|leader| leader == number_of(node) || process.registry.alive(leader));
        if has_leader {
            dialer.rules.note_leader(machine_ms);
        }
        if now >= dialer.dial_at {
            dialer.dial_at = now + self.random.between(REDIAL_TIME);
            if self.successor_answers {
                let peer = "replaced:1".to_owned();
                let meeting =
                    Meeting { cluster: SUCCESSOR, peer, is_successor: true, has_leader: true, is_trusted: true };
                dialer.rules.meet(meeting, has_leader, machine_ms);
            }
            dialer.rules.note_asked(number_of(REPLACED));
        }
        self.notes[node].clone_from(dialer.rules.notes());
        let participation = dialer.rules.participation();
        process.shared.surroundings.update(|surroundings| surroundings.participation = participation);
    }

    fn run(&mut self, time: Time) {
        let end = self.world.now + time;
        while self.world.now < end {
            (0..self.notes.len()).for_each(|node| self.follow(node));
            self.world.run_until(self.world.now + STEP);
        }
    }

    /// Returns the leader and its term.
    fn serving(&self) -> Option<(usize, u64)> {
        let running = self.world.members.iter().enumerate();
        let terms = running.filter_map(|(node, member)| Some((node, member.process.as_ref()?.replica().serving())));
        terms.max_by_key(|(_, term)| *term).filter(|(_, term)| *term > 0)
    }

    fn run_until_served(&mut self, old_term: u64) -> (usize, u64) {
        let deadline = self.world.now + 30 * SECOND;
        loop {
            if let Some(serving) = self.serving().filter(|(_, term)| *term > old_term) {
                return serving;
            }
            assert!(self.world.now < deadline, "no leader serves; the notes are {:?}", self.notes);
            self.run(STEP);
        }
    }

    /// Restarts every node but [`REPLACED`], each after a time of its own.
    fn restart_all(&mut self) {
        for node in (0..self.notes.len()).filter(|node| *node != REPLACED) {
            let down = self.random.between((MILLISECOND, 3 * SECOND));
            self.world.die(node, Death::Kill, Some(down));
        }
    }

    fn waits(&self, node: usize) -> bool {
        self.world.members[node].running().shared.surroundings.latest().participation == Participation::Waits
    }
}

pub(super) fn play(seed: u64) -> Counts {
    keep_serving(seed, if seed.is_multiple_of(2) { 3 } else { 5 });
    keep_serving_with_late_voter(seed);
    wait_after_return(seed, if seed.is_multiple_of(2) { 5 } else { 3 });
    Counts::default()
}

fn keep_serving(seed: u64, nodes: usize) {
    let mut scene = Scene::new(seed, nodes);
    let (leader, mut term) = scene.run_until_served(0);
    scene.successor_answers = true;
    scene.run(12 * SECOND);
    assert_eq!(scene.serving(), Some((leader, term)));
    for _ in 0..2 {
        scene.restart_all();
        term = scene.run_until_served(term).1;
        scene.run(4 * SECOND);
    }
    scene.world.check_history();
}

/// A voter is down during the meeting, so it may wait at its start. The next election needs its vote.
fn keep_serving_with_late_voter(seed: u64) {
    let mut scene = Scene::new(seed, 5);
    let (leader, term) = scene.run_until_served(0);
    let late = (1..5).find(|node| *node != leader).expect("three follow");
    scene.world.die(late, Death::Kill, Some(2 * SECOND));
    scene.successor_answers = true;
    scene.run(6 * SECOND);
    assert_eq!(scene.serving(), Some((leader, term)));
    scene.world.die(leader, Death::Kill, None);
    scene.run_until_served(term);
    scene.world.check_history();
}

fn wait_after_return(seed: u64, nodes: usize) {
    let mut scene = Scene::new(seed, nodes);
    let elections = scene.world.counts.elections;
    // The second restart finds no successor, and only the notes remain.
    for successor_answers in [true, false] {
        scene.restart_all();
        scene.successor_answers = successor_answers;
        scene.run(15 * SECOND);
        assert_eq!(scene.world.counts.elections, elections, "the old cluster has elected a leader");
        for node in 1..nodes {
            assert!(scene.waits(node));
            assert_eq!(scene.world.members[node].running().time.age(), None, "{node} allows stale reads");
        }
    }
    scene.ignored = vec![SUCCESSOR];
    scene.restart_all();
    scene.run_until_served(0);
    scene.world.check_history();
}
