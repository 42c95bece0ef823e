//! gRPC calls and streams on one HTTP/2 connection. etcd's JSON gateway would be simpler, but it is off in many
//! installations, and refuses the usual client certificates once logins are enabled.

use crate::cli::transfer::socket::{self, Socket, invalid};
use httlib_hpack::{Decoder, Encoder};
use std::collections::BTreeMap;
use std::io::{self, Read};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The default maximum length of a frame, and the largest window.
const FRAME_BYTES: usize = 16 << 10;
const WINDOW_MAX: u32 = (1 << 31) - 1;
const INITIAL_WINDOW: u32 = 65_535;
const HEADER_BYTES_MAX: usize = 64 << 10;
/// A gRPC message begins with a flag for compression, and its length.
const MESSAGE_PREFIX: usize = 5;
/// So many calls are open at a time, unless the server allows fewer.
const OPEN_CALLS_MAX: usize = 256;

// The types of frames, their flags, and two settings.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;
const MAX_CONCURRENT_STREAMS: u8 = 3;
const INITIAL_WINDOW_SIZE: u8 = 4;

#[derive(Debug)]
pub(in crate::cli::transfer) enum CallError {
    /// The connection cannot be used any more.
    Io(io::Error),
    /// The reply is longer than the caller accepts. The connection cannot be used any more.
    TooLarge,
    /// The server's code and message.
    Status(u32, String),
}

impl From<io::Error> for CallError {
    fn from(error: io::Error) -> CallError {
        CallError::Io(error)
    }
}

pub(in crate::cli::transfer) struct Channel {
    socket: Socket,
    scheme: &'static str,
    authority: String,
    decoder: Decoder<'static>,
    next_stream: u32,
    /// Frames that go out with the next request.
    unsent: Vec<u8>,
    /// By the id of the stream.
    calls: BTreeMap<u32, OpenCall>,
    calls_max: usize,
    /// The part of a header block that has arrived.
    block: Vec<u8>,
    /// The bytes that the server still takes on the connection, and those that it takes at the start of each call.
    window: i64,
    call_window: i64,
}

#[derive(Default)]
struct OpenCall {
    /// What has arrived of its messages, each of which may have `bytes_max`.
    data: Vec<u8>,
    bytes_max: usize,
    /// The received bytes that no WINDOW_UPDATE has acknowledged.
    received: u32,
    /// The sent bytes that no WINDOW_UPDATE has acknowledged.
    sent: i64,
    status: Option<u32>,
    status_text: String,
    has_ended: bool,
}

impl OpenCall {
    fn announced_bytes(&self) -> usize {
        self.data.get(1..MESSAGE_PREFIX).map_or(0, decode_number) as usize
    }

    fn take_message(&mut self) -> Option<Vec<u8>> {
        let end = MESSAGE_PREFIX + self.announced_bytes();
        if self.data.len() < end || self.data[0] != 0 {
            return None;
        }
        let rest = self.data.split_off(end);
        Some(std::mem::replace(&mut self.data, rest).split_off(MESSAGE_PREFIX))
    }
}

fn foreign() -> CallError {
    CallError::Io(invalid("the response is not gRPC"))
}

#[expect(clippy::big_endian_bytes, reason = "HTTP/2 and gRPC are big-endian")]
fn encode_u32(number: u32) -> [u8; 4] {
    number.to_be_bytes()
}

fn decode_number(bytes: &[u8]) -> u32 {
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}

