//! Read-modify-write commands through a node's executor, across failovers.
//!
//! * Clients increment counters. Each returned sum must match the value at that version, and in the end every acknowledged increment must
//!   have taken effect exactly once.
//! * Clients append to strings and set TTLs on them. A string loses nothing, and keeps its TTL until it expires.
//! * Clients list the keys. The list must reflect every write that was acknowledged before.

use std::collections::BTreeMap;

use apexkv::evaluator::program::Program;
use apexkv::evaluator::update::{State, Update, When};
use apexkv::evaluator::{self, Asked, Source, Stored};
use apexkv::replica::event::{ClientBatch, Event, Slot};
use apexkv::replica::outcome::{Outcome, Reply, Value};
use apexkv::storage::index::store::Store;

use crate::simulation::world::World;
use crate::simulation::world::operations::key_bytes;

/// The client id of the executors' entries.
pub(crate) const EVALUATOR: u64 = u64::MAX;
/// The client id of the commands sent to executors.
const COMMANDS: u64 = u64::MAX - 2;
/// The number of counters, and of strings.
const KEYS: u64 = 2;
/// The maximum length of a string.
pub(crate) const TEXT_MAX: usize = 400;
/// The TTLs that strings get, in milliseconds.
const LIVES: [u64; 2] = [30, 1_000];
/// The timeout of a command, in local milliseconds.
const TIME_LIMIT: u64 = 2_000;

/// A command that awaits its reply.
#[derive(Clone, Copy, Debug)]
enum Command {
    /// Adds 1 to this counter.
    Add(u64),
    /// Appends the command's own number to this string.
    Append(u64),
    /// Sets a new TTL on this string.
    Live(u64),
    /// Lists the keys of plain requests. Holds the highest index that an earlier reply relied on.
    List(u64),
}

/// The outcomes of the increments of a counter.
#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    asked: u64,
    done: u64,
    without_effect: u64,
}

/// What the clients know about the counters and strings.
#[derive(Clone, Debug, Default)]
pub(crate) struct Counters {
    /// The number of the last command.
    last: Slot,
    open: BTreeMap<Slot, Command>,
    tallies: [Tally; KEYS as usize],
}

/// The applied state of a node, as its executor reads it.
struct Applied<'a> {
    store: &'a Store,
    /// Whether values may be unreadable.
    damaged: bool,
}

