//! Tests the executor against a simple state machine, with random commands from several connections, and other writes
//! between a batch and its entries. Every reply must match the order of the log.

mod program;

use super::*;
use crate::evaluator::program::{Keys, Procedure};
use crate::evaluator::update::{Answer, State, Update, When};
use crate::replica::outcome::{ComputeError, Value};
use crate::replica::permissions::UserRecord;
use crate::service::limits::OPERATIONS_MAX;
use crate::storage::files::record::{Change, MAX_KEY, MAX_OPERATIONS, Operation, check_payload, operations, view};
use apexkv_client::user::User;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::assert_matches;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A `Source` that looks keys up with a closure.
struct FnSource<F: FnMut(&[u8]) -> Option<Stored>>(F);

impl<F: FnMut(&[u8]) -> Option<Stored>> Source for FnSource<F> {
    fn look(&mut self, key: &[u8]) -> Option<Stored> {
        self.0(key)
    }

    fn names(&mut self, _: &[u8], _: &[u8], _: usize) -> Vec<Box<[u8]>> {
        Vec::new()
    }

    fn count(&mut self) -> u64 {
        0
    }

    fn is_late(&self) -> bool {
        false
    }
}

/// The applied state.
#[derive(Default)]
struct ModelStore {
    index: u64,
    values: BTreeMap<Vec<u8>, Stored>,
}

impl ModelStore {
    fn version(&self, key: &[u8]) -> u64 {
        self.values.get(key).map_or(0, |stored| stored.version)
    }

    fn write(&mut self, list: &[Operation<'_>]) -> Outcome {
        self.index += 1;
        for (number, operation) in list.iter().enumerate() {
            let current = self.version(operation.key());
            let expected = match operation {
                Operation::CompareAndSet { expected: version, .. }
                | Operation::Check { version, .. }
                | Operation::End { version, .. } => *version,
                _ => current,
            };
            if current != expected {
                return Outcome::Refused { operation: number as u16, current };
            }
        }
        for operation in list {
            match operation.change() {
                Some(Change::Stored { value, life }) => {
                    let stored = Stored { version: self.index, state: Ok(State { value: value.to_vec(), life }) };
                    self.values.insert(operation.key().to_vec(), stored);
                }
                Some(Change::Removed) => {
                    self.values.remove(operation.key());
                }
                None => {}
            }
        }
        Outcome::Written { version: self.index }
    }
}

struct TestWorld {
    random: ChaCha8Rng,
    log: ModelStore,
    evaluator: Evaluator<u64>,
    moment: LeaderTimeSample,
    /// The entries that are not applied yet, in the order of the log, and the time at which they were computed.
    entries: VecDeque<(Slot, Vec<u8>, LeaderTimeSample)>,
    /// The maximum number of entries in flight.
    entries_max: usize,
    /// All commands, by slot.
    commands: Vec<(&'static [u8], Update<'static>)>,
    /// Whether entries fail, commands time out, and the leader time is sometimes unknown. Only the number and order of
    /// replies is checked then.
    faulty: bool,
    now: u64,
    answered: BTreeSet<Slot>,
    /// For each connection its last command that took effect.
    last: BTreeMap<u64, Slot>,
    entries_with_effect: u64,
    entries_without_effect: u64,
}

const KEYS: [&[u8]; 4] = [b"a", b"b", b"c", b"d"];

impl TestWorld {
    fn submit(&mut self) {
        let connection = self.random.random_range(0..5);
        let key = KEYS[self.random.random_range(0..KEYS.len())];
        let whens = [When::Always, When::Endless, When::Ending, When::Later, When::Earlier, When::EndingEarlier];
        let when = whens[self.random.random_range(0..whens.len())];
        let update = match self.random.random_range(0..9) {
            0 => Update::Append(vec![b'0' + self.random.random_range(0..10)].into()),
            1 => Update::Set(b"7".to_vec().into()),
            2 | 3 => Update::Live { life: self.random.random_range(0..300), when },
            4 => Update::End(when),
            _ => Update::Add(self.random.random_range(-5..50)),
        };
        let slot = self.commands.len() as u64;
        let deadline = if self.faulty { self.now + self.random.random_range(1..20) } else { u64::MAX };
        self.commands.push((key, update.clone()));
        self.evaluator.ask(pending_from(connection, connection, slot, key, update, deadline));
    }

