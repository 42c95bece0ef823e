//! All writes to standard output and standard error. Results are printed as text or as JSON, never both.

use super::exit::CliError;
use super::json::{self, Object};
use super::signals::Interruptible;
use anstream::stream::RawStream;
use anstream::{AutoStream, ColorChoice};
use anstyle::{AnsiColor, Style};
use apexkv_client::Error;
use apexkv_client::text::escape;
use clap::ValueEnum;
use nix::unistd::{getpgrp, tcgetpgrp};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, BufWriter, IsTerminal, StdoutLock, Write};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// How often an unanswered question checks for Ctrl-C.
const INTERRUPT_POLL_INTERVAL: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };
/// A message quotes this many characters of the input.
const QUOTED_CHARS: usize = 300;

/// The number of the line of a script that is being run, or 0.
static SCRIPT_LINE: AtomicU64 = AtomicU64::new(0);

/// Makes all later errors and warnings name this line.
pub(crate) fn set_script_line(number: Option<u64>) {
    SCRIPT_LINE.store(number.unwrap_or(0), Ordering::Relaxed);
}

fn script_line() -> Option<u64> {
    Some(SCRIPT_LINE.load(Ordering::Relaxed)).filter(|number| *number > 0)
}

/// Returns what stands between the program's name and a message.
fn place() -> String {
    script_line().map(|number| format!("line {number}: ")).unwrap_or_default()
}

/// How results are printed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Text for terminals and pipes
    Text,
    /// One JSON object per result, also for errors
    Json,
}

/// The locked and buffered standard output.
#[derive(Debug)]
pub(crate) struct Output {
    format: Format,
    stdout: BufWriter<StdoutLock<'static>>,
    always_end_lines: bool,
    on_standard_error: bool,
}

impl Output {
    pub(crate) fn new(format: Format) -> Output {
        Output {
            format,
            stdout: BufWriter::new(io::stdout().lock()),
            always_end_lines: false,
            on_standard_error: false,
        }
    }

    /// Sets whether every value is followed by a newline, even in a pipe. The shell needs this to separate results.
    pub(crate) fn ending_lines(self, always: bool) -> Output {
        Output { always_end_lines: always, ..self }
    }

    /// Sets whether lines and objects go to standard error, because standard output carries a backup.
    pub(crate) fn on_standard_error(self, on_standard_error: bool) -> Output {
        Output { on_standard_error, ..self }
    }

    /// Returns standard output as an unbuffered file.
    pub(crate) fn file(&self) -> io::Result<File> {
        self.stdout.get_ref().as_fd().try_clone_to_owned().map(File::from)
    }

    pub(crate) fn is_json(&self) -> bool {
        self.format == Format::Json
    }

    /// Writes bytes unchanged.
    pub(crate) fn raw(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.stdout.write_all(bytes).map_err(CliError::from_output)
    }

    /// Writes a line.
    pub(crate) fn line(&mut self, line: &str) -> Result<(), CliError> {
        if self.on_standard_error {
            return self.note(line);
        }
        writeln!(self.stdout, "{line}").map_err(CliError::from_output)
    }

    /// Writes a line in a colour, if standard output is a terminal and NO_COLOR is not set.
    pub(crate) fn styled_line(&mut self, style: Style, line: &str) -> Result<(), CliError> {
        if style.is_plain() || !coloured(self.stdout.get_ref()) {
            return self.line(line);
        }
        self.line(&format!("{style}{line}{style:#}"))
    }

    /// The width of the terminal; unlimited without a terminal.
    pub(crate) fn columns(&self) -> usize {
        terminal_size::terminal_size_of(self.stdout.get_ref()).map_or(usize::MAX, |(width, _)| usize::from(width.0))
    }

    /// Writes the newline after a value on a terminal and in the shell. Otherwise a pipe gets only the value.
    pub(crate) fn newline_on_terminal(&mut self) -> Result<(), CliError> {
        if self.always_end_lines || self.stdout.get_ref().is_terminal() { self.line("") } else { Ok(()) }
    }

