//! The fuzz targets of the command-line client, which `tests/fuzz` compiles for this purpose.
//!
//! | target | input |
//! |---|---|
//! | `import_lines` | an export, or a file that is mistaken for one |
//! | `import_redis` | the replies of a Redis server |
//! | `import_etcd` | the HTTP/2 frames of an etcd server |
//! | `typed_text` | an address, a URL, a secret or a line of the shell |

use super::arguments::LoginArguments;
use super::etcd::grpc::Channel;
use super::format::{self, Line};
use super::redis::info::Info;
use super::resp::RespConnection;
use super::role::Role;
use super::socket::Socket;
use super::source::Source;
use crate::cli::words;
use apexkv_client::input::{self, FileReader};
use apexkv_kit::corpus::Target;
use std::io::{self, Cursor, Read, Write};
use std::time::Duration;

pub(crate) const TARGETS: [Target; 4] =
    [("import_lines", lines), ("import_redis", redis), ("import_etcd", etcd), ("typed_text", typed_text)];

/// A server that sends these bytes, whatever it is asked.
struct Recording(Cursor<Vec<u8>>);

impl Read for Recording {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for Recording {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn socket(replies: &[u8]) -> Socket {
    Socket::new(Box::new(Recording(Cursor::new(replies.to_vec()))))
}

fn lines(bytes: &[u8]) -> bool {
    if FileReader::import(&[]).foreign_file(None, bytes).is_some() {
        return false;
    }
    let Ok(text) = input::decode(bytes) else { return false };
    text.lines().all(|line| match format::parse(line) {
        Ok(Line::Key { long_value: Some(value), .. }) => value.cut(0, b"key", drop).is_ok(),
        other => other.is_ok(),
    })
}

fn redis(bytes: &[u8]) -> bool {
    let Ok(reply) = RespConnection::new(socket(bytes)).receive() else { return false };
    let Some(text) = reply.text() else { return true };
    let info = Info(Ok(text.to_owned()));
    std::hint::black_box((info.has_field_ttls(), info.piece_bytes()));
    info.databases().is_some()
}

fn etcd(bytes: &[u8]) -> bool {
    let mut channel = Channel::new(socket(bytes), "etcd:2379", false);
    let mut replies = 0;
    while channel.call("/etcdserverpb.KV/Range", None, b"", 1 << 10).is_ok() {
        replies += 1;
    }
    replies > 0
}

fn typed_text(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    std::hint::black_box((input::secret_forms(bytes), input::secret_warning(bytes), input::duration_warning(&text)));
    let accepted = [
        input::address(&text).is_ok(),
        Source::new(Role::Source, &text, &LoginArguments::default(), None, Duration::ZERO).is_ok(),
        words::split(&text).is_ok_and(|(words, _)| words.len() > 1),
    ];
    accepted.contains(&true)
}

#[cfg(test)]
mod tests;
