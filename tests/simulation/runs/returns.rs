//! A node returns to a store whose transfer and loading take minutes or hours, while leaders change, links break and
//! other nodes restart. Each node must end with the model's keys. Among nodes of the new release:
//!
//! * While all nodes run, none keeps more than the retention.
//! * A node that has missed less than the live data gets no snapshot.
//! * The log for an absent node ends at the size of the live data.
//! * That node then gets one snapshot, even if clients rewrite the store twice during the transfer.

use apexkv::raft::Settings;
use apexkv::replica::event::{ClientBatch, Event};
use apexkv::replica::permissions::Permissions;
use apexkv::replica::start::Limits;
use apexkv::storage::files::record::{Operation, encode_operation};

use crate::simulation::plan::{Death, Fault, LargeStorePlan, MILLISECOND, Plan, Release, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::runs::schedules::calm_plan;
use crate::simulation::runs::{agree, describe, wait_for};
use crate::simulation::world::World;
use crate::simulation::world::pipelines::FENCES;

const MINUTE: Time = 60 * SECOND;
const SEGMENT_BYTES: u64 = 32 << 10;
const RETAINED_SEGMENTS: u64 = 3;
/// The live data has the size of about 30 segments.
const KEYS: u64 = 250;
const VALUE_BYTES: usize = 4_000;
/// A snapshot has at least so many chunks.
const CHUNKS: u64 = 40;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    LightWrites,
    /// The log outgrows every bound that a restarted voter knows, so no voter restarts during the transfer.
    HeavyWrites,
    /// Some nodes run the old release, and any node may restart.
    Mixed,
}

struct Run {
    world: World,
    kind: Kind,
    absent: usize,
    writes: u64,
}

fn plan_of(seed: u64, kind: Kind) -> Plan {
    let mut random = Random::new(seed, 110);
    let loading = if seed % 16 == 15 { 120 * MINUTE } else { random.spread((SECOND, 12 * MINUTE)) };
    let mut plan = Plan {
        seed,
        nodes: *random.pick(&[3, 3, 5]),
        clients: 0,
        has_follower_reads: false,
        has_archiver: false,
        evicts: false,
        lasting_history: None,
        segment_bytes: SEGMENT_BYTES,
        prepare: (500, 5 * MILLISECOND),
        chunk_bytes: KEYS * VALUE_BYTES as u64 / CHUNKS,
        chunk_pause: (SECOND, SECOND),
        chunk_breaks: 0,
        large_store: Some(LargeStorePlan { loading }),
        settings: Settings {
            election_ticks: 600,
            heartbeat_ticks: 200,
            append_bytes: SEGMENT_BYTES / 4,
            ..Settings::default()
        },
        limits: Limits {
            retain_log_bytes: RETAINED_SEGMENTS * SEGMENT_BYTES,
            pinned_log_factor: 2,
            merge_look_ms: 100,
            ..Limits::default()
        },
        ..calm_plan()
    };
    plan.coordination.release = if kind == Kind::Mixed { Release::Old } else { Release::New };
    plan
}

impl Run {
    fn pass(&mut self, time: Time) {
        self.world.run_until(self.world.now + time);
    }

    /// Sends a write to the leader, if there is one, and lets `time` pass.
    fn write(&mut self, time: Time) {
        if let Some(leader) = self.world.leader() {
            self.writes += 1;
            let key = format!("w{}", self.writes % KEYS).into_bytes();
            let mut record = Vec::new();
            encode_operation(&mut record, &Operation::Set { key: &key, value: &[self.writes as u8; VALUE_BYTES] });
            // The replies to this client are dropped.
            let batch = ClientBatch::writes(FENCES, [self.writes], record, 1_000, Permissions::Root);
            self.world.post(leader, Event::Client(batch));
        }
        self.pass(time);
    }

    fn present_node(&mut self) -> usize {
        let nodes = self.world.plan.nodes;
        (self.absent + 1 + self.world.random.below(nodes as u64 - 1) as usize) % nodes
    }

    /// Moves the leadership, cuts a present node off for a moment, or restarts a node that `may_restart`.
    fn disturb(&mut self, may_restart: impl Fn(usize) -> bool) {
        let node = self.present_node();
        let time = self.world.random.between((SECOND, 3 * SECOND));
        let fault = match self.world.random.below(4) {
            0 => Fault::Sever { node, time },
            1 if may_restart(node) => Fault::Die { node, death: Death::Tear, down: time },
            _ => Fault::Transfer { node },
        };
        self.world.inject(fault);
        self.pass(time + 3 * SECOND);
    }

    fn longest_log(&self) -> u64 {
        self.world.processes(0).map(|process| process.replica().log.log_bytes() / SEGMENT_BYTES).max().unwrap_or(0)
    }