    /// Writes a JSON object as one line.
    pub(crate) fn object(&mut self, mut object: Object) -> Result<(), CliError> {
        if let Some(number) = script_line()
            && object.get("ok") == Some(&Value::Bool(false))
        {
            object.insert("line".to_owned(), json!(number));
        }
        self.line(&Value::Object(object).to_string())
    }

    /// Writes a message that is not a result to standard error.
    pub(crate) fn note(&mut self, text: &str) -> Result<(), CliError> {
        writeln!(io::stderr(), "{text}").map_err(CliError::from_output)
    }

    pub(crate) fn flush(&mut self) -> Result<(), CliError> {
        self.stdout.flush().map_err(CliError::from_output)
    }

    /// Fails if standard output is a pipe without a reader. A command that writes rarely would otherwise notice that
    /// too late.
    pub(crate) fn check_reader(&self) -> Result<(), CliError> {
        let mut stdout = [PollFd::new(self.stdout.get_ref(), PollFlags::empty())];
        let has_event = poll(&mut stdout, Some(&Timespec::default())) == Ok(1);
        if has_event && stdout[0].revents().intersects(PollFlags::ERR | PollFlags::HUP) {
            Err(CliError::BrokenPipe)
        } else {
            Ok(())
        }
    }

    /// Reports an error: as text on standard error, or as a JSON result on standard output. `key` is the key of the
    /// command.
    pub(crate) fn print_error(&mut self, error: &CliError, key: Option<&[u8]>) {
        if matches!(error, CliError::BrokenPipe | CliError::Client(Error::Cancelled)) {
            return;
        }
        if self.is_json() {
            let printed = self.object(error_object(error, key)).and_then(|()| self.flush());
            if printed.is_ok() {
                return;
            }
        }
        // Flush earlier results first. Ignore errors: the error being reported matters more.
        let _ = self.flush();
        // A node's message may contain control characters, which must not reach the terminal.
        let message = escape(error.message().as_bytes());
        let absent = match key {
            Some(key) if matches!(error, CliError::NotFound) => format!(": {}", escape(key)),
            _ => String::new(),
        };
        let style = if coloured(&io::stderr()) { AnsiColor::Red.on_default().bold() } else { Style::new() };
        let _ = writeln!(io::stderr(), "{style}apexkv-client:{style:#} {}{message}{absent}", place());
    }
}

/// Whether a user is there to answer [`confirm`].
pub(crate) fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks the user on the terminal whether to do what `text` describes. Fails unless the answer is yes.
pub(crate) fn confirm(text: &str) -> Result<(), CliError> {
    let refused = |why: &str| CliError::Client(Error::Usage(format!("{text}. {why}")));
    if !can_ask() {
        return Err(refused("Use --yes to confirm"));
    }
    let failed = |error| CliError::LocalIo("ask on the terminal", error);
    let interrupt = Interruptible::new();
    let stdin = io::stdin();
    write!(io::stderr(), "{text}. Continue? [y/N] ").map_err(failed)?;
    // A read would not notice Ctrl-C, which must end the question without ending a shell.
    loop {
        let polled = poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&INTERRUPT_POLL_INTERVAL));
        if polled != Ok(0) || interrupt.cancel.is_cancelled() {
            break;
        }
    }
    if interrupt.cancel.is_cancelled() {
        writeln!(io::stderr()).map_err(failed)?;
        return Err(Error::Cancelled.into());
    }
    let mut line = String::new();
    stdin.read_line(&mut line).map_err(failed)?;
    if is_yes(&line) { Ok(()) } else { Err(refused("Nothing was changed")) }
}

fn is_yes(line: &str) -> bool {
    matches!(line.trim(), "y" | "Y" | "yes" | "Yes" | "YES")
}

