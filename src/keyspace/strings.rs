//! Reads and changes parts of strings.
//!
//! A large string that is changed in part is stored in *pieces*, which are elements as those of a collection. Pieces do
//! not overlap, and the bytes between them are zeros. A change rewrites the head, and the pieces that it touches. The
//! store reads a string whose head is applied. A string that the executor's batch has changed is read here, and so
//! are the parts that a transaction reads.
//!
//! `EXPIRE`, `PERSIST` and `RENAME` rewrite a string of up to 16 KiB each time. They rewrite a longer string at most
//! twice, if there is room for its pieces.
//!
//! If a pipeline reads a string in pieces between two writes, the client must fetch the reply within 10 s. Otherwise
//! the node closes the connection, if more pieces have changed meanwhile than the history holds.

use crate::keyspace::elements::Element;
use crate::keyspace::txn::{CommandResult, EntryValue, KeyEntry, NewValue, Reason, Stop, Txn};
use crate::service::limits::entry_bytes_max;
use crate::service::replies::reply::{PENDING_VERSION, Reply, StoredValue};
use crate::storage::files::feature::Feature;
use crate::storage::files::reserved::database_key;
use crate::storage::files::value_type::{ValueKind, ValueType, piece_key, piece_offset};
use std::ops::Range;

/// A string that fills no more pieces stays plain.
const PLAIN_PIECES_MAX: usize = 4;
/// The most that a piece takes in an entry, besides its bytes.
const PIECE_OVERHEAD: usize = 48;
/// Reading a part of a string verifies all of it. A transaction that skips more than this keeps the string in memory,
/// since it may test thousands of its bits.
const UNUSED_BYTES_MAX: usize = 16 << 10;

fn pieced_head(id: u64, length: usize, expires_at: u64) -> NewValue {
    let kind = ValueKind { value_type: ValueType::PiecedString, collection: id, length: length as u32 };
    NewValue { kind, ..NewValue::string(Vec::new(), expires_at) }
}

/// Overwrites bytes, after padding `value` with zeros as far as they reach.
fn overwrite(value: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    value.resize(end.max(value.len()), 0);
    value[offset..end].copy_from_slice(bytes);
}

