use super::*;

const PEER: NodeId = NodeId(2);

/// Returns how long the announcement of `index` waits if no other message is sent.
fn delay(announcer: &mut CommitAnnouncer, index: u64, now: u64) -> u64 {
    (0..).find(|waited| announcer.is_due(PEER, index, true, now + waited)).expect("it becomes due")
}

#[test]
fn writes_that_follow_each_other_closely_cause_no_heartbeat() {
    let mut announcer = CommitAnnouncer::default();
    for index in 1..100 {
        assert!(!announcer.is_due(PEER, index, true, index));
        assert_eq!(announcer.ms_to_deadline(index), if index > STREAK.into() { LONG_WAIT_MS } else { WAIT_MS });
        announcer.note_sent(PEER, index, index);
        assert_eq!(announcer.ms_to_deadline(index), u64::MAX);
    }
}

#[test]
fn writes_that_are_far_apart_are_announced_immediately_until_they_come_closer() {
    let mut announcer = CommitAnnouncer::default();
    let count = u64::from(VAIN_WAITS_MAX + (8 + 1) + (64 + 1) + (BURST_MAX + 1) + BURST_MAX);
    let delayed: Vec<u64> = (1..=count).filter(|index| delay(&mut announcer, *index, 10 * index) > 0).collect();
    assert_eq!(delayed, [1, 2, 11, 76, 589]);
    assert!(!announcer.is_due(PEER, count + 1, true, 100_000));
    announcer.note_sent(PEER, count + 1, 100_000);
    assert_eq!(delay(&mut announcer, count + 2, 100_001), WAIT_MS);
    assert!(!announcer.is_due(PEER, count + 3, true, 100_010), "one pause of a busy client changes nothing");
}

#[test]
fn pauses_of_a_busy_client_cause_only_a_short_burst_each() {
    let mut announcer = CommitAnnouncer::default();
    for round in 1..5 {
        let first = 1_000 * round;
        let now = 1_000 * round;
        let waits = [0, 1].map(|write| delay(&mut announcer, first + write, now + 14 * write));
        assert_eq!(waits, [if round > 1 { LONG_WAIT_MS } else { WAIT_MS }, WAIT_MS]);
        let mut heartbeats = 0;
        for index in first + 2..first + 900 {
            if announcer.is_due(PEER, index, true, now + 20) {
                heartbeats += 1;
            }
            announcer.note_sent(PEER, index, now + 20);
        }
        assert_eq!(heartbeats, 8);
    }
}

#[test]
fn a_client_that_slows_down_loses_the_long_wait() {
    let mut announcer = CommitAnnouncer::default();
    let mut write = |index: u64, gap: u64| {
        announcer.is_due(PEER, index, true, 100 * index);
        let wait = announcer.ms_to_deadline(100 * index);
        announcer.note_sent(PEER, index, 100 * index + gap);
        wait
    };
    for index in 1..=1_000 {
        write(index, 1);
    }
    let waits: Vec<u64> = (1_001..=1_006).map(|index| write(index, LONG_WAIT_MS - 1)).collect();
    assert_eq!(waits, [LONG_WAIT_MS, LONG_WAIT_MS, LONG_WAIT_MS, LONG_WAIT_MS, LONG_WAIT_MS, WAIT_MS]);
}

#[test]
fn an_announcement_waits_for_gathered_writes_but_not_for_their_commit() {
    for is_idle in [true, false] {
        let mut announcer = CommitAnnouncer { expects_append: true, immediate_left: 8, ..CommitAnnouncer::default() };
        assert!(!announcer.is_due(PEER, 1, true, 0) && !announcer.is_due(PEER, 1, true, WAIT_MS));
        assert_eq!(announcer.ms_to_deadline(WAIT_MS), u64::MAX);
        if is_idle {
            announcer.expects_append = false;
            assert_eq!(announcer.ms_to_deadline(WAIT_MS), 0);
        }
        assert!(announcer.is_due(PEER, 1, is_idle, WAIT_MS));
    }
}
