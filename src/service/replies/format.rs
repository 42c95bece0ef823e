//! Reply encoding. A protocol supplies one encoding function in a [`ReplyFormat`]. This module adds what all protocols
//! share: reading stored values, leaving them out of large replies, and counting statuses. It does no network I/O.

use crate::error::Error;
use crate::runtime::memory::exceeds_reply_buffer;
use crate::runtime::metrics::Metrics;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::REPLY_LENGTH_MAX;
use crate::service::replies::chunks::{ReplyChunks, Streamer};
use crate::service::replies::fields::{PinnedFields, split_fields};
use crate::service::replies::reply::{Reply, StoredValue};
use crate::service::replies::streamed::{Gap, PINNED_BYTES_MIN, Streamed, Translate};
use crate::service::replies::values::Values;
use crate::storage::index::store::Checked;
use apexkv_client::protocol::Status;
use byteorder::{ByteOrder, LE};
use crc32fast::Hasher;

/// Stored values are copied into a reply up to this size. Further values are streamed as the client reads, so a client
/// that requests much and reads nothing costs little memory.
const INLINE_BYTES_MAX: usize = 64 << 10;

/// Whether a stored value of `length` bytes is copied into a reply that has `reply_bytes` so far.
#[inline]
pub(crate) fn is_worth_copying(reply_bytes: usize, length: usize) -> bool {
    length < PINNED_BYTES_MIN || !exceeds_reply_buffer(reply_bytes + length, INLINE_BYTES_MAX + 64)
}

/// Appends a reply, and returns its status for the metrics. The `u64` is [`ReplyFormat::tag`].
pub(crate) type EncodeReply = fn(&mut ReplyWriter<'_>, u64, &Reply<'_>) -> Status;

/// How to encode the reply to one request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplyFormat {
    pub(crate) encode: EncodeReply,
    /// What the encoder needs from the request: its id (native protocol) or the protocol version (RESP).
    pub(crate) tag: u64,
    /// Whether the reply goes to another node, preceded by a [`ReplyEnvelope`].
    pub(crate) enveloped: bool,
    /// Whether the bytes are the copy of a reply that a log entry records.
    pub(crate) is_copy: bool,
}

impl ReplyFormat {
    pub(crate) const fn new(encode: EncodeReply, tag: u64) -> ReplyFormat {
        ReplyFormat { encode, tag, enveloped: false, is_copy: false }
    }

    /// Appends the copy of a reply that contains no stored values, without an envelope. Returns its status.
    pub(crate) fn append(self, reply: &Reply<'_>, out: &mut Vec<u8>) -> Status {
        let mut encoded = Encoded { bytes: std::mem::take(out), ..Encoded::default() };
        encoded.push(ReplyFormat { enveloped: false, is_copy: true, ..self }, reply);
        *out = encoded.bytes;
        encoded.last.status
    }

    /// Encodes a reply that contains no stored values.
    pub(crate) fn to_bytes(self, reply: &Reply<'_>) -> Vec<u8> {
        let mut encoded = Encoded::default();
        encoded.push(self, reply);
        encoded.bytes
    }
}

/// The outcome of a request, without its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplySummary {
    pub(crate) status: Status,
    /// The index of a [`Reply::Version`]. For another reply it is 0, or in an envelope the index of an entry that
    /// holds only writes of its client.
    pub(crate) index: u64,
}

impl Default for ReplySummary {
    fn default() -> ReplySummary {
        ReplySummary { status: Status::Ok, index: 0 }
    }
}

/// The header of a reply on a forwarding link. It saves the client's node from parsing the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplyEnvelope {
    pub(crate) summary: ReplySummary,
    pub(crate) length: usize,
}

impl ReplyEnvelope {
    /// Status (1), length (4), index (8).
    pub(crate) const BYTES: usize = 13;

    pub(crate) fn write(self, out: &mut [u8]) {
        out[0] = self.summary.status as u8;
        LE::write_u32(&mut out[1..], u32::try_from(self.length).expect("the limits keep replies below 4 GiB"));
        LE::write_u64(&mut out[5..], self.summary.index);
    }

    /// Sets the index in the envelope that `reply` begins with, unless it has one. A streamed reply has no bytes yet.
    pub(super) fn name_own_entry(reply: &mut [u8], index: u64) {
        if let Some(field) = reply.get_mut(5..ReplyEnvelope::BYTES)
            && LE::read_u64(field) == 0
        {
            LE::write_u64(field, index);
        }
    }

    pub(crate) fn read(bytes: &[u8; ReplyEnvelope::BYTES]) -> ReplyEnvelope {
        let summary = ReplySummary { status: Status::from_byte(bytes[0]), index: LE::read_u64(&bytes[5..]) };
        ReplyEnvelope { summary, length: LE::read_u32(&bytes[1..]) as usize }
    }
}

