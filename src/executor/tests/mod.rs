//! Transactions that list keys or abort, while other entries are applied during and after their runs.

mod cold_values;
mod long_runs;
mod places;
mod torn_reads;

use crate::executor::fixture::{StillHost, deadline_at, time};
use crate::executor::job::{Finished, Job, JobOutcome, ScheduledJob};
use crate::executor::loader::Load;
use crate::executor::scheduler::Scheduler;
use crate::executor::source::BatchStart;
use crate::executor::source::StoreSource;
use crate::keyspace::txn::{Reason, Stop, Txn};
use crate::replica::event::{Request, Slot};
use crate::replica::listed::void_if_stale;
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::runtime::grants::run::COMMAND_BYTES_MIN;
use crate::runtime::memory::Claim;
use crate::runtime::memory::fixture::FreeMemory;
use crate::service::limits::{OPERATIONS_MAX, READ_KEYS_MAX};
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::expiry_field::ExpiryTime;
use crate::storage::files::record::{self, Operation};
use crate::storage::files::reserved::{LEASED, database_key, lease_key};
use crate::storage::fixture;
use crate::storage::index::applier::Effect;
use crate::storage::recovery::OpenedStorage;
use std::assert_matches;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

const NOW: u64 = 100;

type Body = dyn Fn(&mut Txn<'_>) -> Result<u64, Stop>;

struct Transaction(Box<Body>);

impl Job for Transaction {
    type Output = u64;

    fn run(&self, txn: &mut Txn<'_>, _: u64) -> Result<u64, Stop> {
        self.0(&mut txn.nested())
    }

    fn access(&self) -> Access {
        Permissions::Root.into()
    }

    fn likely_key(&self) -> Option<&[u8]> {
        None
    }

    fn memory(_: &u64) -> usize {
        0
    }
}

#[derive(Clone)]
struct SharedLog(Rc<RefCell<OpenedStorage>>);

impl SharedLog {
    fn propose(&self, mut record: Vec<u8>) -> Outcome {
        let mut storage = self.0.borrow_mut();
        void_if_stale(&mut record, &storage.applier);
        let applied = fixture::apply(&mut storage, &record);
        match applied.effect {
            Effect::Refused { operation, current } => Outcome::Refused { operation, current },
            _ => Outcome::Written { version: applied.id.index },
        }
    }

    fn write(&self, operation: Operation<'_>) {
        let mut record = Vec::new();
        record::encode_operation(&mut record, &operation);
        self.propose(record);
    }

    fn set(&self, key: &[u8]) {
        self.write(Operation::Set { key, value: b"" });
    }

    fn set_until(&self, key: &[u8], life: u64) {
        self.write(Operation::SetWithLife { key, value: b"", life });
    }

    /// Returns a function whose first call sets these keys.
    fn set_once(&self, keys: &'static [&'static str]) -> impl Fn() + use<> {
        let log = self.clone();
        let keys = Cell::new(keys);
        move || {
            for key in keys.take() {
                log.set(key.as_bytes());
            }
        }
    }
}

struct Leader {
    log: SharedLog,
    values: Values,
    level: u32,
    scheduler: Scheduler<Transaction>,
    clients: u64,
    has_long_runs: bool,
    /// For how long the current batch has run.
    batch_ms: Rc<Cell<u64>>,
    /// See [`StillHost::loads`].
    loads: Option<Rc<RefCell<Vec<Arc<Load>>>>>,
    /// The proposed records, and `None` for each group that waits for ReadIndex.
    in_flight: Vec<(Slot, Option<Vec<u8>>)>,
    finished: Finished<Transaction>,
}

