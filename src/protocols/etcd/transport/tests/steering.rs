//! What each kind of client gets from a node without a leader.

use super::super::steering::{HANDSHAKE_DELAY, HANDSHAKE_POLL, NOT_SENT, REFUSAL_DELAY};
use super::*;
use crate::service::cluster::standing::Standing;

const GO: (&str, &str) = ("user-agent", "grpc-proxy grpc-go/1.72.1");
const JAVA: (&str, &str) = ("user-agent", "grpc-java-netty/1.60.0");
const REQUIRES_LEADER: (&str, &str) = ("hasleader", "true");
/// A GOAWAY that refuses no stream.
const DRAINING: Option<(u32, u32)> = Some((i32::MAX as u32, 0));
const REFUSED_STREAM: u32 = 7;

fn node(standing: Standing) -> MemoryConnection {
    let connection = MemoryConnection::new(&plenty(), Arc::default());
    connection.script().standing = standing;
    connection.script().refusal = Some(Status::NO_LEADER);
    connection
}

#[test]
fn the_handshake_waits_for_a_leader_a_request_or_its_delay() {
    let releases: [fn(&mut Http2Client); 3] = [
        |client| client.script().standing = Standing::Serving,
        |client| _ = client.open("/health", &[(":method", "GET")]),
        |client| client.pass(HANDSHAKE_DELAY / 2),
    ];
    for release in releases {
        let mut client = Http2Client::over(node(Standing::Withdrawn));
        client.pass(HANDSHAKE_DELAY / 2);
        assert!(client.unread.is_empty());
        release(&mut client);
        client.pass(HANDSHAKE_POLL);
        assert!(!client.unread.is_empty());
        let check = client.unary("/grpc.health.v1.Health/Check", b"");
        assert_eq!((client.code(check), client.goaway), (Some(0), None));
    }
}

#[test]
fn a_call_ends_in_the_way_that_makes_its_library_repeat_it() {
    for (standing, headers, status, goaway) in [
        (Standing::Leaderless, &[GO][..], NOT_SENT, DRAINING),
        (Standing::Leaderless, &[GO, REQUIRES_LEADER], Status::NO_LEADER, None),
        (Standing::Leaderless, &[JAVA], Status::NO_LEADER, None),
        (Standing::Withdrawn, &[GO, REQUIRES_LEADER], NOT_SENT, DRAINING),
        (Standing::Withdrawn, &[], Status::NO_LEADER, DRAINING),
    ] {
        let mut client = Http2Client::over(node(standing));
        // The second was under way when the GOAWAY was sent.
        for _ in 0..2 {
            let put = client.open(PUT, headers);
            client.assert_status(put, &status);
            assert_eq!(client.goaway, goaway, "{standing:?} {headers:?}");
        }
    }
}

#[test]
fn other_libraries_are_refused_and_their_next_connection_fails() {
    let mut client = Http2Client::over(node(Standing::Withdrawn));
    let [first, _, unknown, _] =
        [Status::NO_LEADER, Status::NO_LEADER, Status::TIMED_OUT, Status::NO_LEADER].map(|status| {
            client.script().refusal = Some(status);
            let put = client.open(PUT, &[JAVA]);
            client.send(&frame(DATA, END_STREAM, put, &[]));
            put
        });
    client.pass(REFUSAL_DELAY);
    assert_eq!((client.seen(first).reset, client.goaway), (Some(REFUSED_STREAM), Some((unknown, 0))));
    let next = node(Standing::Withdrawn);
    next.script().is_shunned = client.script().is_shunned;
    let next = Http2Client::over(next);
    assert!(next.is_closed() && next.unread.is_empty());
}

#[test]
fn a_write_that_may_have_taken_effect_is_never_repeated() {
    for library in [GO, JAVA] {
        let mut client = Http2Client::over(node(Standing::Withdrawn));
        client.script().refusal = Some(Status::TIMED_OUT);
        let put = client.open(PUT, &[library]);
        client.assert_status(put, &Status::TIMED_OUT);
    }
}

#[test]
fn a_watch_that_requires_a_leader_ends_only_if_its_client_has_no_other_node() {
    for (pause, status) in [(INSTANT, Status::NO_LEADER), (HANDSHAKE_DELAY, NOT_SENT)] {
        let mut client = Http2Client::over(node(Standing::Withdrawn));
        client.pass(HANDSHAKE_DELAY);
        client.send(&window_update(0, 1));
        client.pass(pause);
        let watch = client.open(WATCH, &[GO, REQUIRES_LEADER]);
        client.assert_status(watch, &status);
    }
}

#[test]
fn a_client_of_the_gateway_is_told_once_and_then_closed() {
    for standing in [Standing::Leaderless, Standing::Withdrawn] {
        let mut connection = node(standing);
        connection.send("POST /v3/kv/put HTTP/1.1\r\n\r\n".repeat(2).as_bytes());
        let errors = String::from_utf8_lossy(&connection.read()).matches("HTTP/1.1 503").count();
        let expected = if standing == Standing::Withdrawn { (1, true) } else { (2, false) };
        assert_eq!((errors, connection.is_closed()), expected);
    }
}
