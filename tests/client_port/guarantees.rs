//! Guarantees for Redis clients that need a specific order of events to test: atomic reads, WATCH, expiry, and late
//! messages.

use super::harness::*;
use super::redis::{command, server};
use apexkv::clients::limits::ClientLimits;
use apexkv::replica::outcome::Outcome;
use apexkv_client::protocol::Command::Set;
use apexkv_kit::wait_until;
use std::io::Read;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

/// Sends commands together, and returns all their replies.
fn pipeline(client: &mut RawClient, lines: &[&str]) -> String {
    let sent: Vec<u8> = lines.iter().flat_map(|line| command(line)).collect();
    String::from_utf8_lossy(&client.exchange(&sent, false)).into_owned()
}

#[track_caller]
fn expect(client: &mut RawClient, expected: &str) {
    let mut found = vec![0; expected.len()];
    client.read_exact(&mut found).expect("the bytes arrive");
    assert_eq!(String::from_utf8_lossy(&found), expected);
}

/// Whether a transaction commits. One that does not must have no effect.
#[track_caller]
fn commits(client: &mut RawClient) -> bool {
    match &*pipeline(client, &["MULTI", "SET witness 1", "EXEC", "DEL witness"]) {
        "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n:1\r\n" => true,
        "+OK\r\n+QUEUED\r\n*-1\r\n:0\r\n" => false,
        other => panic!("{other:?}"),
    }
}

#[test]
fn mget_never_sees_half_an_mset() {
    let (server, is_done) = (server(), AtomicBool::new(false));
    let (mut reader, mut writer) = (server.connect(), server.connect());
    // The many keys in between give a write time to land between the first and the last lookup.
    let mget = command(&format!("MGET first{} last", " absent".repeat(2_000)));
    assert_eq!(writer.redis("MSET first 0 last 0"), r"+OK\r\n");
    let torn = std::thread::scope(|scope| {
        scope.spawn(|| {
            for number in (1..).take_while(|_| !is_done.load(SeqCst)) {
                assert_eq!(writer.redis(&format!("MSET first {number} last {number}")), r"+OK\r\n");
            }
        });
        let reading = scope.spawn(|| {
            let (mut changes, mut before, began) = (0, String::new(), Instant::now());
            while changes < 100 && began.elapsed() < TIMEOUT {
                let reply = String::from_utf8(reader.exchange(&mget, false)).expect("text");
                let values: Vec<&str> = reply.lines().filter(|line| !line.starts_with(['*', '$'])).collect();
                if values.len() != 2 || values[0] != values[1] {
                    return Some(values.join(" and "));
                }
                changes += usize::from(std::mem::replace(&mut before, values[0].to_owned()) != values[0]);
            }
            None
        });
        let torn = reading.join();
        is_done.store(true, SeqCst);
        torn
    });
    assert_eq!(torn.expect("the reader is served"), None);
}

#[test]
fn a_transaction_runs_again_if_a_key_that_it_only_reads_changes_before_its_entry() {
    let server = server();
    let (mut client, mut other) = (server.connect(), server.connect());
    server.mode(RaftMode::Hold);
    other.queue_bytes(&command("SET source new")).flush();
    server.next_batch();
    client.queue_bytes(&["MULTI", "GET source", "SET target v", "EXEC"].map(command).concat()).flush();
    server.next_batch();
    server.mode(RaftMode::Prompt);
    expect(&mut client, "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$3\r\nnew\r\n+OK\r\n");
}

#[test]
fn a_direct_write_waits_for_the_commands_of_its_client_in_the_executor() {
    let server = super::redis::patient_server();
    let (mut client, mut other) = (server.connect(), server.connect());
    server.mode(RaftMode::Hold);
    other.queue_bytes(&command("INCR n")).flush();
    server.next_batch();
    // INCR waits for its key, and SET is too large to piggyback on it.
    client.queue_bytes(&["INCR n", &format!("SET n {}", "x".repeat(600_000))].map(command).concat()).flush();
    wait_until("SET has arrived", || server.metrics.requests_set.get() == 1);
    // Enough time for a SET that does not wait to reach the log.
    let mut bystander = server.connect();
    (0..50).for_each(|_| assert_eq!(bystander.redis("PING"), r"+PONG\r\n"));
    server.mode(RaftMode::Prompt);
    expect(&mut client, ":2\r\n+OK\r\n");
    assert_eq!(client.redis("STRLEN n"), r":600000\r\n");
}

