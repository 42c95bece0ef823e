//! Tests of the Raft core, without threads, sockets or files.
//!
//! | module | contents |
//! |---|---|
//! | `host` | one member: the core, an in-memory log, and a disk that completes writes on demand |
//! | `network` | packets in flight, on two links per pair and direction |
//! | `oracle` | invariants across all members, checked after every input |
//! | `cluster` | combines the three; every input goes through it |
//! | `random` | seeded runs that mix all faults |
//! | `arbitrary`, `inputs` | arbitrary inputs to a single member; the input type is shared with the fuzzer |
//! | `command`, `scripts` | the parser and the runner of the golden scripts |

mod arbitrary;
mod cluster;
mod command;
mod host;
#[path = "../fuzz/targets/inputs.rs"]
mod inputs;
mod network;
mod oracle;
mod random;
mod scripts;
