//! A producer that fills small disks and a small index with jobs and cache entries, and a consumer that deletes the
//! jobs. The producer must never get the headroom.

use apexkv::replica::Replica;
use apexkv::replica::event::{ClientBatch, Event, Slot};
use apexkv::replica::headroom::DiskSpace;
use apexkv::replica::outcome::{Busy, Cause, Outcome};
use apexkv::replica::permissions::Permissions;
use apexkv::storage::files::expiry_field::mark_evictable;
use apexkv::storage::files::feature::Feature;
use apexkv::storage::files::record::{Op, Operation, TypedPut, encode_operation, encode_operations, encode_ops};
use apexkv::storage::files::value_type::{ValueKind, ValueType};

use crate::simulation::oracles::queues::DATABASE;
use crate::simulation::world::dispatch::DISPATCHER;
use crate::simulation::world::requests::{Message, Recipient, call_in};
use crate::simulation::world::{SimEvent, World};

/// The client id of the producer's plain writes.
pub(crate) const PRODUCER: u64 = u64::MAX - 13;
const JOBS: &str = "job";
const CACHE: &str = "cache";
/// Some jobs are items of this list. The executor must tell its producers from its workers.
const LIST: &[u8] = b"backlog";
const CACHE_TTL_MS: u64 = 8_000;
/// The producer waits for a leader with more unapplied entries. It could otherwise outrun a slow cluster for ever.
const UNAPPLIED_MAX: u64 = 100;
const BATCH_JOBS: usize = 40;
/// A scattered delete names keys of about so many bytes.
const DELETED_KEY_BYTES: usize = 1_500;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum BacklogMode {
    /// Both clients work, unless all clients are quiet.
    #[default]
    Mixed,
    Producing,
    /// The producer puts many short jobs into each entry. They take far more space once they are merged.
    Batching,
    Consuming,
    /// The consumer deletes jobs from all over the backlog.
    Draining,
    /// The producer writes random ones of so many keys, and the missing ones first.
    Overwriting(u64),
    /// The producer writes cache entries, which the leader evicts.
    Caching,
}

#[derive(Default)]
pub(crate) struct Backlog {
    pub(crate) mode: BacklogMode,
    /// The slots of the producer's last write, of the last one that took effect, and of the last one that was refused
    /// for lack of space.
    pub(crate) sent: Slot,
    pub(crate) written: Slot,
    pub(crate) refused: Slot,
    /// The slot of the consumer's last delete.
    deleting: Slot,
}

impl World {
    pub(super) fn backlog_turn(&mut self) {
        let Some(plan) = self.plan.scarcity else { return };
        let pause = self.random.between(plan.think);
        self.schedule(self.now + pause, SimEvent::Backlog);
        let Some(node) = self.leader().filter(|leader| self.members[*leader].paused_until <= self.now) else { return };
        match self.backlog.mode {
            BacklogMode::Producing | BacklogMode::Batching | BacklogMode::Overwriting(_) => {
                self.produce(node, plan.key_bytes, plan.value_bytes, false)
            }
            BacklogMode::Caching => {
                self.keep_evicting(node, CACHE.as_bytes());
                self.produce(node, plan.key_bytes, plan.value_bytes, true);
            }
            BacklogMode::Consuming => self.consume(node, 8),
            BacklogMode::Draining => self.consume_scattered(node),
            BacklogMode::Mixed if self.quiet => {}
            BacklogMode::Mixed => match self.random.below(100) {
                0 => self.consume(node, 100),
                1..8 => self.consume(node, 1),
                8..12 => self.send_list_command(node, &[b"LPOP", LIST]),
                12..24 => self.send_list_command(node, &[b"RPUSH", LIST, &[1; 100], &[2; 100]]),
                _ => {
                    let is_cached = self.plan.evicts && self.random.per_mille(800);
                    self.produce(node, plan.key_bytes, plan.value_bytes, is_cached);
                }
            },
        }
    }

    fn send_list_command(&mut self, node: usize, parts: &[&[u8]]) {
        self.send_request(node, Recipient::Queue(None), Message::Call(call_in(DATABASE, parts)));
    }

    /// Writes a new job, or a new cache entry.
    pub(crate) fn produce(&mut self, node: usize, key_bytes: usize, value_bytes: (u64, u64), is_cached: bool) {
        let process = self.members[node].running();
        if process.replica().node().last().index > process.store.applied() + UNAPPLIED_MAX {
            return;
        }
        let Some(permit) = process.traffic.enter(true) else { return };
        self.backlog.sent += 1;
        let slot = self.backlog.sent;
        let name = |number| format!("{}{number:0>key_bytes$}", if is_cached { CACHE } else { JOBS });
        let key = match self.backlog.mode {
            BacklogMode::Overwriting(keys) if process.store.lookup(name(slot % keys).as_bytes()).is_none() => {
                name(slot % keys)
            }
            BacklogMode::Overwriting(keys) => name(self.random.below(keys)),
            _ => name(slot),
        };
        let key = key.as_bytes();
        let value = &vec![7; self.random.between(value_bytes) as usize];
        let mut batch = ClientBatch::writes(PRODUCER, [slot], Vec::new(), 1_000, Permissions::Root);
        if is_cached {
            let sample = self.sample(node);
            let life = mark_evictable(sample.real_field(sample.leader.deadline(CACHE_TTL_MS)));
            self.oracle.expiries.record(self.now, life, CACHE_TTL_MS);
            batch.timed = sample.leader.timed();
            encode_operation(&mut batch.records, &Operation::SetWithLife { key, value, life });
        } else if self.backlog.mode == BacklogMode::Batching {
            let keys: Vec<String> = (0..BATCH_JOBS).map(|_| format!("{JOBS}{:016x}", self.random.number())).collect();
            let put = TypedPut {
                key,
                value: &[7; 40],
                expires_at: 0,
                kind: ValueKind::new(ValueType::String, 0),
                shrinks: false,
            };
            let jobs: Vec<_> = keys.iter().map(|key| Op::Typed(TypedPut { key: key.as_bytes(), ..put })).collect();
            encode_ops(&mut batch.records, &jobs);
        } else {
            encode_operation(&mut batch.records, &Operation::Set { key, value });
        }
        self.members[node].running_mut().traffic.hold(permit, PRODUCER, [slot].into_iter());
        self.post(node, Event::Client(batch));
    }

