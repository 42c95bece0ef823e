//! Tests entries against the room of the disks. The leader proposes only the entries that a majority can store and still
//! clean. Each node also waits for its own cleaning, but otherwise takes whatever fits on its disk.

use crate::raft::{NodeId, quorum};
use crate::replica::Replica;
use crate::replica::disk_account::Pressure;
use crate::replica::headroom::DiskSpace;
use crate::replica::hold::{Obstacle, RefusalReason, WriteRefusal};
use crate::replica::outcome::{Busy, Cause};
use crate::replica::preparing::TOO_MANY_DELETES;
use crate::replica::resources::PeerDisk;
use crate::replica::room::{
    COST_PER_BYTE_MAX, Claim, Cost, Price, SpaceReport, Verdict, VoterRoom, signed, unsigned, verdict_of_majority,
};
use crate::replica::space::{DiskFigures, DiskLevel};
use crate::storage::files::space_use::{SpaceUse, only_change_settings};
use crate::storage::files::weight::RecordWeights;
use crate::storage::files::{record, summary};
use crate::storage::log::spare::REMOVAL_MAX;
use smallvec::SmallVec;
use std::cmp::Reverse;

const ONLY_HEADROOM: &str = "the disk is full but for --headroom-bytes, which are kept for deletes and for the workers \
                             of queues; delete keys or enlarge the disk, and writes resume automatically";
const DISK_FULL: &str = "the disk is full; delete keys or enlarge the disk, and writes resume automatically";
const TOO_LARGE: &str =
    "the disk is too full for so large a write; write less at a time, delete keys or enlarge the disk";
const AWAITS_ROOM: &str = "the disk is nearly full, and writes wait until merges have freed space; try again";

/// A follower that is behind, and has taken no entry for so many ticks, offers no room.
const STALLED_TICKS: u32 = 1_000;
/// Entries are tested from so many segments before the first limit on, because files take their space in steps.
const EARLY_SEGMENTS: i64 = 4;
/// A voter's disk is larger than the leader's if it leaves so many times the space for garbage.
const LARGER_SLACK_FACTOR: i64 = 2;

type Voters = SmallVec<VoterRoom, 5>;

impl<C: Clone> Replica<C> {
    pub(super) fn own_room(&self) -> VoterRoom {
        let disk = self.surroundings.own_disk;
        let report = self.space_report().unwrap_or_else(|| SpaceReport::by_free_space(disk, self.applier.applied()));
        self.room_by(disk, report)
    }

    fn room_of(&self, voter: NodeId) -> VoterRoom {
        if voter == self.node.id() {
            return self.own_room();
        }
        match self.surroundings.peers_disks.iter().find(|peer| peer.node == voter) {
            Some(peer) => self.room_by(peer.disk, peer.report.unwrap_or_else(|| self.estimate_report(peer))),
            None => self.room_by(DiskSpace::UNKNOWN, SpaceReport::by_free_space(DiskSpace::UNKNOWN, u64::MAX)),
        }
    }

    /// A node of release 0.5.0 reports its free space only. That space swings with each merge, so the node's files are
    /// taken to shrink to this node's weight.
    fn estimate_report(&self, peer: &PeerDisk) -> SpaceReport {
        let applied = peer.applied.max(self.node.matched(peer.node).unwrap_or(0));
        let mut report = SpaceReport::by_free_space(peer.disk, applied);
        if let Some((count, _)) = self.account.own {
            report.slack += signed(peer.file_bytes.saturating_sub(count.footprint.weight).max(count.footprint.floor));
        }
        report
    }

    fn room_by(&self, disk: DiskSpace, report: SpaceReport) -> VoterRoom {
        let headroom = if disk == DiskSpace::UNKNOWN { 0 } else { self.level_of(disk).headroom };
        VoterRoom { report, free: signed(disk.free), headroom, unreported: self.cost_after(report.applied) }
    }

