//! Log output: a bounded queue, and a thread that writes its lines to standard error. If standard error blocks (a
//! stalled pipe, a hung terminal), the queue fills up and lines are dropped, but a thread that logs never blocks.
//!
//! Messages can quote untrusted input, such as the id in a hello. Control characters are therefore escaped, so that no
//! message can forge a line or control a terminal, and long messages are truncated, so that nobody can fill a disk with
//! them.
//!
//! The target of a line is the name of its event; see [`crate::runtime::events`].

use std::io::{self, Write};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use clap::ValueEnum;
use crossbeam_channel::{Receiver, Sender, TrySendError};
use serde_json::json;

use crate::error::Result;
use crate::runtime::events::is_event;
use crate::runtime::threads::spawn;

/// Capacity of the queue, in lines.
const QUEUE_LINES: usize = 4096;
/// Maximum length of a message in bytes. The last character may exceed it.
const MESSAGE_MAX: usize = 4096;

/// Lines dropped since the process started.
static LINES_LOST: AtomicU64 = AtomicU64::new(0);
static QUEUE: OnceLock<Sender<Vec<u8>>> = OnceLock::new();
/// Whether lines are JSON objects.
static JSON: AtomicBool = AtomicBool::new(false);

/// The format of log lines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    Text,
    /// One JSON object per line: time, level, event, message
    Json,
}

struct QueueWriter(Sender<Vec<u8>>);

impl Write for QueueWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if let Err(TrySendError::Full(_)) = self.0.try_send(line.to_vec()) {
            LINES_LOST.fetch_add(1, Ordering::Relaxed);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Starts the log thread and sends the lines of the `log` macros to it.
pub fn install(level: log::LevelFilter, format: Format) -> Result<()> {
    JSON.store(format == Format::Json, Ordering::Relaxed);
    let (sender, receiver) = crossbeam_channel::bounded(QUEUE_LINES);
    spawn("log", move || write_lines(&receiver))?;
    let has_colour =
        io::IsTerminal::is_terminal(&io::stderr()) && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let style = if has_colour { env_logger::WriteStyle::Always } else { env_logger::WriteStyle::Never };
    let _ = QUEUE.set(sender.clone());
    // The `log` macros filter by the global maximum level, which can change at run time.
    builder(log::LevelFilter::Trace, style, QueueWriter(sender)).init();
    log::set_max_level(level);
    Ok(())
}

fn builder(level: log::LevelFilter, style: env_logger::WriteStyle, sink: QueueWriter) -> env_logger::Builder {
    let mut builder = env_logger::Builder::new();
    builder.filter_level(level).write_style(style).target(env_logger::Target::Pipe(Box::new(sink))).format(
        |line, record| {
            let message = record.args().to_string();
            if JSON.load(Ordering::Relaxed) {
                return writeln!(line, "{}", json_line(record.level(), record.target(), &message));
            }
            let time = humantime::format_rfc3339_millis(SystemTime::now());
            let colour = line.default_level_style(record.level());
            writeln!(line, "[{time} {colour}{:<5}{colour:#}] {}", record.level(), escaped(&message))
        },
    );
    builder
}

/// Formats a line as a JSON object. Debug lines have a module path as their target, and no event.
fn json_line(level: log::Level, target: &str, message: &str) -> String {
    let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    let event = is_event(target).then_some(target);
    json!({"time": time, "level": level.as_str().to_lowercase(), "event": event, "message": escaped(message)})
        .to_string()
}

/// Formats a line for [`say`]: a JSON object, or text without time and level.
fn plain(level: log::Level, event: &str, line: &str) -> String {
    if JSON.load(Ordering::Relaxed) { json_line(level, event, line) } else { escaped(line) }
}

/// Escapes all control characters, and truncates the text to [`MESSAGE_MAX`].
pub(crate) fn escaped(text: &str) -> String {
    let mut clean = String::with_capacity(text.len().min(MESSAGE_MAX));
    for letter in text.chars() {
        if clean.len() >= MESSAGE_MAX {
            clean.push('…');
            break;
        }
        if letter.is_control() {
            clean.extend(letter.escape_default());
        } else {
            clean.push(letter);
        }
    }
    clean
}

fn write_lines(lines: &Receiver<Vec<u8>>) {
    let mut reported = 0;
    for line in lines {
        // Ignore errors: standard error may be closed.
        let _ = io::stderr().write_all(&line);
        let missing = lines_lost() - reported;
        if missing > 0 {
            reported += missing;
            let text = format!("{missing} log lines were lost, because standard error was blocked");
            let _ = writeln!(io::stderr(), "{}", plain(log::Level::Warn, "lines_lost", &text));
        }
    }
}

/// Returns how many lines have been dropped since the process started, because standard error was blocked.
pub fn lines_lost() -> u64 {
    LINES_LOST.load(Ordering::Relaxed)
}

/// Prints a line regardless of the log level, through the same queue.
pub fn say(event: &str, line: &str) {
    let line = plain(log::Level::Info, event, line);
    if let Some(queue) = QUEUE.get() {
        let _ = queue.try_send(format!("{line}\n").into_bytes());
    } else {
        let _ = writeln!(io::stderr(), "{line}");
    }
}

/// Prints a final line before the process exits, after all earlier lines. Gives up after a short time, because a
/// blocked standard error must not keep the process alive.
pub fn say_now(line: &str) {
    print_last(plain(log::Level::Error, "ends", line));
}

fn print_last(line: String) {
    drain();
    let (done, finished) = crossbeam_channel::bounded(1);
    let printing = spawn("last-line", move || {
        // Ignore errors: standard error may be closed.
        let _ = writeln!(io::stderr(), "{line}");
        let _ = done.send(());
    });
    if printing.is_ok() {
        let _ = finished.recv_timeout(Duration::from_millis(300));
    }
}

/// Makes a panic in any thread print one line and abort the process. `RUST_BACKTRACE=1` adds the backtrace.
pub fn install_panic_hook() {
    std::panic::set_hook(Box::new(|panic| {
        let trace = std::backtrace::Backtrace::capture();
        let trace = if trace.status() == std::backtrace::BacktraceStatus::Captured {
            format!("\n{trace}")
        } else {
            String::new()
        };
        let thread = std::thread::current();
        // The standard format puts the location and the message on separate lines.
        let panic = panic.to_string().replacen('\n', " ", 1);
        let text = format!("fatal: a bug in ApexKV, thread {}: {panic}", thread.name().unwrap_or("?"));
        print_last(plain(log::Level::Error, "ends", &text) + &trace);
        // Release builds abort anyway. Test builds would unwind, and a node must not keep running without one of its
        // threads.
        std::process::abort();
    }));
}

/// Waits briefly for the queued log lines to be written. Call this before the process exits.
pub fn drain() {
    let deadline = Instant::now() + Duration::from_millis(300);
    while QUEUE.get().is_some_and(|queue| !queue.is_empty()) && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[cfg(test)]
mod tests;
