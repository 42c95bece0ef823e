//! Tests of maintenance on a node that gets few or no writes, or that restarts often: disk space, scrubbing and TTLs.

use crate::raft::Settings;
use crate::replica::event::{ClientBatch, Event, Request};
use crate::replica::fixture::{Fixture, batch};
use crate::replica::start::Limits;
use crate::replica::time::LeaderTimeSample;
use crate::storage::files::record::{Operation, encode_operation, encode_operations};
use crate::storage::log::jobs::ScrubJob;
use std::collections::BTreeSet;

/// The segment length of the fixture.
const SEGMENT: u64 = 1 << 20;
const TICK: u64 = 10;
static VALUE: [u8; 20_000] = [7; 20_000];

/// A single-node cluster.
struct Single {
    node: Fixture,
    /// The scrub jobs so far. None is carried out.
    scrubs: Vec<ScrubJob>,
}

impl Single {
    fn new() -> Single {
        Single::with(Limits { retain_log_bytes: SEGMENT, ..Limits::default() })
    }

    fn with(limits: Limits) -> Single {
        Single::elect(Fixture::of_cluster(1, Vec::new(), Settings::default(), limits))
    }

    fn elect(node: Fixture) -> Single {
        let mut single = Single { node, scrubs: Vec::new() };
        while single.node.replica.leader_time().is_none() {
            single.pass(TICK);
        }
        single
    }

    /// Kills the process and starts it again.
    fn restart(self) -> Fixture {
        let disk = self.node.disk.clone();
        let limits = self.node.replica.limits.clone();
        disk.kill();
        drop(self);
        Fixture::start(disk, Vec::new(), Settings::default(), limits)
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / TICK {
            self.node.replica.tick(TICK);
            if let Some(job) = self.node.turn().scrub {
                self.scrubs.push(job);
                self.node.replica.handle(Event::Scrubbed);
            }
        }
    }