    /// An upper bound for the cost of all entries after `index`.
    pub(super) fn cost_after(&self, index: u64) -> Cost {
        let last = self.log.last().index;
        if index >= last {
            return Cost::default();
        }
        let first_priced = self.account.costs.first().unwrap_or(last + 1);
        self.account.costs.since(index + 1).plus(self.unpriced_cost(index, first_priced))
    }

    /// The most that the entries after `index` and before `end` may cost, judged by their length alone.
    fn unpriced_cost(&self, index: u64, end: u64) -> Cost {
        let last = self.log.last().index;
        let mut cost = Cost::default();
        if index >= last {
            return cost;
        }
        if index + 1 < end.min(self.log.first()) {
            // These entries have left the log. They are taken to have the mean size of the log's entries, and a snapshot
            // bounds their cost.
            let mean_bytes = self.log.log_bytes() / (last + 1 - self.log.first()).max(1);
            let estimate = Cost::at_most(mean_bytes.saturating_mul(self.log.first() - index - 1)).weight;
            let weight = self.account.own.map_or(0, |(count, _)| signed(count.footprint.weight)).min(estimate);
            cost = cost.plus(Cost { room: weight, weight });
        }
        let first = self.log.first().max(index + 1);
        cost.plus(Cost::at_most(self.log.bytes(first, end.saturating_sub(first))))
    }

    /// Whether the next commit can rely on this voter. A follower knows only its own links.
    fn takes_entries(&self, voter: NodeId) -> bool {
        let Some(contact) = self.node.contact(voter) else { return !self.unlinked_peers.contains(&voter) };
        self.hears(voter) && contact.still < STALLED_TICKS
    }

    pub(super) fn has_working_majority(&self) -> bool {
        quorum::reached(&self.node.config().voters, |voter| self.takes_entries(voter))
    }

    pub(super) fn working_voters(&self) -> usize {
        self.node.config().voters.iter().filter(|voter| self.takes_entries(**voter)).count()
    }

    /// Returns the voters that take entries. If those are no majority, returns the voters that respond, or else all.
    fn voters_with_room(&self) -> Voters {
        let voters = &self.node.config().voters;
        let works = |voter| self.takes_entries(voter);
        let responds = |voter| voter == self.node.id() || self.hears(voter);
        let tests: [&dyn Fn(NodeId) -> bool; 2] = [&works, &responds];
        let counts = tests.into_iter().find(|test| quorum::reached(voters, test)).unwrap_or(&|_| true);
        voters.iter().filter(|voter| counts(**voter)).map(|voter| self.room_of(*voter)).collect()
    }

    /// The bytes of log that leave this voter far from its limits.
    fn untested_bytes_for(&self, voter: &VoterRoom) -> u64 {
        // The first untested entry ends the record of prices.
        let unreported = self.unpriced_cost(voter.report.applied, self.log.last().index + 1);
        let distance = VoterRoom { unreported, ..*voter }.distance() - EARLY_SEGMENTS * signed(self.log.usual_bytes());
        // Half of the distance is left for the entries that follow, until reports cover the untested ones.
        unsigned(distance / COST_PER_BYTE_MAX / 2)
    }

