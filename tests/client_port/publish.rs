//! Pub/sub, on the leader and through a follower.

use super::harness::*;
use super::redis::{command, server};
use apexkv::clients::limits::ClientLimits;
use apexkv_client::protocol::Command::Get;
use apexkv_kit::resp::array;
use apexkv_kit::wait_until;
use std::io::{ErrorKind, Read, Write};
use std::time::Duration;

impl RawClient {
    /// Receives exactly these bytes.
    fn expect(&mut self, expected: &str) {
        let mut found = vec![0; expected.len()];
        let received = self.socket.read_exact(&mut found);
        assert!(
            received.is_ok() && found == expected.as_bytes(),
            "{received:?}: {} instead of {expected:?}",
            found.escape_ascii()
        );
    }

    fn send(&mut self, line: &str) -> &mut RawClient {
        self.queue_bytes(&command(line)).flush();
        self
    }
}

/// Runs `test` with clients of the leader, and again with clients of a follower.
fn at_both(test: impl Fn(&TestServer, &dyn Fn() -> RawClient)) {
    let leader = server();
    test(&leader, &|| leader.connect());
    let (leader, follower) = (server(), TestServer::start());
    follower.follow(Some(leader.address));
    test(&leader, &|| follower.connect());
}

#[test]
fn messages_reach_their_subscribers() {
    at_both(|_, connect| {
        let (mut listener, mut other) = (connect(), connect());
        listener
            .send("SUBSCRIBE c d")
            .expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nd\r\n:2\r\n");
        listener.send("PSUBSCRIBE c*").expect("*3\r\n$10\r\npsubscribe\r\n$2\r\nc*\r\n:3\r\n");
        wait_until("both subscriptions have begun", || other.redis("PUBSUB NUMPAT") == r":1\r\n");
        assert_eq!(other.redis("PUBLISH c m"), r":2\r\n");
        listener.expect(
            "*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n*4\r\n$8\r\npmessage\r\n$2\r\nc*\r\n$1\r\nc\r\n$1\r\nm\r\n",
        );
        assert_eq!(other.redis("PUBSUB CHANNELS d*"), r"*1\r\n$1\r\nd\r\n");
        assert_eq!(other.redis("PUBSUB NUMSUB c x"), r"*4\r\n$1\r\nc\r\n:1\r\n$1\r\nx\r\n:0\r\n");
        assert_eq!(other.redis("PUBSUB NUMPAT"), r":1\r\n");
        listener.send("PING").expect("*2\r\n$4\r\npong\r\n$0\r\n\r\n");
        listener.send("GET k").expect(
            "-ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed",
        );
        listener.expect(" in this context\r\n");
        listener.send("PUNSUBSCRIBE").expect("*3\r\n$12\r\npunsubscribe\r\n$2\r\nc*\r\n:2\r\n");
        listener.send("UNSUBSCRIBE x").expect("*3\r\n$11\r\nunsubscribe\r\n$1\r\nx\r\n:2\r\n");
        listener.send("RESET").expect("+RESET\r\n");
        assert_eq!(other.redis("PUBLISH c m"), r":0\r\n");
        listener.send("GET k").expect("$-1\r\n");
    });
}

#[test]
fn a_subscriber_of_version_3_may_send_everything() {
    at_both(|_, connect| {
        let mut client = connect();
        client.redis("HELLO 3");
        client.queue_bytes(&["SET k v", "SUBSCRIBE c", "GET k", "PUBLISH c m"].map(command).concat()).flush();
        client.expect(
            "+OK\r\n>3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n$1\r\nv\r\n:1\r\n>3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n\
             m\r\n",
        );
    });
}

/// Locks are often released by a script that notifies the waiters.
#[test]
fn scripts_and_transactions_send_messages() {
    at_both(|_, connect| {
        let (mut listener, mut sender) = (connect(), connect());
        listener.send("SUBSCRIBE c").expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
        wait_until("the subscription has begun", || sender.redis("PUBSUB NUMSUB c").ends_with(r":1\r\n"));
        let script = "redis.call('set', KEYS[1], 1) return redis.call('publish', 'c', 'one')";
        assert_eq!(sender.redis(&format!("EVAL \"{script}\" 1 k")), r":1\r\n");
        listener.expect("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$3\r\none\r\n");
        assert_eq!(sender.redis("MULTI"), r"+OK\r\n");
        assert_eq!(sender.redis("PUBLISH c two"), r"+QUEUED\r\n");
        assert_eq!(sender.redis("EXEC"), r"*1\r\n:1\r\n");
        listener.expect("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$3\r\ntwo\r\n");
    });
}

/// A subscriber that is notified of a change must be able to read it.
#[test]
fn a_message_is_sent_after_the_earlier_writes_of_its_sender() {
    let server = server();
    let (mut listener, mut sender) = (server.connect(), server.connect());
    listener.send("SUBSCRIBE c").expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    server.mode(RaftMode::HoldWrites);
    sender.send("SET k v");
    server.next_batch();
    let before = server.metrics.requests_ping.get();
    sender.send("PUBLISH c m");
    wait_until("PUBLISH has arrived", || server.metrics.requests_ping.get() > before);
    listener.socket.set_read_timeout(Some(Duration::from_millis(100))).expect("an option");
    let early = listener.socket.read(&mut [0]);
    assert!(early.as_ref().is_err_and(|error| error.kind() == ErrorKind::WouldBlock), "{early:?}");
    listener.socket.set_read_timeout(Some(TIMEOUT)).expect("an option");
    server.mode(RaftMode::Prompt);
    listener.expect("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n");
    assert_eq!(server.connect().call(Get, b"k", b""), ok(b"v"));
}

