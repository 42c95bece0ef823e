//! Output helpers for the tools: results, warnings, progress bars and early exits.

use crate::error::{Error, Result};
use crate::peers::members::watermarks;
use crate::runtime::system;
use crate::storage::disk::real::RealDisk;
use crate::storage::files::reserved;
use crate::storage::inspect::{InspectHooks, Inspected, inspect};
use apexkv_client::text::{base64, escape};
use clap::ValueEnum;
use indicatif::{ProgressBar, ProgressStyle};
use serde_json::{Map, Value, json};
use std::io::{self, BufWriter, IsTerminal, StdoutLock, Write};
use std::path::Path;
use std::sync::Arc;

/// The output format of a tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum OutputFormat {
    /// Plain text
    Text,
    /// One JSON object per line
    Json,
}

/// The reason why a tool exits early.
pub(super) enum EarlyExit {
    /// The reader of the output has closed the pipe.
    BrokenPipe,
    /// `doctor` has reported a problem that prevents the node from running.
    ChecksFailed,
    /// The tool failed.
    Failed(Error),
}

impl From<Error> for EarlyExit {
    fn from(error: Error) -> EarlyExit {
        EarlyExit::Failed(error)
    }
}

/// Standard output, locked and buffered.
pub(super) struct ToolOutput(BufWriter<StdoutLock<'static>>);

impl ToolOutput {
    pub(super) fn new() -> ToolOutput {
        ToolOutput(BufWriter::new(io::stdout().lock()))
    }

    pub(super) fn line(&mut self, line: &str) -> std::result::Result<(), EarlyExit> {
        writeln!(self.0, "{line}").map_err(write_failed)
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) -> std::result::Result<(), EarlyExit> {
        self.0.write_all(bytes).map_err(write_failed)
    }

    pub(super) fn lines(&mut self, lines: &[String]) -> std::result::Result<(), EarlyExit> {
        for line in lines {
            self.line(line)?;
        }
        Ok(())
    }

    pub(super) fn object(&mut self, object: impl Into<Value>) -> std::result::Result<(), EarlyExit> {
        self.line(&object.into().to_string())
    }

    pub(super) fn flush(&mut self) -> std::result::Result<(), EarlyExit> {
        self.0.flush().map_err(write_failed)
    }
}

fn write_failed(error: io::Error) -> EarlyExit {
    match error.kind() {
        io::ErrorKind::BrokenPipe => EarlyExit::BrokenPipe,
        _ => EarlyExit::Failed(Error::Io { doing: "write to standard output".to_owned(), source: error }),
    }
}

/// Returns a progress bar and a callback that takes the bytes done and the total. The bar is hidden unless standard
/// error is a terminal.
pub(super) fn terminal_bar() -> (ProgressBar, impl Fn(u64, u64)) {
    let bar = if io::stderr().is_terminal() { ProgressBar::new(0) } else { ProgressBar::hidden() };
    let style = ProgressStyle::with_template("{msg} {bar:40} {bytes} of {total_bytes}, {eta} left");
    let bar = bar.with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    let moving = bar.clone();
    let is_shown = !bar.is_hidden();
    let progress = move |done, all| {
        if is_shown {
            moving.set_length(all);
            moving.set_position(done);
        }
    };
    (bar, progress)
}

/// Inspects a directory, with a progress bar.
pub(super) fn inspect_directory(dir: &Path) -> Result<Inspected> {
    let disk = RealDisk::open_read_only(dir)?;
    // An inspection holds every segment open, and there may be thousands.
    system::raise_open_files();
    let (bar, progress) = terminal_bar();
    let inspected = inspect(Arc::new(disk), &InspectHooks { marks: &watermarks::check, progress: &progress });
    bar.finish_and_clear();
    inspected
}

/// Writes a line to standard error. Errors are ignored: it may be closed, and the exit code carries the result.
pub(super) fn note(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

pub(super) fn warn(text: &str) {
    note(&format!("apexkv: warning: {}", escape(text.as_bytes())));
}

/// Warns if keys from commit 5e1ee27 are renamed.
pub(super) fn warn_renamed(count: usize) {
    if count > 0 {
        let prefix = escape(reserved::PREFIX);
        note(&format!(
            "apexkv: warning: the prefix {prefix} is now reserved for the system, so keys of commit 5e1ee27 that have \
             it get `{}` before their names; renamed keys: {count}",
            reserved::RENAMED
        ));
    }
}

/// Adds bytes as text under `name`, or under `name_base64` if they are not UTF-8.
pub(super) fn put_bytes(object: &mut Map<String, Value>, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => object.insert(name.to_owned(), json!(text)),
        Err(_) => object.insert(format!("{name}_base64"), json!(base64(bytes))),
    };
}
