use super::*;

const RETRY: u64 = 1_000;

#[test]
fn regular_segments_do_not_wait_for_an_oversized_one() {
    let mut preparing = SegmentRequests::default();
    preparing.want(70);
    assert_eq!(preparing.next_request(0, 1, SPARES_READY), Some(70));
    preparing.failed("too large".to_owned(), 0, RETRY);
    preparing.want(70);
    assert_eq!(preparing.next_request(1, 0, SPARES_READY), Some(0), "no regular segment is left");
    assert_eq!(preparing.next_request(1, 0, SPARES_READY), None, "one request at a time");
    preparing.succeeded();
    assert!(!preparing.is_disk_full());
    assert_eq!(
        &*preparing.refuse(LogSpace::Oversized(70)),
        "no space for the next log segment: too large; delete keys or enlarge the disk, and writes resume automatically"
    );
    assert_eq!(preparing.next_request(RETRY - 1, 1, SPARES_READY), None);
    assert_eq!(preparing.next_request(RETRY, 1, SPARES_READY), Some(70), "it was asked for again");
    preparing.succeeded();
    assert_eq!(preparing.next_request(5 * RETRY, 1, SPARES_READY), None);
    assert_eq!(preparing.reason(5 * RETRY), None);
}

#[test]
fn a_shortage_for_an_oversized_segment_is_forgotten_after_a_while() {
    let mut preparing = SegmentRequests::default();
    preparing.want(70);
    preparing.next_request(0, 1, SPARES_READY);
    preparing.failed("too large".to_owned(), 0, RETRY);
    assert_eq!(preparing.next_request(RETRY, 1, SPARES_READY), None);
    assert_eq!(preparing.reason(RETRY).as_deref(), Some("too large"));
    assert_eq!(preparing.reason(FORGOTTEN_MS), None);
}

#[test]
fn a_shortage_lasts_until_there_is_space() {
    let mut preparing = SegmentRequests::default();
    preparing.next_request(0, 0, SPARES_READY);
    assert!(!preparing.is_disk_full(), "the disk may only be slow");
    preparing.failed("full".to_owned(), 0, RETRY);
    assert_eq!(preparing.next_request(0, 0, SPARES_READY), None);
    assert_eq!(preparing.next_request(0, 0, 1), Some(SPARE));
    preparing.succeeded();
    assert!(
        preparing.is_disk_full() && preparing.refuse(LogSpace::NoSegment).contains("full"),
        "a spare segment is not for clients"
    );
    assert_eq!(preparing.next_request(RETRY, 0, SPARES_READY), Some(0));
    preparing.failed("full still".to_owned(), RETRY, RETRY);
    assert!(preparing.is_disk_full() && preparing.refuse(LogSpace::Yes).contains("full still"));
    assert_eq!(preparing.next_request(2 * RETRY, 0, SPARES_READY), Some(0));
    preparing.succeeded();
    assert!(!preparing.is_disk_full() && preparing.reason(2 * RETRY).is_none());
}
