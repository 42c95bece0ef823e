//! Shows the progress of a long search on standard error: one changing line on a terminal, otherwise a line from time
//! to time.

use std::io::{IsTerminal, Write};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Nothing is shown for this long, so that short searches stay quiet.
const QUIET: Duration = Duration::from_secs(5);

/// A rate-limited progress display.
pub(crate) struct ProgressDisplay {
    began: Instant,
    shown: Mutex<Instant>,
    terminal: bool,
}

impl ProgressDisplay {
    /// Creates the display for a search that starts now.
    pub(crate) fn new() -> ProgressDisplay {
        ProgressDisplay {
            began: Instant::now(),
            shown: Mutex::new(Instant::now()),
            terminal: std::io::stderr().is_terminal(),
        }
    }

    /// Shows the numbers, unless they were shown recently.
    pub(crate) fn show(&self, name: &str, depth: usize, states: u64) {
        let pause = if self.terminal { Duration::from_millis(500) } else { Duration::from_secs(30) };
        let Ok(mut shown) = self.shown.try_lock() else { return };
        if shown.elapsed() < pause || self.began.elapsed() < QUIET {
            return;
        }
        *shown = Instant::now();
        let rate = states as f64 / self.began.elapsed().as_secs_f64();
        let line = format!("  {name}: depth {depth}, {} states, {} a second", grouped(states), grouped(rate as u64));
        let _ = if self.terminal {
            write!(std::io::stderr(), "\r\x1b[K{line}")
        } else {
            writeln!(std::io::stderr(), "{line}")
        };
    }

    /// Clears the progress line.
    pub(crate) fn clear(&self) {
        if self.terminal {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}

/// Formats a number with thousands separators.
pub(crate) fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let mut out = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

/// Returns this process's peak resident memory in MiB, if the system reports it.
pub(crate) fn peak_memory() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    line.trim().strip_suffix(" kB")?.parse().ok().map(|kib: u64| kib >> 10)
}
