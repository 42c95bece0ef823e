//! The part of fuzzing that every test run includes: a replay of the corpus, and property tests that call the fuzz
//! targets with random bytes. `make fuzz` runs the same targets with coverage guidance.
//!
//! | module | contents |
//! |---|---|
//! | `targets` | the entry points, also compiled into the cargo-fuzz binaries |
//! | `corpus` | the valid inputs that seed the corpus, and the replay of all its files |
//! | `properties`, `random` | random inputs: arbitrary bytes, mutated corpus files, mutated data directories |
//!
//! The targets of the etcd port are unit tests, in `src/protocols/etcd/fuzzing`.

mod corpus;
mod properties;
mod random;
mod targets;
