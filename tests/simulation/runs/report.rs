//! Progress and results of many seeds.

use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::simulation::runs::RunReport;
use crate::simulation::runs::counts::{COUNTERS, Counts};

/// The interval between progress lines when there is no terminal.
const LINE_EVERY: Duration = Duration::from_secs(10);
/// The maximum refresh rate of the progress bar.
const DRAWN_PER_SECOND: u8 = 4;
/// The number of columns in a table, each with a name and a number.
const COLUMNS: usize = 3;

/// The progress and statistics of a run of many seeds.
pub(crate) struct SwarmProgress {
    first: u64,
    seeds: u64,
    begun: Instant,
    bar: Option<ProgressBar>,
    last_line: Instant,
    done: u64,
    counts: Counts,
    committed: u64,
    /// Milliseconds after healing.
    served_after: Vec<u64>,
    agreed_after: Vec<u64>,
}

impl SwarmProgress {
    /// Starts a run of `seeds` seeds.
    pub(crate) fn begin(first: u64, seeds: u64, progress: bool) -> SwarmProgress {
        let style = "{bar:30} {pos} of {len} schedules  {elapsed_precise}, {eta_precise} left  {msg}";
        let style = ProgressStyle::with_template(style).expect("the template is valid").progress_chars("=> ");
        let bar = progress.then(|| {
            let bar = ProgressBar::with_draw_target(Some(seeds), ProgressDrawTarget::stderr_with_hz(DRAWN_PER_SECOND));
            bar.set_style(style);
            bar
        });
        SwarmProgress {
            first,
            seeds,
            begun: Instant::now(),
            bar,
            last_line: Instant::now(),
            done: 0,
            counts: Counts::default(),
            committed: 0,
            served_after: Vec::new(),
            agreed_after: Vec::new(),
        }
    }

    /// Adds the result of a seed without a violation.
    pub(crate) fn add(&mut self, report: &RunReport) {
        self.counts.add(&report.counts);
        self.done += 1;
        self.committed += report.committed;
        self.served_after.push(report.served_after / 1000);
        self.agreed_after.push(report.agreed_after / 1000);
        let seconds = self.begun.elapsed().as_secs_f64();
        let speed = format!(
            "{:.0} schedules/s, {:.0} core events/s",
            self.done as f64 / seconds,
            self.counts.events as f64 / seconds
        );
        let Some(bar) = &self.bar else { return };
        bar.set_message(speed.clone());
        bar.inc(1);
        if bar.is_hidden() && self.last_line.elapsed() >= LINE_EVERY {
            self.last_line = Instant::now();
            let left = seconds / self.done as f64 * (self.seeds - self.done) as f64;
            eprintln!("{} of {} schedules after {seconds:.0} s, {left:.0} s left, {speed}", self.done, self.seeds);
        }
    }

    /// Prints a text without disturbing the progress bar.
    pub(crate) fn print(&self, text: &str) {
        match &self.bar {
            Some(bar) if !bar.is_hidden() => bar.suspend(|| eprintln!("{text}")),
            _ => eprintln!("{text}"),
        }
    }