    fn write(&mut self, operations: &[Operation<'_>]) {
        let mut records = Vec::new();
        encode_operations(&mut records, operations);
        self.commit(batch(vec![Request::Write { slot: 0 }], records));
    }

    fn set_with_ttl(&mut self, key: &[u8], value: &[u8], ttl: u64) {
        let (term, time) = self.node.replica.leader_time().expect("it leads");
        let mut records = Vec::new();
        encode_operation(
            &mut records,
            &Operation::SetWithLife { key, value, life: LeaderTimeSample { term, time, age: 0 }.deadline(ttl) },
        );
        self.commit(ClientBatch { timed: term, ..batch(vec![Request::Write { slot: 0 }], records) });
    }

    fn commit(&mut self, batch: ClientBatch<()>) {
        let before = self.last_index();
        self.node.replica.handle(Event::Client(batch));
        assert!(self.last_index() > before, "the write was refused: {:?}", self.node.replica.position());
        self.pass(3 * TICK);
    }

    /// Sets the keys 0 to 255, about five segments in all.
    fn fill(&mut self) {
        for key in 0..=u8::MAX {
            self.write(&[Operation::Set { key: &[key], value: &VALUE }]);
        }
    }

    fn delete_all(&mut self) {
        for key in 0..=u8::MAX {
            self.write(&[Operation::Delete { key: &[key] }]);
        }
    }

    fn last_index(&self) -> u64 {
        self.node.replica.node().last().index
    }

    fn keys(&self) -> u64 {
        self.node.replica.applier.store().keys()
    }

    /// The size of the files outside the log.
    fn file_bytes(&self) -> u64 {
        self.node.replica.log.file_bytes().0
    }

    /// Asserts that the garbage is gone, and that the node then leaves its disk alone.
    fn assert_compact_and_idle(&mut self) {
        assert!(self.file_bytes() < SEGMENT / 2, "{:?}", self.node.replica.position());
        let files = |single: &Single| (single.node.disk.list().expect("the disk works"), single.last_index());
        let before = files(self);
        self.pass(60_000);
        assert_eq!(files(self), before);
    }
}

#[test]
fn deleted_values_leave_the_disk_without_further_writes() {
    let mut single = Single::new();
    single.fill();
    single.pass(20_000);
    assert!(single.file_bytes() > 3 * SEGMENT);
    single.delete_all();
    single.pass(20_000);
    single.assert_compact_and_idle();
    assert_eq!(Single::elect(single.restart()).keys(), 0);
}

#[test]
fn overwritten_values_leave_the_disk_without_further_writes() {
    let mut single = Single::new();
    single.fill();
    for key in 0..=u8::MAX {
        single.write(&[Operation::Set { key: &[key], value: b"short" }]);
    }
    single.pass(20_000);
    single.assert_compact_and_idle();
    assert_eq!(Single::elect(single.restart()).keys(), 256);
}

#[test]
fn expired_values_leave_the_disk_without_further_writes() {
    let mut single = Single::new();
    for key in 0..=u8::MAX {
        single.set_with_ttl(&[key], &VALUE, 20_000);
    }
    single.pass(45_000);
    single.assert_compact_and_idle();
}

#[test]
fn a_trickle_of_writes_neither_delays_compaction_nor_causes_new_segments() {
    let mut single = Single::new();
    single.fill();
    single.delete_all();
    let mut trickle = |seconds| {
        for _ in 0..seconds {
            single.write(&[Operation::Set { key: b"heartbeat", value: b"1" }]);
            single.pass(1_000);
        }
        (single.file_bytes(), single.node.replica.position().hinted)
    };
    let (bytes, hinted) = trickle(20);
    assert!(bytes < SEGMENT / 2, "{bytes}");
    assert_eq!(trickle(60), (bytes, hinted));
}

#[test]
fn deleted_values_leave_the_disk_of_a_node_that_restarts_every_few_seconds() {
    let mut single = Single::new();
    single.fill();
    single.pass(2_000);
    let keys: Vec<u8> = (0..=u8::MAX).collect();
    single.write(&keys.chunks(1).map(|key| Operation::Delete { key }).collect::<Vec<_>>());
    for _ in 0..4 {
        single = Single::elect(single.restart());
        single.pass(3_000);
    }
    single.assert_compact_and_idle();
}

#[test]
fn tombstones_stay_while_they_are_needed_and_leave_the_disk_afterwards() {
    let mut single = Single::with(Limits { retain_log_bytes: 0, ..Limits::default() });
    // A quarter of each file is deleted first, too little for a merge. These tombstones leave the log, and must be
    // kept.
    let long_keys: Vec<Vec<u8>> = (0..200).map(|number| vec![number; 5_000]).collect();
    for (number, key) in (0..).zip(&long_keys) {
        single.write(&[Operation::Set { key, value: b"" }, Operation::Set { key: &[number], value: &VALUE[..15_000] }]);
    }
    for key in &long_keys {
        single.write(&[Operation::Delete { key }]);
    }
    for _ in 0..120 {
        single.write(&[Operation::Set { key: b"filler", value: &VALUE }]);
    }
    single.pass(30_000);
    let before = single.node.disk.list().expect("the disk works");
    single.pass(30_000);
    assert_eq!(
        single.node.disk.list().expect("the disk works"),
        before,
        "needed tombstones are not copied again and again"
    );
    let mut single = Single::elect(single.restart());
    assert_eq!(single.keys(), 201);
    for key in 0..200 {
        single.write(&[Operation::Delete { key: &[key] }]);
    }
    single.pass(40_000);
    single.assert_compact_and_idle();
    assert_eq!(Single::elect(single.restart()).keys(), 1);
}

#[test]
fn the_scrub_finds_corruption_in_the_segment_that_is_being_written() {
    let mut single = Single::with(Limits { scrub_round_ms: 5_000, ..Limits::default() });
    single.write(&[Operation::Set { key: b"k", value: &VALUE }]);
    single.pass(7_000);
    let job = single.scrubs.pop().expect("the only segment is scrubbed");
    single.node.workers.scrubber.scrub(&job, &mut |_| {}).expect("it is intact, and needs no hint");
    let (name, end) = job.file();
    single.node.disk.rot(name, end - 10_000, 1).expect("the file exists");
    let error = single.node.workers.scrubber.scrub(&job, &mut |_| {}).expect_err("the value has changed");
    assert!(error.to_string().contains(name), "{error}");
}

#[test]
fn the_scrub_reaches_every_file_of_a_node_that_restarts_after_each_file() {
    let mut single = Single::new();
    single.fill();
    single.pass(3_000);
    let names = |jobs: &[ScrubJob]| jobs.iter().map(|job| job.file().0.to_owned()).collect::<BTreeSet<_>>();
    let mut single = Single::elect(single.restart());
    single.pass(20_000);
    let all = names(&single.scrubs);
    let mut first = BTreeSet::new();
    assert!(all.len() >= 4, "{all:?}");
    for random in 0..all.len() as u64 {
        let mut node = single.restart();
        node.replica.start_scrub_at(random);
        single = Single::elect(node);
        single.pass(20_000);
        first.extend(names(&single.scrubs[..1]));
        assert_eq!(names(&single.scrubs), all, "a node that keeps running scrubs all files");
    }
    assert_eq!(first, all);
}

#[test]
fn the_scrub_aims_at_its_round_and_reports_how_long_that_took() {
    let mut single = Single::with(Limits { scrub_round_ms: 20_000, ..Limits::default() });
    single.fill();
    single.pass(25_000);
    let rate = single.scrubs.pop().expect("a round has run").needed_rate;
    assert!((10..20).contains(&(single.node.replica.log.disk_bytes() / rate)), "{rate}");
    let round_ms = single.node.replica.scrub_round_ms();
    assert!((4_000..10_000).contains(&round_ms), "{round_ms}");
}

/// Returns how long a node that restarts after each `uptime` must lead until a key with this TTL has expired.
fn time_to_expire(ttl: u64, uptime: u64, stops_cleanly: bool) -> u64 {
    let mut single = Single::new();
    single.set_with_ttl(b"lock", b"1", ttl);
    // The write has taken three ticks.
    let mut led = 3 * TICK;
    while single.keys() > 0 {
        assert!(led < 3 * ttl, "the key never expires");
        if led.is_multiple_of(uptime) {
            if stops_cleanly {
                single.node.replica.handle(Event::Shutdown);
                while !single.node.replica.is_clock_saved() {
                    single.node.turn();
                }
            }
            single = Single::elect(single.restart());
        }
        single.pass(TICK);
        led += TICK;
    }
    led
}

#[test]
fn clean_restarts_take_no_time_from_a_ttl() {
    for (ttl, uptime) in [(500, 90), (3_000, 700), (8_000, 5_000)] {
        let led = time_to_expire(ttl, uptime, true);
        assert!((ttl..ttl + 50).contains(&led), "a TTL of {ttl} ms took {led} ms with restarts every {uptime} ms");
    }
}

#[test]
fn a_key_expires_on_a_node_that_is_killed_again_and_again() {
    for (ttl, uptime) in [(1_000, 250), (4_000, 1_000), (8_000, 5_000), (20_000, 9_000)] {
        let led = time_to_expire(ttl, uptime, false);
        assert!((ttl..=ttl * 14 / 10).contains(&led), "a TTL of {ttl} ms took {led} ms with kills every {uptime} ms");
    }
}

#[test]
fn an_idle_leader_writes_nothing_without_ttls_and_little_with_them() {
    let mut single = Single::new();
    single.write(&[Operation::Set { key: b"k", value: b"v" }]);
    let before = single.last_index();
    single.pass(30_000);
    single.node.replica.handle(Event::Shutdown);
    assert_eq!(single.last_index(), before);

    let mut single = Single::new();
    single.set_with_ttl(b"k", b"v", 3_600_000);
    single.pass(60_000);
    let before = single.last_index();
    assert!(before < 40, "{before} entries");
    single.pass(60_000);
    assert_eq!(single.last_index(), before + 6);
}
