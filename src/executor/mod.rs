//! Runs read-modify-write commands, with optimistic concurrency and group commit. Applying an entry only compares
//! versions and computes nothing. So the leader runs such commands before they reach the log, and writes their results
//! on the condition that what they read is unchanged.
//!
//! The commands that run together are a *batch*. Those that share a key or a client form a *group*, and each group
//! becomes one entry. Until that entry is applied, further commands on its keys or from its clients wait; all others
//! proceed. If a condition fails, the group's commands run again. The throughput of a hot counter is therefore not
//! limited by the commit latency, and a client's commands keep their order.
//!
//! Solo jobs have their own thread and scheduler, so that they run beside scripts. To each scheduler, the other's
//! entries are like direct writes: they may cause conflicts, and they wait while their keys are reserved.
//!
//! | file | contents |
//! |---|---|
//! | `job` | the jobs that the scheduler runs, and their outcomes |
//! | `scheduler` | which commands run together, and what happens when their entry is answered; no threads or clocks |
//! | `client_turn` | runs one client's commands in a batch, and says why the next command must wait |
//! | `ran` | one run of a job: its result, and what its entry records of it |
//! | `entries` | turns groups into records |
//! | `numbered` | which replies to forwarded requests the entries record |
//! | `solo` | jobs that get an entry of their own, such as etcd's writes |
//! | `turn`, `source` | the steps of an executor's turn, and the store as a batch sees it; no threads or clocks |
//! | `inbox`, `thread` | an executor thread and its messages |
//! | `cold_jobs`, `loader` | jobs that wait for values outside the page cache, and the thread that reads those |
//! | `pace` | reports long work, and lets its replies out before the next batch |
//! | `places` | the keys for which a waiting command keeps its place |
//! | `reservations`, `reserved_keys` | the keys that a command reserves after conflicts, and the writers that wait for them |

mod client_turn;
mod cold_jobs;
pub(crate) mod entries;
#[cfg(any(test, fuzzing))]
#[cfg_attr(not(test), allow(dead_code, reason = "the fuzz targets use only a part of it"))]
pub(crate) mod fixture;
pub(crate) mod inbox;
pub(crate) mod job;
pub(crate) mod loader;
pub(crate) mod numbered;
mod pace;
mod places;
mod ran;
pub(crate) mod reservations;
pub(crate) mod reserved_keys;
pub(crate) mod scheduler;
mod shortage;
pub(crate) mod solo;
pub(crate) mod source;
pub(crate) mod thread;
pub(crate) mod turn;

#[cfg(test)]
mod tests;