/// The buffer into which an encoder writes one reply.
pub(crate) struct ReplyWriter<'a> {
    /// Ends with the reply so far, without its streamed values.
    pub(crate) bytes: &'a mut Vec<u8>,
    format: ReplyFormat,
    start: usize,
    values: Option<&'a Values>,
    streamed: Vec<Gap>,
    error: Option<Fault>,
}

/// How a protocol encodes the fields of a stored value.
#[derive(Clone, Copy)]
pub(crate) struct FieldsFormat {
    pub(crate) translate: Translate,
    /// Returns how many bytes that appends.
    pub(crate) length: fn(&PinnedFields) -> usize,
}

impl<'a> ReplyWriter<'a> {
    /// Whether a client will see this error. Its own node resends a request that found no leader, and looks up an
    /// unknown outcome in the log.
    pub(crate) fn reaches_client(&self, fault: &Fault) -> bool {
        let is_for_node = self.format.enveloped && (fault.lacks_leader() || fault.kind == FaultKind::Unknown);
        !self.format.is_copy && !is_for_node
    }

    /// Appends a stored value. If it cannot be read, an error replaces the whole reply.
    pub(crate) fn stored(&mut self, stored: &StoredValue<'_>) {
        if let Err(error) = self.copy_or_stream(stored) {
            self.error.get_or_insert_with(|| unreadable(&error));
        }
    }

    fn copy_or_stream(&mut self, stored: &StoredValue<'_>) -> Result<(), Error> {
        let values = self.values();
        let StoredValue { key, located, range } = stored;
        if self.copies(range.len()) {
            return values.read(key, located, range.clone(), self.bytes);
        }
        self.pinned(values.check(key, located, range.clone())?);
        Ok(())
    }

    /// Like [`ReplyWriter::stored`], for a value with fields.
    pub(crate) fn stored_fields(&mut self, stored: &StoredValue<'_>, format: FieldsFormat) {
        match pin_fields(self.values(), stored) {
            Ok((_, bytes)) if self.copies(bytes.len()) => (format.translate)(&bytes, self.bytes),
            Ok((fields, _)) => self.pinned_fields(fields, format),
            Err(fault) => self.error = Some(fault),
        }
    }

    pub(crate) fn pinned(&mut self, value: Checked) {
        self.streamed.push(Gap::plain(self.bytes.len(), value));
    }

    pub(crate) fn pinned_fields(&mut self, fields: PinnedFields, format: FieldsFormat) {
        let length = (format.length)(&fields);
        self.streamed.push(Gap {
            at: self.bytes.len(),
            length,
            value: fields.value,
            translate: Some(format.translate),
        });
    }

    fn values(&self) -> &'a Values {
        self.values.expect("only the thread of a request encodes stored values")
    }

    fn copies(&self, length: usize) -> bool {
        is_worth_copying(self.bytes.len() - self.start, length)
    }

    /// Returns the length of the reply from `position` on, including streamed values.
    pub(crate) fn length_from(&self, position: usize) -> usize {
        self.bytes.len() - position + self.streamed.iter().map(|gap| gap.length).sum::<usize>()
    }

    /// Feeds the reply from `position` on into `crc`, including streamed values, which must not have fields.
    pub(crate) fn hash_from(&self, mut position: usize, crc: &mut Hasher) {
        for Gap { at, value, .. } in &self.streamed {
            crc.update(&self.bytes[position..*at]);
            crc.combine(&Hasher::new_with_initial_len(value.crc, u64::from(value.bytes)));
            position = *at;
        }
        crc.update(&self.bytes[position..]);
    }
}

/// The number of replies with each status.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StatusCounts([u32; Status::Denied as usize + 1]);

impl StatusCounts {
    fn add(&mut self, other: &StatusCounts) {
        for (sum, count) in self.0.iter_mut().zip(other.0) {
            *sum += count;
        }
    }

    /// Moves the counts to the node's metrics.
    pub(crate) fn report(&mut self, metrics: &Metrics) {
        for (status, count) in self.0.iter_mut().enumerate() {
            if *count > 0 {
                metrics.count_responses(Status::from_byte(status as u8), u64::from(*count));
                *count = 0;
            }
        }
    }
}

/// The statuses of some replies, hidden ones included.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StatusSet(u32);

impl StatusSet {
    pub(crate) fn contains(self, status: Status) -> bool {
        self.0 & (1 << status as u32) != 0
    }
}

/// Consecutive encoded replies.
#[derive(Debug, Default)]
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    /// The large replies among them, each with its offset in `bytes`.
    pub(crate) large: Vec<(usize, Box<dyn ReplyChunks>)>,
    pub(crate) counts: StatusCounts,
    pub(crate) statuses: StatusSet,
    /// The summary of the last reply.
    pub(crate) last: ReplySummary,
}

impl Encoded {
    /// Appends a reply without stored values.
    pub(crate) fn push(&mut self, format: ReplyFormat, reply: &Reply<'_>) {
        self.encode(format, reply, None);
    }

