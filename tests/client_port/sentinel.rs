//! The Sentinel port, which client libraries ask for the leader.

use super::harness::*;
use apexkv::clients::limits::{ClientLimits, SentinelPort};
use apexkv_client::protocol::Command::Set;
use apexkv_kit::wait_until;
use std::io::Read;

fn sentinel() -> TestServer {
    let server = TestServer::with(ClientLimits {
        sentinel: Some(SentinelPort { port: 0, name: "kv".to_owned() }),
        ..ClientLimits::default()
    });
    server.follow(Some("127.0.0.1:9001".parse().expect("an address")));
    server
}

#[test]
fn it_names_the_leader_and_tells_subscribers_of_the_next_one() {
    let server = sentinel();
    let mut client = server.connect();
    assert_eq!(client.redis("SENTINEL get-master-addr-by-name kv"), r"*2\r\n$9\r\n127.0.0.1\r\n$4\r\n9001\r\n");
    assert_eq!(client.redis("SENTINEL get-master-addr-by-name other"), r"*-1\r\n");
    let masters = client.redis("SENTINEL masters");
    assert!(
        masters.starts_with(
            r"*1\r\n*40\r\n$4\r\nname\r\n$2\r\nkv\r\n$2\r\nip\r\n$9\r\n127.0.0.1\r\n$4\r\nport\r\n$4\r\n9001\r\n"
        ),
        "{masters}"
    );
    assert!(masters.contains(r"$5\r\nflags\r\n$6\r\nmaster\r\n"), "{masters}");
    assert_eq!(client.redis("ROLE"), r"*2\r\n$8\r\nsentinel\r\n*1\r\n$2\r\nkv\r\n");
    assert!(client.redis("SENTINEL master other").starts_with("-ERR No such master"));
    assert!(client.redis("GET k").starts_with("-ERR unknown command"));
    // During an election, the client waits for the result.
    let before = server.metrics.client_bytes_in.get();
    server.follow(None);
    client.queue_bytes(b"SENTINEL get-master-addr-by-name kv\r\n").flush();
    wait_until("the question arrives", || server.metrics.client_bytes_in.get() > before);
    server.follow(Some("127.0.0.1:9001".parse().expect("an address")));
    assert_eq!(client.request_reply(b""), b"*2\r\n$9\r\n127.0.0.1\r\n$4\r\n9001\r\n");
    client.queue_bytes(b"SUBSCRIBE +switch-master\r\n").flush();
    let expected = [
        &b"*3\r\n$9\r\nsubscribe\r\n$14\r\n+switch-master\r\n:1\r\n"[..],
        b"*3\r\n$7\r\nmessage\r\n$14\r\n+switch-master\r\n$32\r\nkv 127.0.0.1 9001 127.0.0.1 9002\r\n",
    ];
    let mut found = vec![0; expected[0].len()];
    client.socket.read_exact(&mut found).expect("the subscription");
    assert_eq!(found, expected[0]);
    server.follow(Some("127.0.0.1:9002".parse().expect("an address")));
    found.resize(expected[1].len(), 0);
    client.socket.read_exact(&mut found).expect("the message");
    assert_eq!(found.escape_ascii().to_string(), expected[1].escape_ascii().to_string());
}

#[test]
fn no_other_protocol_reaches_keys_through_it() {
    let server = sentinel();
    let mut client = server.connect();
    client.queue(Set, b"k", b"v").flush();
    client.wait_for_end();
    assert_eq!(server.metrics.responses_ok.get(), 0);
}

#[test]
fn the_port_for_commands_is_no_sentinel() {
    assert!(TestServer::start().connect().redis("SENTINEL masters").starts_with("-ERR unknown command"));
}
