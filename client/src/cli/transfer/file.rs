//! Imports JSON lines. The parts of a key must be complete and in order, and an export that has a header must have its
//! end.

use super::format::{self, Line};
use super::lines::{LineError, Lines};
use super::loader::Loader;
use super::progress::keys;
use super::record::{Bytes, Contents, Kind, Origin, Record, quote};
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

/// An export whose header has been read, but not its end.
struct OpenExport {
    header_line: u64,
    /// The number of its keys so far.
    keys: u64,
}

pub(super) fn open(path: &Path) -> Result<File, Stop> {
    if path.to_string_lossy().contains("://") {
        return Err(Stop::usage("a URL is not a file: write --from before it"));
    }
    open_file(path).map_err(|error| {
        let error = io::Error::new(error.kind(), format!("{}: {error}", path.display()));
        CliError::LocalIo("read the file", error).into()
    })
}

fn open_file(path: &Path) -> io::Result<File> {
    let file =
        if path == Path::new("-") { File::from(io::stdin().as_fd().try_clone_to_owned()?) } else { File::open(path)? };
    if file.metadata()?.is_dir() {
        return Err(io::ErrorKind::IsADirectory.into());
    }
    Ok(file)
}

pub(super) fn import(file: File, prefix: &[u8], loader: &mut Loader<'_>) -> Result<(), Stop> {
    let size = file.metadata().ok().filter(|metadata| metadata.is_file()).map(|metadata| metadata.len().max(1));
    let mut lines = Lines::new(file);
    let mut export: Option<OpenExport> = None;
    let mut next_part: Option<NextPart> = None;
    let mut is_empty = true;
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
            (Some(next), _) => {
                return Err(bad(format!("{}; a line with \"more\" must be followed by the next part", next.missing())));
            }
            (None, Line::Key(record, number @ 2..)) => return Err(bad(NextPart::of(record, number - 1).missing())),
            (None, _) => {}
        }
        match line {
            Line::Header => {
                if let Some(export) = &export {
                    return Err(bad(truncated(export.header_line)));
                }
                export = Some(OpenExport { header_line: lines.number, keys: 0 });
            }
            Line::End(count) => {
                let found = export.take().map(|export| export.keys);
                // A filter such as grep keeps the header and the end.
                if let Some(count) = count
                    && let Some(found) = found
                    && count != found
                {
                    loader.warn(&format!(
                        "line {}: the export was written with {}, and has {found} here",
                        lines.number,
                        keys(count)
                    ));
                }
            }
            Line::Key(record, number) => {
                if record.is_first
                    && let Some(export) = &mut export
                {
                    export.keys += 1;
                }
                if !record.is_last {
                    next_part = Some(NextPart::of(&record, number + 1));
                }
                if record.key.starts_with(prefix) {
                    loader.add(record, Origin::Line(lines.number))?;
                }
            }
        }
        if let Some(size) = size
            && lines.number.is_multiple_of(PROGRESS_LINES)
            && !loader.bar.is_hidden()
        {
            loader.bar.set_message(format!(", {} % of the file", lines.position * 100 / size));
        }
    }
    let reason = if let Some(export) = export {
        truncated(export.header_line)
    } else if let Some(next) = next_part {
        format!("{}, so the input is truncated", next.missing())
    } else if is_empty {
        // An export that failed at once leaves nothing, but one without keys has two lines.
        return Err(Stop::failed("the input is empty"));
    } else {
        return Ok(());
    };
    Err(Stop::failed(format!("after line {}: {reason}", lines.number)))
}

fn truncated(header: u64) -> String {
    format!("the export that begins in line {header} is truncated: it lacks its last line, {{\"type\":\"end\"}}")
}
