use super::*;
use std::io::Write;
use std::net::{TcpListener, TcpStream};

fn pair(budget: usize) -> (TcpStream, ReceiveBuffer) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let near = TcpStream::connect(listener.local_addr().expect("bound")).expect("connect");
    let far = ClientSocket::new(listener.accept().expect("accept").0).expect("options");
    (
        near,
        ReceiveBuffer::new(
            Arc::new(Transport::new(far, Arc::default(), Arc::default())),
            Arc::new(InputBudget::new(budget)),
        ),
    )
}

#[test]
fn memory_follows_the_bytes_received_and_not_the_announced_size() {
    let (mut near, mut input) = pair(1 << 30);
    near.write_all(&[7; 100]).expect("write");
    assert_eq!(input.receive().expect("receive"), 100);
    let now = Instant::now();
    assert!(input.reserve(1 << 30, now));
    assert!(input.bytes.capacity() <= 2 * IDLE_BYTES, "{} bytes reserved for 100 received", input.bytes.capacity());
}

#[test]
fn a_pipeline_that_fills_the_buffer_makes_it_grow() {
    let (mut near, mut input) = pair(1 << 30);
    near.write_all(&[7; 4 * IDLE_BYTES]).expect("the operating system holds them");
    for size in [1, 2, 4] {
        input.receive().expect("receive");
        assert_eq!(input.bytes.capacity(), size * IDLE_BYTES);
        input.consume(input.bytes().len() - 1);
        assert!(input.reserve(10, Instant::now()));
    }
}

#[test]
fn a_large_frame_arrives_whole_and_its_memory_is_given_back() {
    let size = 5 << 20;
    let (mut near, mut input) = pair(size);
    let writer = std::thread::spawn(move || near.write_all(&vec![9; size]).map(|()| near));
    let now = Instant::now();
    while input.bytes().len() < size {
        assert!(input.reserve(size, now));
        assert!(input.receive().expect("receive") > 0);
        assert!(input.bytes.capacity() <= (2 * input.bytes().len()).max(2 * IDLE_BYTES));
    }
    assert!(input.bytes().iter().all(|byte| *byte == 9));
    let mut near = writer.join().expect("the writer ends").expect("write");
    input.consume(size);
    near.write_all(b"x").expect("write");
    input.receive().expect("receive");
    assert!(!input.is_grown(), "{} bytes kept", input.bytes.capacity());
    assert_eq!(input.bytes(), b"x");
}
