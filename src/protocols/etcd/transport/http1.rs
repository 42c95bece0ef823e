//! HTTP/1.1 and 1.0: one exchange after another. Requests and responses may be chunked, and both may be under way at
//! the same time.

use super::calls::Calls;
use super::carrier::{Carrier, Turn, output_bytes};
use super::exchange::{Exchange, ExchangeStep, TOO_SLOW};
use super::head::{RequestHead, decimal, head_too_large};
use super::response::{Body, ResponseHead, http_status, reason};
use super::wakeups::ExchangeId;
use crate::protocols::etcd::status::{Code, Status};
use crate::runtime::memory::allowance;
use crate::service::limits::HTTP_HEAD_BYTES_MAX;
use std::io::Write;
use std::time::{Instant, SystemTime};

const HEADERS_MAX: usize = 100;
const BAD_LENGTH: Status = Status::constant(
    Code::InvalidArgument,
    "invalid HTTP request: it needs one Content-Length, or Transfer-Encoding: chunked",
);
const BAD_CHUNK: Status = Status::constant(Code::InvalidArgument, "invalid HTTP request: malformed chunk");

#[derive(Default)]
pub(super) struct Http1 {
    /// Bytes that no exchange has taken yet.
    input: Vec<u8>,
    /// When the incomplete head was first seen.
    head_began: Option<Instant>,
    current: Option<Current>,
    is_closed: bool,
}

/// The exchange in progress.
struct Current {
    exchange: Exchange,
    incoming: Incoming,
    /// Whether the client speaks 1.1, and not 1.0.
    knows_chunks: bool,
    keeps_alive: bool,
    /// The client sends its body only after `100 Continue`.
    awaits_continue: bool,
    is_chunked: bool,
    /// What follows the part of the body that is being sent.
    suffix: &'static [u8],
    /// When the response was complete.
    answered: Option<Instant>,
}

/// What comes next in the request's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Incoming {
    /// The remaining bytes of a body with a length.
    Rest(usize),
    ChunkSize,
    Chunk(usize),
    ChunkEnd,
    Trailers,
    Nothing,
}

impl Carrier for Http1 {
    fn wants_input(&self) -> bool {
        // No share is charged for this input, so a crowd reads little ahead of a request in progress.
        let is_in_line = |current: &Current| matches!(current.incoming, Incoming::ChunkSize | Incoming::Trailers);
        let awaits_line = self.current.as_ref().is_none_or(is_in_line);
        let bytes_max = if awaits_line { HTTP_HEAD_BYTES_MAX } else { allowance::buffer(HTTP_HEAD_BYTES_MAX) };
        self.input.len() < bytes_max
    }

    fn has_flow_control(&self) -> bool {
        false
    }

    fn receive(&mut self, bytes: &[u8], _: &mut Calls, _: &mut Vec<u8>) {
        self.input.extend_from_slice(bytes);
    }

    fn advance(&mut self, calls: &mut Calls, _woken: &[ExchangeId], now: Instant, out: &mut Vec<u8>) -> Turn {
        while !self.is_closed {
            if let Some(current) = &mut self.current {
                match current.advance(&mut self.input, calls, now, out) {
                    Some(turn) => return turn,
                    None => self.is_closed = !current.keeps_alive,
                }
                self.current = None;
                continue;
            }
            if out.len() >= output_bytes() {
                return Turn::Full(None);
            }
            let refused = match parse_head(&self.input) {
                Ok(Some((current, length))) => {
                    self.input.drain(..length);
                    self.current = Some(current);
                    self.head_began = None;
                    continue;
                }
                Ok(None) if calls.is_stopping => break,
                Ok(None) if self.input.is_empty() => return Turn::Wait(None),
                Ok(None) => {
                    let limit = *self.head_began.get_or_insert(now) + calls.limits.frame_time;
                    if limit > now {
                        return Turn::Wait(Some(limit));
                    }
                    TOO_SLOW
                }
                Err(status) => status,
            };
            out.extend(refusal(&refused));
            break;
        }
        self.is_closed = true;
        Turn::Close
    }

    fn is_idle(&self) -> bool {
        self.current.is_none()
    }

    fn shrink(&mut self) {
        self.input.shrink_to_fit();
    }
}