impl Txn<'_> {
    /// Returns a copy of the value of `entry`, which belongs to `key`. It is empty for a collection. Like all reads of
    /// an entry, this must precede the command's change of the key.
    pub(crate) fn value(&self, key: &[u8], entry: &KeyEntry) -> Result<Vec<u8>, Stop> {
        if entry.kind.is_collection() { Ok(Vec::new()) } else { self.load(key, entry) }
    }

    /// Returns a copy of a string, or of the value in a collection's head.
    pub(super) fn load(&self, key: &[u8], entry: &KeyEntry) -> Result<Vec<u8>, Stop> {
        self.load_part(key, entry, 0..entry.value.len().max(entry.len()))
    }

    fn load_part(&self, key: &[u8], entry: &KeyEntry, range: Range<usize>) -> Result<Vec<u8>, Stop> {
        match &entry.value {
            EntryValue::Stored(located) => {
                let key = database_key(entry.database, key);
                self.view.load(&StoredValue {
                    key,
                    located: located.clone(),
                    range: range.start as u32..range.end as u32,
                })
            }
            EntryValue::InMemory(_) if entry.has_pending_pieces() => {
                self.assemble(&self.pieces_in(entry.kind.collection, &range)?, range)
            }
            EntryValue::InMemory(bytes) => Ok(bytes[range].to_vec()),
        }
    }

    /// Returns a copy of a string's bytes in `range`, as far as it has them. They count against the limits of the
    /// command, so a read that copies many moves to the executor, and must not have the flag `POINT`.
    pub(crate) fn value_part(&mut self, key: &[u8], entry: &KeyEntry, range: Range<usize>) -> Result<Vec<u8>, Stop> {
        let range = range.start.min(entry.len())..range.end.min(entry.len());
        self.charge(0, range.len())?;
        if range.is_empty() {
            return Ok(Vec::new());
        }
        if !self.is_nested {
            return self.load_part(key, entry, range);
        }
        if entry.kind.is_pieced() {
            let mut pieces = self.pieces_in(entry.kind.collection, &range)?;
            for (_, piece) in &mut pieces {
                self.cache_if_long(&piece.stored_key, &mut piece.value, range.len())?;
            }
            return self.assemble(&pieces, range);
        }
        let mut entry = entry.clone();
        self.cache_if_long(&database_key(entry.database, key), &mut entry.value, range.len())?;
        self.load_part(key, &entry, range)
    }

    fn cache_if_long(&mut self, stored_key: &[u8], value: &mut EntryValue, used_bytes: usize) -> Result<(), Stop> {
        if value.len() > used_bytes + UNUSED_BYTES_MAX
            && let EntryValue::Stored(located) = value
            && let Some(bytes) = self.view.cached(stored_key, located)?
        {
            *value = EntryValue::InMemory(bytes);
        }
        Ok(())
    }

    /// Converts the value of `entry`, which belongs to `key`, into a reply.
    pub(crate) fn reply<'a>(&self, key: &'a [u8], entry: KeyEntry) -> CommandResult<'a> {
        let length = entry.len() as u32;
        self.reply_range(key, entry, 0..length)
    }

    pub(crate) fn reply_range<'a>(&self, key: &'a [u8], entry: KeyEntry, range: Range<u32>) -> CommandResult<'a> {
        Ok(match entry.value {
            _ if entry.kind.is_collection() => Reply::bytes(""),
            EntryValue::Stored(located) => {
                Reply::Stored(StoredValue { key: database_key(entry.database, key), located, range })
            }
            EntryValue::InMemory(_) => {
                Reply::Bytes(self.load_part(key, &entry, range.start as usize..range.end as usize)?.into())
            }
        })
    }

    /// Overwrites a part of a string, and keeps its TTL. A string that is too short or absent is padded with zeros.
    pub(crate) fn write_at(&mut self, key: &[u8], offset: usize, bytes: &[u8]) -> Result<(), Stop> {
        let entry = self.get(key)?;
        self.require_write(key)?;
        self.require_storable(key)?;
        let expires_at = entry.as_ref().map_or(0, |entry| entry.expires_at);
        let length = entry.as_ref().map_or(0, KeyEntry::len).max(offset + bytes.len());
        self.check_length(key, length)?;
        if bytes.len() == length {
            return self.put(key, bytes.to_vec(), expires_at);
        }
        let id = match entry {
            Some(entry) if self.stays_in_pieces(&entry)? => entry.kind.collection,
            entry if self.is_worth_pieces(key, length)? => {
                let value = entry.map(|entry| self.load(key, &entry)).transpose()?.unwrap_or_default();
                let id = self.view.create_elements(&self.stored_key(key)?, &self.shared.collection_ids)?;
                self.put_pieces(id, 0, &value)?;
                id
            }
            entry => {
                let mut value = self.take_plain(key, entry)?;
                overwrite(&mut value, offset, bytes);
                return self.put(key, value, expires_at);
            }
        };
        if !bytes.is_empty() {
            self.rewrite_pieces(id, offset, bytes)?;
        }
        self.put_value(key, pieced_head(id, length, expires_at))
    }

    /// Returns a plain string that the caller will put back. A run copies it only once, however often it changes it.
    fn take_plain(&mut self, key: &[u8], entry: Option<KeyEntry>) -> Result<Vec<u8>, Stop> {
        let is_written = entry.is_some_and(|entry| entry.version == PENDING_VERSION && !entry.kind.is_pieced());
        if is_written && let Some(value) = self.view.take_written(&self.stored_key(key)?)? {
            return Ok(value);
        }
        Ok(self.get(key)?.map(|entry| self.load(key, &entry)).transpose()?.unwrap_or_default())
    }

    /// Moves the value of `entry`, of any type, from the key `from` to the key `to` in the current database, and sets
    /// its expiry field. The two keys may be the same. Elements stay where they are.
    ///
    /// A large stored string becomes one piece, so that its next move writes only the head. Small pieces would take too
    /// much memory for a cache.
    pub(crate) fn move_value(&mut self, from: &[u8], entry: &KeyEntry, to: &[u8], expires_at: u64) -> Result<(), Stop> {
        // Fail before the first change.
        self.require_storable(to)?;
        self.stored_key(to)?;
        let length = entry.len();
        // Most keys that get their first TTL get no second one.
        let may_move_again = entry.version != PENDING_VERSION && (entry.expires_at > 0 || expires_at == 0);
        let value = if entry.kind.is_pieced() {
            pieced_head(entry.kind.collection, length, expires_at)
        } else if may_move_again && self.is_worth_pieces(to, length)? {
            self.check_length(to, length)?;
            let bytes = self.load(from, entry)?;
            let id = self.view.create_elements(&database_key(entry.database, from), &self.shared.collection_ids)?;
            self.view.put_element(id, &piece_key(0), Some(bytes))?;
            pieced_head(id, length, expires_at)
        } else {
            NewValue { kind: entry.kind, ..NewValue::string(self.load(from, entry)?, expires_at) }
        };
        if entry.database == self.database && from == to {
            return self.put_value(to, value);
        }
        self.in_database(entry.database).remove(from)?;
        self.put_value(to, value)?;
        self.arm_field_timer_of(to, entry.kind.value_type)
    }

    /// While space is short, the keys of pieces could get a command refused that adds nothing.
    fn has_room_for_pieces(&self) -> bool {
        !self.shared.space.rules().needs_accounting && !self.shared.space.rules().forbids_new_pieces
    }

    /// Without room, a string with a long piece becomes plain again, instead of being cut.
    fn stays_in_pieces(&self, entry: &KeyEntry) -> Result<bool, Stop> {
        if !entry.kind.is_pieced() || self.has_room_for_pieces() {
            return Ok(entry.kind.is_pieced());
        }
        let first = self.pieces_in(entry.kind.collection, &(0..1))?;
        Ok(first.iter().all(|(_, piece)| piece.len() <= self.shared.limits.piece_bytes))
    }

    /// Whether a plain string of this length should be stored in pieces.
    fn is_worth_pieces(&self, key: &[u8], length: usize) -> Result<bool, Stop> {
        let piece_bytes = self.shared.limits.piece_bytes;
        let entry_bytes = length + (length / piece_bytes + 8) * PIECE_OVERHEAD + 2 * key.len();
        Ok(length > PLAIN_PIECES_MAX * piece_bytes
            && entry_bytes <= entry_bytes_max()
            && self.has_room_for_pieces()
            && self.has_feature(Feature::Pieces)?)
    }

    /// Overwrites bytes of a string in pieces. A long piece that they touch is cut into short ones.
    fn rewrite_pieces(&mut self, id: u64, offset: usize, bytes: &[u8]) -> Result<(), Stop> {
        let piece_bytes = self.shared.limits.piece_bytes;
        let aligned = offset - offset % piece_bytes..(offset + bytes.len()).next_multiple_of(piece_bytes);
        let old = self.pieces_in(id, &aligned)?;
        let start = old.first().map_or(aligned.start, |(start, _)| aligned.start.min(*start));
        let end = old.last().map_or(start, |(start, piece)| start + piece.len());
        let mut region = self.assemble(&old, start..end)?;
        overwrite(&mut region, offset - start, bytes);
        let is_one_piece = start == aligned.start && region.len() <= piece_bytes;
        for (_, piece) in old.iter().filter(|(offset, _)| !is_one_piece || *offset != start) {
            self.view.put_element(id, piece.key(), None)?;
        }
        self.put_pieces(id, start, &region)
    }

    /// Stores bytes at an offset, after any other pieces there were removed. Pieces of zeros are left out, except for
    /// the last.
    fn put_pieces(&mut self, id: u64, mut offset: usize, mut bytes: &[u8]) -> Result<(), Stop> {
        let piece_bytes = self.shared.limits.piece_bytes;
        while !bytes.is_empty() {
            let (piece, rest) = bytes.split_at(bytes.len().min(piece_bytes - offset % piece_bytes));
            self.charge(1, 0)?;
            if rest.is_empty() || piece.iter().any(|byte| *byte != 0) {
                self.view.put_element(id, &piece_key(offset as u32), Some(piece.to_vec()))?;
            }
            offset += piece.len();
            bytes = rest;
        }
        Ok(())
    }

    /// Returns the pieces that overlap a range, with their offsets.
    fn pieces_in(&self, id: u64, range: &Range<usize>) -> Result<Vec<(usize, Element)>, Stop> {
        let elements = self.view.elements(id)?;
        let first = elements.rank(&piece_key(range.start as u32 + 1))?.saturating_sub(1);
        let count = elements.rank(&piece_key(range.end as u32))?.saturating_sub(first);
        let pieces = elements.range(first, count as usize)?.into_iter();
        let pieces = pieces.filter_map(|piece| Some((piece_offset(piece.key())? as usize, piece)));
        Ok(pieces.filter(|(offset, piece)| offset + piece.len() > range.start).collect())
    }

    /// Returns a range of a string, given the pieces that overlap it.
    fn assemble(&self, pieces: &[(usize, Element)], range: Range<usize>) -> Result<Vec<u8>, Stop> {
        let mut value = vec![0; range.len()];
        // All cold pieces are loaded together.
        let mut cold = None;
        for (offset, piece) in pieces {
            let start = range.start.max(*offset);
            let part = start - offset..piece.len().min(range.end - offset);
            match &piece.value {
                EntryValue::InMemory(bytes) => overwrite(&mut value, start - range.start, &bytes[part]),
                EntryValue::Stored(located) => {
                    let key = piece.stored_key[..].into();
                    let stored =
                        StoredValue { key, located: located.clone(), range: part.start as u32..part.end as u32 };
                    match self.view.load(&stored) {
                        Err(stop @ Stop::Rerun(Reason::ColdValue)) => cold = Some(stop),
                        loaded => overwrite(&mut value, start - range.start, &loaded?),
                    }
                }
            }
        }
        cold.map_or(Ok(value), Err)
    }
}
