//! Read-modify-write commands through a node's executor, across failovers.
//!
//! * Clients increment counters. Each returned sum must match the value at that version, and in the end every
//!   acknowledged increment must have taken effect exactly once.
//! * Clients append to strings and set TTLs on them. A string loses nothing, and keeps its TTL until it expires.
//! * Clients list the keys. The list must reflect every write that was acknowledged before.

use std::collections::BTreeMap;

use apexkv::evaluator::program::Procedure;
use apexkv::evaluator::update::{State, Update, When};
use apexkv::evaluator::{self, PendingCommand, Source, Stored};
use apexkv::replica::event::{ClientBatch, Event, Slot};
use apexkv::replica::outcome::{Outcome, Reply, Value};
use apexkv::storage::index::store::Store;

use crate::simulation::world::World;
use crate::simulation::world::operations::key_bytes;

/// The client id of the executors' entries.
pub(crate) const EXECUTOR: u64 = u64::MAX;
/// The client id of the commands sent to executors.
const COMMANDS: u64 = u64::MAX - 2;
/// The number of counters, and of strings.
const KEYS: u64 = 2;
/// The maximum length of a string.
pub(crate) const TEXT_MAX: usize = 400;
/// The TTLs that strings get, in milliseconds.
const TTLS: [u64; 2] = [30, 1_000];
/// The timeout of a command, in local milliseconds.
const TIMEOUT: u64 = 2_000;

/// A command that awaits its reply.
#[derive(Clone, Copy, Debug)]
enum CounterCommand {
    /// Adds 1 to this counter.
    Add(u64),
    /// Appends the command's own number to this string.
    Append(u64),
    /// Sets a new TTL on this string.
    Expire(u64),
    /// Lists the keys of plain requests. Holds the highest index that an earlier reply relied on.
    List(u64),
}

/// The outcomes of the increments of a counter.
#[derive(Clone, Copy, Debug, Default)]
struct IncrementTally {
    sent: u64,
    done: u64,
    without_effect: u64,
}

/// What the clients know about the counters and strings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters {
    /// The number of the last command.
    last: Slot,
    open: BTreeMap<Slot, CounterCommand>,
    tallies: [IncrementTally; KEYS as usize],
}

/// The applied state of a node, as its executor reads it.
struct AppliedState<'a> {
    store: &'a Store,
    /// Whether values may be unreadable.
    corrupt: bool,
}

impl Source for AppliedState<'_> {
    fn look(&mut self, key: &[u8]) -> Option<Stored> {
        let located = self.store.lookup(key)?;
        let mut value = Vec::new();
        let read = self.store.read(key, &located, &mut value);
        assert!(self.corrupt || read.is_ok(), "a counter cannot be read: {read:?}");
        let read = read.map_err(|error| error.to_string());
        Some(Stored { version: located.version, state: read.map(|()| State { value, life: located.life }) })
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        self.store.scan(prefix, after, limit, 20, true).entries.into_iter().map(|(key, _)| key).collect()
    }

    fn count(&mut self) -> u64 {
        panic!("no command counts the keys")
    }

    fn is_late(&self) -> bool {
        false
    }
}

fn counter(number: u64) -> [u8; 2] {
    [b'c', b'0' + number as u8]
}

fn text(number: u64) -> [u8; 2] {
    [b't', b'0' + number as u8]
}

impl World {
    /// Sends a client's command to the node that it is connected to.
    pub(crate) fn send_command(&mut self, client: usize, node: usize) {
        let number = self.random.below(KEYS);
        let command = match self.random.below(5) {
            0 | 1 => CounterCommand::Add(number),
            2 => CounterCommand::Append(number),
            3 => CounterCommand::Expire(number),
            _ => CounterCommand::List(self.oracle.high_water),
        };
        let ttl = *self.random.pick(&TTLS);
        let now = self.members[node].local(self.now) / 1000;
        let Some(process) = &mut self.members[node].process else { return };
        let Some(permit) = process.traffic.enter(true) else { return };
        self.counters.last += 1;
        let slot = self.counters.last;
        process.traffic.hold(permit, COMMANDS, [slot].into_iter());
        let (keys, asked) = match command {
            CounterCommand::Add(number) => {
                self.counters.tallies[number as usize].sent += 1;
                (vec![counter(number)], evaluator::Command::Update(Update::Add(1)))
            }
            CounterCommand::Append(number) => {
                (vec![text(number)], evaluator::Command::Update(Update::Append(slot.to_le_bytes().to_vec().into())))
            }
            CounterCommand::Expire(number) => {
                (vec![text(number)], evaluator::Command::Update(Update::Live { life: ttl, when: When::Always }))
            }
            CounterCommand::List(_) => (
                Vec::new(),
                evaluator::Command::Program(Procedure::new(|keys| {
                    Ok(Value::List(keys.names(b"k")?.into_iter().map(|name| Value::Bytes(name.into())).collect()))
                })),
            ),
        };
        self.counters.open.insert(slot, command);
        let (keys, deadline) = (keys.iter().map(|key| key[..].into()).collect(), now + TIMEOUT);
        process.executor.ask(PendingCommand {
            client: 0,
            connection: client as u64,
            slot,
            keys,
            command: asked,
            deadline,
            begun: false,
            holder: None,
        });
        self.run_executor(node);
    }

