//! Collections on a real store, through the real scheduler and the view for reads, against a `BTreeMap`.

use crate::executor::fixture::{deadline_at, time};
use crate::executor::job::{Finished, Job, JobOutcome, ScheduledJob};
use crate::executor::scheduler::Scheduler;
use crate::executor::source::{BatchSource, BatchStart};
use crate::keyspace::collection::{Collection, Element, ListReply, Visit};
use crate::keyspace::database::stored_keys;
use crate::keyspace::overlay::KeySource;
use crate::keyspace::snapshot::{SnapshotView, load};
use crate::keyspace::txn::{KeyEntry, Stop, Txn};
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::replica::space::SpaceRules;
use crate::runtime::fixture::{rounds, seed};
use crate::service::limits::BULK_OPERATIONS_MAX;
use crate::service::replies::packed::ListShape;
use crate::service::replies::reply::StoredValue;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::record::{self, Op, Operation};
use crate::storage::files::space_use::SpaceUse;
use crate::storage::files::value_type::ValueType;
use crate::storage::fixture;
use crate::storage::index::applier::Effect;
use crate::storage::index::store::Store;
use crate::storage::recovery::OpenedStorage;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

const NAME: &[u8] = b"name";

type Model = BTreeMap<Vec<u8>, Vec<u8>>;
type Function = dyn Fn(&mut Txn<'_>) -> Result<(), Stop>;

struct TestJob(Box<Function>);

impl Job for TestJob {
    type Output = ();

    fn run(&self, txn: &mut Txn<'_>, _: u64) -> Result<(), Stop> {
        self.0(txn)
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
}

fn job(run: impl Fn(&mut Txn<'_>) -> Result<(), Stop> + 'static) -> TestJob {
    TestJob(Box::new(run))
}

struct Source {
    values: Values,
    /// The number of pages of names that were taken from the store.
    pages: Rc<Cell<usize>>,
}

impl KeySource for Source {
    fn lookup(&mut self, key: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(self.values.store.lookup(key).map(KeyEntry::from))
    }

    fn load(&self, stored: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        load(&self.values, stored)
    }

    fn names(&mut self, prefix: &[u8], after: &[u8], limit: usize) -> Vec<Box<[u8]>> {
        self.pages.set(self.pages.get() + 1);
        stored_keys(&self.values.store, prefix, after, limit, usize::MAX).0
    }

    fn store(&self) -> Option<&Store> {
        Some(&self.values.store)
    }

    fn count(&mut self) -> u64 {
        self.values.store.keys()
    }

    fn removed_after(&self, _: &[u8], _: u64) -> bool {
        unreachable!("no job watches a key")
    }
}

impl BatchSource for Source {
    fn is_late(&self) -> bool {
        false
    }

    fn validate(&self, versions: &[(&[u8], u64)], _: Option<u64>, _: bool) -> bool {
        self.values.store.is_unchanged(versions, None)
    }
}

/// A node that applies each entry immediately.
struct Node {
    storage: RefCell<OpenedStorage>,
    values: Values,
    shared: SharedState,
    level: u32,
    /// The last record that it has applied.
    last: RefCell<Vec<u8>>,
    pages: Rc<Cell<usize>>,
}

impl Node {
    fn new() -> Rc<Node> {
        Node::at_level(2)
    }

    fn at_level(level: u32) -> Rc<Node> {
        let storage = fixture::open();
        let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|error| panic!("{error}")));
        Rc::new(Node {
            storage: RefCell::new(storage),
            values,
            shared: SharedState::default(),
            level,
            last: RefCell::default(),
            pages: Rc::default(),
        })
    }

    fn apply(&self, record: &[u8]) -> Outcome {
        self.last.replace(record.to_vec());
        let applied = fixture::apply(&mut self.storage.borrow_mut(), record);
        match applied.effect {
            Effect::Refused { operation, current } => Outcome::Refused { operation, current },
            _ => Outcome::Written { version: applied.id.index },
        }
    }

    /// Runs the jobs of one client to their end, and returns the texts of their errors.
    fn run(&self, jobs: impl IntoIterator<Item = TestJob>) -> Vec<String> {
        let mut scheduler = Scheduler::new(time(0));
        let mut finished = Finished::new();
        let mut source = Source { values: self.values.clone(), pages: Rc::clone(&self.pages) };
        for job in jobs {
            scheduler.add(1, ScheduledJob::new(job, deadline_at(u64::MAX)));
        }
        let start = BatchStart { term: 1, level: self.level, ..BatchStart::default() };
        while let Some(entries) = scheduler.run(&mut source, start, &self.shared, &mut finished) {
            for (request, record) in entries.requests.iter().zip(record::split(&entries.records)) {
                scheduler.answered(request.slot(), &self.apply(record), &mut finished);
            }
            for slot in entries.confirmations {
                scheduler.answered(slot, &Outcome::Proceed, &mut finished);
            }
        }
        assert!(scheduler.is_idle());
        let error = |(_, outcome)| match outcome {
            JobOutcome::Done { .. } => None,
            JobOutcome::Error(fault) => Some(fault.text.into_owned()),
            JobOutcome::Failed(outcome) => panic!("a job ends with {outcome:?}"),
        };
        finished.into_iter().filter_map(error).collect()
    }

    /// Runs a read on a client's thread. Also returns whether it has seen one state.
    fn read<T>(&self, read: impl FnOnce(&mut Txn<'_>) -> Result<T, Stop>) -> (Result<T, Stop>, bool) {
        let mut view = SnapshotView::new(&self.values, 1, 2, None);
        let result = read(&mut Txn::new(&mut view, &Permissions::Root, &self.shared));
        (result, view.is_consistent())
    }

    /// Adds the elements with these numbers as keys.
    fn fill(&self, name: &'static [u8], numbers: std::ops::Range<usize>) {
        assert_eq!(self.run([job(move |txn| put_numbers(txn, name, numbers.clone()))]), [""; 0]);
    }

    fn len(&self, name: &[u8]) -> u64 {
        self.read(|txn| open(txn, name)?.len(txn)).0.expect("nothing changes meanwhile")
    }

    fn last_ops(&self) -> usize {
        record::ops(record::view(&self.last.borrow()).0.payload).count()
    }
}

fn open<'a>(txn: &mut Txn<'_>, name: &'a [u8]) -> Result<Collection<'a>, Stop> {
    txn.open(name, ValueType::Hash)
}

fn key(number: usize) -> Vec<u8> {
    format!("{number:05}").into_bytes()
}

fn put_numbers(txn: &mut Txn<'_>, name: &[u8], numbers: std::ops::Range<usize>) -> Result<(), Stop> {
    let collection = open(txn, name)?;
    for number in numbers {
        collection.put(txn, &key(number), b"value".to_vec())?;
    }
    Ok(())
}

/// Compares every way to read the collection with the model.
fn compare(txn: &mut Txn<'_>, model: &Model, random: &mut ChaCha8Rng) -> Result<(), Stop> {
    let collection = open(txn, NAME)?;
    let len = model.len() as u64;
    let pair = |txn: &mut Txn<'_>, element: Element| Ok::<_, Stop>((element.key().to_vec(), element.value(txn)?));
    assert_eq!((collection.len(txn)?, collection.exists(txn)?), (len, len > 0));
    let probe = key(random.random_range(0..70));
    assert_eq!(collection.rank(txn, &probe)?, model.range(..probe.clone()).count() as u64);
    assert_eq!(collection.get(txn, &probe)?.map(|element| element.value(txn)).transpose()?.as_ref(), model.get(&probe));
    let start = random.random_range(0..=len + 1);
    let end = random.random_range(0..=len + 1);
    let expected: Vec<_> = model.clone().into_iter().take(end as usize).skip(start as usize).collect();
    let found: Result<Vec<_>, _> =
        collection.range(txn, start..end)?.into_iter().map(|element| pair(txn, element)).collect();
    assert_eq!(found?, expected);
    assert_eq!(collection.contains(txn, &probe)?, model.contains_key(&probe));
    // Single elements, in either direction, come from the cache.
    for rank in (start..end.min(len)).chain((end..start.min(len)).rev()) {
        assert_eq!(
            collection.select(txn, rank)?.as_ref().map(Element::key),
            model.keys().nth(rank as usize).map(Vec::as_slice)
        );
    }
    for is_reversed in [false, true] {
        let mut visited = Vec::new();
        collection.visit(txn, Visit::search(start..end).reversed_if(is_reversed), |txn, mut element| {
            let lent = (element.key.to_vec(), element.value(txn)?.into_owned());
            assert_eq!(lent, pair(txn, element.to_element())?);
            visited.insert(if is_reversed { 0 } else { visited.len() }, lent);
            Ok(true)
        })?;
        assert_eq!(visited, expected);
    }
    Ok(())
}

/// Makes a random change to the collection and to the model.
fn change(txn: &mut Txn<'_>, model: &mut Model, random: &mut ChaCha8Rng) -> Result<(), Stop> {
    let collection = open(txn, NAME)?;
    let key = key(random.random_range(0..64));
    match random.random_range(0..100) {
        0 => {
            collection.clear(txn)?;
            model.clear();
        }
        1..4 if !model.is_empty() => {
            let from = random.random_range(0..model.len());
            let to = random.random_range(0..model.len());
            collection.remove_ranges(txn, &[0..from.min(to) as u64 / 4, from.max(to) as u64..u64::MAX])?;
            *model = std::mem::take(model).into_iter().take(from.max(to)).skip(from.min(to) / 4).collect();
        }
        4..8 if let Some(entry) = txn.get_any(NAME)? => {
            let other = &mut txn.in_database(1);
            if random.random() {
                other.move_value(NAME, &entry, NAME, 0)?;
            } else {
                other.copy_value(NAME, &entry, NAME)?;
            }
            let entry = other.get_any(NAME)?.expect("it was just written");
            txn.move_value(NAME, &entry, NAME, 0)?;
        }
        8..40 => assert_eq!(collection.remove(txn, &key)?, model.remove(&key).is_some()),
        _ => {
            let value =
                vec![random.random::<u8>(); if random.random_ratio(1, 30) { 1_500 } else { random.random_range(0..9) }];
            assert_eq!(collection.put(txn, &key, value.clone())?, model.insert(key, value).is_none());
        }
    }
    Ok(())
}

#[test]
fn a_collection_is_an_ordered_map_in_every_batch_and_after_it() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let node = Node::new();
    let model = Rc::new(RefCell::new(Model::new()));
    for _ in 0..rounds(150, 600) {
        let jobs = (0..random.random_range(1..6)).map(|_| {
            let model = Rc::clone(&model);
            let seed = random.random();
            let aborts = random.random_ratio(1, 5);
            job(move |txn| {
                let mut changed = model.borrow().clone();
                let mut random = ChaCha8Rng::seed_from_u64(seed);
                for _ in 0..random.random_range(0..16) {
                    change(txn, &mut changed, &mut random)?;
                    // A comparison ranks the changes, and others must stay without a rank.
                    if random.random() {
                        compare(txn, &changed, &mut random)?;
                    }
                }
                if aborts {
                    return Err(Stop::beyond_limit("aborted"));
                }
                model.replace(changed);
                Ok(())
            })
        });
        assert!(node.run(jobs).iter().all(|error| error.starts_with("aborted")));
        assert_eq!(node.read(|txn| compare(txn, &model.borrow(), &mut random)), (Ok(()), true));
    }
}

#[test]
fn a_read_notices_a_change_between_its_lookups() {
    let node = Node::new();
    node.fill(NAME, 0..1_000);
    let (found, _) = node.read(|txn| {
        let collection = open(txn, NAME)?;
        node.fill(NAME, 1_000..1_001);
        collection.select(txn, 0)?;
        Ok(())
    });
    assert_eq!(found, Err(Stop::KeyBusy(NAME.into())));
    let (_, is_consistent) = node.read(|txn| {
        open(txn, b"first")?;
        node.fill(b"first", 0..1);
        open(txn, b"second")?;
        Ok(())
    });
    assert!(!is_consistent);
}

#[test]
fn a_command_runs_again_if_a_direct_write_removes_its_collection() {
    let node = Node::new();
    node.fill(NAME, 0..1_000);
    let other = Rc::clone(&node);
    let runs = Rc::new(Cell::new(0));
    let counter = Rc::clone(&runs);
    let errors = node.run([job(move |txn| {
        let collection = open(txn, NAME)?;
        collection.put(txn, b"early", Vec::new())?;
        counter.set(counter.get() + 1);
        if counter.get() == 1 {
            let mut record = Vec::new();
            record::encode_operation(&mut record, &Operation::Delete { key: NAME });
            other.apply(&record);
        }
        collection.put(txn, b"late", Vec::new())?;
        Ok(())
    })]);
    assert_eq!((errors.len(), runs.get(), node.len(NAME)), (0, 2, 2));
}

#[test]
fn a_change_writes_only_the_head_and_its_elements() {
    let node = Node::new();
    node.fill(NAME, 0..1_000);
    node.fill(NAME, 1_000..1_001);
    assert_eq!(node.last_ops(), 3, "the condition, the head and the element");
    let before = node.values.store.applied();
    node.run([job(|txn| {
        open(txn, NAME)?.remove(txn, b"absent")?;
        Ok(())
    })]);
    assert_eq!(node.values.store.applied(), before);
}

#[test]
fn a_full_disk_would_accept_only_entries_that_add_nothing() {
    let node = Node::new();
    for (name, len) in [(&b"inline"[..], 10), (b"large", 1_000)] {
        node.fill(name, 0..len);
        let may_add = |removed: Option<usize>, put: Option<(usize, &'static [u8])>| {
            node.run([job(move |txn| {
                let collection = open(txn, name)?;
                if let Some(number) = removed {
                    collection.remove(txn, &key(number))?;
                }
                if let Some((number, value)) = put {
                    collection.put(txn, &key(number), value.to_vec())?;
                }
                Ok(())
            })]);
            record::may_add_values(&node.last.borrow())
        };
        assert!(!may_add(Some(0), None));
        assert!(!may_add(Some(1), Some((9, b"other"))));
        assert!(may_add(None, Some((9, b"value"))));
        assert!(may_add(Some(2), Some((9, b"a longer value"))));
        assert!(may_add(Some(3), Some((0, b""))));
    }
}

#[test]
fn a_command_beyond_the_limit_has_no_effect_and_a_large_trim_copies_the_rest() {
    let node = Node::new();
    let errors = node.run([job(|txn| put_numbers(txn, NAME, 0..BULK_OPERATIONS_MAX))]);
    assert!(
        errors[0].starts_with("too many keys for one transaction") && node.values.store.applied() == 0,
        "{errors:?}"
    );
    node.fill(NAME, 0..10_000);
    let (elements, _) = node.read(|txn| open(txn, NAME)?.range(txn, 0..10_000));
    assert_eq!(elements.err(), Some(Stop::NeedsExecutor));
    node.run([job(|txn| open(txn, NAME)?.remove_ranges(txn, &[0..5_000, 5_010..10_000]))]);
    assert_eq!((node.len(NAME), node.last_ops()), (10, 2));
}

#[test]
fn strings_in_a_long_record_get_their_own_crc() {
    let node = Node::new();
    for (bytes, is_typed) in [(10, false), (3_000, true)] {
        node.run([job(move |txn| {
            txn.put(b"a", vec![0; bytes], 0)?;
            txn.put(b"b", vec![0; bytes], 0)
        })]);
        let last = node.last.borrow();
        assert!(record::ops(record::view(&last).0.payload).all(|op| matches!(op, Some(Op::Typed(_))) == is_typed));
    }
}

#[test]
fn a_short_page_of_names_skips_the_removed_ones_in_few_steps() {
    let node = Node::new();
    node.run([job(|txn| {
        for number in 0..3_002 {
            txn.put(&key(number), Vec::new(), 0)?;
        }
        Ok(())
    })]);
    let errors = node.run([job(|txn| {
        for number in 0..3_000 {
            txn.remove(&key(number))?;
        }
        for _ in 0..10 {
            assert_eq!(txn.names(b"", b"", 1)?, (vec![key(3_000).into()], true));
        }
        Ok(())
    })]);
    assert_eq!((errors.len(), node.pages.get()), (0, 11 + 9), "only the first call passes the removed names");
}

#[test]
fn emptying_a_large_collection_element_by_element_removes_only_its_head() {
    let node = Node::new();
    node.fill(NAME, 0..2_000);
    node.run([job(|txn| {
        let collection = open(txn, NAME)?;
        for number in 0..2_000 {
            collection.remove(txn, &key(number))?;
        }
        Ok(())
    })]);
    assert_eq!((node.len(NAME), node.last_ops()), (0, 1));
}

#[test]
fn a_trim_takes_the_side_with_fewer_bytes() {
    for (kept_bytes, operations) in [(1_000, 10), (100_000, 5_000)] {
        let node = Node::at_level(3);
        node.fill(NAME, 0..5_000);
        node.run([job(move |txn| {
            for number in 5_000..5_010 {
                open(txn, NAME)?.put(txn, &key(number), vec![0; kept_bytes])?;
            }
            Ok(())
        })]);
        node.run([job(|txn| open(txn, NAME)?.remove_ranges(txn, &[0..2_000, 2_000..5_000]))]);
        assert_eq!((node.len(NAME), node.last_ops()), (10, operations + 2));
    }
}

#[test]
fn names_and_counts_follow_the_changes_of_a_run() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let node = Node::new();
    let model = Rc::new(RefCell::new([BTreeSet::new(), BTreeSet::new()]));
    for _ in 0..rounds(40, 400) {
        let model = Rc::clone(&model);
        let seed = random.random();
        let errors = node.run([job(move |txn| {
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            for _ in 0..60 {
                let database = random.random_range(0..2);
                let txn = &mut txn.in_database(database);
                let model = &mut model.borrow_mut()[usize::from(database)];
                let name = key(random.random_range(0..20));
                if random.random() {
                    txn.put(&name, Vec::new(), 0)?;
                    model.insert(name);
                } else {
                    txn.remove(&name)?;
                    model.remove(&name);
                }
                let prefix: &[u8] = if random.random() { b"" } else { b"0001" };
                let after = if random.random() { Vec::new() } else { key(random.random_range(0..20)) };
                let limit = random.random_range(1..5);
                let mut rest = model.iter().filter(|name| name.starts_with(prefix) && **name > after);
                let page: Vec<Box<[u8]>> = rest.by_ref().take(limit).map(|name| name[..].into()).collect();
                assert_eq!(txn.names(prefix, &after, limit)?, (page, rest.next().is_some()));
                assert_eq!(txn.count()?, model.len() as u64);
            }
            Ok(())
        })]);
        assert_eq!(errors, [""; 0]);
    }
}

