//! The workloads for watches, locks, leases and exactly-once writes. Their checkers do no I/O, and run while the load
//! does.
//!
//! | file | what it does |
//! |---|---|
//! | `findings` | the counts and violations of all clients |
//! | `features` | finds out what the cluster supports |
//! | `watched` | writes the watched keys, and learns the outcome of every write |
//! | `watchers` | watches them at every node; `watch_checker` compares what arrives with the writes |
//! | `locks` | competes for one lock; `lock_checker` checks the holders and their tokens |
//! | `leases` | grants, renews, revokes and abandons leases; `lease_checker` checks when their keys vanish |
//! | `counter` | increments a counter exactly once, and checks the sum |
//! | `clients` | starts and stops the threads |

pub(crate) mod clients;
pub(crate) mod counter;
mod features;
pub(crate) mod findings;
mod lease_checker;
mod leases;
mod lock_checker;
mod locks;
mod watch_checker;
mod watched;
mod watchers;
