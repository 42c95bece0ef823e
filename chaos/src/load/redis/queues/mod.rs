//! Job queues and other collections, used through the Redis protocol at every node.
//!
//! | file | what it does |
//! |---|---|
//! | `findings` | the counts and violations of all clients |
//! | `features` | finds out what the cluster supports |
//! | `losses` | matches each lost job with its own abandoned pop; no I/O |
//! | `checker` | records what happens to each job of a queue, and checks it; no I/O |
//! | `jobs` | pushes jobs, and takes them with BLMOVE or BRPOP |
//! | `mirror` | keeps the same items in a list, a sorted set, a hash and a set; every read must find them equal |
//! | `rest` | after the load: drains the queues, and waits until no orphan and no receipt is left |
//! | `clients` | starts and stops the threads |

mod checker;
pub(crate) mod clients;
mod features;
pub(crate) mod findings;
mod jobs;
mod losses;
mod mirror;
mod rest;
