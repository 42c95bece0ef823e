//! Tries a fuzz target on its inputs in `tests/fuzz/corpus`, without libFuzzer.

use crate::settings::{rounds, seed};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::path::Path;

/// A fuzz target's name, and its entry point, which returns whether the parser has accepted the input.
pub type Target = (&'static str, fn(&[u8]) -> bool);

/// Runs a target on each of its inputs, and on damaged copies. The target must accept the inputs that are named
/// `sound-*`: otherwise, fuzzing would not get past the parser's first checks.
pub fn check((name, run): Target) {
    let mut random = StdRng::seed_from_u64(seed());
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../fuzz/corpus").join(name);
    let entries = std::fs::read_dir(&folder).expect("each target has a corpus");
    let mut files: Vec<_> = entries.map(|entry| entry.expect("the corpus is readable").file_name()).collect();
    files.sort();
    for file in files {
        let input = std::fs::read(folder.join(&file)).expect("the corpus is readable");
        let is_sound = file.to_string_lossy().starts_with("sound-");
        assert!(run(&input) || !is_sound, "{name} refuses {}", file.display());
        for _ in 0..rounds(10, 1_000) {
            let at = random.random_range(0..input.len());
            run(&input[..at]);
            let mut damaged = input.clone();
            damaged[at] ^= 1 << random.random_range(0..8);
            run(&damaged);
        }
    }
}
