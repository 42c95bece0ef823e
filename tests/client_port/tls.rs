//! TLS connections: failing handshakes, and certificates. Tests of plain connections are repeated over TLS in their own
//! files, with `once_more_with_tls`.

use super::certificates::Certificates;
use super::harness::*;
use apexkv::clients::limits::ClientLimits;
use apexkv::net::tls::Mode;
use apexkv_client::protocol::Command::Ping;
use apexkv_client::protocol::Status;
use apexkv_client::{Client, Error};
use apexkv_kit::wait_until;
use rustls::ClientConnection;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// The first message of a handshake.
fn hello(certificates: &Certificates) -> Vec<u8> {
    let mut bytes = Vec::new();
    certificates.session().write_tls(&mut bytes).expect("memory");
    bytes
}

fn client(server: &TestServer, certificates: &Certificates) -> Client {
    client_with(server, certificates, TIMEOUT)
}

/// A client with a short timeout, for nodes that it must not reach.
fn hasty_client(server: &TestServer, certificates: &Certificates) -> Client {
    client_with(server, certificates, Duration::from_millis(300))
}

fn client_with(server: &TestServer, certificates: &Certificates, timeout: Duration) -> Client {
    let builder = Client::builder().endpoints([server.address.to_string()]).timeout(timeout);
    builder.tls(certificates.client()).build().expect("good settings")
}

/// Returns the reason why the client found no usable node.
fn failure(result: Result<u64, Error>) -> String {
    match result {
        Err(error @ Error::Unavailable { .. }) => error.to_string(),
        other => panic!("no node should answer: {other:?}"),
    }
}

/// Repeats a call that must fail until it gives this reason. On a busy machine, a hasty client may time out first.
#[track_caller]
fn wait_for_reason(expected: &str, failing: impl Fn() -> String) {
    wait_until(expected, || failing().contains(expected));
}

#[test]
fn the_client_library_speaks_tls() {
    let certificates = Arc::new(Certificates::new());
    let server = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    let mut client = client(&server, &certificates);
    let value = vec![5; 3 << 20];
    let version = client.set(b"large", &value).expect("the node serves");
    assert!(client.get_versioned(b"large").expect("the node serves") == Some((version, value)));
}

#[test]
fn a_node_that_does_not_lead_passes_commands_on_through_tls() {
    let certificates = Arc::new(Certificates::new());
    let leader = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    let follower = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    leader.serve_early();
    follower.follow(Some(leader.address));
    let mut client = follower.connect();
    let value = "v".repeat(200_000);
    assert_eq!(client.redis(&format!("SET k {value}")), r"+OK\r\n");
    assert_eq!(client.redis("GET k"), format!(r"$200000\r\n{value}\r\n"));
    let plain = follower.connect_plain().redis("GET k");
    assert!(plain.starts_with("-ERR ") && plain.contains("TLS only"), "{plain}");
}

#[test]
fn a_client_without_tls_learns_that_it_needs_it_or_is_served_if_that_is_allowed() {
    let certificates = Arc::new(Certificates::new());
    let strict = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    let mut plain = strict.connect_plain();
    let reason = text(plain.call(Ping, b"", b"x"), Status::BadRequest);
    assert!(reason.contains("TLS only") && reason.contains("--tls-dir"), "{reason}");
    plain.expect_end();
    let lenient = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Allow);
    assert_eq!(lenient.connect_plain().call(Ping, b"", b"x"), ok(b"x"));
    assert_eq!(lenient.connect().call(Ping, b"", b"x"), ok(b"x"));
    assert_eq!(lenient.metrics.plain_clients.get(), 1);
}

#[test]
fn certificates_of_another_ca_and_expired_ones_open_no_session() {
    let (ours, theirs) = (Arc::new(Certificates::new()), Certificates::new());
    let server = TestServer::with_tls(ClientLimits::default(), &ours, Mode::Require);
    wait_for_reason("a CA that is not in ca.pem", || failure(hasty_client(&server, &theirs).set(b"key", b"")));
    assert!(client(&server, &ours).get(b"key").is_ok());
    let before = SystemTime::now() - Duration::from_secs(60);
    ours.node_until(before);
    let old = TestServer::with_tls(ClientLimits::default(), &ours, Mode::Require);
    wait_for_reason("expired", || failure(hasty_client(&old, &ours).set(b"key", b"")));
}

#[test]
fn a_handshake_that_ends_at_any_byte_leaves_nothing_behind() {
    let certificates = Arc::new(Certificates::new());
    let server = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    let hello = hello(&certificates);
    for length in 0..hello.len() {
        let mut socket = TcpStream::connect(server.address).expect("connect");
        socket.write_all(&hello[..length]).expect("send");
        socket.shutdown(Shutdown::Write).expect("half a close");
    }
    for at in 1..hello.len() {
        let mut socket = TcpStream::connect(server.address).expect("connect");
        let mut wrong = hello.clone();
        wrong[at] ^= 0x55;
        // Ignore errors: the server may have closed the connection.
        let _ = socket.write_all(&wrong);
        let _ = socket.shutdown(Shutdown::Write);
    }
    wait_until("all connections are closed", || server.metrics.connections_open.get() == 0);
    assert_eq!(server.connect().call(Ping, b"", b"others"), ok(b"others"));
}

