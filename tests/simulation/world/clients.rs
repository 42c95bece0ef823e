//! The clients, simulated at the server's end of their connections.
//!
//! Batches enter a node's inbox as a connection thread would send them. The oracle checks replies as soon as they
//! exist, because the shortest intervals give the strictest checks.

use crate::simulation::world::backlog::PRODUCER;
use crate::simulation::world::follower_reads::READ_POINTS;
use std::ops::Range;

use apexkv::storage::files::expiry_field::mark_evictable;
use std::collections::BTreeMap;

use apexkv::executor::inbox::Message;
use apexkv::replica::event::{ClientBatch, Event, Request, Slot, TransactionReads};
use apexkv::replica::outcome::{Outcome, Reply};
use apexkv::replica::permissions::Permissions;
use apexkv::replica::reads::EarlyRead;
use apexkv::replica::time::ClockSample;
use apexkv::service::scripts::long_work::ExecutorKind;
use apexkv::storage::index::state::Located;
use apexkv::storage::index::store::Page;

use crate::simulation::plan::{MILLISECOND, SECOND, Time};
use crate::simulation::world::dispatch::DISPATCHER;
use crate::simulation::world::executors::{EXECUTOR, SOLO_EXECUTOR};
use crate::simulation::world::node::{number_of, position_of};
use crate::simulation::world::operations::{ClientAction, TwoKeyTransaction, key_bytes};
use crate::simulation::world::pipelines::{FENCES, PIPELINES};
use crate::simulation::world::requests::DIRECT;
use crate::simulation::world::{ProcessEvent, SimEvent, World};

/// A request that awaits its reply.
#[derive(Clone, Copy, Debug)]
enum PendingRequest {
    Write(usize),
    /// A read that is pipelined before a write. Its batch has the operations from `first` to before `end`.
    Lookup {
        read: usize,
        first: usize,
        end: usize,
        /// The applied index of the turn that has looked the key up, if a responder delivers the outcome later.
        applied: Option<u64>,
    },
}

/// A read after the last write of its batch.
#[derive(Clone, Debug)]
enum ReadQuery {
    Get(usize),
    /// One read of every key, and the page limit.
    Scan {
        reads: Vec<usize>,
        limit: usize,
        keys_only: bool,
    },
}

#[derive(Clone, Debug)]
struct Barrier {
    slot: Slot,
    queries: Vec<ReadQuery>,
    proceed: bool,
    /// Set if the reads were looked up early and only await ReadIndex confirmation.
    early: Option<EarlyLookup>,
}

/// The results of an early lookup.
#[derive(Clone, Debug)]
struct EarlyLookup {
    position: u64,
    found: Vec<Option<Located>>,
}

/// A client and its current connection.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimulatedClient {
    /// The node that it is connected to. The death of that node's process closes the connection.
    pub(super) server: Option<usize>,
    /// The number of its current connection.
    epoch: u64,
    next_slot: Slot,
    pending: BTreeMap<Slot, PendingRequest>,
    barrier: Option<Barrier>,
    /// Approximately when the oldest pending request was sent.
    since: Time,
    /// The highest version returned on this connection.
    max_version: u64,
    hint: Option<usize>,
}

impl SimulatedClient {
    fn lookups(&self) -> bool {
        self.pending.values().any(|pending| matches!(pending, PendingRequest::Lookup { .. }))
    }

    fn idle(&self) -> bool {
        self.pending.is_empty() && self.barrier.is_none()
    }

    fn hang_up(&mut self) {
        *self = SimulatedClient { epoch: self.epoch + 1, hint: self.hint, ..SimulatedClient::default() };
    }
}

/// Whether a client visits all nodes, and so reaches a new leader first. The other clients stay with a leader that
/// answers.
fn roams(number: usize) -> bool {
    number % 2 == 1
}

