//! The client's side of the Redis protocol, RESP2. Memory grows with the bytes that arrive, never with an announced
//! length.

use super::record::Bytes;
use super::socket::{self, Socket, invalid};
use std::io::{self, BufRead, ErrorKind, Read};

const LINE_BYTES_MAX: u64 = 64 << 10;
/// No reply that an import asks for is nested deeper.
const DEPTH_MAX: usize = 8;

#[derive(Debug, PartialEq)]
pub(crate) enum Reply {
    /// Also the status `OK` and `QUEUED`, which thereby need no allocation.
    Nil,
    Int(i64),
    Bytes(Bytes),
    Error(String),
    Array(Vec<Reply>),
}

impl Reply {
    pub(crate) fn int(&self) -> Option<i64> {
        if let Reply::Int(number) = self { Some(*number) } else { None }
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let Reply::Bytes(bytes) = self { std::str::from_utf8(bytes).ok() } else { None }
    }

    pub(super) fn error(&self) -> Option<&str> {
        if let Reply::Error(error) = self { Some(error) } else { None }
    }

    pub(crate) fn bytes(self) -> Option<Bytes> {
        if let Reply::Bytes(bytes) = self { Some(bytes) } else { None }
    }

    pub(crate) fn array(self) -> Option<Vec<Reply>> {
        if let Reply::Array(items) = self { Some(items) } else { None }
    }

    /// Converts an array of strings.
    pub(crate) fn strings(self) -> Option<Vec<Bytes>> {
        self.array()?.into_iter().map(Reply::bytes).collect()
    }

    /// Takes a value out of an array of names and values; `Nil` if there is none.
    pub(crate) fn take(&mut self, name: &str) -> Reply {
        let Reply::Array(items) = self else { return Reply::Nil };
        let pair = items.as_chunks_mut::<2>().0.iter_mut().find(|[key, _]| key.text() == Some(name));
        pair.map_or(Reply::Nil, |[_, value]| std::mem::replace(value, Reply::Nil))
    }
}

fn put_length(out: &mut Vec<u8>, tag: u8, mut length: usize) {
    out.push(tag);
    let start = out.len();
    while length > 0 || out.len() == start {
        out.push(b'0' + (length % 10) as u8);
        length /= 10;
    }
    out[start..].reverse();
    out.extend_from_slice(b"\r\n");
}

/// Appends a command.
pub(super) fn encode(out: &mut Vec<u8>, args: &[&[u8]]) {
    put_length(out, b'*', args.len());
    for arg in args {
        put_length(out, b'$', arg.len());
        out.extend_from_slice(arg);
        out.extend_from_slice(b"\r\n");
    }
}

pub(super) struct RespConnection {
    socket: Socket,
    line: Vec<u8>,
}

impl RespConnection {
    pub(super) fn new(socket: Socket) -> RespConnection {
        RespConnection { socket, line: Vec::new() }
    }

    pub(super) fn send(&mut self, commands: &[u8]) -> io::Result<()> {
        socket::send(&mut self.socket, commands)
    }

    pub(super) fn call(&mut self, args: &[&[u8]]) -> io::Result<Reply> {
        let mut command = Vec::new();
        encode(&mut command, args);
        self.send(&command)?;
        self.receive()
    }

    pub(super) fn receive(&mut self) -> io::Result<Reply> {
        self.receive_at(0)
    }

    fn receive_at(&mut self, depth: usize) -> io::Result<Reply> {
        self.line.clear();
        let count = self.socket.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line)?;
        if count == 0 {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let foreign = || invalid("the response is not in the Redis protocol");
        let (tag, text) = self.line.strip_suffix(b"\r\n").and_then(<[u8]>::split_first).ok_or_else(foreign)?;
        let number = || std::str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok()).ok_or_else(foreign);
        Ok(match tag {
            b'+' if matches!(text, b"OK" | b"QUEUED") => Reply::Nil,
            b'+' => Reply::Bytes(text.to_vec()),
            b'-' => Reply::Error(String::from_utf8_lossy(text).into_owned()),
            b':' => Reply::Int(number()?),
            b'$' | b'*' if text == b"-1" => Reply::Nil,
            b'$' => {
                let length = u64::try_from(number()?).map_err(|_| foreign())?;
                let mut bytes = Vec::with_capacity(length.min(LINE_BYTES_MAX) as usize);
                self.socket.by_ref().take(length).read_to_end(&mut bytes)?;
                self.socket.read_exact(&mut [0; 2])?;
                Reply::Bytes(bytes)
            }
            b'*' if depth < DEPTH_MAX => {
                let mut items = Vec::new();
                for _ in 0..number()? {
                    items.push(self.receive_at(depth + 1)?);
                }
                Reply::Array(items)
            }
            _ => return Err(foreign()),
        })
    }
}
