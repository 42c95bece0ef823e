//! Finds the revision that `--until` means. Only a frame that had caught up ties a revision to a time.

use super::files::{ArchivedSeries, ChangeFile, describe};
use crate::error::{Error, Result};
use crate::tools::times::{Until, show};
use apexkv_client::archive::Frame;
use std::ops::ControlFlow;

/// A state that is older than the requested time by more than this does not stand for it.
const EARLY_MS_MAX: u64 = 5_000;

/// Returns the one series that can restore this point, by default its end, and the revision.
pub(in crate::tools) fn choose(all: Vec<ArchivedSeries>, until: Option<Until>) -> Result<(ArchivedSeries, u64)> {
    let paths: Vec<String> = all.iter().map(|series| series.names.path.display().to_string()).collect();
    let mut able = Vec::new();
    let mut reasons = Vec::new();
    for series in all {
        match locate(&series, until) {
            Ok(revision) => able.push((series, revision)),
            Err(error) => reasons.push(error.to_string()),
        }
    }
    if able.len() > 1 || (until.is_none() && paths.len() > 1) {
        let paths = paths.join(", ");
        return Err(Error::Config(format!(
            "the archive has several clusters; see `apexkv timeline`, and name one of {paths}"
        )));
    }
    able.pop().ok_or_else(|| Error::Directory(reasons.join(". ")))
}

fn locate(series: &ArchivedSeries, until: Option<Until>) -> Result<u64> {
    let revision = match (until, &series.open_damage) {
        (Some(Until::Revision(revision)), _) => revision,
        (Some(Until::Time(unix_ms)), _) => revision_at(series, unix_ms)?,
        (None, None) => series.newest(),
        (None, Some(damage)) => return Err(Error::Directory(format!("{damage}; name an earlier one with --until"))),
    };
    let ranges = series.restorable();
    let reason = match ranges.iter().rfind(|range| *range.start() <= revision) {
        Some(range) if range.contains(&revision) => return Ok(revision),
        _ if revision > series.newest() => {
            series.open_damage.clone().unwrap_or_else(|| format!("{} ends before it", series.names.path.display()))
        }
        Some(range) => series.gap_after(*range.end()),
        None => format!("{} has no base before it", series.names.path.display()),
    };
    Err(Error::Directory(format!(
        "revision {revision} cannot be restored: {reason}; --until can name {}",
        describe(&ranges)
    )))
}

/// Returns the first frame of a file for which `is_wanted` holds.
fn find_frame(
    series: &ArchivedSeries,
    file: &ChangeFile,
    mut is_wanted: impl FnMut(&Frame) -> bool,
) -> Result<Option<Frame>> {
    let mut found = None;
    series.each_frame(file, |frame, _| {
        found = is_wanted(frame).then_some(*frame);
        Ok(if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok(found)
}

/// Returns the revision of the last caught-up frame before the first frame that is later than this time.
fn revision_at(series: &ArchivedSeries, unix_ms: u64) -> Result<u64> {
    let begins_later = |file| matches!(find_frame(series, file, |_| true), Ok(Some(first)) if first.unix_ms > unix_ms);
    let end = series.changes.iter().position(begins_later).unwrap_or(series.changes.len());
    let mut before: Option<Frame> = None;
    // The failure of a later file, which may hold a closer frame.
    let mut failure = series.open_damage.clone().filter(|_| end == series.changes.len()).map(Error::Directory);
    for file in series.changes[..end].iter().rev() {
        let later = find_frame(series, file, |frame| {
            if frame.is_caught_up && frame.unix_ms <= unix_ms {
                before = Some(*frame);
            }
            frame.unix_ms > unix_ms
        });
        match later {
            Ok(Some(_)) => failure = None,
            Ok(None) => {
                let last = *file.entries.end();
                if last < series.newest() && !series.changes.iter().any(|next| next.entries.contains(&(last + 1))) {
                    let remedy = format!("the last revision before that is {last}");
                    failure = Some(Error::Directory(format!("{}; {remedy}", series.gap_after(last))));
                }
            }
            Err(error) => failure = Some(error),
        }
        if before.is_some() {
            break;
        }
    }
    if let Some(failure) = failure {
        return Err(failure);
    }
    if let Some(frame) = before.filter(|frame| unix_ms - frame.unix_ms <= EARLY_MS_MAX) {
        return Ok(frame.last);
    }
    let is_after = |frame: &Frame| frame.is_caught_up && frame.unix_ms > unix_ms;
    let after =
        series.changes[end.saturating_sub(1)..].iter().find_map(|file| find_frame(series, file, is_after).ok()?);
    let side = |frame: Option<Frame>| {
        frame.map_or("none".to_owned(), |frame| format!("revision {} at {}", frame.last, show(frame.unix_ms)))
    };
    Err(Error::Directory(format!(
        "{} has no state from {}: the one before is {}, and the one after is {}; name a revision with --until",
        series.names.path.display(),
        show(unix_ms),
        side(before),
        side(after)
    )))
}

/// Returns the time at which the archiver first had this revision, if that can be read.
pub(in crate::tools) fn time_of(series: &ArchivedSeries, revision: u64) -> Option<u64> {
    let file =
        series.changes.iter().find(|file| (file.entries.start() - 1..=*file.entries.end()).contains(&revision))?;
    find_frame(series, file, |frame| frame.last >= revision).ok()?.map(|frame| frame.unix_ms)
}
