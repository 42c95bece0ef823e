//! The `import` command: joins the input to the cluster, and reports what was stored.

use super::arguments::ImportArguments;
use super::loader::{Counts, Loader};
use super::progress::{self, keys};
use super::source::{Product, Source};
use super::stop::Stop;
use super::target::Target;
use super::{etcd, file, redis};
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::output::{Output, complain, warn};
use apexkv_client::Client;
use serde_json::json;
use std::fs::File;
use std::io::IsTerminal;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

enum Input {
    File(File),
    Server(Source),
}

/// What an import has done, also if it has stopped early.
#[derive(Default)]
struct ImportSummary {
    counts: Counts,
    /// The revision that was copied from an etcd.
    revision: Option<i64>,
}

pub(crate) fn import(
    options: &ConnectionOptions,
    client: &mut Client,
    output: &mut Output,
    arguments: &ImportArguments,
) -> Result<Exit, CliError> {
    let mut summary = ImportSummary::default();
    let result = load(options, client, arguments, &mut summary);
    let ImportSummary { counts, revision } = summary;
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
        Err(stop) => Some(Stop { message: format!("{}{}", stop.message, so_far(&counts, stop.exit)), ..stop }),
    };
    if output.is_json() {
        let mut object = json::object(stop.is_none(), stop.as_ref().map_or("OK", |stop| stop.status));
        object.insert("keys".to_owned(), json!(counts.keys));
        object.insert("skipped".to_owned(), json!(counts.skipped));
        if let Some(revision) = revision {
            object.insert("source_revision".to_owned(), json!(revision));
        }
        if let Some(stop) = &stop {
            object.insert("error".to_owned(), json!(stop.message));
        }
        output.object(object)?;
    } else if let Some(stop) = &stop {
        complain(&stop.message);
    } else {
        let state = revision.map(|revision| format!(" from revision {revision}")).unwrap_or_default();
        output.line(&format!("imported {}{state}", keys(counts.keys)))?;
    }
    Ok(stop.map_or(Exit::Success, |stop| stop.exit))
}

fn load(
    options: &ConnectionOptions,
    client: &mut Client,
    arguments: &ImportArguments,
    summary: &mut ImportSummary,
) -> Result<(), Stop> {
    let input = open(options, arguments)?;
    let is_typed = matches!(&input, Input::File(file) if file.is_terminal());
    let mut loader = Loader::new(Target::connect(options, client)?, progress::start(!is_typed));
    let read = match input {
        Input::File(file) => file::import(file, arguments.prefix.as_bytes(), &mut loader).map(|()| None),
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

fn open(options: &ConnectionOptions, arguments: &ImportArguments) -> Result<Input, Stop> {
    match &arguments.from {
        Some(url) => Source::new(url, arguments, options.timeout).map(Input::Server).map_err(Stop::usage),
        None => file::open(arguments.file.as_deref().unwrap_or(Path::new("-"))).map(Input::File),
    }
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
