//! Finds the revision that `--until` means.

use super::dating::Dating;
use super::files::{ArchivedRecord, ArchivedSeries, ChangeFile, describe};
use crate::error::{Error, Result};
use crate::storage::files::reserved::{ARCHIVE_COPY, ARCHIVERS, CLOCKS};
use crate::tools::output::warn;
use crate::tools::times::{Until, show};
use apexkv_client::archive::Frame;
use std::ops::ControlFlow;

/// A state that is older than the requested time by more than this stands for it only if no key changed between.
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

/// The last caught-up frame up to the requested time, and the next one.
#[derive(Clone, Copy)]
struct Bracket {
    before: Frame,
    after: Option<Frame>,
    has_changes: bool,
}

/// Takes frames in order. Where their times go back, a new run begins, and each run may have the requested time.
#[derive(Default)]
struct TimeSearch {
    unix_ms: u64,
    /// The time of the last fetch.
    fetched_ms: u64,
    open: Option<Bracket>,
    closed: Vec<Bracket>,
    first_later: Option<Frame>,
    /// Why frames are missing that may have the requested time.
    failure: Option<Error>,
}

impl TimeSearch {
    fn note_fetch(&mut self, unix_ms: u64) {
        if unix_ms < self.fetched_ms {
            self.close();
        }
        self.fetched_ms = unix_ms;
    }

    fn add(&mut self, frame: &Frame, records: &[ArchivedRecord<'_>]) {
        if frame.is_caught_up && frame.unix_ms <= self.unix_ms {
            self.open = Some(Bracket { before: *frame, after: None, has_changes: false });
            self.failure = None;
            return;
        }
        if let Some(bracket) = &mut self.open {
            let is_data = |key: &[u8]| !key.starts_with(CLOCKS) && !key.starts_with(ARCHIVERS) && key != ARCHIVE_COPY;
            bracket.has_changes |= records.iter().any(|record| is_data(record.op.key()));
            bracket.after = frame.is_caught_up.then_some(*frame);
        }
        if frame.is_caught_up {
            self.first_later.get_or_insert(*frame);
            self.close();
        }
    }

    fn close(&mut self) {
        self.closed.extend(self.open.take());
    }

    /// Notes that the next frames are missing.
    fn interrupt(&mut self, failure: Error) {
        if self.fetched_ms <= self.unix_ms {
            self.open = None;
            self.failure = Some(failure);
        }
        self.close();
    }

    /// Returns `None` if a bracket cannot stand for the time, and 0 if its run has that time. The others are ranked by
    /// their distance, because a clock that jumps ahead looks like a quiet period.
    fn rank(&self, bracket: &Bracket) -> Option<u64> {
        let early_ms = self.unix_ms - bracket.before.unix_ms;
        match (early_ms, bracket.after) {
            (..=EARLY_MS_MAX, Some(_)) => Some(0),
            (..=EARLY_MS_MAX, None) => Some(early_ms),
            (_, after) => (after.is_some() && !bracket.has_changes).then_some(early_ms),
        }
    }
}

/// Returns for each file whether it may have frames around this time, judging by the first frames of all files.
fn files_around(series: &ArchivedSeries, unix_ms: u64) -> Vec<bool> {
    let firsts: Vec<_> = series.changes.iter().map(|file| find_frame(series, file, |_| true).ok().flatten()).collect();
    let mut is_wanted = vec![false; firsts.len()];
    for (number, first) in firsts.iter().enumerate().rev() {
        let next = firsts.get(number + 1).copied().flatten();
        is_wanted[number] = first.zip(next).is_none_or(|(first, next)| {
            let has_time = (number == 0 || first.unix_ms <= unix_ms) && unix_ms < next.unix_ms;
            let begins_wanted_backlog = is_wanted[number + 1] && !next.is_caught_up;
            has_time || begins_wanted_backlog || next.unix_ms < first.unix_ms
        });
    }
    is_wanted
}

fn search_time(series: &ArchivedSeries, unix_ms: u64) -> TimeSearch {
    let mut search = TimeSearch { unix_ms, ..TimeSearch::default() };
    let mut dating = Dating::default();
    for (file, is_wanted) in series.changes.iter().zip(files_around(series, unix_ms)) {
        if !is_wanted && search.open.is_none() {
            continue;
        }
        let read = series.each_frame(file, |frame, records| {
            search.note_fetch(frame.unix_ms);
            dating.cut(frame, records, |part, records| search.add(part, records));
            Ok(ControlFlow::Continue(()))
        });
        let last = *file.entries.end();
        if let Err(error) = read {
            search.interrupt(error);
        } else if last < series.newest() && !series.changes.iter().any(|next| next.entries.contains(&(last + 1))) {
            let remedy = format!("the last revision before that is {last}");
            search.interrupt(Error::Directory(format!("{}; {remedy}", series.gap_after(last))));
        }
    }
    if let Some(damage) = &series.open_damage {
        search.interrupt(Error::Directory(damage.clone()));
    }
    search.close();
    search
}

/// Returns the last revision up to this time. If a clock has shown the time twice, the earlier one counts.
fn revision_at(series: &ArchivedSeries, unix_ms: u64) -> Result<u64> {
    let search = search_time(series, unix_ms);
    let ranked = || search.closed.iter().filter_map(|bracket| Some((search.rank(bracket)?, bracket.before.last)));
    if let Some((_, revision)) = ranked().min() {
        for (_, other) in ranked().filter(|(rank, other)| *rank == 0 && *other != revision) {
            warn(&format!(
                "the archiver's clock was set back, so revision {other} has this time too; --until can name it"
            ));
        }
        return Ok(revision);
    }
    if let Some(failure) = search.failure {
        return Err(failure);
    }
    let nearest = search.closed.iter().max_by_key(|bracket| bracket.before.unix_ms);
    let side = |frame: Option<Frame>| {
        frame.map_or("none".to_owned(), |frame| format!("revision {} at {}", frame.last, show(frame.unix_ms)))
    };
    Err(Error::Directory(format!(
        "{} has no state from {}: the one before is {}, and the one after is {}; name a revision with --until",
        series.names.path.display(),
        show(unix_ms),
        side(nearest.map(|bracket| bracket.before)),
        side(nearest.map_or(search.first_later, |bracket| bracket.after))
    )))
}

/// Returns the time at which the archiver first had this revision, if that can be read.
pub(in crate::tools) fn time_of(series: &ArchivedSeries, revision: u64) -> Option<u64> {
    let file =
        series.changes.iter().find(|file| (file.entries.start() - 1..=*file.entries.end()).contains(&revision))?;
    find_frame(series, file, |frame| frame.last >= revision).ok()?.map(|frame| frame.unix_ms)
}