    /// Another client writes directly, bypassing the executor.
    fn interfere(&mut self) {
        let key = KEYS[self.random.random_range(0..KEYS.len())];
        let value = self.random.random_range(0..1000).to_string();
        let operation = if self.random.random_bool(0.3) {
            Operation::Remove { key }
        } else {
            Operation::Set { key, value: value.as_bytes() }
        };
        self.log.write(&[operation]);
    }

    fn run_batch(&mut self) {
        let values = &self.log.values;
        let moment =
            if self.faulty && self.random.random_bool(0.1) { LeaderTimeSample::default() } else { self.moment };
        let look = &mut FnSource(|key: &[u8]| values.get(key).cloned());
        let Some(batch) = self.evaluator.burst(look, &moment, self.now, &mut Vec::new()) else { return };
        let mut records = &batch.records[..];
        for request in batch.requests {
            let (record, length) = view(records);
            self.entries.push_back((request.slot(), record.payload.to_vec(), moment));
            records = &records[length..];
        }
        assert!(records.is_empty());
        self.entries_max = self.entries_max.max(self.entries.len());
    }

    fn apply(&mut self) {
        let Some((slot, payload, moment)) = self.entries.pop_front() else { return };
        if self.random.random_bool(0.2) {
            self.interfere();
        }
        let list: Vec<Operation<'_>> = operations(&payload).flatten().collect();
        let before = self.log.values.clone();
        let mut replies = Vec::new();
        let outcome = match self.random.random_range(0..20) {
            0 if self.faulty => Outcome::Busy("full".into()),
            1 if self.faulty => Outcome::Unknown("the leader has changed"),
            _ => self.log.write(&list),
        };
        self.evaluator.answered(slot, &outcome, &mut replies);
        self.count(&replies);
        if !self.faulty {
            self.check(before, &moment, replies.into_iter());
        }
    }

    /// Each command is answered once, and those of a connection take effect in their order.
    fn count(&mut self, replies: &[Reply<u64>]) {
        for Reply { client, slot, outcome } in replies {
            assert!(self.answered.insert(*slot), "command {slot} is answered twice, now with {outcome:?}");
            if !matches!(outcome, Outcome::Busy(_) | Outcome::Unknown(_)) {
                let last = self.last.insert(*client, *slot);
                assert!(last < Some(*slot), "{last:?} of connection {client} takes effect before {slot}");
            }
        }
    }

    fn expire(&mut self) {
        self.now += 1;
        let mut replies = Vec::new();
        self.evaluator.expire(self.now, &mut replies);
        self.count(&replies);
    }

