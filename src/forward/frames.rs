//! The wire format of a forwarding link. All integers are little-endian.
//!
//! A frame is sent in chunks of at most 64 KiB. Frames of one *lane* keep their order, and chunks of different lanes
//! are interleaved. Each batch has its own lane, numbered with its id; lane 0 carries all pub/sub traffic, and the
//! URLs.
//!
//! ```text
//! offset size field
//!      0    1 kind
//!      1    8 lane
//!      9    4 length of the frame
//!     13    4 length of this chunk
//!     17    4 CRC-32 (IEEE) of the 17 bytes before, and of the chunk
//!     21    … chunk
//! ```

use crate::runtime::deadline::Deadline;
use crate::service::users::caller::is_certifiable;
use crate::service::users::identity::ClientIdentity;
use crate::storage::files::fields::{Fields, Malformed, Put};
use crate::storage::files::origin::RequestId;
use apexkv_client::user::Hash;
use byteorder::{ByteOrder, LE};
use std::time::{Duration, Instant};

pub(super) const HEADER_BYTES: usize = 21;
pub(super) const CHUNK_BYTES: usize = 64 << 10;
/// Larger than any request, including the source of its scripts.
const FRAME_BYTES_MAX: usize = 256 << 20;
/// Bytes of replies that the leader may send for a batch before it gets more credit.
pub(super) const CREDIT_BYTES: usize = 256 << 10;
pub(super) const SUBSCRIPTIONS_LANE: u64 = 0;
/// A ping in this lane says that the leader has put its timeouts off for long work. Release 0.2.0 ignores it.
pub(super) const PROGRESS_LANE: u64 = u64::MAX;
pub(super) const READS_LANE: u64 = u64::MAX - 1;

/// The kind of a frame, with its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FrameKind {
    /// Either side, when it has nothing else to send.
    Ping,
    /// To the leader: a [`BatchHeader`], then requests.
    Batch,
    /// To the leader: how many more bytes of replies it may send (u32).
    Credit,
    /// To the leader: the client no longer waits for the batch.
    Cancel,
    /// To a voter: pattern or not (u8), the number of subscribers (u32), the name.
    Interest,
    /// To a voter: a sequence number (u64), to be acknowledged.
    Sync,
    /// From the leader: the next bytes of replies, each preceded by its `ReplyEnvelope`.
    Replies,
    /// From the leader: it has no memory for the batch, and executed none of it.
    Rejected,
    /// From the leader: it has dropped replies because the client does not read them.
    Evicted,
    /// From a voter: the sequence number, the term in which it serves or 0, the last entry that changed a user (u64
    /// each), and whether its clients must log in (u8).
    Synced,
    /// From the leader: its term, the last entry that changed a user (u64 each), the channel (u32 and bytes), the
    /// message.
    Message,
    /// From the leader: it has dropped a message.
    Lost,
    /// From a leader that has quiesced and stepped down: its term, and the last batch that it had read (u64 each).
    EndMarker,
    /// Either side, once: the URL of its etcd API, or nothing if it has none.
    EtcdUrl,
    /// To the leader, from feature level 3 on: its term, and the source and number of a fence (u64 each).
    Fence,
    /// To the leader, from feature level 3 on: the term (u64). Each gets one answer, before the next is sent.
    ReadRequest,
    /// From the leader: the index and the overdue time (u64 each), and whether its clients must log in (u8). It is
    /// empty if the request is refused.
    ReadPoint,
    /// From the leader, to a node with `SUPPORTS_LEVEL_4`: the id of an entry of its SLOWLOG (u64). It precedes the
    /// reply in the lane of the batch, so the client is still known.
    LabelRequest,
    /// To the leader: that id, and the address and the name of the batch's client (blobs).
    Label,
}

/// The header of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ChunkHeader {
    pub(super) kind: FrameKind,
    pub(super) lane: u64,
    pub(super) frame_bytes: usize,
}

