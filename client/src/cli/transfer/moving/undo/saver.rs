//! Saves the target's keys. A key that cannot be saved enters the ledger too, because `--replace` must still work.

use super::file::UndoFile;
use super::line;
use super::recipe::{self, Recipe, Saved};
use crate::cli::exit::Exit;
use crate::cli::transfer::arguments::LoginArguments;
use crate::cli::transfer::moving::capacity::RESERVED_PREFIX;
use crate::cli::transfer::moving::ledger::{Claim, Expiry, Ledger, Stamp};
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::record::{Bytes, Contents, Record, quote, too_large};
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use apexkv_client::protocol::{LARGEST_KEY, LARGEST_VALUE};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// Dropping it before [`Undo::finish`] removes the file.
#[derive(Default)]
pub(in crate::cli::transfer::moving) struct Undo {
    /// Created with the first line.
    file: Option<UndoFile>,
    saved: Saved,
    /// How many things the file lacks, and the first of them with the reason.
    gaps: u64,
    first_gap: Option<String>,
}

fn unwritable(error: io::Error) -> String {
    format!("the undo file cannot be written: {error}; name another folder in XDG_STATE_HOME")
}

impl Undo {
    fn append(&mut self, line: &Value, is_first: bool, is_last: bool) -> io::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            absent => absent.insert(UndoFile::create()?),
        };
        if is_first {
            file.roll_back();
        }
        file.append(line)?;
        if is_last {
            file.commit();
        }
        Ok(())
    }

    /// Notes that the file lacks something.
    pub(in crate::cli::transfer::moving) fn note_gap(&mut self, subject: &str, reason: &str) {
        self.gaps += 1;
        self.first_gap.get_or_insert_with(|| format!("the {subject} ({reason})"));
    }

    pub(in crate::cli::transfer::moving) fn add_library(&mut self, name: &[u8], code: &[u8]) {
        match self.append(&line::of_library(name, code), true, true) {
            Ok(()) => self.saved.libraries += 1,
            Err(error) => self.note_gap(&format!("library '{}'", name.escape_ascii()), &unwritable(error)),
        }
    }

    /// Makes the file durable. Returns how to use it, unless there is none.
    pub(in crate::cli::transfer::moving) fn finish(
        &mut self,
        route: &Route,
        login: &LoginArguments,
    ) -> Result<Option<Recipe>, Stop> {
        let Some(mut file) = self.file.take_if(|_| self.saved.keys + self.saved.libraries > 0) else { return Ok(None) };
        if !route.target.is_cluster()
            && let Err(error) = recipe::write_script(&file.path, route)
        {
            self.note_gap("script that brings the keys back", &unwritable(error));
        }
        if let Err(error) = file.finish(self.saved.keys) {
            self.note_gap("keys durably", &unwritable(error));
        }
        Recipe::new(&file.path, &self.saved, route, login).map(Some)
    }

    /// Says what cannot be brought back.
    pub(in crate::cli::transfer::moving) fn caveat(&self) -> Option<String> {
        let first = self.first_gap.as_ref()?;
        let others = if self.gaps > 1 { format!(", and {} more", self.gaps - 1) } else { String::new() };
        Some(format!("--replace cannot be undone completely: the tool could not save {first}{others}"))
    }
}

impl Drop for Undo {
    fn drop(&mut self) {
        if let Some(file) = self.file.take() {
            file.remove();
        }
    }
}

/// Returns why `import` would refuse a record, and stop there.
fn objection(record: &Record) -> Option<String> {
    if record.key.is_empty() || record.key.len() > LARGEST_KEY || record.key.starts_with(RESERVED_PREFIX) {
        return Some("an export cannot hold this name".to_owned());
    }
    let Contents::Collection(_, elements) = &record.contents else { return None };
    elements.iter().any(|element| element.bytes() > LARGEST_VALUE).then(too_large)
}

