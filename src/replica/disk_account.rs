//! The state behind the count of disk space: the capacity of this node's disk, and the costs of the latest entries.

use crate::replica::room::{Cost, DiskCount, SpaceReport};
use crate::replica::space::DiskLevel;
use std::collections::VecDeque;

/// The costs of so many appends are kept.
const APPENDS_MAX: usize = 8_192;

/// Estimates the space that the node's files may take in all. Only other programs change that space, while the free
/// space swings with every merge.
#[derive(Debug, Default)]
pub(super) struct Capacity {
    pub(super) bytes: Option<u64>,
    /// The least and the most that the files may have taken since the last measurement.
    files: Option<(u64, u64)>,
}

impl Capacity {
    /// The files take `certain` bytes now. Those that are being written or removed take up to `uncertain` bytes more.
    pub(super) fn note_files(&mut self, certain: u64, uncertain: u64) {
        let (least, most) = self.files.filter(|_| self.bytes.is_some()).unwrap_or((u64::MAX, 0));
        self.files = Some((least.min(certain), most.max(certain + uncertain)));
    }

    /// Moves the estimate just far enough to agree with a measurement of the free space and the reserve.
    pub(super) fn note_available(&mut self, available: u64) {
        if let Some((least, most)) = self.files.take() {
            self.bytes =
                Some(self.bytes.unwrap_or(0).clamp(available.saturating_add(least), available.saturating_add(most)));
        }
    }
}

/// The costs of the last appends of the log, without a gap.
#[derive(Debug, Default)]
pub(super) struct RecentCosts {
    /// The first entry of each append, and `total` before that append.
    appends: VecDeque<(u64, Cost)>,
    total: Cost,
}

impl RecentCosts {
    pub(super) fn clear(&mut self) {
        self.appends.clear();
        self.total = Cost::default();
    }

    pub(super) fn push(&mut self, first: u64, cost: Cost) {
        if self.appends.len() == APPENDS_MAX {
            self.appends.pop_front();
        }
        self.appends.push_back((first, self.total));
        self.total = self.total.plus(cost);
    }

    /// The first entry whose cost is known.
    pub(super) fn first(&self) -> Option<u64> {
        self.appends.front().map(|(first, _)| *first)
    }

    /// The known cost of the appends from the one with the entry `index` on.
    pub(super) fn since(&self, index: u64) -> Cost {
        let position = self.appends.partition_point(|(first, _)| *first <= index).saturating_sub(1);
        self.appends.get(position).map_or(Cost::default(), |(_, before)| self.total.minus(*before))
    }
}

/// How urgently a node cleans.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Pressure {
    #[default]
    None,
    /// The node would refuse producers, or has no space for a regular segment. Any gain is worth a merge.
    Tight,
    /// Removals may soon lack room. Absent followers and backups no longer keep their files.
    Starved,
}

#[derive(Debug)]
pub(super) struct DiskAccount {
    pub(super) capacity: Capacity,
    pub(super) costs: RecentCosts,
    /// `None` while this node's disk is unmeasured.
    pub(super) own: Option<(DiskCount, SpaceReport)>,
    pub(super) pressure: Pressure,
    /// When the pressure last changed, in milliseconds since startup.
    pub(super) pressure_since: u64,
    /// The last segment of the log at the last count.
    pub(super) last_segment: Option<u32>,
    /// So many more bytes of log leave the voters far from their limits, and need no test.
    pub(super) untested_bytes: u64,
    /// Set if that budget ignores a minority with tight disks. It then holds only while so many voters take entries.
    pub(super) needed_voters: Option<usize>,
    /// The usable space that a majority of the voters has.
    pub(super) majority: DiskLevel,
    /// The room that both this node and a majority have.
    pub(super) room: u64,
    /// Like `room`, once their cleaning has ended.
    pub(super) lasting_room: u64,
    /// Whether the weight of the values alone is about to refuse producers.
    pub(super) is_overweight: bool,
    /// The weight that writes have added in that state, and that eviction has yet to free.
    pub(super) owed_by_cache: u64,
}

impl Default for DiskAccount {
    fn default() -> DiskAccount {
        DiskAccount {
            capacity: Capacity::default(),
            costs: RecentCosts::default(),
            own: None,
            pressure: Pressure::None,
            pressure_since: 0,
            last_segment: None,
            untested_bytes: u64::MAX,
            needed_voters: None,
            majority: DiskLevel { free: u64::MAX, headroom: 0 },
            room: u64::MAX,
            lasting_room: u64::MAX,
            is_overweight: false,
            owed_by_cache: 0,
        }
    }
}
