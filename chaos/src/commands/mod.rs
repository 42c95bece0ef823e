//! One file per subcommand. A command combines the other modules: it starts nodes ([`crate::cluster`]), puts them under
//! load ([`crate::load`]), injects faults ([`crate::faults`]) and returns an exit code.
//!
//! | command | file | cluster | faults |
//! |---|---|---|---|
//! | (none) | [`attach`] | a running one | none |
//! | `run` | [`run`] | a scratch cluster, or a running one | by schedule |
//! | `demo` | [`demo`] | a scratch cluster | three killed leaders |
//! | `failover` | [`failover`] | a scratch cluster | killed or paused leaders, timed |
//! | `with-cluster` | [`with_cluster`] | a scratch cluster | none |
//! | `cluster` | [`local_cluster`] | nodes in this terminal, data is kept | none |
//! | `kill-leader` | [`kill_leader`] | a running one on this machine | one killed leader |
//!
//! [`conclude`] is the final phase of both `run` and [`attach`]: it reads the keys back, checks them and writes the
//! report. Before that, [`healing`] checks that the scratch cluster of `run` recovers.

pub(crate) mod attach;
mod backup;
mod conclude;
pub(crate) mod demo;
pub(crate) mod failover;
mod healing;
pub(crate) mod kill_leader;
pub(crate) mod local_cluster;
pub(crate) mod run;
mod sampling;
pub(crate) mod with_cluster;
