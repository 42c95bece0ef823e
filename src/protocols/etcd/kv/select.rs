//! Chooses the keys of a Range: filters, then order, then limit. It keeps the locations of the best keys only, and
//! copies no value unless it sorts by them.

use super::scan::{Halt, Moment, Scanner};
use super::shape::key_range;
use crate::protocols::etcd::messages::{RangeRequest, SortOrder, SortTarget};
use crate::storage::index::history_range::KeyRange;
use crate::storage::index::state::Located;
use std::ops::ControlFlow;

/// A sorted selection drops its worst keys once it has twice the limit, or this many.
const PRUNE_AT_MIN: usize = 256;

pub(super) struct Selected {
    pub(super) key: Box<[u8]>,
    pub(super) found: Located,
    /// The number or the value by which it is sorted.
    weight: (u64, Vec<u8>),
}

impl Selected {
    /// Its memory, apart from a value. A growing list has up to twice the capacity that it needs.
    fn bytes(&self) -> usize {
        2 * size_of::<Selected>() + self.key.len()
    }

    pub(super) fn release(self, scanner: &mut Scanner<'_>) {
        scanner.release(self.bytes() + self.weight.1.len());
    }
}

/// The caller releases the keys.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) keys: Vec<Selected>,
    /// The number of keys in the range, whatever the filters and the limit.
    pub(super) count: u64,
    /// Whether the limit has cut off keys.
    pub(super) more: bool,
}

pub(super) fn select(scanner: &mut Scanner<'_>, request: &RangeRequest, moment: &Moment) -> Result<Selection, Halt> {
    let range = key_range(&request.key, &request.range_end);
    if request.count_only {
        let count = match &range {
            KeyRange::Span { start, end } => scanner.count(start, end.as_deref(), moment)?,
            _ => scanner.get(&request.key, moment)?.is_some().into(),
        };
        return Ok(Selection { count, ..Selection::default() });
    }
    let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);
    let is_sorted = request.sort_target() != SortTarget::Key || request.sort_order() == SortOrder::Descend;
    let is_filtered =
        [request.min_mod_revision, request.max_mod_revision, request.min_create_revision, request.max_create_revision]
            != [0; 4];
    // Without filters, the count tells whether there are more. With them, only one more match does.
    let (wanted, matches_max) = if is_sorted {
        (usize::MAX, usize::MAX)
    } else if is_filtered {
        (usize::MAX, limit.saturating_add(1))
    } else {
        (limit, limit)
    };
    let mut keys = Vec::new();
    let mut visited = 0;
    let mut matches = 0;
    let flow = scanner.scan(&range, moment, wanted, |scanner, key, found| {
        visited += 1;
        if !is_filtered || passes(scanner, request, &key, &found)? {
            let selected = Selected { weight: weigh(scanner, request.sort_target(), &key, &found)?, key, found };
            scanner.hold(selected.bytes())?;
            keys.push(selected);
            matches += 1;
        }
        if is_sorted && keys.len() >= limit.saturating_mul(2).max(PRUNE_AT_MIN) {
            sort(&mut keys, request);
            truncate(scanner, &mut keys, limit);
        }
        Ok(if matches < matches_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) })
    })?;
    if is_sorted {
        sort(&mut keys, request);
    }
    truncate(scanner, &mut keys, limit);
    let count = match &range {
        KeyRange::Span { start, end } if flow.is_break() => scanner.count(start, end.as_deref(), moment)?,
        _ => visited,
    };
    Ok(Selection { keys, count, more: if is_filtered { matches > limit } else { count > limit as u64 } })
}

fn passes(scanner: &mut Scanner<'_>, request: &RangeRequest, key: &[u8], found: &Located) -> Result<bool, Halt> {
    let is_within = |revision: u64, min: i64, max: i64| revision as i64 >= min && (max == 0 || revision as i64 <= max);
    if !is_within(found.version, request.min_mod_revision, request.max_mod_revision) {
        return Ok(false);
    }
    if request.min_create_revision == 0 && request.max_create_revision == 0 {
        return Ok(true);
    }
    let created = scanner.counters(key, found)?.created;
    Ok(is_within(created, request.min_create_revision, request.max_create_revision))
}

fn weigh(scanner: &mut Scanner<'_>, target: SortTarget, key: &[u8], found: &Located) -> Result<(u64, Vec<u8>), Halt> {
    Ok(match target {
        SortTarget::Key => (0, Vec::new()),
        SortTarget::Version => (scanner.counters(key, found)?.writes, Vec::new()),
        SortTarget::Create => (scanner.counters(key, found)?.created, Vec::new()),
        SortTarget::Mod => (found.version, Vec::new()),
        SortTarget::Value => (0, scanner.value(key, found)?),
    })
}

/// The sort is stable, so equal keys stay in the order of their names.
fn sort(keys: &mut [Selected], request: &RangeRequest) {
    let is_by_key = request.sort_target() == SortTarget::Key;
    let is_descending = request.sort_order() == SortOrder::Descend;
    keys.sort_by(|one, other| {
        let order = if is_by_key { one.key.cmp(&other.key) } else { one.weight.cmp(&other.weight) };
        if is_descending { order.reverse() } else { order }
    });
}

fn truncate(scanner: &mut Scanner<'_>, keys: &mut Vec<Selected>, limit: usize) {
    for selected in keys.drain(limit.min(keys.len())..) {
        selected.release(scanner);
    }
}
