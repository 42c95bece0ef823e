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
        assert_eq!(announcer.ms_to_deadline(index), WAIT_MS);
        announcer.note_sent(PEER, index);
        assert_eq!(announcer.ms_to_deadline(index), u64::MAX);
    }
}

#[test]
fn writes_that_are_far_apart_are_announced_immediately_until_they_come_closer() {
    let mut announcer = CommitAnnouncer::default();
    let count = u64::from(VAIN_WAITS_MAX + 2 * IMMEDIATE_ANNOUNCEMENTS + 1);
    let delayed: Vec<u64> = (1..=count).filter(|index| delay(&mut announcer, *index, 10 * index) > 0).collect();
    assert_eq!(delayed, [1, 2, 3 + u64::from(IMMEDIATE_ANNOUNCEMENTS)]);
    assert!(!announcer.is_due(PEER, count + 1, true, 100_000));
    announcer.note_sent(PEER, count + 1);
    assert_eq!(delay(&mut announcer, count + 2, 100_001), WAIT_MS);
    assert!(!announcer.is_due(PEER, count + 3, true, 100_010), "one pause of a busy client changes nothing");
}
