//! Reply encoding. A protocol supplies one encoding function in a [`ReplyFormat`]. This module adds what all protocols
//! share: reading stored values, streaming large replies in chunks, and counting statuses. It does no network I/O.

use crate::error::Error;
use crate::runtime::metrics::Metrics;
use crate::service::fault::Fault;
use crate::service::reply::{Reply, StoredValue};
use crate::service::values::Values;
use crate::storage::index::store::Checked;
use apexkv_client::protocol::Status;
use byteorder::{ByteOrder, LE};
use crc32fast::Hasher;
use std::collections::VecDeque;

/// Stored values are copied into a reply up to this size. Further values are streamed as the client reads, so a client
/// that requests much and reads nothing costs little memory.
const INLINE_BYTES_MAX: usize = 64 << 10;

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
}

impl ReplyFormat {
    pub(crate) const fn new(encode: EncodeReply, tag: u64) -> ReplyFormat {
        ReplyFormat { encode, tag, enveloped: false }
    }

    /// Appends a reply that contains no stored values, without an envelope. Returns its status.
    pub(crate) fn append(self, reply: &Reply<'_>, out: &mut Vec<u8>) -> Status {
        let mut encoded = Encoded { bytes: std::mem::take(out), ..Encoded::default() };
        encoded.push(ReplyFormat { enveloped: false, ..self }, reply);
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
    /// The index of a [`Reply::Version`]; 0 for other replies.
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

    pub(crate) fn read(bytes: &[u8; ReplyEnvelope::BYTES]) -> ReplyEnvelope {
        let summary = ReplySummary { status: Status::from_byte(bytes[0]), index: LE::read_u64(&bytes[5..]) };
        ReplyEnvelope { summary, length: LE::read_u32(&bytes[1..]) as usize }
    }
}

/// The buffer into which an encoder writes one reply.
pub(crate) struct ReplyWriter<'a> {
    /// Ends with the reply so far, without its streamed values.
    pub(crate) bytes: &'a mut Vec<u8>,
    start: usize,
    values: Option<&'a Values>,
    /// The values to stream, each with its offset in `bytes`.
    streamed: Vec<(usize, Checked)>,
    error: Option<Error>,
}

impl ReplyWriter<'_> {
    /// Appends a stored value. If it cannot be read, an error replaces the whole reply.
    pub(crate) fn stored(&mut self, stored: &StoredValue<'_>) {
        if let Err(error) = self.copy_or_stream(stored) {
            self.error.get_or_insert(error);
        }
    }

    fn copy_or_stream(&mut self, stored: &StoredValue<'_>) -> Result<(), Error> {
        let values = self.values.expect("only the thread of a request encodes stored values");
        let StoredValue { key, located, range } = stored;
        if self.bytes.len() - self.start + range.len() <= INLINE_BYTES_MAX + 64 {
            return values.read(key, located, range.clone(), self.bytes);
        }
        let checked = values.check(key, located, range.clone())?;
        self.streamed.push((self.bytes.len(), checked));
        Ok(())
    }

    /// Returns the length of the reply from `position` on, including streamed values.
    pub(crate) fn length_from(&self, position: usize) -> usize {
        self.bytes.len() - position + self.streamed.iter().map(|(_, value)| value.bytes as usize).sum::<usize>()
    }

    /// Feeds the reply from `position` on into `crc`, including streamed values.
    pub(crate) fn hash_from(&self, mut position: usize, crc: &mut Hasher) {
        for (at, value) in &self.streamed {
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

/// Consecutive encoded replies.
#[derive(Debug, Default)]
pub(crate) struct Encoded {
    pub(crate) bytes: Vec<u8>,
    pub(crate) counts: StatusCounts,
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
        self.encode(format, reply, Some(values))
    }

    fn encode(&mut self, format: ReplyFormat, reply: &Reply<'_>, values: Option<&Values>) -> Option<Streamed> {
        let start = self.bytes.len();
        if format.enveloped {
            self.bytes.resize(start + ReplyEnvelope::BYTES, 0);
        }
        let mut output =
            ReplyWriter { start: self.bytes.len(), bytes: &mut self.bytes, values, streamed: Vec::new(), error: None };
        let is_silent = matches!(reply, Reply::Silent);
        let status = if is_silent { Status::Ok } else { (format.encode)(&mut output, format.tag, reply) };
        let length = output.length_from(output.start);
        let ReplyWriter { streamed, error, .. } = output;
        if let Some(error) = error {
            self.bytes.truncate(start);
            return self.encode(format, &unreadable(&error).into(), None);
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
        Some(Streamed {
            bytes: self.bytes.split_off(start),
            position: 0,
            values: streamed.into_iter().map(|(at, value)| (at - start, value)).collect(),
            copied: 0,
            copied_crc: Hasher::new(),
        })
    }

    /// Counts a reply of `length` bytes that was encoded elsewhere.
    pub(crate) fn note(&mut self, summary: ReplySummary, length: usize) {
        if length > 0 {
            self.counts.0[summary.status as usize] += 1;
        }
        self.last = summary;
    }

    /// Appends later replies. Usually nothing is copied, because this buffer is empty.
    pub(crate) fn append(&mut self, mut later: Encoded) {
        if self.bytes.is_empty() && later.bytes.capacity() > self.bytes.capacity() {
            std::mem::swap(&mut self.bytes, &mut later.bytes);
        } else {
            self.bytes.extend_from_slice(&later.bytes);
        }
        self.counts.add(&later.counts);
        self.last = later.last;
    }
}

/// Logs a value that failed its CRC check, and returns the error for the client.
pub(crate) fn unreadable(error: &Error) -> Fault {
    log::error!(target: "read_refused", "a read was refused: {error}");
    Fault::failed(format!("this node cannot read the value: {error}; try another node"))
}

/// A large reply that is sent in chunks. All its values are verified before the first byte is sent, and each is
/// verified again before its last byte is sent.
#[derive(Debug)]
pub(crate) struct Streamed {
    bytes: Vec<u8>,
    position: usize,
    /// The remaining values, each with its offset in `bytes`.
    values: VecDeque<(usize, Checked)>,
    /// How much of the first value has been copied, and the CRC of these bytes.
    copied: u32,
    copied_crc: Hasher,
}

impl Streamed {
    /// Returns its approximate memory usage.
    pub(crate) fn memory(&self) -> usize {
        self.bytes.len() + self.values.len() * size_of::<(usize, Checked)>()
    }

    /// Fills `out` up to `limit` bytes, and returns whether more follow. Fails if a value has changed since it was
    /// verified; `out` must not be sent in that case.
    pub(crate) fn next_chunk(&mut self, out: &mut Vec<u8>, limit: usize) -> Result<bool, Error> {
        while out.len() < limit {
            match self.values.front() {
                Some((at, value)) if *at == self.position => {
                    let start = out.len();
                    value.copy(self.copied, limit - start, out);
                    self.copied += (out.len() - start) as u32;
                    self.copied_crc.update(&out[start..]);
                    if self.copied == value.bytes {
                        self.copied = 0;
                        let crc = std::mem::take(&mut self.copied_crc).finalize();
                        if crc != value.crc {
                            return Err(value.changed());
                        }
                        self.values.pop_front();
                    }
                }
                None if self.position == self.bytes.len() => break,
                next => {
                    let text_end = next.map_or(self.bytes.len(), |(at, _)| *at);
                    let end = text_end.min(self.position + limit - out.len());
                    out.extend_from_slice(&self.bytes[self.position..end]);
                    self.position = end;
                }
            }
        }
        Ok(self.position < self.bytes.len() || !self.values.is_empty())
    }
}
