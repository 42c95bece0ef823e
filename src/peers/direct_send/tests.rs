use super::*;
use std::io::Read;
use std::net::{TcpListener, TcpStream};

fn pair() -> (Arc<Stream>, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let stream = TcpStream::connect(listener.local_addr().expect("bound")).expect("connect");
    (Arc::new(stream.into()), listener.accept().expect("accept").0)
}

fn offer(direct: &DirectSend, bytes: &[u8]) -> SendOutcome {
    direct.try_send(|out| {
        out.extend_from_slice(bytes);
        true
    })
}

#[test]
fn waiting_messages_are_sent_first() {
    let direct = DirectSend::default();
    assert_eq!(offer(&direct, b"early"), SendOutcome::Nothing, "there is no connection");
    let (stream, mut far) = pair();
    direct.open(&stream);
    assert_eq!(offer(&direct, b"1"), SendOutcome::Complete);
    direct.add_queued();
    assert_eq!(offer(&direct, b"3"), SendOutcome::Nothing, "the worker has an older message");
    direct.write(&stream, b"2").expect("the socket buffer has space");
    direct.remove_queued(1);
    assert_eq!(offer(&direct, b"3"), SendOutcome::Complete);
    let mut got = [0; 3];
    far.read_exact(&mut got).expect("three bytes");
    assert_eq!(&got, b"123");
    assert_eq!(direct.try_send(|_| false), SendOutcome::Nothing);
    direct.close();
    assert_eq!(offer(&direct, b"late"), SendOutcome::Nothing);
}

#[test]
fn a_message_that_was_sent_in_part_is_finished_before_the_next_one() {
    let direct = DirectSend::default();
    let (stream, mut far) = pair();
    direct.open(&stream);
    // Larger than any socket buffer.
    let large: Vec<u8> = (0..64_u32 << 20).map(|at| (at % 251) as u8).collect();
    assert_eq!(offer(&direct, &large), SendOutcome::Partial);
    assert_eq!(offer(&direct, b"x"), SendOutcome::Nothing);
    let reader = std::thread::spawn(move || {
        let mut all = Vec::new();
        far.read_to_end(&mut all).expect("readable");
        all
    });
    direct.write(&stream, b"end").expect("the reader drains the socket");
    direct.remove_queued(1);
    direct.close();
    drop(stream);
    let all = reader.join().expect("it ends");
    assert!(all == [&large[..], b"end"].concat(), "{} bytes arrived of {}", all.len(), large.len() + 3);
}
