//! What several unit tests share: the exhaustive search of a model, and the items of a watch.

use crate::watch::WatchItem;
use std::collections::HashSet;
use std::fmt::Debug;
use std::hash::Hash;

/// Visits every state that `next` can reach from `start`. Returns them all, or the first error of `check`, whose state
/// it prints.
pub(crate) fn search<S: Debug + Eq + Hash>(
    start: S,
    next: impl Fn(&S, &mut Vec<S>),
    check: impl Fn(&S) -> Result<(), &'static str>,
) -> Result<HashSet<S>, &'static str> {
    let mut seen = HashSet::new();
    let mut open = vec![start];
    while let Some(state) = open.pop() {
        if seen.contains(&state) {
            continue;
        }
        if let Err(violation) = check(&state) {
            eprintln!("{violation}: {state:?}");
            return Err(violation);
        }
        next(&state, &mut open);
        seen.insert(state);
    }
    Ok(seen)
}

/// A key with the value `v`.
pub(crate) fn put(key: &str, version: u64) -> WatchItem {
    WatchItem { key: key.into(), value: Some(b"v".to_vec()), version, created: version }
}

pub(crate) fn deletion(key: &str, version: u64) -> WatchItem {
    WatchItem { value: None, ..put(key, version) }
}
