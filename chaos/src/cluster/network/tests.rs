use super::*;

const READ_TIMEOUT: Duration = Duration::from_secs(20);
const SHORT_DELAY: Duration = Duration::from_millis(100);

/// Returns a network of two nodes and a connection through it, from the first node to the second.
fn connected() -> (Network, TcpStream, TcpStream, TcpListener) {
    let listener = apexkv_kit::ports::listener();
    let peers = ["127.0.0.1:1".to_owned(), listener.local_addr().expect("bound").to_string()];
    let network = Network::start(&peers).expect("free ports");
    let (near, far) = connect(&network, &listener);
    (network, near, far, listener)
}

fn connect(network: &Network, listener: &TcpListener) -> (TcpStream, TcpStream) {
    let near = TcpStream::connect(network.address(0, 1)).expect("the proxy listens");
    let (far, _) = listener.accept().expect("the proxy connects");
    near.set_read_timeout(Some(READ_TIMEOUT)).expect("a socket");
    far.set_read_timeout(Some(READ_TIMEOUT)).expect("a socket");
    (near, far)
}

fn sends(from: &mut TcpStream, to: &mut TcpStream, text: &[u8]) {
    from.write_all(text).expect("an open connection");
    receives(to, text);
}

fn receives(stream: &mut TcpStream, text: &[u8]) {
    let mut heard = vec![0; text.len()];
    stream.read_exact(&mut heard).expect("it arrives");
    assert_eq!(heard, text);
}

fn receives_nothing(stream: &mut TcpStream) {
    stream.set_read_timeout(Some(SHORT_DELAY)).expect("a socket");
    let heard = stream.read(&mut [0; 1]);
    assert!(heard.is_err(), "heard {heard:?}");
    stream.set_read_timeout(Some(READ_TIMEOUT)).expect("a socket");
}

#[test]
fn a_network_without_faults_forwards_both_directions_and_the_close() {
    let (_network, mut near, mut far, _listener) = connected();
    sends(&mut near, &mut far, b"ping");
    sends(&mut far, &mut near, b"pong");
    drop(near);
    assert_eq!(far.read(&mut [0; 1]).expect("an orderly end"), 0);
}

#[test]
fn held_data_arrives_later_and_the_other_direction_stays_open() {
    let (network, mut near, mut far, _listener) = connected();
    network.set(&[((0, 1), LinkFault::Held)]);
    near.write_all(b"late").expect("the proxy takes it");
    receives_nothing(&mut far);
    sends(&mut far, &mut near, b"the other way");
    network.set(&[]);
    receives(&mut far, b"late");
}

#[test]
fn no_connection_opens_while_either_direction_is_held() {
    for way in [(0, 1), (1, 0)] {
        let (network, _near, _far, listener) = connected();
        network.set(&[(way, LinkFault::Held)]);
        let _waiting = TcpStream::connect(network.address(0, 1)).expect("the proxy listens");
        listener.set_nonblocking(true).expect("a socket");
        thread::sleep(SHORT_DELAY);
        assert!(listener.accept().is_err(), "{way:?}");
        listener.set_nonblocking(false).expect("a socket");
        network.set(&[]);
        listener.accept().expect("the proxy connects once both directions are open");
    }
}

#[test]
fn a_slow_direction_delays_data() {
    let (network, mut near, mut far, _listener) = connected();
    network.set(&[((0, 1), LinkFault::Slow(SHORT_DELAY))]);
    let started = Instant::now();
    sends(&mut near, &mut far, b"slow");
    assert!(started.elapsed() >= SHORT_DELAY, "{:?}", started.elapsed());
}

#[test]
fn a_breaking_direction_closes_connections_in_the_middle_of_a_chunk() {
    let (network, mut near, mut far, listener) = connected();
    network.set(&[((0, 1), LinkFault::Breaking(Duration::ZERO))]);
    near.write_all(b"half of this").expect("the proxy takes it");
    let mut heard = Vec::new();
    // Ignore errors: a broken connection may end with or without one.
    let _ = far.read_to_end(&mut heard);
    assert_eq!(heard, b"half o");
    network.set(&[]);
    let (mut near, mut far) = connect(&network, &listener);
    sends(&mut near, &mut far, b"whole again");
}

#[test]
fn disconnect_closes_both_sides_immediately_even_while_data_is_held() {
    for way in [(0, 1), (1, 0)] {
        let (network, mut near, mut far, listener) = connected();
        sends(&mut near, &mut far, b"the proxy knows the connection");
        let flows = [(way, LinkFault::Held)];
        network.set(&flows);
        network.disconnect(&flows);
        for end in [&mut near, &mut far] {
            let heard = end.read(&mut [0; 1]).map_err(|error| error.kind());
            assert!(matches!(heard, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{way:?}: {heard:?}");
        }
        network.set(&[]);
        let (mut near, mut far) = connect(&network, &listener);
        sends(&mut near, &mut far, b"a new one");
    }
}

#[test]
fn dropping_the_network_closes_its_connections() {
    let (network, _near, mut far, _listener) = connected();
    network.set(&[((0, 1), LinkFault::Held), ((1, 0), LinkFault::Held)]);
    drop(network);
    let mut heard = Vec::new();
    let _ = far.read_to_end(&mut heard);
    assert_eq!(heard, b"");
}
