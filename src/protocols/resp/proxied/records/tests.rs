//! The records that a proxy carries from a released leader to the next leader.

use super::*;
use crate::protocols::resp::parse::{ParseProgress, Split, split};
use crate::runtime::fixture::assert_released_frames;

fn bytes_of(record: &Record<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    record.put(&mut bytes);
    bytes
}

#[test]
fn this_release_sends_and_understands_the_preamble_records_of_0_5_0() {
    let mut records = vec![
        Record::Login { name: "ann", secret: b"secret" },
        Record::Labels(["name", "library", "1.2"].map(str::to_owned)),
        Record::Modes(Modes { version: 2, database: 0, replies: ReplyMode::On, has_caching_exception: true }),
        Record::Modes(Modes { version: 2, database: 4, replies: ReplyMode::SkipNext, has_caching_exception: false }),
        Record::Modes(Modes { version: 3, database: 15, replies: ReplyMode::Off, has_caching_exception: false }),
        Record::Tracking(Vec::new()),
        Record::Tracking(["bcast", "prefix", "shop:", "noloop"].map(str::as_bytes).to_vec()),
        Record::NoTracking,
        Record::Watch { database: 5, key: b"key", since: Some(67) },
        Record::Watch { database: 5, key: b"key", since: None },
        Record::Unwatch,
        Record::Script(b"return 1"),
    ];
    for kind in [SubscriptionKind::Channel, SubscriptionKind::Pattern, SubscriptionKind::ShardChannel] {
        records.extend([Record::Subscribe(kind, b"news"), Record::Unsubscribe(kind, b"news")]);
    }
    assert_released_records("0.5.0/proxy_preamble", &records);
}

#[test]
fn this_release_sends_and_understands_the_preamble_records_of_0_6_0() {
    assert_released_records("0.6.0/proxy_preamble", &[Record::CoversEvents]);
}

fn assert_released_records(name: &str, records: &[Record<'_>]) {
    let frames: Vec<Vec<u8>> = records.iter().map(bytes_of).collect();
    assert_released_frames(name, &frames);
    for frame in &frames {
        let Split::Args(args, _) = split(frame, &mut ParseProgress::default(), usize::MAX) else {
            panic!("not an array: {}", frame.escape_ascii())
        };
        let decoded = Record::parse(&args).expect("a valid record");
        assert_eq!(bytes_of(&decoded), *frame);
    }
}
