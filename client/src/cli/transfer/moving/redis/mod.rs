//! A move in the Redis protocol, which both sides speak.
//!
//! | file | what it does |
//! |---|---|
//! | `link` | a connection that comes back only to the same server; lists and reads keys |
//! | `feed` | receives the names of changed keys |
//! | `writer` | stores batches, each conditional on the marker |
//! | `mover` | makes passes and rounds |
//! | `streams`, `libraries` | copy what changes without an announcement |
//! | `fence` | the fences of a Redis and of the cluster |
//! | `check`, `verify`, `digest` | run these commands; reduce a key to what `verify` compares |

mod check;
mod digest;
mod feed;
mod fence;
mod libraries;
mod link;
mod mover;
mod streams;
mod verify;
mod writer;

pub(super) use check::check;
pub(super) use fence::open_fence;
pub(super) use link::Link;
pub(super) use mover::RedisMover;
pub(super) use verify::verify;