impl ChunkHeader {
    /// Appends a chunk that consists of these parts.
    pub(super) fn write(self, parts: &[&[u8]], out: &mut Vec<u8>) {
        let start = out.len();
        out.push(self.kind as u8);
        out.put_u64(self.lane);
        out.put_u32(self.frame_bytes as u32);
        out.put_u32(parts.iter().map(|part| part.len() as u32).sum());
        out.put_u32(0);
        for part in parts {
            out.extend_from_slice(part);
        }
        let crc = crc(&out[start..]);
        LE::write_u32(&mut out[start + HEADER_BYTES - 4..], crc);
    }

    /// Parses the chunk at the start of `bytes`. Returns `None` if it is incomplete.
    pub(super) fn read(bytes: &[u8]) -> Result<Option<(ChunkHeader, &[u8])>, Malformed> {
        use FrameKind::{
            Batch, Cancel, Credit, EndMarker, EtcdUrl, Evicted, Fence, Interest, Label, LabelRequest, Lost, Message,
            Ping, ReadPoint, ReadRequest, Rejected, Replies, Sync, Synced,
        };
        let Some(header) = bytes.get(..HEADER_BYTES) else { return Ok(None) };
        let frame_bytes = LE::read_u32(&header[9..]) as usize;
        let length = LE::read_u32(&header[13..]) as usize;
        if length > CHUNK_BYTES.min(frame_bytes) || frame_bytes > FRAME_BYTES_MAX {
            return Err(Malformed(format!("a chunk of {length} bytes in a frame of {frame_bytes}")));
        }
        let Some(chunk) = bytes.get(..HEADER_BYTES + length) else { return Ok(None) };
        if crc(chunk) != LE::read_u32(&header[HEADER_BYTES - 4..]) {
            return Err(Malformed("the CRC of a chunk does not match its bytes".to_owned()));
        }
        let kinds = [
            Ping,
            Batch,
            Credit,
            Cancel,
            Interest,
            Sync,
            Replies,
            Rejected,
            Evicted,
            Synced,
            Message,
            Lost,
            EndMarker,
            EtcdUrl,
            Fence,
            ReadRequest,
            ReadPoint,
            LabelRequest,
            Label,
        ];
        let kind =
            *kinds.get(usize::from(header[0])).ok_or_else(|| Malformed(format!("a frame of kind {}", header[0])))?;
        Ok(Some((ChunkHeader { kind, lane: LE::read_u64(&header[1..]), frame_bytes }, &chunk[HEADER_BYTES..])))
    }
}

fn crc(chunk: &[u8]) -> u32 {
    let mut crc = crc32fast::Hasher::new();
    crc.update(&chunk[..HEADER_BYTES - 4]);
    crc.update(&chunk[HEADER_BYTES..]);
    crc.finalize()
}

/// What the leader needs to know besides the requests of a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct BatchHeader {
    /// Identifies the client on the sending node.
    pub(super) client: u64,
    pub(super) term: u64,
    pub(super) timeout_ms: u32,
    /// The time until the deadline of a call's client, or `u32::MAX`. Only for a leader with `TAKES_CLIENT_DEADLINES`.
    pub(super) client_ms: Option<u32>,
    /// What the protocol needs to decode the requests and encode their replies.
    pub(super) context: u64,
    /// The requests include the source of every script that the sending node has. Otherwise the leader stops at the
    /// first script it lacks.
    pub(super) has_scripts: bool,
    /// The sending node has given up on an earlier batch of this client, which may still run.
    pub(super) follows_gap: bool,
    /// The batch is a single call; see `call.rs`.
    pub(super) is_call: bool,
    /// The batch is dispatched after the link's earlier ordered batches. Only for a leader with `ORDERS_POPS`.
    pub(super) is_ordered: bool,
    /// The id of the first request, if the batch is numbered. Only from feature level 3 on.
    pub(super) first: Option<RequestId>,
}