    /// Derives the state of the cluster's disks from the latest reports.
    pub(super) fn survey_disks(&mut self) {
        let own = self.own_room();
        let mut voters = self.voters_with_room();
        let segment = signed(self.log.usual_bytes());
        let majority = quorum::majority(self.node.config().voters.len());
        let own_budget = self.untested_bytes_for(&own);
        let mut budgets: SmallVec<u64, 5> =
            voters.iter().map(|voter| self.untested_bytes_for(voter).min(own_budget)).collect();
        budgets.sort_unstable_by_key(|budget| Reverse(*budget));
        let of_all = budgets.last().copied().unwrap_or(own_budget);
        let of_majority = budgets.get(majority - 1).copied().unwrap_or(own_budget);
        let has_tight_minority = of_all == 0 && of_majority > 0;
        self.account.untested_bytes = if has_tight_minority { of_majority } else { of_all };
        self.account.needed_voters = has_tight_minority.then(|| self.working_voters());

        let mut weakest_by = |key: &dyn Fn(&VoterRoom) -> i64| {
            voters.sort_unstable_by_key(|voter| -key(voter));
            voters.get(majority - 1).copied().unwrap_or(own)
        };
        let fullest = weakest_by(&|voter| signed(voter.usable()) - signed(voter.headroom));
        self.account.majority = DiskLevel { free: fullest.usable(), headroom: fullest.headroom };
        let mut least = |key: &dyn Fn(&VoterRoom) -> i64| unsigned(key(&weakest_by(key)).min(key(&own)));
        self.account.room = least(&|voter| voter.report.room - voter.unreported.room);
        self.account.lasting_room = least(&|VoterRoom { report, .. }| {
            if report.is_cleaning { report.room.max(report.slack) } else { report.room }
        });
        let weight_left = |VoterRoom { report, headroom, .. }: &VoterRoom| {
            // The tombstones in the last segment stay until further entries follow.
            let sweepable = if report.is_cleaning { report.tombstones } else { 0 };
            report.slack + sweepable - report.exit - signed(*headroom)
        };
        let heaviest = weakest_by(&weight_left);
        let is_counted = heaviest.report.exit > 0 && self.is_count_in_force();
        self.account.is_overweight = is_counted && weight_left(&heaviest) < segment / 2;
        if !self.account.is_overweight {
            self.account.owed_by_cache = 0;
        }
    }

    /// Checks that a majority can store these unsealed records, and can still clean afterwards.
    #[inline]
    pub(super) fn check_room(&mut self, records: &[u8]) -> Result<(), WriteRefusal> {
        if records.len() as u64 <= self.account.untested_bytes { Ok(()) } else { self.test_room(records) }
    }

    fn test_room(&mut self, records: &[u8]) -> Result<(), WriteRefusal> {
        self.count_room();
        let price = Price::of(records, self.log.short_segment_bytes());
        let claim = if !summary::may_add_values(records) || only_change_settings(records) {
            Claim::Removal { is_small: records.len() <= REMOVAL_MAX || self.is_small_removal(records) }
        } else {
            Claim::Addition(SpaceUse::of(records))
        };
        let mut verdicts: SmallVec<Verdict, 5> =
            self.voters_with_room().iter().map(|voter| voter.judge(&price, claim)).collect();
        let refusal = match verdict_of_majority(&mut verdicts, quorum::majority(self.node.config().voters.len())) {
            Verdict::Admit | Verdict::LastResort if self.own_verdict(&price) != Verdict::Wait => return Ok(()),
            Verdict::Refuse => {
                self.survey_disks();
                let text = match claim {
                    Claim::Removal { .. } => TOO_MANY_DELETES,
                    _ if !self.account.majority.is_within(self.log.usual_bytes()) => TOO_LARGE,
                    _ if self.account.majority.headroom > 0 => ONLY_HEADROOM,
                    _ => DISK_FULL,
                };
                WriteRefusal::new(RefusalReason::Persistent(Obstacle::Disk), Busy::new(Cause::Disk, text))
            }
            _ => WriteRefusal::new(RefusalReason::Backlog, AWAITS_ROOM.into()),
        };
        Err(refusal.counted(|all| &all.busy_room))
    }

