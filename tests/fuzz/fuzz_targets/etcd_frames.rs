//! The cargo-fuzz binary for the target `etcd_frames`; see `src/protocols/etcd/fuzzing`.
#![no_main]

#[path = "../targets/memory.rs"]
mod memory;

libfuzzer_sys::fuzz_target!(|data: &[u8]| apexkv::fuzz("etcd_frames", data, |limit, work| memory::bounded(
    limit, work
)));