    /// Runs the answered commands of an entry one after another, and compares the results.
    fn check(
        &mut self,
        before: BTreeMap<Vec<u8>, Stored>,
        moment: &LeaderTimeSample,
        replies: impl Iterator<Item = Reply<u64>>,
    ) {
        let mut state = before;
        let version = self.log.index;
        let mut answered = 0;
        for reply in replies {
            let (key, update) = &self.commands[reply.slot as usize];
            if state.get(*key).is_some_and(|stored| stored.state.as_ref().is_ok_and(|state| moment.is_over(state.life)))
            {
                state.remove(*key);
            }
            let current = state.get(*key).map_or(0, |stored| stored.version);
            let mut value = state.get(*key).map(|stored| stored.state.clone().expect("it was read"));
            let answer = update.run(&mut value, Some(current), moment, 50);
            match value {
                Some(value) if answer.changes() => {
                    state.insert(key.to_vec(), Stored { version, state: Ok(value) });
                }
                None => {
                    state.remove(*key);
                }
                Some(_) => {}
            }
            assert_eq!(
                format!("{:?}", reply.outcome),
                format!("{:?}", answer.outcome(version)),
                "{update:?} of {key:?}"
            );
            answered += 1;
        }
        if answered == 0 {
            self.entries_without_effect += 1;
            return;
        }
        self.entries_with_effect += 1;
        assert!(state == self.log.values, "the entry leaves {:?}, its commands {state:?}", self.log.values);
    }
}

#[test]
fn every_reply_matches_the_order_of_the_log() {
    let first: u64 = rand::random();
    for seed in (0..100).map(|number| first.wrapping_add(number)) {
        // The test harness shows this when the test fails.
        eprintln!("seed {seed}");
        let mut world = TestWorld {
            random: ChaCha8Rng::seed_from_u64(seed),
            log: ModelStore::default(),
            evaluator: Evaluator::new(50),
            moment: LeaderTimeSample { term: 1, time: 1, age: 0 },
            entries: VecDeque::new(),
            entries_max: 0,
            commands: Vec::new(),
            faulty: seed % 2 == 0,
            now: 0,
            answered: BTreeSet::new(),
            last: BTreeMap::new(),
            entries_with_effect: 0,
            entries_without_effect: 0,
        };
        for _ in 0..300 {
            for _ in 0..world.random.random_range(0..8) {
                world.submit();
            }
            world.moment.time += world.random.random_range(0..50);
            world.run_batch();
            for _ in 0..world.random.random_range(0..4) {
                world.apply();
            }
            world.expire();
        }
        while !world.evaluator.is_idle() {
            world.run_batch();
            world.apply();
        }
        assert!(
            world.evaluator.contested().is_empty() && world.entries_max > 2,
            "{} entries at a time",
            world.entries_max
        );
        assert_eq!(world.answered.len(), world.commands.len());
        if !world.faulty {
            assert!(world.entries_with_effect > 10, "{} entries with effect", world.entries_with_effect);
            assert!(world.entries_without_effect > 10, "{} entries without effect", world.entries_without_effect);
        }
    }
}

/// Returns a command on `key`, from a connection with the same number as the slot.
fn pending(slot: Slot, key: &[u8], update: Update<'static>, deadline: u64) -> PendingCommand<()> {
    pending_from((), slot, slot, key, update, deadline)
}

fn pending_from<C>(
    client: C,
    connection: u64,
    slot: Slot,
    key: &[u8],
    update: Update<'static>,
    deadline: u64,
) -> PendingCommand<C> {
    PendingCommand {
        client,
        connection,
        slot,
        keys: vec![key.into()],
        command: Command::Update(update),
        deadline,
        begun: false,
        holder: None,
    }
}

const REFUSED: Outcome = Outcome::Refused { operation: 0, current: 7 };

#[test]
fn a_command_that_has_waited_too_long_is_answered_and_never_runs_again() {
    let mut evaluator = Evaluator::new(100);
    let mut replies = Vec::new();
    evaluator.ask(pending(1, b"k", Update::Add(1), 10));
    evaluator.ask(pending(2, b"k", Update::Add(1), 1_000));
    let batch = evaluator
        .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut Vec::new())
        .expect("two commands wait");
    assert_eq!((batch.requests.len(), batch.deadline_ms), (1, 1_000));
    evaluator.ask(pending(3, b"k", Update::Add(1), 10));
    evaluator.expire(10, &mut replies);
    assert_matches!(
        &replies[..],
        [Reply { slot: 3, outcome: Outcome::Busy(_), .. }, Reply { slot: 1, outcome: Outcome::Unknown(_), .. }]
    );
    replies.clear();
    evaluator.answered(batch.requests[0].slot(), &REFUSED, &mut replies);
    evaluator.expire(20, &mut replies);
    assert!(replies.is_empty());
    let batch = evaluator
        .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 20, &mut Vec::new())
        .expect("one command runs again");
    evaluator.answered(batch.requests[0].slot(), &Outcome::Written { version: 9 }, &mut replies);
    assert_matches!(&replies[..], [Reply { slot: 2, outcome: Outcome::Computed { version: 9, number: 1 }, .. }]);
    assert!(evaluator.is_idle());
}

