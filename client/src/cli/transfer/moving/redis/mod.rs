//! A move in the Redis protocol, which both sides speak.
//!
//! | file | what it does |
//! |---|---|
//! | `link` | a connection that comes back only to the same server; lists and reads keys |
//! | `feed` | receives the names of changed keys |
//! | `writer`, `transaction` | gather batches; apply each, conditional on the marker and the ledger |
//! | `stamps` | reads whether the target's keys have changed |
//! | `rests` | keeps a large, busy key from being copied all the time |
//! | `health`, `replicas` | notice failovers and evictions; find and dial the replicas of a Redis |
//! | `durability` | waits for the disk and the replicas of a target |
//! | `mover` | makes passes and rounds |
//! | `streams`, `libraries` | copy what changes without an announcement |
//! | `fence` | the fences of a Redis and of the cluster |
//! | `check`, `verify`, `digest` | run these commands; reduce a key to what `verify` compares |

mod check;
mod digest;
mod durability;
mod feed;
mod fence;
mod health;
mod libraries;
mod link;
mod mover;
mod replicas;
mod rests;
mod stamps;
mod streams;
mod transaction;
mod verify;
mod writer;

pub(super) use check::check;
pub(super) use fence::open_fence;
pub(super) use link::Link;
pub(super) use mover::RedisMover;
pub(super) use verify::verify;
