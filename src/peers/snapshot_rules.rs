//! Decides how long the transfer of a snapshot lasts, at both of its ends. Pure: no sockets, files or clocks.
//!
//! A snapshot holds only committed state, so its transfer outlasts the sender's term if both ends announce that. Such a
//! transfer may only resume. If it could begin again, two senders would keep erasing each other's work.

use crate::peers::wire::snapshot::Begin;
use crate::raft::NodeId;
use crate::replica::position::{Position, PublishedPosition};
use crate::replica::retention::{LOADING_MS_MIN, LogReport, TransferReport};
use std::time::{Duration, Instant};

/// A broken connection is redialed for this long, plus the time that the transfer has worked.
pub(crate) const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
/// A partial snapshot is kept for this long, plus the time that its transfer has worked.
const PARTIAL_SNAPSHOT_TTL: Duration = RETRY_TIMEOUT.saturating_mul(2);

/// Returns why a sender must stop. `may_resume` says that the receiver has begun, and lets transfers outlast their term.
pub(crate) fn reason_to_stop(sender: &PublishedPosition, to: NodeId, term: u64, may_resume: bool) -> Option<String> {
    let position = sender.latest();
    if position.members.as_ref().is_some_and(|entry| entry.membership.member(to).is_none()) {
        return Some("it is no longer a member".to_owned());
    }
    if position.term == term {
        return None;
    }
    let cause = if !may_resume {
        format!("it is term {}", position.term)
    } else if let Some(fork) = sender.fork() {
        fork.to_string()
    } else if position.no_room.is_some() {
        // The new leader needs this node for its commits, and the pinned files keep the disk full.
        "and the disk of this node is full".to_owned()
    } else {
        return None;
    };
    Some(format!("term {term} is over, {cause}"))
}

/// Returns how long a sender pins its files for a silent receiver of the snapshot up to the index `last`. A sender that
/// has given up the log after the snapshot needs its space.
pub(crate) fn retry_timeout(sender: &Position, last: u64, worked: Duration) -> Duration {
    if sender.first <= last + 1 { RETRY_TIMEOUT + worked } else { RETRY_TIMEOUT }
}

/// The process that sends a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotSource {
    pub(crate) node: NodeId,
    pub(crate) boot: u64,
    pub(crate) outlasts_term: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Receiving,
    InterruptedAt(Instant),
    /// All records have arrived.
    Installing,
}

#[derive(Clone, Copy, Debug)]
struct IncomingTransfer {
    source: SnapshotSource,
    begin: Begin,
    begun_at: Instant,
    worked: Duration,
    phase: Phase,
}

/// The receiver's state, without the files.
#[derive(Debug, Default)]
pub(crate) struct Reception {
    /// The last index of the latest offer. A large snapshot is measured for minutes before its transfer begins.
    offered: u64,
    transfer: Option<IncomingTransfer>,
}

impl Reception {
    pub(crate) fn note_offer(&mut self, last: u64) {
        self.offered = last;
    }

    /// Returns why this transfer may neither resume nor replace the current one.
    pub(crate) fn refusal(&self, begin: Begin, own_term: u64) -> Option<String> {
        let term = self.transfer.map_or(own_term, |current| current.begin.term.max(own_term));
        let resumes = self.transfer.is_some_and(|current| current.begin == begin && current.source.outlasts_term);
        let is_admitted = begin.term >= term || resumes;
        (!is_admitted).then(|| format!("term {} of this snapshot is over, this node is in term {term}", begin.term))
    }

    /// Called when a transfer begins or resumes.
    pub(crate) fn connect(&mut self, source: SnapshotSource, begin: Begin, now: Instant) {
        let resumed = self.transfer.filter(|current| current.begin == begin);
        let begun_at = resumed.map_or(now, |current| current.begun_at);
        self.offered = begin.last.index;
        self.transfer =
            Some(IncomingTransfer { source, begin, begun_at, worked: now - begun_at, phase: Phase::Receiving });
    }

    pub(crate) fn advance(&mut self, now: Instant) {
        if let Some(transfer) = self.transfer.as_mut().filter(|transfer| transfer.phase == Phase::Receiving) {
            transfer.worked = now - transfer.begun_at;
        }
    }

    pub(crate) fn interrupt(&mut self, now: Instant) {
        if let Some(transfer) = self.transfer.as_mut().filter(|transfer| transfer.phase == Phase::Receiving) {
            transfer.phase = Phase::InterruptedAt(now);
        }
    }

    pub(crate) fn complete(&mut self) {
        if let Some(transfer) = &mut self.transfer {
            transfer.phase = Phase::Installing;
        }
    }

    /// Called when the received files are removed.
    pub(crate) fn end(&mut self) {
        self.transfer = None;
    }

    /// Returns why an interrupted transfer will not resume. `boot_of` returns the latest known boot of a peer.
    pub(crate) fn reason_to_drop(
        &self,
        commit: u64,
        boot_of: impl FnOnce(NodeId) -> Option<u64>,
        now: Instant,
    ) -> Option<&'static str> {
        let transfer = self.transfer?;
        let Phase::InterruptedAt(since) = transfer.phase else { return None };
        if commit >= transfer.begin.last.index {
            Some("this node has caught up without it")
        } else if boot_of(transfer.source.node) > Some(transfer.source.boot) {
            Some("its sender has restarted")
        } else {
            (now - since >= PARTIAL_SNAPSHOT_TTL + transfer.worked).then_some("its transfer has not resumed in time")
        }
    }

    /// The applied index would be too high: a power cut can take applied entries that only other nodes have synced.
    pub(crate) fn report(&self, position: &Position, now: Instant) -> LogReport {
        let committed = position.commit.min(position.durable);
        let transfer = self.transfer.filter(|transfer| transfer.source.outlasts_term).map(|transfer| {
            let is_delivered = transfer.phase == Phase::Installing;
            // An installation shows no progress, so its time counts, unless it seems to hang.
            let worked_max = transfer.worked + transfer.worked.max(Duration::from_millis(LOADING_MS_MIN));
            let worked = if is_delivered { worked_max.min(now - transfer.begun_at) } else { transfer.worked };
            TransferReport {
                sender: transfer.source.node,
                last: transfer.begin.last.index,
                worked_ms: worked.as_millis() as u64,
                is_connected: !matches!(transfer.phase, Phase::InterruptedAt(_)),
                is_delivered,
            }
        });
        // Until the first turn of the Raft thread, the position has only the last entry, which recovery has synced.
        let durable = if position.role.is_some() { position.durable } else { position.last.index };
        LogReport { committed, durable, offered: (self.offered > committed).then_some(self.offered), transfer }
    }
}

#[cfg(test)]
mod tests;
