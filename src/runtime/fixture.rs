//! Lets long tests try a random sample of their cases. With `APEXKV_THOROUGH=1`, as in `make proof`, they try all.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub(crate) use apexkv_kit::{is_thorough, rounds, seed};

/// Picks one case at random from every `step` consecutive ones.
pub(crate) fn one_in<T>(step: usize, seed: u64, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let step = if is_thorough() { 1 } else { step };
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut cases = cases.into_iter();
    let mut picked = Vec::new();
    loop {
        let mut run: Vec<T> = cases.by_ref().take(step).collect();
        if run.is_empty() {
            return picked;
        }
        let at = random.random_range(0..run.len());
        picked.push(run.swap_remove(at));
    }
}

/// Fails unless these frames have the bytes that a release sent. `name` is their file in `tests/fixtures`, with one
/// frame per line in hexadecimal. `APEXKV_BLESS` creates a missing file, and never changes one.
pub(crate) fn assert_released_frames(name: &str, frames: &[Vec<u8>]) {
    let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name);
    let lines: Vec<String> = frames.iter().map(|frame| apexkv_client::text::hex(frame)).collect();
    if std::env::var_os("APEXKV_BLESS").is_some() && !path.exists() {
        std::fs::write(&path, lines.join("\n") + "\n").expect("the sources are writable");
    }
    let kept = std::fs::read_to_string(&path).expect("the frames are kept");
    assert_eq!(lines.len(), kept.lines().count(), "the number of frames in {name}");
    for ((line, kept), number) in lines.iter().zip(kept.lines()).zip(1..) {
        assert_eq!(line, kept, "line {number} of {name}");
    }
}
