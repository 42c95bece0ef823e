//! A connection gets the same output wherever its attachment breaks.

use super::tap::{BATCH, CHECKPOINT, GREETING, OUTPUT, PREAMBLE, Verdict, start};
use crate::clients::blocking::{run_all, shown};
use crate::comparison::replay::{Round, path_of};
use crate::harness::redis::{Redis, Reply, assert_closed, sha_of};
use crate::harness::{Cluster, rounds};
use apexkv_kit::wait_until;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::net::Shutdown;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

pub(super) const SCRIPT: &str = "return(redis.call('INCR','n'))";

/// Each step is a pipeline, with the number of its replies and messages.
const DIALOGUES: [&[(&str, usize)]; 6] = [
    &[
        ("SET a 1; GET a; SETNX a 2; INCR a; SET b 1 EX 99; SET b; MSET c 1 d 2; DEL c d e; DEL c; GET a", 10),
        ("SREM s x; SET a 5; LPOP a; INCR a", 4),
        ("DEL a b c; DEL a; SETNX a 1; SETNX a 2; DEL a", 5),
    ],
    &[
        ("MULTI; INCR a", 2),
        ("SELECT 2; INCRBY a 10", 2),
        ("EXEC; INCR a", 2),
        ("MULTI; NOSUCH; INCR a", 3),
        ("EXEC; MULTI; INCR a; EXEC; MULTI; GET a; EXEC; INCR a", 8),
    ],
    &[
        ("WATCH a; WATCH b; INCR a", 3),
        ("MULTI; INCR c; EXEC; WATCH c", 4),
        ("MULTI; INCR c; EXEC; MULTI; INCR c; EXEC", 6),
    ],
    &[
        ("CLIENT SETNAME ann; SELECT 3; CLIENT REPLY SKIP", 2),
        ("INCR n; EVAL @script 0", 1),
        ("EVALSHA @sha 0; SCRIPT FLUSH", 2),
        ("EVALSHA @sha 0; CLIENT GETNAME; RESET", 3),
        ("GET n", 1),
    ],
    &[
        ("RPUSH q a b; BLPOP q 0; BLMOVE q r LEFT LEFT 0; BLPOP q 0.001; LRANGE r 0 -1", 5),
        ("XGROUP CREATE s g $ MKSTREAM; XREADGROUP GROUP g c BLOCK 1 STREAMS s >", 2),
    ],
    &[
        ("HELLO 3; SUBSCRIBE a; PSUBSCRIBE b*", 3),
        ("PUBLISH a 1", 2),
        ("UNSUBSCRIBE a; PUBLISH a 2", 2),
        ("PUBLISH b 3", 2),
        ("PUNSUBSCRIBE; PUBLISH b 4", 2),
    ],
];

fn converse(mut redis: Redis, dialogue: &[(&str, usize)]) -> Vec<String> {
    let mut transcript = Vec::new();
    for (commands, count) in dialogue.iter().chain(&[("QUIT; SET late 1", 1)]) {
        let commands = commands.replace("@script", SCRIPT).replace("@sha", &sha_of(SCRIPT));
        redis.send(&commands.split("; ").collect::<Vec<_>>()).expect("the connection is open");
        let mut replies: Vec<String> = (0..*count).map(|_| redis.next_wire()).collect();
        // HELLO shows the connection's id, and a message may overtake the reply to its PUBLISH.
        replies.retain(|reply| !reply.contains("proto"));
        replies.sort_by_key(|reply| reply.contains("message"));
        transcript.extend(replies);
    }
    assert_closed(redis);
    transcript
}

#[test]
fn dialogues_stay_the_same_when_the_attachment_breaks_at_every_frame_in_turn() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut direct = cluster.nodes[0].redis();
    let preambles = Arc::new(Mutex::new(BTreeSet::new()));
    for dialogue in DIALOGUES {
        run_all(&mut direct, "FLUSHALL");
        let expected = converse(cluster.nodes[0].redis(), dialogue);
        // A thorough run also breaks the next attachment, at each of its first frames.
        for distance in 0..rounds(1, 10) {
            for broken in 0.. {
                run_all(&mut direct, "FLUSHALL");
                let frames = Arc::new(AtomicUsize::new(0));
                let counter = Arc::clone(&frames);
                let seen = Arc::clone(&preambles);
                tap.set_rule(move |frame| {
                    if frame.kind == PREAMBLE {
                        seen.lock().extend(String::from_utf8_lossy(&frame.payload).lines().map(str::to_owned));
                    }
                    if [broken, broken + distance].contains(&counter.fetch_add(1, SeqCst)) {
                        Verdict::Cut
                    } else {
                        Verdict::Pass
                    }
                });
                assert_eq!(converse(proxy.redis(), dialogue), expected, "frames {broken} and {}", broken + distance);
                assert_eq!(direct.run("GET late"), Reply::Nil);
                if frames.load(SeqCst) <= broken {
                    break;
                }
            }
        }
    }
    let source = include_str!("../../../src/protocols/resp/proxied/records.rs");
    let records = source.lines().filter_map(|line| line.trim().strip_prefix("[b\"")?.split('"').next());
    let untested: Vec<_> = records.filter(|record| !preambles.lock().contains(*record)).collect();
    // `limits` resumes logins, and `pushes` resumes tracking and events. Any new state needs a dialogue.
    assert_eq!(untested, ["login", "client", "events"]);
}

