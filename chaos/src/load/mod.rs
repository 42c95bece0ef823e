//! The workloads for a running cluster, and their verification. This module does not start or stop nodes, and from the
//! rest of the crate it imports only `screen`, `error` and `tls`. Data flows from top to bottom:
//!
//! | file | what it does |
//! |---|---|
//! | `writer` | writes to its own keys in a loop; `history` checks each response |
//! | `mixed` | sends and records operations on a few shared keys, through the client library or `direct` |
//! | `record` | stores the operations of the mixed clients |
//! | `bank` | transfers money between accounts, increments a counter and sets keys with a TTL |
//! | `ballast` | keeps small disks filled with large values |
//! | `redis` | Redis clients at every node: commands, transactions, scripts, subscriptions and job queues, with their checks |
//! | `coordination` | watchers, locks, leases and an exactly-once counter, with their checks |
//! | `etcd` | transactions, ranges and watches through the etcd API, with their checks |
//! | `session` | state shared by these threads; `outage` derives outages, `throughput` counts responses |
//! | `threads` | starts and stops the threads, and collects what they recorded as `Evidence` |
//! | `survivors` | judges each UNKNOWN and each closed subscriber by the state of its node |
//! | `proxied` | judges the errors and closes that the clients of a proxy have seen |
//! | `healing` | the result of the checks that follow the faults |
//! | `verify` | reads all keys back |
//! | `report` | computes the verdict; [`apexkv_chaos::linearizability`] checks the shared keys |
//! | `json` | renders the report as JSON |

pub(crate) mod ballast;
pub(crate) mod bank;
pub(crate) mod coordination;
mod direct;
mod etcd;
pub(crate) mod healing;
pub(crate) mod history;
pub(crate) mod json;
pub(crate) mod mixed;
pub(crate) mod outage;
pub(crate) mod proxied;
mod record;
pub(crate) mod redis;
pub(crate) mod report;
pub(crate) mod session;
pub(crate) mod survivors;
pub(crate) mod threads;
pub(crate) mod throughput;
pub(crate) mod verify;
pub(crate) mod writer;
