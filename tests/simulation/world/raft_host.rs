//! The host of a node's real Raft turn. A turn takes no simulated time, so its work is carried out afterwards. The
//! callbacks check the replica, and the order in which the turn publishes its state.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use apexkv::raft::{EntryId, NodeId, RoleName};
use apexkv::replica::Replica;
use apexkv::replica::admission::AdmissionState;
use apexkv::replica::agreed_time::ClusterTime;
use apexkv::replica::event::{Event, ReplicaMessage};
use apexkv::replica::placement::PlacementReport;
use apexkv::replica::position::Position;
use apexkv::server::raft_host::{RaftHost, TurnStep, TurnWork};
use apexkv::service::cluster::drain::DrainPhase;
use apexkv::storage::log::jobs::Job;

use crate::simulation::plan::{MILLISECOND, Time};
use crate::simulation::world::World;
use crate::simulation::world::backlog::PRODUCER;
use crate::simulation::world::dispatch::DISPATCHER;
use crate::simulation::world::executors::{EXECUTOR, SOLO_EXECUTOR};
use crate::simulation::world::node::NodeProcess;
use crate::simulation::world::pipelines::{FENCES, PIPELINES};
use crate::simulation::world::requests::DIRECT;

impl World {
    /// Runs the work of a Raft thread between two waits.
    pub(crate) fn turn(&mut self, node: usize) {
        self.publish_archived(node);
        self.compact_history(node);
        let process = self.members[node].running_mut();
        let mut driver = process.driver.take().expect("turns do not nest");
        let before = BeforeTurn {
            last_tick_ms: driver.last_tick_ms(),
            applied: process.store.applied(),
            admission: process.traffic.admission.state(),
            evicted: driver.replica().evictor.evicted,
            time_term: process.time.sample_at(0).leader.term,
            has_only_headroom: self.has_only_headroom(node, driver.replica()),
        };
        let space_before = driver.replica().space_report();
        let floor = driver.replica().node().floor();
        let mut host = Host { world: self, node, before, floor, jobs: Vec::new(), work: None };
        let wait = driver.turn(&mut host);
        let mut work = host.work.expect("every turn ends with its work");
        self.members[node].running_mut().driver = Some(driver);
        self.follow_members(node);
        if self.is_partial(node) {
            self.check_partial(node);
        }
        self.check_restored_state(node);
        self.check_lasting_history(node);
        self.archive(node);
        self.publish_to_watches(node);
        if let Some(report) = work.origins.take() {
            self.report_origins(node, report);
        }
        self.carry_out(node, work);
        self.note_full_sender(node, space_before);
        self.stop_if_asked(node);
        self.maybe_cut_power_within_entry(node);
        self.counts.gathering_turns += u64::from(!wait.takes_requests);
        let Some(process) = &self.members[node].process else { return };
        if wait.timeout.is_zero() || process.inbox.has_event(wait.takes_requests) {
            self.wake_soon(node);
        } else {
            let at = self.members[node].after(self.now, wait.timeout.as_nanos().div_ceil(1_000) as Time);
            self.wake_by(node, at);
        }
    }

    /// Lets the replica answer a repair's event at once, between two turns.
    pub(crate) fn feed(&mut self, node: usize, event: Event<u64>) {
        self.counts.events += 1;
        if let Some(process) = &mut self.members[node].process {
            process.replica_mut().handle(event);
        }
    }
}

struct BeforeTurn {
    last_tick_ms: u64,
    applied: u64,
    admission: AdmissionState,
    evicted: u64,
    /// The term of the published leader time.
    time_term: u64,
    has_only_headroom: bool,
}

struct Host<'a> {
    world: &'a mut World,
    node: usize,
    before: BeforeTurn,
    /// The vote floor after the last step.
    floor: EntryId,
    jobs: Vec<Job>,
    work: Option<TurnWork<u64>>,
}

