//! Decides which log segment the preparer preallocates next, and remembers why there is no space for one.
//!
//! A regular segment is requested whenever none is ready, so that the log never waits for its next segment. A record
//! that is too large for a regular segment gets an oversized one, which is requested as long as such records arrive. If
//! there is no space for it, it must not block requests for regular segments.
//!
//! Under a bulk load, regular segments have no fill. After it, a filled one is requested although one without fill is
//! ready, and then replaces it. The disk does not count as full if that request fails.

use crate::replica::bulk_load::BulkLoad;
use crate::replica::outcome::{Busy, Cause, Text};
use crate::storage::log::LogSpace;
use crate::storage::log::preparer::{SPARE, WITHOUT_FILL};
use crate::storage::log::spare::SPARES_READY;
use std::sync::Arc;

/// A failure to create an oversized segment is forgotten if that segment is not requested again for this long.
const FORGOTTEN_MS: u64 = 10_000;

/// Stands for a filled segment that is requested while one without fill is ready. The preparer is asked for a regular
/// one.
const FILLED: u64 = WITHOUT_FILL - 1;

/// A disk that writes fewer bytes per millisecond counts as stalled.
const SLOWEST_PER_MS: u64 = 10_000;

/// The error for a client that deletes too many keys at a time while the disk is full.
pub(crate) const TOO_MANY_DELETES: &str =
    "the disk is full and accepts only small deletes: delete fewer keys at a time, try again soon, or enlarge the disk";

/// Bytes that a batch leaves free in a segment, for its clock record and its framing.
const FRAMING_BYTES: u64 = 1024;
/// In addition, it leaves `1 / FRAMING_DIVISOR` of the segment free.
const FRAMING_DIVISOR: u64 = 1024;

/// Returns the maximum bytes of records with which a batch is certain to fit into an empty regular segment of
/// `capacity` bytes.
pub(crate) fn regular_batch_bytes_max(capacity: u64) -> usize {
    capacity.saturating_sub(FRAMING_BYTES + capacity / FRAMING_DIVISOR) as usize
}

/// The requests to the preparer. Times are milliseconds since startup.
#[derive(Debug, Default)]
pub(crate) struct SegmentRequests {
    /// The request that the preparer is working on: the record size that the segment must hold, or 0 for a regular
    /// segment.
    requested: Option<u64>,
    requested_at: u64,
    /// Clients have been refused since `requested_at`, because no regular segment is ready.
    clients_refused: bool,
    /// Records are waiting for the requested segment.
    is_awaited: bool,
    pub(crate) bulk_load: BulkLoad,
    /// When a [`FILLED`] segment may be requested again.
    filled_retry_at: u64,
    regular: PrepareAttempt,
    oversized: PrepareAttempt,
    spare: PrepareAttempt,
    /// The size of the largest record that needs an oversized segment; 0 if there is none.
    wanted: u64,
}

/// The result of the last attempt to create a segment of one kind.
#[derive(Debug, Default)]
struct PrepareAttempt {
    shortage: Option<Shortage>,
    failed_at: u64,
    retry_at: u64,
}

/// Why a segment could not be created.
#[derive(Debug)]
struct Shortage {
    reason: Arc<str>,
    /// The error message for clients.
    refusal: Arc<str>,
}

impl PrepareAttempt {
    fn fail(&mut self, reason: String, now: u64, retry_ms: u64) {
        self.failed_at = now;
        self.retry_at = now + retry_ms;
        if self.shortage.as_ref().is_none_or(|shortage| *shortage.reason != *reason) {
            let remedy = "delete keys or enlarge the disk, and writes resume automatically";
            let refusal = format!("no space for the next log segment: {reason}; {remedy}");
            self.shortage = Some(Shortage { reason: reason.into(), refusal: refusal.into() });
        }
    }
}

impl SegmentRequests {
    /// Records that a record of this size needs an oversized segment.
    pub(crate) fn want(&mut self, record_bytes: u64) {
        self.wanted = self.wanted.max(record_bytes);
    }

    /// Records what the log has said to records that are to be appended.
    pub(crate) fn note_space(&mut self, space: LogSpace) {
        if space != LogSpace::Yes {
            self.is_awaited = true;
        }
        if let LogSpace::Oversized(record_bytes) = space {
            self.want(record_bytes);
        }
    }

    /// An upper bound for the segment that is being prepared, if a regular segment has at most `regular_bytes`.
    pub(crate) fn requested_bytes(&self, regular_bytes: u64) -> u64 {
        self.requested.map_or(0, |request| regular_bytes + if request < FILLED { request } else { 0 })
    }

    /// Whether records have found no space since the preparer last responded.
    pub(crate) fn is_awaited(&self) -> bool {
        self.is_awaited
    }

