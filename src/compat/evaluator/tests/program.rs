//! Procedures that list keys, and procedures that end without an entry.

use crate::compat::evaluator::*;
use crate::evaluator::program::{Halt, Keys, Procedure};
use crate::evaluator::update::State;
use crate::replica::outcome::Value;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::assert_matches;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// A store with these keys.
#[derive(Default)]
struct Present(BTreeSet<Vec<u8>>);

impl Source for &Present {
    fn look(&mut self, key: &[u8]) -> Option<Stored> {
        self.0.contains(key).then(|| Stored { version: 1, state: Ok(State { value: vec![0], life: 0 }) })
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        let found = self.0.iter().filter(|key| key.starts_with(prefix) && &key[..] > after);
        // Like the store, it may return fewer than `limit`.
        found.take(limit.min(3)).map(|key| key[..].into()).collect()
    }

    fn count(&mut self) -> u64 {
        self.0.len() as u64
    }

    fn is_late(&self) -> bool {
        false
    }
}

fn submit(
    evaluator: &mut Evaluator<()>,
    connection: u64,
    run: impl Fn(&mut Keys<'_>) -> Result<Value, Halt> + Send + Sync + 'static,
) {
    let command = Command::Program(Procedure::new(run));
    evaluator.ask(PendingCommand {
        client: (),
        connection,
        slot: 0,
        keys: Vec::new(),
        command,
        deadline: 1_000,
        begun: false,
        holder: None,
    });
}

/// No condition covers which keys exist. A newly elected leader may not know all of them yet, and neither may a
/// follower that is elected before the entry arrives.
#[test]
fn a_result_that_depends_on_all_keys_is_valid_only_in_its_term() {
    let procedures = [
        Procedure::new(|keys| keys.put(b"k", None).map(|()| Value::Null)),
        Procedure::new(|keys| keys.names(b"a").map(|_| Value::Null)),
        Procedure::new(|keys| keys.some_names(b"", b"", 10).map(|_| Value::Null)),
        Procedure::new(|keys| keys.count().map(|_| Value::Null)),
    ];
    for (number, procedure) in procedures.into_iter().enumerate() {
        for term in [0, 7] {
            let mut evaluator = Evaluator::new(100);
            let moment = LeaderTimeSample { term, time: 5, age: 0 };
            let procedure = procedure.clone();
            submit(&mut evaluator, 1, move |keys| procedure.run(keys));
            let batch =
                evaluator.burst(&mut &Present::default(), &moment, 0, &mut Vec::new()).expect("a procedure waits");
            assert_eq!(batch.timed, if number > 0 { moment.timed() } else { 0 }, "procedure {number} in term {term}");
        }
    }
}

/// Returns random keys of two letters, and whether each should exist.
fn changes(random: &mut ChaCha8Rng) -> Vec<([u8; 2], bool)> {
    let count = random.random_range(0..20);
    (0..count).map(|_| ([b'a' + random.random_range(0..2), random.random_range(0..20)], random.random())).collect()
}

fn carry_out(changes: &[([u8; 2], bool)], keys: &mut Keys<'_>) -> Result<(), Halt> {
    for (key, there) in changes {
        keys.put(key, there.then(|| State { value: vec![1], life: 0 }))?;
    }
    Ok(())
}

/// An earlier procedure of the same batch changes keys. So does another connection, whose entry may still fail.
#[test]
fn a_procedure_sees_the_keys_that_its_connection_has_written() {
    let seed: u64 = rand::random();
    eprintln!("seed {seed}");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    for _ in 0..500 {
        let mut evaluator = Evaluator::new(100);
        let mut replies = Vec::new();
        let stored = changes(&mut random);
        let before = changes(&mut random);
        let within = changes(&mut random);
        let mut others = changes(&mut random);
        let present = Present(stored.iter().map(|(key, _)| key.to_vec()).collect());
        let mut expected = present.0.clone();
        for (key, there) in before.iter().chain(&within) {
            if *there {
                expected.insert(key.to_vec());
            } else {
                expected.remove(&key[..]);
            }
        }
        // Commands that share a key share an entry.
        for (key, there) in &mut others {
            key[1] += 100;
            *there = true;
        }
        let after = [b'a', random.random_range(0..20)];
        let limit = random.random_range(1..30);
        submit(&mut evaluator, 2, move |keys| carry_out(&others, keys).map(|()| Value::Null));
        submit(&mut evaluator, 1, move |keys| carry_out(&before, keys).map(|()| Value::Null));
        submit(&mut evaluator, 1, move |keys| {
            carry_out(&within, keys)?;
            let all = keys.names(b"")?;
            let some = keys.names(b"b")?;
            let count = keys.count()?;
            assert!(
                all.iter().filter(|name| name.starts_with(b"b")).eq(&some) && count == all.len() as u64,
                "{count}: {some:?} of {all:?}"
            );
            let page = keys.some_names(b"", &after, limit)?;
            assert!(
                all.iter().filter(|name| name[..] > after[..]).take(limit).eq(&page),
                "{limit} after {after:?}: {page:?} of {all:?}"
            );
            Ok(Value::List(all.into_iter().map(|name| Value::Bytes(name.into())).collect()))
        });
        let batch =
            evaluator.burst(&mut &present, &LeaderTimeSample::default(), 0, &mut replies).expect("procedures wait");
        for request in &batch.requests {
            evaluator.answered(request.slot(), &Outcome::Written { version: 9 }, &mut replies);
        }
        let expected = Value::List(expected.into_iter().map(Value::Bytes).collect());
        let told = |reply: &Reply<()>| matches!(&reply.outcome, Outcome::Told(value) if **value == expected);
        assert!(replies.iter().any(told), "{expected:?} is not in {replies:?}");
    }
}

#[test]
fn a_procedure_that_ends_without_an_entry_leaves_no_key_contested() {
    let mut evaluator = Evaluator::new(100);
    let mut replies = Vec::new();
    let runs = AtomicU64::new(0);
    submit(&mut evaluator, 1, move |keys| {
        keys.put(b"k", None)?;
        if runs.fetch_add(1, Relaxed) < 2 { Ok(Value::Null) } else { Err(Halt::Refused("it took too long".to_owned())) }
    });
    for contested in [0, 1] {
        let batch = evaluator
            .burst(&mut &Present::default(), &LeaderTimeSample::default(), 0, &mut replies)
            .expect("a procedure waits");
        evaluator.answered(batch.requests[0].slot(), &Outcome::Refused { operation: 0, current: 7 }, &mut replies);
        assert_eq!(evaluator.contested().len(), contested);
    }
    evaluator.burst(&mut &Present::default(), &LeaderTimeSample::default(), 0, &mut replies);
    assert!(
        replies.len() == 1 && evaluator.is_idle() && evaluator.contested().is_empty(),
        "{:?}",
        evaluator.contested()
    );
}

/// One of its keys is always busy, like a counter that many clients increment.
#[test]
fn a_procedure_on_busy_keys_gets_its_turn() {
    let mut evaluator = Evaluator::new(100);
    let mut replies = Vec::new();
    let mut open = VecDeque::new();
    for round in 0..100 {
        let key = [b"a", b"b"][round % 2];
        submit(&mut evaluator, 1 + round as u64, move |keys| keys.put(key, None).map(|()| Value::Null));
        if let Some(batch) = evaluator.burst(&mut &Present::default(), &LeaderTimeSample::default(), 0, &mut replies) {
            open.extend(batch.requests);
        }
        if round == 0 {
            submit(&mut evaluator, 0, |keys| {
                keys.put(b"a", None)?;
                keys.put(b"b", None)?;
                Ok(Value::Truth(true))
            });
        } else if let Some(request) = open.pop_front() {
            evaluator.answered(request.slot(), &Outcome::Written { version: 1 }, &mut replies);
        }
    }
    let done = |reply: &Reply<()>| matches!(&reply.outcome, Outcome::Told(value) if **value == Value::Truth(true));
    assert!(replies.iter().any(done), "it never ran, and {} others did", replies.len());
}

/// Runs one procedure on a store with the key `k`, and returns its result.
fn result(run: impl Fn(&mut Keys<'_>) -> Result<Value, Halt> + Send + Sync + 'static) -> Value {
    let mut evaluator = Evaluator::new(100);
    let mut replies = Vec::new();
    submit(&mut evaluator, 1, run);
    let batch = evaluator
        .burst(&mut &Present([b"k".to_vec()].into()), &LeaderTimeSample::default(), 0, &mut replies)
        .expect("a procedure waits");
    for request in &batch.requests {
        evaluator.answered(request.slot(), &Outcome::Written { version: 9 }, &mut replies);
    }
    let Some(Reply { outcome: Outcome::Told(value), .. }) = replies.pop() else {
        panic!("the procedure has no result")
    };
    Arc::unwrap_or_clone(value)
}

#[test]
fn a_key_has_its_stored_version_until_the_batch_changes_it() {
    let mut evaluator = Evaluator::new(100);
    let mut replies = Vec::new();
    submit(&mut evaluator, 1, |keys| keys.put(b"removed", None).map(|()| Value::Null));
    submit(&mut evaluator, 1, |keys| {
        assert!(!keys.has_met(b"k"));
        assert_eq!(
            [keys.version(b"k")?, keys.version(b"absent")?, keys.version(b"removed")?],
            [Some(1), Some(0), None]
        );
        assert!(keys.has_met(b"k") && keys.is_there(b"k")? && !keys.is_there(b"removed")?);
        keys.put(b"k", Some(State { value: vec![2], life: 0 }))?;
        Ok(Value::Truth(keys.version(b"k")?.is_none()))
    });
    let present = Present([b"k".to_vec(), b"removed".to_vec()].into());
    let batch = evaluator.burst(&mut &present, &LeaderTimeSample::default(), 0, &mut replies).expect("procedures wait");
    evaluator.answered(batch.requests[0].slot(), &Outcome::Written { version: 9 }, &mut replies);
    assert!(matches!(&replies[1].outcome, Outcome::Told(value) if **value == Value::Truth(true)), "{replies:?}");
}

#[test]
fn messages_leave_with_the_result_unless_they_reach_too_many() {
    let publish = |listeners| {
        result(move |keys| {
            keys.publish(b"c", b"m", listeners)?;
            keys.publish(b"c", b"m", listeners)?;
            Ok(Value::Number(1))
        })
    };
    assert_eq!(publish(5), Value::Publishing(Box::new(Value::Number(1)), vec![(b"c".to_vec(), b"m".to_vec()); 2]));
    assert_matches!(publish(100_000), Value::Error(text) if text.starts_with("ERR too many subscribers"));
}

#[test]
fn a_value_beyond_the_limit_is_refused() {
    let put = |bytes| {
        result(move |keys| keys.put(b"k", Some(State { value: vec![0; bytes], life: 0 })).map(|()| Value::Null))
    };
    assert_eq!(put(100), Value::Null);
    assert_matches!(put(101), Value::Error(text) if text.starts_with("ERR a value is longer"));
}