#[test]
fn a_script_is_stored_after_a_reply_that_is_not_in_the_log() {
    let (cluster, _tap, proxy) = start(Cluster::new(1));
    cluster.wait_all_upgraded();
    let mut redis = proxy.redis();
    for (number, before) in ["ECHO x", "TIME", "CLIENT SETNAME ann", "GET a"].into_iter().enumerate() {
        let (found, loaded) = (format!("return({number})"), format!("return(-{number})"));
        run_all(&mut redis, &format!("EVAL {found} 0; EVAL {loaded} 0"));
        let exists = format!("SCRIPT EXISTS {}", sha_of(&found));
        assert_eq!(redis.pipeline(&[before, &exists])[1], Reply::List(vec![Reply::Number(1)]));
        let load = format!("SCRIPT LOAD {loaded}");
        assert_eq!(redis.pipeline(&[before, &load])[1], Reply::Text(sha_of(&loaded)));
    }
}

/// Each exchange breaks at one of its frames: batch, output, preamble or checkpoint. A thorough run tries them all,
/// in all recordings.
#[test]
fn recordings_get_the_replies_of_redis_although_every_exchange_breaks() {
    const FRAMES: usize = 4;
    let folder = std::fs::read_dir(path_of("redis")).expect("the folder exists");
    let all = folder.map(|file| file.expect("the folder is readable").path()).collect();
    let chosen = std::env::var("APEXKV_RECORDING").ok().map(|name| vec![path_of("redis").join(name)]);
    let paths = chosen.unwrap_or(rounds(vec![path_of("redis/newer_mixed.txt")], all));
    let mut resumptions = 0;
    for first in 0..rounds(1, FRAMES) {
        // Each pass needs a new node, because a library's variables outlive FUNCTION FLUSH.
        let (cluster, tap, proxy) = start(Cluster::new(1));
        for path in &paths {
            eprintln!("APEXKV_RECORDING={}", path.display());
            let mut exchange = first;
            run_all(&mut cluster.nodes[0].redis(), "FLUSHALL; FUNCTION FLUSH; SCRIPT FLUSH");
            let mut countdown = None;
            let mut has_lua_state = false;
            tap.set_rule(move |frame| {
                // A function without writes runs again, and the manual warns of its library's variables.
                if frame.kind == BATCH {
                    has_lua_state = frame.find("local n = 0 redis.register_function").is_some();
                }
                let verdict = if countdown == Some(0) && !has_lua_state { Verdict::Cut } else { Verdict::Pass };
                if countdown != Some(0) && frame.advances() {
                    exchange += 1;
                    countdown = Some(exchange % FRAMES);
                } else {
                    countdown = countdown.and_then(|left| left.checked_sub(1));
                }
                verdict
            });
            for round in Round::read_all(path) {
                round.replay(&proxy.address, &proxy.address);
            }
        }
        resumptions += proxy.metric("resumptions_total");
    }
    assert!(resumptions > 100);
}

