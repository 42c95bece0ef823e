//! The files of the corpus, and random inputs made from them. A failure prints the shrunk input and the seed. Each run
//! has a new seed, unless `APEXKV_SEED` is set. The unit tests of the etcd port include this file too.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use std::fmt;
use std::path::{Path, PathBuf};

pub(crate) fn folder(target: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fuzz/corpus").join(target)
}

/// Returns all inputs of a target, with their names.
pub(crate) fn inputs(target: &str) -> Vec<(String, Vec<u8>)> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder(target)).expect("each target has a corpus") {
        let path = entry.expect("the corpus is readable").path();
        found.push((path.display().to_string(), std::fs::read(&path).expect("the corpus is readable")));
    }
    found.sort();
    found
}

/// Checks that the corpus has this input. With `APEXKV_BLESS`, writes it first.
pub(crate) fn check_kept(target: &str, name: &str, bytes: &[u8]) {
    let path = folder(target).join(name);
    if std::env::var_os("APEXKV_BLESS").is_some() {
        std::fs::create_dir_all(folder(target))
            .and_then(|()| std::fs::write(&path, bytes))
            .expect("the corpus can be written");
    }
    let kept = std::fs::read(&path).unwrap_or_default();
    assert!(kept == bytes, "{} does not match the format; regenerate it with `make bless`", path.display());
}

/// How an input differs from one of the corpus.
#[derive(Clone, Debug)]
enum Mutation {
    Set(usize, u8),
    Flip(usize, u8),
    Insert(usize, Vec<u8>),
    Remove(usize, usize),
    Repeat(usize, usize),
    Number(usize, u64),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let at = || 0..4096_usize;
    let number =
        prop_oneof![Just(u64::MAX), Just(1 << 63), Just(1 << 62), Just(u64::from(u32::MAX)), Just(1 << 31), 0..20_u64];
    prop_oneof![
        3 => (at(), any::<u8>()).prop_map(|(at, byte)| Mutation::Set(at, byte)),
        3 => (at(), 0..8_u8).prop_map(|(at, bit)| Mutation::Flip(at, 1 << bit)),
        1 => (at(), vec(any::<u8>(), 1..20)).prop_map(|(at, bytes)| Mutation::Insert(at, bytes)),
        1 => (at(), 1..40_usize).prop_map(|(at, count)| Mutation::Remove(at, count)),
        1 => (at(), 1..200_usize).prop_map(|(at, count)| Mutation::Repeat(at, count)),
        3 => (at(), number).prop_map(|(at, number)| Mutation::Number(at, number)),
    ]
}

fn mutate(input: &mut Vec<u8>, mutation: &Mutation) {
    let length = input.len().max(1);
    let stretch = |at: usize, count: usize| (at % length).min(input.len())..(at % length + count).min(input.len());
    match mutation {
        Mutation::Set(at, byte) => input.iter_mut().skip(at % length).take(1).for_each(|target| *target = *byte),
        Mutation::Flip(at, mask) => input.iter_mut().skip(at % length).take(1).for_each(|target| *target ^= mask),
        Mutation::Insert(at, bytes) => drop(input.splice(stretch(*at, 0), bytes.iter().copied())),
        Mutation::Remove(at, count) => drop(input.drain(stretch(*at, *count))),
        Mutation::Repeat(at, count) => input.extend_from_within(stretch(*at, *count)),
        Mutation::Number(at, number) => {
            input.iter_mut().skip(at % length).zip(number.to_le_bytes()).for_each(|(target, byte)| *target = byte);
        }
    }
}

/// An input that is printed on one line, as a byte string that can be saved as a corpus file.
#[derive(Clone)]
struct FuzzInput(Vec<u8>);

impl fmt::Debug for FuzzInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "b\"{}\"", self.0.escape_ascii())
    }
}

/// Generates arbitrary bytes, and mutated files of the corpus.
fn input(target: &'static str) -> impl Strategy<Value = FuzzInput> {
    let kept: Vec<Vec<u8>> = inputs(target).into_iter().map(|(_, bytes)| bytes).collect();
    let mutated = (prop::sample::select(kept), vec(mutation(), 0..6)).prop_map(|(mut bytes, mutations)| {
        mutations.iter().for_each(|mutation| mutate(&mut bytes, mutation));
        bytes
    });
    prop_oneof![1 => vec(any::<u8>(), 0..400), 4 => mutated].prop_map(FuzzInput)
}

/// Runs a target on `cases` inputs. On failure, prints the seed and the smallest failing input.
pub(crate) fn check(target: &'static str, cases: u32, run: &dyn Fn(&[u8])) {
    let seed = apexkv_kit::seed();
    let config = ProptestConfig {
        cases,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(seed),
        ..ProptestConfig::default()
    };
    let outcome = TestRunner::new(config).run(&input(target), |bytes| {
        run(&bytes.0);
        Ok(())
    });
    if let Err(error) = outcome {
        panic!("{target} with APEXKV_SEED={seed}: {error}");
    }
}
