use super::*;

#[test]
fn a_follower_without_space_is_probed_once_per_pause_and_not_flooded() {
    let mut progress = FollowerProgress::new(11);
    progress.acknowledge(10, 10);
    assert_eq!(progress.mode, ProgressMode::Replicate);
    progress.probe(11, 0);
    let last = 500;
    let window = 1_000;
    assert!(progress.may_send(last, window));
    progress.sent(100, 900, 50);
    // The follower matches up to 10 and has no space for more, so the match index does not advance.
    assert!(!progress.acknowledge(10, last));
    assert!(
        progress.mode == ProgressMode::Probe && !progress.may_send(last, window),
        "it would be sent a window with every reply"
    );
    progress.tick(50, 600);
    assert!(progress.may_send(last, window));
    assert!(progress.acknowledge(110, last));
    assert_eq!(progress.mode, ProgressMode::Replicate, "it has space again");
}

#[test]
fn a_follower_that_keeps_restarting_counts_as_stalled() {
    let mut progress = FollowerProgress::new(11);
    progress.acknowledge(5, 10);
    progress.stalled_ticks = 7;
    progress.matched = 0;
    progress.mode = ProgressMode::Probe;
    progress.acknowledge(5, 10);
    assert_eq!(progress.stalled_ticks, 7);
    progress.acknowledge(6, 10);
    assert_eq!(progress.stalled_ticks, 0);
}

#[test]
fn appends_that_arrive_slowly_are_not_sent_again() {
    let mut progress = FollowerProgress::new(11);
    progress.acknowledge(10, 10);
    progress.sent(5, 5_000_000, 50);
    for _ in 0..100 {
        progress.note_arriving(600);
        progress.tick(500, 600);
        assert_eq!(progress.mode, ProgressMode::Replicate, "the append counted as lost while it was arriving");
        assert_eq!(progress.next, 16, "the append counted as lost while it was arriving");
    }
    progress.tick(600, 600);
    progress.tick(600 + allowance_ticks(5_000_000), 600);
    assert_eq!(progress.mode, ProgressMode::Probe, "nothing arrives any more");
    assert_eq!(progress.next, 11, "nothing arrives any more");
    progress.sent(5, 4_000_000, 600);
    progress.note_arriving(600);
    progress.tick(599, 600);
    assert!(!progress.may_send(15, 16 << 20), "a probe that still arrives is sent again");
    progress.note_refused(50);
    progress.tick(50, 600);
    assert!(progress.may_send(15, 16 << 20), "a probe that found no space waits for more than its pause");
}

#[test]
fn appends_in_flight_are_bounded_in_number() {
    let mut progress = FollowerProgress::new(1);
    progress.acknowledge(0, 0);
    let mut sent = 0;
    while progress.may_send(10_000, u64::MAX) {
        progress.sent(1, 1, 50);
        sent += 1;
    }
    assert_eq!(sent, APPENDS_UNDER_WAY_MAX);
    assert!(progress.acknowledge(1, 10_000));
    assert!(progress.may_send(10_000, u64::MAX), "a reply allows the next append");
}