    /// If this leader's own disk holds up writes for which a majority has ample space, returns that majority. Any other
    /// successor might have to hand over again.
    ///
    /// Among similar disks, the leader's cleaning gets as long as a disk that does not respond. A former leader without
    /// room falls behind, so a handover for a merge that is only late would cost a snapshot.
    pub(super) fn successors_with_room(&self) -> Vec<NodeId> {
        if self.account.pressure == Pressure::None || !self.node.is_leader() {
            return Vec::new();
        }
        let Some(own) = self.space_report().filter(|report| report.room < report.exit) else { return Vec::new() };
        let has_lasted = self.now - self.account.pressure_since >= self.limits.disk_stall_ms;
        let is_ample = |voter| {
            let peer = self.room_of(voter);
            let is_larger = peer.report.slack - peer.report.exit > LARGER_SLACK_FACTOR * (own.slack - own.exit);
            voter != self.node.id() && self.takes_entries(voter) && peer.distance() > 0 && (is_larger || has_lasted)
        };
        let voters = &self.node.config().voters;
        let ample: Vec<NodeId> = voters.iter().copied().filter(|voter| is_ample(*voter)).collect();
        if ample.len() >= quorum::majority(voters.len()) { ample } else { Vec::new() }
    }

    /// Whether the cluster refuses producers, and this node would admit them after its cleaning.
    pub(super) fn refuses_producers_for_garbage(&self) -> bool {
        let own = self.own_room();
        let free_after_cleaning = own.report.slack + own.report.tombstones - own.report.exit;
        let would_admit = free_after_cleaning > signed(own.headroom) + signed(self.log.usual_bytes());
        self.account.majority.is_in_headroom() && own.refuses_producers() && would_admit
    }

    /// Judges only the room. The slack is the concern of the majority.
    fn own_verdict(&self, price: &Price) -> Verdict {
        self.own_room().judge(price, Claim::OnlyRoom)
    }

    /// Whether this follower lets its leader send these records again later. They continue its log.
    pub(super) fn postpones_append(&mut self, records: &[u8]) -> bool {
        if records.len() as u64 <= self.account.untested_bytes || record::are_leaders_own(records) {
            return false;
        }
        self.count_room();
        let verdict = self.own_verdict(&Price::of(records, self.log.short_segment_bytes()));
        // The leader's next attempt has fewer records.
        let is_divisible = records.len() > REMOVAL_MAX && record::split(records).nth(1).is_some();
        // Entries of earlier terms commit only together with the leader's no-op, which may lie beyond these records.
        let can_apply = self.node.last().term == self.node.term() || self.applier.applied() < self.node.commit();
        let may_gain_room = verdict == Verdict::Wait && (can_apply || self.is_cleaning());
        may_gain_room || (verdict != Verdict::Admit && is_divisible)
    }

    /// Counts sealed records that are about to be appended.
    #[inline]
    pub(in crate::replica) fn charge(&mut self, records: &[u8]) {
        if let Some(left) = self.account.untested_bytes.checked_sub(records.len() as u64) {
            self.account.untested_bytes = left;
            self.account.costs.clear();
        } else {
            self.account.untested_bytes = 0;
            let cost = Price::of(records, self.log.short_segment_bytes()).at(&self.own_room().report);
            self.account.costs.push(self.log.last().index + 1, cost);
        }
    }

    /// A cache whose weight fills the disks before eviction's own threshold frees as much as its writes add.
    pub(super) fn charge_cache(&mut self, records: &[u8]) {
        if self.account.is_overweight && self.surroundings.eviction_rules.is_some() && summary::may_add_values(records)
        {
            self.account.owed_by_cache += RecordWeights::of(records).puts;
        }
    }

    pub(crate) fn disk_figures(&self) -> DiskFigures {
        let own = self.own_room();
        let space = self.space();
        let counted = self.account.own.map(|(count, _)| count.report(0));
        let counted_free = counted.map_or(u64::MAX, |report| unsigned(report.slack - report.exit));
        let entry_bytes_max = if space.accepts_only_removals() { 0 } else { self.account.lasting_room / 3 };
        DiskFigures {
            report: self.space_report(),
            counted_free,
            refuses_producers: own.refuses_producers(),
            majority: space.majority,
            distance: unsigned(own.distance()).min(self.account.room).min(space.majority.above_headroom()),
            takes_removals: self.takes_small_removals(),
            entry_bytes_max: entry_bytes_max.max(REMOVAL_MAX as u64),
        }
    }
}