#[test]
fn a_large_value_has_a_record_of_its_own_and_holds_up_no_other_key() {
    let mut evaluator = Evaluator::new(64 << 20);
    let value = |key: &[u8]| vec![b'1'; if key == b"big" { 20 << 20 } else { 1 }];
    let look = |key: &[u8]| Some(Stored { version: 1, state: Ok(State { value: value(key), life: 0 }) });
    let live = Update::Live { life: 1_000, when: When::Always };
    // The second key of the first connection waits, and so does the second connection.
    evaluator.ask(pending(1, b"big", live.clone(), 1_000));
    evaluator.ask(PendingCommand { connection: 1, ..pending(2, b"a", Update::Add(1), 1_000) });
    evaluator.ask(pending(3, b"big", live, 1_000));
    evaluator.ask(pending(4, b"b", Update::Add(1), 1_000));
    let batch =
        evaluator.burst(&mut FnSource(look), &LeaderTimeSample::default(), 0, &mut Vec::new()).expect("commands wait");
    assert_eq!(batch.requests.len(), 1);
    assert!((20 << 20..21 << 20).contains(&batch.records.len()), "{} bytes", batch.records.len());
    evaluator.ask(pending(5, b"big", Update::Add(1), 1_000));
    evaluator.ask(pending(6, b"c", Update::Add(1), 1_000));
    let next = evaluator
        .burst(&mut FnSource(look), &LeaderTimeSample::default(), 0, &mut Vec::new())
        .expect("keys without an entry in flight");
    assert!(next.requests.len() == 2 && next.records.len() < 200, "{} bytes", next.records.len());
    let mut replies = Vec::new();
    for request in batch.requests.iter().chain(&next.requests) {
        evaluator.answered(request.slot(), &Outcome::Written { version: 2 }, &mut replies);
    }
    let mut slots: Vec<Slot> = replies.iter().map(|reply| reply.slot).collect();
    slots.sort_unstable();
    assert_eq!(slots, [1, 4, 6]);
}

#[test]
fn many_long_keys_of_one_group_make_several_records() {
    let mut evaluator = Evaluator::new(64 << 20);
    for slot in 0..300 {
        let key = [&[slot as u8, (slot >> 8) as u8][..], &[b'k'; 60_000]].concat();
        evaluator.ask(PendingCommand { connection: 1, ..pending(slot, &key, Update::Add(1), 1_000) });
    }
    for _ in 0..300 {
        let batch = evaluator
            .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut Vec::new())
            .expect("commands wait");
        assert!(batch.requests.len() == 1 && batch.records.len() < 130_000, "{} bytes", batch.records.len());
        evaluator.answered(batch.requests[0].slot(), &Outcome::Written { version: 2 }, &mut Vec::new());
    }
    assert!(evaluator.is_idle());
}

#[test]
fn a_key_is_contested_from_the_second_refusal_until_its_commands_have_run() {
    let mut evaluator = Evaluator::new(100);
    evaluator.ask(pending(1, b"k", Update::Add(1), 1_000));
    for (outcome, contested) in [(REFUSED, 0), (REFUSED, 1), (REFUSED, 1), (Outcome::Written { version: 2 }, 0)] {
        let batch = evaluator
            .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut Vec::new())
            .expect("a command waits");
        evaluator.answered(batch.requests[0].slot(), &outcome, &mut Vec::new());
        assert_eq!(evaluator.contested().len(), contested);
    }
}

#[test]
fn a_value_that_cannot_be_read_is_an_error_only_at_the_leader() {
    let mut evaluator = Evaluator::new(100);
    for (outcome, expected) in
        [(Outcome::Written { version: 2 }, "Impossible"), (Outcome::NotLeader { leader: None }, "NotLeader")]
    {
        evaluator.ask(pending(1, b"k", Update::Add(1), 1_000));
        let look = |_: &[u8]| Some(Stored { version: 1, state: Err("corrupt".to_owned()) });
        let batch = evaluator
            .burst(&mut FnSource(look), &LeaderTimeSample::default(), 0, &mut Vec::new())
            .expect("a command waits");
        let mut replies = Vec::new();
        evaluator.answered(batch.requests[0].slot(), &outcome, &mut replies);
        assert!(format!("{:?}", replies[0].outcome).starts_with(expected), "{replies:?}");
    }
}

#[test]
fn only_plain_decimal_numbers_are_added_to() {
    let add = |value: &[u8], by| {
        let mut state = Some(State { value: value.to_vec(), life: 5 });
        let answer = Update::Add(by).run(&mut state, Some(1), &LeaderTimeSample::default(), 100);
        (answer, state.expect("it stays"))
    };
    assert_eq!(add(b"-3", 5), (Answer::Number(2), State { value: b"2".to_vec(), life: 5 }));
    for wrong in [&b""[..], b"+1", b"01", b"-0", b" 1", b"1 ", b"1.0", b"9223372036854775808", b"\xff"] {
        assert!(matches!(add(wrong, 1), (Answer::Impossible(_), state) if state.value == wrong), "{wrong:?}");
    }
    assert_matches!(add(b"9223372036854775807", 1).0, Answer::Impossible(_));
}