#[test]
fn a_late_original_does_not_run_after_its_copy() {
    let (_cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    let trap = tap.trap(|frame| frame.kind == BATCH);
    redis.send(&["INCR n"]).expect("the proxy reads");
    let mut original = trap.wait();
    original.from.shutdown(Shutdown::Both).expect("the socket is open");
    assert_eq!(redis.next_wire(), ":1");
    original.deliver();
    wait_until("the old attachment has ended", || shown(&redis.run("CLIENT LIST")).lines().count() == 1);
    assert_eq!(redis.wire("INCR n"), ":2");
}

/// The first attachment gets other commands, of which the log names only the last, as if the leader had refused the rest.
#[test]
fn nothing_runs_from_before_the_last_request_in_the_log() {
    let (_cluster, tap, proxy) = start(Cluster::new(1));
    let mut batches = 0;
    tap.set_rule(move |frame| {
        batches += usize::from(frame.kind == BATCH);
        if batches == 1 && frame.kind == BATCH {
            frame.payload = b"MULTI  \nSET k 2\nEXEC   \n".to_vec();
        }
        if batches == 1 && frame.kind == OUTPUT { Verdict::Cut } else { Verdict::Pass }
    });
    let mut redis = proxy.redis();
    redis.send_bytes(b"SET k 0\nSET k 1\nSET k 2\n").expect("the proxy reads");
    for _ in 0..2 {
        assert!(redis.next_wire().contains("nothing was done"));
    }
    assert_eq!(redis.next_wire(), "*1 +OK");
    assert_eq!(redis.run("GET k"), Reply::text("2"));
}

#[test]
fn a_read_that_is_too_long_for_the_log_never_sees_a_later_write() {
    let (_cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    let value = "x".repeat(2 << 20);
    run_all(&mut redis, &format!("SET k {value}; RPUSH q {value} second"));
    let trap = tap.trap(|frame| frame.has(OUTPUT, "+OK"));
    redis.send(&["GET k", "SET k new"]).expect("the proxy reads");
    drop(trap.wait());
    assert!(redis.receive().is_ok_and(|reply| reply == Reply::text(&value)));
    assert_eq!(redis.next_wire(), "+OK");

    // The log has a reply of a write, of any size.
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    redis.send(&["BLMOVE q r LEFT LEFT 0"]).expect("the proxy reads");
    drop(trap.wait());
    assert!(redis.receive().is_ok_and(|reply| reply == Reply::text(&value)));
}

#[test]
fn a_blocked_command_keeps_its_last_ids_and_its_deadline() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    let mut checkpoints = 0;
    let trap = tap.trap(move |frame| {
        checkpoints += usize::from(frame.advances());
        checkpoints == 2
    });
    redis.send(&["XREAD BLOCK 0 STREAMS s $"]).expect("the proxy reads");
    let held = trap.wait();
    run_all(&mut cluster.nodes[0].redis(), "XADD s 1-1 f v");
    drop(held);
    assert_eq!(shown(&redis.receive().expect("a reply")), "[[s [[1-1 [f v]]]]]");

    // No attachment lasts as long as the timeout.
    tap.set_rule(move |frame| {
        checkpoints = if frame.kind == GREETING { 0 } else { checkpoints + usize::from(frame.advances()) };
        if frame.kind == OUTPUT {
            checkpoints = 0;
        }
        if checkpoints == 2 { Verdict::Cut } else { Verdict::Pass }
    });
    assert_eq!(redis.run("BLPOP q 1.5"), Reply::Nil);
}

#[test]
fn a_subscriber_gets_each_message_once_while_its_attachments_break() {
    const MESSAGES: usize = 500;
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut subscriber = proxy.redis();
    subscriber.subscribe("c");
    let mut checkpoints = 0_u32;
    tap.set_rule(move |frame| {
        checkpoints += u32::from(frame.kind == CHECKPOINT);
        if frame.kind == CHECKPOINT && checkpoints % 3 == 1 { Verdict::Cut } else { Verdict::Pass }
    });
    let mut publisher = cluster.nodes[0].redis();
    for number in 0..MESSAGES {
        run_all(&mut publisher, &format!("PUBLISH c {number}; PUBLISH other x"));
    }
    for number in 0..MESSAGES {
        assert_eq!(shown(&subscriber.receive().expect("a message")), format!("[message c {number}]"));
    }
    assert_eq!(subscriber.run("PING"), Reply::texts(&["pong", ""]));
}

#[test]
fn subscribers_that_have_missed_different_parts_of_the_log_resume_together() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut publisher = cluster.nodes[0].redis();
    let (mut subscribers, mut held) = (Vec::new(), Vec::new());
    for number in 0..6 {
        let mut subscriber = proxy.redis();
        subscriber.subscribe("c");
        subscribers.push(subscriber);
        let trap = tap.trap(|frame| frame.kind == OUTPUT);
        run_all(&mut publisher, &format!("PUBLISH c {number}; SET filler {}", "x".repeat(700 << 10)));
        held.push(trap.wait());
    }
    drop(held);
    for (first, subscriber) in subscribers.iter_mut().enumerate() {
        for number in first..6 {
            assert_eq!(shown(&subscriber.receive().expect("a message")), format!("[message c {number}]"));
        }
        assert_eq!(subscriber.run("PING"), Reply::texts(&["pong", ""]));
    }
}

#[test]
fn a_cache_is_flushed_after_a_break_and_a_blocked_client_gets_its_pushes() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let (mut redis, mut other) = (proxy.redis(), cluster.nodes[0].redis());
    redis.wire("HELLO 3");
    assert_eq!(redis.wire("CLIENT TRACKING ON BCAST PREFIX k"), "+OK");
    let trap = tap.trap(|frame| frame.has(OUTPUT, "invalidate"));
    run_all(&mut other, "SET k 1");
    drop(trap.wait());
    assert_eq!(redis.next_wire(), ">2 $10 invalidate _");
    redis.send(&["BLPOP q 0"]).expect("the proxy reads");
    wait_until("the client is blocked", || cluster.nodes[0].metric("blocked_clients") == 1);
    run_all(&mut other, "SET other 1; SET k2 1");
    assert_eq!(redis.next_wire(), ">2 $10 invalidate *1 $2 k2");
}