/// Like [`confirm`], for a command that scripts run without `--yes`. Returns whether the user has declined.
///
/// A script may have a terminal, so silence for `patience` counts as consent. Without a terminal, and in the background,
/// `text` is a warning.
pub(crate) fn is_declined(text: &str, patience: Duration, is_interrupted: impl Fn() -> bool) -> io::Result<bool> {
    let stdin = io::stdin();
    if !can_ask() || tcgetpgrp(&stdin) != Ok(getpgrp()) {
        warn(text);
        return Ok(false);
    }
    let has_input = || poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&Timespec::default())) == Ok(1);
    // Earlier input is no answer: it may be the next line of a script.
    let mut is_listening = !has_input();
    let question = if is_listening { "without an answer. Continue? [y/N]" } else { "unless you press Ctrl-C." };
    write!(io::stderr(), "{text}. The command goes on in {} {question} ", humantime::format_duration(patience))?;
    let began = Instant::now();
    while began.elapsed() < patience && !is_interrupted() {
        if is_listening && has_input() {
            let mut line = String::new();
            if stdin.read_line(&mut line)? > 0 {
                return Ok(!is_yes(&line));
            }
            is_listening = false;
        }
        std::thread::sleep(Duration::from_nanos(INTERRUPT_POLL_INTERVAL.tv_nsec as u64));
    }
    writeln!(io::stderr())?;
    Ok(false)
}

/// Writes a warning to standard error, in all formats.
pub(crate) fn warn(text: &str) {
    print_message(&format!("warning: {}{text}", place()));
}

/// Warns if a prefix looks like a pattern of Redis. Call it unless keys with that prefix were found.
pub(crate) fn warn_of_star(prefix: &[u8]) {
    if prefix.contains(&b'*') {
        warn(
            "a prefix is not a pattern, and * is no wildcard: leave out the *, and give only what the keys begin with",
        );
    }
}

/// Cuts off the end of a long piece of input, for a message.
pub(crate) fn shorten(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Prints the help that a line of the shell asks for, or why it is no command.
pub(crate) fn print_usage(error: &clap::Error) {
    // Ignore errors: the exit code tells the result.
    if script_line().is_none() || !error.use_stderr() {
        let _ = error.print();
        return;
    }
    let lines: Vec<String> = error.to_string().lines().map(shorten).collect();
    let _ = writeln!(io::stderr(), "apexkv-client: {}{}", place(), lines.join("\n"));
}

/// Writes a message to standard error, in all formats.
pub(crate) fn complain(text: &str) {
    print_message(&format!("{}{text}", place()));
}

fn print_message(text: &str) {
    let text: String =
        text.chars().map(|ch| if ch.is_control() { ch.escape_default().to_string() } else { ch.into() }).collect();
    // Ignore errors: the command works without its message.
    let _ = writeln!(io::stderr(), "apexkv-client: {text}");
}

fn coloured(stream: &impl RawStream) -> bool {
    AutoStream::choice(stream) != ColorChoice::Never
}

fn error_object(error: &CliError, key: Option<&[u8]>) -> Object {
    let mut object = json::object(false, error.status());
    if let Some(key) = key {
        json::put_bytes(&mut object, "key", key);
    }
    match error {
        CliError::NotFound => return object,
        CliError::Client(Error::Conflict { current }) => {
            object.insert("current".to_owned(), json!(current));
        }
        CliError::Client(Error::Refused { endpoint, .. } | Error::Unknown { endpoint, .. }) => {
            object.insert("endpoint".to_owned(), json!(endpoint));
        }
        CliError::Client(Error::Unavailable { attempts, .. }) => {
            let tried = attempts
                .iter()
                .map(|attempt| json!({"endpoint": attempt.endpoint, "error": attempt.failure.to_string()}));
            object.insert("tried".to_owned(), tried.collect());
        }
        _ => {}
    }
    object.insert("error".to_owned(), json!(error.message()));
    object
}