/// Moves 1 from one account to another.
fn transfer(from: &'static [u8], to: &'static [u8]) -> Command {
    Command::Program(Procedure::new(move |keys| {
        for (key, by) in [(from, -1), (to, 1)] {
            let balance: i64 =
                keys.get(key)?.map_or(0, |state| String::from_utf8_lossy(&state.value).parse().expect("a number"));
            keys.put(key, Some(State { value: (balance + by).to_string().into_bytes(), life: 0 }))?;
        }
        Ok(Value::Null)
    }))
}

/// Procedures on two of four keys, with several entries in flight, other writes in between, and refused entries. The
/// total balance must not change.
#[test]
fn a_procedure_takes_effect_once_and_atomically() {
    let seed: u64 = rand::random();
    eprintln!("seed {seed}");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut log = ModelStore::default();
    let mut evaluator = Evaluator::new(50);
    let mut replies = Vec::new();
    let mut entries = VecDeque::new();
    let mut submitted = 0;
    let mut refused = 0;
    while submitted < 2_000 || !evaluator.is_idle() {
        let new_commands = if submitted < 2_000 { random.random_range(0..6) } else { 0 };
        for _ in 0..new_commands {
            submitted += 1;
            let from = KEYS[random.random_range(0..KEYS.len())];
            let to = KEYS[random.random_range(0..KEYS.len())];
            let connection = random.random_range(0..5);
            // Only some declare their keys in advance.
            let keys = if submitted % 2 == 0 { vec![from.into(), to.into()] } else { Vec::new() };
            evaluator.ask(PendingCommand {
                client: connection,
                connection,
                slot: submitted,
                keys,
                command: transfer(from, to),
                deadline: u64::MAX,
                begun: false,
                holder: None,
            });
        }
        let look = &mut FnSource(|key: &[u8]| log.values.get(key).cloned());
        if let Some(batch) = evaluator.burst(look, &LeaderTimeSample::default(), 0, &mut replies) {
            let mut records = &batch.records[..];
            for request in batch.requests {
                let (record, length) = view(records);
                entries.push_back((request.slot(), record.payload.to_vec()));
                records = &records[length..];
            }
        }
        for _ in 0..random.random_range(0..3) {
            let Some((slot, payload)) = entries.pop_front() else { break };
            let key = KEYS[random.random_range(0..KEYS.len())];
            if let Some(Stored { state: Ok(State { value, .. }), .. }) = log.values.get(key).cloned()
                && random.random_bool(0.2)
            {
                // The same value has a new version.
                log.write(&[Operation::Set { key, value: &value }]);
            }
            let outcome = log.write(&operations(&payload).flatten().collect::<Vec<_>>());
            if matches!(outcome, Outcome::Refused { .. }) {
                refused += 1;
            }
            evaluator.answered(slot, &outcome, &mut replies);
        }
    }
    let balance = |stored: &Stored| {
        String::from_utf8_lossy(&stored.state.as_ref().expect("read").value).parse::<i64>().expect("a number")
    };
    assert_eq!(log.values.values().map(balance).sum::<i64>(), 0);
    assert!(refused > 20 && evaluator.contested().is_empty(), "{refused} entries were refused");
    let slots: BTreeSet<Slot> = replies.iter().map(|reply| reply.slot).collect();
    assert_eq!((replies.len() as u64, slots.len() as u64), (submitted, submitted));
}

#[test]
fn a_procedure_beyond_the_limits_changes_nothing() {
    let many = Procedure::new(|keys| {
        for number in 0..=OPERATIONS_MAX as u32 {
            keys.put(&number.to_le_bytes(), Some(State { value: vec![1], life: 0 }))?;
        }
        Ok(Value::Null)
    });
    // The names that it has set itself count, too.
    let names = Procedure::new(|keys| {
        for number in 0..65 {
            keys.put(&[number; 64 << 10], Some(State { value: Vec::new(), life: 0 }))?;
        }
        keys.names(&[]).map(|_| Value::Null)
    });
    for (procedure, reason) in [(many, "too many keys"), (names, "the names have more than 4 MiB")] {
        let mut evaluator = Evaluator::new(100);
        let mut replies = Vec::new();
        let command = Command::Program(procedure);
        evaluator.ask(PendingCommand {
            client: (),
            connection: 1,
            slot: 1,
            keys: Vec::new(),
            command,
            deadline: 1_000,
            begun: false,
            holder: None,
        });
        let batch = evaluator
            .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut replies)
            .expect("a command waits");
        assert!(batch.requests.is_empty() && evaluator.is_idle());
        let Outcome::Told(value) = &replies[0].outcome else { panic!("{replies:?}") };
        assert!(matches!(&**value, Value::Error(text) if text.contains(reason)), "{value:?}");
    }
}

