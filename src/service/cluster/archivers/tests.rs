use super::*;

#[test]
fn only_an_archiver_that_advances_counts_as_connected() {
    let start = Instant::now();
    let mut activity = ArchiverActivity::default();
    let mut slowest = |indexes: [u64; 2], seconds| {
        activity.slowest_connected([1, 2].into_iter().zip(indexes), start + Duration::from_secs(seconds))
    };
    assert_eq!(slowest([10, 20], 0), None);
    assert_eq!(slowest([10, 30], 10), Some(30));
    assert_eq!(slowest([15, 30], 60), Some(15));
    assert_eq!(slowest([15, 30], 110), Some(15));
    assert_eq!(slowest([15, 30], 120), None);
}

#[test]
fn a_stored_position_leaves_room_for_the_next_index() {
    for (stored, read) in [(7, 7), (INDEX_MAX, INDEX_MAX), (u64::MAX, INDEX_MAX)] {
        let position = ArchivePosition { cluster: 1, index: stored, unix_ms: 2, gaps: 3, id: 4 };
        assert_eq!(ArchivePosition::decode(&position.encode()).map(|position| position.index), Some(read));
    }
}
