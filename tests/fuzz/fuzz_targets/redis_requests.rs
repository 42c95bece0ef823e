//! The cargo-fuzz binary for the target `redis_requests`; see `targets/mod.rs`.
#![no_main]

#[allow(dead_code, reason = "each binary uses only one target")]
#[path = "../targets/mod.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|data: &[u8]| targets::client::redis_requests(data));
