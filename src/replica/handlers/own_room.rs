//! Counts this node's disk space, and steers its cleaning and its new segments by that count.

use crate::replica::Replica;
use crate::replica::disk_account::Pressure;
use crate::replica::room::{DiskCount, SHORT_SEGMENTS, SpaceReport, signed, unsigned};
use crate::replica::space::WARNING_PERCENT;
use crate::storage::compaction::cleaner::CleaningLimits;
use crate::storage::compaction::merge::SMALL_FILES;
use crate::storage::files::weight::FILE_HEADER_BYTES;
use crate::storage::log::demand::{ShortSegments, SpaceOrders};
use std::sync::{Arc, LazyLock};

/// Entries wait for at most this long after the last gain, while hints fail, or while readers or followers keep files
/// on a starved disk.
const GAIN_WAIT_MS: u64 = 10_000;
/// A segment of a tight disk takes one part in so many of the room.
const ROOM_PER_SEGMENT: i64 = 8;

impl<C: Clone> Replica<C> {
    /// Must follow each change of the files, and the start of each job that writes or removes a file.
    pub(in crate::replica) fn note_files(&mut self) {
        let floor = self.account.own.map_or(0, |(count, _)| count.footprint.floor);
        let hint = if self.maintenance.hint.running { floor } else { 0 };
        let merge = if self.maintenance.merge.running { 2 * floor.max(self.log.output_bytes) } else { 0 };
        let segment = self.preparing.requested_bytes(self.log.grown_capacity + self.log.short_segment_bytes());
        let uncertain = hint + merge + segment + self.maintenance.discarding_bytes;
        self.account.capacity.note_files(self.log.counted_bytes(), uncertain);
    }

    /// Returns `None` while the disk is unmeasured.
    pub(crate) fn space_report(&self) -> Option<SpaceReport> {
        self.account.own.map(|(_, report)| report)
    }

    /// Says why this disk takes only removals, although no file has lacked space.
    pub(in crate::replica) fn lack_of_slack(&self) -> Option<Arc<str>> {
        static TEXT: LazyLock<Arc<str>> = LazyLock::new(|| "the last space is kept for deletes and compaction".into());
        let (count, report) = self.account.own.as_ref()?;
        (report.slack - report.exit < signed(count.short_segment)).then(|| Arc::clone(&TEXT))
    }

    /// Counts this node's room again, unless the disks are far from their limits.
    pub(in crate::replica) fn count_room_if_near(&mut self) {
        if self.account.needed_voters.is_some_and(|needed| self.working_voters() != needed) {
            self.survey_disks();
        }
        if self.account.untested_bytes == 0 {
            self.count_room();
        }
    }

    pub(super) fn count_room(&mut self) {
        self.account.own = self.account.capacity.bytes.map(|capacity| self.count_within(capacity));
        let own = self.own_room();
        let lacks_segment = own.free < signed(self.log.usual_bytes());
        let pressure = if own.report.is_starved() {
            Pressure::Starved
        } else if lacks_segment || own.refuses_producers() || own.report.room < own.report.exit + signed(own.headroom) {
            Pressure::Tight
        } else {
            Pressure::None
        };
        // A new segment lets the previous one leave the log.
        let has_new_segment = self.account.last_segment != self.log.last_segment();
        if pressure > self.account.pressure || (pressure > Pressure::None && has_new_segment) {
            self.maintenance.check_at = self.now;
        }
        if pressure != self.account.pressure {
            self.account.pressure_since = self.now;
        }
        self.account.pressure = pressure;
        self.account.last_segment = self.log.last_segment();
        let is_cleaning = self.is_cleaning();
        if let Some((_, report)) = &mut self.account.own {
            report.is_cleaning = is_cleaning;
        }
        self.order_segments();
    }

    fn count_within(&self, capacity: u64) -> (DiskCount, SpaceReport) {
        let mut footprint = self.log.footprint(&self.applier);
        footprint.files += self.maintenance.discarding_bytes;
        let count = DiskCount {
            capacity,
            footprint,
            prepared: self.log.prepared_bytes(),
            reserve: self.log.reserve.bytes(),
            segment: self.log.usual_bytes(),
            short_segment: self.log.short_segment_bytes(),
        };
        let report = count.report(self.applier.applied());
        let headroom = self.level_of(self.surroundings.own_disk).headroom;
        let weight_max = footprint.weight + unsigned(report.slack - report.exit - signed(headroom));
        // After a start, much of the log may not be applied yet.
        let final_weight = footprint.weight + unsigned(self.cost_after(report.applied).weight);
        if final_weight < weight_max / 100 * WARNING_PERCENT && !self.is_without_state() {
            self.log.reserve.set_counted();
        }
        (count, if self.is_count_in_force() { report } else { report.at_least_free_space(count.free()) })
    }

