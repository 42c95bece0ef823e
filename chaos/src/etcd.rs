//! A small blocking client for etcd's JSON gateway. It works with ApexKV and with etcd, and never sends a call twice.
//!
//! ```no_run
//! use apexkv_chaos::etcd::{Client, encode, number};
//! use serde_json::json;
//!
//! let mut client = Client::new("127.0.0.1:2379", std::time::Duration::from_secs(5));
//! let reply = client.call("kv/put", &json!({"key": encode("a"), "value": encode("1")}))?;
//! let start = number(&reply["header"]["revision"]);
//! let create = json!({"create_request": {"key": encode("a"), "start_revision": start}});
//! let mut watch = client.stream("watch", &[create])?;
//! assert_eq!(watch.receive()?["created"], true);
//! # Ok::<(), apexkv_chaos::etcd::Error>(())
//! ```

use crate::transport::{Connector, Transport};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;
use std::fmt;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::time::Duration;

/// The maximum length of a line of HTTP.
const LINE_BYTES_MAX: u64 = 16 << 10;

/// Why a call has failed.
#[derive(Debug)]
pub enum Error {
    /// There was no connection, so nothing was sent.
    Connect(io::Error),
    /// The reply is missing or malformed. The call may have taken effect.
    Io(io::Error),
    /// The server's error.
    Status {
        /// The gRPC status code.
        code: i64,
        /// Its text.
        message: String,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Connect(error) => write!(f, "cannot connect: {error}"),
            Error::Io(error) => write!(f, "no valid reply: {error}"),
            Error::Status { code, message } => write!(f, "{message} (code {code})"),
        }
    }
}

impl std::error::Error for Error {}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Error {
        Error::Io(error)
    }
}

/// Bytes as the gateway takes them.
pub fn encode(bytes: impl AsRef<[u8]>) -> Value {
    STANDARD.encode(bytes).into()
}

/// The bytes of a field; empty if it is absent or not base64.
pub fn decode(field: &Value) -> Vec<u8> {
    field.as_str().and_then(|text| STANDARD.decode(text).ok()).unwrap_or_default()
}

/// The number in a field; 0 if it is absent or no number.
pub fn number(field: &Value) -> i64 {
    field.as_i64().or_else(|| field.as_str()?.parse().ok()).unwrap_or(0)
}

/// The items of a field; none if it is absent.
pub fn list(field: &Value) -> &[Value] {
    field.as_array().map_or(&[], Vec::as_slice)
}

/// A client of one node. It connects when it has to, and keeps the connection for the next call.
#[derive(Debug)]
pub struct Client {
    address: String,
    timeout: Duration,
    headers: String,
    connector: Connector,
    connection: Option<BufReader<Transport>>,
}

impl Client {
    /// `timeout` applies to connecting, and to each read and write.
    pub fn new(address: &str, timeout: Duration) -> Client {
        Client {
            address: address.to_owned(),
            timeout,
            headers: String::new(),
            connector: Connector::default(),
            connection: None,
        }
    }

    /// Sets how it connects.
    #[doc(hidden)]
    pub fn with_connector(self, connector: Connector) -> Client {
        Client { connector, ..self }
    }

    /// Adds a header to all calls, for example `Authorization` with a token.
    pub fn with_header(mut self, name: &str, value: &str) -> Client {
        self.headers.push_str(&format!("{name}: {value}\r\n"));
        self
    }

    /// Makes a call with one reply. `path` follows `/v3/`, as in `kv/range`.
    pub fn call(&mut self, path: &str, request: &Value) -> Result<Value, Error> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect()?,
        };
        let mut stream = self.post(connection, path, &request.to_string())?;
        while stream.fill()? {}
        self.connection = stream.may_reuse.then_some(stream.connection);
        unwrap_reply(&stream.buffer)
    }

    /// Opens a stream on a connection of its own, and sends all its requests.
    pub fn stream(&self, path: &str, requests: &[Value]) -> Result<Stream, Error> {
        let connection = self.connect()?;
        let lines: Vec<String> = requests.iter().map(Value::to_string).collect();
        self.post(connection, path, &lines.join("\n"))
    }

    fn connect(&self) -> Result<BufReader<Transport>, Error> {
        self.connector.connect(&self.address, self.timeout).map(BufReader::new).map_err(Error::Connect)
    }

    fn post(&self, mut connection: BufReader<Transport>, path: &str, body: &str) -> Result<Stream, Error> {
        let Client { address, headers, .. } = self;
        let head =
            format!("POST /v3/{path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\n{headers}");
        connection.get_mut().write_all(format!("{head}Content-Length: {}\r\n\r\n{body}", body.len()).as_bytes())?;
        let mut body = Body::Chunked;
        let mut may_reuse = true;
        loop {
            let line = read_line(&mut connection)?.to_ascii_lowercase();
            match line.split_once(':').map(|(name, value)| (name, value.trim())) {
                Some(("content-length", length)) => body = Body::Sized(length.parse().map_err(invalid)?),
                Some(("connection", "close")) => may_reuse = false,
                _ => {}
            }
            if connection.fill_buf()?.starts_with(b"\r") {
                read_line(&mut connection)?;
                return Ok(Stream { connection, body, buffer: Vec::new(), may_reuse });
            }
        }
    }
}

