//! Which entries each member still needs, as far as this node knows. Every voter keeps them, because any voter may lead
//! when the member returns. `handlers/retention.rs` has the bounds.
//!
//! A member needs the entries after its own log, and the entries after a snapshot that it was offered. Once the first
//! of them has left this node's log, the rest is of no use to the member.
//!
//! A node gives up the extra log as soon as one of these holds:
//!
//! * The disk is 70 % full. While 2 GiB are free, the files of other programs do not count.
//! * The log is larger than the free space.
//! * The node leads, and a follower with a full disk has taken no entry for a minute, but may hold a snapshot.
//! * Less than 16 segments plus twice the headroom are free.
//! * The node has about 6,900 segments and data files.
//! * The log has more than one entry for 320 bytes of memory. After a snapshot, up to four times as many may stay.
//!
//! A follower with a full disk gets a snapshot once the live data fits that disk with about six segments to spare. The
//! leader first waits a minute, plus 16 s per GiB of live data, for the follower to take an entry. It then drops its
//! log up to the follower's next entry, or its whole log if garbage makes the snapshot too large. This overrides
//! `--retain-log-bytes`, the history and the needs of absent members and archivers. A follower may need more space
//! instead if it runs 0.4.0, or if the cluster cannot commit without it.

use crate::raft::NodeId;
use crate::storage::files::fields::NUMBER_MAX;
use std::collections::BTreeMap;

/// Members report once per second. After this long, a report is overdue.
const REPORT_TIMEOUT_MS: u64 = 2_500;
/// A member that accepts no entry may be restarting or freeing space for this long.
pub(super) const RESTART_MS: u64 = 60_000;
/// A leader waits for a stalled transfer for `1 / WAIT_DIVISOR` of the time that a new transfer would take to get as far.
const WAIT_DIVISOR: u64 = 2;
/// While no write commits, that wait covers only the redial of a broken link.
const OUTAGE_WAIT_MS: u64 = 15_000;
/// Installing and loading a snapshot may take as long as its transfer, and at least this long.
pub(crate) const LOADING_MS_MIN: u64 = 600_000;

/// A member's report of its log, which is a part of its stats.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LogReport {
    /// The last entry that is both committed and durable there.
    pub(crate) committed: u64,
    pub(crate) durable: u64,
    /// The last entry of the latest snapshot that the member was offered, until the member has that entry.
    pub(crate) offered: Option<u64>,
    /// Only a transfer that can outlast its term is reported.
    pub(crate) transfer: Option<TransferReport>,
}

impl LogReport {
    /// Releases up to 0.4.0 report only their applied index.
    pub(crate) fn of_old_release(applied: u64) -> LogReport {
        let applied = applied.min(NUMBER_MAX);
        LogReport { committed: applied, durable: applied, ..LogReport::default() }
    }
}

/// Estimates a member's free bytes after a drop of its files. The stats omit the hints, so the index stands in for them.
pub(crate) fn room_without_files(free_bytes: u64, file_bytes: u64, index_bytes: u64) -> u64 {
    free_bytes.saturating_add(file_bytes).saturating_add(index_bytes)
}

/// The snapshot that a member is receiving or installing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TransferReport {
    pub(crate) sender: NodeId,
    /// The last entry that the snapshot includes.
    pub(crate) last: u64,
    /// The time from the start of the transfer to its latest progress.
    pub(crate) worked_ms: u64,
    pub(crate) is_connected: bool,
    /// All records have arrived.
    pub(crate) is_delivered: bool,
}

/// A member's way from the offer of a snapshot until it has caught up with the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Refill {
    /// The last entry that the snapshot includes.
    pub(super) last: u64,
    pub(super) snapshot_bytes: u64,
    /// How much log has piled up during the transfer and the loading.
    pub(super) backlog_bytes: u64,
    /// Whether more than the offer has happened.
    pub(super) has_begun: bool,
    is_delivered: bool,
    offered_at: u64,
}

/// This node's knowledge of one member. Times are milliseconds since startup.
#[derive(Debug, Default)]
pub(super) struct MemberLog {
    /// The member needs no entry up to here.
    committed: u64,
    /// The member needs all entries after this one.
    durable: u64,
    /// Until this time, the member counts as keeping up. A report is soon outdated, and keeping the log for it would
    /// cost every healthy follower a second of writes.
    keeps_up_until: Option<u64>,
    /// When the member's log or its snapshot last advanced.
    progress_at: u64,
    pub(super) refill: Option<Refill>,
    transfer: Option<TransferReport>,
    /// When `transfer` last advanced, or the member became reachable again.
    awaited_since: u64,
    /// See [`room_without_files`]; `None` unless the member is known to be able to drop its files.
    pub(super) room: Option<u64>,
}