    /// Returns the kinds of compaction, repair and other events that no seed has covered.
    pub(crate) fn missing(&self) -> Vec<&'static str> {
        let mut counts = self.counts.clone();
        let missing = COUNTERS.iter().filter(|(_, number, is_covered)| *is_covered && *number(&mut counts) == 0);
        missing.map(|(label, ..)| *label).collect()
    }

    /// Returns the kinds of membership changes that no seed has covered.
    pub(crate) fn missing_changes(&self) -> Vec<&'static str> {
        let kinds = [
            ("lost disks", self.counts.disks_lost),
            ("disks that came back", self.counts.disks_back),
            ("new members", self.counts.admitted),
            ("removed members", self.counts.removed),
            ("removals after a drain", self.counts.removals_after_drain),
            ("drains that time out", self.counts.removals_after_timeout),
            ("corrupt logs", self.counts.repairs_begun),
        ];
        kinds.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what).collect()
    }

    /// Returns what a run with read leases must not lack.
    pub(crate) fn missing_read_leases(&self) -> Vec<&'static str> {
        if self.counts.lease_reads == 0 { vec!["reads confirmed by a read lease"] } else { Vec::new() }
    }

    pub(crate) fn missing_passes(&self) -> Vec<&'static str> {
        if self.counts.filter_passes == 0 { vec!["passes over the hints"] } else { Vec::new() }
    }

    pub(crate) fn missing_within_entries(&self) -> Vec<&'static str> {
        let counted = [("backups", self.counts.partial_backups), ("power cuts", self.counts.partial_power_cuts)];
        counted.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what).collect()
    }

    pub(crate) fn missing_drops(&self) -> Vec<&'static str> {
        let counted = [
            ("drops of obsolete files", self.counts.file_drops),
            ("drops of quarantined files", self.counts.quarantines_dropped),
            ("quarantines kept without room", self.counts.quarantines_kept),
            ("checks that found corruption", self.counts.checks_failed),
            ("evictions", self.counts.evicted),
        ];
        counted.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what).collect()
    }

    pub(crate) fn missing_margins(&self) -> Vec<&'static str> {
        let counted = [
            ("faults that leave no margin", self.counts.margins_withheld),
            ("margins beside an impaired voter", self.counts.margins_spent_despite_faults),
        ];
        counted.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what).collect()
    }

    pub(crate) fn missing_shortages(&self) -> Vec<&'static str> {
        let counted = [
            ("refusals in the headroom", self.counts.refused_for_headroom),
            ("refusals for the index", self.counts.refused_for_index),
            ("paced deletes", self.counts.paced_removals),
            ("waits for merges", self.counts.waits_for_merges),
            ("evictions for memory", self.counts.evicted_for_memory),
            ("batches with accounting", self.counts.batches_with_accounting),
            ("batches on full disks", self.counts.batches_on_full_disks),
            ("batches without new pieces", self.counts.batches_without_pieces),
            ("deleted backlogs", self.counts.backlogs_drained),
        ];
        counted.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what).collect()
    }

    pub(crate) fn missing_outages(&self) -> Vec<&'static str> {
        let counted = [("counted outages", self.counts.outages_skipped), ("pauses", self.counts.uncounted_outages)];
        counted.into_iter().filter(|(_, count)| *count == 0).map(|(what, _)| what).collect()
    }

    /// Prints the statistics, and the verdict as the last line.
    pub(crate) fn end(mut self, violations: usize) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
        let seconds = self.begun.elapsed().as_secs_f64();
        let mut sums: Vec<(&str, u64)> =
            COUNTERS.iter().map(|(what, number, _)| (*what, *number(&mut self.counts))).collect();
        sums.push(("entries committed", self.committed));
        eprintln!("\nwhat happened\n{}", table(&sums));
        let mut faults: Vec<(&str, u64)> = self.counts.faults.iter().map(|(kind, count)| (*kind, *count)).collect();
        faults.push(("total", faults.iter().map(|(_, count)| count).sum()));
        eprintln!("faults\n{}", table(&faults));
        for (what, times) in [("served", &mut self.served_after), ("agreed", &mut self.agreed_after)] {
            times.sort_unstable();
            let at = |share: usize| {
                times.get((times.len() * share / 100).min(times.len().saturating_sub(1))).copied().unwrap_or(0)
            };
            eprintln!("{what} after healing, ms: median {}, 99 % {}, worst {}", at(50), at(99), at(100));
        }
        let (ended, rate) = (self.done + violations as u64, self.counts.events as f64 / seconds);
        let last = self.first + self.seeds.saturating_sub(1);
        eprintln!(
            "{violations} violations in {ended} schedules (seeds {} to {last}, {seconds:.0} s, {rate:.0} events/s)",
            self.first
        );
    }
}

/// Formats names and numbers as a table, column by column.
fn table(cells: &[(&str, u64)]) -> String {
    let rows = cells.len().div_ceil(COLUMNS);
    let mut text = String::new();
    for row in 0..rows {
        for (name, number) in cells.iter().skip(row).step_by(rows) {
            text += &format!("  {name:<28}{number:>11}");
        }
        text.push('\n');
    }
    text
}

#[test]
fn a_table_is_read_column_by_column() {
    let text = table(&[("a", 1), ("b", 2), ("c", 3), ("d", 4)]);
    let cells: Vec<Vec<&str>> = text.lines().map(|line| line.split_whitespace().collect()).collect();
    assert_eq!(cells, [vec!["a", "1", "c", "3"], vec!["b", "2", "d", "4"]]);
}
