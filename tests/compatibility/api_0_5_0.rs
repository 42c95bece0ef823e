//! The public API of apexkv-client, apexkv-chaos, apexkv in 0.5.0, where it is new. Written by `generate.py`; do not edit.

const _: () = { use apexkv_client::input::binary_size; };
const _: () = { fn probe(a: &str) -> Result<u64, String> { apexkv_client::input::binary_size(a) } };
const _: () = { use apexkv_client::input::decimal_size; };
const _: () = { fn probe(a: &str) -> Result<u64, String> { apexkv_client::input::decimal_size(a) } };
const _: () = { use apexkv_client::input::duration; };
const _: () = { fn probe(a: &str) -> Result<std::time::Duration, String> { apexkv_client::input::duration(a) } };
