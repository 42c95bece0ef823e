//! Takes the records of an import, cuts them into batches, and counts what is stored.
//!
//! If a collection has several parts, each is sent alone, once all earlier writes are acknowledged. So only the last
//! can be unknown.

use super::batch::{Batch, Part, Write};
use super::record::{Bytes, Contents, Element, Origin, RELEASED_ENTRIES, Record, quote};
use super::sink::Sink;
use super::stop::Stop;
use super::target::{Outcome, Target};
use crate::cli::exit::Exit;
use crate::cli::output::warn;
use apexkv_client::protocol::{LARGEST_KEY, LARGEST_VALUE};
use indicatif::ProgressBar;

const FUNCTIONS_LEVEL: u64 = 4;
const FIELD_TTLS_LEVEL: u64 = 4;
/// Further skipped keys are only counted.
const NAMED_SKIPS_MAX: u64 = 100;
const NEEDS_UPGRADE: &str = "collections and databases other than 0 need feature level 2, and this cluster is at level \
                             1. When all nodes run this release, run `apexkv-client upgrade`";

/// What an import has done so far.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) keys: u64,
    pub(super) libraries: u64,
    /// Keys of a source that cannot be copied.
    pub(super) skipped: u64,
    /// Pending entries of streams whose entry was deleted. No command can create them.
    pub(super) dropped_pending: u64,
    /// Whether the cluster has refused a line after further lines were sent.
    pub(super) has_later_writes: bool,
    pub(super) has_dropped_field_ttls: bool,
}

/// A write of a key from a server that the cluster has refused. The key is skipped.
struct RefusedWrite {
    key: Bytes,
    is_last: bool,
    is_collection: bool,
    error: String,
}

pub(super) struct Loader<'a> {
    pub(super) target: Target<'a>,
    pub(super) counts: Counts,
    pub(super) bar: ProgressBar,
    next: Batch,
    in_flight: Batch,
    /// The offset of the next part of the current collection, unless it is being skipped.
    offset: Option<u64>,
    has_warned_of_released: bool,
}