#[test]
fn a_string_that_shares_a_long_record_only_with_elements_gets_its_own_crc() {
    let node = Node::new();
    node.fill(NAME, 0..2_000);
    node.run([job(|txn| {
        open(txn, NAME)?.remove_ranges(txn, &[0..200, 1_000..1_200])?;
        txn.put(NAME, vec![0; 8_000], 0)
    })]);
    assert!(
        record::ops(record::view(&node.last.borrow()).0.payload)
            .any(|op| matches!(op, Some(Op::Typed(put)) if put.key == NAME))
    );
}

type CommandStep = fn(&mut Txn<'_>) -> Result<(), Stop>;

/// Runs the steps as one command while space is short, on a long list and a large hash. Returns `None` if a full disk
/// would accept its entry.
fn space_use_of(steps: &[CommandStep]) -> Option<SpaceUse> {
    let node = Node::new();
    node.fill(NAME, 0..600);
    node.run((0..50).map(|number| job(move |txn| push(txn, b"queue", number))));
    node.shared.space.set_rules(SpaceRules { needs_accounting: true, ..SpaceRules::default() });
    let steps = steps.to_vec();
    assert_eq!(node.run([job(move |txn| steps.iter().try_for_each(|step| step(txn)))]), [""; 0]);
    let record = node.last.borrow();
    record::may_add_values(&record).then(|| SpaceUse::of(&record))
}

fn push(txn: &mut Txn<'_>, name: &[u8], number: usize) -> Result<(), Stop> {
    txn.open(name, ValueType::List)?.put(txn, &key(number), vec![7; 5_000])?;
    Ok(())
}

#[test]
fn while_space_is_short_an_entry_tells_consumers_from_producers() {
    let enqueue = |txn: &mut Txn<'_>| push(txn, b"queue", 50);
    let pop = |txn: &mut Txn<'_>| txn.open(b"queue", ValueType::List)?.remove(txn, &key(0)).map(drop);
    let store = |txn: &mut Txn<'_>| txn.put(b"job", vec![7; 20_000], 0);
    let lock = |txn: &mut Txn<'_>| txn.put(b"lock", Vec::new(), 0);
    let deliver = |txn: &mut Txn<'_>| {
        txn.note_delivery();
        Ok(())
    };
    let rename = |txn: &mut Txn<'_>| {
        let entry = txn.get_any(NAME)?.expect("it was filled");
        txn.move_value(NAME, &entry, b"new", 0)
    };
    assert_eq!(space_use_of(&[store, enqueue]), Some(SpaceUse::Producing));
    assert_eq!(space_use_of(&[store]), Some(SpaceUse::Bookkeeping));
    assert_eq!(space_use_of(&[|txn| push(txn, b"replies", 0)]), Some(SpaceUse::Bookkeeping));
    assert_eq!(space_use_of(&[|txn| push(txn, b"queue", 0)]), Some(SpaceUse::Consuming), "it adds nothing");
    assert_eq!(space_use_of(&[pop, store]), Some(SpaceUse::Consuming));
    assert_eq!(space_use_of(&[deliver, lock]), Some(SpaceUse::Consuming));
    assert_eq!(space_use_of(&[pop, lock]), None);
    assert_eq!(space_use_of(&[|txn| txn.remove(NAME), store]), None);
    assert!(space_use_of(&[rename, store]).is_some(), "the elements stay");
}

