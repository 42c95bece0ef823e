//! SCRIPT KILL succeeds only if the script can never run again.

use super::*;
use crate::executor::fixture::StillHost;
use crate::executor::source::StoreSource;
use crate::service::replies::values::Values;
use crate::service::scripts::long_work::LONG_WORK;
use crate::service::scripts::running_script::PendingKill;
use crate::service::users::access::Access;
use crate::storage::fixture;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A script that writes, and is then killed.
struct KilledScript {
    numbered: Option<NumberedRequest>,
    kills: Rc<RefCell<Vec<PendingKill>>>,
}

impl Job for KilledScript {
    type Output = ();

    fn run(&self, txn: &mut Txn<'_>, _: u64) -> Result<(), Stop> {
        let script = &txn.shared.running_script;
        let began = Instant::now();
        script.begin(None, Permissions::Root.into(), began);
        set(txn)?;
        self.kills.borrow_mut().push(script.kill(&Permissions::Root, began + LONG_WORK)?);
        script.end().map_err(Stop::Abort)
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

    fn may_be_killed(&self) -> bool {
        true
    }

    fn numbered(&self) -> Option<&NumberedRequest> {
        self.numbered.as_ref()
    }

    fn record(&self, _: Result<&(), &Fault>, out: &mut Vec<u8>) -> u8 {
        out.extend_from_slice(b"killed");
        0
    }
}

/// Kills a script, and gives its group these outcomes in turn. Returns whether the killer is told OK by then.
fn is_confirmed(numbered: Option<NumberedRequest>, outcomes: &[Outcome]) -> bool {
    let storage = fixture::open_with(1 << 20);
    let values = Values::new(Arc::clone(&storage.store), Arc::default(), Arc::new(|error| panic!("{error}")));
    let mut node =
        StoreSource { values: &values, began: time(0), clock: &StillHost::default(), cache: &StillHost::default() };
    let shared = SharedState::default();
    let start = BatchStart { term: TERM, level: 3, ..BatchStart::default() };
    let is_numbered = numbered.is_some();
    let kills = Rc::default();
    let mut scheduler = Scheduler::new(time(0));
    let mut finished = Vec::new();
    scheduler.add(1, ScheduledJob::new(KilledScript { numbered, kills: Rc::clone(&kills) }, deadline_at(DEADLINE)));
    for outcome in outcomes {
        let entries = scheduler.run(&mut node, start, &shared, &mut finished).expect("the job waits for its turn");
        let holds = |text: &[u8]| entries.records.windows(text.len()).any(|bytes| bytes == text);
        assert!(finished.is_empty() && !holds(b"key"));
        assert_eq!(holds(b"killed"), is_numbered, "another node would resend the script unless the log has its reply");
        let (slot, _) = scheduler.progress();
        scheduler.answered(slot, outcome, &mut finished);
    }
    let mut kills = kills.take();
    assert_eq!(kills.len(), 1, "the script runs once");
    kills.remove(0).wait(Duration::ZERO).is_ok()
}

#[test]
fn a_kill_succeeds_only_if_the_error_of_the_script_is_confirmed() {
    assert!(is_confirmed(None, &[Outcome::Proceed]));
    assert!(!is_confirmed(None, &[Outcome::NotLeader { leader: None }]));
}

#[test]
fn a_kill_of_a_numbered_script_succeeds_only_once_the_log_has_its_error() {
    let written = Outcome::Written { version: 1 };
    let refused = Outcome::Refused { operation: 0, current: 0 };
    for follows_unrecorded in [false, true] {
        let request = || {
            let batch = NumberedBatch::new(RequestId { source: 1, number: 1 }, [false, true]);
            if follows_unrecorded {
                batch.request(1).note_unrecorded();
            }
            Some(batch.request(2))
        };
        assert!(is_confirmed(request(), &[refused.clone(), written.clone()]));
        assert!(!is_confirmed(request(), std::slice::from_ref(&refused)));
        assert!(!is_confirmed(request(), &[Outcome::Unknown("another node leads")]));
    }
}
