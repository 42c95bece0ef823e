//! Redis clients of a follower that uses the legacy relay. Every command gets a reply, whatever happens to the leader.

use super::harness::*;
use super::redis::{command, server};
use apexkv::clients::limits::ClientLimits;
use apexkv::replica::outcome::Outcome;
use apexkv_kit::resp::array;
use apexkv_kit::wait_until;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::time::{Duration, Instant};

/// Starts a node that follows `leader`.
fn follower_of(leader: &TestServer) -> TestServer {
    let follower = TestServer::start();
    follower.follow(Some(leader.address));
    follower
}

/// Starts a server with this command timeout.
fn with_timeout(redis_timeout: Duration) -> TestServer {
    TestServer::with(ClientLimits { redis_timeout, ..ClientLimits::default() })
}

/// Sends a command, and returns its reply together with all outstanding ones.
fn replies(client: &mut RawClient, line: &str) -> String {
    client.exchange(&command(line), false).escape_ascii().to_string()
}

#[test]
fn a_follower_answers_as_the_leader_does() {
    let leader = server();
    let follower = follower_of(&leader);
    let mut client = follower.connect();
    let lines = [
        "SET n 5",
        "INCR n",
        "PING",
        "GET n",
        "CLIENT GETREDIR",
        "HELLO 3",
        "MGET n none",
        "TTL none",
        "NOSUCH",
        "DEL n none",
        "GET n",
    ];
    let sent: Vec<u8> = lines.iter().flat_map(|line| command(line)).collect();
    let found = client.exchange(&sent, false);
    let one = r"+OK\r\n:6\r\n+PONG\r\n$1\r\n6\r\n:-1\r\n%7\r\n";
    let rest = r"*2\r\n$1\r\n6\r\n_\r\n:-2\r\n-ERR unknown command 'NOSUCH', with args beginning with: \r\n:1\r\n_\r\n";
    let found = found.escape_ascii().to_string().replace(r"\'", "'");
    assert!(found.starts_with(one) && found.ends_with(rest), "{found}");
    assert_eq!(client.redis("DBSIZE"), r":0\r\n");
}

#[test]
fn transactions_and_scripts_pass_as_one() {
    let (leader, next) = (server(), server());
    let follower = follower_of(&leader);
    let mut client = follower.connect();
    let mut expect = |lines: &[&str], expected: &str| {
        let sent: Vec<u8> = lines.iter().flat_map(|line| command(line)).collect();
        let found = client.queue_bytes(&sent).socket.try_clone().expect("a descriptor");
        client.flush();
        let mut bytes = vec![0; expected.len()];
        (&found).read_exact(&mut bytes).expect("replies");
        assert_eq!(String::from_utf8_lossy(&bytes), expected, "{lines:?}");
    };
    let queued = "+OK\r\n+QUEUED\r\n+QUEUED\r\n";
    expect(&["MULTI", "INCR n", "GET n", "EXEC"], &format!("{queued}*2\r\n:1\r\n$1\r\n1\r\n"));
    expect(&["EVAL \"return redis.call('incrby', KEYS[1], ARGV[1])\" 1 n 5"], ":6\r\n");
    expect(
        &["WATCH n", "GET n", "MULTI", "INCR n", "GET n", "EXEC"],
        &format!("+OK\r\n$1\r\n6\r\n{queued}*2\r\n:7\r\n$1\r\n7\r\n"),
    );
    // Another client changes the key.
    expect(&["WATCH n"], "+OK\r\n");
    assert_eq!(leader.connect().redis("SET n 1"), r"+OK\r\n");
    expect(&["MULTI", "INCR n", "GET n", "EXEC"], &format!("{queued}*-1\r\n"));
    // The client gives the watch up.
    expect(&["WATCH n", "UNWATCH"], "+OK\r\n+OK\r\n");
    assert_eq!(leader.connect().redis("SET n 2"), r"+OK\r\n");
    expect(&["MULTI", "INCR n", "GET n", "EXEC"], &format!("{queued}*2\r\n:3\r\n$1\r\n3\r\n"));
    // The next leader knows of no watch.
    expect(&["WATCH n"], "+OK\r\n");
    follower.follow(Some(next.address));
    expect(&["GET n", "MULTI", "INCR n", "GET n", "EXEC"], &format!("$-1\r\n{queued}*-1\r\n"));
    expect(&["MULTI", "INCR n", "GET n", "EXEC"], &format!("{queued}*2\r\n:1\r\n$1\r\n1\r\n"));
}

