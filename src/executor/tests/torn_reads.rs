//! Scripts that are checked while they run.

use super::*;

/// A run that nothing ends takes this long.
const WHOLE_MS: u64 = 5_000;
/// The first check notes the read set, and the second may end the run.
const EARLY_MS: u64 = 100;

/// Adds a script that calls `step` every 10 ms, with the number of its run and the run's time. Returns the run times.
fn add_script(
    leader: &mut Leader,
    step: impl Fn(&mut Txn<'_>, &SharedLog, usize, u64) -> Result<(), Stop> + 'static,
) -> Rc<RefCell<Vec<u64>>> {
    let times = Rc::new(RefCell::new(Vec::new()));
    let noted = Rc::clone(&times);
    let clock = Rc::clone(&leader.batch_ms);
    let log = leader.log.clone();
    leader.has_long_runs = true;
    leader.add(move |txn| {
        let run = noted.borrow().len();
        let result = (0..=WHOLE_MS).step_by(10).try_for_each(|ms| {
            clock.set(ms);
            step(txn, &log, run, ms)?;
            txn.check_reads()
        });
        noted.borrow_mut().push(clock.get());
        result.map(|()| 1)
    });
    times
}

fn exists(txn: &mut Txn<'_>) -> Result<u64, Stop> {
    Ok(txn.get(b"slot:a")?.is_some().into())
}

fn tear(txn: &mut Txn<'_>, log: &SharedLog) -> Result<(), Stop> {
    exists(txn)?;
    log.set(b"slot:a");
    log.set(b"other");
    txn.get(b"other").map(drop)
}

#[test]
fn a_script_that_has_read_two_states_ends_early_and_runs_again() {
    for observe in [exists, list, count] {
        for change in ["creation", "update", "removal", "expiry"] {
            let mut leader = Leader::new(2);
            let keys = [&b"slot:a"[..], b"other"];
            for key in keys.iter().filter(|_| change != "creation") {
                leader.log.set_until(key, NOW + 1);
            }
            let store = Arc::clone(&leader.values.store);
            let times = add_script(&mut leader, move |txn, log, run, ms| {
                observe(txn)?;
                for key in keys.into_iter().filter(|_| (run, ms) == (0, 0)) {
                    log.write(match change {
                        "removal" => Operation::Remove { key },
                        "expiry" => Operation::End { key, version: store.lookup(key).expect("it was set").version },
                        _ => Operation::Set { key, value: b"" },
                    });
                }
                txn.get(b"other").map(drop)
            });
            assert_eq!(leader.results(), [Some(1)]);
            assert_eq!(times.take(), [EARLY_MS, WHOLE_MS], "{change}");
        }
    }
}

#[test]
fn a_script_that_has_read_one_past_state_goes_on() {
    let mut leader = Leader::new(2);
    let times = add_script(&mut leader, |txn, log, _, ms| {
        exists(txn)?;
        if ms == 0 {
            log.set(b"slot:a");
        }
        txn.get(b"other").map(drop)
    });
    assert_eq!(leader.results(), [Some(1)]);
    assert_eq!(times.take(), [WHOLE_MS]);
}

#[test]
fn a_script_goes_on_while_it_meets_new_keys_and_then_reserves_them() {
    let mut leader = Leader::new(2);
    let times = add_script(&mut leader, |txn, log, run, ms| match (run, ms) {
        (0, 0) => tear(txn, log),
        _ => txn.get(&ms.min(300).to_le_bytes()).map(drop),
    });
    leader.run();
    assert_eq!(times.take(), [800, WHOLE_MS]);
    let table = &leader.scheduler.reservations;
    assert!(table.is_barrier_due && table.rows()[0].keys.len() == 32 && table.postponed_expiry().is_empty());
}

#[test]
fn a_script_runs_unchecked_after_three_early_ends_which_count_as_no_conflicts() {
    let mut leader = Leader::new(2);
    let times = add_script(
        &mut leader,
        |txn, log, run, ms| if run < 4 && ms == 0 { tear(txn, log) } else { exists(txn).map(drop) },
    );
    leader.run();
    assert!(leader.scheduler.reservations.rows()[0].ranges.is_none());
    assert_eq!(leader.results(), [Some(1)]);
    assert_eq!(times.take(), [EARLY_MS, EARLY_MS, EARLY_MS, WHOLE_MS, WHOLE_MS]);
}

#[test]
fn a_script_ends_early_if_it_uses_the_result_of_a_command_with_torn_reads() {
    let mut leader = Leader::new(2);
    let interfere = leader.log.set_once(&["slot:a", "other"]);
    leader.add(move |txn| {
        let seen = exists(txn)?;
        txn.put(b"copy", Vec::new(), 0)?;
        interfere();
        Ok(seen)
    });
    let times = add_script(&mut leader, |txn, _, _, _| txn.get(b"copy").and(txn.get(b"other")).map(drop));
    assert_eq!(leader.results(), [Some(1), Some(1)]);
    assert_eq!(times.take()[0], EARLY_MS);
}
