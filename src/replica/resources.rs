//! Derives the cluster's disk space and memory from the reports of its voters.
//!
//! A write needs the disks of a majority only. But a follower cannot refuse an entry for lack of memory, so the leader
//! takes only the keys and entries that every voter can hold.

use crate::raft::NodeId;
use crate::replica::headroom::DiskSpace;
use crate::replica::room::SpaceReport;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// A voter's memory counts through its restart. A voter that stays away no longer limits the others.
const MEMORY_STALE_AFTER: Duration = Duration::from_secs(60);
/// A restart frees the memory of a voter's clients, so a silent voter soon ceases to stop producers.
const STOP_STALE_AFTER: Duration = Duration::from_secs(5);
/// The room on the disks is the largest of so many samples. Unfinished and discarded files lower a sample.
const ROOM_SAMPLES: usize = 30;

/// The last report of a voter. The default stands for a voter that has not reported.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct VoterResources {
    pub(crate) node: Option<NodeId>,
    pub(crate) age: Duration,
    pub(crate) applied: u64,
    pub(crate) disk: DiskSpace,
    /// `None` up to release 0.5.0.
    pub(crate) space: Option<SpaceReport>,
    /// The size of the log and the data files; 0 until the voter has counted them.
    pub(crate) file_bytes: u64,
    pub(crate) memory_bytes: Option<u64>,
    pub(crate) free_memory: Option<u64>,
    /// Whether its keys leave room to read its largest record, as from 0.5.0 on.
    pub(crate) keeps_room_for_records: bool,
    pub(crate) index_capacity: Option<u64>,
    pub(crate) index_stop: Option<u64>,
}

impl VoterResources {
    fn disk_without_files(&self) -> DiskSpace {
        if self.file_bytes == 0 {
            return DiskSpace::UNKNOWN;
        }
        let DiskSpace { free, size } = self.disk;
        DiskSpace::measured(free.saturating_add(self.file_bytes).min(size), size)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerDisk {
    pub(crate) node: NodeId,
    pub(crate) disk: DiskSpace,
    pub(crate) applied: u64,
    pub(crate) file_bytes: u64,
    pub(crate) report: Option<SpaceReport>,
}

/// The reports of all voters, as one node knows them.
#[derive(Debug, Default)]
pub(crate) struct ClusterResources {
    /// `None` on a learner.
    pub(crate) own: Option<VoterResources>,
    pub(crate) peers: Vec<VoterResources>,
}

impl ClusterResources {
    /// The disks of the other voters that have reported.
    pub(crate) fn peers_disks(&self) -> Arc<[PeerDisk]> {
        let disk_of = |peer: &VoterResources| {
            let VoterResources { node, disk, applied, file_bytes, space, .. } = *peer;
            Some(PeerDisk { node: node?, disk, applied, file_bytes, report: space })
        };
        self.peers.iter().filter_map(disk_of).collect()
    }

    /// The least memory among the other voters.
    pub(crate) fn peers_memory_bytes(&self) -> Option<u64> {
        self.recent_peers().filter_map(|peer| peer.memory_bytes).min()
    }

    /// The least free memory among the other voters.
    pub(crate) fn peers_free_memory(&self) -> Option<u64> {
        self.recent_peers().filter_map(|peer| peer.free_memory).min()
    }

    pub(crate) fn peers_keep_room_for_records(&self) -> bool {
        self.recent_peers().all(|peer| peer.keeps_room_for_records)
    }

    /// The size of the index that each of the other voters can hold.
    pub(crate) fn peers_index_capacity(&self) -> Option<u64> {
        self.recent_peers().filter_map(|peer| peer.index_capacity).min()
    }

    /// The least size of the index at which another voter would have only the reserve of its memory left.
    pub(crate) fn peers_index_stop(&self) -> Option<u64> {
        self.peers.iter().filter(|peer| peer.age < STOP_STALE_AFTER).filter_map(|peer| peer.index_stop).min()
    }

    fn voters(&self) -> impl Iterator<Item = &VoterResources> {
        self.own.iter().chain(&self.peers)
    }

    fn recent_peers(&self) -> impl Iterator<Item = &VoterResources> {
        self.peers.iter().filter(|peer| peer.age < MEMORY_STALE_AFTER)
    }
}

/// The space that a majority of the disks has for this cluster's files. Eviction steers by it.
#[derive(Debug, Default)]
pub(crate) struct DiskRoom {
    /// The newest sample is the first.
    samples: VecDeque<u64>,
}

impl DiskRoom {
    pub(crate) fn sample(&mut self, cluster: &ClusterResources) {
        let majority = DiskSpace::of_majority(cluster.voters().map(VoterResources::disk_without_files).collect());
        if majority != DiskSpace::UNKNOWN {
            self.samples.truncate(ROOM_SAMPLES - 1);
            self.samples.push_front(majority.free);
        }
    }

    pub(crate) fn bytes(&self) -> Option<u64> {
        self.samples.iter().copied().max()
    }
}

#[cfg(test)]
mod tests;