impl Leader {
    fn new(level: u32) -> Leader {
        let storage = fixture::open_with(1 << 20);
        Leader {
            values: Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|error| panic!("{error}"))),
            log: SharedLog(Rc::new(storage.into())),
            level,
            scheduler: Scheduler::new(time(0)),
            clients: 0,
            has_long_runs: false,
            batch_ms: Rc::default(),
            loads: None,
            in_flight: Vec::new(),
            finished: Vec::new(),
        }
    }

    fn add(&mut self, body: impl Fn(&mut Txn<'_>) -> Result<u64, Stop> + 'static) {
        self.clients += 1;
        self.scheduler.add(self.clients, ScheduledJob::new(Transaction(Box::new(body)), deadline_at(u64::MAX)));
    }

    /// Runs batches until every transaction waits.
    fn run(&mut self) {
        let clock = &StillHost {
            is_batch_long: self.has_long_runs,
            now_ms: Rc::clone(&self.batch_ms),
            loads: self.loads.clone(),
            ..StillHost::default()
        };
        let mut source = StoreSource { values: &self.values, began: time(0), clock, cache: clock };
        let shared = SharedState::default();
        loop {
            self.batch_ms.set(0);
            let applied = self.values.store.applied();
            let start = BatchStart {
                term: 1,
                applied,
                level: self.level,
                expired_at: ExpiryTime::new(NOW, 0),
                ..BatchStart::default()
            };
            let Some(entries) = self.scheduler.run(&mut source, start, &shared, &mut self.finished) else { return };
            let records = record::split(&entries.records).map(|record| Some(record.to_vec()));
            self.in_flight.extend(entries.requests.iter().map(Request::slot).zip(records));
            self.in_flight.extend(entries.confirmations.iter().map(|slot| (*slot, None)));
        }
    }

    fn commit(&mut self) {
        for (slot, record) in self.in_flight.drain(..) {
            let outcome = record.map_or(Outcome::Proceed, |record| self.log.propose(record));
            self.scheduler.answered(slot, &outcome, &mut self.finished);
        }
    }

    /// Finishes all transactions, and returns their results in that order; `None` for an abort.
    fn results(&mut self) -> Vec<Option<u64>> {
        for _ in 0..20 {
            self.run();
            self.commit();
        }
        assert!(self.scheduler.is_idle() && self.scheduler.reservations.rows().is_empty());
        let result = |(_, outcome)| match outcome {
            JobOutcome::Done { output, .. } => Some(output),
            JobOutcome::Error(_) => None,
            JobOutcome::Failed(outcome) => panic!("a transaction ends with {outcome:?}"),
        };
        self.finished.drain(..).map(result).collect()
    }

    fn reserves_range_of(&self, key: &[u8]) -> bool {
        self.scheduler.reservations.rows().iter().flat_map(|row| &row.ranges).any(|ranges| ranges.contains(key))
    }
}

fn list(txn: &mut Txn<'_>) -> Result<u64, Stop> {
    Ok(txn.names(b"slot:", b"", 100)?.0.len() as u64)
}

fn count(txn: &mut Txn<'_>) -> Result<u64, Stop> {
    txn.count()
}

fn list_and_write(txn: &mut Txn<'_>) -> Result<u64, Stop> {
    txn.put(b"written", Vec::new(), 0)?;
    list(txn)
}

#[test]
fn listings_see_each_other_and_direct_writes_in_every_database_and_at_every_level() {
    for (level, database) in [(1, 0), (2, 0), (2, 15), (3, 7)] {
        for observe in [list, count] {
            let mut leader = Leader::new(level);
            for key in [b"slot:a", b"slot:b", b"slot:c"] {
                leader.add(move |txn| {
                    let txn = &mut txn.in_database(database);
                    let seen = observe(txn)?;
                    txn.put(key, Vec::new(), 0)?;
                    Ok(seen)
                });
            }
            leader.run();
            leader.log.set(&database_key(database, b"slot:direct"));
            assert_eq!(leader.results(), [1, 2, 3].map(Some), "level {level}, database {database}");
        }
    }
}

#[test]
fn a_listing_sees_the_keys_of_a_group_whose_value_it_reads_afterwards() {
    let mut leader = Leader::new(2);
    leader.add(|txn| {
        txn.put(b"slot:a", Vec::new(), 0)?;
        txn.put(b"flag", Vec::new(), 0)?;
        Ok(0)
    });
    leader.add(|txn| Ok(list(txn)? + u64::from(txn.get(b"flag")?.is_some())));
    assert_eq!(leader.results(), [Some(0), Some(2)]);
}