#[test]
fn subscribers_are_closed_when_another_node_leads() {
    let (old, follower) = (server(), TestServer::start());
    follower.follow(Some(old.address));
    let mut clients = [old.connect(), follower.connect()];
    for client in &mut clients {
        client.send("SUBSCRIBE c").expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    }
    let new = server();
    follower.follow(Some(new.address));
    // A paused leader closes nothing, so the follower must close its client's connection itself.
    for client in clients.iter_mut().rev() {
        client.expect_end();
        old.serve_in(2);
    }
    let mut client = follower.connect();
    client.send("SUBSCRIBE c").expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    wait_until("the next leader knows the subscription", || new.connect().redis("PUBLISH c m") == r":1\r\n");
}

#[test]
fn subscribers_that_are_never_silent_learn_of_the_next_leader() {
    let (old, follower, new) = (server(), TestServer::start(), server());
    follower.follow(Some(old.address));
    let mut clients = [old.connect(), follower.connect()];
    for client in &mut clients {
        client.redis("HELLO 3");
        client.send("SUBSCRIBE c").expect(">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    }
    follower.follow(Some(new.address));
    for client in clients.iter_mut().rev() {
        wait_until("the connection ends", || {
            let sent = client.socket.write_all(&command("PING"));
            sent.is_err() || !matches!(client.socket.read(&mut [0; 64]), Ok(1..))
        });
        old.serve_in(2);
    }
}

#[test]
fn a_subscription_changes_nothing_for_watched_keys() {
    at_both(|leader, connect| {
        let mut client = connect();
        client.redis("HELLO 3");
        assert_eq!(client.redis("WATCH w"), r"+OK\r\n");
        client.send("SUBSCRIBE c").expect(">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
        assert_eq!(leader.connect().redis("SET w 1"), r"+OK\r\n");
        client.queue_bytes(&["MULTI", "SET w 2", "EXEC"].map(command).concat()).flush();
        client.expect("+OK\r\n+QUEUED\r\n_\r\n");
    });
}

/// Libraries send UNSUBSCRIBE to clean up a connection.
#[test]
fn an_unsubscribe_without_subscriptions_does_not_tie_the_connection_to_the_leader() {
    let (old, new, follower) = (server(), server(), TestServer::start());
    follower.follow(Some(old.address));
    let mut client = follower.connect();
    assert_eq!(client.redis("UNSUBSCRIBE"), r"*3\r\n$11\r\nunsubscribe\r\n$-1\r\n:0\r\n");
    assert_eq!(client.redis("INCR n"), r":1\r\n");
    follower.follow(Some(new.address));
    assert_eq!(client.redis("INCR n"), r":1\r\n");
}

#[test]
fn a_message_does_not_evict_a_client_that_is_reading_a_large_reply() {
    let server = server();
    let (mut listener, mut sender) = (server.connect(), server.connect());
    assert_eq!(sender.exchange(&array(&[b"SET", b"k", &vec![7; 6_000_000]]), false), b"+OK\r\n");
    listener.redis("HELLO 3");
    listener.send("SUBSCRIBE c").expect(">3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    listener.queue_bytes(&["MULTI", "GET k", "GET k", "GET k", "EXEC"].map(command).concat()).flush();
    wait_until("the reply waits for the client", || server.metrics.client_sends_blocked.get() > 0);
    assert_eq!(sender.redis("PUBLISH c m"), r":1\r\n");
    let mut reply =
        vec![0; "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n*3\r\n".len() + 3 * (6_000_000 + "$6000000\r\n\r\n".len())];
    listener.socket.read_exact(&mut reply).expect("the whole reply");
    listener.expect(">3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n");
}

#[test]
fn a_subscriber_that_reads_nothing_blocks_no_publisher() {
    let server = TestServer::with(ClientLimits { unsent_bytes_total: 4 << 20, ..ClientLimits::default() });
    server.serve_early();
    let (mut listener, mut sender) = (server.connect(), server.connect());
    listener.send("SUBSCRIBE c").expect("*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
    let message = vec![7; 500_000];
    wait_until("the subscriber is closed", || {
        sender.exchange(&array(&[b"PUBLISH", b"c", &message]), false) == b":0\r\n"
    });
    listener.wait_for_end();
}

#[test]
fn a_subscriber_may_go_on_subscribing_long_before_it_reads() {
    let redis_timeout = Duration::from_secs(60);
    let server =
        TestServer::with(ClientLimits { redis_timeout, stall_time: Duration::ZERO, ..ClientLimits::default() });
    server.serve_early();
    let mut listener = server.connect();
    let mut sender = server.connect();
    let payload = "m".repeat(2_000_000);
    for channel in (1..=8).map(|number| number.to_string()) {
        listener.send(&format!("SUBSCRIBE {channel}"));
        wait_until("it has subscribed", || sender.redis(&format!("PUBSUB NUMSUB {channel}")).ends_with(r":1\r\n"));
        assert_eq!(sender.exchange(&array(&[b"PUBLISH", channel.as_bytes(), payload.as_bytes()]), false), b":1\r\n");
    }
    for channel in 1..=8 {
        listener.expect(&format!("*3\r\n$9\r\nsubscribe\r\n$1\r\n{channel}\r\n:{channel}\r\n"));
        listener.expect(&format!("*3\r\n$7\r\nmessage\r\n$1\r\n{channel}\r\n$2000000\r\n{payload}\r\n"));
    }
}
