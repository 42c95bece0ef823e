//! The environment variables that say which cases a test tries.

use std::str::FromStr;

/// Returns the value of an environment variable, unless it is missing or empty. Panics if it is no `T`.
pub fn setting<T: FromStr>(name: &str) -> Option<T> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty())?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a valid {}", std::any::type_name::<T>())))
}

/// Returns `APEXKV_SEED`, with which a failure is reproduced.
pub fn fixed_seed() -> Option<u64> {
    setting("APEXKV_SEED")
}

/// Returns [`fixed_seed`] or a random seed, and prints it.
pub fn seed() -> u64 {
    let seed = fixed_seed().unwrap_or_else(rand::random);
    eprintln!("APEXKV_SEED={seed}");
    seed
}

/// Whether long tests try all their cases, instead of a sample. `make proof` sets `APEXKV_THOROUGH=1` for that.
pub fn is_thorough() -> bool {
    setting("APEXKV_THOROUGH") == Some(1)
}

/// Chooses the length of a long test; see [`is_thorough`].
pub fn rounds<T>(quick: T, thorough: T) -> T {
    if is_thorough() { thorough } else { quick }
}