/// What is left of a response.
#[derive(Debug)]
enum Body {
    Sized(u64),
    Chunked,
    Ended,
}

/// The replies of a streaming call. Dropping it closes its connection.
#[derive(Debug)]
pub struct Stream {
    connection: BufReader<Transport>,
    body: Body,
    /// Received, and not returned yet.
    buffer: Vec<u8>,
    may_reuse: bool,
}

impl Stream {
    /// Returns the next reply. The end of the stream is an error, and so is the client's timeout.
    pub fn receive(&mut self) -> Result<Value, Error> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=end).collect();
                return unwrap_reply(&line);
            }
            if !self.fill()? {
                let rest = std::mem::take(&mut self.buffer);
                return if rest.is_empty() {
                    Err(Error::Io(ErrorKind::UnexpectedEof.into()))
                } else {
                    unwrap_reply(&rest)
                };
            }
        }
    }

    /// Like [`Stream::receive`], but returns `None` if no reply begins within `wait`, which must not be zero. The
    /// stream stays usable.
    pub fn receive_within(&mut self, wait: Duration) -> Result<Option<Value>, Error> {
        if self.buffer.is_empty() && !matches!(self.body, Body::Ended) {
            let timeout = self.connection.get_ref().socket().read_timeout()?;
            self.connection.get_ref().socket().set_read_timeout(Some(wait))?;
            let failure = self.connection.fill_buf().err();
            self.connection.get_ref().socket().set_read_timeout(timeout)?;
            match failure {
                Some(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {
                    return Ok(None);
                }
                Some(error) => return Err(error.into()),
                None => {}
            }
        }
        self.receive().map(Some)
    }

    /// Reads the next part of the body. Returns false at its end.
    fn fill(&mut self) -> io::Result<bool> {
        let length = match self.body {
            Body::Ended => return Ok(false),
            Body::Sized(length) => length,
            Body::Chunked => u64::from_str_radix(&read_line(&mut self.connection)?, 16).map_err(invalid)?,
        };
        let received = self.connection.by_ref().take(length).read_to_end(&mut self.buffer)?;
        if (received as u64) < length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        if matches!(self.body, Body::Chunked) {
            // The end of the chunk, or the trailers.
            while !read_line(&mut self.connection)?.is_empty() {}
        }
        if length == 0 || matches!(self.body, Body::Sized(_)) {
            self.body = Body::Ended;
        }
        Ok(true)
    }
}

fn read_line(connection: &mut BufReader<Transport>) -> io::Result<String> {
    let mut line = String::new();
    connection.take(LINE_BYTES_MAX).read_line(&mut line)?;
    line.strip_suffix("\r\n").map(str::to_owned).ok_or_else(|| ErrorKind::UnexpectedEof.into())
}

fn invalid(error: impl fmt::Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error.to_string())
}

/// Streams wrap their replies and errors in an object. The code of such an error is `grpc_code` up to etcd 3.5.
fn unwrap_reply(text: &[u8]) -> Result<Value, Error> {
    let mut reply: Value =
        serde_json::from_slice(text).map_err(|_| invalid(String::from_utf8_lossy(&text[..text.len().min(200)])))?;
    let error = if reply["error"].is_object() { &reply["error"] } else { &reply };
    if let Some(code) = error.get("code").or(error.get("grpc_code")) {
        return Err(Error::Status {
            code: number(code),
            message: error["message"].as_str().unwrap_or_default().to_owned(),
        });
    }
    Ok(reply.get_mut("result").map(Value::take).unwrap_or(reply))
}
