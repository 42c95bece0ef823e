//! Tests of the encoding of ZooKeeper's requests.

use super::*;
use std::net::TcpListener;

/// Reads a frame and responds with this error code. Returns the frame.
fn respond(socket: &mut TcpStream, error: i32) -> Vec<u8> {
    let mut length = [0; 4];
    socket.read_exact(&mut length).expect("a frame");
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut frame).expect("the whole frame");
    let mut response = vec![0; 12];
    response.extend(error.to_be_bytes());
    let mut bytes = Vec::new();
    put_bytes(&mut bytes, &response);
    socket.write_all(&bytes).expect("an open socket");
    frame
}

#[test]
fn requests_have_the_layout_of_the_protocol() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let endpoint = listener.local_addr().expect("a bound listener").to_string();
    let server = thread::spawn(move || {
        let (mut socket, _) = listener.accept().expect("a connection");
        [0, 0, NODE_EXISTS, -101].map(|error| respond(&mut socket, error))
    });
    let mut session = Session::open(&endpoint).expect("a session");
    assert!(session.perform(Operation::Set, 7, b"v").expect("an answer"));
    assert!(session.perform(Operation::Create, 7, b"v").expect("an existing znode is not an error"));
    assert!(!session.perform(Operation::Get, 7, b"v").expect("an answer"));
    let [connect, set, _, get] = server.join().expect("no panic");
    assert_eq!(connect.len(), 45);
    assert_eq!(set, b"\0\0\0\x01\0\0\0\x05\0\0\0\x10/k/0000000000007\0\0\0\x01v\xff\xff\xff\xff");
    assert_eq!(get, b"\0\0\0\x03\0\0\0\x04\0\0\0\x10/k/0000000000007\0");
}