impl World {
    /// Runs a client's turn: connects, times out slow requests, and sends the next batch.
    pub(crate) fn client_turn(&mut self, number: usize) {
        let pause = self.random.between(self.plan.think);
        self.schedule(self.now + pause, SimEvent::Client(number));
        self.peek();
        if self.clients[number].server.is_none() && !self.connect(number) {
            return;
        }
        let client = &mut self.clients[number];
        let is_overdue = !client.idle() && self.now > client.since + 6 * SECOND;
        if is_overdue || roams(number) && client.idle() && self.random.per_mille(100) {
            return client.hang_up();
        }
        let writes = client.pending.len();
        let Some(node) = client.server.filter(|_| !self.quiet) else { return };
        if self.random.per_mille(self.plan.mix.commands) {
            self.send_command(node);
        }
        if self.plan.turns_read_only && self.random.per_mille(100) {
            self.switch_read_only(node);
        }
        if self.plan.evicts && self.random.per_mille(200) {
            self.change_eviction(node);
        }
        if self.plan.admission_control && self.random.per_mille(50) {
            self.send_watched(node);
        }
        let client = &mut self.clients[number];
        if client.barrier.is_none() && !client.lookups() && writes < self.plan.depth {
            if client.pending.is_empty() {
                client.since = self.now;
            }
            self.send_batch(number);
        }
    }

    fn connect(&mut self, number: usize) -> bool {
        let hint = self.clients[number].hint.take();
        let node = match hint {
            Some(node) if !self.random.per_mille(if roams(number) { 600 } else { 100 }) => node,
            _ => self.random.below(self.members.len() as u64) as usize,
        };
        if self.members[node].process.is_none() {
            return false;
        }
        let client = &mut self.clients[number];
        client.epoch += 1;
        client.server = Some(node);
        client.next_slot = 1;
        client.max_version = 0;
        true
    }

    fn draw_action(&mut self, key: u64) -> Option<ClientAction> {
        let mix = self.plan.mix;
        let total =
            mix.set + mix.delete + mix.compare_and_set + mix.get + mix.scan + mix.transaction + mix.set_with_ttl;
        let mut choice = self.random.below(total);
        let mut takes = |share: u64| {
            let taken = choice < share;
            choice = choice.wrapping_sub(share);
            taken
        };
        if takes(mix.set) {
            Some(ClientAction::Set)
        } else if takes(mix.delete) {
            Some(ClientAction::Delete)
        } else if takes(mix.compare_and_set) {
            let known = self.known[key as usize];
            let expected = *self.random.pick(&[known, known, known, 0, 1]);
            Some(ClientAction::CompareAndSet { expected })
        } else if takes(mix.get) {
            Some(ClientAction::Get)
        } else if takes(mix.set_with_ttl) {
            Some(ClientAction::SetWithTtl { ttl: self.random.spread(self.plan.ttls_ms), deadline: 0 })
        } else if takes(mix.transaction) && self.plan.keys > 1 {
            let expected = self.random.per_mille(500).then_some(self.known[key as usize]);
            let (answers, removes) = (self.random.per_mille(700), self.random.per_mille(300));
            let other = (key + self.random.between((1, self.plan.keys - 1))) % self.plan.keys;
            Some(ClientAction::Transaction(TwoKeyTransaction { other, expected, removes, returns_states: answers }))
        } else {
            None
        }
    }