#[test]
fn a_listing_runs_again_if_a_key_appears_during_its_run() {
    for observe in [list, count, list_and_write] {
        let mut leader = Leader::new(2);
        let interfere = leader.log.set_once(&["slot:a"]);
        leader.add(move |txn| {
            let first = observe(txn)?;
            interfere();
            Ok(first + observe(txn)?)
        });
        assert_eq!(leader.results(), [Some(2)]);
    }
}

#[test]
fn changes_outside_a_listing_cause_no_conflict() {
    let mut leader = Leader::new(2);
    leader.add(list_and_write);
    leader.add(|txn| list_and_write(&mut txn.in_database(1)));
    leader.run();
    leader.log.set(b"slot");
    leader.log.set(&database_key(2, b"slot:a"));
    leader.commit();
    assert_eq!(leader.finished.len(), 2);
}

#[test]
fn any_number_of_listed_prefixes_fits_beside_the_largest_write() {
    let mut leader = Leader::new(1);
    leader.add(|txn| {
        for number in 0..200_u32 {
            txn.names(&number.to_le_bytes(), b"", 1)?;
        }
        for number in 0..OPERATIONS_MAX {
            txn.put(&number.to_le_bytes(), Vec::new(), 0)?;
        }
        list(txn)
    });
    leader.run();
    leader.log.set(b"slot:a");
    assert_eq!(leader.results(), [Some(1)]);
}

#[test]
fn a_listing_outlasts_steady_writes_and_a_short_history() {
    for (key, expected) in [(&b"slot:a"[..], 1), (b"elsewhere", 0)] {
        let mut leader = Leader::new(2);
        leader.add(list_and_write);
        for _ in 0..10 {
            leader.run();
            if !leader.reserves_range_of(key) {
                leader.log.set(key);
                leader.values.store.history().compact(leader.values.store.applied());
            }
            leader.commit();
        }
        assert!(leader.scheduler.is_idle());
        assert_eq!(leader.results(), [Some(expected)]);
    }
}

#[test]
fn no_write_waits_for_the_confirmation_of_a_listing() {
    let mut leader = Leader::new(2);
    let interfere = leader.log.set_once(&["slot:a"]);
    leader.add(move |txn| {
        interfere();
        list(txn)
    });
    leader.run();
    assert!(leader.finished.is_empty() && !leader.reserves_range_of(b"slot:a"));
    assert_eq!(leader.results(), [Some(1)]);
}

#[test]
fn a_reservation_ends_with_its_term() {
    let mut leader = Leader::new(2);
    leader.add(list_and_write);
    leader.run();
    leader.log.set(b"slot:a");
    leader.commit();
    assert!(leader.reserves_range_of(b"slot:a") && leader.scheduler.reservations.postponed_expiry().covers(b"slot:a"));
    leader.scheduler.note_serving(0, &mut leader.finished);
    assert!(!leader.reserves_range_of(b"slot:a") && leader.scheduler.reservations.rows().is_empty());
}

#[test]
fn a_listing_does_not_postpone_the_expiry_that_it_waits_for() {
    let mut leader = Leader::new(2);
    leader.add(|txn| {
        txn.put(b"slot:a", Vec::new(), LEASED + 7)?;
        list(txn)
    });
    leader.run();
    leader.commit();
    assert!(leader.finished.is_empty() && !leader.reserves_range_of(b"slot:a"));
}

#[test]
fn a_listing_removes_overdue_keys_instead_of_showing_them() {
    for observe in [list, count] {
        let mut leader = Leader::new(2);
        leader.log.set_until(b"slot:a", NOW);
        leader.log.set_until(b"slot:b", NOW + 1);
        leader.add(observe);
        assert_eq!(leader.results(), [Some(1)]);
        assert_eq!(leader.values.store.keys(), 1);
    }
}

#[test]
fn a_transaction_depends_on_the_lease_whose_ttl_it_reads() {
    let mut leader = Leader::new(2);
    leader.log.set_until(&lease_key(7), 2 * NOW);
    leader.log.set_until(b"leased", LEASED + 7);
    leader.add(|txn| {
        txn.put(b"written", Vec::new(), 0)?;
        let entry = txn.get(b"leased")?.expect("it was set");
        txn.deadline(&entry)
    });
    leader.run();
    leader.log.set_until(&lease_key(7), 3 * NOW);
    assert_eq!(leader.results(), [Some(3 * NOW)]);
}

