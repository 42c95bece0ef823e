//! Selects the injected bug. Only the copy of the project that `tests/bugbank.py` makes has this file, as
//! `src/bugbank.rs`.

/// Whether the environment names this bug in `APEXKV_BUG`.
pub(crate) fn planted(number: u32) -> bool {
    static PLANTED: std::sync::OnceLock<Option<u32>> = std::sync::OnceLock::new();
    *PLANTED.get_or_init(|| std::env::var("APEXKV_BUG").ok().and_then(|text| text.parse().ok())) == Some(number)
}