#[test]
fn a_long_run_of_plain_writes_leaves_the_executor() {
    let server = server();
    // The executor is always still busy when the next commands are dispatched.
    server.mode(RaftMode::Slow(Duration::from_millis(100)));
    let (mut client, lines) = (server.connect(), [vec!["INCR n"], vec!["SET k v"; 3_000]].concat());
    assert_eq!(pipeline(&mut client, &lines), format!(":1\r\n{}", "+OK\r\n".repeat(3_000)));
    // The executor makes one entry of many writes to a key; on the direct path each has its own.
    let entries = version(&server.connect().call(Set, b"last", b""));
    assert!(entries > 3_000 - 1_024, "{entries} entries");
}

#[test]
fn exec_does_nothing_if_one_of_its_scripts_is_missing() {
    let server = server();
    let mut client = server.connect();
    let replies = pipeline(
        &mut client,
        &["MULTI", "SET before 1", &format!("EVALSHA {} 0", "0".repeat(40)), "SET after 1", "EXEC"],
    );
    assert!(
        replies.starts_with(&format!("+OK\r\n{}-EXECABORT ", "+QUEUED\r\n".repeat(3))) && replies.contains("NOSCRIPT"),
        "{replies}"
    );
    assert_eq!(client.redis("EXISTS before after"), r":0\r\n");
}

#[test]
fn watch_sees_a_key_that_one_entry_creates_and_removes() {
    let server = server();
    let (mut client, mut other) = (server.connect(), server.connect());
    for (key, is_watched) in [("watched", true), ("other", false)] {
        assert_eq!(client.redis("WATCH watched"), r"+OK\r\n");
        let replies = pipeline(&mut other, &["MULTI", &format!("SET {key} 1"), &format!("DEL {key}"), "EXEC"]);
        assert!(replies.ends_with("*2\r\n+OK\r\n:1\r\n"), "{replies}");
        assert_eq!(commits(&mut client), !is_watched, "{key}");
    }
}

#[test]
fn exec_does_nothing_after_a_refused_watch() {
    let server = server();
    let mut client = server.connect();
    let too_many: String = (0..25_001).map(|number| format!(" {number}")).collect();
    for keys in [&format!(" a {}", "k".repeat(70_000)), &too_many] {
        for others in [None, Some("WATCH valid")] {
            others.iter().for_each(|watch| assert_eq!(client.redis(watch), r"+OK\r\n"));
            let reply = client.redis(&format!("WATCH{keys}"));
            assert!(reply.starts_with("-ERR "), "{reply}");
            others.iter().for_each(|watch| assert_eq!(client.redis(watch), r"+OK\r\n"));
            assert!(!commits(&mut client), "after {reply}");
            assert!(commits(&mut client), "EXEC ends the watch");
        }
        assert!(pipeline(&mut client, &[&format!("WATCH{keys}"), "UNWATCH"]).starts_with("-ERR "));
        assert!(commits(&mut client), "so does UNWATCH");
    }
}

#[test]
fn a_key_that_is_watched_again_counts_once_and_from_its_first_watch() {
    let server = server();
    let mut client = server.connect();
    // Seventy different keys of this length would exceed the limit.
    let key = format!(" {}", "k".repeat(60_000));
    assert_eq!(client.redis(&format!("WATCH{}", key.repeat(70))), r"+OK\r\n");
    for _ in 0..70 {
        assert_eq!(client.redis(&format!("WATCH{key}")), r"+OK\r\n");
    }
    assert!(commits(&mut client));
    assert_eq!(pipeline(&mut client, &["WATCH k", "SET k v", "WATCH k"]), "+OK\r\n".repeat(3));
    assert!(!commits(&mut client));
}

/// If the removal were lost in a failover, the next leader might serve the key again, because its leader time may be
/// behind.
#[test]
fn an_expired_key_is_absent_only_once_its_removal_has_committed() {
    let server = server();
    let (mut client, mut other) = (server.connect(), server.connect());
    assert_eq!(client.redis("SET k v EX 100"), r"+OK\r\n");
    server.time.publish(1, 1_000_000, Instant::now());
    server.mode(RaftMode::HoldWrites);
    let (held, confirmed) = (server.batches_received(), server.confirmed());
    client.queue_bytes(&["MULTI", "GET k", "EXEC"].map(command).concat()).flush();
    wait_until("the transaction has run", || (server.batches_received(), server.confirmed()) != (held, confirmed));
    assert_eq!(
        (server.batches_received(), server.confirmed()),
        (held + 1, confirmed),
        "it needs an entry, not ReadIndex"
    );
    assert_eq!(pipeline(&mut other, &["GET k", "MGET k"]), "$1\r\nv\r\n*1\r\n$1\r\nv\r\n");
    server.mode(RaftMode::Prompt);
    expect(&mut client, "+OK\r\n+QUEUED\r\n*1\r\n$-1\r\n");
    assert_eq!(other.redis("GET k"), r"$-1\r\n");
}

