//! The `shell` command: runs each input line as a subcommand over one connection, with history and completion.

use super::args::{Arguments, Command, SetArguments};
use super::exit::{CliError, Exit};
use super::output::{Output, print_usage, shorten, warn};
use super::script::Script;
use super::{perform, signals, words};
use apexkv_client::input;
use apexkv_client::{Client, Error};
use clap::{CommandFactory, Parser, Subcommand};
use nix::sys::signal::Signal;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use std::ffi::OsString;
use std::io::{self, IsTerminal};
use std::path::PathBuf;

/// Lines kept in the history file.
const HISTORY_LINES_MAX: usize = 1_000;
const GREETING: &str = "Type help for the commands, Tab to complete them, Ctrl-D to leave.";

/// One line of input.
#[derive(Debug, Parser)]
#[command(multicall = true, help_template = "{subcommands}")]
struct ShellLine {
    #[command(subcommand)]
    word: ShellCommand,
}

#[derive(Debug, Subcommand)]
enum ShellCommand {
    #[command(flatten)]
    Command(Command),
    /// Leave the shell, as Ctrl-D does
    #[command(visible_alias = "quit")]
    Exit,
}

/// The grammar of a line. Commands that make no sense in a shell are hidden from the help.
fn grammar() -> clap::Command {
    let mut grammar = ShellLine::command();
    for name in ["shell", "man", "completions"] {
        grammar = grammar.mut_subcommand(name, |command| command.hide(true));
    }
    grammar
}

/// Runs lines until the input ends, and continues after a failed command. Returns success on a terminal; for a script,
/// returns the exit code of the last failed command.
pub(crate) fn run(arguments: &Arguments, client: &mut Client) -> Exit {
    if io::stdin().is_terminal() {
        return run_on_terminal(arguments, client);
    }
    run_script(arguments, client).unwrap_or_else(|error| report_error(arguments, error))
}

fn run_script(arguments: &Arguments, client: &mut Client) -> Result<Exit, CliError> {
    let mut script = Script::open()?;
    let mut last_failure = Exit::Success;
    while let Some(line) = script.next()? {
        match interpret(arguments, client, line) {
            Some(Exit::Success) => {}
            Some(failed) => last_failure = failed,
            None => break,
        }
        if signals::take_interrupt().is_some() {
            return Ok(Exit::Interrupted);
        }
    }
    Ok(last_failure)
}

fn run_on_terminal(arguments: &Arguments, client: &mut Client) -> Exit {
    let mut editor = match editor() {
        Ok(editor) => editor,
        Err(error) => {
            return report_error(arguments, CliError::LocalIo("set up the terminal", io::Error::other(error)));
        }
    };
    let history = history_file();
    if let Some(path) = &history {
        // Ignore errors: the file does not exist before the first session.
        let _ = editor.load_history(path);
    }
    let _ = Output::new(arguments.output).note(GREETING);
    loop {
        let prompt = format!("{}> ", client.endpoint().unwrap_or("apexkv"));
        let line = match editor.readline(&prompt) {
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => continue,
            Err(ReadlineError::Eof) => break,
            Err(ReadlineError::Io(error)) if error.kind() == io::ErrorKind::InvalidData => {
                let reason = io::Error::other("a line is not UTF-8: set the terminal to UTF-8");
                return report_error(arguments, CliError::LocalIo("read standard input", reason));
            }
            Err(error) => {
                return report_error(arguments, CliError::LocalIo("read standard input", io::Error::other(error)));
            }
        };
        let is_added = editor.add_history_entry(line.trim_end()).unwrap_or(false);
        if is_added && let Some(path) = &history {
            // Ignore errors: the shell works without a history.
            let _ = editor.append_history(path);
        }
        if interpret(arguments, client, &line).is_none() {
            break;
        }
        // On a terminal, Ctrl-C ends only a command that waits for it, such as `watch`.
        let interrupt = signals::take_interrupt();
        if interrupt.is_some_and(|signal| signal != Signal::SIGINT) {
            return Exit::Interrupted;
        }
    }
    Exit::Success
}

