use super::*;

/// Returns the milliseconds of grace for timeouts and for leases at `now`, after work in these spans.
fn grace_after(spans: &[(u64, u64)], now: u64) -> (u128, u128) {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let work = LongWork::default();
    for (began, until) in spans {
        work.proceed(ExecutorKind::Commands, at(*began), at(*until), Duration::from_secs(1));
    }
    let grace = work.grace(at(now));
    (grace.timeouts.as_millis(), grace.leases.as_millis())
}

#[test]
fn grace_grows_during_long_work_and_shrinks_at_all_other_times() {
    for (now, expected) in [(49, 0), (50, 50), (800, 800), (1_000, 600), (1_600, 0)] {
        assert_eq!(grace_after(&[(0, 800)], now), (expected, expected), "at {now}");
    }
    assert_eq!(grace_after(&[(0, 800), (800, 840), (840, 880)], 880), (720, 720));
    assert_eq!(grace_after(&[(0, 40), (30, 70)], 70), (70, 70), "the work has not ended in between");
}

#[test]
fn steady_long_work_postpones_nothing_for_ever() {
    let spans: Vec<_> = (0..100).map(|number| (200 * number, 200 * (number + 1))).collect();
    assert_eq!(grace_after(&spans, 20_000), (3_000, 200));
}

#[test]
fn short_work_of_one_executor_does_not_end_the_long_work_of_the_other() {
    let second = Duration::from_secs(1);
    let start = Instant::now();
    for executor in [ExecutorKind::Commands, ExecutorKind::Solo] {
        let work = LongWork::default();
        work.proceed(executor, start, start + 2 * second, second);
        work.proceed(executor.other(), start, start + 2 * second, second);
        work.end(executor.other(), start);
        assert_eq!(work.grace(start + second), Grace { timeouts: second, leases: second });
    }
}
