use super::*;

fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

#[test]
fn progress_grace_and_hang_ups_move_only_the_timeout() {
    let timeout = Deadline::timeout(seconds(10), seconds(5));
    let fixed = Deadline::fixed(seconds(15));
    // The deadline, its end without grace, and its end with 20 s of grace.
    let cases = [
        (timeout, 15, 35),
        (timeout.after_progress(seconds(12)), 17, 37),
        (timeout.after_progress(seconds(8)), 15, 35),
        (timeout.frozen().after_progress(seconds(12)), 15, 15),
        (timeout.after_hang_up(None), 15, 15),
        (timeout.after_hang_up(Some(seconds(1))), 11, 11),
        (timeout.after_hang_up(Some(seconds(9))), 15, 15),
        (timeout.after_progress(seconds(12)).after_hang_up(Some(seconds(1))), 13, 13),
        (timeout.with_fixed(Some(seconds(13))), 13, 13),
        (timeout.with_fixed(Some(seconds(20))), 15, 20),
        (timeout.with_fixed(Some(seconds(20))).after_progress(seconds(19)), 20, 20),
        (fixed, 15, 15),
        (fixed.after_progress(seconds(12)), 15, 15),
        (fixed.after_hang_up(Some(seconds(1))), 15, 15),
    ];
    for (deadline, plain_end, extended_end) in cases {
        for (grace, end) in [(0, plain_end), (20, extended_end)] {
            let times = [end - 1, end, end + 1].map(seconds);
            assert_eq!(times.map(|now| deadline.has_passed(now, seconds(grace))), [false, true, true], "{deadline:?}");
            assert_eq!(times.map(|now| deadline.left(now, seconds(grace))), [1, 0, 0].map(seconds), "{deadline:?}");
        }
    }
}

#[test]
fn grace_leaves_no_more_than_a_whole_timeout() {
    assert_eq!(Deadline::timeout(seconds(10), seconds(5)).left(seconds(11), seconds(20)), seconds(5));
}