/// The permissions of one of many users.
#[derive(Debug)]
struct NumberedUser(u64);

impl Holder for NumberedUser {
    fn rights(&self) -> Permissions {
        let user = Some(User { admin: true, ..User::default() });
        Permissions::User(Arc::new(UserRecord {
            key: format!("user {}", self.0).into_bytes().into(),
            version: 1,
            users: 1,
            user,
        }))
    }
}

/// A record with more operations than this one would stop the cluster.
#[test]
fn procedures_of_many_users_on_the_same_keys_fill_exactly_one_record() {
    let mut evaluator = Evaluator::new(100);
    for slot in 0..1_000 {
        // The first one gives each key a TTL, which takes two operations.
        let procedure = Procedure::new(move |keys| {
            for number in 0..OPERATIONS_MAX as u64 / 2 {
                let state = keys.get(&number.to_le_bytes())?.cloned();
                if slot == 0 {
                    keys.put(&number.to_le_bytes(), state.map(|state| State { life: 1 << 40, ..state }))?;
                }
            }
            Ok(Value::Null)
        });
        let command = Command::Program(procedure);
        let holder = Some(Arc::new(NumberedUser(slot)) as Arc<dyn Holder>);
        evaluator.ask(PendingCommand {
            client: (),
            connection: slot,
            slot,
            keys: Vec::new(),
            command,
            deadline: 1_000,
            begun: false,
            holder,
        });
    }
    let look = |_: &[u8]| Some(Stored { version: 1, state: Ok(State { value: Vec::new(), life: 0 }) });
    let batch = evaluator
        .burst(&mut FnSource(look), &LeaderTimeSample::default(), 0, &mut Vec::new())
        .expect("procedures wait");
    let (record, length) = view(&batch.records);
    assert_eq!((batch.requests.len(), length, check_payload(&record)), (1, batch.records.len(), Ok(())));
    assert_eq!(operations(record.payload).count(), MAX_OPERATIONS);
}

#[test]
fn what_other_nodes_would_refuse_never_enters_the_log() {
    let mut evaluator = Evaluator::new(100);
    let mut replies = Vec::new();
    evaluator.ask(pending(2, b"k", Update::Add(1), 1_000));
    // No protocol lets such a long key through. It fills the batch, so it comes last.
    let procedure = Procedure::new(|keys| keys.put(&vec![b'k'; MAX_KEY + 1], None).map(|()| Value::Null));
    evaluator.ask(PendingCommand {
        command: Command::Program(procedure),
        keys: Vec::new(),
        ..pending(1, b"", Update::Add(1), 1_000)
    });
    let batch = evaluator
        .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut replies)
        .expect("commands wait");
    assert!(matches!(&replies[..], [Reply { slot: 1, outcome: Outcome::Busy(_), .. }]), "{replies:?}");
    assert_eq!((batch.requests.len(), view(&batch.records).1), (1, batch.records.len()));
    evaluator.answered(batch.requests[0].slot(), &Outcome::Written { version: 2 }, &mut replies);
    assert!(replies.len() == 2 && evaluator.is_idle());
}

/// FLUSHDB is such a procedure.
#[test]
fn a_partly_applied_procedure_never_reports_that_nothing_was_done() {
    let put = |keys: &mut Keys<'_>| {
        keys.put(b"k", Some(State { value: vec![1], life: 0 }))?;
        keys.go_on();
        Ok(Value::Null)
    };
    for end in [Some(Outcome::NotLeader { leader: None }), Some(Outcome::Busy("overload".into())), None] {
        let mut evaluator = Evaluator::new(100);
        let mut replies = Vec::new();
        let command = Command::Program(Procedure::new(put));
        evaluator.ask(PendingCommand {
            client: (),
            connection: 1,
            slot: 1,
            keys: Vec::new(),
            command,
            deadline: 1_000,
            begun: false,
            holder: None,
        });
        for outcome in [Some(Outcome::Written { version: 1 }), end.clone()] {
            let Some(outcome) = outcome else { continue };
            let batch = evaluator
                .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut replies)
                .expect("a command waits");
            let [Request::Write { slot }] = batch.requests[..] else { panic!("{batch:?}") };
            evaluator.answered(slot, &outcome, &mut replies);
        }
        evaluator.expire(2_000, &mut replies);
        assert!(matches!(&replies[..], [Reply { outcome: Outcome::Unknown(_), .. }]), "{end:?}: {replies:?}");
    }
}

