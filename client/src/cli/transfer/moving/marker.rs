//! The marker: a key at the target that exists while a move is unfinished. Its value is the *origin* (the source's
//! identity and the scope), a random number of this run, a count of batches, and its use of the fence.
//!
//! Each batch is one transaction that compares the marker and advances the count. So a batch takes effect at most once,
//! the marker tells whether a batch without a reply has, and neither a stuck batch nor a second tool can write later.
//!
//! A server with a marker has an incomplete copy, so no move takes those keys from it. The refusal says how to delete
//! the marker of an abandoned move.
//!
//! The marker is the key `PREFIX\0apexkv-move`. Deleting that key ends the move, and so does starting a second tool.

use super::scope::{ALL_DATABASES, Scope};
use super::side::Side;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::stop::Stop;
use std::hash::{BuildHasher, RandomState};

const SUFFIX: &[u8] = b"\0apexkv-move";
/// The status of the error after which this run must not touch either side.
pub(super) const LOST: &str = "LOST";

pub(super) fn key(prefix: &[u8]) -> Bytes {
    [prefix, SUFFIX].concat()
}

/// Returns a key in the scope that is absent between transactions, so that deleting it changes nothing.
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

/// How the scope of another move relates to that of this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Overlap {
    None,
    /// This move has all keys of the other.
    Within,
    Partial,
}

/// What a move does with the fence of its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FenceUse {
    Never,
    Planned,
    /// Stored before the fence is raised. A resumed move lifts a fence only if it finds this.
    Raised,
}

impl FenceUse {
    fn suffix(self) -> &'static str {
        match self {
            FenceUse::Never => "",
            FenceUse::Planned => "-planned",
            FenceUse::Raised => "-raised",
        }
    }

    fn of(marker_value: &[u8]) -> FenceUse {
        let is_named = |fence: &FenceUse| marker_value.ends_with(fence.suffix().as_bytes());
        [FenceUse::Planned, FenceUse::Raised].into_iter().find(is_named).unwrap_or(FenceUse::Never)
    }
}

/// The marker of any unfinished move.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct FoundMarker {
    pub(super) database: u32,
    pub(super) key: Bytes,
    /// The identity of that move's source.
    pub(super) source: String,
    pub(super) overlap: Overlap,
    pub(super) fence: FenceUse,
}

impl FoundMarker {
    /// This move has the keys with `own_prefix`, in `own_database` of this side or in all.
    pub(super) fn new(
        database: u32,
        key: Bytes,
        value: &[u8],
        own_prefix: &[u8],
        own_database: Option<u32>,
    ) -> FoundMarker {
        let fence = FenceUse::of(value);
        let value = String::from_utf8_lossy(value);
        let (source, scope) = value.split_once(' ').unwrap_or_default();
        let has_all_databases = scope.starts_with(ALL_DATABASES);
        let prefix = key.strip_suffix(SUFFIX).unwrap_or_default();
        let is_in_own_databases = own_database.is_none_or(|own| own == database && !has_all_databases);
        let shares_prefix = prefix.starts_with(own_prefix) || own_prefix.starts_with(prefix);
        let overlap = if is_in_own_databases && prefix.starts_with(own_prefix) {
            Overlap::Within
        } else if shares_prefix && (is_in_own_databases || has_all_databases) {
            Overlap::Partial
        } else {
            Overlap::None
        };
        FoundMarker { database, key, source: source.to_owned(), overlap, fence }
    }

    /// Says how to delete the marker. No argument of a program can hold its key.
    pub(super) fn removal(&self, side: &Side) -> String {
        let prompt = if side.is_etcd() {
            "as the success request of `etcdctl txn -i`".to_owned()
        } else {
            format!("into `redis-cli -n {}`", self.database)
        };
        format!("delete the marker of that move: type `del \"{}\"` {prompt} for {side}", self.key.escape_ascii())
    }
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
    pub(super) fence: FenceUse,
    /// The value that the target had when this run last looked or wrote.
    pub(super) value: Option<Bytes>,
}

impl Marker {
    pub(super) fn new(source_identity: &str, scope: &Scope, found: Option<Bytes>) -> Marker {
        let run = RandomState::new().hash_one(std::process::id());
        Marker {
            key: key(&scope.prefix),
            origin: format!("{source_identity} {scope}"),
            run,
            batches: 0,
            fence: FenceUse::Never,
            value: found,
        }
    }

    /// Whether the target has the marker of a move from this source, with this scope.
    pub(super) fn has_same_origin(&self) -> bool {
        self.value.as_deref().map(origin_in) == Some(self.origin.as_bytes())
    }

    /// Whether that move may have left the source fenced.
    pub(super) fn is_in_cut_over(&self) -> bool {
        self.has_same_origin() && self.value.as_deref().map(FenceUse::of) == Some(FenceUse::Raised)
    }

    /// The value that the next batch stores.
    pub(super) fn next(&self) -> Bytes {
        format!("{} {:016x}-{}{}", self.origin, self.run, self.batches, self.fence.suffix()).into_bytes()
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
