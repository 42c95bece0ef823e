//! Lets long tests try a random sample of their cases. With `APEXKV_THOROUGH=1`, as in `make proof`, they try all.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub(crate) fn is_thorough() -> bool {
    std::env::var_os("APEXKV_THOROUGH").is_some_and(|value| value == "1")
}

/// Returns how many rounds a test should run.
pub(crate) fn rounds(quick: u64, thorough: u64) -> u64 {
    if is_thorough() { thorough } else { quick }
}

/// Returns `APEXKV_SEED` or a random seed, and prints it so that a failure can be reproduced.
pub(crate) fn seed() -> u64 {
    let seed = std::env::var("APEXKV_SEED").map_or_else(|_| rand::random(), |text| text.parse().expect("APEXKV_SEED is a number"));
    eprintln!("APEXKV_SEED={seed}");
    seed
}

/// Picks one case at random from every `step` consecutive ones.
pub(crate) fn one_in<T>(step: usize, seed: u64, cases: impl IntoIterator<Item = T>) -> Vec<T> {
    let step = if is_thorough() { 1 } else { step };
    let (mut random, mut cases) = (ChaCha8Rng::seed_from_u64(seed), cases.into_iter());
    let draw = || {
        let mut run: Vec<T> = cases.by_ref().take(step).collect();
        (!run.is_empty()).then(|| run.swap_remove(random.random_range(0..run.len())))
    };
    std::iter::from_fn(draw).collect()
}
