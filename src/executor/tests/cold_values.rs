//! Commands whose values are outside the page cache.

use super::*;
use crate::keyspace::txn::EntryValue;
use crate::service::replies::reply::{Reply, StoredValue};

/// Returns a leader whose keys `a`, `b` and `c` have cold values of one byte.
fn cold_leader() -> Leader {
    let leader = Leader { loads: Some(Rc::default()), ..Leader::new(2) };
    for key in [b"a", b"b", b"c"] {
        leader.log.write(Operation::Set { key, value: b"x" });
    }
    leader
}

impl Leader {
    /// Finishes the loads in progress, and returns the number of values in each.
    fn finish_loads(&mut self) -> Vec<usize> {
        let mut sizes = Vec::new();
        for load in self.loads.as_ref().expect("the leader is cold").borrow().iter().filter(|load| !load.is_done()) {
            load.finish();
            sizes.push(load.values.len());
        }
        self.scheduler.unpark();
        sizes
    }

    /// Adds a command to the pipeline of the last client.
    fn follow(&mut self, body: impl Fn(&mut Txn<'_>) -> Result<u64, Stop> + 'static) {
        self.clients -= 1;
        self.add(body);
    }
}

/// Appends a byte, and returns the new length.
fn append(txn: &mut Txn<'_>, key: &[u8]) -> Result<u64, Stop> {
    let mut value = match txn.get(key)? {
        Some(entry) => txn.value(key, &entry)?,
        None => Vec::new(),
    };
    value.push(b'x');
    let length = value.len() as u64;
    txn.put(key, value, 0)?;
    Ok(length)
}

#[test]
fn other_clients_overtake_a_cold_command_but_its_own_pipeline_does_not() {
    let mut leader = cold_leader();
    leader.add(|txn| Ok(10 * append(txn, b"new")? + append(txn, b"a")?));
    leader.follow(|txn| append(txn, b"new"));
    leader.add(|txn| append(txn, b"new"));
    for _ in 0..3 {
        leader.scheduler.unpark();
        leader.run();
        leader.commit();
    }
    assert_eq!(leader.finished.len(), 1);
    assert_eq!(leader.finish_loads(), [1]);
    assert_eq!(leader.results(), [1, 22, 3].map(Some));
}

#[test]
fn a_command_that_ignores_the_refused_read_still_runs_again() {
    let mut leader = cold_leader();
    leader.add(|txn| Ok(append(txn, b"a").unwrap_or(0)));
    leader.run();
    leader.finish_loads();
    assert_eq!(leader.results(), [Some(2)]);
}

/// Returns the number of values in a reply with these keys.
fn reply_with(txn: &mut Txn<'_>, keys: &[&[u8]]) -> Result<u64, Stop> {
    let mut items = Vec::new();
    for &key in keys {
        let Some(EntryValue::Stored(located)) = txn.get(key)?.map(|entry| entry.value) else { return Ok(0) };
        items.push(Reply::Stored(StoredValue { key: key.into(), located, range: 0..1 }));
    }
    let Reply::Array(items) = txn.keep(Reply::Array(items))? else { return Ok(0) };
    Ok(items.iter().filter(|item| matches!(item, Reply::Bytes(_))).count() as u64)
}

#[test]
fn the_values_of_a_reply_are_loaded_together_within_one_budget_for_all_clients() {
    let mut leader = cold_leader();
    for key in [&b"a"[..], b"b"] {
        for _ in 0..3 {
            leader.add(move |txn| reply_with(txn, &[key; 1_500]));
        }
        leader.run();
        assert_eq!(leader.finish_loads(), [1_500, 548, 1]);
        assert_eq!(leader.results(), [Some(1_500); 3]);
    }
}

#[test]
fn a_repeated_run_advances_by_more_than_one_value_however_long_it_took_to_catch_up() {
    let mut leader = cold_leader();
    let clock = Rc::clone(&leader.batch_ms);
    leader.add(move |txn| {
        append(txn, b"a")?;
        clock.set(5);
        append(txn, b"b")?;
        clock.set(6);
        append(txn, b"c")
    });
    leader.run();
    assert_eq!(leader.finish_loads(), [1]);
    assert_eq!(leader.results(), [Some(2)]);
}

#[test]
fn dependent_reads_share_an_entry_until_the_batch_has_waited_long_enough() {
    for add in [Leader::add, Leader::follow] {
        let mut leader = cold_leader();
        leader.add(|txn| append(txn, b"queue"));
        for key in [b"a", b"b", b"c"] {
            let clock = Rc::clone(&leader.batch_ms);
            add(&mut leader, move |txn: &mut Txn<'_>| {
                let position = append(txn, b"queue")?;
                append(txn, key)?;
                clock.set(clock.get() + 1);
                Ok(position)
            });
        }
        leader.run();
        assert_eq!(leader.in_flight.len(), 1);
        leader.commit();
        assert_eq!(leader.finished.len(), 3);
        assert_eq!(leader.finish_loads(), [1]);
        assert_eq!(leader.results(), [1, 2, 3, 4].map(Some));
    }
}

#[test]
fn a_value_that_never_stays_in_the_cache_is_read_after_a_second() {
    let mut leader = cold_leader();
    leader.log.write(Operation::Set { key: b"long", value: &vec![0; 200_000] });
    leader.add(|txn| append(txn, b"long"));
    for ms in [0, 500, 999] {
        leader.scheduler.now = time(ms);
        leader.run();
        assert_eq!(leader.finish_loads(), [1]);
        leader.loads = Some(Rc::default());
    }
    leader.scheduler.now = time(1_000);
    assert_eq!(leader.results(), [Some(200_001)]);
}

#[test]
fn a_long_run_is_not_repeated_for_a_cold_value() {
    let mut leader = cold_leader();
    let clock = Rc::clone(&leader.batch_ms);
    leader.add(move |txn| {
        clock.set(20);
        append(txn, b"a")
    });
    assert_eq!(leader.results(), [Some(2)]);
}

#[test]
fn a_command_whose_load_hangs_times_out_without_effect() {
    let mut leader = cold_leader();
    let job = Transaction(Box::new(|txn| append(txn, b"a")));
    leader.scheduler.add(1, ScheduledJob::new(job, deadline_at(500)));
    leader.run();
    leader.scheduler.now = time(500);
    leader.scheduler.expire(&mut leader.finished);
    assert!(matches!(leader.finished[..], [(_, JobOutcome::Failed(Outcome::Busy(_)))]));
    leader.finish_loads();
    leader.run();
    assert!(leader.in_flight.is_empty() && leader.scheduler.is_idle());
}
