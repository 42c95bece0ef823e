//! The arithmetic that keeps a way out of a full disk. All sizes are in bytes.
//!
//! | word | meaning |
//! |---|---|
//! | capacity | the free space, the reserve and the node's files |
//! | weight | the space that all values and tombstones would take as data files with hints |
//! | floor | the space for the largest merge that shrinks a file |
//! | room | the capacity, less the files, the unwritten hints and the floor: the space for new entries now |
//! | slack | the capacity, less the weight and the floor: the least room after cleaning |
//! | exit | the slack that only removals may use |
//!
//! While the room is below the slack, some file is larger than its weight, and its merge fits into the floor. A tombstone
//! weighs no more than its put, so a removal keeps the slack. So a disk with slack takes removals in any order.

use crate::replica::headroom::{DiskSpace, share};
use crate::storage::files::space_use::SpaceUse;
use crate::storage::files::weight::{Footprint, RecordWeights, merge_bytes};
use crate::storage::log::spare::REMOVAL_MAX;

/// No disk is larger, and sums of such sizes cannot overflow.
pub(crate) const BYTES_MAX: i64 = 1 << 56;
/// No byte of the log costs more room or weight than this.
pub(super) const COST_PER_BYTE_MAX: i64 = 8;
/// So many short segments are set aside, because a segment takes its space before its entries do.
pub(super) const SHORT_SEGMENTS: i64 = 3;

pub(crate) fn signed(bytes: u64) -> i64 {
    bytes.min(BYTES_MAX as u64) as i64
}

pub(crate) fn unsigned(bytes: i64) -> u64 {
    bytes.max(0) as u64
}

/// The sizes from which a node counts its room.
#[derive(Clone, Copy, Debug)]
pub(super) struct DiskCount {
    pub(super) capacity: u64,
    pub(super) footprint: Footprint,
    /// The part of the files that has no entries yet.
    pub(super) prepared: u64,
    pub(super) reserve: u64,
    pub(super) segment: u64,
    pub(super) short_segment: u64,
}

impl DiskCount {
    /// The free space and the reserve.
    pub(super) fn available(&self) -> i64 {
        signed(self.capacity) - signed(self.footprint.files)
    }

    /// The free space beside a whole reserve.
    pub(super) fn free(&self) -> i64 {
        self.available() - signed(self.reserve)
    }

    fn kept(&self) -> i64 {
        signed(self.footprint.floor) + SHORT_SEGMENTS * signed(self.short_segment)
    }

    /// The bytes that the reserve lacks to leave an exit, if another program takes all free space.
    pub(super) fn reserve_shortfall(&self) -> u64 {
        unsigned(self.kept() + signed(self.footprint.unwritten_hints + self.segment / 4) - signed(self.reserve))
    }

    pub(super) fn report(&self, applied: u64) -> SpaceReport {
        let Footprint { unwritten_hints, weight, tombstones, floor, .. } = self.footprint;
        // No merge takes the last segment of the log.
        let kept_after_cleaning = self.kept() + signed(self.segment);
        SpaceReport {
            applied,
            room: self.available() + signed(self.prepared) - signed(unwritten_hints) - self.kept(),
            slack: signed(self.capacity) - signed(weight) - kept_after_cleaning,
            exit: (signed(self.reserve) - kept_after_cleaning).max(signed(self.segment) / 4),
            floor: signed(floor),
            tombstones: signed(tombstones),
            is_cleaning: false,
        }
    }
}

/// The space of one node, after it has applied the entry `applied`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SpaceReport {
    pub(crate) applied: u64,
    pub(crate) room: i64,
    pub(crate) slack: i64,
    pub(crate) exit: i64,
    pub(crate) floor: i64,
    /// Cleaning can add so much to the slack.
    pub(crate) tombstones: i64,
    /// Whether work goes on that may give more room.
    pub(crate) is_cleaning: bool,
}

impl SpaceReport {
    /// Stands for a node that counts nothing, as up to release 0.5.0. An unmeasured disk is ample.
    pub(crate) fn by_free_space(disk: DiskSpace, applied: u64) -> SpaceReport {
        let free = signed(disk.free);
        SpaceReport { applied, room: free, slack: free, floor: BYTES_MAX, ..SpaceReport::default() }
    }

    /// Lets a store that the count would stop go on while it has `free` space.
    pub(super) fn at_least_free_space(self, free: i64) -> SpaceReport {
        SpaceReport { room: self.room.max(free + self.exit), slack: self.slack.max(free + self.exit), ..self }
    }

    /// Whether removals may soon lack room that cleaning can give.
    pub(super) fn is_starved(&self) -> bool {
        self.room < self.slack.min(self.exit)
    }
}

/// The most room and slack that some entries take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cost {
    pub(super) room: i64,
    pub(super) weight: i64,
}

impl Cost {
    pub(super) fn at_most(log_bytes: u64) -> Cost {
        let bytes = COST_PER_BYTE_MAX * signed(log_bytes);
        Cost { room: bytes, weight: bytes }
    }

