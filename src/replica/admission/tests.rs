use super::*;
use std::time::Duration;

#[test]
fn the_last_request_may_exceed_the_limit_and_a_refused_one_reserves_nothing() {
    let admission = AdmissionControl::new(100);
    assert_eq!(admission.try_enter(99, true), Ok(()));
    assert_eq!(admission.try_enter(500, true), Ok(()));
    assert_eq!(admission.try_enter(1, false), Err(Blocked::Backpressure));
    assert_eq!(admission.in_flight(), 599);
    admission.release(500);
    assert_eq!(admission.try_enter(1, true), Ok(()));
    assert_eq!(admission.in_flight(), 100);
}

#[test]
fn paused_writes_admit_reads_and_a_drain_admits_nothing() {
    let admission = AdmissionControl::new(100);
    admission.set_state(AdmissionState::WritesPaused);
    assert_eq!(admission.try_enter(1, true), Err(Blocked::Backpressure));
    assert_eq!(admission.try_enter(2, false), Ok(()));
    admission.set_state(AdmissionState::Closed);
    assert_eq!(admission.try_enter(1, true), Err(Blocked::Quiescing));
    assert_eq!(admission.try_enter(1, false), Err(Blocked::Quiescing));
    assert_eq!(admission.in_flight(), 2);
}

#[test]
fn a_waiter_wakes_when_its_reason_ends_or_its_deadline_passes() {
    type Change = fn(&AdmissionControl);
    let cases: [(Change, Blocked, Change); 4] = [
        (
            |admission| admission.try_enter(100, true).expect("empty"),
            Blocked::Backpressure,
            |admission| admission.release(1),
        ),
        (
            |admission| admission.set_state(AdmissionState::WritesPaused),
            Blocked::Backpressure,
            |admission| admission.set_state(AdmissionState::Open),
        ),
        (
            |admission| admission.set_state(AdmissionState::WritesPaused),
            Blocked::Backpressure,
            |admission| admission.set_state(AdmissionState::Closed),
        ),
        (
            |admission| admission.set_state(AdmissionState::Closed),
            Blocked::Quiescing,
            |admission| admission.set_state(AdmissionState::Open),
        ),
    ];
    for (block, why, unblock) in cases {
        let admission = AdmissionControl::new(100);
        block(&admission);
        let soon = Instant::now() + Duration::from_millis(1);
        admission.wait(why, true, soon);
        assert!(Instant::now() >= soon);
        let late = Instant::now() + Duration::from_secs(60);
        std::thread::scope(|scope| {
            scope.spawn(|| admission.wait(why, true, late));
            while admission.waiters.load(SeqCst) == 0 {
                std::thread::yield_now();
            }
            unblock(&admission);
        });
        assert!(Instant::now() < late, "the waiter for {why:?} was not woken");
    }
}

#[test]
fn nothing_is_oversized_until_the_threshold_is_known() {
    let admission = AdmissionControl::new(100);
    assert!(!admission.is_oversized(1 << 30));
    admission.set_oversized(1_000);
    assert!(!admission.is_oversized(1_000));
    assert!(admission.is_oversized(1_001));
}

#[test]
fn small_requests_have_some_room_that_large_ones_cannot_take() {
    let admission = AdmissionControl::new(8 << 20);
    admission.extend(9 << 20);
    assert_eq!(admission.try_enter(16 << 10, true), Err(Blocked::Backpressure));
    assert_eq!(admission.try_enter(300, true), Ok(()));
    admission.extend(1 << 20);
    assert_eq!(admission.try_enter(300, true), Err(Blocked::Backpressure));
}
