//! Tests of a sole voter whose cache meets the measured bounds of the index.

use super::collections::upgraded;
use super::*;
use crate::replica::eviction::EvictionRules;
use crate::replica::resources::{ClusterResources, DiskRoom, VoterResources};
use crate::storage::files::expiry_field::{REAL, mark_evictable};
use crate::storage::files::space_use::SpaceUse::{Accumulating, Bookkeeping, Consuming};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const FULL_BYTES: u64 = 2 << 20;

/// All keys have one length, so their number stands for their bytes.
struct Cache {
    alone: Alone,
    random: ChaCha8Rng,
    key_bytes: usize,
}

impl Cache {
    fn filled(seed: u64) -> Cache {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let key_bytes = random.random_range(300..800);
        let mut cache = Cache { alone: upgraded(Limits::default()), random, key_bytes };
        cache.allocate_hash_tables();
        while cache.index_bytes() < FULL_BYTES {
            assert!(cache.write(100));
        }
        cache
    }

    /// Each of the index's 4,096 hash tables takes memory from its first key on. In a cache of a few thousand keys, the
    /// unused tables would later displace several percent of the keys.
    fn allocate_hash_tables(&mut self) {
        for round in 0..200 {
            let mut records = Vec::new();
            for number in 0..80 {
                let key = format!("{round}:{number}").into_bytes();
                encode_operation(&mut records, &Operation::Set { key: &key, value: b"" });
                encode_operation(&mut records, &Operation::Delete { key: &key });
            }
            let requests = (0..160).map(|slot| Request::Write { slot }).collect();
            self.alone.outcome_of(batch(requests, records));
        }
    }

    /// A large write can need several groups of evictions, and one group is in flight at a time.
    fn finish_eviction(&mut self) {
        for _ in 0..50 {
            if !self.alone.replica.finish_eviction() && self.alone.replica.evictor.victims_in_flight == 0 {
                return;
            }
            self.alone.pass(1);
        }
        panic!("the eviction does not end");
    }

    fn index_bytes(&self) -> u64 {
        self.alone.replica.applier.index_bytes()
    }

    fn keys(&self) -> u64 {
        self.alone.replica.applier.store().keys()
    }

    fn measure(&mut self, capacity: u64, stop: Option<u64>) {
        let mut surroundings = Surroundings {
            own_index_capacity: Some(capacity),
            eviction_rules: Some(Arc::new(EvictionRules { settings: Vec::new(), prefixes: Vec::new() })),
            ..Surroundings::default()
        };
        let peer = VoterResources { index_stop: stop, ..VoterResources::default() };
        surroundings.take_reports(&ClusterResources { own: None, peers: vec![peer] }, &DiskRoom::default());
        self.alone.replica.set_surroundings(surroundings);
    }

    /// Returns whether `count` new entries were accepted. No time passes, so no wait can end by a timeout.
    fn write(&mut self, count: u64) -> bool {
        let mut records = Vec::new();
        for _ in 0..count {
            let mut key = self.random.random::<u64>().to_string().into_bytes();
            key.resize(self.key_bytes, b'k');
            let life = mark_evictable(REAL + self.random.random_range(3_600_000..7_200_000));
            encode_operation(&mut records, &Operation::SetWithLife { key: &key, value: b"v", life });
        }
        let requests = (0..count).map(|slot| Request::Write { slot }).collect();
        let timed = self.alone.replica.node().term();
        matches!(self.alone.outcome_of(ClientBatch { timed, ..batch(requests, records) }), Outcome::Written { .. })
    }
}

#[expect(clippy::print_stdout, reason = "a failure must show its seed")]
fn change_capacity_under_writes(seed: u64) {
    println!("APEXKV_SEED={seed}");
    let mut cache = Cache::filled(seed);
    let mut most_keys = cache.keys();
    let mut bytes_max = cache.index_bytes();
    for _ in 0..150 {
        // As on a real node, the capacity follows the index.
        let capacity = cache.index_bytes() * cache.random.random_range(50..115) / 100;
        let stop = cache.random.random_bool(0.1).then_some(capacity / 2);
        cache.measure(capacity, stop);
        bytes_max = bytes_max.max(capacity / 10 * 9);
        let evicted = cache.alone.replica.evictor.evicted;
        cache.alone.pass(5);
        assert_eq!(cache.alone.replica.evictor.evicted, evicted, "keys are evicted without a write");
        for _ in 0..cache.random.random_range(0..3) {
            let count = [1, 1, 10, 100][cache.random.random_range(0..4)];
            assert_eq!(cache.write(count), stop.is_none(), "only the stop refuses a write");
        }
        cache.alone.pass(5);
        cache.finish_eviction();
        // A group takes a percent. Blocks of names and the tables of the index change in steps.
        assert!(cache.keys() >= most_keys * 97 / 100, "{} of {most_keys} keys are left", cache.keys());
        assert!(cache.index_bytes() <= bytes_max, "the index has grown to {} bytes", cache.index_bytes());
        most_keys = most_keys.max(cache.keys());
    }
    assert!(cache.alone.replica.evictor.evicted > 0);
}

#[test]
fn below_the_ceiling_eviction_frees_only_what_writes_add() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().expect("a number"));
    for _ in 0..number("APEXKV_SEEDS").unwrap_or(1) {
        change_capacity_under_writes(number("APEXKV_SEED").unwrap_or_else(rand::random));
    }
}

#[test]
fn a_lowered_ceiling_evicts_without_writes_even_at_the_stop() {
    let mut cache = Cache::filled(1);
    cache.measure(FULL_BYTES, Some(FULL_BYTES / 4));
    cache.alone.replica.limits.index_bytes = FULL_BYTES / 2;
    cache.alone.pass(100);
    assert!((43..45).contains(&(cache.index_bytes() * 100 / FULL_BYTES)), "{}", cache.index_bytes());
}

#[test]
fn workers_keep_their_headroom_far_beyond_the_stop() {
    let mut cache = Cache::filled(1);
    cache.measure(2 * FULL_BYTES, Some(FULL_BYTES / 2));
    assert_eq!(cache.alone.admitted(), [Consuming, Bookkeeping, Accumulating]);
    assert!(!cache.alone.replica.is_cache_at_capacity());
}
