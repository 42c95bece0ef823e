//! Walks the batches of a segment, checks every byte, and reports records and corruption to a [`Visitor`].
//!
//! Recovery ([`super::scan`]), the survey of a corrupt log (`repair`) and `apexkv check` (`inspect`) share this walk,
//! so they all find the same corruption. Recovery stops at the first one; the others continue.
//!
//! After corruption, the walk looks for records only at offsets that follow from verified bytes: after an intact batch
//! header, or after an intact record of the same batch. A value can contain bytes that look like a record, but clients
//! cannot forge a batch header, because they do not know the segment's seed.

use crate::error::{Error, Result};
use crate::raft::EntryId;
use crate::storage::files::batch::{self, ALIGNMENT, BatchHeader, HEADER_BYTES};
use crate::storage::files::fields::NUMBER_MAX;
use crate::storage::files::location::Extent;
use crate::storage::files::record::{self, BadRecord};
use crate::storage::files::segment::{HEADER_BLOCK, ReadWindow, Segment};
use crate::storage::recovery::tail::{self, Tail};
use std::ops::ControlFlow::{self, Break, Continue};

/// Receives everything that a walk finds, in file order. Returning an error stops the walk.
pub(in crate::storage) trait Visitor {
    /// Reports the next entry, whose record is at offset `at`. `record` is `None` if its payload is corrupt.
    fn entry(&mut self, id: EntryId, at: u64, record: Option<&[u8]>) -> Result<()>;

    /// Reports that the entries before `next` that were not yet visited are lost. The first of them was at offset `at`
    /// or later.
    fn lost(&mut self, next: u64, at: u64) -> Result<()>;

    /// Reports the end of a batch with a valid header, whose CRC is `crc`. Its last records may lie past the seal.
    fn batch(&mut self, header: &BatchHeader, crc: u32, found: WalkedBatch) -> Result<()>;

    /// Reports corruption in the segment.
    fn corruption(&mut self, damage: Error) -> Result<()>;
}

/// What a walk found out about a batch.
pub(in crate::storage) struct WalkedBatch {
    /// The offset of the next batch, or of the seal.
    pub(in crate::storage) end: u64,
    /// Whether the records fail their CRC.
    pub(in crate::storage) corrupt: bool,
}

/// The offset of the next batch, or the result of the walk.
type WalkStep = ControlFlow<Option<Tail>, u64>;

/// A walk over one segment.
pub(in crate::storage) struct Walk<'a> {
    pub(in crate::storage) segment: &'a Segment,
    pub(in crate::storage) cluster: u128,
    /// The extent in the manifest, if the segment is sealed.
    pub(in crate::storage) seal: Option<Extent>,
    /// The last entry found so far.
    pub(in crate::storage) last: EntryId,
    /// The sequence number of the last batch found so far; initially that of an earlier segment's batch.
    pub(in crate::storage) sequence: u64,
    /// The CRC that the next batch must chain to; `None` if corruption hides it.
    pub(in crate::storage) previous: Option<u32>,
}

