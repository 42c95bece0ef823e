//! A scripted fake node, shared by the test binaries in this directory. It reads whole requests, and for each one the
//! script decides whether to respond, stay silent or close the connection.

#![allow(dead_code)] // Each test binary uses its part.

use apexkv_client::protocol::coordination::SESSION;
use apexkv_client::protocol::{
    EXTENDED, EXTENDED_REQUEST_HEADER, REQUEST_HEADER, RequestHeader, Status, encode_raw_response, encode_response,
};
pub(crate) use apexkv_kit::ports::dead_endpoint;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::sync::{Arc, Mutex};
use std::thread;

/// What the node does after it has read a request.
pub(crate) enum Act {
    /// Sends these bytes.
    Send(Vec<u8>),
    /// Closes without a response.
    Close,
    /// Sends these bytes, then closes.
    SendAndClose(Vec<u8>),
    /// Sends these bytes, then discards all further requests, as a node does before it closes.
    SendAndDiscard(Vec<u8>),
    /// Keeps the connection open without a response.
    Silence,
    /// Sends what arrives on this channel, until its sender is dropped. Then reads the next request.
    Later(Receiver<Vec<u8>>),
}

type NodeScript = Arc<Mutex<dyn FnMut(&[u8], usize) -> Act + Send>>;

/// A listener with a script. Dropping it stops the listener.
pub(crate) struct FakeNode {
    /// Its address.
    pub(crate) endpoint: String,
    frames: Arc<Mutex<Vec<Vec<u8>>>>,
    stopped: Arc<AtomicBool>,
}

impl FakeNode {
    /// Starts a node. `script` gets each request and the number of earlier requests on all connections. Like release
    /// 0.1.0, the node refuses to open a session, and the script does not see that request.
    pub(crate) fn start(script: impl FnMut(&[u8], usize) -> Act + Send + 'static) -> FakeNode {
        FakeNode::listen(false, script)
    }

    /// Like [`FakeNode::start`], but the script also gets the SESSION requests.
    pub(crate) fn with_sessions(script: impl FnMut(&[u8], usize) -> Act + Send + 'static) -> FakeNode {
        FakeNode::listen(true, script)
    }

    fn listen(has_sessions: bool, script: impl FnMut(&[u8], usize) -> Act + Send + 'static) -> FakeNode {
        let listener = apexkv_kit::ports::listener();
        let endpoint = listener.local_addr().expect("a bound listener has an address").to_string();
        let frames = Arc::new(Mutex::new(Vec::new()));
        let stopped = Arc::new(AtomicBool::new(false));
        let script: NodeScript = Arc::new(Mutex::new(script));
        let seen = frames.clone();
        let stop = stopped.clone();
        thread::spawn(move || {
            for socket in listener.incoming() {
                if stop.load(Ordering::SeqCst) {
                    break;
                }
                let script = script.clone();
                let seen = seen.clone();
                thread::spawn(move || socket.map(|socket| serve(socket, has_sessions, &script, &seen)));
            }
            drop(listener);
        });
        FakeNode { endpoint, frames, stopped }
    }

    /// A node that sends the same response to every request.
    pub(crate) fn always(response: Vec<u8>) -> FakeNode {
        FakeNode::start(move |_, _| Act::Send(response.clone()))
    }

    /// Stops the listener, and waits until its script has closed all connections.
    pub(crate) fn stop(self) {
        let frames = Arc::downgrade(&self.frames);
        drop(self);
        // Each thread holds them until its socket is closed.
        apexkv_kit::wait_until("the threads of the node end", || frames.strong_count() == 0);
    }

    /// The requests received so far, whole frames.
    pub(crate) fn frames(&self) -> Vec<Vec<u8>> {
        self.frames.lock().expect("no test thread panics with the lock").clone()
    }
}

impl Drop for FakeNode {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect(&self.endpoint);
    }
}

fn serve(mut socket: TcpStream, has_sessions: bool, script: &NodeScript, seen: &Mutex<Vec<Vec<u8>>>) {
    while let Some(frame) = read_frame(&mut socket) {
        // The empty PING that a client sends on a new connection before a write.
        if frame == b"\x07\0\0\0\0\0\0\0\0" {
            let _ = socket.write_all(&response(Status::Ok, b""));
            continue;
        }
        if frame[0] == SESSION | EXTENDED && !has_sessions {
            let _ = socket.write_all(&reply_to(
                &frame,
                Status::BadRequest as u8,
                b"command 0x0f is not known to this server",
            ));
            continue;
        }
        let before = {
            let mut frames = seen.lock().expect("no test thread panics with the lock");
            frames.push(frame.clone());
            frames.len() - 1
        };
        let act = (script.lock().expect("no script panics"))(&frame, before);
        match act {
            Act::Send(bytes) => {
                if socket.write_all(&bytes).is_err() {
                    return;
                }
            }
            Act::Later(parts) => {
                if parts.iter().any(|bytes| socket.write_all(&bytes).is_err()) {
                    return;
                }
            }
            Act::Close => return,
            Act::SendAndClose(bytes) => {
                let _ = socket.write_all(&bytes).and_then(|()| socket.shutdown(Shutdown::Write));
                return;
            }
            Act::SendAndDiscard(bytes) => {
                let _ = socket.write_all(&bytes);
                let _ = std::io::copy(&mut socket, &mut std::io::sink());
                return;
            }
            Act::Silence => {
                // Until the client closes the connection.
                let _ = socket.read(&mut [0; 64]);
                return;
            }
        }
    }
}

fn read_frame(socket: &mut TcpStream) -> Option<Vec<u8>> {
    let mut frame = vec![0; REQUEST_HEADER];
    socket.read_exact(&mut frame).ok()?;
    let (key_length, value_length) = RequestHeader::lengths(&frame).expect("nine bytes have the lengths");
    let header = if frame[0] & EXTENDED == 0 { REQUEST_HEADER } else { EXTENDED_REQUEST_HEADER };
    frame.resize(header + key_length as usize + value_length as usize, 0);
    socket.read_exact(&mut frame[REQUEST_HEADER..]).ok()?;
    Some(frame)
}

/// The response to `request` with any status byte. It is extended if the request is.
pub(crate) fn reply_to(request: &[u8], status: u8, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let header = RequestHeader::parse(request).expect("a whole frame");
    encode_raw_response(&mut bytes, status, &[payload], header.extension.map(|extension| extension.request_id));
    bytes
}

/// A plain response.
pub(crate) fn response(status: Status, payload: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode_response(&mut bytes, status, &[payload], None);
    bytes
}

/// `OK` with a version.
pub(crate) fn version(number: u64) -> Vec<u8> {
    response(Status::Ok, &number.to_le_bytes())
}
