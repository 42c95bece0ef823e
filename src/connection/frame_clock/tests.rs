use super::*;

/// Returns the seconds that count after these checks. Each has its second, `may_pause`, and the start of a silence.
fn counted(checks: &[(u64, bool, Option<u64>)]) -> u64 {
    let began = Instant::now();
    let at = |seconds| began + Duration::from_secs(seconds);
    let mut clock = FrameClock::start(began);
    let mut counted = Duration::ZERO;
    for &(now, may_pause, silent_since) in checks {
        counted = at(now) - clock.advance(at(now), may_pause, silent_since.map(at), &Limits::default());
    }
    counted.as_secs()
}

#[test]
fn pauses_are_excused_for_ten_minutes_in_all() {
    assert_eq!(counted(&[(30, false, None)]), 30);
    assert_eq!(counted(&[(300, true, Some(0))]), 0);
    assert_eq!(counted(&[(300, true, Some(0)), (620, true, Some(310))]), 20);
}

#[test]
fn a_shortage_counts_a_pause_only_if_it_still_lasts() {
    assert_eq!(counted(&[(60, true, Some(0)), (61, false, Some(0))]), 61);
    assert_eq!(counted(&[(60, true, Some(0)), (61, false, None)]), 1);
}
