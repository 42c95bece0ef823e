//! Ensures that only one connection at a time receives a snapshot. The files of an interrupted transfer are kept for a
//! while, so that it can resume. No lock here is held during I/O.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::net::stream::Stream;
use crate::peers::registry::{Registry, Severable};
use crate::peers::snapshot_room::NoRoom;
use crate::peers::snapshot_rules::Reception;
use crate::peers::wire::snapshot::Begin;
use crate::raft::NodeId;
use crate::replica::position::Position;
use crate::replica::retention::LogReport;
use crate::storage::compaction::snapshot::{SnapshotMaker, SnapshotWriter};

/// A partially received snapshot. Dropping it removes its files.
#[derive(Debug)]
pub(crate) struct PartialSnapshot {
    pub(crate) from: NodeId,
    pub(crate) begin: Begin,
    pub(crate) writer: SnapshotWriter,
    /// Bytes of records that have arrived.
    pub(crate) bytes: u64,
    /// When its first connection was opened.
    pub(crate) begun: Instant,
}

impl PartialSnapshot {
    pub(crate) fn new(from: NodeId, begin: Begin, maker: &SnapshotMaker) -> PartialSnapshot {
        PartialSnapshot {
            from,
            begin,
            writer: maker.begin_sized(begin.last, begin.hash, begin.bytes),
            bytes: 0,
            begun: Instant::now(),
        }
    }
}

/// Why a connection may not receive a snapshot now.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ClaimError {
    /// An older connection of the same transfer is still waiting for the disk. The sender should retry soon.
    Busy,
    /// The snapshot cannot be received, for this reason.
    Refused(String),
}

/// A snapshot that did not fit on this node's disk.
#[derive(Clone, Debug)]
pub(crate) struct RoomShortage {
    pub(crate) snapshot: Begin,
    pub(crate) cause: NoRoom,
}

/// The snapshot being received, if there is one.
#[derive(Default)]
pub(crate) struct SnapshotIntake {
    state: Mutex<IntakeState>,
    freed: Condvar,
}

#[derive(Default)]
struct IntakeState {
    /// The transfer being received, and its connection.
    current: Option<(Begin, Arc<Stream>)>,
    interrupted: Option<PartialSnapshot>,
    reception: Reception,
    /// Kept until another transfer starts.
    shortage: Option<RoomShortage>,
}

impl SnapshotIntake {
    /// Claims the intake for this connection, and returns what has already arrived of the snapshot.
    ///
    /// Any other receiving connection is closed, unless its snapshot has a newer term; this waits up to `timeout` for
    /// it to let go. On success the caller must call [`SnapshotIntake::release`].
    pub(crate) fn claim(
        &self,
        from: NodeId,
        begin: Begin,
        own_term: u64,
        stream: &Arc<Stream>,
        timeout: Duration,
    ) -> Result<Option<PartialSnapshot>, ClaimError> {
        let until = Instant::now() + timeout;
        let mut state = self.state.lock();
        loop {
            if let Some(reason) = state.reception.refusal(begin, own_term) {
                return Err(ClaimError::Refused(reason));
            }
            let Some((current, other)) = &state.current else { break };
            if current.term > begin.term {
                let reason = format!(
                    "a snapshot of term {} is being received, this one is of term {}",
                    current.term, begin.term
                );
                return Err(ClaimError::Refused(reason));
            }
            other.sever();
            let current = *current;
            let timed_out = self.freed.wait_until(&mut state, until).timed_out();
            if timed_out && state.current.is_some() {
                if current == begin {
                    return Err(ClaimError::Busy);
                }
                let Begin { last, term, .. } = current;
                return Err(ClaimError::Refused(format!(
                    "another snapshot, up to {last} of term {term}, is still being received"
                )));
            }
        }
        state.current = Some((begin, stream.clone()));
        let interrupted = state.interrupted.take();
        let resumes = interrupted.as_ref().is_some_and(|partial| partial.from == from && partial.begin == begin);
        if !resumes {
            state.reception.end();
        }
        drop(state);
        // The files of another snapshot are removed here, which may free enough disk space.
        Ok(interrupted.filter(|_| resumes))
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut Reception)) {
        change(&mut self.state.lock().reception);
    }

    pub(crate) fn report(&self, position: &Position) -> LogReport {
        self.state.lock().reception.report(position, Instant::now())
    }

    /// Records why the current snapshot does not fit, or that there will be room. The caller holds the claim.
    pub(crate) fn set_shortage(&self, cause: Option<NoRoom>) {
        let mut state = self.state.lock();
        if let Some((snapshot, _)) = state.current {
            state.shortage = cause.map(|cause| RoomShortage { snapshot, cause });
        }
    }

    pub(crate) fn shortage(&self) -> Option<RoomShortage> {
        self.state.lock().shortage.clone()
    }

    /// Whether a snapshot is being received or installed.
    pub(crate) fn is_busy(&self) -> bool {
        self.state.lock().current.is_some()
    }

    /// Releases the claim, and keeps `partial` so that its transfer can resume.
    pub(crate) fn release(&self, partial: Option<PartialSnapshot>) {
        let mut state = self.state.lock();
        assert!(state.current.is_some(), "the snapshot intake was released twice");
        state.current = None;
        if partial.is_some() {
            state.reception.interrupt(Instant::now());
        } else {
            state.reception.end();
        }
        state.interrupted = partial;
        self.freed.notify_all();
    }

    /// Removes a partial snapshot whose transfer will not resume.
    pub(crate) fn drop_abandoned(&self, commit: u64, registry: &Registry) {
        let mut state = self.state.lock();
        let reason = state.reception.reason_to_drop(commit, |peer| registry.boot_of(peer), Instant::now());
        let Some(reason) = reason else { return };
        let Some(partial) = state.interrupted.take() else { return };
        state.reception.end();
        drop(state);
        log::info!(target: "snapshot_failed", "the partial snapshot up to {} is removed: {reason}", partial.begin.last);
    }
}