/// The permissions of a client whose user an admin keeps changing.
#[derive(Debug, Default)]
struct Changing(AtomicU64);

impl Holder for Changing {
    fn rights(&self) -> Permissions {
        let version = self.0.fetch_add(1, Relaxed) + 1;
        let user = Some(User { admin: true, ..User::default() });
        Permissions::User(Arc::new(UserRecord { key: (*b"user").into(), version, users: version, user }))
    }
}

#[test]
fn an_entry_fails_if_its_first_command_ran_with_outdated_permissions() {
    let mut evaluator = Evaluator::new(100);
    let holder = Arc::new(Changing::default());
    for slot in 1..=2 {
        let command = Command::Update(Update::Add(1));
        let holder = Some(Arc::clone(&holder) as Arc<dyn Holder>);
        let keys = vec![(*b"k").into()];
        evaluator.ask(PendingCommand {
            client: (),
            connection: 1,
            slot,
            keys,
            command,
            deadline: 1_000,
            begun: false,
            holder,
        });
    }
    let batch = evaluator
        .burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut Vec::new())
        .expect("commands wait");
    let (record, length) = view(&batch.records);
    assert_eq!((length, holder.0.load(Relaxed)), (batch.records.len(), 2), "both commands are in one entry");
    let checked = operations(record.payload).flatten().find(|operation| operation.key() == b"user");
    assert!(matches!(checked, Some(Operation::Check { version: 1, .. })), "{checked:?}");
}

#[test]
fn all_connections_of_a_user_count_together() {
    let mut evaluator = Evaluator::new(100);
    let holder = Arc::new(Changing::default());
    for slot in 1..=1_000 {
        let holder = Some(Arc::clone(&holder) as Arc<dyn Holder>);
        evaluator.ask(PendingCommand { holder, ..pending(slot, b"k", Update::Add(1), 1_000) });
    }
    let mut run_batch =
        || evaluator.burst(&mut FnSource(|_: &[u8]| None), &LeaderTimeSample::default(), 0, &mut Vec::new());
    assert_eq!(run_batch().expect("commands wait").requests.len(), 1);
    assert!(run_batch().is_none(), "none is left");
}

/// The permissions of a client whose user an admin has removed.
#[derive(Debug)]
struct Removed;

impl Holder for Removed {
    fn rights(&self) -> Permissions {
        Permissions::User(Arc::new(UserRecord { key: (*b"user").into(), version: 7, users: 7, user: None }))
    }
}

#[test]
fn a_procedure_without_permission_does_not_even_look_up_the_key() {
    let uses = [
        Procedure::new(|keys| keys.get(b"k").map(|_| Value::Null)),
        Procedure::new(|keys| keys.put(b"k", None).map(|()| Value::Null)),
        Procedure::new(|keys| keys.version(b"k").map(|_| Value::Null)),
        Procedure::new(|keys| keys.publish(b"k", b"message", 1).map(|()| Value::Null)),
    ];
    for procedure in uses {
        let mut evaluator = Evaluator::new(100);
        let mut replies = Vec::new();
        let command = Command::Program(procedure);
        evaluator.ask(PendingCommand {
            command,
            keys: Vec::new(),
            holder: Some(Arc::new(Removed)),
            ..pending(1, b"", Update::Add(1), 1_000)
        });
        let look = |key: &[u8]| {
            assert_ne!(key, b"k");
            None
        };
        let batch = evaluator
            .burst(&mut FnSource(look), &LeaderTimeSample::default(), 0, &mut replies)
            .expect("the refusal needs an entry");
        let checked = operations(view(&batch.records).0.payload).flatten().any(|operation| operation.key() == b"user");
        evaluator.answered(batch.requests[0].slot(), &Outcome::Written { version: 8 }, &mut replies);
        assert!(
            checked && matches!(replies[..], [Reply { outcome: Outcome::Impossible(ComputeError::Denied), .. }]),
            "{replies:?}"
        );
    }
}
