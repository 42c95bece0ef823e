//! The `watch` command: prints a line for each change of a key or a prefix, and can run a command after changes.

use super::args::{WatchArguments, bytes};
use super::exit::{CliError, Exit};
use super::job::{self, Job};
use super::json;
use super::output::{Output, warn, warn_of_star};
use super::signals::Interruptible;
use apexkv_client::text::escape;
use apexkv_client::{Cancel, Changes, Client, Error, Event, Watch, WatchOptions};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// How often a quiet watch checks whether its output still has a reader.
const TICK: Duration = Duration::from_millis(200);
/// Before COMMAND runs, changes are collected until none arrives for `QUIET`, but for no longer than `COLLECT_MAX`.
const QUIET: Duration = Duration::from_millis(10);
const COLLECT_MAX: Duration = Duration::from_millis(200);

pub(crate) fn run(
    client: &mut Client,
    output: &mut Output,
    arguments: &WatchArguments,
    in_shell: bool,
) -> Result<Exit, CliError> {
    if !arguments.exact {
        warn_of_star(bytes(&arguments.prefix));
    }
    // Otherwise there is nothing to clean up, and an interrupt also ends a blocked write.
    let interruptible = if in_shell || !arguments.command.is_empty() { Some(Interruptible::new()) } else { None };
    let cancel = interruptible.as_ref().map_or_else(Cancel::new, |interruptible| interruptible.cancel.clone());
    let watch = client.watch(&options(arguments).cancel(&cancel))?;
    let mut watcher = Watcher { watch, output, arguments, printed: 0, is_unavailable: false };
    while !watcher.is_done() {
        let has_printed = watcher.print_next(TICK)?;
        if !has_printed {
            watcher.output.check_reader()?;
        } else if !arguments.command.is_empty() {
            watcher.print_until_quiet()?;
            let revision = watcher.watch.revision().to_string();
            let variables = [("APEXKV_WATCH_REVISION", revision.as_ref())];
            let job = Job {
                command: &arguments.command,
                variables: &variables,
                lease: None,
                whole_group: false,
                cancel: &cancel,
            };
            let ended = job.run(|| {})?;
            if cancel.is_cancelled() {
                return Ok(Exit::Interrupted);
            }
            match ended.code {
                0 => {}
                // Ctrl-C reaches only the command while that has the terminal.
                code if watcher.is_done()
                    || [job::NOT_EXECUTABLE, job::NOT_FOUND, Exit::Interrupted.code()].contains(&code) =>
                {
                    return Ok(Exit::Command(code));
                }
                code => warn(&format!("the command ended with code {code}; it runs again after the next change")),
            }
        }
    }
    Ok(Exit::Success)
}

fn options(arguments: &WatchArguments) -> WatchOptions {
    let name = bytes(&arguments.prefix);
    let options = if arguments.exact { WatchOptions::key(name) } else { WatchOptions::prefix(name) };
    let options = if arguments.keys_only { options.keys_only() } else { options };
    match arguments.from {
        // A watch after revision 0 would start with the state. Revision 1 is never a write, but the first leader's
        // empty entry.
        Some(from) => options.after((from - 1).max(1)),
        None if arguments.initial => options.with_state(),
        None => options,
    }
}

struct Watcher<'a> {
    watch: Watch,
    output: &'a mut Output,
    arguments: &'a WatchArguments,
    printed: u64,
    is_unavailable: bool,
}

impl Watcher<'_> {
    fn is_done(&self) -> bool {
        self.arguments.limit.is_some_and(|limit| self.printed >= limit)
    }

    /// Prints the changes that follow closely, so that COMMAND runs once for all of them.
    fn print_until_quiet(&mut self) -> Result<(), CliError> {
        let started = Instant::now();
        while !self.is_done() && started.elapsed() < COLLECT_MAX {
            let has_printed = self.print_next(QUIET)?;
            if !has_printed {
                break;
            }
        }
        Ok(())
    }

    /// Prints the changes that arrive within `timeout`, and returns whether there were any.
    fn print_next(&mut self, timeout: Duration) -> Result<bool, CliError> {
        let before = self.watch.revision();
        let changes = match self.watch.wait_timeout(timeout) {
            Ok(changes) => changes,
            // Until a node has answered, an unavailable cluster is an error: the flags may be wrong.
            Err(error @ Error::Unavailable { .. }) if self.arguments.from.is_none() || self.watch.is_established() => {
                if !self.is_unavailable {
                    self.is_unavailable = true;
                    warn(&format!("still trying to continue the watch: {error}"));
                }
                return Ok(false);
            }
            Err(error) => return Err(error.into()),
        };
        if self.is_unavailable && (changes.is_some() || self.watch.revision() != before) {
            self.is_unavailable = false;
            warn("the watch continues");
        }
        let Some(changes) = changes else { return Ok(false) };
        self.print(&changes)?;
        Ok(true)
    }

    fn print(&mut self, changes: &Changes) -> Result<(), CliError> {
        if changes.resynchronized {
            self.announce_resynchronization(changes.revision)?;
        }
        // The limit never splits a revision, or a watch that resumes after it would miss the rest.
        for revision in changes.events.chunk_by(|a, b| a.version == b.version) {
            if self.is_done() {
                break;
            }
            for event in revision {
                self.print_event(event)?;
            }
            self.printed += revision.len() as u64;
        }
        self.output.flush()
    }

    fn announce_resynchronization(&mut self, revision: u64) -> Result<(), CliError> {
        if self.output.is_json() {
            let mut object = json::object(true, "OK");
            object.insert("event".to_owned(), json!("resync"));
            object.insert("version".to_owned(), json!(revision));
            return self.output.object(object);
        }
        let limit = if self.arguments.initial { "" } else { "; without --initial, deletions may be missing" };
        warn(&format!(
            "resynchronized at revision {revision}, because the history is gone: only the net changes follow{limit}"
        ));
        Ok(())
    }

    fn print_event(&mut self, event: &Event) -> Result<(), CliError> {
        let kind = if event.value.is_some() { "put" } else { "delete" };
        if !self.output.is_json() {
            let value = match &event.value {
                Some(value) if !self.arguments.keys_only => format!("\t{}", escape(value)),
                _ => String::new(),
            };
            return self.output.line(&format!("{kind}\t{}\t{}{value}", escape(&event.key), event.version));
        }
        let mut object = json::object(true, "OK");
        object.insert("event".to_owned(), json!(kind));
        json::put_bytes(&mut object, "key", &event.key);
        if !self.arguments.keys_only {
            if let Some(value) = &event.value {
                json::put_bytes(&mut object, "value", value);
            } else {
                object.insert("value".to_owned(), Value::Null);
            }
        }
        object.insert("version".to_owned(), json!(event.version));
        self.output.object(object)
    }
}