impl Walk<'_> {
    /// Reads the whole segment. Returns what follows the last batch, or `None` if that is corruption that may hide more
    /// entries.
    ///
    /// Fails on errors of the visitor or the disk, and with [`Error::Corrupt`] if intact batches contradict each other
    /// or the seal.
    pub(in crate::storage) fn run(mut self, visitor: &mut impl Visitor) -> Result<Option<Tail>> {
        let segment = self.segment;
        let limit = self.seal.map_or(segment.length(), |seal| seal.end);
        let mut window = ReadWindow::until(segment, limit);
        let mut at = HEADER_BLOCK;
        while at < limit && at + HEADER_BYTES <= segment.length() {
            let decoded = BatchHeader::decode(window.get(at, HEADER_BYTES)?, segment.seed());
            let step = match decoded.filter(|(header, _)| self.belongs(at, header)) {
                Some((header, crc)) => self.batch(&mut window, at, &header, crc, visitor)?,
                None => self.gap(&mut window, at, visitor)?,
            };
            match step {
                Continue(next) => at = next,
                Break(tail) => return Ok(tail),
            }
        }
        match self.seal {
            Some(Extent { last, .. }) if self.last.index != last => Err(self
                .corrupt(at, format!("the segment ends with {}, the manifest seals it after entry {last}", self.last))),
            _ => Ok(Some(Tail::Untouched)),
        }
    }

    fn corrupt(&self, at: u64, reason: impl std::fmt::Display) -> Error {
        crate::storage::corrupt(self.segment.name(), at, reason)
    }

    /// Whether a header with a valid CRC was written for this segment and offset, and is consistent in itself.
    fn belongs(&self, at: u64, header: &BatchHeader) -> bool {
        let BatchHeader { sequence, body, first_index, last_index, commit, .. } = *header;
        let numbers =
            (1..=NUMBER_MAX).contains(&sequence) && (1..=NUMBER_MAX).contains(&first_index) && last_index <= NUMBER_MAX;
        let entries = last_index.checked_add(1).and_then(|next| next.checked_sub(first_index));
        let fits = entries
            .is_some_and(|count| (count == 0) == (body == 0) && count <= u64::from(body) / record::HEADER_BYTES as u64);
        let inside = at + HEADER_BYTES + u64::from(body) <= self.segment.length();
        let is_here =
            header.cluster == self.cluster && header.segment == self.segment.id() && u64::from(header.offset) == at;
        is_here && numbers && fits && inside && commit <= last_index
    }

    /// Checks a batch. Returns the offset of the next one, or the torn write that ends an open segment.
    fn batch(
        &mut self,
        window: &mut ReadWindow<'_>,
        at: u64,
        header: &BatchHeader,
        crc: u32,
        visitor: &mut impl Visitor,
    ) -> Result<WalkStep> {
        self.check_chain(at, header, visitor)?;
        let start = at + HEADER_BYTES;
        let end = start + u64::from(header.body);
        // If the seal falls inside the batch, its CRC also covers discarded records, so a mismatch is not corruption by
        // itself.
        let inner_seal = self.seal.filter(|seal| seal.end < end);
        let next = batch::align(end).min(self.seal.map_or(u64::MAX, |seal| seal.end));
        let (body, padding) = window.get(start, next.max(end) - start)?.split_at(header.body as usize);
        let matches = crc32fast::hash(body) == header.body_crc;
        let (expected_padding, _) = batch::padding(self.segment.seed(), end);
        let is_padded = expected_padding.starts_with(padding);
        let corrupt = inner_seal.is_none() && !matches;
        // Without fill, records that end in zeros match their CRC even if their last sector was never written.
        let may_be_torn = !is_padded && self.segment.has_marker() && self.seal.is_none();
        if (corrupt || may_be_torn)
            && let Some(tail) = self.classify(at, Some(header), visitor)?
        {
            return Ok(Break(Some(tail)));
        }
        let last = inner_seal.map_or(header.last_index, |seal| seal.last);
        let stop = inner_seal.map_or(end, |seal| seal.end);
        let reached = self.records(window, start, stop, last, true, visitor)?;
        let ends_well =
            reached == stop && self.last.index == last && (inner_seal.is_some() || self.last.term == header.last_term);
        if !ends_well {
            let corruption =
                self.corrupt(at, format!("its records end with {}, but entry {last} should be the last", self.last));
            if matches {
                return Err(corruption);
            }
            visitor.corruption(corruption)?;
        }
        self.report_lost(last + 1, reached, visitor)?;
        if !is_padded {
            visitor.corruption(self.corrupt(end, "the padding after this batch has changed"))?;
        }
        if inner_seal.is_none() {
            self.last.term = self.last.term.max(header.last_term);
        }
        self.previous = Some(crc);
        self.sequence = header.sequence;
        visitor.batch(header, crc, WalkedBatch { end: next, corrupt })?;
        Ok(Continue(next))
    }

    /// Checks that a batch follows the one before it.
    fn check_chain(&mut self, at: u64, header: &BatchHeader, visitor: &mut impl Visitor) -> Result<()> {
        if header.first_index != self.last.index + 1 {
            return Err(self
                .corrupt(at, format!("it begins with entry {}, the one before is {}", header.first_index, self.last)));
        }
        let Some(previous) = self.previous else {
            // A closing batch repeats the term of the last entry, which is lost.
            if header.body == 0 {
                self.last.term = self.last.term.max(header.last_term);
            }
            return Ok(());
        };
        let first = at == HEADER_BLOCK;
        let in_sequence = if first { header.sequence > self.sequence } else { header.sequence == self.sequence + 1 };
        if header.previous != previous || !in_sequence || (first && header.body == 0) {
            visitor.corruption(
                self.corrupt(at, format!("batch {} does not follow batch {}", header.sequence, self.sequence)),
            )?;
        }
        Ok(())
    }

    /// Classifies bytes that are not an intact batch. Returns what follows the last batch of an open segment, or `None`
    /// after corruption. Everything before a seal was durable, so bad bytes there are always corruption.
    fn classify(&self, at: u64, header: Option<&BatchHeader>, visitor: &mut impl Visitor) -> Result<Option<Tail>> {
        let what = if header.is_some() {
            "the records of this batch do not match their CRC"
        } else {
            "no valid batch header begins here"
        };
        let classified = match self.seal {
            Some(Extent { end, .. }) => Err(self.corrupt(at, format!("{what}, but the segment was sealed at {end}"))),
            None => tail::classify(self.segment, at, header),
        };
        match classified {
            Ok(tail) => Ok(Some(tail)),
            Err(corruption @ Error::Corrupt { .. }) => {
                visitor.corruption(corruption)?;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Reads the records between `at` and `stop`, up to the entry `last`, as long as each record leads to the next.
    /// Returns the end offset of the last one read. Unless `header_intact` is set, the batch header is corrupt and any
    /// bytes may follow it.
    fn records(
        &mut self,
        window: &mut ReadWindow<'_>,
        mut at: u64,
        stop: u64,
        last: u64,
        header_intact: bool,
        visitor: &mut impl Visitor,
    ) -> Result<u64> {
        while self.last.index < last && at + record::HEADER_BYTES as u64 <= stop {
            let header = window.get(at, record::HEADER_BYTES as u64)?;
            // Without a batch header the length may be anything.
            if !header_intact && record::parse_header(header).is_err_and(|bad| bad != BadRecord::Unknown) {
                return Ok(at);
            }
            let length = (record::length_unchecked(header) as u64).min(stop - at);
            let bytes = window.get(at, length)?;
            match identify(bytes) {
                Err(BadRecord::Unknown) => {
                    let what = "a record that this version does not know: start a newer apexkv";
                    return Err(Error::Directory(format!("{} holds at offset {at} {what}", self.segment.name())));
                }
                Ok((id, intact)) if id.index == self.last.index + 1 && id.term >= self.last.term.max(1) => {
                    if !intact {
                        visitor.corruption(self.corrupt(at, format!("the payload of entry {id} is corrupt")))?;
                    }
                    visitor.entry(id, at, intact.then_some(bytes))?;
                    self.last = id;
                    at += length;
                }
                found => {
                    if header_intact {
                        let reason = match found {
                            Ok((id, _)) => format!("record {id} does not follow {}", self.last),
                            Err(bad) => format!("no valid record begins here: {bad:?}"),
                        };
                        visitor.corruption(self.corrupt(at, reason))?;
                    }
                    return Ok(at);
                }
            }
        }
        Ok(at)
    }

    /// Handles bytes at `at` that are not a batch header.
    fn gap(&mut self, window: &mut ReadWindow<'_>, at: u64, visitor: &mut impl Visitor) -> Result<WalkStep> {
        if let Some(tail) = self.classify(at, None, visitor)? {
            return Ok(Break(Some(tail)));
        }
        let (stop, last) = match (self.find(window, at + ALIGNMENT)?, self.seal) {
            (Some((next, header)), _) => (next, header.first_index - 1),
            (None, Some(seal)) => (seal.end, seal.last),
            (None, None) if self.segment.has_marker() => match tail::marker_of(self.segment)? {
                Some(marker) if marker.end > at => (marker.end, marker.last.index),
                _ => return Ok(Break(None)),
            },
            // Records never equal the fill. If only fill follows, the corrupt header therefore belonged to an empty
            // closing batch.
            (None, None) => {
                let only_fill_follows = self.segment.is_blank_from(at + HEADER_BYTES)?;
                return Ok(Break(only_fill_follows.then_some(Tail::Untouched)));
            }
        };
        if last.saturating_sub(self.last.index) > (stop - at) / record::HEADER_BYTES as u64 {
            return Err(self.corrupt(at, format!("the entries up to {last} do not fit between here and {stop}")));
        }
        self.previous = None;
        let reached = self.records(window, at + HEADER_BYTES, stop, last, false, visitor)?;
        self.report_lost(last + 1, reached.min(stop), visitor)?;
        Ok(Continue(stop))
    }

    /// Returns the next valid header at or after `from`.
    fn find(&self, window: &mut ReadWindow<'_>, mut from: u64) -> Result<Option<(u64, BatchHeader)>> {
        let limit = self.seal.map_or(u64::MAX, |seal| seal.end);
        while let Some(at) = tail::find_batch(self.segment, from)?.filter(|at| *at < limit) {
            let decoded = BatchHeader::decode(window.get(at, HEADER_BYTES)?, self.segment.seed());
            if let Some((header, _)) = decoded.filter(|(header, _)| self.belongs(at, header)) {
                return Ok(Some((at, header)));
            }
            from = at + ALIGNMENT;
        }
        Ok(None)
    }

    /// Reports the entries before `next` that were not visited, if any, as lost.
    fn report_lost(&mut self, next: u64, at: u64, visitor: &mut impl Visitor) -> Result<()> {
        if self.last.index + 1 >= next {
            return Ok(());
        }
        self.last.index = next - 1;
        visitor.lost(next, at)
    }
}

/// Returns the id of a record whose header is intact, and whether its payload is too.
fn identify(bytes: &[u8]) -> std::result::Result<(EntryId, bool), BadRecord> {
    match record::parse(bytes) {
        Ok((record, _)) => match record::check_payload(&record) {
            Err(BadRecord::Unknown) => Err(BadRecord::Unknown),
            checked => Ok((record.id, checked.is_ok())),
        },
        Err(BadRecord::PayloadCrc) => record::parse_header(bytes).map(|(_, id)| (id, false)),
        Err(bad) => Err(bad),
    }
}