    /// Appends a reply that may contain stored values. A large reply is only counted, and is returned for streaming.
    pub(crate) fn push_stored(&mut self, format: ReplyFormat, reply: &Reply<'_>, values: &Values) -> Option<Streamed> {
        if reply.stored_bytes() > REPLY_LENGTH_MAX {
            return self.encode(format, &reply_too_long().into(), None);
        }
        self.encode(format, reply, Some(values))
    }

    /// Appends a reply of the executor, which may contain pinned values.
    pub(crate) fn push_pinned(&mut self, format: ReplyFormat, reply: &Reply<'_>, streamer: &Streamer) {
        let start = self.bytes.len();
        let streamed = match self.encode(format, reply, None) {
            Some(streamed) => streamed,
            None if self.bytes.len() - start <= streamer.excess.charged_max() => return,
            None => {
                // The reply keeps the buffer, because a copy might not fit into memory.
                let earlier = self.bytes.drain(..start).collect();
                Streamed::new(std::mem::replace(&mut self.bytes, earlier), Vec::new())
            }
        };
        self.large.push((self.bytes.len(), streamer.chunks_with_excess(streamed)));
    }

    pub(crate) fn memory(&self) -> usize {
        self.bytes.len() + self.large.iter().map(|(_, chunks)| chunks.memory()).sum::<usize>()
    }

    fn encode(&mut self, format: ReplyFormat, reply: &Reply<'_>, values: Option<&Values>) -> Option<Streamed> {
        let start = self.bytes.len();
        if format.enveloped {
            self.bytes.resize(start + ReplyEnvelope::BYTES, 0);
        }
        let mut output = ReplyWriter {
            format,
            start: self.bytes.len(),
            bytes: &mut self.bytes,
            values,
            streamed: Vec::new(),
            error: None,
        };
        let is_silent = matches!(reply, Reply::Silent);
        let status = if is_silent { Status::Ok } else { (format.encode)(&mut output, format.tag, reply) };
        let length = output.length_from(output.start);
        let ReplyWriter { mut streamed, error, .. } = output;
        if let Some(fault) = error.or_else(|| (length > REPLY_LENGTH_MAX).then(reply_too_long)) {
            self.bytes.truncate(start);
            return self.encode(format, &fault.into(), None);
        }
        let index = if let Reply::Version(index) = reply { *index } else { 0 };
        let summary = ReplySummary { status, index };
        if format.enveloped {
            ReplyEnvelope { summary, length }.write(&mut self.bytes[start..]);
        }
        self.note(summary, length);
        if streamed.is_empty() {
            return None;
        }
        for gap in &mut streamed {
            gap.at -= start;
        }
        let bytes = if start == 0 { std::mem::take(&mut self.bytes) } else { self.bytes.split_off(start) };
        self.bytes.shrink_to(2 * start);
        Some(Streamed::new(bytes, streamed))
    }

    /// Counts a reply of `length` bytes that was encoded elsewhere.
    pub(crate) fn note(&mut self, summary: ReplySummary, length: usize) {
        if length > 0 {
            self.counts.0[summary.status as usize] += 1;
        }
        self.statuses.0 |= 1 << summary.status as u32;
        self.last = summary;
    }

    /// Appends later replies. Usually nothing is copied, because this buffer is empty.
    pub(crate) fn append(&mut self, mut later: Encoded) {
        for (at, chunks) in later.large {
            self.large.push((self.bytes.len() + at, chunks));
        }
        if self.bytes.is_empty() && later.bytes.capacity() > self.bytes.capacity() {
            std::mem::swap(&mut self.bytes, &mut later.bytes);
        } else {
            self.bytes.extend_from_slice(&later.bytes);
        }
        self.counts.add(&later.counts);
        self.statuses.0 |= later.statuses.0;
        self.last = later.last;
    }
}

/// Logs a value that failed its CRC check, and returns the error for the client.
pub(crate) fn unreadable(error: &Error) -> Fault {
    log::error!(target: "read_refused", "a read was refused: {error}");
    Fault::failed(format!("this node cannot read the value: {error}; try another node"))
}

pub(crate) fn reply_too_long() -> Fault {
    "a reply has at most 4 GiB; ask for fewer keys or a smaller range at a time; nothing was done".into()
}

/// Verifies the value of a [`Reply::StoredFields`]. Also returns a copy of it.
pub(crate) fn pin_fields(values: &Values, stored: &StoredValue<'_>) -> Result<(PinnedFields, Vec<u8>), Fault> {
    let value = values.check(&stored.key, &stored.located, stored.range.clone()).map_err(|error| unreadable(&error))?;
    let bytes = values.copy(&value).map_err(|error| unreadable(&error))?;
    Ok((PinnedFields::new(value, &split_fields(&bytes)?), bytes))
}
