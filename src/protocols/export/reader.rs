//! Turns the keys of a pinned state into lines, a few at a time.

use crate::commands::contents::{Contents, ExportedItem, PinnedData, check_room, make_room, too_many_changes};
use crate::protocols::export::lines::{self, KeyFields};
use crate::replica::time::ClockSample;
use crate::service::fault::Fault;
use crate::service::replies::values::Values;
use crate::storage::files::reserved::{
    DATABASE_COUNT, LIBRARIES, PREFIX, database_key, is_reserved, lease_in, lease_key, split_database,
};
use crate::storage::index::pinned::{PinnedIndex, PinnedScan};
use crate::storage::index::state::Located;
use crate::storage::index::store::prefix_end;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// A line of a collection ends with the item that reaches one of these.
const LINE_ITEMS: usize = 1_000;
const LINE_BYTES: usize = 256 << 10;

/// Exports take turns, so that no two of them count on the same free memory.
static TURN: Mutex<()> = Mutex::new(());

/// A collection of which further lines follow.
struct OpenCollection {
    fields: KeyFields,
    contents: Contents,
    /// The first item of the next line, and the number of that line.
    next: Option<(ExportedItem, usize)>,
    part: u64,
}

pub(crate) struct ExportReader {
    data: PinnedData,
    /// The time of the state.
    now: ClockSample,
    /// The ranges of keys that are left, ordered by database and name.
    scans: VecDeque<PinnedScan>,
    collection: Option<OpenCollection>,
    /// The number of keys that have begun.
    pub(crate) keys: u64,
    pub(crate) is_finished: bool,
}

impl ExportReader {
    /// Reads the keys with these prefixes, which must be ascending and disjoint. An export of all keys of all
    /// databases ends with the libraries of functions.
    pub(crate) fn new(
        index: PinnedIndex,
        values: Values,
        now: ClockSample,
        prefixes: &[&[u8]],
        only_database: Option<u8>,
    ) -> ExportReader {
        let mut scans = VecDeque::new();
        for database in only_database.map_or(0..DATABASE_COUNT, |only| only..only + 1) {
            for prefix in prefixes.iter().filter(|prefix| !is_reserved(prefix)) {
                if database == 0 && PREFIX.starts_with(prefix) {
                    // The reserved keys lie within this range.
                    scans.push_back(PinnedScan::between(prefix, Some(PREFIX.to_vec())));
                    if let Some(after) = prefix_end(PREFIX) {
                        scans.push_back(PinnedScan::between(&after, prefix_end(prefix)));
                    }
                } else {
                    scans.push_back(PinnedScan::with_prefix(&database_key(database, prefix)));
                }
            }
        }
        if prefixes == [b""] && only_database.is_none() {
            scans.push_back(PinnedScan::with_prefix(LIBRARIES));
        }
        ExportReader { data: PinnedData { index, values }, now, scans, collection: None, keys: 0, is_finished: false }
    }

    /// Appends lines until `out` has `bytes`, or the last line is written.
    pub(crate) fn read(&mut self, out: &mut Vec<u8>, bytes: usize) -> Result<(), Fault> {
        let _turn = TURN.lock();
        let mut last_key = None;
        while out.len() < bytes && !self.is_finished {
            if let Some(collection) = self.collection.take() {
                self.write_part(out, collection)?;
            } else if let Some(scan) = self.scans.front_mut() {
                match scan.next(&self.data.index).map_err(too_many_changes)? {
                    Some((key, located)) => {
                        self.begin_key(out, &key, &located)?;
                        last_key = Some(key);
                    }
                    None => {
                        self.scans.pop_front();
                    }
                }
            } else {
                lines::end(out, self.keys);
                self.is_finished = true;
            }
        }
        if let Some((database, name)) = last_key.as_deref().and_then(split_database) {
            self.data.index.release_below(database, name);
        }
        Ok(())
    }

    fn begin_key(&mut self, out: &mut Vec<u8>, key: &[u8], located: &Located) -> Result<(), Fault> {
        if let Some(name) = key.strip_prefix(LIBRARIES) {
            lines::library(out, name, &self.data.read(key, located)?);
            return Ok(());
        }
        let lease = lease_in(located.life);
        let deadline = match lease {
            // Without its lease, the key is overdue.
            Some(id) => self.data.index.lookup(&lease_key(id)).map_err(too_many_changes)?.map_or(1, |lease| lease.life),
            None => self.now.leader_deadline(located.life),
        };
        if self.now.leader.is_over(deadline) {
            return Ok(());
        }
        let Some((database, name)) = split_database(key) else { return Ok(()) };
        let ttl_ms = (deadline > 0).then(|| self.now.leader.left(deadline));
        let fields = KeyFields {
            name: name.to_vec(),
            database,
            value_type: located.kind().value_type,
            ttl_ms,
            is_leased: lease.is_some(),
        };
        if located.kind().is_collection() {
            let mut contents = Contents::open(&self.data, key, located)?;
            // All fields of a hash may have expired.
            let Some(first) = contents.next(&self.data, &self.now)? else { return Ok(()) };
            self.collection = Some(OpenCollection { fields, next: Some(first), contents, part: 1 });
        } else {
            fields.write_string(out, &self.data.read(key, located)?)?;
        }
        self.keys += 1;
        Ok(())
    }

    fn write_part(&mut self, out: &mut Vec<u8>, mut collection: OpenCollection) -> Result<(), Fault> {
        let mut items = Vec::new();
        let mut bytes = 0;
        while items.len() < LINE_ITEMS
            && bytes < LINE_BYTES
            && let Some((item, size)) = collection.next.take()
        {
            items.push(item);
            bytes += size;
            collection.next = collection.contents.next(&self.data, &self.now)?;
        }
        // Escapes at most double the text, and base64 adds a third.
        make_room(out, 2 * bytes + LINE_BYTES)?;
        check_room(bytes / 3 * 4)?;
        collection.fields.write_part(out, &items, collection.part, collection.next.is_some());
        collection.part += 1;
        self.collection = collection.next.is_some().then_some(collection);
        Ok(())
    }
}
