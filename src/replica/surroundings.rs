//! The facts that a replica needs but cannot find out, because it measures nothing and reads no values. Other threads
//! publish them in one place, and the replica gets a copy at the start of each turn.

use crate::replica::eviction::EvictionRules;
use crate::replica::headroom::DiskSpace;
use crate::replica::resources::{ClusterResources, DiskRoom, PeerDisk};
use crate::storage::files::reserve::HeldSpace;
use parking_lot::Mutex;
use std::sync::Arc;

/// By default, nothing is measured, and so nothing is short.
#[derive(Clone, Debug, Default)]
pub(crate) struct Surroundings {
    pub(crate) own_disk: DiskSpace,
    pub(crate) own_sample: Option<DiskSample>,
    pub(crate) peers_disks: Arc<[PeerDisk]>,
    /// The space that a majority of the disks has for this cluster's files.
    pub(crate) disk_room: Option<u64>,
    /// The size of the index that this node's memory can hold.
    pub(crate) own_index_capacity: Option<u64>,
    /// The size of the index that each of the other voters can hold.
    pub(crate) peers_index_capacity: Option<u64>,
    /// The size of the index at which this node would have only the reserve of its memory left.
    pub(crate) own_index_stop: Option<u64>,
    /// The least size of the index at which another voter would have only its reserve left.
    pub(crate) peers_index_stop: Option<u64>,
    /// `None` while eviction is off.
    pub(crate) eviction_rules: Option<Arc<EvictionRules>>,
    /// The revision below which etcd's clients have compacted the history.
    pub(crate) compact_revision: u64,
    /// The last entry that all archivers have; `None` if there is no archiver.
    pub(crate) archived: Option<u64>,
    /// The last entry that all connected archivers have.
    pub(crate) connected_archiver: Option<u64>,
    pub(crate) participation: Participation,
}

/// Whether a node takes part in elections. `peers/succession` decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Participation {
    #[default]
    Full,
    /// It stays out until it hears a leader, or until this time on the machine's clock.
    AsksUntil(u64),
    /// It stays out, and shows no client its state, because another cluster has taken the place of its own.
    Waits,
}

/// One measurement of this node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskSample {
    /// Tells a new measurement from the previous one.
    number: u64,
    /// The free space and the reserve.
    pub(crate) available: u64,
}

impl Surroundings {
    /// Takes a measurement of the file system. `held` is `None` until the log is open.
    pub(crate) fn measure_own_disk(&mut self, disk: DiskSpace, held: Option<HeldSpace>) {
        let free = disk.free.saturating_add(held.map_or(0, |held| held.extra));
        let number = self.own_sample.map_or(0, |sample| sample.number + 1);
        let held = held.filter(|_| disk != DiskSpace::UNKNOWN);
        self.own_disk = DiskSpace { free, ..disk };
        self.own_sample = held.map(|held| DiskSample { number, available: free.saturating_add(held.reserve) });
    }

    /// Whether no disk has been measured or reported since `earlier`.
    pub(super) fn has_disks_of(&self, earlier: &Surroundings) -> bool {
        self.own_disk == earlier.own_disk
            && self.own_sample == earlier.own_sample
            && Arc::ptr_eq(&self.peers_disks, &earlier.peers_disks)
    }

    /// Sets all fields that follow from the reports of the voters.
    pub(crate) fn take_reports(&mut self, cluster: &ClusterResources, room: &DiskRoom) {
        self.peers_disks = cluster.peers_disks();
        self.disk_room = room.bytes();
        self.peers_index_capacity = cluster.peers_index_capacity();
        self.peers_index_stop = cluster.peers_index_stop();
    }

    /// Sets the bounds that this node's memory puts on an index that now has `index_bytes`.
    pub(crate) fn bound_own_index(&mut self, index_bytes: u64, capacity: u64, stop: u64) {
        // A leader of 0.4.0 obeys only the capacity.
        let capacity_max = if self.eviction_rules.is_none() { stop.max(index_bytes) } else { u64::MAX };
        self.own_index_capacity = Some(capacity.min(capacity_max));
        self.own_index_stop = Some(stop);
    }

    /// The size of the index at which the first voter has only the reserve of its memory left.
    pub(super) fn index_stop(&self) -> u64 {
        self.own_index_stop.unwrap_or(u64::MAX).min(self.peers_index_stop.unwrap_or(u64::MAX))
    }

    /// The size of the index that every voter can hold.
    pub(super) fn index_capacity(&self) -> u64 {
        self.own_index_capacity.unwrap_or(u64::MAX).min(self.peers_index_capacity.unwrap_or(u64::MAX))
    }
}

#[derive(Debug, Default)]
pub(crate) struct PublishedSurroundings(Mutex<Surroundings>);

impl PublishedSurroundings {
    pub(crate) fn latest(&self) -> Surroundings {
        self.0.lock().clone()
    }

    /// `change` must not block, because the Raft thread takes the same lock.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Surroundings)) {
        change(&mut self.0.lock());
    }
}
