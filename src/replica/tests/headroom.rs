//! Tests of what a sole voter admits while its disk or its index fills up.

use super::collections::{head, record, upgraded};
use super::*;
use crate::replica::headroom::DiskSpace;
use crate::storage::files::record::Op;
use crate::storage::files::reserved::element_prefix;
use crate::storage::files::space_use::SpaceUse::{self, Accumulating, Bookkeeping, Consuming, Producing};

/// Its headroom is 1 MiB.
const LOW: DiskSpace = DiskSpace { free: 900_000, size: 16 << 20 };
const AMPLE: DiskSpace = DiskSpace { free: 1 << 20, ..LOW };
const ALL: [SpaceUse; 4] = [Consuming, Bookkeeping, Accumulating, Producing];

fn noted(space_use: SpaceUse, key: &[u8], bytes: usize) -> Vec<u8> {
    let mut record = record(&[Operation::Set { key, value: &vec![7; bytes] }.into()]);
    space_use.note_in(&mut record);
    record
}

fn removal(bytes: usize) -> Vec<u8> {
    record(&[Operation::Remove { key: &vec![7; bytes] }.into()])
}

impl Alone {
    /// Time passes only while the record waits, which must end before its deadline.
    fn admits(&mut self, record: Vec<u8>) -> bool {
        let batch = ClientBatch { deadline_ms: 60_000, ..batch(vec![Request::Write { slot: 0 }], record) };
        self.replica.handle(Event::Client(batch));
        for _ in 0..200 {
            if let Some(reply) = self.replies_of_turns(3).pop() {
                return !matches!(reply.outcome, Outcome::Busy(_));
            }
            self.replica.tick(100);
        }
        panic!("no reply in {:?}", self.replica.position());
    }

    pub(super) fn admitted(&mut self) -> Vec<SpaceUse> {
        let mut all = ALL.to_vec();
        all.retain(|space_use| self.admits(noted(*space_use, b"k", 1)));
        all
    }
}

fn on_a_full_disk() -> Alone {
    let mut alone = upgraded(Limits::default());
    alone.disk.set_free_bytes(Some(0));
    alone.fill(0, 20_000);
    alone
}

#[test]
fn a_disk_refuses_producers_first_and_then_bookkeeping() {
    let mut alone = upgraded(Limits::default());
    alone.set_disk_space(LOW);
    assert!(alone.replica.space().rules().needs_accounting);
    assert_eq!(alone.admitted(), [Consuming, Bookkeeping, Accumulating]);
    let set = Op::from(Operation::SetWithLife { key: b"lock", value: b"", life: 1 << 40 });
    assert!(!alone.admits(record(&[set])));
    assert!(alone.admits(record(&[Operation::Check { key: b"lock", version: 0 }.into(), set])));

    alone.set_disk_space(DiskSpace { free: 600_000, ..LOW });
    assert_eq!(alone.admitted(), [Consuming, Bookkeeping]);
    alone.set_disk_space(DiskSpace { free: 300_000, ..LOW });
    assert_eq!(alone.admitted(), [Consuming]);
    assert!(alone.admits(removal(5_000)));

    alone.set_disk_space(AMPLE);
    assert_eq!(alone.admitted(), ALL);
}

#[test]
fn the_best_majority_of_the_disks_counts() {
    assert_eq!(DiskSpace::of_majority(vec![AMPLE, LOW]), LOW);
    assert_eq!(DiskSpace::of_majority(vec![LOW, AMPLE, LOW]), LOW);
    assert_eq!(DiskSpace::of_majority(vec![AMPLE, LOW, DiskSpace::measured(0, 0)]), AMPLE);
}

#[test]
fn before_the_upgrade_only_the_flag_gives_a_disk_headroom() {
    let mut alone = Alone::new(Limits::default());
    alone.lead();
    alone.set_disk_space(LOW);
    assert_eq!(alone.admitted(), ALL);
    alone.replica.headroom.configured_bytes = Some(1 << 20);
    alone.set_disk_space(LOW);
    assert_eq!(alone.admitted(), [Consuming, Bookkeeping, Accumulating]);
}

#[test]
fn the_index_may_exceed_its_limit_by_a_twentieth_for_consumers() {
    let mut alone = upgraded(Limits::default());
    assert_eq!(alone.admitted(), ALL);
    for (percent, expected) in [(100, &ALL[..3]), (102, &[Consuming, Bookkeeping]), (103, &[Consuming]), (106, &[])] {
        alone.replica.limits.index_bytes = alone.replica.applier.index_bytes() * 100 / percent;
        assert_eq!(alone.admitted(), expected, "at {percent} %");
    }
}

