//! What the archiver shows on standard error: a progress line on a terminal, and a line for each event.

use crate::cli::exit::{CliError, Exit};
use crate::cli::output::{complain, warn};
use indicatif::{ProgressBar, ProgressStyle};
use std::cell::Cell;
use std::time::{Duration, Instant};

/// How often a lasting trouble is mentioned again.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

pub(super) struct Display {
    /// Hidden without a terminal.
    bar: ProgressBar,
    /// The kind of the current trouble, and when it was last mentioned.
    warned: Cell<Option<(Exit, Instant)>>,
}

impl Display {
    pub(super) fn new() -> Display {
        let style = ProgressStyle::with_template("{wide_msg}").unwrap_or_else(|_| ProgressStyle::default_spinner());
        Display { bar: ProgressBar::new_spinner().with_style(style), warned: Cell::new(None) }
    }

    pub(super) fn event(&self, text: &str) {
        self.bar.suspend(|| complain(text));
    }

    pub(super) fn warning(&self, text: &str) {
        self.bar.suspend(|| warn(text));
    }

    /// Says why the archive does not advance.
    pub(super) fn trouble(&self, error: &CliError) {
        self.bar.set_message("falling behind; trying again");
        if self.warned.get().is_none_or(|(kind, at)| kind != error.exit() || at.elapsed() >= REPEAT_AFTER) {
            self.warned.set(Some((error.exit(), Instant::now())));
            self.warning(&format!("{}; trying again", error.message()));
        }
    }

    pub(super) fn progress(&self, text: String) {
        if self.warned.take().is_some() {
            self.event("following again");
        }
        self.bar.set_message(text);
    }
}
