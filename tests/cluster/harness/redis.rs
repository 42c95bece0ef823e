//! A minimal Redis client.

use crate::harness::node::TIMEOUT;
use apexkv_client::tls::client_config;
use apexkv_client::tls::files::{CaBundle, CertificateAndKey};
use rustls::{ClientConnection, StreamOwned};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

/// A reply in RESP2.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Nil,
    Text(String),
    Error(String),
    Number(i64),
    List(Vec<Reply>),
}

impl Reply {
    pub(crate) fn text(text: &str) -> Reply {
        Reply::Text(text.to_owned())
    }

    pub(crate) fn ok() -> Reply {
        Reply::text("OK")
    }

    pub(crate) fn texts(texts: &[&str]) -> Reply {
        Reply::List(texts.iter().map(|text| Reply::text(text)).collect())
    }

    /// Whether this is an error that begins with `code`.
    pub(crate) fn is_error(&self, code: &str) -> bool {
        matches!(self, Reply::Error(text) if text.starts_with(code))
    }
}

trait Stream: Read + Write + Send {}

impl<S: Read + Write + Send> Stream for S {}

/// One connection.
pub(crate) struct Redis(BufReader<Box<dyn Stream>>);

fn open(address: &str) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address)?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(TIMEOUT))?;
    socket.set_write_timeout(Some(TIMEOUT))?;
    Ok(socket)
}

/// `folder` has the CA, and may have the certificate of a user.
pub(crate) fn open_tls(address: &str, folder: &Path) -> io::Result<StreamOwned<ClientConnection, TcpStream>> {
    let (authorities, own) =
        (CaBundle::read(folder).expect("the CA is there"), CertificateAndKey::read_user(folder).expect("it is readable"));
    let config = Arc::new(client_config(&authorities, own.as_ref()).expect("the files fit together"));
    let session = ClientConnection::new(config, "localhost".try_into().expect("a host name")).map_err(io::Error::other)?;
    Ok(StreamOwned::new(session, open(address)?))
}

fn encode<'a>(args: impl Iterator<Item = &'a str> + Clone) -> String {
    let count = format!("*{}\r\n", args.clone().count());
    args.fold(count, |out, arg| out + &format!("${}\r\n", arg.len()) + arg + "\r\n")
}

impl Redis {
    pub(crate) fn connect(address: &str) -> io::Result<Redis> {
        Ok(Redis(BufReader::new(Box::new(open(address)?))))
    }

    /// Connects with [`open_tls`].
    pub(crate) fn connect_tls(address: &str, folder: &Path) -> io::Result<Redis> {
        Ok(Redis(BufReader::new(Box::new(open_tls(address, folder)?))))
    }

    /// Sends a command and waits for its reply.
    pub(crate) fn call(&mut self, args: &[&str]) -> io::Result<Reply> {
        self.write(&encode(args.iter().copied()))?;
        self.receive()
    }

    /// Sends commands with one write. Spaces separate their arguments.
    pub(crate) fn send(&mut self, commands: &[impl AsRef<str>]) -> io::Result<()> {
        self.write(&commands.iter().map(|command| encode(command.as_ref().split(' '))).collect::<String>())
    }

    fn write(&mut self, text: &str) -> io::Result<()> {
        self.0.get_mut().write_all(text.as_bytes())?;
        self.0.get_mut().flush()
    }

    /// Sends commands as [`Redis::send`] does, and waits for their replies. Fails the test if the connection ends.
    #[track_caller]
    pub(crate) fn pipeline(&mut self, commands: &[impl AsRef<str>]) -> Vec<Reply> {
        self.send(commands).and_then(|()| commands.iter().map(|_| self.receive()).collect()).expect("the connection stays open")
    }

    /// A pipeline of one command.
    #[track_caller]
    pub(crate) fn run(&mut self, command: &str) -> Reply {
        self.pipeline(&[command]).remove(0)
    }

    /// Sends commands between MULTI and EXEC, and returns the reply to EXEC.
    #[track_caller]
    pub(crate) fn transact(&mut self, commands: &[impl AsRef<str>]) -> Reply {
        let commands: Vec<&str> = ["MULTI"].into_iter().chain(commands.iter().map(AsRef::as_ref)).chain(["EXEC"]).collect();
        self.pipeline(&commands).swap_remove(commands.len() - 1)
    }

    /// Subscribes to the connection's first channel.
    #[track_caller]
    pub(crate) fn subscribe(&mut self, channel: &str) {
        let confirmation = Reply::List(vec![Reply::text("subscribe"), Reply::text(channel), Reply::Number(1)]);
        assert_eq!(self.run(&format!("SUBSCRIBE {channel}")), confirmation);
    }

    /// Waits for the next reply or message.
    pub(crate) fn receive(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let (kind, rest) = line.strip_suffix("\r\n").ok_or(io::ErrorKind::UnexpectedEof)?.split_at(1);
        let number = || rest.parse::<i64>().unwrap_or_else(|_| panic!("{line:?} is no reply"));
        Ok(match kind {
            "+" => Reply::Text(rest.to_owned()),
            "-" => Reply::Error(rest.to_owned()),
            ":" => Reply::Number(number()),
            _ if number() < 0 => Reply::Nil,
            "*" => Reply::List((0..number()).map(|_| self.receive()).collect::<io::Result<_>>()?),
            _ => {
                let mut bytes = vec![0; number() as usize + 2];
                self.0.read_exact(&mut bytes)?;
                Reply::Text(String::from_utf8_lossy(&bytes[..bytes.len() - 2]).into_owned())
            }
        })
    }
}

/// Returns whether the error means that the node closed the connection, rather than a timeout.
pub(crate) fn is_closed(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), UnexpectedEof | ConnectionReset | BrokenPipe)
}

/// Returns a script's SHA-1, as EVALSHA expects it.
pub(crate) fn sha_of(script: &str) -> String {
    <sha1::Sha1 as sha1::Digest>::digest(script).iter().map(|byte| format!("{byte:02x}")).collect()
}
