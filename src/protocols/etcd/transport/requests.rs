//! Splits the body of an HTTP request into messages. In gRPC each has a prefix with its length; in the gateway they are
//! JSON objects, one after another. The buffer grows only as bytes arrive.

use super::routes::Encoding;
use crate::protocols::etcd::call::Method;
use crate::protocols::etcd::messages::{items_max, request_from_json_within};
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::grants::step;
use crate::service::limits::Limits;

/// A gRPC message begins with a flag for compression, and its length in four bytes.
pub(super) const PREFIX_BYTES: usize = 5;

const COMPRESSED: Status =
    Status::constant(Code::Unimplemented, "compressed messages are not supported: switch compression off");
const TRUNCATED: Status = Status::constant(Code::Internal, "the request ends in the middle of a message");

/// Whether the current step may decode a message of `length` bytes, and copy it for the leader. Never waits, because
/// the thread has other calls.
pub(super) fn cover_decoding(length: usize, encoding: Encoding, method: Method, limits: &Limits) -> bool {
    /// An item of a list takes two bytes of a message, and this much memory.
    const ITEM_BYTES: usize = 384;
    /// A shorter message is never held up: it may renew a lease.
    const UNGRANTED_BYTES_MAX: usize = 512;
    if length <= UNGRANTED_BYTES_MAX {
        return true;
    }
    let items = if method == Method::Txn { items_max(method, limits).min(length / 2) } else { 0 };
    // A transaction copies its keys once more, to compare them.
    let copies = 2 + usize::from(encoding == Encoding::Json) + usize::from(method == Method::Txn);
    step::poll_cover(copies * length + method.recipe_bytes(length) + items * ITEM_BYTES)
}

/// What the unread part of the body begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// A message of this many bytes.
    Complete(usize),
    /// The start of a message, and its length if that is known.
    Partial(Option<usize>),
    Nothing,
    End,
}

#[derive(Default)]
pub(super) struct Requests {
    bytes: Vec<u8>,
    /// The bytes before this offset are read.
    start: usize,
    scanner: ObjectScanner,
    /// Set once no more bytes will arrive, with an error if the body is malformed.
    end: Option<Result<(), Status>>,
    is_discarded: bool,
}

impl Requests {
    pub(super) fn push(&mut self, bytes: &[u8]) {
        if !self.is_discarded {
            self.bytes.extend_from_slice(bytes);
        }
    }

    pub(super) fn end(&mut self, outcome: Result<(), Status>) {
        self.end.get_or_insert(outcome);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.end.is_some()
    }

    /// Drops what has arrived, and what will.
    pub(super) fn discard(&mut self) {
        self.bytes = Vec::new();
        self.start = 0;
        self.is_discarded = true;
    }

    /// Returns the number of unread bytes.
    pub(super) fn len(&self) -> usize {
        self.bytes.len() - self.start
    }

    /// Makes space for a message whose memory is reserved, so that doubling does not exceed the reservation.
    pub(super) fn reserve(&mut self, length: usize) {
        self.bytes.reserve_exact(length.saturating_sub(self.len()));
    }

    #[expect(clippy::big_endian_bytes, reason = "gRPC's prefix")]
    pub(super) fn peek(&mut self, encoding: Encoding) -> Result<Next, Status> {
        if encoding == Encoding::Json && self.scanner.scanned == 0 {
            self.skip(self.len() - self.bytes[self.start..].trim_ascii_start().len());
        }
        let unread = &self.bytes[self.start..];
        let length = match (encoding, unread.first_chunk::<PREFIX_BYTES>()) {
            (Encoding::Json, _) => self.scanner.find_end(unread),
            (Encoding::Grpc, Some([0, length @ ..])) => Some(PREFIX_BYTES + u32::from_be_bytes(*length) as usize),
            (Encoding::Grpc, Some(_)) => return Err(COMPRESSED),
            (Encoding::Grpc, None) => None,
        };
        if let Some(length) = length
            && length <= unread.len()
        {
            return Ok(Next::Complete(length));
        }
        match &self.end {
            None if unread.is_empty() => Ok(Next::Nothing),
            None => Ok(Next::Partial(length)),
            Some(Err(status)) => Err(status.clone()),
            Some(Ok(())) if unread.is_empty() => Ok(Next::End),
            // The parser says what is wrong with it.
            Some(Ok(())) if encoding == Encoding::Json => Ok(Next::Complete(unread.len())),
            Some(Ok(())) => Err(TRUNCATED),
        }
    }

    /// Removes the message of `length` bytes that [`Requests::peek`] has found, and returns it as protobuf.
    pub(super) fn take(
        &mut self,
        length: usize,
        encoding: Encoding,
        method: Method,
        limits: &Limits,
    ) -> Result<Vec<u8>, Status> {
        let message = match encoding {
            Encoding::Json => {
                request_from_json_within(method, &self.bytes[self.start..][..length], items_max(method, limits))
            }
            Encoding::Grpc if length == self.bytes.len() => {
                self.bytes.drain(..PREFIX_BYTES);
                return Ok(std::mem::take(&mut self.bytes));
            }
            Encoding::Grpc => Ok(self.bytes[self.start..][PREFIX_BYTES..length].to_vec()),
        };
        self.scanner = ObjectScanner::default();
        self.skip(length);
        message
    }

    /// Frees the buffer once most of it is read, because only unread bytes are charged.
    fn skip(&mut self, bytes: usize) {
        self.start += bytes;
        if self.start > self.len() {
            self.bytes = self.bytes[self.start..].to_vec();
            self.start = 0;
        }
    }
}

/// Finds the end of a JSON object. It looks at each byte once, however the bytes arrive, and leaves all checks to the
/// parser.
#[derive(Default)]
struct ObjectScanner {
    scanned: usize,
    depth: usize,
    is_in_string: bool,
    is_complete: bool,
}

impl ObjectScanner {
    /// `text` must begin with the text of the previous call.
    fn find_end(&mut self, text: &[u8]) -> Option<usize> {
        while !self.is_complete {
            let rest = text.get(self.scanned..)?;
            let found = if self.is_in_string {
                memchr::memchr2(b'"', b'\\', rest)
            } else {
                memchr::memchr3(b'"', b'{', b'}', rest)
            };
            self.scanned += found.map_or(rest.len(), |offset| offset + 1);
            match rest[found?] {
                b'"' => self.is_in_string = !self.is_in_string,
                b'\\' => self.scanned += 1,
                b'{' => self.depth += 1,
                _ => {
                    self.depth = self.depth.saturating_sub(1);
                    self.is_complete = self.depth == 0;
                }
            }
        }
        Some(self.scanned)
    }
}
