//! The subcommands of `apexkv`, most of which work on the data directory of a stopped node. This module has their
//! command lines, output and exit codes. The checks themselves are shared with the server.
//!
//! | file | tool | uses |
//! |---|---|---|
//! | `backup.rs` | `apexkv backup` | [`crate::storage::inspect`], [`apexkv_client::backup_file`] |
//! | `certs.rs` | `apexkv certs` | [`crate::net::tls::ca`] |
//! | `check.rs`, `check_archive.rs` | `apexkv check` | [`crate::storage::inspect`], `backup_reader.rs` |
//! | `deploy.rs` | `apexkv deploy` | the files in `src/deploy/` |
//! | `doctor/` | `apexkv doctor` | the settings, and the server's own checks of disk, system and peers |
//! | `dump.rs` | `apexkv dump` | [`crate::storage::inspect`] |
//! | `export.rs` | `apexkv export` | what `restore.rs` uses, and [`crate::protocols::export`] |
//! | `forget.rs` | `apexkv forget` | [`crate::peers::members::watermarks`] |
//! | `manual.rs` | `apexkv man`, `apexkv completions` | the command line |
//! | `proxy/` | `apexkv proxy` | the frames in `src/connection/attachment/` |
//! | `restore.rs` | `apexkv restore` | `backup_file.rs`, `backup_reader.rs`, [`crate::storage::recovery::restore`] |
//! | `rehearsal.rs` | `apexkv restore --rehearse` | what `restore.rs` uses, and the start of a node's storage |
//! | `timeline/` | `apexkv timeline` | `archive/` |
//! | `source.rs`, `archive/`, `ageing.rs` | | the state of a backup or an archive at some point; its TTLs |
//! | `newest_source.rs`, `survivor.rs` | | the newest of several sources; the directory of a stopped node as one |
//! | `scratch.rs` | | a private directory for a restored state |
//! | `arguments.rs`, `times.rs`, `output.rs` | | command line definitions; typed times; output helpers |
//! | `streams.rs` | | backups on standard input and output |

mod ageing;
mod archive;
mod arguments;
mod backup;
mod backup_file;
mod backup_reader;
mod certs;
mod check;
mod check_archive;
mod deploy;
mod doctor;
mod dump;
mod export;
mod forget;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod manual;
mod newest_source;
mod output;
pub(crate) mod proxy;
mod rehearsal;
mod restore;
mod scratch;
mod source;
mod streams;
mod survivor;
mod timeline;
mod times;

use crate::runtime::log_output;
use apexkv_client::input;
use arguments::{CommandLine, Tool};
use clap::{CommandFactory, FromArgMatches};
use output::{EarlyExit, ToolOutput};
use std::ffi::OsString;

/// Runs the tool named by the first argument and returns its exit code, or `None` if the argument is not a tool.
pub(crate) fn run_if_named() -> Option<i32> {
    let arguments: Vec<OsString> = std::env::args_os().collect();
    let first = arguments.get(1)?;
    CommandLine::command().find_subcommand(first)?;
    let (matches, warnings) = input::parse(&CommandLine::command(), &arguments).unwrap_or_else(|error| error.exit());
    let parsed = CommandLine::from_arg_matches(&matches).unwrap_or_else(|error| error.exit());
    // `doctor` includes these warnings in its report.
    if !matches!(parsed.tool, Tool::Doctor(_)) {
        for text in warnings {
            log_output::say("setting_doubtful", &format!("apexkv: warning: {text}"));
        }
    }
    Some(run(&parsed.tool, arguments))
}

fn run(tool: &Tool, mut all: Vec<OsString>) -> i32 {
    let mut output = ToolOutput::new();
    let result = match tool {
        Tool::Backup(arguments) => backup::run(arguments, &mut output),
        Tool::Certs(arguments) => certs::run(arguments, &mut output),
        Tool::Check { dir, sha256, output: format } => check::run(dir, sha256.as_deref(), *format, &mut output),
        Tool::Doctor(_) => {
            // Without the name of the tool, these are the arguments of the server.
            all.remove(1);
            doctor::run(all, &mut output)
        }
        Tool::Dump(arguments) => dump::run(arguments, &mut output),
        Tool::Export(arguments) => export::run(arguments, &mut output),
        Tool::Timeline(arguments) => timeline::run(arguments, &mut output),
        Tool::Forget { dir, peer } => forget::run(dir, peer, &mut output),
        Tool::Restore(arguments) if arguments.rehearse => rehearsal::run(arguments, &mut output),
        Tool::Restore(arguments) => {
            all.remove(1);
            restore::run(arguments, all, &mut output)
        }
        Tool::Proxy(arguments) => proxy::run(arguments).map_err(EarlyExit::Failed),
        Tool::Deploy { name } => deploy::run(name, &mut output),
        Tool::Man { dir } => manual::pages(dir),
        Tool::Completions { shell } => manual::completions(*shell, &mut output),
    };
    // Print the results from before the failure first.
    let flushed = output.flush();
    match result.and(flushed) {
        Ok(()) | Err(EarlyExit::BrokenPipe) => 0,
        Err(EarlyExit::ChecksFailed) => 1,
        Err(EarlyExit::Failed(error)) => {
            log_output::say_now(&format!("apexkv: {error}"));
            if let Some(commands) = streams::advised_commands(&error) {
                output::note(&format!("\n{commands}"));
            }
            error.exit_code()
        }
    }
}