impl RaftHost<u64> for Host<'_> {
    fn next_event(&mut self, takes_requests: bool) -> Option<Event<u64>> {
        let process = self.world.members[self.node].running_mut();
        let event = process.inbox.take(takes_requests)?;
        if let Event::Client(batch) = &event {
            process.traffic.arrives(batch);
        }
        if let Event::Note(_, ReplicaMessage::LeaderTime { term, stamp, .. }) = event {
            process.stamps.entry(stamp).or_insert(term);
        }
        Some(event)
    }

    fn is_executor(&self, client: &u64) -> bool {
        matches!(*client, EXECUTOR | SOLO_EXECUTOR)
    }

    fn now(&self) -> Instant {
        self.world.instant(self.node)
    }

    fn machine_clock(&self) -> Duration {
        Duration::from_micros(self.world.members[self.node].local(self.world.now))
    }

    fn age_clock(&self, _: u64) -> u64 {
        self.world.now / MILLISECOND
    }

    fn compare_clocks(&mut self, voters: &[NodeId], recorded: Option<i64>) -> ClusterTime {
        self.world.compare_clocks(self.node, voters, recorded)
    }

    fn take_round_trips(&mut self) -> BTreeMap<NodeId, Duration> {
        let is_new_second = self.machine_clock().as_secs() > self.before.last_tick_ms / 1_000;
        if is_new_second { self.world.round_trips(self.node) } else { BTreeMap::new() }
    }

    fn has_drained(&self, peer: NodeId) -> bool {
        self.process().vitals.heard.get(&peer).is_some_and(|stats| stats.has_drained)
    }

    fn placement_of(&self, peer: NodeId) -> Option<PlacementReport> {
        self.process().vitals.heard.get(&peer)?.placement
    }

    /// The simulated forwarding links read the leader's grace directly.
    fn announce_progress(&mut self) {}

    fn start_jobs(&mut self, jobs: impl Iterator<Item = Job>) {
        assert_eq!(
            self.process().store.applied(),
            self.before.applied,
            "{} applies before it starts to write",
            self.node
        );
        self.jobs.extend(jobs);
    }

    fn end_term(&mut self, term: u64) {
        let node = self.node;
        let process = self.process();
        let open = process.traffic.unanswered();
        assert!(open.is_empty(), "{node} ends term {term} after it has quiesced, and has not answered {open:?}");
        let role = process.position.latest().role;
        assert_eq!(role, Some(RoleName::Leader), "{node} publishes its step-down before it ends term {term}");
        let is_draining = process.shared.drain.phase() == DrainPhase::Announced;
        self.world.counts.draining_handovers += u64::from(is_draining);
        self.world.counts.handovers += 1;
    }

    fn position_changed(&mut self, _: &Position, _: &Position, _: bool) {
        let node = self.node;
        assert!(self.work.is_none(), "{node} sends messages before it publishes its position");
        let admission = self.process().traffic.admission.state();
        assert_eq!(admission, self.before.admission, "{node} publishes its admission state before its position");
    }

    fn perform(&mut self, mut work: TurnWork<u64>) {
        work.actions.jobs.splice(..0, self.jobs.drain(..));
        self.world.members[self.node].running_mut().traffic.answered(&work.actions.replies);
        self.work = Some(work);
    }

    fn observe(&mut self, step: TurnStep, replica: &Replica<u64>) {
        self.world.counts.events += 1;
        let floor = replica.node().floor();
        self.world.counts.floors_lowered += u64::from(floor < self.floor && floor.term > 0);
        self.floor = floor;
        self.note_proposals(replica);
        self.note_leadership(replica);
        match step {
            TurnStep::HandledEvent | TurnStep::Ticked => self.world.note_shortened_history(replica),
            TurnStep::ServingPublished => {
                let level = self.process().read_queue.level();
                assert_eq!(level, replica.level(), "{} publishes whether it serves before its level", self.node);
            }
            TurnStep::Published => self.check_published(replica),
            TurnStep::Quiesced => {
                let traffic = &self.process().traffic;
                assert_eq!(traffic.admission.state(), AdmissionState::Closed, "{} quiesces", self.node);
                assert!(traffic.unanswered().is_empty(), "{} quiesces with {:?}", self.node, traffic.unanswered());
            }
        }
    }
}