#[test]
fn a_handshake_must_be_complete_in_time_however_it_trickles() {
    let certificates = Arc::new(Certificates::new());
    let limits = ClientLimits { frame_time: Duration::from_millis(400), ..ClientLimits::default() };
    let server = TestServer::with_tls(limits, &certificates, Mode::Require);
    let mut silent = TcpStream::connect(server.address).expect("connect");
    let mut trickling = TcpStream::connect(server.address).expect("connect");
    let hello = hello(&certificates);
    silent.write_all(&hello[..5]).expect("send");
    let is_taken = hello.iter().all(|byte| {
        std::thread::sleep(Duration::from_millis(50));
        trickling.write_all(&[*byte]).is_ok()
    });
    assert!(!is_taken, "the server closes the connection before the first message is complete");
    silent.set_read_timeout(Some(TIMEOUT)).expect("an option");
    // Both a close and a reset are acceptable.
    assert!(
        silent.read(&mut [0; 100]).is_ok_and(|received| received == 0) || server.metrics.connections_open.get() == 0
    );
    wait_until("both connections are closed", || server.metrics.connections_open.get() == 0);
    assert_eq!(server.metrics.handshakes_failed.get(), 2);
}

#[test]
fn a_request_may_come_together_with_the_end_of_the_handshake() {
    let certificates = Arc::new(Certificates::new());
    let server = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    for _ in 0..50 {
        let (mut session, mut socket) = almost_connected(&server, &certificates);
        ping(&mut session, &mut socket, false);
        expect_answer(&mut session, &mut socket);
    }
}

/// As some libraries do, the client closes its sending side and keeps the connection open for the replies.
#[test]
fn the_end_of_the_requests_may_come_together_with_the_last_one() {
    let certificates = Arc::new(Certificates::new());
    let server = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    for earlier in 0..2 {
        let (mut session, mut socket) = almost_connected(&server, &certificates);
        for _ in 0..earlier {
            ping(&mut session, &mut socket, false);
            expect_answer(&mut session, &mut socket);
        }
        ping(&mut session, &mut socket, true);
        expect_answer(&mut session, &mut socket);
        socket.read_to_end(&mut Vec::new()).expect("the server ends the connection, too");
    }
}

/// Returns a session whose last handshake message has not been sent yet.
fn almost_connected(server: &TestServer, certificates: &Certificates) -> (ClientConnection, TcpStream) {
    let (mut session, mut socket) = (certificates.session(), TcpStream::connect(server.address).expect("connect"));
    socket.set_read_timeout(Some(TIMEOUT)).expect("an option");
    while session.is_handshaking() {
        if session.wants_write() {
            session.write_tls(&mut socket).expect("send");
            continue;
        }
        assert!(session.read_tls(&mut socket).expect("the server answers") > 0, "the server closed the connection");
        session.process_new_packets().expect("a valid handshake");
    }
    (session, socket)
}

/// Sends a PING, together with all pending TLS data, in one write.
fn ping(session: &mut ClientConnection, socket: &mut TcpStream, is_last: bool) {
    let mut ping = Vec::new();
    apexkv_client::protocol::encode_request(&mut ping, Ping, b"", &[b"now"]);
    session.writer().write_all(&ping).expect("memory");
    if is_last {
        session.send_close_notify();
    }
    let mut bytes = Vec::new();
    while session.wants_write() {
        session.write_tls(&mut bytes).expect("memory");
    }
    socket.write_all(&bytes).expect("send");
}

fn expect_answer(session: &mut ClientConnection, socket: &mut TcpStream) {
    let mut answer = [0; 8];
    rustls::Stream::new(session, socket).read_exact(&mut answer).expect("an answer");
    assert_eq!(&answer[5..], b"now");
}

#[test]
fn silent_connections_are_evicted_for_a_client_with_tls() {
    let certificates = Arc::new(Certificates::new());
    let limits = ClientLimits { connections_max: 10, idle_time: Duration::from_millis(300), ..ClientLimits::default() };
    let server = TestServer::with_tls(limits, &certificates, Mode::Require);
    let _silent: Vec<_> = (0..10).map(|_| TcpStream::connect(server.address).expect("connect")).collect();
    let mut late = hasty_client(&server, &certificates);
    wait_until("a new client is served", || late.set(b"key", b"value").is_ok());
}

#[test]
fn reloaded_files_apply_to_new_sessions_unless_they_are_invalid() {
    let certificates = Arc::new(Certificates::new());
    let server = TestServer::with_tls(ClientLimits::default(), &certificates, Mode::Require);
    let tls = server.tls.as_ref().expect("it speaks TLS");
    let shown =
        || almost_connected(&server, &certificates).0.peer_certificates().expect("the node shows one")[0].clone();
    let (first, hour) = (shown(), Duration::from_secs(3600));
    assert!(!tls.reload().expect("valid files"), "nothing has changed");
    let mut open = server.connect();
    assert_eq!(open.call(Ping, b"", b"before"), ok(b"before"));
    let refused = |wanted: &str| {
        let reason = tls.reload().expect_err("wrong files").to_string();
        assert!(reason.contains("node.pem") && reason.contains(wanted), "{reason}");
        assert!(shown() == first, "the old files stay in use");
    };
    certificates.node_until(SystemTime::now() - hour);
    refused("other nodes would refuse it");
    certificates.node_as("127.0.0.1:2", SystemTime::now() + hour);
    refused("apexkv://node/127.0.0.1:2");
    certificates.node_until(SystemTime::now() + hour);
    let key = certificates.folder().join("node.key");
    let own = std::fs::read(&key).expect("the key is there");
    std::fs::copy(Certificates::new().folder().join("node.key"), &key).expect("the folders are there");
    refused("do not match");
    std::fs::write(&key, own).expect("the folder is there");
    assert!(tls.reload().expect("valid files"));
    assert!(shown() != first);
    assert_eq!(open.call(Ping, b"", b"after"), ok(b"after"));
}
