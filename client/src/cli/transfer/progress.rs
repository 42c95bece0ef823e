//! The progress line on standard error, and the counts in messages.

use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::io::{self, IsTerminal};

/// Returns a line that counts keys. It is hidden unless `is_wanted` and standard error is a terminal, and vanishes when
/// it is dropped.
pub(super) fn start(is_wanted: bool) -> ProgressBar {
    let bar = if is_wanted && io::stderr().is_terminal() { ProgressBar::no_length() } else { ProgressBar::hidden() };
    let style = ProgressStyle::with_template("{spinner} {human_pos} keys in {elapsed}{msg}");
    bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner())).with_finish(ProgressFinish::AndClear)
}

/// Returns "1 key", "2 keys" and so on.
pub(super) fn keys(count: u64) -> String {
    format!("{count} key{}", if count == 1 { "" } else { "s" })
}