    /// Deletes up to so many of the oldest jobs. Like a worker, the consumer waits for its last deletes.
    pub(crate) fn consume(&mut self, node: usize, count_max: u64) {
        let process = self.members[node].running();
        if process.traffic.unanswered().contains(&(DISPATCHER, self.backlog.deleting)) {
            return;
        }
        let count = self.random.between((1, count_max)) as usize;
        let jobs = process.store.scan(JOBS.as_bytes(), b"", count, usize::MAX, true).entries;
        let mut records = Vec::new();
        for (key, _) in &jobs {
            encode_operation(&mut records, &Operation::Remove { key });
        }
        self.dispatch(node, records, jobs.len() as u64, 0);
        self.backlog.deleting = self.dispatch.last;
    }

    /// Deletes some jobs with one entry. The names of short jobs are random, so neighbours lie in different files.
    fn consume_scattered(&mut self, node: usize) {
        let process = self.members[node].running();
        if process.traffic.unanswered().contains(&(DISPATCHER, self.backlog.deleting)) {
            return;
        }
        let mut jobs = process.store.scan(JOBS.as_bytes(), b"", 500, usize::MAX, true).entries;
        let count = self.random.between((1, 2 + jobs.len() as u64 / 4)) as usize;
        let mut keys = Vec::new();
        let mut key_bytes = 0;
        while !jobs.is_empty() && keys.len() < count && key_bytes < DELETED_KEY_BYTES {
            let (key, _) = jobs.swap_remove(self.random.below(jobs.len() as u64) as usize);
            key_bytes += key.len();
            keys.push(key);
        }
        if !keys.is_empty() {
            let mut record = Vec::new();
            encode_operations(&mut record, &keys.iter().map(|key| Operation::Remove { key }).collect::<Vec<_>>());
            self.dispatch(node, record, 1, 0);
            self.backlog.deleting = self.dispatch.last;
        }
    }

    pub(crate) fn jobs(&self) -> usize {
        self.oracle.model.state(JOBS.as_bytes(), self.oracle.commit()).count()
    }

    pub(super) fn answer_producer(&mut self, slot: Slot, outcome: &Outcome) {
        match outcome {
            Outcome::Written { .. } => self.backlog.written = self.backlog.written.max(slot),
            Outcome::Busy(busy @ Busy { cause: Cause::Disk | Cause::Index | Cause::Majority, .. }) => {
                self.backlog.refused = self.backlog.refused.max(slot);
                self.counts.refused_for_index += u64::from(busy.cause == Cause::Index);
                self.counts.refused_for_headroom += u64::from(busy.contains("--headroom-bytes"));
            }
            _ => {}
        }
    }

    /// Whether a node's measurements leave a producer nothing but the headroom, by the rule in the manual.
    pub(crate) fn has_only_headroom(&self, node: usize, replica: &Replica<u64>) -> bool {
        let Some(plan) = self.plan.scarcity else { return false };
        let process = self.members[node].running();
        let measured = process.shared.surroundings.latest();
        let has_default = Feature::Headroom.is_available_at(process.read_queue.level());
        let is_in_headroom = |disk: &DiskSpace| {
            let default = if has_default { (4 * replica.log.usual_bytes()).min(disk.size / 16) } else { 0 };
            disk.free < plan.headroom_bytes.unwrap_or(default)
        };
        let disks = measured.peers_disks.iter().map(|peer| peer.disk).chain([measured.own_disk]);
        let voters_with_space = self.plan.nodes - disks.filter(is_in_headroom).count();
        let mut capacities = measured.own_index_capacity.into_iter().chain(measured.peers_index_capacity);
        // A cache keeps its size when the capacity falls, and its writes may be a group ahead of eviction.
        let cache_bytes = if measured.eviction_rules.is_some() { replica.index_marks.target } else { 0 };
        voters_with_space < self.plan.majority()
            || process.vitals.least_stop.is_some_and(|stop| process.store.index_bytes() >= stop)
            || capacities.any(|capacity| process.store.index_bytes() >= capacity.max(cache_bytes + capacity / 100))
    }

    /// Counts the waits and the evictions that a shortage has caused in this turn.
    pub(super) fn count_shortages(&mut self, node: usize, replica: &Replica<u64>, evicted: u64) {
        if let Some(busy) = replica.hold_reason() {
            self.counts.paced_removals += u64::from(busy.contains("nearly full, and writes wait"));
            self.counts.waits_for_merges += u64::from(busy.contains("the space of evicted keys"));
        }
        let process = self.members[node].running();
        self.counts.evicted += evicted;
        if evicted > 0 && process.shared.surroundings.latest().disk_room > Some(4 * process.store.live_bytes()) {
            self.counts.evicted_for_memory += evicted;
        }
    }
}
