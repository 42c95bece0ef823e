//! Writes and deletes over time, in a few rows.

use super::activity::FrameCounts;
use crate::tools::times::show;
use indicatif::HumanCount;
use std::time::Duration;

const ROWS_MAX: u64 = 24;
const ROW_SECONDS: [u64; 15] = [1, 2, 5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21_600, 43_200, 86_400];
const BAR_COLUMNS: u64 = 12;

pub(super) struct Chart {
    pub(super) row_seconds: u64,
    pub(super) rows: Vec<ChartRow>,
}

#[derive(Default)]
pub(super) struct ChartRow {
    pub(super) unix_ms: u64,
    /// The revision before its changes; `None` if nothing was archived in its time.
    pub(super) revision_before: Option<u64>,
    pub(super) writes: u64,
    pub(super) deletes: u64,
}

impl Chart {
    pub(super) fn of(frames: &[FrameCounts]) -> Chart {
        let seconds = || frames.iter().map(|frame| frame.unix_ms / 1000);
        let Some((first, last)) = seconds().min().zip(seconds().max()) else {
            return Chart { row_seconds: 1, rows: Vec::new() };
        };
        let least = (last - first) / ROWS_MAX + 1;
        let row_seconds =
            ROW_SECONDS.into_iter().find(|seconds| *seconds >= least).unwrap_or(least.next_multiple_of(86_400));
        let row_at = |number| ChartRow { unix_ms: number * row_seconds * 1000, ..ChartRow::default() };
        let mut rows: Vec<ChartRow> = (first / row_seconds..=last / row_seconds).map(row_at).collect();
        for frame in frames {
            let row = &mut rows[(frame.unix_ms / 1000 / row_seconds - first / row_seconds) as usize];
            row.revision_before.get_or_insert(frame.previous);
            row.writes += frame.writes;
            row.deletes += frame.deletes;
        }
        Chart { row_seconds, rows }
    }

    /// Each column has a scale of its own, so that many writes do not hide the deletes.
    pub(super) fn lines(&self) -> Vec<String> {
        let most_writes = self.rows.iter().map(|row| row.writes).max().unwrap_or(0);
        let most_deletes = self.rows.iter().map(|row| row.deletes).max().unwrap_or(0);
        let unit = format!("{} from", humantime::format_duration(Duration::from_secs(self.row_seconds)));
        let mut lines = vec![format!("{unit:<26} {:>15} {:>11} {:>24}", "after revision", "writes", "deletes")];
        for row in &self.rows {
            let counts = match row.revision_before {
                Some(revision) => {
                    format!("{revision:>15} {} {}", bar(row.writes, most_writes), bar(row.deletes, most_deletes))
                }
                None => format!("{:>15}", "not archived"),
            };
            lines.push(format!("{} {}", show(row.unix_ms), counts.trim_end()));
        }
        lines
    }
}

fn bar(count: u64, most: u64) -> String {
    let eighths = (8 * BAR_COLUMNS * count).div_ceil(most.max(1)) as usize;
    let bar = "█".repeat(eighths / 8) + ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"][eighths % 8];
    format!("{:>11} {bar:<width$}", HumanCount(count).to_string(), width = BAR_COLUMNS as usize)
}