    fn send_batch(&mut self, number: usize) {
        let count = self.random.between((1, self.plan.batch));
        let mut actions = Vec::new();
        let mut scan = false;
        while (actions.len() as u64) < count && !scan {
            let key = self.random.below(self.plan.keys);
            match self.draw_action(key) {
                Some(action) => actions.push((key, action)),
                None => scan = true,
            }
        }
        let settled = actions.iter().rposition(|(_, action)| *action != ClientAction::Get).map_or(0, |last| last + 1);
        let Some(node) = self.clients[number].server else { return };
        let Some(permit) = self.members[node].running().traffic.enter(settled > 0) else { return };
        if self.plan.admission_control {
            self.expire_on_access(node, actions.iter().map(|(key, _)| *key));
        }
        let client = (number as u64) << 32 | self.clients[number].epoch;
        let deadline_ms = self.random.between(self.plan.deadline_ms) as u32;
        let mut batch = ClientBatch::writes(client, [], Vec::new(), deadline_ms, Permissions::Root);
        for (_, action) in &mut actions {
            if let ClientAction::SetWithTtl { ttl, deadline } = action {
                let sample = self.sample(node);
                let moment = sample.leader;
                *deadline = moment.deadline(*ttl);
                // The others are native TTLs.
                if !ttl.is_multiple_of(3) {
                    *deadline = sample.real_field(*deadline);
                }
                if ttl.is_multiple_of(2) {
                    *deadline = mark_evictable(*deadline);
                }
                batch.timed = moment.timed();
                if moment.term > 0 {
                    self.oracle.expiries.record(self.now, *deadline, *ttl);
                }
            }
        }
        let mut reads = Vec::new();
        let first = self.oracle.operations.len();
        let end = first + settled;
        for (key, action) in &actions[..settled] {
            let operation = self.invoke(*key, *action);
            let slot = self.next_slot(number, operation);
            if *action == ClientAction::Get {
                reads.push((slot, operation));
                batch.requests.push(Request::Lookup { slot, key: Box::from(&key_bytes(*key)[..]) });
                continue;
            }
            self.oracle.operations[operation].encode(operation, &mut batch.records);
            batch.requests.push(match action {
                ClientAction::Transaction(pair) if pair.returns_states => {
                    let keys = || vec![Box::from(&key_bytes(*key)[..]), Box::from(&key_bytes(pair.other)[..])];
                    Request::Transaction {
                        slot,
                        looks: Box::new(TransactionReads { before: keys(), after: keys(), otherwise: keys() }),
                    }
                }
                _ => Request::Write { slot },
            });
            let client = &mut self.clients[number];
            client.pending.insert(slot, PendingRequest::Write(operation));
            client.pending.extend(
                reads.drain(..).map(|(slot, read)| (slot, PendingRequest::Lookup { read, first, end, applied: None })),
            );
        }
        self.add_barrier(number, &mut batch, &actions[settled..], scan);
        let slots = batch.requests.iter().map(Request::slot).chain(batch.barrier);
        self.members[node].running_mut().traffic.hold(permit, client, slots);
        if !(batch.requests.is_empty()
            && (self.read_by_lease(node, number, &batch) || self.look_up_early(node, number, &batch)))
        {
            self.counts.batches += 1;
            self.post(node, Event::Client(batch));
        }
    }

    /// Returns the time as a node's connection threads and executor see it.
    pub(crate) fn sample(&self, node: usize) -> ClockSample {
        let local = self.members[node].local(self.now) / 1000;
        self.members[node].process.as_ref().map(|process| process.time.sample_at(local)).unwrap_or_default()
    }

    /// Allocates a slot on a connection. Its upper 32 bits are the number of the operation.
    fn next_slot(&mut self, number: usize, operation: usize) -> Slot {
        let client = &mut self.clients[number];
        client.next_slot += 1;
        (operation as u64) << 32 | client.next_slot
    }

    pub(super) fn invoke(&mut self, key: u64, action: ClientAction) -> usize {
        let bytes = self.random.between(self.plan.value_bytes);
        self.oracle.invoke(key, action, bytes)
    }

    fn add_barrier(&mut self, number: usize, batch: &mut ClientBatch<u64>, gets: &[(u64, ClientAction)], scan: bool) {
        let mut queries = Vec::new();
        let slot = self.next_slot(number, self.oracle.operations.len());
        for (key, action) in gets {
            queries.push(ReadQuery::Get(self.invoke(*key, *action)));
        }
        if scan {
            let reads = (0..self.plan.keys).map(|key| self.invoke(key, ClientAction::Get)).collect();
            let limit = self.random.between((1, self.plan.keys + 1)) as usize;
            queries.push(ReadQuery::Scan { reads, limit, keys_only: self.random.per_mille(500) });
        }
        if !queries.is_empty() {
            batch.barrier = Some(slot);
            self.clients[number].barrier = Some(Barrier { slot, queries, proceed: false, early: None });
        }
    }

    /// Confirms reads with a read lease, if the node holds one. They are looked up a little later, or after a pause of
    /// the node. Some reads are left to be looked up first, as the executor does.
    fn read_by_lease(&mut self, node: usize, number: usize, batch: &ClientBatch<u64>) -> bool {
        let Some(slot) = batch.barrier.filter(|_| self.clients[number].pending.is_empty()) else { return false };
        let Some(term) = self.leased_term(node).filter(|_| self.random.per_mille(600)) else { return false };
        self.confirm_by_lease(node, term);
        self.answer_by_lease(node, batch.client, slot);
        true
    }