    /// Returns the request for a filled segment besides the prepared one without fill, if the preparer is idle.
    pub(crate) fn request_filled(&mut self, now: u64) -> Option<u64> {
        if self.requested.is_some() || now < self.filled_retry_at {
            return None;
        }
        self.requested = Some(FILLED);
        self.requested_at = now;
        Some(0)
    }

    /// Returns the next request to the preparer, if one is due: the record size that the segment must hold, 0 for a
    /// regular segment, or [`SPARE`]. `prepared` and `spares` are the numbers of regular and spare segments that are
    /// ready.
    pub(crate) fn next_request(&mut self, now: u64, prepared: usize, spares: usize) -> Option<u64> {
        if self.requested.is_some() {
            return None;
        }
        self.requested = if prepared == 0 && now >= self.regular.retry_at {
            Some(0)
        } else if self.is_disk_full() && spares < SPARES_READY && now >= self.spare.retry_at {
            Some(SPARE)
        } else if self.wanted > 0 && now >= self.oversized.retry_at {
            Some(self.wanted)
        } else {
            None
        };
        self.requested_at = now;
        self.clients_refused = false;
        self.requested
    }

    /// Whether the preparer has not responded for `stall_ms`, and clients are refused because of that. Large segments
    /// get more time: a disk that is merely slow is no reason to transfer leadership, because the others may be just as
    /// slow.
    pub(crate) fn is_stalled(&self, now: u64, stall_ms: u64, segment_bytes: u64) -> bool {
        self.clients_refused
            && self.requested.is_some()
            && now >= self.requested_at + stall_ms + segment_bytes / SLOWEST_PER_MS
    }

    /// Records that the requested segment is ready.
    pub(crate) fn succeeded(&mut self) {
        let requested = match self.requested.take() {
            Some(FILLED) | None => 0,
            Some(requested) => requested,
        };
        self.is_awaited = false;
        if requested == SPARE {
            self.spare = PrepareAttempt::default();
            return;
        }
        if requested > 0 {
            self.oversized = PrepareAttempt::default();
        }
        if requested >= self.wanted {
            self.wanted = 0;
        }
        self.regular = PrepareAttempt::default();
    }

    /// Records that the requested segment could not be created. It is requested again after `retry_ms` if it is still
    /// needed.
    pub(crate) fn failed(&mut self, reason: String, now: u64, retry_ms: u64) {
        self.is_awaited = false;
        match self.requested.take().unwrap_or(0) {
            FILLED => self.filled_retry_at = now + retry_ms,
            0 => self.regular.fail(reason, now, retry_ms),
            SPARE => self.spare.fail(reason, now, retry_ms),
            _ => {
                // The client will retry, which asks for the segment again.
                self.wanted = 0;
                self.oversized.fail(reason, now, retry_ms);
            }
        }
    }

    /// Ends the pause after a regular segment has failed, because space has been freed.
    pub(crate) fn retry_now(&mut self) {
        self.regular.retry_at = 0;
    }

    /// Whether a spare segment is on its way, when `spares` are ready.
    pub(crate) fn expects_spare(&self, spares: usize) -> bool {
        self.is_disk_full() && spares < SPARES_READY && self.spare.shortage.is_none()
    }

    /// Whether there is no space for a regular segment, so that the log can grow only to the end of its last segment.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.regular.shortage.is_some()
    }

    /// Whether the segment that `space` calls for cannot be created, so that waiting does not help. An oversized
    /// segment is created only on demand, so an old failure says nothing about it.
    pub(crate) fn has_failed(&self, space: LogSpace, now: u64) -> bool {
        let oversized_has_failed = self.oversized.shortage.is_some() && now < self.oversized.retry_at;
        self.is_disk_full() || (matches!(space, LogSpace::Oversized(_)) && oversized_has_failed)
    }

    /// Returns why there is no space for the next segment, or `None` if no shortage is known.
    pub(crate) fn reason(&self, now: u64) -> Option<Arc<str>> {
        let is_oversized_recent = now < self.oversized.failed_at + FORGOTTEN_MS;
        let attempt = if !self.is_disk_full() && is_oversized_recent { &self.oversized } else { &self.regular };
        attempt.shortage.as_ref().map(|shortage| Arc::clone(&shortage.reason))
    }

    /// Returns the error for a client whose write does not fit into the log, for the reason `space`.
    pub(crate) fn refuse(&mut self, space: LogSpace) -> Busy {
        if space == LogSpace::NoSegment {
            self.clients_refused = true;
        }
        let (attempt, unknown) = match space {
            LogSpace::Oversized(_) => {
                (&self.oversized, "a larger log segment is being prepared for this value; try again")
            }
            LogSpace::NoSegment | LogSpace::Yes => {
                (&self.regular, "no log segment is ready: the disk is slow; try again")
            }
        };
        match &attempt.shortage {
            Some(shortage) => Busy { cause: Cause::Disk, text: Text::Shared(Arc::clone(&shortage.refusal)) },
            None => unknown.into(),
        }
    }
}

#[cfg(test)]
mod tests;