/// Runs one line. Returns `None` if the user exits the shell.
fn interpret(arguments: &Arguments, client: &mut Client, line: &str) -> Option<Exit> {
    let (words, warnings) = match words::split(line.trim()) {
        Ok(split) => split,
        Err(reason) => return Some(report_error(arguments, Error::Usage(reason.to_owned()).into())),
    };
    for warning in &warnings {
        warn(warning);
    }
    let mut words = words.into_iter();
    let Some(name) = words.next().map(|name| shorten(&name).to_lowercase()) else { return Some(Exit::Success) };
    let parsed = parse(&[name].into_iter().chain(words).map(OsString::from).collect::<Vec<_>>());
    let command = match parsed {
        Ok(ShellCommand::Command(command)) => command,
        Ok(ShellCommand::Exit) => return None,
        Err(error) => {
            print_usage(&error);
            return Some(if error.use_stderr() { Exit::Usage } else { Exit::Success });
        }
    };
    if let Some(reason) = refusal(&command) {
        return Some(report_error(arguments, Error::Usage(reason.to_owned()).into()));
    }
    Some(perform(arguments, &command, client))
}

fn parse(words: &[OsString]) -> Result<ShellCommand, clap::Error> {
    let (mut matches, warnings) = input::parse(&grammar(), words)?;
    for warning in &warnings {
        warn(warning);
    }
    Ok(<ShellLine as clap::FromArgMatches>::from_arg_matches_mut(&mut matches)?.word)
}

/// Returns the reason if the command cannot run in the shell.
fn refusal(command: &Command) -> Option<&'static str> {
    if reads_input(command) {
        Some("the shell reads its lines from standard input; give the value or the operations as quoted arguments")
    } else if command.streams_to_stdout() {
        Some("the shell prints its results to standard output; name a file")
    } else if command.runs_command() {
        Some("this shell starts no programs; leave out -- COMMAND, or run apexkv-client from your system's shell")
    } else {
        None
    }
}

/// Whether the command would read standard input.
fn reads_input(command: &Command) -> bool {
    match command {
        Command::Set(SetArguments { value, .. }) | Command::Cas { value, .. } | Command::Append { value, .. } => {
            value == "-"
        }
        Command::Txn { parts } => parts.is_empty(),
        Command::Import(options) => options.reads_standard_input(),
        _ => false,
    }
}

fn report_error(arguments: &Arguments, error: CliError) -> Exit {
    Output::new(arguments.output).print_error(&error, None);
    error.exit()
}

fn editor() -> rustyline::Result<Editor<ShellCompleter, FileHistory>> {
    let config =
        Config::builder().max_history_size(HISTORY_LINES_MAX)?.history_ignore_space(true).history_ignore_dups(true)?;
    let mut editor = Editor::with_config(config.completion_type(CompletionType::List).build())?;
    editor.set_helper(Some(ShellCompleter(grammar())));
    Ok(editor)
}

/// Returns the path of the history file, in `$XDG_STATE_HOME/apexkv` (by default `~/.local/state/apexkv`). Only its
/// owner can read the file, because values may be secret. Lines that start with a space are not saved.
fn history_file() -> Option<PathBuf> {
    let dir = |variable: &str| std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let state_home = dir("XDG_STATE_HOME").or_else(|| dir("HOME").map(|home| home.join(".local/state")))?;
    let state = state_home.join("apexkv");
    std::fs::create_dir_all(&state).ok()?;
    Some(state.join("shell_history"))
}

/// Completes the names of commands and their flags.
struct ShellCompleter(clap::Command);

impl ShellCompleter {
    fn candidates(&self, before: &[&str], prefix: &str) -> Vec<String> {
        let names = || {
            self.0
                .get_subcommands()
                .filter(|command| !command.is_hide_set())
                .map(|command| command.get_name().to_owned())
        };
        let mut found: Vec<String> = match before {
            [] => names().chain(["help".to_owned()]).collect(),
            ["help"] => names().collect(),
            [command, ..] => match self.0.find_subcommand(command) {
                Some(command) => {
                    command.get_arguments().filter_map(|flag| flag.get_long().map(|name| format!("--{name}"))).collect()
                }
                None => Vec::new(),
            },
        };
        found.retain(|candidate| candidate.starts_with(prefix));
        found.sort();
        found
    }
}

impl Completer for ShellCompleter {
    type Candidate = String;

    fn complete(&self, line: &str, position: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let line = &line[..position];
        let start =
            line.char_indices().rfind(|(_, ch)| ch.is_whitespace()).map_or(0, |(at, space)| at + space.len_utf8());
        let before: Vec<&str> = line[..start].split_whitespace().collect();
        Ok((start, self.candidates(&before, &line[start..])))
    }
}

impl Hinter for ShellCompleter {
    type Hint = String;
}

impl Highlighter for ShellCompleter {}
impl Validator for ShellCompleter {}
impl Helper for ShellCompleter {}

#[cfg(test)]
mod tests;
