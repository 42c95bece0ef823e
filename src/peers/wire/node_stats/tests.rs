use super::*;
use crate::runtime::fixture::assert_released_frames;

fn stats() -> NodeStats {
    NodeStats {
        leads: true,
        ready: true,
        differs: true,
        applied: 1,
        keys: 2,
        index_bytes: 3,
        disk_bytes: 4,
        free_bytes: 5,
        size_bytes: 6,
        uptime_ms: 7,
        term: 8,
        clients: 9,
        reads: 10,
        writes: 11,
        syncs: 12,
        read_us: [13, 14],
        write_us: [15, 16],
        version: "0.1.0".to_owned(),
        trouble: "disk full".to_owned(),
        sent: 17,
        echo: Some((18, 19)),
        ..NodeStats::default()
    }
}

#[test]
fn the_extras_are_further_tags() {
    let critical = |causes: Vec<String>| StatsExtras { critical: Some(causes), ..StatsExtras::default() };
    let log = |offered, transfer| StatsExtras {
        log: Some(LogReport { committed: 1, durable: 2, offered, transfer }),
        ..StatsExtras::default()
    };
    let transfer = TransferReport { sender: NodeId(3), last: 4, worked_ms: 5, is_connected: true, is_delivered: false };
    let cases: [(StatsExtras, &[u8]); _] = [
        (log(None, None), b"\x0f\0\x18\0\x01\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0"),
        (log(Some(4), Some(transfer)), b"\x03\0\0\0\x04\0\0\0\0\0\0\0\x05\0\0\0\0\0\0\0\x01\0"),
        (StatsExtras::default(), b""),
        (StatsExtras { admin_url: Some("https://a:1".into()), ..StatsExtras::default() }, b"\x03\0\x0b\0https://a:1"),
        (StatsExtras { free_memory: Some(9), ..StatsExtras::default() }, b"\x0d\0\x08\0\x09\0\0\0\0\0\0\0"),
        (StatsExtras { memory_bytes: Some(9), ..StatsExtras::default() }, b"\x06\0\x08\0\x09\0\0\0\0\0\0\0"),
        (StatsExtras { index_stop: Some(7), ..StatsExtras::default() }, b"\x0e\0\x08\0\x07\0\0\0\0\0\0\0"),
        (StatsExtras { index_capacity: Some(7), ..StatsExtras::default() }, b"\x05\0\x08\0\x07\0\0\0\0\0\0\0"),
        (
            StatsExtras { departing: vec![NodeId(2), NodeId(5)], ..StatsExtras::default() },
            b"\x07\0\x08\0\x02\0\0\0\x05\0\0\0",
        ),
        (StatsExtras { carried_ms: Some(5), ..StatsExtras::default() }, b"\x0b\0\x08\0\x05\0\0\0\0\0\0\0"),
        (StatsExtras { needs_drain: true, ..StatsExtras::default() }, b"\x08\0\0\0"),
        (StatsExtras { links: Some(Vec::new()), ..StatsExtras::default() }, b"\x0a\0\0\0"),
        (StatsExtras { links: Some(vec![NodeId(3)]), ..StatsExtras::default() }, b"\x0a\0\x04\0\x03\0\0\0"),
        (critical(Vec::new()), b"\x04\0\0\0"),
        (critical(vec!["disk".to_owned(), "index".to_owned()]), b"\x04\0\x0a\0disk,index"),
    ];
    for (sent, end) in cases {
        let mut bytes = Vec::new();
        encode(&mut bytes, &stats(), &sent).expect("it fits a frame");
        let frame = frame::read(&mut &bytes[..]).expect("intact").expect("one frame");
        assert!(frame.head.ends_with(end));
        assert_eq!(extras(&frame), Some(sent));
        assert_eq!(NodeStats::decode(&mut Fields::new(&frame.head[1..])).expect("it follows the format"), stats());
    }
}

