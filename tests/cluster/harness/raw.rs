//! A client of the native protocol that sends exactly the frames that a test asks for, and shows the status byte of
//! each response.

use crate::harness::node::{Node, TIMEOUT};
use apexkv_client::protocol::{self, EXTENDED, EXTENDED_RESPONSE_HEADER, Extension, ResponseHeader};
use std::io::{Read, Write};
use std::net::TcpStream;

pub(crate) const OK: u8 = protocol::Status::Ok as u8;

/// One connection, without TLS.
pub(crate) struct RawClient(TcpStream);

/// A status byte and a payload.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RawResponse(pub(crate) u8, pub(crate) Vec<u8>);

impl RawResponse {
    /// Returns the payload as 8-byte numbers. Panics unless the response has this status.
    #[track_caller]
    pub(crate) fn numbers(&self, status: u8) -> Vec<u64> {
        assert_eq!(self.0, status, "{}", self.text());
        self.1.as_chunks().0.iter().map(|number| u64::from_le_bytes(*number)).collect()
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.1).into_owned()
    }
}

impl RawClient {
    pub(crate) fn connect(node: &Node) -> RawClient {
        let stream = TcpStream::connect(&node.client_address).expect("the node listens");
        stream.set_read_timeout(Some(TIMEOUT)).and(stream.set_nodelay(true)).expect("a working socket");
        RawClient(stream)
    }

    /// Sends a request outside any session, and waits for the response.
    pub(crate) fn call(&mut self, command: u8, key: &[u8], value: &[&[u8]]) -> RawResponse {
        self.call_with(Extension::default(), command, key, value)
    }

    pub(crate) fn call_with(&mut self, extension: Extension, command: u8, key: &[u8], value: &[&[u8]]) -> RawResponse {
        self.send(extension, command, key, value);
        self.receive()
    }

    pub(crate) fn send(&mut self, extension: Extension, command: u8, key: &[u8], value: &[&[u8]]) {
        let (mut frame, deadline_ms) = (Vec::new(), TIMEOUT.as_millis() as u32 * 3 / 4);
        protocol::encode_raw_request(&mut frame, command, key, value, Extension { deadline_ms, ..extension });
        self.0.write_all(&frame).expect("the connection is open");
    }

    pub(crate) fn receive(&mut self) -> RawResponse {
        let mut header = [0; EXTENDED_RESPONSE_HEADER];
        self.0.read_exact(&mut header).expect("a response");
        let mut payload = vec![0; ResponseHeader::parse(&header).expect("a whole header").payload_length as usize];
        self.0.read_exact(&mut payload).expect("a whole response");
        RawResponse(header[0] & !EXTENDED, payload)
    }
}

/// Returns the value of a TXN that checks versions, sets keys to `1` with these TTL fields, and reads keys without
/// their values.
pub(crate) fn txn(checks: &[(&str, u64)], sets: &[(&str, u64)], reads: &[&str]) -> Vec<u8> {
    let mut value = [checks.len(), sets.len(), reads.len(), 0].map(|count| (count as u16).to_le_bytes()).concat();
    let length = |key: &str| (key.len() as u32).to_le_bytes();
    for (key, version) in checks {
        value.extend([&[1][..], &length(key), &version.to_le_bytes(), key.as_bytes()].concat());
    }
    for (key, ttl) in sets {
        value.extend([&[1][..], &length(key), &length("1"), &ttl.to_le_bytes(), key.as_bytes(), b"1"].concat());
    }
    for key in reads {
        value.extend([&[2][..], &length(key), key.as_bytes()].concat());
    }
    value
}
