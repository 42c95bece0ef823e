use super::*;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

#[test]
fn keys_read_back_unchanged_after_random_adds_and_removes() {
    let seed: u64 = rand::random();
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut keys = KeyBytes::default();
    let mut model = Vec::<(KeyRef, Vec<u8>)>::new();
    let empty = keys.bytes();
    for _ in 0..20_000 {
        if random.random_bool(0.4) && !model.is_empty() {
            let (name, key) = model.swap_remove(random.random_range(0..model.len()));
            assert_eq!(keys.get(name), key, "seed {seed}");
            if let Some(moved) = keys.remove(name) {
                model.iter_mut().rfind(|(other, _)| *other == moved).expect("a live key has moved").0 = name;
            }
        } else {
            let length = [16, 16, 1, 511, 512, 513, 3000][random.random_range(0..7)];
            let key: Vec<u8> = (0..length).map(|_| random.random()).collect();
            model.push((keys.add(&key), key));
        }
    }
    assert!(model.iter().all(|(name, key)| keys.get(*name) == key), "seed {seed}");
    let live: usize = model.iter().map(|(_, key)| key.len()).sum();
    assert!(keys.bytes() - empty < live * 3 / 2 + 100_000, "seed {seed}: {} bytes for {live}", keys.bytes() - empty);
}

#[test]
fn many_keys_of_one_length_take_little_more_than_their_bytes() {
    let mut keys = KeyBytes::default();
    let names: Vec<KeyRef> = (0..100_000u128).map(|key| keys.add(&key.to_le_bytes())).collect();
    assert!(keys.bytes() < 1_700_000, "{}", keys.bytes());
    assert!((0..100_000u128).zip(names).all(|(key, name)| keys.get(name) == key.to_le_bytes()));
}