#[test]
fn no_abort_comes_from_a_state_that_never_existed() {
    fn get(txn: &mut Txn<'_>) -> Result<u64, Stop> {
        Ok(txn.get(b"slot:a")?.is_some().into())
    }
    for observe in [get, list, count] {
        let mut leader = Leader::new(2);
        let interfere = leader.log.set_once(&["slot:a", "later"]);
        leader.add(move |txn| {
            let seen = observe(txn)?;
            interfere();
            if seen == 0 && txn.get(b"later")?.is_some() { Err(Stop::beyond_limit("too long")) } else { Ok(1) }
        });
        assert_eq!(leader.results(), [Some(1)]);
    }
}

#[test]
fn an_abort_falls_with_the_uncommitted_write_that_caused_it() {
    let mut leader = Leader::new(2);
    leader.add(|txn| {
        if txn.get(b"guard")?.is_none() {
            txn.put(b"cause", Vec::new(), 0)?;
        }
        Ok(0)
    });
    leader.add(|txn| if txn.get(b"cause")?.is_some() { Err(Stop::beyond_limit("too long")) } else { Ok(0) });
    leader.run();
    leader.log.set(b"guard");
    assert_eq!(leader.results(), [Some(0), Some(0)]);
}

#[test]
fn an_abort_with_more_reads_than_fit_into_an_entry_is_confirmed_and_writes_nothing() {
    let mut leader = Leader::new(1);
    leader.log.set_until(&0_usize.to_le_bytes(), NOW);
    leader.add(|txn| {
        txn.put(b"written", Vec::new(), 0)?;
        for number in 0..READ_KEYS_MAX {
            txn.get(&number.to_le_bytes())?;
        }
        Ok(0)
    });
    // The first run only removes the overdue key.
    leader.run();
    leader.commit();
    leader.run();
    assert_matches!(leader.in_flight[..], [(_, None)]);
    assert_eq!(leader.results(), [None]);
    assert_eq!(leader.values.store.keys(), 0);
}

#[test]
fn an_overtaken_run_is_undone_and_repeated_after_the_other_clients() {
    let mut leader = Leader::new(2);
    let runs = Cell::new(0);
    leader.add(move |txn| {
        runs.set(runs.get() + 1);
        if runs.get() == 3 {
            return Ok(3);
        }
        txn.put(b"undone", Vec::new(), 0)?;
        Err(Stop::Rerun(Reason::Overtaken))
    });
    leader.add(|_| Ok(0));
    assert_eq!(leader.results(), [Some(0), Some(3)]);
    assert!(leader.values.store.lookup(b"undone").is_none());
}

#[test]
fn without_free_memory_a_large_transaction_ends_without_effect_and_a_small_one_commits() {
    let holding = |key: &'static [u8], bytes| {
        move |txn: &mut Txn<'_>| {
            txn.put(key, Vec::new(), 0)?;
            txn.meter()?.hold(bytes).map(|()| 1)
        }
    };
    let mut leader = Leader::new(2);
    let shortage = FreeMemory::set(Claim::Command, 0);
    leader.add(holding(b"large", 2 * COMMAND_BYTES_MIN));
    for _ in 0..3 {
        assert!(leader.finished.is_empty(), "the transaction waits for memory");
        leader.scheduler.now += crate::executor::shortage::WAIT;
        leader.scheduler.unpark();
        leader.run();
    }
    leader.commit();
    let (_, outcome) = leader.finished.pop().expect("the transaction has ended");
    assert_matches!(outcome, JobOutcome::Error(fault) if fault.text.contains("than the node has free"));
    assert!(leader.values.store.lookup(b"large").is_none());
    leader.add(holding(b"small", COMMAND_BYTES_MIN / 2));
    assert_eq!(leader.results(), [Some(1)]);
    leader.add(holding(b"large", 2 * COMMAND_BYTES_MIN));
    leader.run();
    drop(shortage);
    leader.scheduler.unpark();
    assert_eq!(leader.results(), [Some(1)]);
}
