//! Messages of commands that commit after their timeout, and watched keys that change while a group is in flight.

mod killed;

use crate::executor::entries::BatchEntries;
use crate::executor::fixture::{deadline_at, time};
use crate::executor::job::{Finished, Job, JobOutcome, ScheduledJob};
use crate::executor::numbered::{NumberedBatch, NumberedRequest};
use crate::executor::scheduler::{LateMessages, Scheduler};
use crate::executor::source::{BatchSource, BatchStart};
use crate::keyspace::overlay::KeySource;
use crate::keyspace::txn::{KeyEntry, Stop, Txn};
use crate::replica::outcome::Outcome;
use crate::replica::permissions::Permissions;
use crate::service::fault::Fault;
use crate::service::replies::reply::StoredValue;
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::origin::RequestId;
use crate::storage::files::record::bound_index;

const TERM: u64 = 3;
const APPLIED: u64 = 10;
const DEADLINE: u64 = 500;

struct TestJob(fn(&mut Txn<'_>) -> Result<(), Stop>);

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

/// A forwarded transaction that only publishes.
struct NumberedPublish(NumberedRequest);

impl Job for NumberedPublish {
    type Output = ();

    fn run(&self, txn: &mut Txn<'_>, _: u64) -> Result<(), Stop> {
        publish(txn)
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

    fn numbered(&self) -> Option<&NumberedRequest> {
        Some(&self.0)
    }

    fn record(&self, _: Result<&(), &Fault>, _: &mut Vec<u8>) -> u8 {
        0
    }
}

/// A store without keys.
#[derive(Default)]
struct Empty {
    /// After the commands have run, an entry with this index removes all keys.
    late_removal: u64,
}

impl KeySource for Empty {
    fn lookup(&mut self, _: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(None)
    }

    fn load(&self, _: &StoredValue<'_>) -> Result<Vec<u8>, Stop> {
        unreachable!("no key has a value")
    }

    fn names(&mut self, _: &[u8], _: &[u8], _: usize) -> Vec<Box<[u8]>> {
        Vec::new()
    }

    fn count(&mut self) -> u64 {
        0
    }

    fn removed_after(&self, _: &[u8], _: u64) -> bool {
        false
    }
}

impl BatchSource for Empty {
    fn is_late(&self) -> bool {
        false
    }

    fn validate(&self, _: &[(&[u8], u64)], absent_since: Option<u64>, _: bool) -> bool {
        absent_since.is_none_or(|since| since >= self.late_removal)
    }
}

/// Runs one command, which then waits for its entry or its confirmation.
fn start<J: Job>(job: J, mut node: Empty) -> (Scheduler<J>, BatchEntries) {
    let mut scheduler = Scheduler::new(time(0));
    let mut finished = Vec::new();
    scheduler.add(1, ScheduledJob::new(job, deadline_at(DEADLINE)));
    let start = BatchStart { term: TERM, applied: APPLIED, ..BatchStart::default() };
    let entries = scheduler.run(&mut node, start, &SharedState::default(), &mut finished).expect("the command runs");
    assert!(finished.is_empty());
    (scheduler, entries)
}

fn set(txn: &mut Txn<'_>) -> Result<(), Stop> {
    txn.put(b"key", Vec::new(), 0)
}

fn publish(txn: &mut Txn<'_>) -> Result<(), Stop> {
    txn.publish(b"channel", false, b"payload")?;
    Ok(())
}

fn set_and_publish(txn: &mut Txn<'_>) -> Result<(), Stop> {
    set(txn)?;
    publish(txn)
}

fn watch(txn: &mut Txn<'_>) -> Result<(), Stop> {
    assert!(txn.is_unchanged(b"watched", APPLIED)?);
    Ok(())
}

fn watch_and_set(txn: &mut Txn<'_>) -> Result<(), Stop> {
    watch(txn)?;
    set(txn)
}

fn time_out<J: Job>(scheduler: &mut Scheduler<J>) -> Finished<J> {
    let mut finished = Vec::new();
    scheduler.now = time(DEADLINE);
    scheduler.expire(&mut finished);
    finished
}

#[test]
fn a_change_that_commits_after_its_timeout_still_has_its_messages_published() {
    let late =
        vec![LateMessages { position: 0, term: TERM, messages: vec![(b"channel".to_vec(), b"payload".to_vec())] }];
    let ends = [
        (Outcome::Written { version: APPLIED + 1 }, late),
        (Outcome::Refused { operation: 0, current: 1 }, Vec::new()),
        (Outcome::Unknown("another node leads"), Vec::new()),
    ];
    for (outcome, expected) in ends {
        let (mut scheduler, entries) = start(TestJob(set_and_publish), Empty::default());
        assert_eq!(entries.timeout_ms, u32::MAX, "the entry has no timeout");
        assert!(matches!(time_out(&mut scheduler)[..], [(_, JobOutcome::Failed(Outcome::Unknown(_)))]));
        assert!(scheduler.owes_messages() && scheduler.take_late_messages().is_empty());

        let mut finished = Vec::new();
        scheduler.answered(entries.requests[0].slot(), &outcome, &mut finished);
        assert_eq!(scheduler.take_late_messages(), expected, "{outcome:?}");
        assert!(finished.is_empty(), "the client is answered once");
        assert!(!scheduler.owes_messages() && scheduler.take_late_messages().is_empty() && scheduler.is_idle());
    }
}

#[test]
fn a_message_whose_reply_is_in_the_log_is_published_after_its_timeout() {
    let batch = NumberedBatch::new(RequestId { source: 1, number: 1 }, [true]);
    let (mut scheduler, entries) = start(NumberedPublish(batch.request(1)), Empty::default());
    assert_eq!(entries.timeout_ms, u32::MAX, "the entry has no timeout");
    assert!(matches!(time_out(&mut scheduler)[..], [(_, JobOutcome::Failed(Outcome::Unknown(_)))]));
    scheduler.answered(entries.requests[0].slot(), &Outcome::Written { version: APPLIED + 1 }, &mut Vec::new());
    assert_eq!(scheduler.take_late_messages().len(), 1);
}

#[test]
fn late_messages_keep_their_order_within_their_group() {
    let mut scheduler = Scheduler::new(time(0));
    let mut finished = Vec::new();
    for (client, deadline) in [(1, 2 * DEADLINE), (2, DEADLINE), (3, 2 * DEADLINE)] {
        scheduler.add(client, ScheduledJob::new(TestJob(set_and_publish), deadline_at(deadline)));
    }
    let start = BatchStart { term: TERM, applied: APPLIED, ..BatchStart::default() };
    let entries =
        scheduler.run(&mut Empty::default(), start, &SharedState::default(), &mut finished).expect("the commands run");
    assert_eq!((entries.requests.len(), time_out(&mut scheduler).len()), (1, 1));
    scheduler.answered(entries.requests[0].slot(), &Outcome::Written { version: APPLIED + 1 }, &mut finished);
    assert_eq!(finished.len(), 2);
    assert!(matches!(scheduler.take_late_messages()[..], [LateMessages { position: 1, term: TERM, .. }]));
}

#[test]
fn a_change_or_a_message_alone_ends_with_its_timeout() {
    for job in [TestJob(set), TestJob(publish)] {
        let (mut scheduler, entries) = start(job, Empty::default());
        assert_eq!(u64::from(entries.timeout_ms), DEADLINE);
        assert_eq!(time_out(&mut scheduler).len(), 1);
        assert!(!scheduler.owes_messages());
    }
}

#[test]
fn an_entry_that_relies_on_a_watched_absent_key_is_bound_to_the_index_of_its_run() {
    let bound = |job| bound_index(&start(job, Empty::default()).1.records);
    assert_eq!(bound(TestJob(watch_and_set)), Some(APPLIED));
    assert_eq!(bound(TestJob(set)), None);
}

#[test]
fn a_group_without_an_entry_runs_again_if_a_watched_absent_key_was_removed_meanwhile() {
    for (late_removal, confirmations) in [(0, 1), (APPLIED + 1, 0)] {
        let (scheduler, entries) = start(TestJob(watch), Empty { late_removal });
        assert_eq!(
            (entries.confirmations.len(), entries.requests.len(), scheduler.is_idle()),
            (confirmations, 0, false)
        );
    }
}