#[test]
fn exec_runs_only_if_the_leader_has_seen_every_watch() {
    let (leader, next) = (server(), server());
    let follower = follower_of(&leader);
    let mut client = follower.connect();
    let exec = |client: &mut RawClient| {
        let replies = client.exchange(&["MULTI", "SET result 1", "EXEC"].map(command).concat(), false);
        String::from_utf8_lossy(&replies).lines().last().expect("replies").to_owned()
    };
    for line in ["WATCH a b a", "WATCH a"] {
        assert_eq!(client.redis(line), r"+OK\r\n");
    }
    assert_eq!(exec(&mut client), "+OK", "a key may be watched twice");
    assert_eq!(client.redis("WATCH a"), r"+OK\r\n");
    assert!(client.redis(&format!("WATCH {}", "k".repeat(70_000))).starts_with("-ERR "));
    assert_eq!(exec(&mut client), "*-1", "a WATCH was refused");
    assert_eq!(client.redis("WATCH a"), r"+OK\r\n");
    follower.follow(Some(next.address));
    assert_eq!(client.redis("WATCH a"), r"+OK\r\n");
    assert_eq!(exec(&mut client), "*-1", "the key may have changed between the two");
    assert_eq!(exec(&mut client), "+OK");
}

#[test]
fn many_and_large_commands_pass_in_both_directions() {
    let leader = server();
    let follower = follower_of(&leader);
    let mut client = follower.connect();
    let value: Vec<u8> = (0..3_000_000_u32).map(|number| (number % 251) as u8).collect();
    let bulk = [format!("${}\r\n", value.len()).as_bytes(), &value, b"\r\n"].concat();
    assert_eq!(client.exchange(&array(&[b"SET", b"k", &value]), false), b"+OK\r\n");
    let sent: Vec<u8> =
        ["STRLEN k", "GET k", "GET k", "GETRANGE k 0 0"].iter().flat_map(|line| command(line)).collect();
    assert!(client.exchange(&sent, false) == [b":3000000\r\n", &bulk[..], &bulk, b"$1\r\n\0\r\n"].concat());
    let sent: Vec<u8> = (0..20_000).flat_map(|_| command("INCR n")).collect();
    let counted = |first: u32| (first..first + 20_000).map(|number| format!(":{number}\r\n")).collect::<String>();
    assert!(client.exchange(&sent, false) == counted(1).as_bytes());
    assert!(
        client.exchange("INCR n\r\n".repeat(20_000).as_bytes(), false) == counted(20_001).as_bytes(),
        "inline commands"
    );
}

#[test]
fn a_command_waits_for_a_leader_until_its_timeout() {
    let leader = server();
    let follower = TestServer::start();
    let mut client = follower.connect();
    for line in ["INCR n", "GET n"] {
        let began = Instant::now();
        assert!(client.redis(line).starts_with("-NOLEADER "));
        assert!(began.elapsed() >= Duration::from_millis(800), "it has waited only {:?}", began.elapsed());
    }
    client.queue_bytes(&command("INCR n")).flush();
    follower.follow(Some(leader.address));
    assert_eq!(replies(&mut client, "INCR n"), r":1\r\n:2\r\n");
}