/// The bits of the last flag byte of a [`BatchHeader`].
const IS_CALL: u8 = 1;
const IS_NUMBERED: u8 = 2;
const HAS_CLIENT_DEADLINE: u8 = 4;
const IS_ORDERED: u8 = 8;

/// Parses the id of a request. The numbers after it cannot overflow.
pub(super) fn read_request_id(fields: &mut Fields<'_>) -> Result<RequestId, Malformed> {
    Ok(RequestId { source: fields.u64()?, number: fields.number()? })
}

impl BatchHeader {
    pub(super) fn call_deadline(self, arrived: Instant) -> Deadline {
        let timeout = Deadline::timeout_ms(arrived, self.timeout_ms);
        // A node that sends one number has merged the two parts.
        self.client_ms
            .map_or(timeout.frozen(), |ms| timeout.with_fixed(Some(arrived + Duration::from_millis(ms.into()))))
    }

    pub(super) fn write(self, identity: &ClientIdentity, out: &mut Vec<u8>) {
        out.put_u64(self.client);
        out.put_u64(self.term);
        out.put_u64(self.context);
        out.put_u32(self.timeout_ms);
        let call = if self.is_call { IS_CALL } else { 0 };
        let numbered = if self.first.is_some() { IS_NUMBERED } else { 0 };
        let client_deadline = if self.client_ms.is_some() { HAS_CLIENT_DEADLINE } else { 0 };
        let ordered = if self.is_ordered { IS_ORDERED } else { 0 };
        out.extend([
            u8::from(self.has_scripts),
            u8::from(self.follows_gap),
            call | numbered | client_deadline | ordered,
        ]);
        if let Some(first) = self.first {
            out.extend(first.key());
        }
        if let Some(ms) = self.client_ms {
            out.put_u32(ms);
        }
        match identity {
            ClientIdentity::Anonymous => out.push(0),
            ClientIdentity::Certified(name) => {
                out.push(1);
                out.put_blob(name.as_bytes());
            }
            ClientIdentity::LoggedIn { name, hash, .. } => {
                out.push(2);
                out.put_blob(name.as_bytes());
                out.extend_from_slice(&hash.to_bytes());
            }
        }
    }

    /// Parses the header and the client's identity. The leader derives the permissions from it.
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<(BatchHeader, ClientIdentity), Malformed> {
        let mut header = BatchHeader {
            client: fields.u64()?,
            term: fields.u64()?,
            context: fields.u64()?,
            timeout_ms: fields.u32()?,
            has_scripts: fields.flag()?,
            follows_gap: fields.flag()?,
            ..BatchHeader::default()
        };
        let bits = fields.u8()?;
        if bits & !(IS_CALL | IS_NUMBERED | HAS_CLIENT_DEADLINE | IS_ORDERED) != 0 {
            return Err(Malformed(format!("a batch with the flags {bits:#04x}")));
        }
        header.is_ordered = bits & IS_ORDERED != 0;
        header.is_call = bits & IS_CALL != 0;
        if bits & IS_NUMBERED != 0 {
            header.first = Some(read_request_id(fields)?);
        }
        if bits & HAS_CLIENT_DEADLINE != 0 {
            header.client_ms = Some(fields.u32()?);
        }
        let identity = match fields.u8()? {
            0 => ClientIdentity::Anonymous,
            1 => {
                let name = fields.text(CHUNK_BYTES)?;
                if is_certifiable(&name) { ClientIdentity::Certified(name) } else { ClientIdentity::Anonymous }
            }
            2 => {
                let name = fields.text(CHUNK_BYTES)?;
                let hash = fields.bytes(32)?.try_into().expect("32 bytes");
                ClientIdentity::LoggedIn { name, secret: Vec::new(), hash: Hash::from_bytes(hash) }
            }
            kind => return Err(Malformed(format!("an identity of kind {kind}"))),
        };
        Ok((header, identity))
    }
}

#[cfg(test)]
mod tests;
