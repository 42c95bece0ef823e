//! Tests of when the log uses segments without fill.

use super::*;
use crate::replica::bulk_load::BulkLoad;

/// A leader for which batches of a few KiB are a bulk load.
fn leader(is_upgraded: bool) -> Alone {
    let mut alone = Alone::new(Limits::default());
    if is_upgraded {
        alone.replica.enable_upgrades(Arc::default());
    }
    alone.replica.preparing.bulk_load = BulkLoad::new(1 << 10);
    alone.lead();
    alone
}

/// Writes `count` batches, each with a value of `bytes`.
fn write(alone: &mut Alone, count: usize, bytes: usize) {
    for _ in 0..count {
        let mut record = Vec::new();
        encode_operation(&mut record, &Operation::Set { key: b"key", value: &vec![1; bytes] });
        alone.request(vec![Request::Write { slot: 0 }], record);
        let replies = alone.replies_of_turns(8);
        assert!(matches!(replies[..], [Reply { outcome: Outcome::Written { .. }, .. }]), "{replies:?}");
    }
}

#[test]
fn a_bulk_load_gets_segments_without_fill_only_at_level_2() {
    for is_upgraded in [false, true] {
        let mut alone = leader(is_upgraded);
        write(&mut alone, 8, 300 << 10);
        assert_eq!(alone.replica.log.is_without_fill(), is_upgraded);
        assert_eq!(alone.replica.log.prepared(), 1);
        assert_eq!(alone.replica.log.has_filled_ready(), !is_upgraded);
    }
}

#[test]
fn small_writes_after_a_bulk_load_return_to_a_filled_segment() {
    let mut alone = leader(true);
    write(&mut alone, 8, 300 << 10);
    write(&mut alone, 30, 10);
    assert!(alone.replica.log.is_without_fill(), "a few small batches do not end a bulk load");
    write(&mut alone, 50, 10);
    let log = &alone.replica.log;
    assert!(!log.is_without_fill());
    assert!(log.has_filled_ready());
    assert_eq!(log.prepared(), 1);
}

#[test]
fn an_idle_node_gives_up_its_segments_without_fill() {
    let mut alone = leader(true);
    write(&mut alone, 8, 300 << 10);
    let idle = |alone: &mut Alone, ms| {
        alone.replica.tick(ms);
        for _ in 0..8 {
            alone.turn();
        }
    };
    idle(&mut alone, 9_000);
    write(&mut alone, 1, 2 << 10);
    idle(&mut alone, 9_000);
    assert!(
        alone.replica.log.is_without_fill() && !alone.replica.log.has_filled_ready(),
        "a pause does not end a bulk load"
    );
    idle(&mut alone, 1_000);
    let log = &alone.replica.log;
    assert!(!log.is_without_fill());
    assert!(log.has_filled_ready());
    assert_eq!(log.prepared(), 1);
}

#[test]
fn a_disk_without_space_for_a_filled_segment_is_not_full_while_another_is_ready() {
    let mut alone = leader(true);
    write(&mut alone, 8, 300 << 10);
    alone.disk.set_free_bytes(Some(512 << 10));
    write(&mut alone, 80, 10);
    assert!(alone.replica.log.is_without_fill() && !alone.replica.preparing.is_disk_full());
    alone.disk.set_free_bytes(None);
    alone.replica.tick(Limits::default().prepare_retry_ms);
    write(&mut alone, 3, 10);
    assert!(!alone.replica.log.is_without_fill());
}
