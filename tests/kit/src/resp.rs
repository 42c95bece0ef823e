//! RESP2 and RESP3, as a client writes and reads them.

use std::fmt;
use std::io::{self, BufRead};

/// The arguments of a command, including its name.
pub type Args = Vec<Vec<u8>>;

/// Encodes an array of bulk strings, which is how a command is sent.
pub fn array(args: &[&[u8]]) -> Vec<u8> {
    encode(args)
}

/// Like [`array()`], for arguments of any type.
pub fn encode(args: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", args.len()).into_bytes();
    for arg in args {
        let arg = arg.as_ref();
        bytes.extend_from_slice(format!("${}\r\n", arg.len()).as_bytes());
        bytes.extend_from_slice(arg);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

/// What follows the first line of a reply.
enum Body {
    None,
    /// So many bytes, and a line break.
    Bytes(usize),
    Replies(usize),
}

impl Body {
    fn after(line: &[u8]) -> Body {
        let Ok(count) = String::from_utf8_lossy(&line[1..]).trim_end().parse() else {
            return Body::None;
        };
        match line[0] {
            b'$' | b'=' => Body::Bytes(count),
            b'*' | b'~' | b'>' => Body::Replies(count),
            b'%' => Body::Replies(2 * count),
            _ => Body::None,
        }
    }
}

fn first_line(bytes: &[u8]) -> Option<&[u8]> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    Some(&bytes[..=end])
}

/// Returns the length of the first reply in `bytes`, if it is complete.
pub fn reply_end(bytes: &[u8]) -> Option<usize> {
    let line = first_line(bytes)?;
    let mut end = line.len();
    match Body::after(line) {
        Body::None => {}
        Body::Bytes(length) => end += length + 2,
        Body::Replies(count) => {
            for _ in 0..count {
                end += reply_end(&bytes[end..])?;
            }
        }
    }
    (end <= bytes.len()).then_some(end)
}

/// Appends the bytes of the next reply to `reply`.
pub(crate) fn read_reply(reader: &mut impl BufRead, reply: &mut Vec<u8>) -> io::Result<()> {
    let start = reply.len();
    reader.read_until(b'\n', reply)?;
    if !reply[start..].ends_with(b"\r\n") {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    match Body::after(&reply[start..]) {
        Body::None => {}
        Body::Bytes(length) => {
            let start = reply.len();
            reply.resize(start + length + 2, 0);
            reader.read_exact(&mut reply[start..])?;
        }
        Body::Replies(count) => {
            for _ in 0..count {
                read_reply(reader, reply)?;
            }
        }
    }
    Ok(())
}

/// A reply with the details in which two servers can differ.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// A reply of one line, with its type byte: a status, an error, a number, or one of the nils.
    Line(String),
    /// A bulk or verbatim string.
    Bulk(Vec<u8>),
    /// An array, set, map or push, with its type byte. The keys and values of a map alternate.
    Aggregate(char, Vec<Value>),
}

impl Value {
    /// Takes a reply from the start of `bytes`. Panics unless it is complete.
    pub fn parse(bytes: &mut &[u8]) -> Value {
        let line = first_line(bytes).expect("a whole line");
        *bytes = &bytes[line.len()..];
        match Body::after(line) {
            Body::None => Value::Line(String::from_utf8_lossy(&line[..line.len() - 2]).into_owned()),
            Body::Bytes(length) => {
                let string = bytes[..length].to_vec();
                *bytes = &bytes[length + 2..];
                Value::Bulk(string)
            }
            Body::Replies(count) => {
                let items = (0..count).map(|_| Value::parse(bytes)).collect();
                Value::Aggregate(char::from(line[0]), items)
            }
        }
    }

    /// An integer reply.
    pub fn integer(number: usize) -> Value {
        Value::Line(format!(":{number}"))
    }

    /// Whether it is an error reply.
    pub fn is_error(&self) -> bool {
        matches!(self, Value::Line(line) if line.starts_with('-'))
    }

    /// Returns the items of an aggregate, and none for another reply.
    pub fn items(&self) -> &[Value] {
        if let Value::Aggregate(_, items) = self { items } else { &[] }
    }

    /// Returns all replies within it that are not aggregates.
    pub fn leaves(&self) -> Vec<Value> {
        match self {
            Value::Aggregate(_, items) => items.iter().flat_map(Value::leaves).collect(),
            leaf => vec![leaf.clone()],
        }
    }

    /// Returns the bytes of a bulk string. Panics for another reply.
    #[track_caller]
    pub fn bytes(&self) -> Vec<u8> {
        let Value::Bulk(bytes) = self else { panic!("{self:?} is no string") };
        bytes.clone()
    }
}

/// Quotes a string. Of a long one, it shows the start, the end and the length.
pub fn show(bytes: &[u8]) -> String {
    if bytes.len() < 40 {
        return format!("\"{}\"", bytes.escape_ascii());
    }
    let start = bytes[..12].escape_ascii();
    let end = bytes[bytes.len() - 6..].escape_ascii();
    format!("\"{start}..{end}\"({})", bytes.len())
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Line(line) => f.write_str(line),
            Value::Bulk(bytes) => f.write_str(&show(bytes)),
            Value::Aggregate(kind, items) => write!(f, "{kind}{items:?}"),
        }
    }
}

#[cfg(test)]
mod tests;