    /// Two seconds after the last report, each node knows that all keep up. Each second then fills three retentions.
    fn write_with_all_nodes(&mut self, count: u64) {
        self.pass(2 * SECOND);
        for _ in 0..count {
            self.write(20 * MILLISECOND);
            let segments = self.longest_log();
            assert!(segments <= RETAINED_SEGMENTS + 2, "a healthy cluster has a log of {segments} segments");
        }
    }

    fn await_agreement(&mut self, time: Time) {
        let deadline = self.world.now + time;
        while self.world.leader().is_none() || !agree(&self.world, 0) {
            assert!(self.world.now < deadline, "{} does not catch up: {}", self.absent, describe(&self.world));
            self.pass(SECOND);
        }
    }

    fn miss_less_than_the_store(&mut self) {
        let death = *self.world.random.pick(&[Death::Kill, Death::Tear, Death::LoseAll]);
        self.world.die(self.absent, death, None);
        // The others notice a power cut only by the silence, for which the retention must last.
        self.pass(3 * SECOND);
        for _ in 0..4 {
            for _ in 0..KEYS / 10 {
                self.write(50 * MILLISECOND);
            }
            self.disturb(|_| true);
        }
        self.world.start(self.absent);
        self.await_agreement(self.loading() + 5 * MINUTE);
        assert!(self.kind == Kind::Mixed || self.world.counts.snapshots_begun == 0, "a returning node gets a snapshot");
    }

    fn miss_more_than_the_store(&mut self) {
        self.world.die(self.absent, Death::Kill, None);
        self.pass(3 * SECOND);
        for _ in 0..KEYS {
            self.write(20 * MILLISECOND);
            let segments = self.longest_log();
            assert!(segments <= KEYS * VALUE_BYTES as u64 / SEGMENT_BYTES + 3, "a log has {segments} segments");
        }
        assert!(self.longest_log() <= RETAINED_SEGMENTS + 2, "a log is kept for a node whose entries are gone");
    }

    fn transfer(&mut self) {
        let time = if self.world.plan.seed % 16 == 14 { 120 * MINUTE } else { 2 * MINUTE };
        let before = self.world.counts.clone();
        self.world.start(self.absent);
        let absent = self.absent;
        wait_for(&mut self.world, "sends no snapshot", |world| world.members[absent].running().arriving.is_some());
        let sender = self.world.leader();
        let began = self.world.now;
        let kind = self.kind;
        let mut writes_left = if kind == Kind::HeavyWrites { 2 * KEYS } else { KEYS / 5 };
        let burst = writes_left / 5;
        self.pass(15 * SECOND);
        for round in 0.. {
            if self.world.counts.installations > before.installations || (kind == Kind::Mixed && round == 8) {
                break;
            }
            let worked = self.world.now - began;
            assert!(worked < 10 * time, "the transfer does not end: {}", describe(&self.world));
            // The chunks slow down gradually, so that the faults meet both a young and an old transfer.
            let pause = (2 * time / CHUNKS).min(worked / 8);
            self.world.plan.chunk_pause = (pause, pause);
            for _ in 0..burst.min(writes_left) {
                self.write(50 * MILLISECOND);
                writes_left -= 1;
            }
            self.disturb(|node| kind == Kind::Mixed || (kind == Kind::LightWrites && Some(node) != sender));
            if round == 6 {
                let cut = self.world.random.between((worked / 2, worked));
                self.world.inject(Fault::Sever { node: absent, time: cut });
                self.pass(cut);
            }
            self.pass(2 * pause);
        }
        self.world.plan.chunk_pause = (SECOND, SECOND);
        for _ in 0..20 {
            self.write(self.loading() / 20);
        }
        self.disturb(|_| false);
        self.await_agreement(2 * self.loading() + 5 * MINUTE);
        let from_start = self.world.counts.snapshots_from_start - before.snapshots_from_start;
        assert!(kind == Kind::Mixed || from_start == 1, "{absent} gets {from_start} snapshots");
    }

    fn loading(&self) -> Time {
        self.world.plan.large_store.map_or(0, |plan| plan.loading)
    }
}

pub(super) fn play(seed: u64) -> Counts {
    let kind = [Kind::LightWrites, Kind::HeavyWrites, Kind::Mixed][seed as usize % 3];
    let mut world = World::new(plan_of(seed, kind));
    world.oracle.state_check_every = 2_000;
    for member in &mut world.members {
        member.has_new_release |= world.random.per_mille(600);
    }
    let absent = world.random.below(world.plan.nodes as u64) as usize;
    let mut run = Run { world, kind, absent, writes: 0 };
    run.await_agreement(MINUTE);
    run.write_with_all_nodes(KEYS);
    run.miss_less_than_the_store();
    run.write_with_all_nodes(KEYS / 5);
    run.miss_more_than_the_store();
    run.transfer();
    run.write_with_all_nodes(KEYS / 5);
    run.await_agreement(MINUTE);
    for (node, member) in run.world.members.iter().enumerate() {
        let store = &member.running().store;
        run.world.oracle.model.compare(node, store.applied(), store, false);
    }
    run.world.counts
}
