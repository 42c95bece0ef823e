//! The `import` command: joins the input to the cluster, and reports what was stored.

use super::arguments::{ImportArguments, program_and_connection_flags};
use super::loader::{Counts, Loader};
use super::progress::{self, keys};
use super::role::Role;
use super::source::{Product, Source};
use super::stop::Stop;
use super::target::Target;
use super::{etcd, file, moving, redis};
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::lines::Lines;
use crate::cli::output::{Output, complain, warn, warn_of_star};
use apexkv_client::Client;
use apexkv_client::input::{FileReader, ForeignFile};
use serde_json::json;
use std::ffi::OsString;
use std::io::IsTerminal;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

enum Input {
    File(Lines),
    Server(Source),
}

/// What an import has done, also if it has stopped early.
#[derive(Default)]
struct ImportSummary {
    counts: Counts,
    /// The revision that was copied from an etcd.
    revision: Option<i64>,
    /// The commands that bring in a file of another kind.
    commands: Option<String>,
}

pub(crate) fn import(
    options: &ConnectionOptions,
    client: &mut Client,
    output: &mut Output,
    arguments: &ImportArguments,
) -> Result<Exit, CliError> {
    let mut summary = ImportSummary::default();
    let result = load(options, client, arguments, &mut summary);
    let ImportSummary { counts, revision, commands } = summary;
    if result.is_ok() && counts.keys + counts.skipped == 0 {
        warn_of_star(arguments.prefix.as_bytes());
    }
    if counts.dropped_pending > 0 {
        warn(&format!(
            "pending entries of streams that are left out, because their entries are deleted: {}",
            counts.dropped_pending
        ));
    }
    let stop = match result {
        Ok(()) if counts.skipped == 0 => None,
        Ok(()) => {
            Some(Stop::failed(format!("{} could not be copied; imported {}", keys(counts.skipped), keys(counts.keys))))
        }
        Err(stop) if commands.is_some() => Some(stop),
        Err(stop) => Some(Stop { message: format!("{}{}", stop.message, so_far(&counts, stop.exit)), ..stop }),
    };
    if output.is_json() {
        let mut object = json::object(stop.is_none(), stop.as_ref().map_or("OK", |stop| stop.status));
        object.insert("keys".to_owned(), json!(counts.keys));
        object.insert("skipped".to_owned(), json!(counts.skipped));
        if counts.libraries > 0 {
            object.insert("libraries".to_owned(), json!(counts.libraries));
        }
        if let Some(revision) = revision {
            object.insert("source_revision".to_owned(), json!(revision));
        }
        if let Some(stop) = &stop {
            object.insert("error".to_owned(), json!(stop.message));
        }
        if let Some(commands) = commands {
            object.insert("commands".to_owned(), json!(commands));
        }
        output.object(object)?;
    } else if let Some(stop) = &stop {
        complain(&stop.message);
        if let Some(commands) = commands {
            // Ignore errors: a closed pipe must not turn the failure into a success.
            let _ = output.note(&format!("\n{commands}"));
        }
    } else {
        let state = revision.map(|revision| format!(" from revision {revision}")).unwrap_or_default();
        let libraries = match counts.libraries {
            0 => String::new(),
            1 => " and 1 library".to_owned(),
            count => format!(" and {count} libraries"),
        };
        output.line(&format!("imported {}{libraries}{state}", keys(counts.keys)))?;
    }
    Ok(stop.map_or(Exit::Success, |stop| stop.exit))
}

fn load(
    options: &ConnectionOptions,
    client: &mut Client,
    arguments: &ImportArguments,
    summary: &mut ImportSummary,
) -> Result<(), Stop> {
    let input = open(options, arguments, summary)?;
    let is_typed = matches!(&input, Input::File(lines) if lines.file().is_terminal());
    let mut loader = Loader::new(Target::connect(options, client)?, progress::start(!is_typed));
    if let Input::Server(source) = &input
        && !arguments.one_shard
        && moving::has_keys_in_scope(options, source, arguments)
    {
        loader.warn(
            "the cluster already has keys here, and an import deletes none of them, even if the source has deleted them \
             since an earlier import; `apexkv-client move copy --replace` makes both sides equal",
        );
    }
    let read = match input {
        Input::File(lines) => file::import(lines, arguments.prefix.as_bytes(), &mut loader).map(|()| None),
        Input::Server(source) if source.product == Product::Redis => {
            redis::copy(&source, arguments, &mut loader).map(|()| None)
        }
        Input::Server(source) => etcd::copy(&source, arguments, &mut loader).map(Some),
    };
    if let Ok(revision) = &read {
        summary.revision = *revision;
    }
    // What came before an error is stored too. A failure to do so concerns an earlier line.
    let flushed = loader.flush();
    summary.counts = loader.counts;
    flushed?;
    read?;
    Ok(())
}

fn open(options: &ConnectionOptions, arguments: &ImportArguments, summary: &mut ImportSummary) -> Result<Input, Stop> {
    if let Some(url) = &arguments.from {
        return Source::new(Role::Source, url, &arguments.login(), arguments.into_db, options.timeout)
            .map(Input::Server)
            .map_err(Stop::usage);
    }
    let path = arguments.file.as_deref().unwrap_or(Path::new("-"));
    let named = (!arguments.reads_standard_input()).then_some(path);
    let reader = FileReader::import(&command_without_file(arguments));
    let mut refuse = |foreign: ForeignFile| {
        summary.commands.clone_from(&foreign.commands);
        let name = named.map_or("standard input".into(), Path::to_string_lossy);
        Stop::failed(format!("{name} is not an ApexKV export: {foreign}"))
    };
    if let Some(foreign) = named.and_then(|path| reader.foreign_directory(path)) {
        return Err(refuse(foreign));
    }
    let mut lines = file::open(path)?;
    if !lines.file().is_terminal() {
        let start = lines.start(FileReader::START_BYTES).map_err(|error| CliError::LocalIo("read the input", error))?;
        if let Some(foreign) = reader.foreign_file(named, &start) {
            return Err(refuse(foreign));
        }
    }
    Ok(Input::File(lines))
}

/// Returns a command that imports the same keys into the same cluster, also if this one runs in the shell.
fn command_without_file(arguments: &ImportArguments) -> Vec<OsString> {
    let mut words = program_and_connection_flags();
    words.push("import".into());
    if !arguments.prefix.is_empty() {
        let mut flag = OsString::from("--prefix=");
        flag.push(&arguments.prefix);
        words.push(flag);
    }
    words
}

/// Says what an import that has stopped leaves behind.
fn so_far(counts: &Counts, exit: Exit) -> String {
    let later = if counts.has_later_writes { ", and perhaps some that come later" } else { "" };
    match counts.keys {
        0 if exit == Exit::Usage => String::new(),
        0 if !counts.has_later_writes => "; no key is imported".to_owned(),
        count => format!("; imported {} so far{later}; the import is safe to repeat", keys(count)),
    }
}