#[test]
fn expired_keys_do_not_make_a_large_read_too_large() {
    let server = TestServer::with(ClientLimits { redis_timeout: Duration::from_secs(60), ..ClientLimits::default() });
    server.time.publish(1, 1_000, Instant::now());
    server.serve_early();
    let mut client = server.connect();
    assert_eq!(pipeline(&mut client, &["SET 7 v EX 100", "SET 4999 v EX 100", "SET 8 v"]), "+OK\r\n".repeat(3));
    server.time.publish(1, 1_000_000, Instant::now());
    let exists: String = (0..5_000).map(|key| format!(" {key}")).collect();
    assert_eq!(pipeline(&mut client, &["MULTI", &format!("EXISTS{exists}"), "EXEC"]), "+OK\r\n+QUEUED\r\n*1\r\n:1\r\n");
}

#[test]
fn a_script_cannot_store_more_than_the_longest_value() {
    let server = TestServer::with(ClientLimits { value_bytes_max: 1_024, ..ClientLimits::default() });
    server.time.publish(1, 1_000, Instant::now());
    server.serve_early();
    let mut client = server.connect();
    for call in ["'SET','k'", "'SETNX','k'", "'SETEX','k',9", "'MSET','k'", "'MSETNX','k'", "'GETSET','k'"] {
        let reply = client.redis(&format!("EVAL redis.call({call},string.rep('x',1025)) 0"));
        assert!(reply.contains("--max-value-bytes"), "{call}: {reply}");
    }
    assert_eq!(client.redis("EXISTS k"), r":0\r\n");
    assert_eq!(
        pipeline(&mut client, &["EVAL redis.call('SET','k',string.rep('x',1024)) 0", "STRLEN k"]),
        "$-1\r\n:1024\r\n"
    );
}

/// A script releases a lock and notifies the waiters. They must get the message even if the script's own client has
/// timed out.
#[test]
fn a_transaction_that_commits_after_its_timeout_still_publishes() {
    for (end, expected) in [(RaftMode::Prompt, "late"), (RaftMode::Refuse(Outcome::NotLeader { leader: None }), "next")]
    {
        let server =
            TestServer::with(ClientLimits { redis_timeout: Duration::from_secs(1), ..ClientLimits::default() });
        server.serve_early();
        let (mut subscriber, mut client) = (server.connect(), server.connect());
        subscriber.redis("SUBSCRIBE c");
        server.mode(RaftMode::Hold);
        for line in ["MULTI", "SET k 1", "PUBLISH c late"] {
            client.redis(line);
        }
        let reply = client.redis("EXEC");
        assert!(reply.starts_with("-UNKNOWN "), "{reply}");
        assert_eq!(server.next_batch().deadline_ms, u32::MAX, "the executor waits for the outcome");
        // This command has the same key, so it runs only after the first entry is answered.
        server.mode(end);
        client.redis("INCR k");
        server.next_batch();
        server.mode(RaftMode::Prompt);
        wait_until("a later message is sent", || {
            client.redis("EVAL return(redis.call('publish','c','next')) 0") == r":1\r\n"
        });
        expect(&mut subscriber, &format!("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$4\r\n{expected}\r\n"));
    }
}

#[test]
fn messages_have_the_protocol_version_of_the_last_hello() {
    let server = server();
    let (mut subscriber, mut sender) = (server.connect(), server.connect());
    for line in ["HELLO 3", "SUBSCRIBE c", "PSUBSCRIBE c*"] {
        subscriber.redis(line);
    }
    for kind in ['>', '*'] {
        assert_eq!(sender.redis("PUBLISH c m"), r":2\r\n");
        expect(&mut subscriber, &format!("{kind}3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\nm\r\n"));
        expect(&mut subscriber, &format!("{kind}4\r\n$8\r\npmessage\r\n$2\r\nc*\r\n$1\r\nc\r\n$1\r\nm\r\n"));
        if kind == '>' {
            assert!(subscriber.redis("HELLO 2").starts_with('*'));
        }
    }
}
