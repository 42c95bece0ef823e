use super::*;

const SECOND: Duration = Duration::from_secs(1);

/// A run of one second has proposed 4 MiB as group 7.
fn after_long_batch(shared: &SharedState, began: Instant) -> Pace {
    let mut pace = Pace::default();
    pace.begin_batch(shared, began);
    let batch = BatchReport { began, is_long: true, last_slot: 7, record_bytes: 4 << 20 };
    pace.end_batch(shared, &batch, began + SECOND);
    pace
}

#[test]
fn a_long_run_is_answered_before_the_next_begins() {
    let shared = SharedState::default();
    let began = Instant::now();
    let mut pace = after_long_batch(&shared, began);
    let steps = [6, 7, 7].map(|answered| pace.next_step(&shared, answered, true, began + SECOND));
    assert_eq!(steps, [NextStep::Wait, NextStep::ReplyFirst, NextStep::Run]);
}

#[test]
fn a_large_entry_is_work_until_it_is_answered_or_stuck_or_the_leadership_is_lost() {
    for (answered, is_serving, seconds) in [(7, true, 2), (6, true, 4), (6, false, 2)] {
        let shared = SharedState::default();
        let began = Instant::now();
        after_long_batch(&shared, began).next_step(&shared, answered, is_serving, began + 4 * SECOND);
        assert_eq!(shared.long_work.grace(began + 6 * SECOND).timeouts, seconds * SECOND);
    }
}
