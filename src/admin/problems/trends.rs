//! What the checks know about the last seconds. It is sampled once per second.

use crate::admin::margin::Impairment;
use crate::replica::hold::Obstacle;
use crate::runtime::memory;
use crate::runtime::metrics::Metrics;
use crate::service::cluster::archivers::{ArchiveCopy, ArchivePosition};
use std::time::Duration;

/// A failover fails requests once. Failures in this many of the last 16 seconds have a lasting cause.
const LASTING_SECONDS: u32 = 3;
/// As in the alert `ApexKVLeaderChangesOften`: so many changes within so many seconds.
const FREQUENT_CHANGES: usize = 4;
const CHANGE_SECONDS: u16 = 900;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Trends {
    /// For how long this member has known no leader.
    pub(super) leaderless_seconds: u64,
    /// The same, but not counting the time before a lost majority returned.
    pub(super) election_seconds: u64,
    /// How often the term has risen since the commit index last advanced.
    pub(super) fruitless_terms: u64,
    pub(super) term: u64,
    pub(super) commit: u64,
    /// For how long it has known a leader, but has had no forwarding link to it.
    pub(super) unlinked_seconds: u64,
    /// For how long a link with some voter has been missing.
    pub(super) missing_link_seconds: u64,
    /// Why this node does not keep up with its leader, unless another problem explains that.
    pub(super) impairment: Option<Impairment>,
    /// For how long `impairment` has been set.
    pub(super) impaired_seconds: u64,
    /// Sampled here, because the checks must not lock the index.
    pub(super) is_read_only: bool,
    /// The cause of the latest lasting refusal.
    pub(super) obstacle: Option<Obstacle>,
    /// The lasting refusals that no check of this node has reported.
    pub(super) obstructions: RecentRises,
    /// BUSY, UNKNOWN and their like in the etcd API, for whatever reason.
    pub(super) failures: RecentRises,
    pub(super) disk_backlog: RecentRises,
    pub(super) quorum_backlog: RecentRises,
    pub(super) too_few_disks: RecentRises,
    pub(super) refused_connections: RecentRises,
    pub(super) leader_changes: LeaderChanges,
    pub(super) archives: ArchiveHealth,
    pub(super) memory_in_use: u64,
    pub(super) memory_limit: u64,
}

/// What a sample needs besides the metrics.
#[derive(Default)]
pub(in crate::admin) struct LastSecond {
    pub(in crate::admin) term: u64,
    pub(in crate::admin) commit: u64,
    pub(in crate::admin) is_leaderless: bool,
    pub(in crate::admin) lacks_majority: bool,
    pub(in crate::admin) is_unlinked: bool,
    pub(in crate::admin) lacks_link: bool,
    pub(in crate::admin) impairment: Option<Impairment>,
    pub(in crate::admin) is_read_only: bool,
    pub(in crate::admin) obstacle: Option<Obstacle>,
    pub(in crate::admin) is_obstacle_reported: bool,
    pub(in crate::admin) are_failures_explained: bool,
    pub(in crate::admin) archives: ArchiveHealth,
    /// The total since startup.
    pub(in crate::admin) etcd_failures: u64,
}

impl Trends {
    /// Returns the trends one second later.
    pub(in crate::admin) fn next(mut self, metrics: &Metrics, second: &LastSecond) -> Trends {
        self.leaderless_seconds = if second.is_leaderless { self.leaderless_seconds + 1 } else { 0 };
        let could_elect = second.is_leaderless && !second.lacks_majority;
        self.election_seconds = if could_elect { self.election_seconds + 1 } else { 0 };
        if second.term != self.term {
            self.term = second.term;
            self.fruitless_terms += 1;
        }
        if second.commit != self.commit {
            self.commit = second.commit;
            self.fruitless_terms = 0;
        }
        self.unlinked_seconds = if second.is_unlinked { self.unlinked_seconds + 1 } else { 0 };
        self.missing_link_seconds = if second.lacks_link { self.missing_link_seconds + 1 } else { 0 };
        self.impairment = second.impairment;
        self.impaired_seconds = if second.impairment.is_some() { self.impaired_seconds + 1 } else { 0 };
        self.is_read_only = second.is_read_only;
        self.obstacle = second.obstacle.or(self.obstacle);
        self.obstructions.record(second.obstacle.is_some());
        if second.is_leaderless || second.is_obstacle_reported {
            self.obstructions.seconds = 0;
        }
        self.refused_connections.sample(metrics.connections_turned_away.get());
        let refusals = [
            (&mut self.failures, metrics.responses_busy.get() + metrics.responses_unknown.get() + second.etcd_failures),
            (&mut self.disk_backlog, metrics.busy_disk.get() + metrics.busy_room.get()),
            (&mut self.quorum_backlog, metrics.busy_quorum.get()),
            (&mut self.too_few_disks, metrics.busy_nodes.get()),
        ];
        for (rises, total) in refusals {
            rises.sample(total);
            if second.is_leaderless || second.are_failures_explained {
                rises.seconds = 0;
            }
        }
        self.leader_changes.sample(second);
        self.archives = second.archives;
        self.memory_in_use = memory::resident_bytes().unwrap_or(0);
        self.memory_limit = memory::plan().physical;
        self
    }
}

/// The worst state among the continuous backups.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::admin) struct ArchiveHealth {
    pub(super) lag: Duration,
    pub(super) has_gap: bool,
    /// Zero if no copy is recorded.
    pub(super) copy_age: Duration,
}

impl ArchiveHealth {
    pub(in crate::admin) fn of(
        archives: &[(String, ArchivePosition)],
        copy: Option<ArchiveCopy>,
        unix_time: Duration,
    ) -> ArchiveHealth {
        let oldest = archives.iter().map(|(_, archive)| Duration::from_millis(archive.unix_ms)).min();
        ArchiveHealth {
            lag: unix_time.saturating_sub(oldest.unwrap_or(unix_time)),
            has_gap: archives.iter().any(|(_, archive)| archive.gaps > 0),
            copy_age: unix_time.saturating_sub(copy.map_or(unix_time, |copy| Duration::from_millis(copy.unix_ms))),
        }
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LeaderChanges {
    /// The last term in which this node has known a leader.
    term: u64,
    /// For how long each of the latest changes still counts, the newest first.
    seconds_left: [u16; FREQUENT_CHANGES],
}

impl LeaderChanges {
    fn sample(&mut self, second: &LastSecond) {
        self.seconds_left = self.seconds_left.map(|left| left.saturating_sub(1));
        if second.is_leaderless || second.term == self.term {
            return;
        }
        if self.term != 0 {
            self.seconds_left.rotate_right(1);
            self.seconds_left[0] = CHANGE_SECONDS;
        }
        self.term = second.term;
    }

    pub(super) fn are_frequent(self) -> bool {
        !self.seconds_left.contains(&0)
    }
}

/// In which of the last 16 seconds a counter has risen.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RecentRises {
    total: u64,
    /// One bit for each second.
    seconds: u16,
}

impl RecentRises {
    fn sample(&mut self, total: u64) {
        self.record(total > self.total);
        self.total = total;
    }

    fn record(&mut self, has_risen: bool) {
        self.seconds = self.seconds << 1 | u16::from(has_risen);
    }

    pub(super) fn is_lasting(self) -> bool {
        self.seconds.count_ones() >= LASTING_SECONDS
    }
}
