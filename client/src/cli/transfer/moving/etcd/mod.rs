//! A move in etcd's protocol, which both sides speak. A pass and each round copy the source's state at one revision.
//!
//! | file | what it does |
//! |---|---|
//! | `link` | calls to one side |
//! | `feed` | watches for the names of changed keys |
//! | `writer` | stores batches, each conditional on the marker and the ledger |
//! | `saving` | writes the target's keys to the undo file |
//! | `v2` | looks for keys of the v2 API |
//! | `revisions` | raises the target's revision above the source's |
//! | `leases` | grants, renews and revokes the source's leases at the target |
//! | `mover` | makes passes and rounds |
//! | `fence` | the alarm that fences an etcd |
//! | `check`, `verify` | run these commands |

mod check;
mod feed;
mod fence;
mod leases;
mod link;
mod mover;
mod revisions;
mod saving;
mod v2;
mod verify;
mod writer;

pub(super) use check::check;
pub(super) use fence::open_fence;
pub(super) use mover::EtcdMover;
pub(super) use verify::verify;