    /// Looks reads up before they are confirmed, if the connection thread may do so. They enter the ReadIndex queue a
    /// little later.
    fn look_up_early(&mut self, node: usize, number: usize, batch: &ClientBatch<u64>) -> bool {
        let client = &mut self.clients[number];
        let Some(barrier) = client.barrier.as_mut().filter(|_| client.pending.is_empty()) else { return false };
        let process = self.members[node].running();
        let term = process.read_queue.serving();
        if term == 0 || self.random.per_mille(300) {
            return false;
        }
        let mut found = Vec::new();
        for query in &barrier.queries {
            let ReadQuery::Get(read) = query else { return false };
            found.push(process.store.lookup(&key_bytes(self.oracle.operations[*read].key)));
        }
        barrier.early = Some(EarlyLookup { position: process.store.applied(), found });
        let read = EarlyRead { client: batch.client, slot: barrier.slot, term, deadline_ms: batch.deadline_ms };
        let delay = self.random.spread((1, 5 * MILLISECOND));
        self.schedule_on(node, self.now + delay, ProcessEvent::EnqueueRead(Box::new(read)));
        self.counts.batches += 1;
        true
    }

    /// Confirms an early read with a read lease or adds it to the ReadIndex queue, as the connection thread does.
    pub(crate) fn enqueue_read(&mut self, node: usize, read: EarlyRead<u64>) {
        if self.confirm_by_lease(node, read.term) {
            return self.schedule_on(node, self.now + 1, ProcessEvent::AnswerByLease(Box::new(read)));
        }
        let Some(process) = &self.members[node].process else { return };
        let read = match process.direct_rounds.enter(read) {
            Ok(heartbeats) => return self.send_heartbeats(node, heartbeats),
            Err(read) => read,
        };
        if process.read_queue.enter(read) {
            self.post_reads(node);
        }
    }

    /// Closes the connections to a node. The outcome of pending writes stays unknown.
    pub(crate) fn hang_up_all(&mut self, node: usize) {
        for client in &mut self.clients {
            if client.server == Some(node) {
                client.hang_up();
            }
        }
    }

    /// Handles a node's reply to a request.
    pub(crate) fn answer(&mut self, node: usize, reply: Reply<u64>) {
        let reads_state = matches!(reply.client, DIRECT | PIPELINES);
        // A reply must not overtake one that is blocked.
        if reads_state && (self.is_partial(node) || !self.blocked.is_empty()) {
            let incarnation = self.members[node].incarnations;
            self.blocked.push(SimEvent::Process { node, incarnation, step: ProcessEvent::Answer(Box::new(reply)) });
        } else {
            self.take_reply(node, reply);
        }
    }

    pub(super) fn take_reply(&mut self, node: usize, reply: Reply<u64>) {
        match reply.client {
            EXECUTOR | SOLO_EXECUTOR => {
                let kind = if reply.client == EXECUTOR { ExecutorKind::Commands } else { ExecutorKind::Solo };
                return self.send_to_executor(node, kind, Message::Answered(vec![(reply.slot, reply.outcome)]));
            }
            DISPATCHER => return self.answer_dispatcher(reply.slot, &reply.outcome),
            DIRECT => return self.answer_direct(node, reply.slot, &reply.outcome),
            PIPELINES => return self.answer_pipelined_write(node, reply.slot, &reply.outcome),
            READ_POINTS => return self.confirm_read_point(reply.slot, &reply.outcome),
            PRODUCER => return self.answer_producer(reply.slot, &reply.outcome),
            FENCES => return self.answer_fence(node, reply.slot, &reply.outcome),
            _ => {}
        }
        let number = (reply.client >> 32) as usize;
        if self.clients[number].epoch != reply.client & 0xffff_ffff {
            return;
        }
        if self.clients[number].barrier.as_ref().is_some_and(|barrier| barrier.slot == reply.slot) {
            return self.answer_barrier(node, number, &reply.outcome);
        }
        let pending = self.clients[number].pending.remove(&reply.slot);
        let pending = pending
            .unwrap_or_else(|| panic!("slot {} of client {number} is answered twice: {:?}", reply.slot, reply.outcome));
        self.note_hint(number, &reply.outcome);
        match pending {
            PendingRequest::Write(operation) => {
                let outcome = self.check_transaction_reads(operation, reply.outcome);
                let known = self.oracle.answered(operation, &outcome);
                let key = self.oracle.operations[operation].key as usize;
                self.counts.answer(&outcome);
                if let Some(version) = known {
                    self.known[key] = version;
                    self.clients[number].max_version = self.clients[number].max_version.max(version);
                }
            }
            PendingRequest::Lookup { read, first, end, applied } => {
                self.answer_lookup(node, read, first..end, applied, &reply.outcome)
            }
        }
        self.read_if_ready(number);
    }