    pub(super) fn plus(self, other: Cost) -> Cost {
        Cost { room: self.room + other.room, weight: self.weight + other.weight }
    }

    pub(super) fn minus(self, other: Cost) -> Cost {
        Cost { room: self.room - other.room, weight: self.weight - other.weight }
    }
}

/// The cost of records that are appended together.
#[derive(Clone, Copy, Debug)]
pub(super) struct Price {
    cost: Cost,
    /// The floor that a segment with only these records needs.
    floor: i64,
}

impl Price {
    pub(super) fn of(records: &[u8], short_segment: u64) -> Price {
        let weights = RecordWeights::of(records);
        let bytes = records.len() as u64;
        let size = bytes + weights.hint_bytes;
        // The records may leave the end of the last segment unused.
        let cost = Cost { room: signed(size + bytes.min(short_segment)), weight: signed(weights.puts) };
        Price { cost, floor: signed(merge_bytes(size, weights.puts + weights.tombstones, weights.largest_put)) }
    }

    /// Includes the rise of this node's floor.
    pub(super) fn at(&self, node: &SpaceReport) -> Cost {
        let rise = (self.floor - node.floor).max(0);
        self.cost.plus(Cost { room: rise, weight: rise })
    }
}

/// Decides how much slack an entry must leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    /// Deletes, pops and expiry, and also messages and changes of settings or users.
    Removal {
        is_small: bool,
    },
    Addition(SpaceUse),
    /// The entry has been admitted, so only the room matters.
    OnlyRoom,
}

/// A voter's answer to an entry, from the worst to the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Verdict {
    Refuse,
    /// The voter has neither room nor anything to clean. A small removal may still fit on its disk.
    LastResort,
    /// The next report, or the voter's cleaning, may admit the entry.
    Wait,
    Admit,
}

/// What a node knows about the disk of a voter.
#[derive(Clone, Copy, Debug)]
pub(super) struct VoterRoom {
    pub(super) report: SpaceReport,
    pub(super) free: i64,
    pub(super) headroom: u64,
    /// The entries of this node's log that the report lacks.
    pub(super) unreported: Cost,
}

impl VoterRoom {
    /// The free space, or less if the data will still grow. Producers are refused once this is below the headroom.
    pub(super) fn usable(&self) -> u64 {
        unsigned(self.free.min(self.report.slack - self.report.exit))
    }

    pub(super) fn refuses_producers(&self) -> bool {
        self.free.min(self.report.slack - self.report.exit) < signed(self.headroom)
    }

    /// The bytes that entries can cost before any entry waits or is refused.
    pub(super) fn distance(&self) -> i64 {
        let SpaceReport { room, slack, exit, .. } = self.report;
        let left = (room - self.unreported.room).min(slack - self.unreported.weight) - exit;
        left.min(self.free - self.unreported.room) - signed(self.headroom)
    }

    pub(super) fn judge(&self, price: &Price, claim: Claim) -> Verdict {
        let SpaceReport { room, slack, exit, tombstones, is_cleaning, .. } = self.report;
        let cost = price.at(&self.report);
        let slack_min = match claim {
            // A move between lists leaves a tombstone, and must not outrun the cleaning that drops the tombstone.
            Claim::Removal { .. } if cost.weight > 0 && is_cleaning && slack >= 0 => cost.weight + exit / 2,
            Claim::Removal { .. } | Claim::OnlyRoom => i64::MIN,
            Claim::Addition(SpaceUse::Producing) if self.refuses_producers() => return Verdict::Refuse,
            Claim::Addition(SpaceUse::Producing) => exit + cost.weight.max(signed(self.headroom)),
            Claim::Addition(space_use) => exit + cost.weight + signed(self.headroom - share(space_use, self.headroom)),
        };
        let fits_after = |earlier: Cost| room - earlier.room >= cost.room && slack - earlier.weight >= slack_min;
        let is_small_removal = claim == Claim::Removal { is_small: true };
        // An entry that can never fit must not hold up the removals behind it.
        let may_fit = slack + tombstones >= slack_min && cost.room <= room.max(slack + tombstones + exit);
        if fits_after(self.unreported) {
            Verdict::Admit
        } else if fits_after(Cost::default()) || (is_cleaning && (may_fit || is_small_removal)) {
            Verdict::Wait
        } else if !is_small_removal {
            Verdict::Refuse
        } else if self.unreported.room > 2 * REMOVAL_MAX as i64 {
            Verdict::Wait
        } else {
            Verdict::LastResort
        }
    }
}

/// Returns the verdict of the best `majority` of voters.
pub(super) fn verdict_of_majority(verdicts: &mut [Verdict], majority: usize) -> Verdict {
    verdicts.sort_unstable();
    match verdicts[verdicts.len() - majority] {
        Verdict::LastResort if verdicts.contains(&Verdict::Wait) => Verdict::Wait,
        verdict => verdict,
    }
}

#[cfg(test)]
mod tests;