impl<'a> Loader<'a> {
    pub(super) fn new(target: Target<'a>, bar: ProgressBar) -> Loader<'a> {
        Loader {
            target,
            counts: Counts::default(),
            bar,
            next: Batch::default(),
            in_flight: Batch::default(),
            offset: None,
            has_warned_of_released: false,
        }
    }

    pub(super) fn warn(&self, text: &str) {
        self.bar.suspend(|| warn(text));
    }

    /// Notes that a key of a source is not copied. `key` comes from [`quote`].
    pub(super) fn skip(&mut self, key: &str, reason: &str) {
        self.counts.skipped += 1;
        match self.counts.skipped {
            ..NAMED_SKIPS_MAX => self.warn(&format!("skipped {key}: {reason}")),
            NAMED_SKIPS_MAX => self.warn(&format!("skipped {key}: {reason}; further skipped keys are only counted")),
            _ => {}
        }
    }

    /// Warns once that TTLs of fields are not copied.
    fn drop_field_ttls(&mut self, reason: &str) {
        if !self.counts.has_dropped_field_ttls {
            self.counts.has_dropped_field_ttls = true;
            self.warn(&format!("the TTLs of hash fields are not copied, so these fields will not expire: {reason}"));
        }
    }

    /// Stores a record, in one transaction.
    pub(super) fn add(&mut self, record: Record, origin: Origin) -> Result<(), Stop> {
        let Record { database, key, ttl_ms, is_first, is_last, contents } = record;
        if self.target.level < 2 && (database > 0 || matches!(contents, Contents::Collection(..))) {
            return Err(Stop::failed(format!("{}: {NEEDS_UPGRADE}", place(origin, database, &key))));
        }
        if self.next.database != database {
            self.send()?;
            self.next.database = database;
        }
        let longest = match &contents {
            Contents::String(value) => value.len(),
            Contents::Collection(_, elements) => elements.iter().map(Element::bytes).max().unwrap_or(0),
        };
        if key.len() > LARGEST_KEY || longest > LARGEST_VALUE {
            return self.refuse_oversized(database, &key, is_first, origin);
        }
        match contents {
            Contents::String(value) => self.next.add_string(key, &value, ttl_ms, origin),
            Contents::Collection(kind, mut elements) => {
                let is_ttl = |element: &Element| matches!(element, Element::FieldTtl(..));
                if self.target.level < FIELD_TTLS_LEVEL && elements.iter().any(is_ttl) {
                    elements.retain(|element| !is_ttl(element));
                    self.drop_field_ttls("they need feature level 4; run `apexkv-client upgrade`, and copy again");
                }
                if !self.has_warned_of_released && elements.iter().any(Element::is_released) {
                    self.has_warned_of_released = true;
                    self.warn(&format!("{RELEASED_ENTRIES}, as in the {}", quote(database, &key)));
                }
                let part = Part { is_first, is_last, offset: 0 };
                if !part.is_whole() {
                    self.flush()?;
                }
                let offset = if is_first { Some(0) } else { self.offset };
                let Some(offset) = offset else { return Ok(()) };
                self.offset = Some(self.next.add_part(&key, kind, &elements, Part { offset, ..part }, ttl_ms, origin));
                if !part.is_whole() {
                    self.send()?;
                }
            }
        }
        if self.next.is_full() { self.send() } else { Ok(()) }
    }

    /// Stores or replaces a library of functions. Any user can import keys, at any feature level, so a refusal for
    /// these reasons is only a warning.
    pub(super) fn add_library(&mut self, subject: &str, source: &[u8]) -> Result<(), Stop> {
        match self.target.call(&[b"FUNCTION", b"LOAD", b"REPLACE", source]) {
            Ok(_) => self.counts.libraries += 1,
            Err(Stop { exit, message, .. })
                if exit == Exit::Denied || (exit == Exit::Failed && self.target.level < FUNCTIONS_LEVEL) =>
            {
                self.warn(&format!("{subject} is not copied: {message}"))
            }
            Err(stop) => return Err(Stop { message: format!("{subject} is not copied: {}", stop.message), ..stop }),
        }
        Ok(())
    }

    /// Deals with a record that no cluster takes: a line of a file stops the import, and a key of a server is skipped.
    fn refuse_oversized(&mut self, database: u8, key: &[u8], is_first: bool, origin: Origin) -> Result<(), Stop> {
        self.flush()?;
        let error =
            format!("no cluster takes a key of more than {LARGEST_KEY} bytes, or a value of more than {LARGEST_VALUE}");
        if origin != Origin::Server {
            return Err(Stop::failed(format!("{}: {error}", place(origin, database, key))));
        }
        let is_skipped = !is_first && self.offset.is_none();
        if is_skipped {
            return Ok(());
        }
        self.skip(&quote(database, key), &error);
        self.offset = None;
        if is_first { Ok(()) } else { self.remove(database, key) }
    }

    /// Removes a collection of which only some parts are stored. A refusal does not matter: the key is reported, or
    /// copied again.
    pub(super) fn remove(&mut self, database: u8, key: &[u8]) -> Result<(), Stop> {
        self.flush()?;
        self.target.settle(&Batch::removal(database, key), |_, _| Ok(()))
    }

    /// Waits until all records so far are stored.
    pub(super) fn flush(&mut self) -> Result<(), Stop> {
        self.send()?;
        self.settle()
    }

    /// Waits for the batch in flight, and sends the next.
    fn send(&mut self) -> Result<(), Stop> {
        if self.next.writes.is_empty() {
            return Ok(());
        }
        let batch = std::mem::take(&mut self.next);
        self.settle()?;
        self.target.begin(&batch);
        self.next.database = batch.database;
        self.in_flight = batch;
        Ok(())
    }

    /// After an error, nothing is left to send.
    fn settle(&mut self) -> Result<(), Stop> {
        let batch = std::mem::take(&mut self.in_flight);
        let counts = &mut self.counts;
        let mut refused = Vec::new();
        let last_start = batch.writes.last().map(|write| write.start);
        let settled = self.target.settle(&batch, |write: &Write, outcome| {
            match outcome {
                Outcome::Stored(dropped) => {
                    if write.part.is_last {
                        counts.keys += 1;
                    }
                    counts.dropped_pending += dropped;
                }
                // `ERR` concerns this key. A full disk or a missing permission would refuse many more.
                Outcome::Refused(error) if write.origin == Origin::Server && error.starts_with("ERR") => {
                    let key = write.key.clone();
                    refused.push(RefusedWrite {
                        key,
                        is_last: write.part.is_last,
                        is_collection: write.commands > 1,
                        error,
                    });
                }
                Outcome::Refused(error) => {
                    counts.has_later_writes = Some(write.start) != last_start;
                    let context = format!("{}: the cluster refused", place(write.origin, batch.database, &write.key));
                    return Err(Stop::from_reply(&context, &error));
                }
            }
            Ok(())
        });
        self.bar.set_position(self.counts.keys);
        if let Err(stop) = settled {
            self.next = Batch::default();
            return Err(stop);
        }
        for RefusedWrite { key, is_last, is_collection, error } in refused {
            self.skip(&quote(batch.database, &key), &error);
            if !is_last {
                self.offset = None;
            }
            if is_collection {
                self.target.settle(&Batch::removal(batch.database, &key), |_, _| Ok(()))?;
            }
        }
        Ok(())
    }
}

impl Sink for Loader<'_> {
    fn store(&mut self, record: Record) -> Result<(), Stop> {
        self.add(record, Origin::Server)
    }

    fn remove(&mut self, database: u8, key: &[u8]) -> Result<(), Stop> {
        Loader::remove(self, database, key)
    }

    fn skip(&mut self, _: &[u8], quoted: &str, reason: &str) -> Result<(), Stop> {
        Loader::skip(self, quoted, reason);
        Ok(())
    }

    fn skip_field_ttls(&mut self, refusal: Stop) -> Result<(), Stop> {
        self.drop_field_ttls(&refusal.message);
        Ok(())
    }

    fn warn(&self, text: &str) {
        Loader::warn(self, text);
    }
}

fn place(origin: Origin, database: u8, key: &[u8]) -> String {
    match origin {
        Origin::Line(line) => format!("line {line}, {}", quote(database, key)),
        Origin::Server => quote(database, key),
    }
}
