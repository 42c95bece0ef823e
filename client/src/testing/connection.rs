//! Serves one connection of the in-memory node. After the first WATCH, a second thread sends the responses of the
//! watches.

use super::node::{NO_LEADER, Node, State};
use super::reply::Reply;
use crate::protocol::coordination::WATCH;
use crate::protocol::{
    Command, DEFAULT_MAX_KEY, EXTENDED, EXTENDED_REQUEST_HEADER, LARGEST_VALUE, REQUEST_HEADER, RequestHeader,
};
use crate::protocol::{Status, encode_raw_response, encode_response, request_crc};
use std::io::{self, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::{Mutex, PoisonError};
use std::thread::{self, Scope};

struct Connection<'a> {
    node: &'a Node,
    number: u64,
    /// Locked before the node, so that responses leave in the order in which they were made.
    output: Mutex<&'a TcpStream>,
}

/// Serves a connection until it closes.
pub(super) fn serve(node: &Node, number: u64, socket: &TcpStream) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let handle = socket.try_clone()?;
    node.with(|state| state.sockets.insert(number, handle));
    let connection = Connection { node, number, output: Mutex::new(socket) };
    thread::scope(|scope| {
        let result = connection.serve_requests(scope, &mut BufReader::new(socket));
        // Both steps end the thread of the watches: it may be waiting for the node or for the client.
        node.with(|state| {
            state.sockets.remove(&number);
            state.watches.end_all(number);
        });
        let _ = socket.shutdown(Shutdown::Write);
        result
    })
}

impl Connection<'_> {
    fn serve_requests<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>, input: &mut impl Read) -> io::Result<()> {
        let mut is_watching = false;
        loop {
            let mut frame = vec![0; REQUEST_HEADER];
            input.read_exact(&mut frame)?;
            if frame[0] & EXTENDED != 0 {
                frame.resize(EXTENDED_REQUEST_HEADER, 0);
                input.read_exact(&mut frame[REQUEST_HEADER..])?;
            }
            let header = RequestHeader::parse(&frame).ok_or(io::ErrorKind::UnexpectedEof)?;
            let id = header.extension.map(|extension| extension.request_id);
            if header.key_length > DEFAULT_MAX_KEY || header.value_length as usize > LARGEST_VALUE + 8 {
                return self.reply(id, |_| Some(Reply::bad_request("the key or the value exceeds the limits")));
            }
            frame.resize(header.frame_bytes(), 0);
            input.read_exact(&mut frame[header.header_bytes()..])?;
            if header.extension.is_some_and(|extension| extension.crc != request_crc(&frame)) {
                return self.reply(id, |_| Some(Reply::bad_request("the CRC of the request does not match")));
            }
            let (key, value) = frame[header.header_bytes()..].split_at(header.key_length as usize);
            if header.command == WATCH && id.is_some() && !is_watching {
                is_watching = true;
                thread::Builder::new().spawn_scoped(scope, || self.serve_watches())?;
            }
            self.reply(id, |state| match (header.command, id) {
                (WATCH, Some(id)) => state.watches.handle((self.number, id), key, value, state.store.revision()),
                (WATCH, None) => Some(Reply::bad_request("a WATCH needs an extended frame")),
                (command, _) if is_watching && command != Command::Ping as u8 => {
                    Some(Reply::bad_request("a connection with watches serves only WATCH and PING"))
                }
                _ => Some(state.handle(&header, key, value)),
            })?;
        }
    }

    fn serve_watches(&self) -> io::Result<()> {
        while self.node.wait_for_watches(self.number) {
            self.send(|state, out| {
                if !state.is_available {
                    for id in state.watches.end_all(self.number) {
                        encode_response(out, Status::Busy, &[NO_LEADER.as_bytes()], Some(id));
                    }
                } else if !state.are_watches_paused {
                    state.watches.respond(self.number, &state.store, out);
                }
            })?;
        }
        Ok(())
    }

    fn reply(&self, id: Option<u64>, handle: impl FnOnce(&mut State) -> Option<Reply>) -> io::Result<()> {
        self.send(|state, out| {
            if let Some(reply) = handle(state) {
                encode_raw_response(out, reply.status, &[&reply.payload], id);
            }
        })
    }

    /// Encodes responses under the node's lock, and sends them without it.
    fn send(&self, encode: impl FnOnce(&mut State, &mut Vec<u8>)) -> io::Result<()> {
        let mut output = self.output.lock().unwrap_or_else(PoisonError::into_inner);
        let mut responses = Vec::new();
        self.node.with(|state| encode(state, &mut responses));
        output.write_all(&responses)
    }
}