impl MemberLog {
    /// `is_near` says that the usual retention covers the member's lag. `store_bytes` estimates the size of a snapshot,
    /// and is `None` while this node prepares or sends one, which no report may replace. Returns whether a transfer
    /// has advanced.
    pub(super) fn record(&mut self, report: LogReport, is_near: bool, store_bytes: Option<u64>, now: u64) -> bool {
        if let Some((last, bytes)) = report.offered.zip(store_bytes)
            && self.refill.is_none_or(|refill| refill.last != last)
        {
            self.begin_refill(last, bytes, now);
        }
        self.set_position(report.committed, report.durable, now);
        self.keeps_up_until = (is_near && report.offered.is_none()).then_some(now + REPORT_TIMEOUT_MS);
        let work = |transfer: TransferReport| (transfer.sender, transfer.last, transfer.worked_ms);
        let has_advanced = report.transfer.is_some() && report.transfer.map(work) != self.transfer.map(work);
        if has_advanced {
            self.note_transfer(now);
            self.awaited_since = now;
        }
        if report.transfer.is_some_and(|transfer| transfer.is_delivered) {
            self.note_delivery();
        }
        self.transfer = report.transfer;
        has_advanced
    }

    pub(super) fn set_position(&mut self, committed: u64, durable: u64, now: u64) {
        if durable > self.durable {
            self.progress_at = now;
        }
        self.committed = committed;
        self.durable = durable;
    }

    pub(super) fn begin_refill(&mut self, last: u64, snapshot_bytes: u64, now: u64) {
        let refill =
            Refill { last, snapshot_bytes, backlog_bytes: 0, has_begun: false, is_delivered: false, offered_at: now };
        let MemberLog { room, awaited_since, .. } = *self;
        *self = MemberLog { refill: Some(refill), progress_at: now, room, awaited_since, ..MemberLog::default() };
    }

    pub(super) fn note_transfer(&mut self, now: u64) {
        self.progress_at = now;
        if let Some(refill) = &mut self.refill {
            refill.has_begun = true;
        }
    }

    pub(super) fn note_delivery(&mut self) {
        if let Some(refill) = &mut self.refill {
            refill.is_delivered = true;
        }
    }

    /// Called when the member has been unreachable, as it may have been for the sender of an interrupted transfer.
    pub(super) fn restart_wait(&mut self, now: u64) {
        self.awaited_since = now;
    }

    /// Returns how long the member has been reachable, without any progress of a transfer.
    pub(super) fn awaited_ms(&self, now: u64) -> u64 {
        now.saturating_sub(self.awaited_since)
    }

    /// A member that keeps up has moved on since its report, to an unknown entry of this log, which begins at `first`.
    pub(super) fn extrapolate(&mut self, first: u64, is_linked: bool, now: u64) {
        if self.keeps_up() {
            self.durable = self.durable.max(first - 1);
        }
        self.keeps_up_until = self.keeps_up_until.filter(|until| is_linked && now < *until);
    }

    pub(super) fn keeps_up(&self) -> bool {
        self.keeps_up_until.is_some()
    }

    /// Returns the first entry that continues the member's log, unless a log that begins at `first` cannot do that.
    pub(super) fn next_entry(&self, first: u64) -> Option<u64> {
        (self.durable + 1 >= first).then_some(first.max(self.committed + 1))
    }

    pub(super) fn has_reached(&self, index: u64) -> bool {
        self.committed >= index
    }

    /// Returns the first entry that the member needs once it has loaded the snapshot.
    pub(super) fn next_entry_after(&self, refill: Refill) -> u64 {
        refill.last.max(self.committed) + 1
    }

    /// A member is silent while it loads a snapshot.
    pub(super) fn is_advancing(&self, refill: Refill, now: u64) -> bool {
        let is_loading = refill.is_delivered && !self.has_reached(refill.last);
        let loading_ms = if is_loading { LOADING_MS_MIN.max(self.progress_at - refill.offered_at) } else { 0 };
        now < self.progress_at + RESTART_MS + loading_ms
    }

    /// Whether it has been silent for longer than a restart and its whole transfer have taken together.
    pub(super) fn is_overdue(&self, refill: Refill, now: u64) -> bool {
        now >= self.progress_at + RESTART_MS + self.progress_at.saturating_sub(refill.offered_at)
    }

    /// Returns the transfer that the member reports, unless a leader should give up waiting for it.
    pub(super) fn live_transfer(&self, is_commit_overdue: bool, now: u64) -> Option<TransferReport> {
        self.transfer.filter(|transfer| {
            let report_ms = if transfer.is_connected { REPORT_TIMEOUT_MS } else { 0 };
            let wait_ms_max = if is_commit_overdue { OUTAGE_WAIT_MS } else { u64::MAX };
            now < self.awaited_since + wait_ms_max.min(report_ms + transfer.worked_ms / WAIT_DIVISOR)
        })
    }
}

/// The log that a leader gives up for a follower with little space. `handlers/log_release.rs` has the rules.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogRelease {
    /// This entry must leave the log.
    pub(super) through: u64,
    /// The follower has room for a snapshot of so many bytes of files.
    pub(super) file_bytes_max: u64,
    /// How long the follower had been reachable without taking an entry.
    pub(super) stalled_ms: u64,
    pub(super) until: u64,
}

#[derive(Debug, Default)]
pub(super) struct Retention {
    /// Whether `--retain-log-bytes` is set.
    pub(super) is_fixed: bool,
    pub(super) release: Option<LogRelease>,
    pub(super) next_release_at: u64,
    pub(super) members: BTreeMap<NodeId, MemberLog>,
}

impl Retention {
    /// A member that has not reported may need the whole log, which begins at `first`.
    pub(super) fn member(&mut self, member: NodeId, first: u64) -> &mut MemberLog {
        self.members.entry(member).or_insert_with(|| MemberLog { durable: first - 1, ..MemberLog::default() })
    }
}
