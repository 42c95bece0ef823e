//! Decides whether a node receives an offered snapshot beside its files, drops them first, or stays behind. Pure: no
//! sockets, files or clocks.
//!
//! The files of a node that needs a snapshot are obsolete. The snapshot's last entry was committed without this log, so
//! a majority of other voters has stored every committed entry of this log. The vote floor keeps the node's promises.
//! Two conditions protect the last good copy of a value:
//!
//! * The sender has read the whole snapshot, so a leader with corrupt files makes no node drop anything.
//! * Quarantined files may reach beyond the snapshot. They go only while a majority of the voters has all their entries.
//!
//! A node that has dropped its files is like a new member until the transfer ends. It is unready, has no data for stale
//! reads or `apexkv dump`, and knows neither the users nor the feature level.

use crate::raft::{EntryId, NodeId, quorum};
use crate::replica::event::DataStatus;
use crate::storage::compaction::snapshot_size::{ManifestFit, SnapshotRoom};

/// Beside the snapshot, the log needs an active and a prepared segment. The headroom is not required: a cluster that
/// has filled its disks would otherwise never get its follower back.
const LOG_SEGMENTS: u64 = 2;

/// The files that the receiver has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnFiles {
    Empty,
    Live,
    /// Live files may lie beside the quarantined ones.
    Quarantined,
}

impl OwnFiles {
    pub(crate) fn of(last_index: u64, has_quarantined_files: bool) -> OwnFiles {
        match last_index {
            _ if has_quarantined_files => OwnFiles::Quarantined,
            0 => OwnFiles::Empty,
            _ => OwnFiles::Live,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RoomDecision {
    Receive,
    /// The files can go once the sender has checked the snapshot.
    CheckFirst,
    DropFiles,
    Refuse(NoRoom),
}

/// Why a snapshot does not fit. The numbers are the missing bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NoRoom {
    DiskTooSmall(u64),
    /// The snapshot would fit without the quarantined files, which must stay.
    Quarantine(u64),
    /// The manifest cannot list its files.
    TooManyFiles {
        is_quarantine_in_the_way: bool,
    },
    /// The sender has release 0.4.0 or older. Holds the storage's error message.
    OldSender(String),
    /// The transfer has run out of space or another resource. Holds the storage's error message.
    DuringTransfer(String),
}

impl std::fmt::Display for NoRoom {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            NoRoom::DiskTooSmall(bytes) => write!(f, "its disk lacks {bytes} bytes, even without its own files"),
            NoRoom::Quarantine(bytes) => write!(f, "its disk lacks {bytes} bytes, and its quarantined files must stay"),
            NoRoom::TooManyFiles { .. } => f.write_str("its manifest cannot list so many files"),
            NoRoom::OldSender(reason) | NoRoom::DuringTransfer(reason) => f.write_str(reason),
        }
    }
}

/// `poll_whole_majority` asks the other voters, so it is called only if quarantined files are in the way.
pub(crate) fn decide(
    room: SnapshotRoom,
    files: OwnFiles,
    is_checked: bool,
    poll_whole_majority: impl FnOnce() -> bool,
) -> RoomDecision {
    if room.manifest == ManifestFit::Never {
        return RoomDecision::Refuse(NoRoom::TooManyFiles { is_quarantine_in_the_way: false });
    }
    let is_quarantined = files == OwnFiles::Quarantined;
    // Quarantined files outlast the installation, until the new log has come as far as they had.
    let peak = if is_quarantined { room.needed.max(room.own_files) } else { room.needed };
    // One more segment covers the error of the measurement. A transfer that fails at its very end would be repeated
    // for ever.
    if room.free >= peak.saturating_add(room.segment) && room.manifest == ManifestFit::Fits {
        return RoomDecision::Receive;
    }
    let missing_now = room.needed.saturating_sub(room.free);
    let with_log = room.needed.saturating_add(LOG_SEGMENTS * room.segment);
    let missing_after_drop = with_log.saturating_sub(room.free.saturating_add(room.own_files));
    let obstacle = if files == OwnFiles::Empty {
        NoRoom::DiskTooSmall(missing_now.max(missing_after_drop))
    } else if missing_after_drop > 0 {
        NoRoom::DiskTooSmall(missing_after_drop)
    } else if is_quarantined && !poll_whole_majority() {
        NoRoom::Quarantine(missing_now)
    } else if is_checked {
        return RoomDecision::DropFiles;
    } else {
        return RoomDecision::CheckFirst;
    };
    if missing_now > 0 {
        RoomDecision::Refuse(obstacle)
    } else if room.manifest == ManifestFit::OnlyWithoutQuarantine {
        RoomDecision::Refuse(NoRoom::TooManyFiles { is_quarantine_in_the_way: true })
    } else {
        RoomDecision::Receive
    }
}

/// Whether a majority of the `voters` is running, is intact and has reached `floor`, by the data `statuses` of the other
/// nodes. Only then may a node give up quarantined files, which can hold the only other copy of an entry.
pub(crate) fn has_whole_majority(voters: &[NodeId], statuses: &[(NodeId, DataStatus)], floor: EntryId) -> bool {
    quorum::reached(voters, |voter| {
        statuses.iter().any(|(peer, status)| *peer == voter && status.running && status.whole && status.last >= floor)
    })
}

#[cfg(test)]
mod tests;
