use super::*;
use std::net::TcpStream;

#[test]
fn no_listener_gets_a_dead_port() {
    let closed = || listener().local_addr().expect("it is bound").to_string();
    let dead: Vec<String> = (0..50).flat_map(|_| [dead_endpoint(), closed()]).collect();
    for _ in 0..2_000 {
        let other = TcpListener::bind("127.0.0.1:0").and_then(|other| other.local_addr()).expect("a port is free");
        assert!(!dead.contains(&other.to_string()), "{other} was given away");
    }
    for address in dead {
        assert_eq!(TcpStream::connect(address).expect_err("it is dead").kind(), io::ErrorKind::ConnectionRefused);
    }
}
