//! End-to-end tests of the `apexkv-chaos` binary. The cluster is a fake: in-process nodes that speak the client
//! protocol and, on request, lose writes, return stale values or stop. Where only processes matter, shell scripts stand
//! in for the server.
//!
//! `attach` tests the load and its verdict, `coordination` the watches, locks, leases and counter in it,
//! `local_cluster` the node processes, `kill_leader` that command, `usage` invalid command lines, and `releases`
//! compatibility of the command line.

mod attach;
mod coordination;
mod fake;
mod kill_leader;
mod local_cluster;
mod program;
mod releases;
mod usage;
