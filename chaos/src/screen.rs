//! The output: lines on standard output and, on a terminal, one progress line below them.

use crate::stop::Stop;
use indicatif::{ProgressBar, ProgressStyle};
use parking_lot::Mutex;
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Minimum interval between sampled lines.
const SAMPLE_EVERY: Duration = Duration::from_secs(1);

/// A terminal colour, as its ANSI code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Colour {
    Red = 31,
    Green = 32,
    Yellow = 33,
    Blue = 34,
    Magenta = 35,
    Cyan = 36,
}

/// Writes to standard output. During a run, all output goes through it.
pub(crate) struct Screen {
    stop: Arc<Stop>,
    verbose: bool,
    colours: bool,
    progress: Option<ProgressBar>,
    last_sample: Mutex<Option<Instant>>,
}

impl Screen {
    /// Creates a screen. `verbose` turns sampling off. If standard output is closed, a stop is requested through
    /// `stop`.
    pub(crate) fn new(stop: Arc<Stop>, verbose: bool) -> Screen {
        let terminal = std::io::stdout().is_terminal();
        let colours = terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
        Screen { stop, verbose, colours, progress: None, last_sample: Mutex::new(None) }
    }

    /// Adds a progress line, on a terminal only.
    pub(crate) fn with_progress(mut self) -> Screen {
        if std::io::stdout().is_terminal() && std::io::stderr().is_terminal() {
            let bar = ProgressBar::new_spinner();
            bar.set_style(
                ProgressStyle::with_template("{spinner} {msg}").unwrap_or_else(|_| ProgressStyle::default_spinner()),
            );
            self.progress = Some(bar);
        }
        self
    }

    /// Prints a line.
    pub(crate) fn line(&self, text: impl Display) {
        let write = || {
            let mut out = std::io::stdout().lock();
            writeln!(out, "{text}").and_then(|()| out.flush())
        };
        let written = match &self.progress {
            Some(bar) => bar.suspend(write),
            None => write(),
        };
        if written.is_err() {
            self.stop.request();
        }
    }

    /// Prints a frequent line at most once per [`SAMPLE_EVERY`]. The text is built only if it is printed.
    pub(crate) fn sample(&self, text: impl FnOnce() -> String) {
        if !self.verbose {
            let now = Instant::now();
            let mut last = self.last_sample.lock();
            if last.is_some_and(|last| now - last < SAMPLE_EVERY) {
                return;
            }
            *last = Some(now);
        }
        self.line(text());
    }

    /// Replaces the progress line.
    pub(crate) fn progress(&self, text: impl FnOnce() -> String) {
        if let Some(bar) = &self.progress {
            bar.set_message(text());
            bar.tick();
        }
    }

    /// Removes the progress line.
    pub(crate) fn end_progress(&self) {
        if let Some(bar) = &self.progress {
            bar.finish_and_clear();
        }
    }

    /// Returns the text in a colour, if colours are enabled.
    pub(crate) fn paint(&self, colour: Colour, text: impl Display) -> String {
        if self.colours { format!("\x1b[{}m{text}\x1b[0m", colour as u8) } else { text.to_string() }
    }
}

/// Formats a number with thousands separators.
pub(crate) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (position, digit) in digits.chars().enumerate() {
        if position > 0 && (digits.len() - position).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a duration in milliseconds or seconds, with two or three digits.
pub(crate) fn short_time(time: Duration) -> String {
    let milliseconds = time.as_secs_f64() * 1e3;
    match milliseconds {
        ..10.0 => format!("{milliseconds:.2} ms"),
        10.0..1_000.0 => format!("{milliseconds:.0} ms"),
        _ => format!("{:.1} s", milliseconds / 1e3),
    }
}

/// Shortens a local endpoint to its port, for messages.
pub(crate) fn short_endpoint(endpoint: &str) -> &str {
    match endpoint.rsplit_once(':') {
        Some(("localhost" | "127.0.0.1" | "[::1]", port)) => &endpoint[endpoint.len() - port.len() - 1..],
        _ => endpoint,
    }
}

#[cfg(test)]
mod tests;
