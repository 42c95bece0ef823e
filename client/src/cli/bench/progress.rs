//! The progress line on a terminal, and its counters. Each connection updates only its own counter, once per socket
//! read.

use super::options::BenchOptions;
use super::schedule::Window;
use indicatif::{ProgressBar, ProgressStyle};
use std::io::IsTerminal;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// How often the line is updated.
const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// The number of responses on one connection. Aligned to avoid false sharing with the counters of other threads.
#[derive(Debug, Default)]
#[repr(align(128))]
pub(crate) struct ResponseCounter(AtomicU64);

impl ResponseCounter {
    pub(crate) fn add(&self, count: u64) {
        // There is only one writer, so no atomic addition is needed.
        self.0.store(self.0.load(Ordering::Relaxed) + count, Ordering::Relaxed);
    }
}

/// The progress line and one counter per connection.
#[derive(Debug)]
pub(crate) struct BenchProgress {
    bar: Option<ProgressBar>,
    counters: Vec<ResponseCounter>,
}

impl BenchProgress {
    pub(crate) fn new(options: &BenchOptions) -> BenchProgress {
        let bar = if std::io::stderr().is_terminal() {
            let style =
                ProgressStyle::with_template("{spinner} {msg}").unwrap_or_else(|_| ProgressStyle::default_spinner());
            Some(ProgressBar::new_spinner().with_style(style))
        } else {
            None
        };
        BenchProgress { bar, counters: (0..options.connections).map(|_| ResponseCounter::default()).collect() }
    }

    /// The counter of a connection.
    pub(crate) fn counter(&self, connection: u32) -> &ResponseCounter {
        &self.counters[connection as usize]
    }

    /// Shows the progress of the prefill.
    pub(crate) fn show_prefill(&self, written: u64, keys: u64) {
        if let Some(bar) = &self.bar
            && written.is_multiple_of(1_024)
        {
            bar.set_message(format!("writing the keys: {written} of {keys}"));
            bar.tick();
        }
    }

    /// Shows the current rate until the window ends. Returns immediately if there is no terminal.
    pub(crate) fn watch(&self, window: &Window) {
        let Some(bar) = &self.bar else { return };
        let mut seen = self.total();
        let mut at = Instant::now();
        while at < window.end {
            thread::sleep(REDRAW_INTERVAL.min(window.end - at));
            let total = self.total();
            let now = Instant::now();
            let rate = (total - seen) as f64 / (now - at).as_secs_f64();
            bar.set_message(message(window, now, rate));
            bar.tick();
            seen = total;
            at = now;
        }
        bar.finish_and_clear();
    }

    fn total(&self) -> u64 {
        self.counters.iter().map(|counter| counter.0.load(Ordering::Relaxed)).sum()
    }
}

fn message(window: &Window, now: Instant, rate: f64) -> String {
    let seconds = |from: Instant, to: Instant| to.saturating_duration_since(from).as_secs_f64();
    if now < window.begin {
        format!("warming up, {:.1} s left: {rate:.0} responses/s", seconds(now, window.begin))
    } else {
        format!(
            "{:.1} of {:.1} s: {rate:.0} responses/s",
            seconds(window.begin, now),
            seconds(window.begin, window.end)
        )
    }
}

#[cfg(test)]
mod tests;
