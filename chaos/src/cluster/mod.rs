//! Runs nodes as local processes. Each node is the real server binary with its ordinary command line, treated as a
//! black box.
//!
//! | file | what it does |
//! |---|---|
//! | `members` | ids, addresses, data directories and command lines |
//! | [`disks`] | a small file system for each node |
//! | `ports` | checks and finds free ports |
//! | `process` | starts, signals and stops the processes of one cluster |
//! | [`network`] | proxies between the nodes, which can hold back data, delay it or break connections |
//! | [`proxy`] | an `apexkv proxy` for the Redis clients |
//! | [`read_leases`] | turns read leases on, and counts the reads that they serve |
//! | [`scratch`] | a temporary cluster for one run, built from all of the above |
//! | [`status`] | queries the STATUS of nodes and finds the leader |

pub(crate) mod disks;
mod members;
pub(crate) mod network;
mod ports;
mod process;
pub(crate) mod proxy;
pub(crate) mod read_leases;
pub(crate) mod scratch;
pub(crate) mod status;

pub(crate) use members::{BROWSE_VARIABLE, generate_certificates, members, quote, server_binary};
pub(crate) use ports::check_free;
pub(crate) use process::{LocalCluster, NodeExit, SHUTDOWN_TIMEOUT, describe, leash};