    /// The count refuses nothing in a store that an earlier release has filled, or whose operator has cut the reserve.
    pub(super) fn is_count_in_force(&self) -> bool {
        self.log.reserve.is_counted() && self.log.reserve.bytes() >= 2 * self.log.usual_bytes()
    }

    /// Whether the disk is tight, and work goes on or is due that may give more room.
    pub(super) fn is_cleaning(&self) -> bool {
        if !self.space().is_tight() || self.is_without_state() {
            return false;
        }
        let maintenance = &self.maintenance;
        !maintenance.is_idle()
            || maintenance.discarding_bytes > 0
            || maintenance.check_at <= self.now
            || self.awaits_hint()
            || (self.gains_by_seal() && self.log.can_end_early())
            || self.awaits_release()
    }

    /// The pause after a failed hint counts too. Otherwise removals would take the space that the next attempt needs.
    fn awaits_hint(&self) -> bool {
        let maintenance = &self.maintenance;
        let is_recent = |failed_at: u64| self.now < failed_at.max(maintenance.progress_at) + GAIN_WAIT_MS;
        let will_retry = !maintenance.lacks_hints() && maintenance.hint_fails_since.is_some_and(is_recent);
        (maintenance.hint.may_begin(self.now) || will_retry) && self.log.is_hint_due(self.node.commit())
    }

    fn awaits_release(&self) -> bool {
        let since = self.maintenance.progress_at.max(self.account.pressure_since);
        self.account.pressure == Pressure::Starved && self.now < since + GAIN_WAIT_MS && self.keeps_files_for_others()
    }

    pub(super) fn keeps_files_for_others(&self) -> bool {
        self.log.has_pinned_files() || self.log.next_retirement(0, u64::MAX).is_some()
    }

    pub(super) fn cleaning_limits(&self) -> CleaningLimits {
        let Some((count, report)) = self.account.own else { return self.log.unmeasured_cleaning_limits() };
        let headroom = signed(self.level_of(self.surroundings.own_disk).headroom);
        let needs_slack = report.slack < report.exit + headroom && report.tombstones > signed(count.segment) / 4;
        let may_grow = self.is_count_in_force() && report.slack >= 0 && (needs_slack || self.shrinks_snapshot());
        let growth = if may_grow { unsigned(report.room - report.exit - signed(count.prepared)) } else { 0 };
        let floor = count.footprint.floor;
        CleaningLimits { floor, available: unsigned(count.available()), growth: growth.min(2 * floor) }
    }

    fn order_segments(&mut self) {
        let orders = SpaceOrders {
            short_segments: self.short_segments(),
            oversized_max: self.space_report().map_or(0, |report| unsigned(report.room)),
            reserve_extra: self.reserve_extra(),
        };
        let earlier = std::mem::replace(&mut *self.log.demand.orders.lock(), orders);
        let Some(short) = orders.short_segments else { return };
        if earlier.short_segments.is_none() {
            self.preparing.retry_now();
        }
        if !self.snapshots.is_installing() {
            // Hints cannot use the space of a prepared segment.
            self.log.limit_prepared(short.length_max + self.log.short_segment_bytes() / 2);
        }
    }

    /// A disk that cannot hold the data keeps its reserve, and runs out of segments instead.
    fn short_segments(&self) -> Option<ShortSegments> {
        let (count, report) = self.account.own?;
        let segment = signed(count.segment);
        let is_low =
            self.account.pressure > Pressure::None || count.free() - signed(self.log.reserve.extra()) < 2 * segment;
        // Spare segments must not take the floor while the space of the short ones is still unused.
        let overdraft = (segment / 2).max(SHORT_SEGMENTS * signed(count.short_segment));
        // Each removal may end a segment early, whose header counts as weight until the small files are merged.
        let headers = signed(SMALL_FILES as u64 * FILE_HEADER_BYTES);
        let holds_data = report.slack + report.tombstones + headers >= 0;
        // The output of a merge takes the floor only until the inputs are removed.
        let has_floor =
            || report.room + signed(self.log.dropped_bytes() + self.maintenance.discarding_bytes) > -overdraft;
        (is_low && holds_data && has_floor()).then(|| ShortSegments {
            length: unsigned(report.room.min(report.slack) / ROOM_PER_SEGMENT).max(count.short_segment),
            length_max: unsigned(report.room) + unsigned(SHORT_SEGMENTS - 1) * count.short_segment,
        })
    }

    fn reserve_extra(&self) -> Option<u64> {
        let (count, _) = self.account.own?;
        let extra = count.reserve_shortfall().next_multiple_of(count.segment.max(1));
        let is_spare = self.space().has_disk_to_spare(self.surroundings.own_disk.size, count.footprint.files, extra);
        (extra > 0 && is_spare && !self.log.sizing.has_fixed_reserve).then_some(extra)
    }
}
