//! Leaders that crash, freeze, or temporarily lose their links or disks, under load. No acknowledged write is lost, and
//! no client reads a stale value.
//!
//! | file | covers |
//! |---|---|
//! | `failover` | leaders that are killed or paused |
//! | `read_leases` | reads without a ReadIndex round, across a pause, a transfer and a restart |
//! | `follower_reads` | reads that followers and learners answer themselves |
//! | `partitions` | network partitions |
//! | `slow_links` | links that take seconds to carry a value |
//! | `stalls` | disks that hang for seconds |
//! | `busy` | nodes that run late |
//! | `quiet` | maintenance without writes |
//! | `handover` | Redis clients and subscribers of all nodes, during a leadership transfer or a crash |
//! | `redis` | Redis clients of followers |
//! | `exactly_once` | the true replies to Redis pipelines, through every kind of failover |
//! | `values` | TTLs, counters, stale reads |

mod busy;
mod exactly_once;
mod failover;
mod follower_reads;
mod handover;
mod partitions;
mod quiet;
mod read_leases;
mod redis;
mod slow_links;
mod stalls;
mod values;
