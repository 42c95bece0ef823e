//! The marker: a key at the target that exists while a move is unfinished. Its value is the *origin* (the source's
//! identity and the scope), a random number of this run, and a count of batches.
//!
//! Each batch is one transaction that compares the marker and advances the count. So a batch takes effect at most once,
//! the marker tells whether a batch without a reply has, and neither a stuck batch nor a second tool can write later.

use super::scope::Scope;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;
use std::hash::{BuildHasher, RandomState};

const SUFFIX: &[u8] = b"\0apexkv-move";
/// The status of the error after which this run must not touch either side.
pub(super) const LOST: &str = "LOST";

pub(super) fn key(prefix: &[u8]) -> Bytes {
    [prefix, SUFFIX].concat()
}

/// Returns a key in the scope that nothing writes, so that deleting it changes nothing.
pub(super) fn absent_key(prefix: &[u8]) -> Bytes {
    [prefix, b"\0absent", SUFFIX].concat()
}

/// Whether a key is the marker of any scope.
pub(super) fn is_marker(key: &[u8]) -> bool {
    key.ends_with(SUFFIX)
}

fn origin_in(value: &[u8]) -> &[u8] {
    &value[..value.iter().rposition(|byte| *byte == b' ').unwrap_or(0)]
}

/// What the target's marker says about a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum BatchState {
    Due,
    Applied,
}

pub(super) struct Marker {
    pub(super) key: Bytes,
    origin: String,
    run: u64,
    batches: u64,
    /// The value that the target had when this run last looked or wrote.
    pub(super) value: Option<Bytes>,
}

impl Marker {
    pub(super) fn new(source_identity: &str, scope: &Scope, found: Option<Bytes>) -> Marker {
        let run = RandomState::new().hash_one(std::process::id());
        Marker { key: key(&scope.prefix), origin: format!("{source_identity} {scope}"), run, batches: 0, value: found }
    }

    /// Whether the target has the marker of a move from this source, with this scope.
    pub(super) fn has_same_origin(&self) -> bool {
        self.value.as_deref().map(origin_in) == Some(self.origin.as_bytes())
    }

    /// The value that the next batch stores.
    pub(super) fn next(&self) -> Bytes {
        format!("{} {:016x}-{}", self.origin, self.run, self.batches).into_bytes()
    }

    /// Judges a batch that changes the marker to `next`, by the value that was `found`.
    pub(super) fn judge(&self, found: Option<&[u8]>, next: Option<&[u8]>) -> Result<BatchState, Stop> {
        if found == next {
            return Ok(BatchState::Applied);
        }
        self.confirm(found)?;
        Ok(BatchState::Due)
    }

    /// Fails unless this run may write. The first batch may take over from a tool that is still counting.
    pub(super) fn confirm(&self, found: Option<&[u8]>) -> Result<(), Stop> {
        let known = self.value.as_deref();
        if found == known || (self.batches == 0 && found.map(origin_in) == known.map(origin_in)) {
            return Ok(());
        }
        let change = if found.is_some() { "another `move copy` has taken over" } else { "something has deleted" };
        let message = format!("{change} the key '{}', which marks this move at the target", self.key.escape_ascii());
        Err(Stop { status: LOST, ..Stop::failed(message) })
    }

    /// Notes that a batch has changed the marker to `value`.
    pub(super) fn advance(&mut self, value: Option<Bytes>) {
        self.value = value;
        self.batches += 1;
    }
}