/// Returns the exchange and the length of its head, or `None` if more bytes are needed.
fn parse_head(bytes: &[u8]) -> Result<Option<(Current, usize)>, Status> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut request = httparse::Request::new(&mut headers);
    let length = match request.parse(bytes) {
        Ok(httparse::Status::Complete(length)) => length,
        Ok(httparse::Status::Partial) if bytes.len() < HTTP_HEAD_BYTES_MAX => return Ok(None),
        Ok(httparse::Status::Partial) => return Err(head_too_large()),
        Err(error) => return Err(Status::new(Code::InvalidArgument, format!("invalid HTTP request: {error}"))),
    };
    let knows_chunks = request.version == Some(1);
    let mut keeps_alive = knows_chunks;
    let mut awaits_continue = false;
    let mut incoming = None;
    let mut name = Vec::new();
    let mut head = RequestHead::default();
    head.add(b":method", request.method.unwrap_or_default().as_bytes());
    head.add(b":path", request.path.unwrap_or_default().as_bytes());
    for header in &*request.headers {
        name.clear();
        name.extend(header.name.bytes().map(|byte| byte.to_ascii_lowercase()));
        let value = header.value.trim_ascii();
        let has =
            |word: &[u8]| value.split(|byte| *byte == b',').any(|item| item.trim_ascii().eq_ignore_ascii_case(word));
        match name.as_slice() {
            // A proxy might read two lengths differently, and take a part of the body for another request.
            b"content-length" | b"transfer-encoding" if incoming.is_some() => return Err(BAD_LENGTH),
            b"content-length" => incoming = Some(Incoming::Rest(decimal(value).ok_or(BAD_LENGTH)?)),
            b"transfer-encoding" if knows_chunks && value.eq_ignore_ascii_case(b"chunked") => {
                incoming = Some(Incoming::ChunkSize)
            }
            b"transfer-encoding" => return Err(BAD_LENGTH),
            b"connection" => keeps_alive &= !has(b"close"),
            b"expect" => awaits_continue = knows_chunks && has(b"100-continue"),
            _ => {}
        }
        head.add(&name, value);
    }
    head.is_grpc = false;
    let current = Current {
        exchange: Exchange::new(0, head),
        incoming: incoming.unwrap_or(Incoming::Rest(0)),
        knows_chunks,
        keeps_alive,
        awaits_continue,
        is_chunked: false,
        suffix: b"",
        answered: None,
    };
    Ok(Some((current, length)))
}

impl Current {
    /// Returns `None` when the exchange is over.
    fn advance(&mut self, input: &mut Vec<u8>, calls: &mut Calls, now: Instant, out: &mut Vec<u8>) -> Option<Turn> {
        self.keeps_alive &= !calls.is_draining;
        loop {
            let was_held = self.exchange.is_held();
            if !was_held {
                self.feed(input);
            }
            let is_full = self.write_body(out);
            match self.exchange.advance(calls, now) {
                ExchangeStep::Wait(_) if was_held && !self.exchange.is_held() => {}
                ExchangeStep::Wait(due) => {
                    self.ask_for_body(out);
                    return Some(if is_full { Turn::Full(due) } else { Turn::Wait(due) });
                }
                ExchangeStep::Body { head, bytes, is_last } => self.begin_body(head, bytes, is_last, out),
                ExchangeStep::Done if self.incoming == Incoming::Nothing => return None,
                ExchangeStep::Done if was_held => {}
                // Most clients read the response only after they have sent the whole request, so its rest is discarded
                // for a while.
                ExchangeStep::Done => {
                    let limit = *self.answered.get_or_insert(now) + calls.limits.frame_time;
                    if limit > now && !calls.is_stopping {
                        return Some(Turn::Wait(Some(limit)));
                    }
                    break;
                }
                ExchangeStep::Trailers { .. } | ExchangeStep::Refuse | ExchangeStep::Abort => break,
            }
        }
        self.keeps_alive = false;
        None
    }

    /// Moves the request's body from `input` to the exchange.
    fn feed(&mut self, input: &mut Vec<u8>) {
        let mut used = 0;
        while self.incoming != Incoming::Nothing {
            match self.read(&input[used..]) {
                Ok(Some((next, bytes))) => {
                    self.incoming = next;
                    used += bytes;
                }
                Ok(None) if input.len() - used < HTTP_HEAD_BYTES_MAX => break,
                Ok(None) | Err(httparse::InvalidChunkSize) => {
                    self.exchange.end_input(Err(BAD_CHUNK));
                    self.incoming = Incoming::Nothing;
                    self.keeps_alive = false;
                }
            }
        }
        if self.incoming == Incoming::Nothing {
            self.exchange.end_input(Ok(()));
        }
        input.drain(..used);
        input.shrink_to(allowance::buffer(usize::MAX));
    }