#[test]
fn a_visit_follows_its_collection_while_other_keys_shift_the_ranks() {
    let mut random = ChaCha8Rng::seed_from_u64(seed());
    let node = Node::new();
    node.fill(NAME, 0..2_000);
    let mut visited = 0;
    let (result, _) = node.read(|txn| {
        open(txn, NAME)?.visit(txn, Visit::search(0..2_000), |_, element| {
            assert_eq!(element.key, key(visited));
            visited += 1;
            if random.random_ratio(1, 50) {
                node.run([job(move |txn| txn.put(&key(visited), Vec::new(), 0))]);
            }
            Ok(true)
        })
    });
    assert_eq!((result, visited), (Ok(()), 2_000));
}

#[test]
fn the_lists_of_one_run_copy_only_their_first_long_values() {
    let node = Node::new();
    node.run((0..10).map(|number| job(move |txn| push(txn, NAME, number))));
    let list_often = |txn: &mut Txn<'_>| {
        let list = txn.open(NAME, ValueType::List)?;
        let mut bytes = 0;
        for _ in 0..20 {
            bytes += list.list(txn, Visit::all(0..10), ListShape::Array, ListReply::push_value)?.bytes();
        }
        assert!(bytes < 80_000, "{bytes}");
        Ok(())
    };
    assert_eq!(node.read(list_often).0, Ok(()));
    assert_eq!(node.run([job(list_often)]), [""; 0]);
}
