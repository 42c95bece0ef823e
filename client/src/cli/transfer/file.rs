//! Imports JSON lines. The parts of a key must be complete and in order, and an export that has a header must have its end.

use super::format::{self, Line};
use super::lines::{LineError, Lines};
use super::loader::Loader;
use super::progress::keys;
use super::record::{Bytes, Contents, Kind, Record, quote};
use super::stop::Stop;
use crate::cli::exit::CliError;
use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;

/// The share of a file that is read is shown after so many lines.
const PROGRESS_LINES: u64 = 256;

/// The line that must come next, because the last one has announced it.
#[derive(PartialEq)]
struct NextPart {
    database: u8,
    key: Bytes,
    kind: Option<Kind>,
    number: u64,
}

impl NextPart {
    fn of(record: &Record, number: u64) -> NextPart {
        let kind = if let Contents::Collection(kind, _) = record.contents { Some(kind) } else { None };
        NextPart { database: record.database, key: record.key.clone(), kind, number }
    }

    fn missing(&self) -> String {
        format!("part {} of {} is missing", self.number, quote(self.database, &self.key))
    }
}

pub(super) fn open(path: &Path) -> Result<File, Stop> {
    if path.to_string_lossy().contains("://") {
        return Err(Stop::usage("a URL is not a file: write --from before it"));
    }
    let file = if path == Path::new("-") { io::stdin().as_fd().try_clone_to_owned().map(File::from) } else { File::open(path) };
    let file = file.and_then(|file| if file.metadata()?.is_dir() { Err(io::ErrorKind::IsADirectory.into()) } else { Ok(file) });
    file.map_err(|error| CliError::LocalIo("read the file", io::Error::new(error.kind(), format!("{}: {error}", path.display()))).into())
}

pub(super) fn import(file: File, prefix: &[u8], loader: &mut Loader<'_>) -> Result<(), Stop> {
    let size = file.metadata().ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len().max(1));
    let mut lines = Lines::new(file);
    // Within an export: the line of its header, and its keys so far.
    let (mut export, mut next_part, mut is_empty) = (None::<(u64, u64)>, None::<NextPart>, true);
    loop {
        if size.is_none() && lines.is_idle() {
            loader.flush()?;
        }
        let parsed = match lines.next() {
            Ok(None) => break,
            Ok(Some("")) => continue,
            Ok(Some(text)) => format::parse(text),
            Err(LineError::Invalid(reason)) => Err(reason),
            Err(LineError::Io(error)) => return Err(CliError::LocalIo("read the input", error).into()),
        };
        let bad = |reason: String| Stop::failed(format!("line {}: {reason}", lines.number));
        let line = parsed.map_err(bad)?;
        is_empty = false;
        match (next_part.take(), &line) {
            (Some(next), Line::Key(record, number)) if next == NextPart::of(record, *number) => {}
            (Some(next), _) => return Err(bad(format!("{}; a line with \"more\" must be followed by the next part", next.missing()))),
            (None, Line::Key(record, number @ 2..)) => return Err(bad(NextPart::of(record, number - 1).missing())),
            (None, _) => {}
        }
        match (line, export) {
            (Line::Header, Some((header, _))) => return Err(bad(truncated(header))),
            (Line::Header, None) => export = Some((lines.number, 0)),
            (Line::End(count), _) => {
                // A filter such as grep keeps the header and the end.
                if let Some((count, (_, found))) = count.zip(export.take()).filter(|(count, (_, found))| count != found) {
                    loader.warn(&format!("line {}: the export was written with {}, and has {found} here", lines.number, keys(count)));
                }
            }
            (Line::Key(record, number), _) => {
                export = export.map(|(header, found)| (header, found + u64::from(record.is_first)));
                next_part = (!record.is_last).then(|| NextPart::of(&record, number + 1));
                if record.key.starts_with(prefix) {
                    loader.add(record, lines.number)?;
                }
            }
        }
        if let Some(size) = size.filter(|_| lines.number.is_multiple_of(PROGRESS_LINES) && !loader.bar.is_hidden()) {
            loader.bar.set_message(format!(", {} % of the file", lines.position * 100 / size));
        }
    }
    let reason = match (export, next_part) {
        (Some((header, _)), _) => truncated(header),
        (None, Some(next)) => format!("{}, so the input is truncated", next.missing()),
        // An export that failed at once leaves nothing, but one without keys has two lines.
        (None, None) if is_empty => return Err(Stop::failed("the input is empty")),
        (None, None) => return Ok(()),
    };
    Err(Stop::failed(format!("after line {}: {reason}", lines.number)))
}

fn truncated(header: u64) -> String {
    format!("the export that begins in line {header} is truncated: it lacks its last line, {{\"type\":\"end\"}}")
}
