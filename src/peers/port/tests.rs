use super::*;
use std::io::{Read, Write};
use std::net::TcpStream;

/// The silent connections in this test have no timeout, so they close only when they are evicted.
#[test]
fn a_connection_is_served_although_silent_ones_have_taken_all_slots() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("bound");
    let (sender, heard) = std::sync::mpsc::channel();
    let serve = move |stream: &Arc<Stream>, _: &mut PendingSlot| {
        let mut byte = [0];
        while (&**stream).read(&mut byte).is_ok_and(|count| count > 0) {
            sender.send(byte[0]).expect("the test waits");
        }
    };
    let _port = PeerPort::start(&[listener], None, Arc::new(serve)).expect("the port starts");
    let _silent: Vec<TcpStream> = (0..PENDING_MAX).map(|_| TcpStream::connect(address).expect("it listens")).collect();
    let mut member = TcpStream::connect(address).expect("it listens");
    member.write_all(&[7]).expect("the connection is open");
    assert_eq!(heard.recv_timeout(Duration::from_secs(10)), Ok(7));
}