/// Takes an integer of HPACK (RFC 7541, 5.1) that starts in the low `bits` of the first byte.
fn take_integer(block: &mut &[u8], bits: u32) -> Option<usize> {
    let mask = (1_usize << bits) - 1;
    let mut number = usize::from(*block.split_off_first()?) & mask;
    if number < mask {
        return Some(number);
    }
    for shift in [0, 7, 14, 21] {
        let byte = *block.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

/// Returns `None` if a header block ends within a field. The decoder would panic on such a block.
fn check_fields(mut block: &[u8]) -> Option<()> {
    while let Some(&first) = block.first() {
        // An indexed field, a literal that enters the table, a new size of the table, or another literal.
        let (bits, is_literal) = match first {
            0x80.. => (7, false),
            0x40..0x80 => (6, true),
            0x20..0x40 => (5, false),
            _ => (4, true),
        };
        let index = take_integer(&mut block, bits)?;
        if is_literal {
            // A literal has a value, and before that a name unless the index gives one.
            if index == 0 {
                skip_string(&mut block)?;
            }
            skip_string(&mut block)?;
        }
    }
    Some(())
}

fn skip_string(block: &mut &[u8]) -> Option<()> {
    let length = take_integer(block, 7)?;
    *block = block.get(length..)?;
    Some(())
}

impl Channel {
    pub(in crate::cli::transfer) fn new(socket: Socket, authority: &str, has_tls: bool) -> Channel {
        let mut channel = Channel {
            socket,
            scheme: if has_tls { "https" } else { "http" },
            authority: authority.to_owned(),
            decoder: Decoder::default(),
            next_stream: 1,
            unsent: PREFACE.to_vec(),
            calls: BTreeMap::new(),
            calls_max: OPEN_CALLS_MAX,
            block: Vec::new(),
            window: INITIAL_WINDOW.into(),
            call_window: INITIAL_WINDOW.into(),
        };
        // The caller limits the size of a reply, so flow control has nothing to do.
        channel.queue(SETTINGS, 0, 0, &[&[0, INITIAL_WINDOW_SIZE][..], &encode_u32(WINDOW_MAX)].concat());
        channel.queue(WINDOW_UPDATE, 0, 0, &encode_u32(WINDOW_MAX - INITIAL_WINDOW));
        channel
    }

    fn queue(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        self.unsent
            .extend([&encode_u32(payload.len() as u32)[1..], &[kind, flags], &encode_u32(stream), payload].concat());
    }

    fn flush(&mut self) -> io::Result<()> {
        let frames = std::mem::take(&mut self.unsent);
        socket::send(&mut self.socket, &frames)
    }

    /// Makes a call, whose reply may have `bytes_max`.
    pub(in crate::cli::transfer) fn call(
        &mut self,
        path: &str,
        token: Option<&str>,
        request: &[u8],
        bytes_max: usize,
    ) -> Result<Vec<u8>, CallError> {
        let stream = self.open(path, token, bytes_max)?;
        self.send(stream, request, true)?;
        self.finish(stream)
    }

    /// How many calls may be open at a time.
    pub(super) fn calls_max(&self) -> usize {
        self.calls_max
    }

    /// Begins a call, and returns the id of its stream. Each reply may have `bytes_max`.
    pub(super) fn open(&mut self, path: &str, token: Option<&str>, bytes_max: usize) -> Result<u32, CallError> {
        let stream = self.next_stream;
        self.next_stream += 2;
        let headers = [(":method", "POST"), (":scheme", self.scheme), (":path", path), (":authority", &self.authority)];
        let headers = headers.into_iter().chain([("content-type", "application/grpc"), ("te", "trailers")]);
        let mut block = Vec::new();
        for (name, value) in headers.chain(token.map(|token| ("token", token))) {
            let field = (name.as_bytes().to_vec(), value.as_bytes().to_vec(), 0_u8);
            Encoder::default().encode(field, &mut block).map_err(|error| invalid(error.to_string()))?;
        }
        self.queue(HEADERS, END_HEADERS, stream, &block);
        self.calls.insert(stream, OpenCall { bytes_max, ..OpenCall::default() });
        Ok(stream)
    }

    fn open_call(&mut self, stream: u32) -> &mut OpenCall {
        self.calls.get_mut(&stream).expect("the call is open")
    }

    /// Queues a request, and waits for the server wherever its windows are full.
    pub(in crate::cli::transfer) fn send(
        &mut self,
        stream: u32,
        request: &[u8],
        is_last: bool,
    ) -> Result<(), CallError> {
        let message = [&[0][..], &encode_u32(request.len() as u32), request].concat();
        let mut rest = &message[..];
        while !rest.is_empty() && !self.calls[&stream].has_ended {
            let room = self.window.min(self.call_window - self.calls[&stream].sent);
            if room <= 0 {
                self.read_frame()?;
                continue;
            }
            let (part, later) = rest.split_at(rest.len().min(FRAME_BYTES).min(room as usize));
            self.queue(DATA, if is_last && later.is_empty() { END_STREAM } else { 0 }, stream, part);
            self.window -= part.len() as i64;
            self.open_call(stream).sent += part.len() as i64;
            rest = later;
        }
        Ok(())
    }

    /// Waits for the end of a call, and returns its reply.
    pub(super) fn finish(&mut self, stream: u32) -> Result<Vec<u8>, CallError> {
        while !self.calls[&stream].has_ended || !self.block.is_empty() {
            self.read_frame()?;
        }
        let mut call = self.calls.remove(&stream).expect("the call is open");
        if call.received > 0 {
            self.queue(WINDOW_UPDATE, 0, 0, &encode_u32(call.received));
        }
        match call.status.ok_or_else(foreign)? {
            0 => call.take_message().ok_or_else(foreign),
            code => Err(CallError::Status(code, call.status_text)),
        }
    }

    /// Waits for the next reply of a stream. The end of the stream is an error.
    pub(in crate::cli::transfer) fn next_reply(&mut self, stream: u32) -> Result<Vec<u8>, CallError> {
        loop {
            let call = self.calls.get_mut(&stream).ok_or_else(foreign)?;
            if let Some(message) = call.take_message() {
                if call.received > INITIAL_WINDOW {
                    let received = encode_u32(std::mem::take(&mut call.received));
                    self.queue(WINDOW_UPDATE, 0, 0, &received);
                    self.queue(WINDOW_UPDATE, 0, stream, &received);
                }
                return Ok(message);
            }
            if call.has_ended {
                return self.finish(stream);
            }
            self.read_frame()?;
        }
    }

    /// Sends what is queued, and handles the next frame.
    fn read_frame(&mut self) -> Result<(), CallError> {
        self.flush()?;
        let mut head = [0; 9];
        self.socket.read_exact(&mut head)?;
        let length = decode_number(&head[..3]);
        let kind = head[3];
        let flags = head[4];
        let stream = decode_number(&head[5..]);
        if length as usize > FRAME_BYTES || self.block.len() > HEADER_BYTES_MAX {
            return Err(foreign());
        }
        let mut payload = vec![0; length as usize];
        self.socket.read_exact(&mut payload)?;
        let mut content = &payload[..];
        let mut call = self.calls.get_mut(&stream);
        if matches!(kind, DATA | HEADERS) {
            if let Some(call) = &mut call {
                call.has_ended |= flags & END_STREAM != 0;
            }
            if flags & PADDED != 0 {
                let padding = content.split_off_first().ok_or_else(foreign)?;
                let content_bytes = content.len().checked_sub(usize::from(*padding)).ok_or_else(foreign)?;
                content = &content[..content_bytes];
            }
        }
        match (kind, call) {
            (DATA, Some(call)) => {
                call.received += length;
                call.data.extend_from_slice(content);
                if call.announced_bytes() > call.bytes_max || call.received as usize > 2 * call.bytes_max {
                    return Err(CallError::TooLarge);
                }
            }
            (HEADERS | CONTINUATION, _) => {
                let priority_bytes = if kind == HEADERS && flags & PRIORITY != 0 { 5 } else { 0 };
                self.block.extend_from_slice(content.get(priority_bytes..).ok_or_else(foreign)?);
                if flags & END_HEADERS != 0 {
                    self.read_headers(stream)?;
                }
            }
            (SETTINGS, _) if flags & ACK == 0 => {
                self.read_settings(content);
                self.queue(SETTINGS, ACK, 0, &[]);
            }
            (PING, _) if flags & ACK == 0 => self.queue(PING, ACK, 0, content),
            (WINDOW_UPDATE, Some(call)) => call.sent = call.sent.saturating_sub(decode_number(content).into()),
            (WINDOW_UPDATE, None) if stream == 0 => {
                self.window = self.window.saturating_add(decode_number(content).into())
            }
            (RST_STREAM, Some(call)) if !call.has_ended => return Err(invalid("the server has reset the call").into()),
            (GOAWAY, _) => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
            _ => {}
        }
        Ok(())
    }

    fn read_headers(&mut self, stream: u32) -> Result<(), CallError> {
        let mut headers = Vec::new();
        check_fields(&self.block).ok_or_else(foreign)?;
        self.decoder.decode(&mut self.block, &mut headers).map_err(|_| foreign())?;
        let Some(call) = self.calls.get_mut(&stream) else { return Ok(()) };
        for (name, value, _) in headers {
            let value = String::from_utf8_lossy(&value);
            match &name[..] {
                b"grpc-status" => call.status = value.parse().ok(),
                b"grpc-message" => call.status_text = value.into_owned(),
                _ => {}
            }
        }
        Ok(())
    }

    fn read_settings(&mut self, settings: &[u8]) {
        for setting in settings.as_chunks::<6>().0 {
            let value = decode_number(&setting[2..]);
            match setting[..2] {
                [0, INITIAL_WINDOW_SIZE] => self.call_window = value.into(),
                [0, MAX_CONCURRENT_STREAMS] => self.calls_max = (value as usize).clamp(1, OPEN_CALLS_MAX),
                _ => {}
            }
        }
    }
}
