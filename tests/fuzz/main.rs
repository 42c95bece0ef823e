//! The part of fuzzing that every test run includes: a replay of the corpus, and property tests that call the fuzz
//! targets with random bytes. `make fuzz` runs the same targets with coverage guidance.
//!
//! | module | contents |
//! |---|---|
//! | `targets` | the entry points, also compiled into `fuzzer.rs` |
//! | `corpus` | the valid inputs that seed the corpus, and the replay of all its files |
//! | `properties`, `random` | random inputs: arbitrary bytes, mutated corpus files, mutated data directories |
//!
//! Targets that need private items are unit tests: see `internal.rs`, `src/protocols/etcd/fuzzing`, and the modules
//! named `fuzzing` in the client.

mod corpus;
mod properties;
mod random;
mod targets;