impl Host<'_> {
    fn process(&self) -> &NodeProcess {
        self.world.members[self.node].running()
    }

    /// Tells the oracle about the client writes that have entered the log since the last call.
    fn note_proposals(&mut self, replica: &Replica<u64>) {
        let process = self.world.members[self.node].running_mut();
        let before = process.last_proposal;
        let new: Vec<_> = replica.waiting.writes().rev().take_while(|(entry, ..)| *entry > before).collect();
        for (entry, &client, slot) in new.into_iter().rev() {
            process.last_proposal = entry;
            process.traffic.proposed((client, slot), entry);
            match client {
                PRODUCER => assert!(!self.before.has_only_headroom, "a producer takes the headroom with {entry}"),
                DISPATCHER | DIRECT | PIPELINES | FENCES => {}
                EXECUTOR | SOLO_EXECUTOR => self.world.oracle.scheduled(entry),
                _ => self.world.oracle.proposed(entry, (slot >> 32) as usize),
            }
        }
    }

    fn note_leadership(&mut self, replica: &Replica<u64>) {
        let node = self.node;
        let leads = replica.is_leader().then(|| replica.node().term());
        if leads == self.process().leads {
            return;
        }
        let world = &mut *self.world;
        world.members[node].running_mut().leads = leads;
        if leads.is_none() {
            return world.oracle.follows(node);
        }
        assert!(world.members[node].rolled_back.is_none(), "{node} leads although it was rolled back");
        assert!(self.floor.term == 0, "{node} leads although it lacks entries up to {}", self.floor);
        world.counts.elections += 1;
        world.oracle.leads(node, replica.node());
        world.check_read_leases();
    }

    fn check_published(&mut self, replica: &Replica<u64>) {
        let node = self.node;
        let core = replica.node();
        self.world.note_shortened_history(replica);
        self.world.check_read_leases();
        if self.world.is_observed(node) {
            self.show_records(replica);
            self.show_state(replica);
        }
        self.world.check_removals(node, replica);
        self.world.check_wall_clocks(node, replica);
        self.world.count_shortages(node, replica, replica.evictor.evicted - self.before.evicted);
        self.world.trace.note(&[0, node as u64, core.term(), core.commit(), core.durable(), core.last().index]);
        let admission = self.process().traffic.admission.state();
        assert!(core.is_leader() || admission == AdmissionState::Open, "{node} does not lead, and is {admission:?}");
        let process = self.world.members[node].running();
        let counts = &mut self.world.counts;
        counts.backpressure +=
            u64::from(admission == AdmissionState::WritesPaused && admission != self.before.admission);
        counts.quiescing_turns += u64::from(replica.is_quiescing());
        counts.uncounted_outages += u64::from(process.time.uncounted_outage.lock().take().is_some());
        let sample = process.time.sample_at(0);
        let has_skipped = sample.offsets.is_some_and(|offsets| offsets.skipped > process.store.skipped() + 1_000);
        counts.outages_skipped += u64::from(has_skipped && sample.leader.term != self.before.time_term);
    }

    /// Shows the oracle the records of the entries that this node has written as leader since its last turn.
    fn show_records(&mut self, replica: &Replica<u64>) {
        let oracle = &mut self.world.oracle;
        let core = replica.node();
        let (last, base) = (core.last().index, core.outline().base().index);
        let id = |index| EntryId { term: core.outline().term_of(index).unwrap_or(0), index };
        let new = (base + 1..=last).rev().take_while(|index| oracle.lacks_record(id(*index))).count() as u64;
        let mut records = Vec::new();
        for slice in if new > 0 { replica.records(last + 1 - new, new) } else { Vec::new() } {
            slice.write_to(&mut records).expect("a node can read the records that it has just written");
        }
        oracle.recorded(&records);
    }

    fn show_state(&mut self, replica: &Replica<u64>) {
        let node = self.node;
        let World { members, oracle, .. } = &mut *self.world;
        let process = members[node].running();
        let state = (!replica.is_without_state() && !process.store.is_partial()).then_some(&*process.store);
        oracle.observe(node, replica.node(), state, members[node].is_corrupt());
        oracle.observe_level(node, replica.node().commit(), process.read_queue.level());
        if state.is_some() {
            oracle.observe_hash(node, process.store.applied(), replica.state_hash());
        }
    }
}
