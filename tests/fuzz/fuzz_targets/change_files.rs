//! The cargo-fuzz binary for the target `change_files`; see `targets/mod.rs`.
#![no_main]

#[allow(dead_code, reason = "each binary uses only one target")]
#[path = "../targets/mod.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|data: &[u8]| targets::archive::change_files(data));