/// Saves some keys of one database.
pub(in crate::cli::transfer::moving) struct PageSaver<'a> {
    undo: &'a mut Undo,
    ledger: &'a mut Ledger,
    progress: &'a Progress,
    database: u32,
    /// The keys that are not in the ledger yet.
    stamps: BTreeMap<Bytes, Stamp>,
    pub(in crate::cli::transfer::moving) leased: BTreeSet<Bytes>,
    current: PartialKey,
}

/// The records so far of the key that is being saved.
#[derive(Default)]
struct PartialKey {
    parts: u64,
    expiry: Expiry,
    failure: Option<String>,
}

impl<'a> PageSaver<'a> {
    /// The `stamps` must be read before the values, so that a write in between counts as unsaved.
    pub(in crate::cli::transfer::moving) fn new(
        undo: &'a mut Undo,
        ledger: &'a mut Ledger,
        progress: &'a Progress,
        database: u32,
        mut stamps: BTreeMap<Bytes, Stamp>,
    ) -> PageSaver<'a> {
        stamps.retain(|key, _| !ledger.contains(database, key));
        PageSaver { undo, ledger, progress, database, stamps, leased: BTreeSet::new(), current: PartialKey::default() }
    }

    pub(in crate::cli::transfer::moving) fn unsaved_names(&self) -> Vec<Bytes> {
        self.stamps.keys().cloned().collect()
    }

    fn write(&mut self, record: &Record) -> Result<(), String> {
        if let Some(objection) = objection(record) {
            return Err(objection);
        }
        let is_leased = record.ttl_ms.is_some() && self.leased.contains(&record.key);
        let line = line::of_record(record, self.current.parts, is_leased);
        self.undo.append(&line, record.is_first, record.is_last).map_err(unwritable)?;
        if record.is_last {
            self.undo.saved.keys += 1;
            if is_leased {
                self.undo.saved.leased_keys += 1;
            } else {
                self.undo.saved.databases.insert(self.database);
            }
        }
        Ok(())
    }

    fn enter(&mut self, key: &[u8], expiry: Expiry) {
        if let Some(stamp) = self.stamps.remove(key) {
            self.ledger.enter(self.database, key, Claim::Saved, stamp, expiry);
        }
    }
}

impl Sink for PageSaver<'_> {
    fn store(&mut self, mut record: Record) -> Result<(), Stop> {
        if !self.stamps.contains_key(&record.key) {
            return Ok(());
        }
        if record.is_first {
            self.current = PartialKey::default();
        }
        record.database = recipe::database_in_file(self.database);
        self.current.parts += 1;
        self.current.expiry = self.current.expiry.max(Expiry::of(&record));
        if self.current.failure.is_none() {
            self.current.failure = self.write(&record).err();
        }
        if record.is_last {
            if let Some(reason) = &self.current.failure {
                self.undo.note_gap(&quote(self.database, &record.key), reason);
            }
            self.enter(&record.key, self.current.expiry);
        }
        self.progress.check_interrupt()
    }

    /// The next key overwrites the parts.
    fn remove(&mut self, _: u8, _: &[u8]) -> Result<(), Stop> {
        Ok(())
    }

    fn skip(&mut self, key: &[u8], quoted: &str, reason: &str) -> Result<(), Stop> {
        self.undo.note_gap(quoted, reason);
        self.enter(key, Expiry::Key);
        Ok(())
    }

    fn skip_field_ttls(&mut self, refusal: Stop) -> Result<(), Stop> {
        if refusal.exit == Exit::Unavailable {
            return Err(refusal);
        }
        self.undo.note_gap("TTLs of hash fields", &refusal.message);
        Ok(())
    }

    /// Another client is writing the key. It stays out of the ledger, so the move leaves it alone.
    fn postpone(&mut self, _: &[u8]) -> bool {
        true
    }

    fn warn(&self, text: &str) {
        self.progress.warn(text);
    }
}
