//! The public API of apexkv-client, apexkv-chaos, apexkv in 0.4.0, where it is new. Written by `generate.py`; do not edit.

const _: () = { fn probe<X: apexkv::storage::disk::Mapping>(a: &X, b: u64, c: usize) -> bool { X::is_cached(a, b, c) } };
const _: () = { fn probe<X: apexkv::storage::disk::Mapping>(a: &X, b: u64, c: usize) { X::start_read(a, b, c) } };
