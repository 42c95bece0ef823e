//! The report on an inspected directory.

use crate::error::Result;
use crate::raft::{EntryId, HardState};
use crate::storage::files::membership::MembershipEntry;
use crate::storage::recovery::directory::{BootstrapRecord, Identity};
use std::fmt;

/// A finding about a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The file's name.
    pub file: String,
    /// The offset, if the finding concerns one position in the file.
    pub offset: Option<u64>,
    /// The description.
    pub text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.offset {
            Some(offset) => write!(f, "{} at offset {offset}: {}", self.file, self.text),
            None => write!(f, "{}: {}", self.file, self.text),
        }
    }
}

/// The report on a directory.
#[derive(Debug, Default)]
pub struct Report {
    /// Number of files.
    pub files: u64,
    /// The total length of all files, in bytes.
    pub bytes: u64,
    /// The node's identity and its id.
    pub node: Option<(Identity, String)>,
    /// The bootstrap record of the node's cluster.
    pub founding: Option<BootstrapRecord>,
    /// The node's term and vote.
    pub hard_state: Option<HardState>,
    /// The node's log; `None` if there is none or corruption hides it.
    pub log: Option<LogReport>,
    /// All corruption that would prevent a start, except for what other corruption hides.
    pub damage: Vec<Finding>,
    /// What a start would change or ignore, and what could not be checked.
    pub notes: Vec<Finding>,
}

impl Report {
    /// The feature level at the end of the log, if there is a log.
    pub(crate) fn level(&self) -> Option<u32> {
        Some(self.log.as_ref()?.members.as_ref()?.membership.level)
    }
}

/// The report on the segments.
#[derive(Debug, Default)]
pub struct LogReport {
    /// The number of segments with entries.
    pub segments: u64,
    /// The number of preallocated segments.
    pub prepared: u64,
    /// The number of intact entries.
    pub entries: u64,
    /// Number of terms that wrote them.
    pub terms: u64,
    /// The last entry.
    pub last: EntryId,
    /// The highest index known to be committed, either from a file or because this is a single-node cluster.
    pub commit: u64,
    /// The membership in effect at the end of the log.
    pub members: Option<MembershipEntry>,
    /// Whether the node knows a newer membership, whose entry is not in this log.
    pub knows_newer: bool,
    /// The vote floor: the last entry of the quarantined log, if this log has not reached it yet.
    pub floor: Option<EntryId>,
    /// The number of keys in all databases after the last entry known to be committed; `None` if an entry is corrupt.
    pub keys: Option<u64>,
    /// The file and offset where the node would continue to append; `None` if it would start a new segment.
    pub open: Option<(String, u64)>,
}

/// The callbacks of an inspection.
pub struct InspectHooks<'a> {
    /// Checks the payload of the peer watermarks file, whose format is unknown to storage.
    pub marks: &'a dyn Fn(&[u8]) -> Result<()>,
    /// Called after each file with the bytes checked so far and the total bytes.
    pub progress: &'a dyn Fn(u64, u64),
}
