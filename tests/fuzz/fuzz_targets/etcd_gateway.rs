//! The cargo-fuzz binary for the target `etcd_gateway`; see `src/protocols/etcd/fuzzing`.
#![no_main]

#[path = "../targets/memory.rs"]
mod memory;

libfuzzer_sys::fuzz_target!(|data: &[u8]| apexkv::fuzz("etcd_gateway", data, |limit, work| memory::bounded(
    limit, work
)));
