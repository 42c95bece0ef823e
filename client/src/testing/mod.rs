//! An in-memory node for testing applications. It runs inside the test process, speaks the plain frames of the native protocol, and looks
//! like a healthy single-node cluster. Nothing is replicated or durable, so never use it for real data.

mod memory;

use crate::protocol::{Command, DEFAULT_MAX_KEY, DEFAULT_MAX_VALUE, RequestHeader, Status, encode_response};
use memory::MemoryStore;
use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

/// An in-memory node on a free loopback port. Dropping it stops the listener.
///
/// ```
/// use apexkv_client::{Client, testing::MemoryNode};
///
/// let node = MemoryNode::start()?;
/// let mut client = Client::builder().endpoints([node.endpoint()]).build()?;
/// let version = client.set(b"greeting", b"hello")?;
/// assert_eq!(client.get_versioned(b"greeting")?, Some((version, b"hello".to_vec())));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct MemoryNode {
    address: SocketAddr,
    stopped: Arc<AtomicBool>,
}

impl MemoryNode {
    /// Starts the node. Fails only if no port is free.
    pub fn start() -> io::Result<MemoryNode> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        let stopped = Arc::new(AtomicBool::new(false));
        let (stop, map) = (stopped.clone(), Arc::new(Mutex::new(MemoryStore::default())));
        thread::spawn(move || {
            for socket in listener.incoming().flatten() {
                if stop.load(Ordering::SeqCst) {
                    return;
                }
                let map = map.clone();
                // Ignore errors: the client notices a broken connection itself.
                thread::spawn(move || serve(socket, address, &map));
            }
        });
        Ok(MemoryNode { address, stopped })
    }

    /// Returns the node's address as `host:port`.
    pub fn endpoint(&self) -> String {
        self.address.to_string()
    }
}

impl Drop for MemoryNode {
    fn drop(&mut self) {
        self.stopped.store(true, Ordering::SeqCst);
        // Wakes the listener, which then stops.
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(mut socket: TcpStream, address: SocketAddr, map: &Mutex<MemoryStore>) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let mut input = BufReader::new(socket.try_clone()?);
    loop {
        let mut head = [0; 9];
        input.read_exact(&mut head)?;
        let mut response = Vec::new();
        let Some(header) = RequestHeader::parse(&head).filter(is_within_limits) else {
            encode_response(&mut response, Status::BadRequest, &[b"the request is not a plain frame within the limits"], None);
            return socket.write_all(&response);
        };
        let mut body = vec![0; header.key_length as usize + header.value_length as usize];
        input.read_exact(&mut body)?;
        let (key, value) = body.split_at(header.key_length as usize);
        let mut map = map.lock().unwrap_or_else(PoisonError::into_inner);
        let (status, payload) = match Command::from_byte(header.command) {
            Some(command) => map.handle(command, key, value, address),
            None => (Status::BadRequest, b"no such command".to_vec()),
        };
        drop(map);
        encode_response(&mut response, status, &[&payload], None);
        socket.write_all(&response)?;
    }
}

fn is_within_limits(header: &RequestHeader) -> bool {
    header.key_length <= DEFAULT_MAX_KEY && header.value_length <= DEFAULT_MAX_VALUE + 8
}
