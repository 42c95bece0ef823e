//! Unary gRPC calls on one HTTP/2 connection, one at a time. etcd's JSON gateway would be simpler, but it is off in
//! many installations, and refuses the usual client certificates once logins are enabled.

use crate::cli::transfer::socket::{self, Socket, invalid};
use httlib_hpack::{Decoder, Encoder};
use std::io::{self, Read};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// The default maximum length of a frame, and the largest window.
const FRAME_BYTES: usize = 16 << 10;
const WINDOW_MAX: u32 = (1 << 31) - 1;
const INITIAL_WINDOW: u32 = 65_535;
const HEADER_BYTES_MAX: usize = 64 << 10;
/// A gRPC message begins with a flag for compression, and its length.
const MESSAGE_PREFIX: usize = 5;

// The types of frames, their flags, and a setting.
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

    /// Makes a call, whose reply may have `bytes_max`. A request holds two keys at most, so it fits the server's
    /// window.
    pub(in crate::cli::transfer) fn call(
        &mut self,
        path: &str,
        token: Option<&str>,
        request: &[u8],
        bytes_max: usize,
    ) -> Result<Vec<u8>, CallError> {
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
        let message = [&[0][..], &encode_u32(request.len() as u32), request].concat();
        for (number, part) in message.chunks(FRAME_BYTES).enumerate() {
            let is_last = (number + 1) * FRAME_BYTES >= message.len();
            self.queue(DATA, if is_last { END_STREAM } else { 0 }, stream, part);
        }
        self.flush()?;
        self.receive(stream, bytes_max)
    }

    fn receive(&mut self, stream: u32, bytes_max: usize) -> Result<Vec<u8>, CallError> {
        let foreign = || CallError::Io(invalid("the response is not gRPC"));
        let mut message = Vec::new();
        // The part of a header block that has arrived, and the fields of all complete blocks.
        let mut block = Vec::new();
        let mut headers = Vec::new();
        let mut received = 0;
        let mut has_ended = false;
        while !has_ended || !block.is_empty() {
            let mut head = [0; 9];
            self.socket.read_exact(&mut head)?;
            let length = decode_number(&head[..3]) as usize;
            let kind = head[3];
            let flags = head[4];
            let is_ours = decode_number(&head[5..]) == stream;
            if length > FRAME_BYTES || block.len() > HEADER_BYTES_MAX || headers.len() > HEADER_BYTES_MAX {
                return Err(foreign());
            }
            let mut payload = vec![0; length];
            self.socket.read_exact(&mut payload)?;
            let mut content = &payload[..];
            if matches!(kind, DATA | HEADERS) {
                has_ended |= is_ours && flags & END_STREAM != 0;
                if flags & PADDED != 0 {
                    let padding = content.split_off_first().ok_or_else(foreign)?;
                    let content_bytes = content.len().checked_sub(usize::from(*padding)).ok_or_else(foreign)?;
                    content = &content[..content_bytes];
                }
            }
            match kind {
                DATA if is_ours => {
                    received += length as u32;
                    message.extend_from_slice(content);
                    let announced = message.get(1..MESSAGE_PREFIX).map_or(0, decode_number);
                    if announced as usize > bytes_max || received as usize > 2 * bytes_max {
                        return Err(CallError::TooLarge);
                    }
                }
                HEADERS | CONTINUATION => {
                    let priority_bytes = if kind == HEADERS && flags & PRIORITY != 0 { 5 } else { 0 };
                    block.extend_from_slice(content.get(priority_bytes..).ok_or_else(foreign)?);
                    if flags & END_HEADERS != 0 {
                        check_fields(&block).ok_or_else(foreign)?;
                        self.decoder.decode(&mut block, &mut headers).map_err(|_| foreign())?;
                    }
                }
                SETTINGS | PING if flags & ACK == 0 => {
                    self.queue(kind, ACK, 0, if kind == PING { content } else { &[] });
                    self.flush()?;
                }
                RST_STREAM if is_ours => return Err(invalid("the server has reset the call").into()),
                GOAWAY => return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into()),
                _ => {}
            }
        }
        if received > 0 {
            self.queue(WINDOW_UPDATE, 0, 0, &encode_u32(received));
        }
        let header = |name: &str| {
            headers.iter().find(|field| field.0 == name.as_bytes()).map(|field| String::from_utf8_lossy(&field.1))
        };
        match header("grpc-status").and_then(|code| code.parse().ok()).ok_or_else(foreign)? {
            0 if message.len() >= MESSAGE_PREFIX && message[0] == 0 => Ok(message.split_off(MESSAGE_PREFIX)),
            0 => Err(foreign()),
            code => Err(CallError::Status(code, header("grpc-message").unwrap_or_default().into_owned())),
        }
    }
}