    /// Runs the waiting commands, as the executor thread does.
    fn run_executor(&mut self, node: usize) {
        let (now, moment) = (self.members[node].local(self.now) / 1000, self.moment(node));
        let (corrupt, Some(process)) = (self.members[node].is_corrupt(), &mut self.members[node].process) else {
            return;
        };
        let mut applied = AppliedState { store: &process.store, corrupt };
        let mut replies = Vec::new();
        process.executor.expire(now, &mut replies);
        if let Some(batch) = process.executor.burst(&mut applied, &moment, now, &mut replies) {
            if moment.term > 0 {
                TTLS.iter().for_each(|ttl| self.oracle.expiries.record(self.now, moment.deadline(*ttl), *ttl));
            }
            process.inbox.push(Event::Client(ClientBatch {
                client: EXECUTOR,
                requests: batch.requests,
                records: batch.records,
                barrier: None,
                deadline_ms: batch.deadline_ms,
                timed: batch.timed,
                rights: batch.rights,
            }));
            self.wake_soon(node);
        }
        self.check_command_replies(node, replies);
    }

    /// Handles a node's reply to an entry of its executor.
    pub(crate) fn answer_executor(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        let Some(process) = &mut self.members[node].process else { return };
        let mut replies = Vec::new();
        process.executor.answered(slot, outcome, &mut replies);
        self.check_command_replies(node, replies);
        self.run_executor(node);
    }

    fn check_command_replies(&mut self, node: usize, replies: Vec<Reply<u64>>) {
        if let Some(process) = &mut self.members[node].process {
            replies.iter().for_each(|reply| process.traffic.release(COMMANDS, reply.slot));
        }
        let model = &self.oracle.model;
        for Reply { slot, outcome, .. } in replies {
            let command = self
                .counters
                .open
                .remove(&slot)
                .unwrap_or_else(|| panic!("command {slot} is answered twice: {outcome:?}"));
            match (command, outcome) {
                (CounterCommand::Add(number), Outcome::Computed { version, number: sum }) => {
                    let tally = &mut self.counters.tallies[number as usize];
                    tally.done += 1;
                    self.counts.additions += 1;
                    // Later increments in the same entry may have changed the value again.
                    let last = number_in(model.value(&counter(number), version).0);
                    assert!(
                        sum <= last && last < sum + tally.sent,
                        "addition {slot} is told {sum}, and version {version} is {last}"
                    );
                }
                (CounterCommand::Append(number), Outcome::Computed { version, number: length }) => {
                    self.counts.appended += 1;
                    let value = model.value(&text(number), version).0;
                    let told = value.get(..length as usize).is_some_and(|told| told.ends_with(&slot.to_le_bytes()));
                    assert!(told, "{slot} is told to end at {length} in version {version}, which is {value:?}");
                }
                (CounterCommand::Expire(number), Outcome::Written { version }) => {
                    let expires_at = model.value(&text(number), version).1;
                    assert!(
                        self.oracle.expiries.is_recorded(expires_at),
                        "{slot} has changed the expiry time in version {version}, which is {expires_at}"
                    );
                }
                (
                    CounterCommand::Add(number),
                    Outcome::Busy(_) | Outcome::NotLeader { .. } | Outcome::Impossible(_),
                ) => {
                    self.counters.tallies[number as usize].without_effect += 1;
                }
                (CounterCommand::List(floor), Outcome::Told(told)) => {
                    self.counts.lists += 1;
                    let there = |key: &[u8; 2], position| model.version_at(key, position) > 0;
                    let names = |position| {
                        let keys = (0..self.plan.keys).map(key_bytes).filter(|key| there(key, position));
                        Value::List(keys.map(|key| Value::Bytes(key.to_vec())).collect())
                    };
                    let known = (floor..=self.oracle.commit()).any(|position| names(position) == *told);
                    assert!(known, "{slot} is told {told:?}, and from {floor} on, the keys were never these");
                }
                (CounterCommand::Expire(_), Outcome::NotFound) => {}
                (_, Outcome::Busy(_) | Outcome::NotLeader { .. } | Outcome::Impossible(_) | Outcome::Unknown(_)) => {}
                (command, other) => panic!("{command:?} {slot} is answered with {other:?}"),
            }
        }
    }

    /// Checks at the end that every acknowledged increment took effect, and none twice.
    pub(crate) fn check_counters(&self) {
        for (number, tally) in (0..).zip(&self.counters.tallies) {
            let version = self.oracle.model.version_at(&counter(number), self.oracle.commit());
            let value = if version == 0 { 0 } else { number_in(self.oracle.model.value(&counter(number), version).0) };
            assert!(
                (tally.done..=tally.sent - tally.without_effect).contains(&value),
                "counter {number} is {value} after {tally:?}"
            );
        }
        (0..KEYS).for_each(|number| self.check_text(&text(number)));
    }

    /// Checks that each version of a string extends the previous one, or starts over because that one expired.
    fn check_text(&self, key: &[u8]) {
        let (model, expiries) = (&self.oracle.model, &self.oracle.expiries);
        let mut before = None;
        for (index, version) in model.history(key) {
            let present = (*version > 0).then(|| model.value(key, *version));
            if let (Some((old, old_expires_at)), Some((new, expires_at))) = (before, present) {
                let extends =
                    new.starts_with(old) && (expires_at == old_expires_at || expiries.is_recorded(expires_at));
                let expired = expiries.may_have_expired(old_expires_at, self.oracle.committed_at[*index as usize - 1]);
                let starts_over = expired && (expires_at == 0 || expires_at > old_expires_at);
                assert!(
                    extends || starts_over,
                    "{old:?} expiring at {old_expires_at} became {new:?} expiring at {expires_at} in version {version}"
                );
            }
            before = present;
        }
    }
}

fn number_in(value: &[u8]) -> u64 {
    String::from_utf8_lossy(value).parse().expect("a number")
}