/// The first leader is paused and another is elected, so the connection to the first stays open.
#[test]
fn a_write_without_an_answer_is_not_sent_again_and_a_read_is() {
    let (old, new) = (server(), server());
    let follower = follower_of(&old);
    for (commands, expected) in [
        (&["INCR n"][..], &["-UNKNOWN "][..]),
        (&["GET n"], &["$-1"]),
        // A read before the write could see it if it were resent.
        (&["GET n", "SET n 1 NX", "GET n"], &["-NOLEADER ", "-UNKNOWN ", "$-1"]),
    ] {
        old.mode(RaftMode::Hold);
        follower.follow(Some(old.address));
        let mut client = follower.connect();
        client.queue_bytes(&commands.iter().flat_map(|line| command(line)).collect::<Vec<_>>()).flush();
        if commands != ["GET n"] {
            old.next_batch();
        } else {
            wait_until("the old leader has the read", || old.metrics.requests_get.get() > 0);
        }
        follower.follow(Some(new.address));
        let replies = replies(&mut client, "STRLEN n");
        let replies: Vec<&str> = replies.split_inclusive(r"\r\n").collect();
        assert_eq!(replies.len(), expected.len() + 1, "{commands:?}: {replies:?}");
        assert!(
            replies.iter().zip(expected).all(|(reply, expected)| reply.starts_with(expected)),
            "{commands:?}: {replies:?}"
        );
        assert_eq!(replies[expected.len()], r":0\r\n", "the next leader has got no write");
        old.mode(RaftMode::Prompt);
    }
}

#[test]
fn a_silent_leader_leaves_the_outcome_of_writes_unknown() {
    let leader = server();
    let follower = follower_of(&leader);
    let mut client = follower.connect();
    assert_eq!(client.redis("INCR n"), r":1\r\n");
    leader.mode(RaftMode::Hold);
    let replies =
        String::from_utf8_lossy(&client.exchange(&["INCR n", "GET n"].map(command).concat(), false)).into_owned();
    let codes: Vec<&str> = replies.lines().filter_map(|reply| reply.split(' ').next()).collect();
    // The read's error depends on whose timeout ends first.
    assert!(matches!(codes[..], ["-UNKNOWN", "-OVERLOAD" | "-NOLEADER"]), "{replies}");
    assert_eq!(leader.metrics.connections_accepted.get(), 1, "both share one timeout, so the read is not sent again");
    leader.mode(RaftMode::Prompt);
    // The late reply must not be taken for that of a later command.
    assert!(client.redis("GET n").starts_with("$1"));
}

#[test]
fn what_a_leader_refuses_goes_to_the_next_one() {
    let (old, new) = (server(), server());
    let follower = follower_of(&old);
    let mut client = follower.connect();
    old.mode(RaftMode::Refuse(Outcome::NotLeader { leader: None }));
    client.queue_bytes(&["INCR n", "INCR n"].map(command).concat()).flush();
    old.next_batch();
    follower.follow(Some(new.address));
    assert_eq!(replies(&mut client, "GET n"), r":1\r\n:2\r\n$1\r\n2\r\n");
}

#[test]
fn a_leader_that_stops_leaves_no_trace() {
    let new = super::redis::patient_server();
    for _ in 0..20 {
        let old = server();
        let follower = with_timeout(Duration::from_secs(60));
        follower.follow(Some(old.address));
        let clients: Vec<_> = (0..8)
            .map(|_| {
                let mut client = follower.connect();
                std::thread::spawn(move || (0..50).map(|_| client.redis("INCR n")).collect::<Vec<_>>())
            })
            .collect();
        wait_until("commands arrive", || old.metrics.responses_ok.get() > 50);
        // As in a leadership transfer: the old leader refuses requests, and exits while the follower still sends to it.
        old.mode(RaftMode::Refuse(Outcome::NotLeader { leader: None }));
        drop(old);
        follower.follow(Some(new.address));
        for client in clients {
            let replies = client.join().expect("the connection stays open");
            let wrong = replies.iter().find(|reply| !reply.starts_with(':'));
            assert!(wrong.is_none(), "{wrong:?}");
        }
    }
    assert!(new.metrics.responses_ok.get() > 0, "no command ever went to the new leader");
}

