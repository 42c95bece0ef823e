//! A blocking Redis client.

use crate::TIMEOUT;
use crate::resp::{self, Args, Value};
use std::io::{self, BufReader, Read, Write};
use std::net::TcpStream;

/// A reply in RESP2, as most tests want to compare it.
#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    /// Either nil.
    Nil,
    /// A status or a bulk string.
    Text(String),
    /// An error, without its `-`.
    Error(String),
    /// An integer.
    Number(i64),
    /// An array.
    List(Vec<Reply>),
}

impl Reply {
    /// A [`Reply::Text`].
    pub fn text(text: &str) -> Reply {
        Reply::Text(text.to_owned())
    }

    /// The status `OK`.
    pub fn ok() -> Reply {
        Reply::text("OK")
    }

    /// An array of strings.
    pub fn texts(texts: &[&str]) -> Reply {
        Reply::List(texts.iter().map(|text| Reply::text(text)).collect())
    }

    /// Whether this is an error that begins with `code`.
    pub fn is_error(&self, code: &str) -> bool {
        matches!(self, Reply::Error(text) if text.starts_with(code))
    }
}

impl From<Value> for Reply {
    fn from(value: Value) -> Reply {
        match value {
            Value::Bulk(bytes) => Reply::Text(String::from_utf8_lossy(&bytes).into_owned()),
            Value::Aggregate('*', items) => Reply::List(items.into_iter().map(Reply::from).collect()),
            Value::Aggregate(..) => panic!("{value:?} is no reply in RESP2"),
            Value::Line(line) => match line.split_at(1) {
                ("+", status) => Reply::text(status),
                ("-", error) => Reply::Error(error.to_owned()),
                (":", number) => Reply::Number(number.parse().expect("an integer")),
                ("$" | "*", "-1") => Reply::Nil,
                _ => panic!("{line:?} is no reply in RESP2"),
            },
        }
    }
}

/// Opens a TCP connection whose reads and writes fail after [`TIMEOUT`].
pub fn open_socket(address: &str) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(socket)
}

trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

/// One connection.
pub struct Redis(BufReader<Box<dyn Stream>>);

impl Redis {
    /// Connects without TLS.
    pub fn connect(address: &str) -> io::Result<Redis> {
        open_socket(address).map(Redis::over)
    }

    /// Uses an open stream, such as a TLS session.
    pub fn over(stream: impl Read + Write + Send + 'static) -> Redis {
        Redis(BufReader::new(Box::new(stream)))
    }

    /// Sends a command and waits for its reply.
    pub fn call(&mut self, args: &[&str]) -> io::Result<Reply> {
        self.send_bytes(&resp::encode(args))?;
        self.receive()
    }

    /// Sends commands with one write. Spaces separate their arguments.
    pub fn send(&mut self, commands: &[impl AsRef<str>]) -> io::Result<()> {
        let mut bytes = Vec::new();
        for command in commands {
            let args: Vec<&str> = command.as_ref().split(' ').collect();
            bytes.extend(resp::encode(&args));
        }
        self.send_bytes(&bytes)
    }

    /// Sends bytes as they are.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.get_mut().write_all(bytes)?;
        self.0.get_mut().flush()
    }

    /// Sends commands as [`Redis::send`] does, and waits for their replies. Fails the test if the connection ends.
    #[track_caller]
    pub fn pipeline(&mut self, commands: &[impl AsRef<str>]) -> Vec<Reply> {
        self.send(commands)
            .and_then(|()| commands.iter().map(|_| self.receive()).collect())
            .expect("the connection stays open")
    }

    /// A pipeline of one command.
    #[track_caller]
    pub fn run(&mut self, command: &str) -> Reply {
        self.pipeline(&[command]).remove(0)
    }

    /// Sends commands between MULTI and EXEC, and returns the reply to EXEC.
    #[track_caller]
    pub fn transact(&mut self, commands: &[impl AsRef<str>]) -> Reply {
        let commands: Vec<&str> =
            ["MULTI"].into_iter().chain(commands.iter().map(AsRef::as_ref)).chain(["EXEC"]).collect();
        self.pipeline(&commands).swap_remove(commands.len() - 1)
    }

    /// Subscribes to the connection's first channel.
    #[track_caller]
    pub fn subscribe(&mut self, channel: &str) {
        let confirmation = Reply::List(vec![Reply::text("subscribe"), Reply::text(channel), Reply::Number(1)]);
        assert_eq!(self.run(&format!("SUBSCRIBE {channel}")), confirmation);
    }

    /// Sends commands with one write, and returns their replies in detail. Fails the test if the connection ends.
    #[track_caller]
    pub fn values(&mut self, commands: &[Args]) -> Vec<Value> {
        let requests: Vec<Vec<u8>> = commands.iter().map(|args| resp::encode(args)).collect();
        self.send_bytes(&requests.concat()).expect("the connection stays open");
        let values: io::Result<Vec<Value>> = commands.iter().map(|_| self.receive_value()).collect();
        values.expect("the connection stays open")
    }

    /// Like [`Redis::values`], for one command.
    #[track_caller]
    pub fn value(&mut self, args: Args) -> Value {
        self.values(&[args]).remove(0)
    }

    /// Waits for the next reply or message.
    pub fn receive(&mut self) -> io::Result<Reply> {
        self.receive_value().map(Reply::from)
    }

    /// Returns the next reply or push as it is on the wire, with spaces for its line ends.
    #[track_caller]
    pub fn next_wire(&mut self) -> String {
        let bytes = self.receive_bytes().expect("a reply");
        String::from_utf8_lossy(&bytes).replace("\r\n", " ").trim_end().to_owned()
    }

    /// Sends a command, and returns [`Redis::next_wire`].
    #[track_caller]
    pub fn wire(&mut self, command: &str) -> String {
        self.send(&[command]).expect("the connection is open");
        self.next_wire()
    }

    /// Waits for the next reply or message, and returns it in detail.
    pub fn receive_value(&mut self) -> io::Result<Value> {
        let bytes = self.receive_bytes()?;
        Ok(Value::parse(&mut &bytes[..]))
    }

    /// Waits for the next reply or message, and returns it as it was sent.
    pub fn receive_bytes(&mut self) -> io::Result<Vec<u8>> {
        let mut reply = Vec::new();
        resp::read_reply(&mut self.0, &mut reply)?;
        Ok(reply)
    }
}

/// Returns whether the error means that the node closed the connection, rather than a timeout.
pub fn is_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe)
}
