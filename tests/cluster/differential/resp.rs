//! A Redis client for RESP2 and RESP3 that keeps all differences between replies.

use crate::harness::node::TIMEOUT;
use std::fmt;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

/// The arguments of a command, including its name.
pub(super) type Args = Vec<Vec<u8>>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Value {
    /// A reply of one line, with its type byte: a status, an error, a number, or one of the nils.
    Line(String),
    Bulk(Vec<u8>),
    /// An array, set or map, with its type byte. The keys and values of a map alternate.
    Aggregate(char, Vec<Value>),
}

impl Value {
    pub(super) fn integer(number: usize) -> Value {
        Value::Line(format!(":{number}"))
    }

    pub(super) fn is_error(&self) -> bool {
        matches!(self, Value::Line(line) if line.starts_with('-'))
    }

    /// Returns the items of an aggregate, and none for another reply.
    pub(super) fn items(&self) -> &[Value] {
        if let Value::Aggregate(_, items) = self { items } else { &[] }
    }

    /// Returns all replies within it that are not aggregates.
    pub(super) fn leaves(&self) -> Vec<Value> {
        if let Value::Aggregate(_, items) = self { items.iter().flat_map(Value::leaves).collect() } else { vec![self.clone()] }
    }

    #[track_caller]
    pub(super) fn bytes(&self) -> Vec<u8> {
        let Value::Bulk(bytes) = self else { panic!("{self:?} is no string") };
        bytes.clone()
    }
}

/// Shows the start and the length of a long string.
pub(super) fn show(bytes: &[u8]) -> String {
    match bytes.split_at_checked(40) {
        Some((start, _)) => format!("\"{}..{}\"({})", start[..12].escape_ascii(), bytes[bytes.len() - 6..].escape_ascii(), bytes.len()),
        None => format!("\"{}\"", bytes.escape_ascii()),
    }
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

pub(super) struct Connection(BufReader<TcpStream>);

impl Connection {
    pub(super) fn open(address: &str) -> std::io::Result<Connection> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        socket.set_write_timeout(Some(TIMEOUT))?;
        Ok(Connection(BufReader::new(socket)))
    }

    pub(super) fn call(&mut self, args: Args) -> Value {
        self.pipeline(&[args]).remove(0)
    }

    pub(super) fn pipeline(&mut self, commands: &[Args]) -> Vec<Value> {
        let mut bytes = Vec::new();
        for args in commands {
            bytes.extend(format!("*{}\r\n", args.len()).bytes());
            args.iter().for_each(|arg| bytes.extend([format!("${}\r\n", arg.len()).as_bytes(), arg, b"\r\n"].concat()));
        }
        self.0.get_mut().write_all(&bytes).expect("the connection stays open");
        commands.iter().map(|_| self.receive()).collect()
    }

    fn receive(&mut self) -> Value {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line).expect("a reply arrives");
        let line = String::from_utf8_lossy(line.strip_suffix(b"\r\n").expect("the connection stays open")).into_owned();
        match (char::from(line.as_bytes()[0]), line[1..].parse::<usize>()) {
            ('$' | '=', Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).expect("the whole reply arrives");
                bytes.truncate(length);
                Value::Bulk(bytes)
            }
            (kind @ ('*' | '~'), Ok(count)) => Value::Aggregate(kind, (0..count).map(|_| self.receive()).collect()),
            ('%', Ok(count)) => Value::Aggregate('%', (0..2 * count).map(|_| self.receive()).collect()),
            _ => Value::Line(line),
        }
    }
}