impl Source for Applied<'_> {
    fn look(&mut self, key: &[u8]) -> Option<Stored> {
        let located = self.store.lookup(key)?;
        let mut value = Vec::new();
        let read = self.store.read(key, &located, &mut value);
        assert!(self.damaged || read.is_ok(), "a counter cannot be read: {read:?}");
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
            0 | 1 => Command::Add(number),
            2 => Command::Append(number),
            3 => Command::Live(number),
            _ => Command::List(self.oracle.high_water),
        };
        let life = *self.random.pick(&LIVES);
        let now = self.members[node].local(self.now) / 1000;
        let Some(process) = &mut self.members[node].process else { return };
        let Some(permit) = process.traffic.enter(true) else { return };
        self.counters.last += 1;
        let slot = self.counters.last;
        process.traffic.hold(permit, COMMANDS, [slot].into_iter());
        let (keys, asked) = match command {
            Command::Add(number) => {
                self.counters.tallies[number as usize].asked += 1;
                (vec![counter(number)], evaluator::Command::Update(Update::Add(1)))
            }
            Command::Append(number) => (vec![text(number)], evaluator::Command::Update(Update::Append(slot.to_le_bytes().to_vec().into()))),
            Command::Live(number) => (vec![text(number)], evaluator::Command::Update(Update::Live { life, when: When::Always })),
            Command::List(_) => (
                Vec::new(),
                evaluator::Command::Program(Program::new(|keys| {
                    Ok(Value::List(keys.names(b"k")?.into_iter().map(|name| Value::Bytes(name.into())).collect()))
                })),
            ),
        };
        self.counters.open.insert(slot, command);
        let (keys, deadline) = (keys.iter().map(|key| key[..].into()).collect(), now + TIME_LIMIT);
        process.evaluator.ask(Asked {
            client: 0,
            connection: client as u64,
            slot,
            keys,
            command: asked,
            deadline,
            begun: false,
            holder: None,
        });
        self.begin_burst(node);
    }

    /// Runs the waiting commands, as the executor thread does.
    fn begin_burst(&mut self, node: usize) {
        let (now, moment) = (self.members[node].local(self.now) / 1000, self.moment(node));
        let (damaged, Some(process)) = (self.members[node].is_damaged(), &mut self.members[node].process) else { return };
        let mut applied = Applied { store: &process.store, damaged };
        let mut replies = Vec::new();
        process.evaluator.expire(now, &mut replies);
        if let Some(burst) = process.evaluator.burst(&mut applied, &moment, now, &mut replies) {
            if moment.term > 0 {
                LIVES.iter().for_each(|life| self.oracle.lives.give(self.now, moment.deadline(*life), *life));
            }
            process.inbox.push(Event::Client(ClientBatch {
                client: EVALUATOR,
                requests: burst.requests,
                records: burst.records,
                barrier: None,
                deadline_ms: burst.deadline_ms,
                timed: burst.timed,
                rights: burst.rights,
            }));
            self.rouse(node);
        }
        self.judge_commands(node, replies);
    }

    /// Handles a node's reply to an entry of its executor.
    pub(crate) fn answer_evaluator(&mut self, node: usize, slot: Slot, outcome: &Outcome) {
        let Some(process) = &mut self.members[node].process else { return };
        let mut replies = Vec::new();
        process.evaluator.answered(slot, outcome, &mut replies);
        self.judge_commands(node, replies);
        self.begin_burst(node);
    }

    fn judge_commands(&mut self, node: usize, replies: Vec<Reply<u64>>) {
        if let Some(process) = &mut self.members[node].process {
            replies.iter().for_each(|reply| process.traffic.release(COMMANDS, reply.slot));
        }
        let model = &self.oracle.model;
        for Reply { slot, outcome, .. } in replies {
            let command = self.counters.open.remove(&slot).unwrap_or_else(|| panic!("command {slot} is answered twice: {outcome:?}"));
            match (command, outcome) {
                (Command::Add(number), Outcome::Computed { version, number: sum }) => {
                    let tally = &mut self.counters.tallies[number as usize];
                    tally.done += 1;
                    self.counts.additions += 1;
                    // Later increments in the same entry may have changed the value again.
                    let last = number_in(model.value(&counter(number), version).0);
                    assert!(sum <= last && last < sum + tally.asked, "addition {slot} is told {sum}, and version {version} is {last}");
                }
                (Command::Append(number), Outcome::Computed { version, number: length }) => {
                    self.counts.appended += 1;
                    let value = model.value(&text(number), version).0;
                    let told = value.get(..length as usize).is_some_and(|told| told.ends_with(&slot.to_le_bytes()));
                    assert!(told, "{slot} is told to end at {length} in version {version}, which is {value:?}");
                }
                (Command::Live(number), Outcome::Written { version }) => {
                    let life = model.value(&text(number), version).1;
                    assert!(self.oracle.lives.is_given(life), "{slot} has changed the expiry time in version {version}, which is {life}");
                }
                (Command::Add(number), Outcome::Busy(_) | Outcome::NotLeader { .. } | Outcome::Impossible(_)) => {
                    self.counters.tallies[number as usize].without_effect += 1;
                }
                (Command::List(floor), Outcome::Told(told)) => {
                    self.counts.lists += 1;
                    let there = |key: &[u8; 2], position| model.version_at(key, position) > 0;
                    let names = |position| {
                        let keys = (0..self.plan.keys).map(key_bytes).filter(|key| there(key, position));
                        Value::List(keys.map(|key| Value::Bytes(key.to_vec())).collect())
                    };
                    let known = (floor..=self.oracle.commit()).any(|position| names(position) == *told);
                    assert!(known, "{slot} is told {told:?}, and from {floor} on, the keys were never these");
                }
                (Command::Live(_), Outcome::NotFound) => {}
                (_, Outcome::Busy(_) | Outcome::NotLeader { .. } | Outcome::Impossible(_) | Outcome::Unknown(_)) => {}
                (command, other) => panic!("{command:?} {slot} is answered with {other:?}"),
            }
        }
    }

    /// Checks at the end that every acknowledged increment took effect, and none twice.
    pub(crate) fn judge_counters(&self) {
        for (number, tally) in (0..).zip(&self.counters.tallies) {
            let version = self.oracle.model.version_at(&counter(number), self.oracle.commit());
            let value = if version == 0 { 0 } else { number_in(self.oracle.model.value(&counter(number), version).0) };
            assert!((tally.done..=tally.asked - tally.without_effect).contains(&value), "counter {number} is {value} after {tally:?}");
        }
        (0..KEYS).for_each(|number| self.judge_text(&text(number)));
    }

    /// Checks that each version of a string extends the previous one, or starts over because that one expired.
    fn judge_text(&self, key: &[u8]) {
        let (model, lives) = (&self.oracle.model, &self.oracle.lives);
        let mut before = None;
        for (index, version) in model.history(key) {
            let present = (*version > 0).then(|| model.value(key, *version));
            if let (Some((old, old_life)), Some((new, life))) = (before, present) {
                let goes_on = new.starts_with(old) && (life == old_life || lives.is_given(life));
                let over = lives.may_be_over(old_life, self.oracle.committed_at[*index as usize - 1]);
                let anew = over && (life == 0 || life > old_life);
                assert!(goes_on || anew, "{old:?} expiring at {old_life} became {new:?} expiring at {life} in version {version}");
            }
            before = present;
        }
    }
}

fn number_in(value: &[u8]) -> u64 {
    String::from_utf8_lossy(value).parse().expect("a number")
}