    /// Checks the key states that a transaction returned. Returns the outcome without them.
    fn check_transaction_reads(&mut self, operation: usize, outcome: Outcome) -> Outcome {
        let Outcome::Transacted(done) = outcome else { return outcome };
        let operation = &self.oracle.operations[operation];
        let (ClientAction::Transaction(pair), Some(entry)) = (operation.action, operation.entry) else {
            panic!("{operation:?} is answered as a transaction: {done:?}")
        };
        let keys = [operation.key, pair.other];
        let indexes = if done.result.is_ok() { vec![entry.index - 1, entry.index] } else { vec![entry.index] };
        let expected =
            indexes.iter().flat_map(|index| keys.map(|key| self.oracle.model.version_at(&key_bytes(key), *index)));
        let found = done.found.iter().map(|located| located.as_ref().map_or(0, |located| located.version));
        assert!(found.eq(expected), "the transaction at {entry} sees {:?} of {keys:?}", done.found);
        self.counts.transactions += 1;
        match done.result {
            Ok(version) => Outcome::Written { version },
            Err((operation, current)) => Outcome::Refused { operation, current },
        }
    }

    fn note_hint(&mut self, number: usize, outcome: &Outcome) {
        if let Outcome::NotLeader { leader } = outcome {
            self.clients[number].hint = leader.map(position_of);
            let leave = self.random.per_mille(700) && self.clients[number].idle();
            let own = self.clients[number].server.map(number_of);
            if leave || *leader != own && self.clients[number].idle() {
                self.clients[number].hang_up();
            }
        }
    }

    /// Notes the state that a lookup has seen, before its outcome goes to a responder.
    pub(super) fn note_late_outcome(&mut self, node: usize, reply: &Reply<u64>) {
        if let Some(client) = self.clients.get_mut((reply.client >> 32) as usize)
            && client.epoch == reply.client & 0xffff_ffff
            && let Some(PendingRequest::Lookup { applied, .. }) = client.pending.get_mut(&reply.slot)
        {
            *applied = Some(self.members[node].running().store.applied());
        }
    }

    fn answer_lookup(
        &mut self,
        node: usize,
        read: usize,
        batch: Range<usize>,
        applied: Option<u64>,
        outcome: &Outcome,
    ) {
        let version = match outcome {
            Outcome::Found(located) => located.version,
            Outcome::NotFound => 0,
            Outcome::NotLeader { .. } | Outcome::Busy(_) | Outcome::Unknown(_) => return,
            other => panic!("a lookup is answered with {other:?}"),
        };
        // The read precedes the next write in the log. If all later writes were refused, it sees the applied state.
        let index_of = |operation: usize| self.oracle.operations[operation].entry.map(|entry| entry.index);
        let next_write = (read..batch.end).find_map(index_of);
        let applied = || applied.unwrap_or_else(|| self.members[node].running().store.applied());
        let position = next_write.map_or_else(applied, |index| index - 1);
        let last_write = (batch.start..read).rev().find_map(index_of);
        assert!(last_write <= Some(position), "a lookup at {position} misses the write {last_write:?} of its batch");
        self.oracle.read(read, position, version);
        self.counts.reads += 1;
        if let Outcome::Found(located) = outcome {
            let delay = self.random.spread((1, 20 * MILLISECOND));
            self.schedule_on(node, self.now + delay, ProcessEvent::Value(read, Box::new(located.clone())));
        }
    }

    fn answer_barrier(&mut self, node: usize, number: usize, outcome: &Outcome) {
        match outcome {
            Outcome::Proceed => {
                let barrier = self.clients[number].barrier.take().expect("the barrier is pending");
                if let Some(early) = barrier.early {
                    return self.check_early_reads(node, &barrier.queries, early);
                }
                self.clients[number].barrier = Some(Barrier { proceed: true, ..barrier });
                self.read_if_ready(number);
            }
            Outcome::NotLeader { .. } | Outcome::Busy(_) | Outcome::Unknown(_) => {
                self.clients[number].barrier = None;
                self.note_hint(number, outcome);
            }
            other => panic!("a barrier is answered with {other:?}"),
        }
    }

    /// Schedules the reads after a barrier once all writes of the connection are answered.
    fn read_if_ready(&mut self, number: usize) {
        let client = &self.clients[number];
        if client.pending.is_empty() && client.barrier.as_ref().is_some_and(|barrier| barrier.proceed) {
            let delay = self.random.spread((1, 5 * MILLISECOND));
            let epoch = client.epoch;
            self.schedule(self.now + delay, SimEvent::Read { client: number, epoch });
        }
    }

