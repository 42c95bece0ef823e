//! What `move copy` needs from a protocol.

use super::ledger::Ledger;
use super::marker::{FoundMarker, Marker};
use super::preview::Replacement;
use super::undo::Undo;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;
use std::time::Instant;

/// Why a pass or a round has ended early.
pub(super) enum Setback {
    /// Changes may have been missed, for this reason.
    NewPass(String),
    Stop(Stop),
}

impl From<Stop> for Setback {
    fn from(stop: Stop) -> Setback {
        Setback::Stop(stop)
    }
}

impl Setback {
    /// For a command that makes only one pass.
    pub(super) fn into_stop(self) -> Stop {
        match self {
            Setback::NewPass(reason) => Stop::failed(format!("{reason}; try again")),
            Setback::Stop(stop) => stop,
        }
    }
}

/// Both sides before the first write.
#[derive(Default)]
pub(super) struct Survey {
    pub(super) source_identity: String,
    /// Whether the source may keep its identity when it loses its data, as an etcd does.
    pub(super) may_reuse_identity: bool,
    /// The keys in the scope. They are counted only if an unfinished move's source may have lost data. Otherwise any
    /// positive number means that there are keys.
    pub(super) source_keys: u64,
    pub(super) target_keys: u64,
    /// The markers of all scopes that the user may read.
    pub(super) source_markers: Vec<FoundMarker>,
    pub(super) target_markers: Vec<FoundMarker>,
    /// What the move does to the target outside the scope.
    pub(super) side_effects: Option<String>,
    pub(super) is_source_about_to_evict: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RoundKind {
    /// Like an ordinary round, but a key that was copied recently may rest.
    Paced,
    /// Copies the keys that were announced so far.
    Ordinary,
    /// Also copies what changes without an announcement, and so takes as long as the last round.
    Rehearsal,
    /// Like a rehearsal, after draining the feed. The drain gives up at this time.
    Last(Instant),
}

/// What a round has done. Keys are quoted.
#[derive(Default)]
pub(super) struct Round {
    pub(super) announced: usize,
    /// The number of changed keys that wait for the end of their rest.
    pub(super) resting: usize,
    /// One announced key whose change was no expiry, so a writer is at work.
    pub(super) written: Option<String>,
    /// Whether each such key is a hash with TTLs of fields, whose expiry looks like a write.
    pub(super) may_be_expiry: bool,
    /// The key with the most bytes.
    pub(super) largest: Option<String>,
    /// Why the target may differ from a source that has stood still.
    pub(super) unfinished: Option<String>,
}

/// Which replicas of a Redis are asked whether they have been promoted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Inquiry {
    All,
    /// While writes are paused, the move waits for no replica that has failed to answer.
    Reachable,
}

pub(super) trait Mover {
    /// Only reads. Fails if the move cannot succeed.
    fn survey(&mut self, follows: bool) -> Result<Survey, Stop>;

    /// Returns the databases in which the source has keys, within the scope or not.
    fn used_databases(&mut self) -> Result<Vec<u32>, Stop>;

    /// Only reads.
    fn preview(&mut self) -> Result<Replacement, Setback>;

    /// Saves those of the target's keys in the scope that the ledger lacks, and enters them there.
    fn save_target(&mut self, undo: &mut Undo) -> Result<(), Setback>;

    fn ledger(&self) -> &Ledger;

    fn marker(&mut self) -> &mut Marker;

    /// Returns the value that the marker's key has at the source.
    fn marker_at_source(&mut self) -> Result<Option<Bytes>, Stop>;

    /// Writes the marker. Fails if another run has changed the marker since this one has.
    fn write_marker(&mut self) -> Result<(), Stop>;

    /// Deletes the marker, which finishes the move.
    fn delete_marker(&mut self) -> Result<(), Stop>;

    /// Deletes the marker of an earlier move at the target, unless this run's marker has taken its place.
    fn end_other_move(&mut self, marker: &FoundMarker) -> Result<(), Stop>;

    /// Makes a pass. If the move `follows`, or its source is ApexKV, opens a new feed first.
    fn pass(&mut self, follows: bool) -> Result<(), Setback>;

    fn round(&mut self, kind: RoundKind) -> Result<Round, Setback>;

    /// Fails if a side has failed over. Returns why the move must not finish yet.
    fn judge_sides(&mut self, _: Inquiry) -> Result<Option<String>, Stop> {
        Ok(None)
    }

    /// Waits until all writes so far would survive a crash or a failover of the target. Returns the caveats.
    fn make_durable(&mut self) -> Result<Vec<String>, Stop> {
        Ok(Vec::new())
    }

    /// Whether the source has been written to while the move waited, after its last round. No round may follow.
    fn has_late_writes(&mut self) -> Result<bool, Setback> {
        Ok(false)
    }

    /// Returns the caveats that hold if the move finishes now.
    fn caveats(&self) -> Vec<String> {
        Vec::new()
    }
}
