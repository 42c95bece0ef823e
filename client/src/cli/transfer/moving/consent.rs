//! Decides whether `move copy` may begin. A finished move that is started again would replace the applications' new
//! writes with old values, and a source that has lost its data would empty the only copy.
//!
//! So unless the target has this source's marker, even `--replace` refuses:
//!
//! * a `--cut-over-on` file that exists; with `--no-fence`, even if the target has the marker;
//! * a source that is fenced, while the target has keys;
//! * a source that is empty while the target is not, or that has under half of the keys of an unfinished copy.

use super::marker::{FenceUse, FoundMarker, Overlap};
use super::mover::Survey;
use super::side::Route;

/// What the tool has found, and what the user has asked for.
#[derive(Clone, Copy)]
pub(super) struct Situation<'a> {
    pub(super) survey: &'a Survey,
    pub(super) may_replace: bool,
    /// Whether this run will fence the source.
    pub(super) fences: bool,
    pub(super) cut_over_file_exists: bool,
    pub(super) source_is_fenced: bool,
    /// An earlier run of this move has raised that fence.
    pub(super) owes_fence: bool,
    /// The target's marker names this source and this scope.
    pub(super) is_resumed: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Refusal<'a> {
    IncompleteSource(&'a FoundMarker),
    WiderMove(&'a FoundMarker),
    SharedFence(&'a FoundMarker),
    FencedSource,
    FencedForOtherKeys,
    FileExists,
    EmptySource,
    ShrunkSource(&'a FoundMarker),
    Unfinished,
    TargetHasKeys,
}

impl<'a> Situation<'a> {
    pub(super) fn refusal(self) -> Option<Refusal<'a>> {
        self.other_move().or(self.finished_move()).or(self.lost_data()).or(self.missing_consent())
    }

    fn target_markers(self, overlap: Overlap) -> impl Iterator<Item = &'a FoundMarker> {
        self.survey.target_markers.iter().filter(move |marker| marker.overlap == overlap)
    }

    fn other_move(self) -> Option<Refusal<'a>> {
        if let Some(marker) = self.survey.source_markers.iter().find(|marker| marker.overlap != Overlap::None) {
            return Some(Refusal::IncompleteSource(marker));
        }
        if let Some(marker) = self.target_markers(Overlap::Partial).next() {
            return Some(Refusal::WiderMove(marker));
        }
        let fences_same_source =
            |marker: &&FoundMarker| marker.source == self.survey.source_identity && marker.fence != FenceUse::Never;
        self.target_markers(Overlap::None).find(fences_same_source).filter(|_| self.fences).map(Refusal::SharedFence)
    }

    fn finished_move(self) -> Option<Refusal<'a>> {
        let has_other_fence = self.source_is_fenced && !self.owes_fence;
        // Without a fence, an old file does not show that the writers are still stopped.
        let trusts_file = self.is_resumed && self.fences;
        if has_other_fence && !self.is_resumed && self.survey.target_keys > 0 {
            Some(Refusal::FencedSource)
        } else if has_other_fence && self.fences {
            Some(Refusal::FencedForOtherKeys)
        } else if self.cut_over_file_exists && !trusts_file {
            Some(Refusal::FileExists)
        } else {
            None
        }
    }

    fn lost_data(self) -> Option<Refusal<'a>> {
        let Survey { source_keys, target_keys, may_reuse_identity, .. } = *self.survey;
        if self.is_resumed && !may_reuse_identity {
            return None;
        }
        if source_keys == 0 && target_keys > 0 {
            return Some(Refusal::EmptySource);
        }
        // Applications write a few keys to a source that has restarted empty.
        self.target_markers(Overlap::Within).next().filter(|_| source_keys < target_keys / 2).map(Refusal::ShrunkSource)
    }

    fn missing_consent(self) -> Option<Refusal<'a>> {
        let is_used = self.survey.target_keys > 0 || self.target_markers(Overlap::Within).next().is_some();
        match self {
            Situation { may_replace: true, .. } => None,
            Situation { is_resumed: true, .. } => Some(Refusal::Unfinished),
            _ => is_used.then_some(Refusal::TargetHasKeys),
        }
    }
}

impl Refusal<'_> {
    pub(super) fn explain(&self, route: &Route) -> String {
        let source = &route.source;
        let target = &route.target;
        match self {
            Refusal::IncompleteSource(marker) => format!(
                "{source} is the target of an unfinished move, so its data may be incomplete. If no application writes \
                 there, the source of that move is still in charge. If the data is right, {}",
                marker.removal(source)
            ),
            Refusal::WiderMove(marker) => format!(
                "{target} is the target of an unfinished move of these and other keys. To give that move up, {}",
                marker.removal(target)
            ),
            Refusal::SharedFence(marker) => format!(
                "a move of other keys from {source} is unfinished, and each move would lift the fence of the other. Add \
                 --no-fence; or, to give the other move up, {}",
                marker.removal(target)
            ),
            Refusal::FencedSource => format!(
                "{source} is fenced, as after a finished move, and another copy would undo the writes to {target} since. \
                 If the applications have not switched yet, switch them once `move verify` agrees. If only other keys have \
                 moved, delete these keys in {target}, and copy without --cut-over-on. To put {source} back in \
                 charge instead, run {}",
                source.unfence_command()
            ),
            Refusal::FencedForOtherKeys => format!(
                "{source} is fenced already, but not by this move. To copy the keys and keep the fence, leave out --cut-over-on"
            ),
            Refusal::FileExists => format!(
                "the file of --cut-over-on exists from an earlier run. If that run has finished, another copy would undo \
                 the writes to {target} since. If the applications still use {source}, remove the file"
            ),
            Refusal::EmptySource => format!(
                "{source} has no keys to move, while {target} has some, which may be the only copy. Check the URL and \
                 --prefix; if those keys should go, delete them yourself"
            ),
            Refusal::ShrunkSource(marker) => format!(
                "{source} has under half of the keys that an unfinished move has left in {target}, which may be the only \
                 copy. First {}. Then either switch the applications to that copy, or overwrite it with --replace",
                marker.removal(target)
            ),
            Refusal::Unfinished => format!(
                "an earlier move has not finished, so {source} is still in charge. If no application writes to {target}, \
                 add --replace to start again"
            ),
            Refusal::TargetHasKeys => format!(
                "{target} already has keys where this move writes. If they belong to another application, move into a \
                 free database with --into-db, or narrow the move with --prefix or a database in the URL. Otherwise add \
                 --replace, which overwrites them and deletes those that {source} lacks"
            ),
        }
    }
}

#[cfg(test)]
mod tests;