#[test]
fn space_counts_as_short_before_the_first_refusal() {
    let mut alone = upgraded(Limits::default());
    assert_eq!(alone.admitted(), ALL);
    assert!(!alone.replica.space().rules().needs_accounting);
    alone.set_disk_space(AMPLE);
    assert!(alone.replica.space().rules().needs_accounting);
    alone.set_disk_space(DiskSpace { free: 2 << 20, ..AMPLE });
    assert!(!alone.replica.space().rules().needs_accounting);
    alone.replica.limits.index_bytes = alone.replica.applier.index_bytes() * 103 / 100;
    assert!(alone.replica.space().rules().needs_accounting);
    assert_eq!(alone.admitted(), ALL);
}

#[test]
fn deletes_on_a_full_disk_wait_for_the_next_spare_segment() {
    let mut alone = on_a_full_disk();
    for number in 0..100 {
        assert!(alone.admits(removal(20_000)), "delete {number}");
    }
    assert!(!alone.admits(removal(2 << 20)));
}

#[test]
fn a_consumer_waits_for_a_full_disk_only_while_it_may_free_space() {
    let mut alone = upgraded(Limits::default());
    alone.disk.set_free_bytes(Some(0));
    alone.set_disk_space(AMPLE);
    // These fill the two segments that are ready.
    assert!((0..2).all(|key| alone.admits(noted(Consuming, &[key], 900_000))));
    alone.request(vec![Request::Write { slot: 0 }], noted(Consuming, b"job", 900_000));
    alone.pass(10);
    assert!(!alone.has(b"job"));
    alone.disk.set_free_bytes(Some(3 << 20));
    alone.set_disk_space(DiskSpace { free: 3 << 20, ..AMPLE });
    alone.pass(10);
    assert!(alone.has(b"job"));

    alone.disk.set_free_bytes(Some(0));
    assert!((2..9).any(|key| !alone.admits(noted(Consuming, &[key], 900_000))));
}

#[test]
fn messages_leave_the_last_space_to_deletes() {
    let mut alone = on_a_full_disk();
    alone.pass(10);
    // No spare segment is recycled.
    alone.replica.maintenance.hint_failed(false, 0, 0);
    let message = record(&[
        Operation::Check { key: b"none", version: 0 }.into(),
        Op::Message { channel: b"news", payload: &[7; 4_000] },
    ]);
    assert!((0..1_000).any(|_| !alone.admits(message.clone())));
    assert!(alone.admits(removal(10_000)));
}

#[test]
fn on_a_low_disk_the_oldest_elements_of_a_large_orphan_go_first() {
    let mut alone = upgraded(Limits::default());
    let key = |number: u32| [&element_prefix(1)[..], &number.wrapping_mul(0x9e37_79b9).to_le_bytes()].concat();
    let keys: Vec<_> = (0..12_000).map(key).collect();
    for chunk in keys.chunks(1_000) {
        let mut ops: Vec<Op<'_>> = chunk.iter().map(|key| Operation::Set { key, value: b"" }.into()).collect();
        ops.push(head(b"k", 1, false));
        assert!(alone.admits(record(&ops)));
    }
    alone.set_disk_space(LOW);
    assert!(alone.admits(record(&[Operation::Remove { key: b"k" }.into()])));
    for _ in 0..1_000 {
        alone.pass(1);
        if !keys[..1_000].iter().any(|key| alone.has(key)) {
            break;
        }
    }
    assert!(keys[11_000..].iter().all(|key| alone.has(key)));
    alone.pass(500);
    assert_eq!(alone.replica.applier.store().orphaned_elements(), 0);
}

#[test]
fn a_full_disk_that_measures_more_than_its_headroom_gives_up_its_retained_log() {
    let mut alone = upgraded(Limits { retain_log_bytes: u64::MAX, ..Limits::default() });
    alone.set_disk_space(AMPLE);
    for _ in 0..10 {
        assert!(alone.admits(noted(Producing, b"k", 900_000)));
    }
    alone.disk.set_free_bytes(Some(0));
    for _ in 0..3 {
        alone.admits(noted(Producing, b"k", 900_000));
    }
    alone.pass(5_000);
    assert!(alone.admits(noted(Producing, b"k", 900_000)));
}