#[test]
fn this_release_sends_and_understands_the_node_stats_of_0_5_0() {
    let connected =
        TransferReport { sender: NodeId(28), last: 29, worked_ms: 30, is_connected: true, is_delivered: false };
    let delivered = TransferReport { is_connected: false, is_delivered: true, ..connected };
    let mut frames = Vec::new();
    for (offered, transfer) in [(None, None), (Some(27), Some(connected)), (None, Some(delivered))] {
        let sent = StatsExtras {
            links: Some(vec![NodeId(20), NodeId(21)]),
            carried_ms: Some(22),
            free_memory: Some(23),
            index_stop: Some(24),
            log: Some(LogReport { committed: 25, durable: 26, offered, transfer }),
            ..StatsExtras::default()
        };
        let mut bytes = Vec::new();
        encode(&mut bytes, &stats(), &sent).expect("it fits a frame");
        let frame = frame::read(&mut &bytes[..]).expect("intact").expect("one frame");
        assert_eq!(extras(&frame), Some(sent));
        frames.push(bytes);
    }
    assert_released_frames("0.5.0/node_stats_frames", &frames);
}

#[test]
fn this_release_sends_and_understands_the_node_stats_of_0_6_0() {
    let space =
        SpaceReport { applied: 20, room: -21, slack: 22, exit: 23, floor: 24, tombstones: 25, is_cleaning: true };
    let measured = PlacementReport { round_trip_ms: Some(26), chosen: Some((27, NodeId(28))) };
    let mut frames = Vec::new();
    for (space, placement) in [(Some(space), measured), (None, PlacementReport { round_trip_ms: None, chosen: None })] {
        let sent = StatsExtras { space, placement: Some(placement), ..StatsExtras::default() };
        let mut bytes = Vec::new();
        encode(&mut bytes, &stats(), &sent).expect("it fits a frame");
        let frame = frame::read(&mut &bytes[..]).expect("intact").expect("one frame");
        assert_eq!(extras(&frame), Some(sent));
        frames.push(bytes);
    }
    assert_released_frames("0.6.0/node_stats_frames", &frames);
}

/// Nodes of different releases read each other's stats, so these bytes must never change.
#[test]
fn the_bytes_are_as_documented_and_unknown_tags_are_skipped() {
    let mut expected = vec![34, 0b10_0101];
    for number in 1..=8_u64 {
        expected.extend(number.to_le_bytes());
    }
    for number in 9..=16_u32 {
        expected.extend(number.to_le_bytes());
    }
    expected.extend(b"\x05\x000.1.0\x09\x00disk full");
    expected.extend([1, 0, 8, 0, 17, 0, 0, 0, 0, 0, 0, 0]);
    expected.extend([2, 0, 16, 0, 18, 0, 0, 0, 0, 0, 0, 0, 19, 0, 0, 0, 0, 0, 0, 0]);
    let mut bytes = Vec::new();
    stats().encode(&mut bytes);
    assert_eq!(bytes, expected);
    bytes.extend([99, 0, 2, 0, 7, 7]);
    assert_eq!(NodeStats::decode(&mut Fields::new(&bytes[1..])).expect("it follows the format"), stats());
    for length in
        (1..bytes.len()).filter(|length| ![expected.len() - 32, expected.len() - 20, expected.len()].contains(length))
    {
        assert!(NodeStats::decode(&mut Fields::new(&bytes[1..length])).is_err(), "cut at {length}");
    }
}

#[test]
fn a_space_report_keeps_its_signs_and_cannot_overflow() {
    let sent = SpaceReport {
        applied: 1,
        room: -2,
        slack: i64::MIN,
        exit: 4,
        floor: i64::MAX,
        tombstones: 6,
        is_cleaning: true,
    };
    let mut bytes = Vec::new();
    encode(&mut bytes, &stats(), &StatsExtras { space: Some(sent), ..StatsExtras::default() })
        .expect("it fits a frame");
    let frame = frame::read(&mut &bytes[..]).expect("intact").expect("one frame");
    let received = extras(&frame).and_then(|extras| extras.space);
    assert_eq!(received, Some(SpaceReport { slack: -BYTES_MAX, floor: BYTES_MAX, ..sent }));
}