    /// Looks up the reads after the barrier, as the connection thread does.
    pub(crate) fn read_now(&mut self, number: usize, epoch: u64) {
        let client = &mut self.clients[number];
        let (Some(node), true) = (client.server, client.epoch == epoch) else { return };
        let max_version = client.max_version;
        let Some(barrier) = client.barrier.take() else { return };
        let Some(process) = &self.members[node].process else { return };
        let store = process.store.clone();
        let position = store.applied();
        assert!(
            position >= max_version,
            "client {number} reads at {position} on a connection that was answered {max_version}"
        );
        for query in barrier.queries {
            match query {
                ReadQuery::Get(read) => {
                    self.look_up(node, read);
                    self.counts.reads += 1;
                }
                ReadQuery::Scan { reads, limit, keys_only } => {
                    let page = store.scan(b"k", b"", limit, 1 << 20, keys_only);
                    self.check_page(position, &reads, limit, &page);
                    self.read_page(node, &reads, &page.entries, keys_only);
                    self.counts.scans += 1;
                }
            }
        }
    }

    /// Performs a read on the current state of a running node.
    pub(crate) fn look_up(&mut self, node: usize, read: usize) {
        let store = &self.members[node].running().store;
        if let Some(branches) = &self.oracle.branches {
            assert!(branches.is_current(store, read), "a read at {node} misses a write from after the restore");
            return;
        }
        self.check_lookup(node, read, store.applied(), store.lookup(&key_bytes(self.oracle.operations[read].key)));
    }

    /// Checks the version and the value that a read has found in the state after the entry at `position`.
    fn check_lookup(&mut self, node: usize, read: usize, position: u64, located: Option<Located>) {
        self.oracle.read(read, position, located.as_ref().map_or(0, |located| located.version));
        if let Some(located) = located {
            self.read_value(node, read, &located);
        }
    }

    /// Checks early lookups that ReadIndex has confirmed.
    fn check_early_reads(&mut self, node: usize, queries: &[ReadQuery], EarlyLookup { position, found }: EarlyLookup) {
        for (query, located) in queries.iter().zip(found) {
            let ReadQuery::Get(read) = query else { panic!("{query:?} was looked up early") };
            self.check_lookup(node, *read, position, located);
            self.counts.reads += 1;
            self.counts.early_reads += 1;
        }
    }

    fn check_page(&mut self, position: u64, reads: &[usize], limit: usize, Page { entries, more, .. }: &Page) {
        let mut found = entries.iter().peekable();
        let mut shown = 0;
        for read in reads {
            let key = key_bytes(self.oracle.operations[*read].key);
            let version = found.next_if(|(other, _)| **other == key[..]).map_or(0, |(_, located)| located.version);
            if shown == limit {
                let expected = self.oracle.model.version_at(&key_bytes(self.oracle.operations[*read].key), position);
                assert!(expected == 0 || *more, "a page of {limit} keys does not say that there are more");
                continue;
            }
            shown += usize::from(version > 0);
            self.oracle.read(*read, position, version);
        }
        assert!(found.next().is_none(), "a page shows keys that no client wrote, or out of order: {entries:?}");
    }

    /// Reads the values of a page, if the client wants them.
    fn read_page(&mut self, node: usize, reads: &[usize], entries: &[(Box<[u8]>, Located)], keys_only: bool) {
        for read in reads {
            let key = key_bytes(self.oracle.operations[*read].key);
            match entries.iter().find(|(other, _)| **other == key) {
                Some(_) if keys_only => self.oracle.read_version(*read),
                Some((_, located)) => self.read_value(node, *read, located),
                None => {}
            }
        }
    }

    /// Copies a value whose location was looked up earlier, as a connection thread does.
    pub(crate) fn read_value(&mut self, node: usize, read: usize, located: &Located) {
        let member = &self.members[node];
        let Some(process) = &member.process else { return };
        let (key, mut value) = (self.oracle.operations[read].key, Vec::new());
        match process.store.read(&key_bytes(key), located, &mut value) {
            Ok(()) => self.oracle.read_bytes(read, &value),
            Err(error) => assert!(member.is_corrupt(), "{node} cannot read version {}: {error}", located.version),
        }
    }
}
