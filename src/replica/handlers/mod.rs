//! The methods of [`Replica`](crate::replica::Replica), by topic. Most files work on the data of the module with the
//! same name in the parent folder, which documents the rules.
//!
//! | file | what |
//! |---|---|
//! | `clients.rs`, `reads.rs` | writes enter the log or the hold queue; reads are confirmed |
//! | `control.rs` | the inputs that are no events |
//! | `direct_rounds.rs` | ReadIndex rounds that bypass the Raft thread |
//! | `read_lease.rs` | asks, grants and the setting of read leases |
//! | `read_only.rs` | which writes a read-only cluster refuses |
//! | `peers.rs` | messages and links of other nodes |
//! | `disk.rs`, `preparing.rs` | log writer jobs; whether the log has space |
//! | `headroom.rs` | the state of the disks and the index; which writes may use the last of the index |
//! | `own_room.rs` | counts this node's disk space |
//! | `room.rs` | which entries the disks have room for |
//! | `removers.rs` | when expiry, garbage collection and eviction may propose |
//! | `eviction.rs` | evicts cache entries, and holds writes meanwhile |
//! | `apply.rs` | applying committed entries, and replying |
//! | `handover.rs` | planned handovers, and shutdown |
//! | `placement.rs` | handovers to a voter that is nearer to a majority |
//! | `lineage.rs` | the source of a restored cluster; waiting for a related cluster |
//! | `time.rs`, `age.rs` | leader time and expiry; the staleness of the state |
//! | `lateness.rs` | timers and the election timeout on a busy machine |
//! | `orphans.rs` | garbage collection of the elements of deleted collections |
//! | `maintenance.rs`, `snapshots.rs`, `restart.rs` | file maintenance, snapshots, restarts after corruption |
//! | `retention.rs` | how much log is kept for members and archivers |
//! | `log_release.rs` | which log a leader gives up for a follower with little space |
//! | `snapshot_merges.rs` | merges before and during the transfer of a snapshot |
//! | `history.rs` | how long hints and merged files wait for the history |
//! | `comparison.rs` | the nodes' state hashes |
//! | `controller.rs`, `upgrade.rs` | membership changes; raising the feature level |

mod age;
mod apply;
mod clients;
mod comparison;
mod control;
mod controller;
mod direct_rounds;
mod disk;
mod eviction;
mod handover;
mod headroom;
mod history;
mod lateness;
mod lineage;
mod log_release;
mod maintenance;
mod orphans;
mod own_room;
mod peers;
mod placement;
mod preparing;
mod read_lease;
mod read_only;
mod reads;
mod removers;
mod restart;
mod retention;
mod room;
mod snapshot_merges;
mod snapshots;
mod time;
mod upgrade;
