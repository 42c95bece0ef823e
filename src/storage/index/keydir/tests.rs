use super::*;
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::collections::BTreeMap;

fn value(version: u64) -> IndexedValue {
    let entry = ValueEntry::new(version, Location { segment: 1, offset: version as u32, bytes: 40 }, 3, false);
    IndexedValue { entry, expires_at: 0, collection: 0, length: 0 }
}

#[test]
fn it_behaves_like_an_ordered_map() {
    let seed: u64 = rand::random();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut model = BTreeMap::<Box<[u8]>, u64>::new();
    for _ in 0..random.random_range(0..3_000) {
        model.insert(format!("{:x}", random.next_u32() % 5_000).into_bytes().into(), 0);
    }
    let mut keydir = Keydir::from_sorted(model.keys().map(|key| (&**key, value(0))), 0);
    for version in 1..30_000 {
        let key: Box<[u8]> = format!("{:x}", random.next_u32() % 5_000).into_bytes().into();
        match random.random_range(0..3) {
            0 => {
                assert_eq!(keydir.remove(&key).map(|(value, _)| value.version), model.remove(&key), "seed {seed}");
            }
            _ => {
                keydir.put(&key, value(version));
                model.insert(key.clone(), version);
            }
        }
        assert_eq!(keydir.len(), model.len(), "seed {seed}");
        if version % 50 == 0 {
            let cursor = key.clone();
            let prefix = &key[..1];
            let page = keydir.page(prefix, &cursor).map(|(key, value)| (key, value.version));
            let expected = model.iter().filter(|(key, _)| key.starts_with(prefix) && **key > cursor);
            assert!(page.eq(expected.map(|(key, version)| (&**key, *version))), "seed {seed}, version {version}");
            assert_eq!(keydir.get(&key).map(|value| value.version), model.get(&key).copied(), "seed {seed}");
        }
    }
    assert!(keydir.page(b"", b"").map(|(key, _)| key).eq(model.keys().map(|key| &**key)), "seed {seed}");
}

#[test]
fn a_key_takes_little_more_than_its_bytes() {
    let seed: u64 = rand::random();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut keydir = Keydir::default();
    let empty = keydir.bytes();
    for version in 0..200_000 {
        keydir.put(&random.random::<[u8; 16]>(), value(version));
    }
    let bytes = (keydir.bytes() - empty) / 200_000;
    let ordered = keydir.ordered.bytes() / 200_000;
    assert!(bytes - 16 <= 56, "seed {seed}: {bytes} bytes for a key of 16");
    assert!(ordered <= 12, "seed {seed}: {ordered} bytes of them for the order");
    let mut again = Keydir::from_sorted(keydir.page(b"", b"").map(|(key, value)| (key, self::value(value.version))), 0);
    assert!(again.bytes() <= keydir.bytes(), "seed {seed}: {} bytes after a start", again.bytes());
    let keys: Vec<Vec<u8>> = keydir.page(b"", b"").map(|(key, _)| key.to_vec()).collect();
    let full = again.bytes();
    for key in &keys {
        assert!(again.remove(key).is_some());
    }
    for key in &keys {
        assert!(again.put(key, value(1)).is_none());
    }
    assert!(again.bytes() <= full + full / 5, "seed {seed}: {full} bytes became {}", again.bytes());
}

#[test]
fn expected_keys_reserve_no_more_capacity_than_growing_would_take() {
    let keys: Vec<[u8; 4]> =
        (0..20_000_u32).map(|number| std::array::from_fn(|digit| (number >> (24 - 8 * digit)) as u8)).collect();
    let pairs = || keys.iter().map(|key| (&key[..], value(1)));
    let alone = Keydir::from_sorted(pairs(), 0);
    let expecting = Keydir::from_sorted(pairs(), usize::MAX);
    assert!(
        expecting.table_bytes <= 3 * alone.table_bytes,
        "{} bytes, and {}",
        expecting.table_bytes,
        alone.table_bytes
    );
    assert!(expecting.get(&keys[19_999]).is_some() && expecting.len() == 20_000);
}

#[test]
fn an_emptied_keydir_frees_its_slots_and_tables_and_fills_again() {
    const KEYS: u64 = 600_000;
    let mut keydir = Keydir::default();
    let fill = |keydir: &mut Keydir, count| {
        for version in 1..=count {
            let entry = ValueEntry::new(version, Location::default(), 0, false);
            keydir.put(version.to_string().as_bytes(), IndexedValue { entry, expires_at: 0, collection: 0, length: 0 });
        }
    };
    fill(&mut keydir, KEYS);
    let full_tables = keydir.table_bytes;
    for version in 2..=KEYS {
        keydir.remove(version.to_string().as_bytes()).expect("it was put");
    }
    assert_eq!(keydir.slots.blocks.iter().map(Vec::capacity).sum::<usize>(), BLOCK);
    assert!(keydir.table_bytes < full_tables / 3, "{} of {full_tables} bytes", keydir.table_bytes);
    fill(&mut keydir, 3 * BLOCK as u64);
    for version in 1..=3 * BLOCK as u64 {
        assert_eq!(keydir.get(version.to_string().as_bytes()).map(|value| value.version), Some(version));
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "a failure must show its seed")]
fn after_any_deletes_names_take_at_most_a_block_for_each_length_above_their_bytes() {
    const NAME_BLOCK_BYTES_MAX: usize = 8 << 10;
    let seed = std::env::var("APEXKV_SEED").map_or_else(|_| rand::random(), |seed| seed.parse().expect("a number"));
    println!("APEXKV_SEED={seed}");
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let lengths = [random.random_range(5..32), random.random_range(32..512), 512];
    let mut keydir = Keydir::default();
    let mut bytes_max = keydir.slots.keys.bytes() + lengths.len() * NAME_BLOCK_BYTES_MAX;
    let mut live = Vec::<(Vec<u8>, u64)>::new();
    for round in 0..6 {
        for version in round * 2_000..(round + 1) * 2_000 {
            let length = lengths[random.random_range(0..lengths.len())];
            let key = format!("{version:0length$}").into_bytes();
            keydir.put(&key, value(version));
            bytes_max += key.len();
            live.push((key, version));
        }
        for _ in 0..random.random_range(0..=live.len()) {
            let at = [random.random_range(0..live.len()), 0, live.len() - 1][round as usize % 3];
            let (key, _) = live.remove(at);
            assert!(keydir.remove(&key).is_some());
            bytes_max -= key.len();
            assert!(keydir.slots.keys.bytes() <= bytes_max, "{} bytes", keydir.slots.keys.bytes());
        }
        for (key, version) in &live {
            assert_eq!(keydir.get(key).map(|value| value.version), Some(*version));
        }
        assert!(keydir.page(b"", b"").map(|(key, _)| key).is_sorted());
    }
}

impl Keydir {
    pub(in crate::storage::index) fn from_sorted<'a>(
        pairs: impl Iterator<Item = (&'a [u8], IndexedValue)>,
        more: usize,
    ) -> Keydir {
        let mut keys = SortedKeys::default();
        for (key, value) in pairs {
            keys.push(key, value);
        }
        keys.into_keydir(more)
    }
}