#[test]
fn two_nodes_that_take_each_other_for_the_leader_do_not_talk_for_ever() {
    let (one, other) = (TestServer::start(), TestServer::start());
    one.follow(Some(other.address));
    other.follow(Some(one.address));
    one.mode(RaftMode::Refuse(Outcome::NotLeader { leader: None }));
    other.mode(RaftMode::Refuse(Outcome::NotLeader { leader: None }));
    let mut client = one.connect();
    assert!(client.redis("INCR n").starts_with("-NOLEADER "));
    assert_eq!(one.metrics.connections_accepted.get(), 1, "the other node has passed the command back");
}

#[test]
fn a_client_learns_that_the_leader_is_at_its_connection_limit() {
    let leader = TestServer::with(ClientLimits {
        connections_max: 1,
        idle_time: Duration::from_secs(60),
        ..ClientLimits::default()
    });
    leader.serve_early();
    let mut first = leader.connect();
    assert_eq!(first.redis("PING"), r"+PONG\r\n");
    let follower = follower_of(&leader);
    let reply = follower.connect().redis("GET n");
    assert!(reply.starts_with("-OVERLOAD ") && reply.contains("max number of clients"), "{reply}");
}

/// The only case in which the client's connection is closed: half a reply cannot be taken back.
#[test]
fn a_reply_that_breaks_off_ends_the_connection() {
    let (leader, follower) = (with_timeout(TIMEOUT), with_timeout(TIMEOUT));
    leader.serve_early();
    follower.follow(Some(leader.address));
    let value = vec![7; 16_000_000];
    assert_eq!(leader.connect().exchange(&array(&[b"SET", b"k", &value]), false), b"+OK\r\n");
    let mut client = follower.connect();
    client.queue_bytes(&command("GET k")).flush();
    let mut start = [0; 100_000];
    client.socket.read_exact(&mut start).expect("the reply begins");
    drop(leader);
    client.wait_for_end();
}

/// Sending half of such a reply would force a close, and the client's library would resend the write.
#[test]
fn a_large_reply_to_a_write_that_breaks_off_keeps_the_connection_open() {
    let (leader, next) = (apexkv_kit::ports::listener(), server());
    let follower = TestServer::start();
    follower.follow(Some(leader.local_addr().expect("bound")));
    let mut client = follower.connect();
    client.queue_bytes(&command("GETDEL k")).flush();
    let (mut upstream, _) = leader.accept().expect("the follower connects");
    let mut receive =
        |size: usize| upstream.read_exact(&mut vec![0; size]).map(|()| upstream.try_clone().expect("a descriptor"));
    receive(command("APEXKV RELAY 2").len()).expect("the greeting").write_all(b"+OK\r\n").expect("sent");
    let mut upstream = receive(command("GETDEL k").len()).expect("the command");
    upstream.write_all(&[b"$1000000\r\n", &[7; 500_000][..]].concat()).expect("sent");
    upstream.shutdown(Shutdown::Both).expect("closed");
    follower.follow(Some(next.address));
    let found = replies(&mut client, "GET k");
    assert!(found.starts_with("-UNKNOWN ") && found.ends_with(r"\r\n$-1\r\n"), "{found}");
}