    /// Reads one element of the body. Returns what follows it and its length, or `None` if more bytes are needed.
    fn read(&mut self, bytes: &[u8]) -> Result<Option<(Incoming, usize)>, httparse::InvalidChunkSize> {
        Ok(match self.incoming {
            Incoming::Rest(0) | Incoming::Nothing => Some((Incoming::Nothing, 0)),
            Incoming::Chunk(0) => Some((Incoming::ChunkEnd, 0)),
            _ if bytes.is_empty() => None,
            Incoming::Rest(left) | Incoming::Chunk(left) => {
                let count = left.min(bytes.len());
                self.exchange.receive(&bytes[..count]);
                let is_chunk = matches!(self.incoming, Incoming::Chunk(_));
                Some((if is_chunk { Incoming::Chunk(left - count) } else { Incoming::Rest(left - count) }, count))
            }
            Incoming::ChunkSize if !bytes[0].is_ascii_hexdigit() => return Err(httparse::InvalidChunkSize),
            Incoming::ChunkSize => match httparse::parse_chunk_size(bytes)? {
                httparse::Status::Complete((length, 0)) => Some((Incoming::Trailers, length)),
                httparse::Status::Complete((length, size)) => {
                    Some((Incoming::Chunk(usize::try_from(size).unwrap_or(usize::MAX)), length))
                }
                httparse::Status::Partial => None,
            },
            Incoming::ChunkEnd => match bytes {
                [b'\r', b'\n', ..] => Some((Incoming::ChunkSize, 2)),
                [b'\r'] => None,
                _ => return Err(httparse::InvalidChunkSize),
            },
            Incoming::Trailers => match memchr::memmem::find(bytes, b"\r\n") {
                Some(0) => Some((Incoming::Nothing, 2)),
                Some(line) => Some((Incoming::Trailers, line + 2)),
                None => None,
            },
        })
    }

    fn ask_for_body(&mut self, out: &mut Vec<u8>) {
        if self.awaits_continue && self.incoming != Incoming::Nothing {
            out.extend_from_slice(b"HTTP/1.1 100 Continue\r\n\r\n");
        }
        self.awaits_continue = false;
    }

    fn begin_body(&mut self, head: Option<ResponseHead>, bytes: usize, is_last: bool, out: &mut Vec<u8>) {
        if let Some(head) = head {
            if is_last && self.awaits_continue && self.incoming != Incoming::Nothing {
                // Without `100 Continue`, nobody knows whether the next bytes are the body or another request.
                self.incoming = Incoming::Nothing;
                self.keeps_alive = false;
            }
            self.ask_for_body(out);
            self.is_chunked = !is_last && self.knows_chunks;
            write_head(head, is_last.then_some(bytes), self.is_chunked, self.keeps_alive, out);
        }
        if self.is_chunked {
            // Writing to a vector cannot fail. An empty chunk is the last one.
            let _ = write!(out, "{bytes:x}\r\n");
            self.suffix = if is_last && bytes > 0 { b"\r\n0\r\n\r\n" } else { b"\r\n" };
        }
    }

    /// Moves the response's body to `out`. Returns whether some of it did not fit.
    fn write_body(&mut self, out: &mut Vec<u8>) -> bool {
        let output_bytes = output_bytes();
        while out.len() < output_bytes {
            let Some((bytes, is_last)) = self.exchange.take_body(output_bytes - out.len()) else { return false };
            out.extend_from_slice(bytes);
            if is_last {
                out.extend_from_slice(self.suffix);
            }
        }
        true
    }
}

fn write_head(head: ResponseHead, length: Option<usize>, is_chunked: bool, keeps_alive: bool, out: &mut Vec<u8>) {
    let ResponseHead { status, content_type, allow } = head;
    let date = httpdate::HttpDate::from(SystemTime::now());
    // Writing to a vector cannot fail.
    let _ = write!(out, "HTTP/1.1 {status} {}\r\nContent-Type: {content_type}\r\nDate: {date}\r\n", reason(status));
    if let Some(verbs) = allow {
        let _ = write!(out, "Allow: {verbs}\r\n");
    }
    if let Some(length) = length {
        let _ = write!(out, "Content-Length: {length}\r\n");
    }
    if is_chunked {
        out.extend_from_slice(b"Transfer-Encoding: chunked\r\n");
    }
    if !keeps_alive {
        out.extend_from_slice(b"Connection: close\r\n");
    }
    out.extend_from_slice(b"\r\n");
}

/// Returns the last response of a connection.
pub(super) fn refusal(status: &Status) -> Vec<u8> {
    let mut body = Body::json_error(status);
    let mut out = Vec::new();
    write_head(ResponseHead::json(http_status(status.code)), Some(body.len()), false, false, &mut out);
    out.extend_from_slice(body.take(usize::MAX).0);
    out
}
