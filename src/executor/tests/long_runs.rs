//! Long runs: how often they are repeated, who waits for them, and when those time out.

use super::*;
use crate::executor::reserved_keys::tests::reserve;
use crate::executor::reserved_keys::{OtherExecutor, ReservedKeys};
use crate::runtime::deadline::Deadline;
use crate::service::scripts::long_work::ExecutorKind;
use crate::service::users::access::Access;

fn leader() -> Leader {
    Leader { has_long_runs: true, ..Leader::new(2) }
}

/// Adds a transaction that can also write directly, and returns the counter of its runs.
fn add_counted(
    leader: &mut Leader,
    body: impl Fn(&mut Txn<'_>, &SharedLog) -> Result<u64, Stop> + 'static,
) -> Rc<Cell<u32>> {
    let runs = Rc::new(Cell::new(0));
    let counted = Rc::clone(&runs);
    let log = leader.log.clone();
    leader.add(move |txn| {
        counted.update(|runs| runs + 1);
        assert!(counted.get() < 10, "it is repeated for ever");
        body(txn, &log)
    });
    runs
}

fn exists(txn: &mut Txn<'_>) -> Result<u64, Stop> {
    Ok(txn.get(b"slot:a")?.is_some().into())
}

#[test]
fn a_long_run_that_has_read_one_state_and_writes_nothing_is_not_repeated() {
    for observe in [exists, list, count] {
        for result in [Some(1), None] {
            let mut leader = leader();
            let runs = add_counted(&mut leader, move |txn, log| {
                log.set(b"slot:a");
                assert_eq!(observe(txn)?, 1);
                log.set(b"slot:a");
                result.ok_or(Stop::beyond_limit("too long"))
            });
            assert_eq!(leader.results(), [result]);
            assert_eq!(runs.get(), 1);
        }
    }
}

#[test]
fn a_long_run_that_has_read_two_states_is_repeated() {
    fn other_exists(txn: &mut Txn<'_>) -> Result<u64, Stop> {
        Ok(txn.get(b"other")?.is_some().into())
    }
    fn pairs(txn: &mut Txn<'_>) -> Result<u64, Stop> {
        Ok(count(txn)? / 2)
    }
    for first in [exists, list, pairs] {
        for second in [other_exists, list, pairs] {
            for (removes, expected) in [(false, 2), (true, 0)] {
                let mut leader = leader();
                let keys = [&b"slot:a"[..], b"other"];
                for key in keys.iter().filter(|_| removes) {
                    leader.log.set(key);
                }
                let unchanged = Cell::new(keys.to_vec());
                add_counted(&mut leader, move |txn, log| {
                    let seen = first(txn)?;
                    for key in unchanged.take() {
                        log.write(if removes { Operation::Remove { key } } else { Operation::Set { key, value: b"" } });
                    }
                    Ok(seen + second(txn)?)
                });
                assert_eq!(leader.results(), [Some(expected)]);
            }
        }
    }
}

#[test]
fn a_long_run_that_aborts_is_repeated_at_most_once_and_no_write_waits_for_it() {
    let mut leader = leader();
    let runs = add_counted(&mut leader, |txn, log| {
        count(txn)?;
        log.set(b"slot:a");
        count(txn)?;
        Err(Stop::beyond_limit("too long"))
    });
    assert_eq!(leader.results(), [None]);
    assert_eq!(runs.get(), 2);
    assert!(!leader.scheduler.reservations.is_barrier_due);
}

#[test]
fn a_long_run_reserves_its_keys_after_one_conflict_and_all_keys_after_two() {
    let mut leader = leader();
    leader.add(|txn| {
        txn.put(b"written", Vec::new(), 0)?;
        exists(txn)
    });
    for reserves_all in [false, true] {
        leader.run();
        leader.log.set(b"slot:a");
        leader.commit();
        assert!(leader.scheduler.reservations.rows()[0].keys.contains(&b"slot:a"[..].into()));
        assert!(
            leader.scheduler.reservations.postponed_expiry().covers(b"any key")
                && std::mem::take(&mut leader.scheduler.reservations.is_barrier_due)
        );
        assert_eq!(leader.reserves_range_of(b"other"), reserves_all);
    }
    assert_eq!(leader.results(), [Some(1)]);
    assert!(!leader.scheduler.reservations.postponed_expiry().covers(b"any key"));
}

#[test]
fn a_job_waits_for_a_key_that_the_other_executor_reserves_and_gives_up_its_own_reservation() {
    let reserved = Arc::<ReservedKeys>::default();
    let mut leader = leader();
    leader.scheduler =
        Scheduler::beside(OtherExecutor { reserved: Arc::clone(&reserved), kind: ExecutorKind::Solo }, time(0));
    let runs = add_counted(&mut leader, |txn, _| {
        txn.put(b"written", Vec::new(), 0)?;
        exists(txn)
    });
    leader.run();
    leader.log.set(b"slot:a");
    leader.commit();
    assert!(!leader.scheduler.reservations.rows().is_empty());

    reserve(&reserved, ExecutorKind::Solo, &[b"written"], None);
    for _ in 0..3 {
        leader.scheduler.unpark();
        leader.run();
    }
    assert!(
        leader.in_flight.is_empty() && leader.scheduler.has_parked() && leader.scheduler.reservations.rows().is_empty()
    );
    assert_eq!(runs.get(), 2);

    reserve(&reserved, ExecutorKind::Solo, &[], None);
    leader.scheduler.unpark();
    assert_eq!(leader.results(), [Some(1)]);
}

#[derive(Debug, PartialEq, Eq)]
enum Waiter {
    Patient,
    HungUp,
    WithOwnDeadline,
}

impl Job for Waiter {
    type Output = ();

    fn run(&self, _: &mut Txn<'_>, _: u64) -> Result<(), Stop> {
        Ok(())
    }

    fn access(&self) -> Access {
        Permissions::Root.into()
    }

    fn likely_key(&self) -> Option<&[u8]> {
        None
    }

    fn memory((): &()) -> usize {
        0
    }

    fn is_abandoned(&self) -> bool {
        *self == Waiter::HungUp
    }
}

#[test]
fn all_waiting_commands_of_a_client_that_has_hung_up_are_dropped_early() {
    let mut scheduler = Scheduler::new(time(0));
    scheduler.hung_up_wait = Some(Duration::from_millis(900));
    scheduler.add(1, ScheduledJob::new(Waiter::Patient, Deadline::timeout_ms(time(0), 5_000)));
    scheduler.add(2, ScheduledJob::new(Waiter::HungUp, Deadline::timeout_ms(time(0), 5_000)));
    scheduler.add(2, ScheduledJob::new(Waiter::HungUp, Deadline::timeout_ms(time(500), 5_000)));
    let mut expired_at = |now| {
        let mut finished = Vec::new();
        scheduler.now = time(now);
        scheduler.expire(&mut finished);
        finished.into_iter().map(|(waiter, _)| waiter).collect::<Vec<_>>()
    };
    assert_eq!(expired_at(899), []);
    assert_eq!(expired_at(900), [Waiter::HungUp, Waiter::HungUp]);
    assert_eq!(expired_at(4_999), []);
}

#[test]
fn a_command_that_has_begun_keeps_its_timeout_when_its_client_hangs_up() {
    let mut scheduler = Scheduler::new(time(0));
    scheduler.hung_up_wait = Some(Duration::from_millis(900));
    scheduler.add(
        1,
        ScheduledJob { has_begun: true, ..ScheduledJob::new(Waiter::HungUp, Deadline::timeout_ms(time(0), 5_000)) },
    );
    let mut finished = Vec::new();
    for (now, expired) in [(4_999, 0), (5_000, 1)] {
        scheduler.now = time(now);
        scheduler.expire(&mut finished);
        assert_eq!(finished.len(), expired);
    }
}

#[test]
fn only_redis_clients_that_are_still_there_wait_beyond_their_timeout() {
    let mut scheduler = Scheduler::new(time(0));
    scheduler.add(1, ScheduledJob::new(Waiter::Patient, Deadline::timeout_ms(time(0), 100)));
    scheduler.add(2, ScheduledJob::new(Waiter::HungUp, Deadline::timeout_ms(time(0), 100)));
    scheduler.add(3, ScheduledJob::new(Waiter::WithOwnDeadline, deadline_at(100)));
    scheduler.grace = Duration::from_millis(500);
    let mut expired_at = |now| {
        let mut finished = Vec::new();
        scheduler.now = time(now);
        scheduler.expire(&mut finished);
        finished.into_iter().map(|(waiter, _)| waiter).collect::<Vec<_>>()
    };
    assert_eq!(expired_at(99), []);
    assert_eq!(expired_at(599), [Waiter::HungUp, Waiter::WithOwnDeadline]);
    assert_eq!(expired_at(600), [Waiter::Patient]);
}
