//! The deterministic cluster simulator.
//!
//! It runs whole clusters of the real replica, log, store and recovery code on one thread, with simulated disks, links,
//! clients and clocks. A seed determines the cluster, the faults and the order in which all work completes.
//!
//! | module | contents |
//! |---|---|
//! | `plan`, `random` | what a seed determines before the run: settings, environment and fault schedule |
//! | `world` | nodes, links, clients and the event queue |
//! | `faults` | fault injection and healing |
//! | `oracles` | the invariants that are checked after every step and at the end |
//! | `runs` | the tests (many seeds, and hand-written schedules) and their reports |
//!
//! The simulator needs private items, so it is part of the server crate's unit tests. `make sim` runs it, and
//! `runs/kinds.rs` lists the kinds of seeds.
//!
//! | variable | effect |
//! |---|---|
//! | `APEXKV_SEED=n` | replays one seed and prints its plan |
//! | `APEXKV_FAULTS=1,4` | keeps only these faults of the replayed seed |
//! | `APEXKV_SEEDS`, `APEXKV_FIRST` | the number of seeds to run, and the first one |
//! | `APEXKV_SECONDS` | begins no further seed of a kind after this time |
//! | `APEXKV_THREADS` | the number of threads |
//! | `APEXKV_FAILURES` | stops after this many seeds have failed |
//! | `APEXKV_SHRINK` | the number of runs that may be spent on shrinking a failing schedule |
//! | `APEXKV_PROGRESS=1` | shows a progress bar on a terminal, and periodic lines elsewhere |

mod faults;
mod oracles;
mod plan;
mod random;
mod runs;
mod world;
