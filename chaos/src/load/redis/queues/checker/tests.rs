use super::*;
use crate::load::redis::queues::losses::PopFailure;

const BOTH: [Pop; 2] = [Pop::Blmove, Pop::Brpop];

fn job(number: usize) -> String {
    JobId { producer: 0, number }.payload()
}

/// Returns a checker whose only producer has pushed one job for each outcome, at time 1.
fn pushed(pop: Pop, outcomes: &[Pushed]) -> JobChecker {
    let mut checker = JobChecker::new(pop, 1);
    for outcome in outcomes {
        let ids = checker.create(0, 1, 1);
        checker.pushed(&ids, *outcome);
    }
    checker
}

/// Pops and acknowledges a job.
fn consume(checker: &mut JobChecker, number: usize, time: Range<u64>) {
    assert_eq!(checker.popped(0, &job(number), time), Ok(()));
    if checker.pop == Pop::Blmove {
        assert_eq!(checker.removed(&job(number), Some(1)), Ok(()));
    }
}

#[track_caller]
fn assert_fails(checked: Result<(), String>, expected: &str) {
    assert!(checked.as_ref().is_err_and(|text| text.contains(expected)), "{expected:?} is not in {checked:?}");
}

#[test]
fn a_job_with_an_unknown_push_may_be_missing_or_late_and_concurrent_pops_have_no_order() {
    for pop in BOTH {
        let mut checker = pushed(
            pop,
            &[Pushed::Unknown, Pushed::Unknown, Pushed::Refused, Pushed::Acknowledged, Pushed::Acknowledged],
        );
        consume(&mut checker, 4, 10..20);
        assert!(!checker.is_complete());
        consume(&mut checker, 3, 15..25);
        consume(&mut checker, 0, 30..40);
        assert!(checker.is_complete());
        let (counts, violations, anomalies) = checker.finish(true);
        assert_eq!(counts, JobCounts { acknowledged: 2, unknown: 2, delivered: 3, ..JobCounts::default() });
        assert!(violations.is_empty() && anomalies.is_empty(), "{violations:?} {anomalies:?}");
    }
}

#[test]
fn an_acknowledged_job_is_lost_once_the_queue_is_drained() {
    for pop in BOTH {
        let (counts, violations, _) = pushed(pop, &[Pushed::Acknowledged; 2]).finish(true);
        assert_eq!(counts.lost, 2);
        assert_eq!(violations.len(), 2);
        assert!(violations.concat().contains("job 0 of producer 1 was never delivered"), "{violations:?}");
        assert_eq!(pushed(pop, &[Pushed::Acknowledged]).finish(false).1, [""; 0]);
    }
}

/// Returns a checker with one lost job for each pair of seconds: when the job was pushed, and when it was overtaken.
fn with_losses(losses: &[(u64, u64)], pops: &[(u64, u64)], failure: &PopFailure) -> JobChecker {
    const SECOND: u64 = 1_000_000;
    let mut checker = JobChecker::new(Pop::Brpop, losses.len());
    for (producer, (pushed, overtaken)) in losses.iter().enumerate() {
        let ids = checker.create(producer, 2, pushed * SECOND);
        checker.pushed(&ids, Pushed::Acknowledged);
        assert_eq!(checker.popped(0, &ids[1].payload(), pushed * SECOND..overtaken * SECOND), Ok(()));
    }
    for (start, end) in pops {
        checker.brpop_failed(FailedPop { consumer: 1, during: start * SECOND..end * SECOND, failure: failure.clone() });
    }
    checker
}

#[test]
fn each_loss_needs_its_own_abandoned_pop_while_the_job_was_queued() {
    let violations = |losses: &[(u64, u64)], pops: &[(u64, u64)]| {
        with_losses(losses, pops, &PopFailure::Abandoned).finish(true).1.len()
    };
    assert_eq!(violations(&[(30, 32)], &[(11, 31)]), 0);
    assert_eq!(violations(&[(30, 32)], &[(9, 29), (33, 53)]), 1);
    assert_eq!(violations(&[(30, 32), (30, 32)], &[(11, 31), (33, 53)]), 1);
    assert_eq!(violations(&[(30, 60), (30, 32)], &[(11, 31), (33, 53)]), 0);
    assert_eq!(violations(&[(30, 32), (40, 42)], &[(21, 41), (11, 31)]), 0);
    let mut moved = pushed(Pop::Blmove, &[Pushed::Acknowledged]);
    moved.pop_unanswered(0);
    assert_eq!(moved.finish(true).1.len(), 1);
}

#[test]
fn an_overtaken_job_may_return_after_a_failed_pop_and_be_lost_later() {
    let violations = |losses: &[(u64, u64)], abandoned: &[(u64, u64)]| {
        let mut checker = with_losses(losses, abandoned, &PopFailure::Abandoned);
        let failure = PopFailure::Error("reset".to_owned());
        checker.brpop_failed(FailedPop { consumer: 0, during: 30_000_000..31_000_000, failure });
        checker.finish(true).1.len()
    };
    assert_eq!(violations(&[(30, 32)], &[(40, 60)]), 0);
    assert_eq!(violations(&[(30, 32)], &[(9, 29)]), 1);
    assert_eq!(violations(&[(20, 22)], &[(40, 60)]), 1);
    assert_eq!(violations(&[(33, 35)], &[(40, 60)]), 1);
    assert_eq!(violations(&[(30, 32), (40, 42)], &[(21, 41), (50, 70)]), 0);
}

