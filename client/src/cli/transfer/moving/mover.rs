//! What `move copy` needs from a protocol.

use super::marker::{FoundMarker, Marker};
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
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RoundKind {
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
    /// One announced key that exists at the source. Its change was no expiry, so a writer is at work.
    pub(super) written: Option<String>,
    /// The key with the most bytes.
    pub(super) largest: Option<String>,
    /// Why the target may differ from a source that has stood still.
    pub(super) unfinished: Option<String>,
}

pub(super) trait Mover {
    /// Only reads. Fails if the move cannot succeed.
    fn survey(&mut self, follows: bool) -> Result<Survey, Stop>;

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
}
