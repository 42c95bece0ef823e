//! Slow requests: the log output and `/slow` say where their time went.

use crate::clients::blocking::{leader_and_follower, run_all};
use crate::harness::node::{STALL_VARIABLE, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::{Cluster, STEADY, wait_for};
use rustix::process::Signal;
use serde_json::Value;
use std::time::{Duration, Instant};

/// The value of `--slow`.
const SLOW: Duration = Duration::from_millis(300);

#[test]
fn a_write_that_waits_for_the_disk_says_so() {
    let mut cluster = Cluster::new(1).with_flags(&["--slow", "300ms"]);
    let stall = cluster.scratch().join("stall");
    cluster.nodes[0].environment.push((STALL_VARIABLE.to_owned(), stall.into()));
    cluster.start_all();
    let (node, mut client) = (&cluster.nodes[0], cluster.client(TIMEOUT));
    client.set(b"app/quick", b"value").expect("the node works");
    node.stall_syncs(true);
    let write = std::thread::spawn(move || client.set(b"app/secret", b"value"));
    // The log has at most one slow request a second.
    wait_for("a sync with the write has hung for over a second", TIMEOUT, || {
        let metrics = node.http_get("/metrics").1;
        let pending = metrics.lines().find_map(|line| line.strip_prefix("apexkv_log_sync_pending_seconds "))?;
        (pending.parse::<f64>().expect("a number") > 5.0 * SLOW.as_secs_f64()).then_some(())
    });
    node.stall_syncs(false);
    write.join().expect("no panic").expect("the disk works again");
    node.wait_logged("to app/…: ");
    let listed: Value = serde_json::from_str(&node.http_get("/slow").1).expect("JSON");
    let slow = &listed[0];
    assert_eq!(
        (&slow["kind"], &slow["key"], &slow["failure"]),
        (&"write".into(), &"app/…".into(), &Value::Null),
        "{listed}"
    );
    assert!(
        slow["own_disk_ms"].as_u64() >= Some(300) && slow["took_ms"].as_u64() >= slow["own_disk_ms"].as_u64(),
        "{listed}"
    );
    assert!(!node.output().contains("secret"), "{}", node.output());

    let mut redis = node.redis();
    let Reply::List(entries) = redis.run("SLOWLOG GET 1") else { panic!("SLOWLOG GET is a list") };
    let [Reply::List(entry)] = &entries[..] else { panic!("{entries:?} is not one entry") };
    let [Reply::Number(_), Reply::Number(1..), Reply::Number(300_000..), Reply::List(words), _, _] = &entry[..] else {
        panic!("{entry:?}")
    };
    assert_eq!(words[..2], [Reply::text("write"), Reply::text("app/…")]);
    let replies = redis.pipeline(&["SLOWLOG LEN", "SLOWLOG RESET", "SLOWLOG LEN"]);
    assert!(matches!(replies[..], [Reply::Number(1..), _, Reply::Number(0)]), "{replies:?}");
    assert!(node.http_get("/slow").1.contains("app/…"));
}

#[test]
fn a_read_that_waits_for_a_majority_says_so() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&["--slow", "300ms"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let (node, mut client) = (&cluster.nodes[leader], cluster.client(TIMEOUT));
    client.set(b"app/secret", b"value").expect("the cluster works");
    let others = || cluster.nodes.iter().enumerate().filter(|(number, _)| *number != leader).map(|(_, node)| node);
    others().for_each(|other| other.signal(Signal::STOP));
    let read = std::thread::spawn(move || client.get(b"app/secret"));
    wait_for("the read has arrived", TIMEOUT, || {
        let metrics = node.http_get("/metrics").1;
        let mut lines = metrics.lines();
        lines
            .any(|line| line.starts_with("apexkv_requests_total{command=\"get\"} ") && !line.ends_with(" 0"))
            .then_some(())
    });
    let arrived = Instant::now();
    wait_for("the read has waited for long", TIMEOUT, || (arrived.elapsed() > 2 * SLOW).then_some(()));
    others().for_each(|other| other.signal(Signal::CONT));
    assert_eq!(read.join().expect("no panic").expect("the cluster works again"), Some(b"value".to_vec()));
    // Log lines are rate-limited, but this list is not.
    wait_for("the read is listed", TIMEOUT, || node.http_get("/slow").1.contains("\"kind\":\"read\"").then_some(()));
}

#[test]
fn a_slow_script_appears_once_and_so_does_a_request_that_has_waited() {
    let cluster = Cluster::for_redis(1, &["--slow", "1us", "--browse"]);
    let node = &cluster.nodes[0];
    let mut redis = node.redis();
    let script = "local sum = 0 for i = 1, 5e7 do sum = sum + i end";
    redis.value(vec!["EVAL".into(), script.into(), "0".into()]);
    redis.run("SET last 1");
    let commands = wait_for("the last request", TIMEOUT, || {
        let view: Value = serde_json::from_str(&node.http_get("/browse/slow").1).ok()?;
        let commands: Vec<_> = view["rows"].as_array()?.iter().map(|row| row["command"].to_string()).collect();
        commands.contains(&"\"SET\"".to_owned()).then_some(commands)
    });
    assert_eq!(commands.iter().filter(|command| command.starts_with("\"EVAL")).count(), 1, "{commands:?}");
    redis.value(vec!["EVAL".into(), script.into(), "0".into()]);
    run_all(&mut redis, "SET last 2; SLOWLOG RESET");
    let entries = redis.value(vec!["SLOWLOG".into(), "GET".into()]);
    assert!(!format!("{entries:?}").contains("several keys"), "{entries:?}");
}

#[test]
fn one_view_names_the_command_and_the_client_of_each_slow_request() {
    let cluster = Cluster::for_redis(3, &["--slow", "1us", "--browse"]);
    let [leader, follower] = leader_and_follower(&cluster);
    run_all(&mut leader.redis(), "CONFIG SET slowlog-log-slower-than 0");
    let find = |kind: &str, command: &str, client: &str| {
        let view: Value = serde_json::from_str(&leader.http_get("/browse/slow").1).ok()?;
        let mut rows = view["rows"].as_array()?.iter().filter(|row| row["kind"] == kind && row["command"] == command);
        rows.any(|row| row["client"].as_str().is_some_and(|shown| shown.starts_with(client))).then_some(())
    };
    for (node, name) in [(leader, "direct"), (follower, "forwarded")] {
        let mut redis = node.redis();
        run_all(&mut redis, &format!("CLIENT SETNAME {name}"));
        for (kind, command) in [("write", "SET"), ("write", "BLPOP"), ("run", "RPUSH jobs a")] {
            // A follower may answer from its own log before the leader asks for the client, so the commands repeat.
            wait_for(&format!("{command} of {name}"), TIMEOUT, || {
                run_all(&mut redis, "SET key value; RPUSH jobs a; BLPOP jobs 0");
                find(kind, command, name)
            });
        }
    }
    leader.client(TIMEOUT).get(b"key").expect("the cluster works");
    wait_for("the address of a native client", TIMEOUT, || find("read", "GET", "127."));
}
