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
    /// The number of seeds without a violation.
    pub(crate) done: u64,
    pub(crate) failures: Vec<String>,
    pub(crate) counts: Counts,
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
            failures: Vec::new(),
            counts: Counts::default(),
            committed: 0,
            served_after: Vec::new(),
            agreed_after: Vec::new(),
        }
    }

    /// Adds the result of a plan without a violation.
    pub(crate) fn add_report(&mut self, report: &RunReport) {
        self.committed += report.committed;
        self.served_after.push(report.served_after / 1000);
        self.agreed_after.push(report.agreed_after / 1000);
        self.add(&report.counts);
    }

    /// Adds the counts of a seed without a violation.
    pub(crate) fn add(&mut self, counts: &Counts) {
        self.counts.add(counts);
        self.done += 1;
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

    /// Prints and keeps the description of a failing seed.
    pub(crate) fn fail(&mut self, text: String) {
        self.print(&text);
        self.failures.push(text);
    }

    /// Prints the verdict. A run that has shown its progress first prints its statistics.
    pub(crate) fn end(&mut self, kind: &str) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
            self.print_statistics();
        }
        let seconds = self.begun.elapsed().as_secs_f64();
        let violations = self.failures.len() as u64;
        let ended = self.done + violations;
        eprintln!("{kind}: {violations} violations in {ended} seeds from {} on, in {seconds:.0} s", self.first);
    }

    fn print_statistics(&mut self) {
        let mut sums: Vec<(&str, u64)> =
            COUNTERS.iter().map(|(what, number, _)| (*what, *number(&mut self.counts))).collect();
        sums.push(("entries committed", self.committed));
        sums.retain(|(_, count)| *count > 0);
        eprintln!("\nwhat happened\n{}", table(&sums));
        let mut faults: Vec<(&str, u64)> = self.counts.faults.iter().map(|(kind, count)| (*kind, *count)).collect();
        faults.push(("total", faults.iter().map(|(_, count)| count).sum()));
        eprintln!("faults\n{}", table(&faults));
        for (what, times) in [("served", &mut self.served_after), ("agreed", &mut self.agreed_after)] {
            if times.is_empty() {
                continue;
            }
            times.sort_unstable();
            let at = |share: usize| {
                times.get((times.len() * share / 100).min(times.len().saturating_sub(1))).copied().unwrap_or(0)
            };
            eprintln!("{what} after healing, ms: median {}, 99 % {}, worst {}", at(50), at(99), at(100));
        }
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
