//! Decides whether `move copy` may begin. A finished move that is started again would replace the applications' new
//! writes with old values, and a source that has lost its data would empty the only copy.

use super::marker;
use super::side::Route;

/// What the tool has found, and what the user has allowed.
#[derive(Clone, Copy, Default)]
pub(super) struct Situation {
    pub(super) may_replace: bool,
    pub(super) cut_over_file_exists: bool,
    pub(super) source_has_keys: bool,
    pub(super) source_has_marker: bool,
    pub(super) source_is_fenced: bool,
    /// An etcd that starts with empty disks gets its old cluster id again.
    pub(super) source_may_reuse_identity: bool,
    pub(super) target_has_keys: bool,
    pub(super) target_has_marker: bool,
    /// The target's marker names this source and this scope.
    pub(super) is_resumed: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    IncompleteSource,
    FencedSource,
    FileExists,
    EmptySource,
    Unfinished,
    TargetHasKeys,
}

impl Situation {
    pub(super) fn refusal(self) -> Option<Refusal> {
        let is_same_source = self.is_resumed && !self.source_may_reuse_identity;
        if self.source_has_marker {
            Some(Refusal::IncompleteSource)
        } else if self.source_is_fenced && !self.is_resumed {
            Some(Refusal::FencedSource)
        } else if self.cut_over_file_exists && !self.is_resumed {
            Some(Refusal::FileExists)
        } else if self.target_has_keys && !self.source_has_keys && !is_same_source {
            Some(Refusal::EmptySource)
        } else if self.is_resumed && !self.may_replace {
            Some(Refusal::Unfinished)
        } else if (self.target_has_keys || self.target_has_marker) && !self.may_replace {
            Some(Refusal::TargetHasKeys)
        } else {
            None
        }
    }
}

impl Refusal {
    pub(super) fn explain(&self, route: &Route) -> String {
        let source = &route.source;
        let target = &route.target;
        match self {
            Refusal::IncompleteSource => format!(
                "{source} is the target of an unfinished move, so its data may be incomplete, and the source of that move \
                 is in charge. Finish that move; or, if the data is right, delete the key \"{}\" there",
                marker::key(&route.scope.prefix).escape_ascii()
            ),
            Refusal::FencedSource => format!(
                "{source} is fenced, as after a finished move, and another copy would undo the writes to {target} since. \
                 If the applications have not switched yet, switch them once `move verify` agrees. To put {source} back \
                 in charge instead, run `{}`",
                source.unfence_command()
            ),
            Refusal::FileExists => format!(
                "the file of --cut-over-on exists, so this move may have finished, and another copy would undo the writes \
                 to {target} since. If the applications still use {source}, remove the file"
            ),
            Refusal::EmptySource => format!(
                "{source} has no keys to move, while {target} has some, which may be the only copy. Check the URL and \
                 --prefix; if those keys should go, delete them yourself"
            ),
            Refusal::Unfinished => format!(
                "an earlier move has not finished, so {source} is still in charge. If no application writes to {target}, \
                 add --replace to start again"
            ),
            Refusal::TargetHasKeys => format!(
                "{target} already has keys where this move writes. Add --replace to overwrite them, and to delete those \
                 that {source} lacks; --prefix, or a database in the URL, narrows the move"
            ),
        }
    }
}

#[cfg(test)]
mod tests;