#[test]
fn a_loss_is_reported_with_the_pops_that_failed_at_the_time() {
    let judge = |failure| with_losses(&[(30, 32)], &[(1, 2), (11, 31)], &failure).losses();
    let loss = "job 0 of producer 1 was never delivered: pushed at 30.000 s, gone by 32.000 s";
    let pop = "the pop at node 2 from 11.000 s to 31.000 s";
    assert_eq!(
        judge(PopFailure::Error("reset".to_owned())).violations,
        [format!("{loss}\n  pops that failed in that time: 1\n  {pop}: reset")]
    );
    assert_eq!(
        judge(PopFailure::Abandoned).excused,
        [format!("{loss}\n  excused by {pop}: abandoned by its consumer")]
    );
}

#[test]
fn a_job_that_was_never_pushed_altered_or_refused_is_a_violation() {
    for pop in BOTH {
        let mut checker = pushed(pop, &[Pushed::Refused, Pushed::Unknown]);
        for payload in [
            job(2),
            JobId { producer: 1, number: 0 }.payload(),
            job(1).replacen('b', "c", 1),
            "0".to_owned(),
            String::new(),
        ] {
            assert_fails(checker.popped(0, &payload, 2..3), "never pushed");
            assert_fails(checker.found(0, &payload), "never pushed");
        }
        consume(&mut checker, 0, 2..3);
        assert_eq!(checker.finish(true).1, ["job 0 of producer 1 was delivered, although its push was refused"]);
    }
}

#[test]
fn a_repeated_job_is_a_violation_for_blmove_and_needs_a_fault_near_its_first_pop_for_brpop() {
    let [mut moved, mut popped] = BOTH.map(|pop| pushed(pop, &[Pushed::Acknowledged]));
    consume(&mut moved, 0, 10..20);
    assert_fails(moved.popped(1, &job(0), 30..40), "left the queue twice");
    consume(&mut popped, 0, 10..20);
    consume(&mut popped, 0, 9_000_000..9_000_001);
    let (counts, violations, anomalies) = popped.finish(true);
    assert_eq!((counts.delivered, counts.repeated, violations.len(), anomalies.len()), (1, 1, 0, 1));
    assert_eq!(anomalies[0].during, Duration::from_micros(10)..Duration::from_micros(20 + RECEIPT_REMOVAL));
}

#[test]
fn an_overtaken_job_is_a_violation_for_blmove_and_needs_a_fault_while_it_was_queued_for_brpop() {
    let [moved, popped] = BOTH.map(|pop| {
        let mut checker = pushed(pop, &[Pushed::Acknowledged; 3]);
        consume(&mut checker, 2, 10..20);
        consume(&mut checker, 1, 5..50);
        consume(&mut checker, 0, 21..30);
        checker.finish(true)
    });
    assert_eq!(moved.1, ["job 0 of producer 1 was overtaken by its job 2"]);
    assert_eq!((popped.1.len(), popped.2.len()), (0, 1));
    assert_eq!(
        (&popped.2[0].text, &popped.2[0].during),
        (&moved.1[0], &(Duration::from_micros(1)..Duration::from_micros(20)))
    );
}

#[test]
fn a_consumer_recovers_jobs_after_an_unanswered_blmove_or_lrem() {
    let mut checker = pushed(Pop::Blmove, &[Pushed::Acknowledged]);
    checker.pop_unanswered(0);
    let steps = [
        checker.found(0, &job(0)),
        checker.removed(&job(0), None),
        checker.found(0, &job(0)),
        checker.removed(&job(0), Some(0)),
    ];
    assert_eq!(steps, [Ok(()), Ok(()), Ok(()), Ok(())]);
    let (counts, violations, _) = checker.finish(true);
    assert_eq!((counts.delivered, counts.repeated, violations.len()), (1, 1, 0));
}

#[test]
fn a_processing_list_holds_exactly_the_jobs_that_were_moved_there_and_not_removed() {
    let mut checker = pushed(Pop::Blmove, &[Pushed::Acknowledged; 5]);
    checker.pop_unanswered(1);
    assert_fails(checker.found(0, &job(0)), "did not return it");
    assert_fails(checker.found(1, &job(0)), "two processing lists");
    assert_fails(checker.removed(&job(0), Some(2)), "2 times");
    assert_fails(checker.found(0, &job(0)), "after LREM removed it");
    assert_eq!(checker.found(1, &job(1)), Ok(()));
    assert_fails(checker.found(1, &job(2)), "did not return it");
    assert_fails(checker.removed(&job(1), Some(0)), "vanished");
    consume(&mut checker, 3, 2..3);
    consume(&mut checker, 4, 4..5);
    assert_eq!(checker.finish(true).1, ["job 2 of producer 1 vanished from its processing list"]);
}

#[test]
fn without_redelivery_a_repeated_or_overtaken_job_is_a_violation() {
    let mut checker = pushed(Pop::Brpop, &[Pushed::Acknowledged; 2]).without_redelivery();
    consume(&mut checker, 1, 10..20);
    consume(&mut checker, 0, 30..40);
    assert_fails(checker.popped(0, &job(1), 50..60), "left the queue twice");
    assert_eq!(checker.finish(true).1, ["job 0 of producer 1 was overtaken by its job 1"]);
}

#[test]
fn a_pop_that_the_proxy_has_closed_excuses_one_loss() {
    let judged = with_losses(&[(1, 5), (1, 5)], &[(2, 3)], &PopFailure::ClosedByProxy).losses();
    assert_eq!((judged.excused.len(), judged.violations.len()), (1, 1));
}
