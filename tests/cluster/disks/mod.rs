//! The nodes' disks: corruption, full disks, snapshots and backups.
//!
//! | file | covers |
//! |---|---|
//! | `repair` | corrupt logs that are repaired from the other nodes, or refused |
//! | `corruption_matrix` | combinations of corrupt copies of entries |
//! | `divergence` | nodes whose state does not match their log |
//! | `full_disk` | full disks, on file systems of a few megabytes |
//! | `snapshots` | followers that need entries that are no longer in the log |
//! | `backups` | backups of a cluster under load, and clusters restored from them |
//! | `archives` | continuous backups, restores to a point in time, and undoing an accident |
//! | `sources` | restores from several sources, rehearsals, and the record of a copy |
//! | `pipelines` | backups on standard input and output, and their verification |
//! | `migration` | data directories and backups from commit 5e1ee27 |
//! | `releases` | data directories, backups and archives from 0.2.0 on |

mod archives;
mod backups;
mod corruption_matrix;
mod divergence;
#[path = "../../fixtures/mod.rs"]
mod fixtures;
mod full_disk;
mod migration;
mod pipelines;
mod releases;
mod repair;
mod snapshots;
mod sources;
pub(crate) mod unpacked;