/// The leader's replies are those of release 0.1.0.
#[test]
fn a_command_that_the_leader_lacks_names_the_upgrade() {
    let leader = apexkv_kit::ports::listener();
    let follower = TestServer::start();
    follower.follow(Some(leader.local_addr().expect("bound")));
    let unknown = "-ERR unknown command 'SETBIT', with args beginning with: 'k' '1' '1' \r\n";
    let aborted = format!("+OK\r\n{unknown}-EXECABORT Transaction discarded because of previous errors.\r\n");
    let immutable = "-ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - can't set \
                     immutable config\r\n";
    let cases: [(&[&str], &str, bool); 5] = [
        (&["SETBIT k 1 1"], unknown, true),
        (&["MULTI", "SETBIT k 1 1", "EXEC"], &aborted, true),
        (&["CONFIG SET notify-keyspace-events AK"], immutable, true),
        (
            &["CONFIG SET pop-redelivery yes"],
            "-ERR Unknown option or number of arguments for CONFIG SET - 'pop-redelivery'\r\n",
            true,
        ),
        (&["EVAL script 0"], unknown, false),
    ];
    for (lines, answer, names_upgrade) in cases {
        let (mut client, sent): (_, Vec<u8>) =
            (follower.connect(), lines.iter().flat_map(|line| command(line)).collect());
        client.queue_bytes(&sent).flush();
        let (mut upstream, _) = leader.accept().expect("the follower connects");
        for (request, reply) in [(command("APEXKV RELAY 2"), "+OK\r\n"), (sent, answer)] {
            upstream
                .read_exact(&mut vec![0; request.len()])
                .and_then(|()| upstream.write_all(reply.as_bytes()))
                .expect("it is open");
        }
        let found = replies(&mut client, "PING");
        assert_eq!(found.ends_with(r"run `apexkv-client upgrade`\r\n+PONG\r\n"), names_upgrade, "{lines:?}: {found}");
    }
}

#[test]
fn a_script_cannot_say_that_it_was_not_run() {
    let leader = server();
    let follower = follower_of(&leader);
    let mut client = follower.connect();
    let not_done = [
        "NOLEADER no node leads ApexKV yet, or its leader does not answer; nothing was done, try again",
        "CLOSED nothing behind this reply was done",
    ];
    for (number, text) in (1..).zip(not_done) {
        let script = format!("redis.call('incr', 'n') return redis.error_reply('{text}')");
        assert_eq!(
            client.exchange(&array(&[b"EVAL", script.as_bytes(), b"0"]), false),
            format!("-ERR {text}\r\n").as_bytes()
        );
        assert_eq!(client.redis("GET n"), format!(r"$1\r\n{number}\r\n"));
    }
}

#[test]
fn a_watch_outlasts_a_pause() {
    let leader = server();
    let idle_time = Duration::from_millis(50);
    let follower = TestServer::with(ClientLimits { idle_time, ..ClientLimits::default() });
    follower.follow(Some(leader.address));
    let mut client = follower.connect();
    assert_eq!(client.redis("WATCH w"), r"+OK\r\n");
    // The client is idle.
    std::thread::sleep(4 * idle_time);
    let sent = ["MULTI", "SET w 1", "EXEC"].map(command).concat();
    assert_eq!(client.exchange(&sent, false), b"+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n");
}

/// A slow network is no reason to refuse commands.
#[test]
fn the_time_a_client_spends_reading_replies_counts_against_no_timeout() {
    // Far more than the commands themselves take on a busy machine.
    let redis_timeout = Duration::from_secs(3);
    let (leader, follower) = (with_timeout(redis_timeout), with_timeout(redis_timeout));
    leader.serve_early();
    follower.follow(Some(leader.address));
    assert_eq!(leader.connect().exchange(&array(&[b"SET", b"k", &vec![7; 1_000_000]]), false), b"+OK\r\n");
    std::thread::scope(|scope| {
        for (server, line) in [(&leader, "INCR a"), (&follower, "INCR b")] {
            scope.spawn(move || {
                let mut client = server.connect();
                client.queue_bytes(&[command("GET k").repeat(30), command(line)].concat()).flush();
                wait_until("the replies wait for the client", || server.metrics.client_sends_blocked.get() > 0);
                std::thread::sleep(redis_timeout);
                let mut found = vec![0; 30 * (1_000_000 + "$1000000\r\n\r\n".len())];
                client.socket.read_exact(&mut found).expect("all values");
                found.truncate(4);
                client.socket.read_exact(&mut found).expect("a reply");
                assert_eq!(found, b":1\r\n");
            });
        }
    });
}
