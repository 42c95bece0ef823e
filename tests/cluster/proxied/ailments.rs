//! Leaders that crash on a request, refuse writes, drain, or are too old; and a CA that changes.

use super::tap::{BATCH, GREETING, OUTPUT, Verdict, start, start_tapped};
use crate::clients::blocking::{run_all, shown};
use crate::disks::unpacked::unpacked;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Reply, assert_closed};
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, STEADY, tool};
use apexkv_kit::{TIMEOUT, wait_until};
use rustix::process::Signal;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

/// Only debug builds have the switches for tests.
#[cfg(debug_build)]
fn with_switch(mut cluster: Cluster, name: &str) -> Cluster {
    for node in &mut cluster.nodes {
        node.environment.push((name.to_owned(), "1".into()));
    }
    cluster
}

#[test]
#[cfg(debug_build)]
fn a_request_that_crashes_the_leader_gets_an_error_from_the_next() {
    let (mut cluster, _tap, proxy) = start(with_switch(Cluster::new(3).with_flags(&STEADY), "APEXKV_TEST_CRASHES"));
    let mut redis = proxy.redis();
    for command in ["SET crash-by-abort 1", "INCR crash-by-abort", "BLPOP crash-by-abort 0", "SUBSCRIBE crash-by-abort"]
    {
        for node in &cluster.nodes {
            node.wait_ready();
            wait_until("all links are open", || {
                node.http_get("/metrics").1.matches("round_trip_seconds{").count() == 2
            });
        }
        let (leader, _) = cluster.wait_leader();
        let replies = redis.pipeline(&["INCR n", command, "DECR n"]);
        assert!(format!("{:?}", replies[1]).contains("has crashed a node"), "{command}: {replies:?}");
        assert_eq!([&replies[0], &replies[2]], [&Reply::Number(1), &Reply::Number(0)]);
        assert!(!cluster.nodes[leader].wait_exit().success());
        cluster.nodes[leader].start();
    }
}

/// A single node has no peer that could ban the request.
#[test]
#[cfg(debug_build)]
fn a_request_without_a_ban_crashes_three_leaders_and_closes_only_its_connection() {
    let (mut cluster, _tap, proxy) = start(with_switch(Cluster::new(1), "APEXKV_TEST_CRASHES"));
    let (mut redis, mut bystander) = (proxy.redis(), proxy.redis());
    run_all(&mut bystander, "INCR n");
    redis.send(&["INCR crash-by-abort"]).expect("the proxy reads");
    for _ in 0..3 {
        cluster.nodes[0].wait_exit();
        cluster.nodes[0].start();
    }
    assert_closed(redis);
    proxy.wait_closes("crashes", 1);
    assert_eq!(bystander.wire("INCR n"), ":2");
}

#[test]
fn a_request_outlives_any_number_of_leaders_that_only_lose_their_role() {
    let (cluster, tap, proxy) = start(Cluster::new(3));
    let mut redis = proxy.redis();
    let mut trap = tap.trap(|frame| frame.kind == OUTPUT);
    redis.send(&["INCR n"]).expect("the proxy reads");
    for _ in 0..4 {
        let _lost_reply = trap.wait();
        trap = tap.trap(|frame| frame.kind == OUTPUT);
        cluster.transfer_to((cluster.wait_leader().0 + 1) % 3);
    }
    drop(trap.wait());
    assert_eq!(redis.next_wire(), ":1");
}

#[test]
fn a_reply_from_the_log_confirms_no_later_read() {
    let (mut cluster, tap, proxy) = start(Cluster::new(3));
    let mut redis = proxy.redis();
    run_all(&mut redis, "SET k unconfirmed");
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    redis.send(&["INCR n", "GET k"]).expect("the proxy reads");
    let lost_replies = trap.wait();
    let trap = tap.trap(|frame| frame.kind == BATCH);
    drop(lost_replies);
    let mut batch = trap.wait();

    let has_read = Arc::new(AtomicBool::new(false));
    let seen = Arc::clone(&has_read);
    let (leader, _) = cluster.wait_leader();
    let followers = [(leader + 1) % 3, (leader + 2) % 3];
    for follower in followers {
        cluster.nodes[follower].kill();
    }
    tap.set_rule(move |frame| {
        seen.fetch_or(frame.has(OUTPUT, "unconfirmed"), SeqCst);
        Verdict::Pass
    });
    batch.deliver();
    cluster.nodes[leader].wait_status("has stepped down", |status| !status.leads());
    assert!(!has_read.load(SeqCst), "a leader without a majority has answered a read");
    cluster.nodes[followers[0]].start();
    assert_eq!([redis.next_wire(), redis.next_wire()], [":1", "$11 unconfirmed"]);
}

#[test]
fn consumers_resume_on_a_full_disk_and_lose_no_job() {
    let mut cluster = Cluster::new(1);
    let path = cluster.scratch().join("disk");
    let disk = SmallDisk::new(&mut cluster.nodes[0], &path, 24 << 20);
    let (cluster, tap, proxy) = start(cluster);
    // The disk must be dropped first.
    let disk = { disk };
    let mut redis = proxy.redis();
    let long = "x".repeat(20_000);
    run_all(&mut redis, &format!("RPUSH q short {long} {long} {long}"));
    cluster.nodes[0].wait_status("has a reserve", |status| status.0["counters"]["reserve_bytes"] == 2 << 20);
    disk.fill();
    let mut pushed = 0;
    while !redis.run(&format!("RPUSH backlog {long}")).is_error("") {
        pushed += 1;
    }
    let refusal = tap.lose_reply(&mut redis, &format!("RPUSH backlog {long}")).next_wire();
    assert!(refusal.contains("disk"), "{refusal}");
    assert_eq!(tap.lose_reply(&mut redis, "LLEN backlog").next_wire(), format!(":{pushed}"));
    assert_eq!(tap.lose_reply(&mut redis, "BLPOP q 0").next_wire(), "*2 $1 q $5 short");
    assert!(tap.lose_reply(&mut redis, "BLPOP q 0").next_wire() == format!("*2 $1 q $20000 {long}"));
    assert!(redis.run("BLPOP q 0") == Reply::texts(&["q", &long]));
    assert_eq!(redis.wire("LLEN q"), ":1");
}

#[test]
fn a_connection_resumes_in_a_read_only_cluster() {
    let (_cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    run_all(&mut redis, "SET k 1");
    assert_eq!(tap.lose_reply(&mut redis, "CONFIG SET read-only yes").next_wire(), "+OK");
    assert!(tap.lose_reply(&mut redis, "INCR k").next_wire().contains("read-only"));
    assert_eq!(tap.lose_reply(&mut redis, "GET k").next_wire(), "$1 1");
}

#[test]
fn a_proxied_pop_makes_no_receipt_and_the_leader_warns_of_that() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let node = &cluster.nodes[0];
    let mut redis = proxy.redis();
    run_all(&mut redis, "CONFIG SET pop-redelivery yes; RPUSH q a b");
    let last_index = || node.wait_status("answers", |_| true).number("last_index");
    let before = last_index();
    run_all(&mut redis, "BLPOP q 0; PING");
    assert_eq!(last_index(), before + 1, "the removal of a receipt is a second entry");
    assert_eq!(tap.lose_reply(&mut redis, "BLPOP q 0").next_wire(), "*2 $1 q $1 b");
    assert_eq!(node.metric("pop_receipts"), 0);
    node.wait_logged("pop-redelivery does not apply");
    assert_eq!(node.count_logged("pop-redelivery does not apply"), 1);
}

#[test]
fn a_drain_neither_moves_nor_wakes_a_proxied_client() {
    let balancer = apexkv_kit::ports::dead_endpoint();
    let (mut cluster, _tap, proxy) = start(Cluster::new(1).with_flags(&["--advertise-balancer", &balancer]));
    let (mut redis, mut worker) = (proxy.redis(), proxy.redis());
    redis.wire("HELLO 3");
    assert_eq!(redis.wire("CLIENT MAINT_NOTIFICATIONS ON"), "+OK");
    worker.send(&["INCR n", "BLPOP q 600"]).expect("the proxy reads");
    wait_until("the worker is blocked", || cluster.nodes[0].metric("blocked_clients") == 1);
    cluster.nodes[0].stop();
    cluster.nodes[0].start();
    assert_eq!(redis.wire("RPUSH q job"), ":1");
    assert_eq!([worker.next_wire(), worker.next_wire()], [":1", "*2 $1 q $3 job"]);
}

#[test]
#[cfg(debug_build)]
fn a_connection_that_cannot_resume_is_closed_and_the_others_stay() {
    let (cluster, tap) = start_tapped(Cluster::new(1));
    let proxy = ProxyProcess::start(&cluster, cluster.nodes[0].advertised(), |command| {
        command.env("APEXKV_TEST_PATIENCE_MS", "4000")
    });
    let (mut redis, mut other) = (proxy.redis(), proxy.redis());
    run_all(&mut redis, "PING");
    run_all(&mut other, "PING");
    tap.set_rule(|frame| if frame.kind == GREETING || frame.has(BATCH, "INCR") { Verdict::Cut } else { Verdict::Pass });
    redis.send(&["INCR n"]).expect("the proxy reads");
    assert_closed(redis);
    proxy.wait_closes("no_resumption", 1);
    assert_eq!(other.run("GET n"), Reply::Nil);
}

#[test]
fn a_connection_ends_before_its_request_numbers_overflow() {
    const CURSOR_BYTES: usize = 38;
    const LAST_NUMBER: u64 = (1 << 42) - 2;
    let (_cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    let trap = tap.trap(|frame| frame.kind == BATCH);
    redis.send(&["INCR n"]).expect("the proxy reads");
    let held = trap.wait();
    tap.set_rule(|frame| {
        if frame.kind == GREETING {
            let numbers = frame.payload.len() - CURSOR_BYTES + 1;
            frame.payload[numbers..][..16].copy_from_slice(&LAST_NUMBER.to_le_bytes().repeat(2));
        }
        Verdict::Pass
    });
    drop(held);
    assert_closed(redis);
    wait_until("the proxy names the reason", || proxy.log().contains("used up its request numbers"));
}

#[test]
#[cfg(debug_build)]
fn resumptions_with_much_state_stay_within_their_grants() {
    let cluster = Cluster::new(1).with_flags(&["--retain-log-bytes", "64MiB"]);
    let (cluster, tap, proxy) = start(with_switch(with_switch(cluster, "APEXKV_AUDIT_MEMORY"), "RUST_BACKTRACE"));
    let node = &cluster.nodes[0];
    let check = |what: &str| assert_eq!(node.metric("memory_overdrafts_total"), 0, "{what:.20}: {}", node.output());
    let (large, medium) = ("x".repeat(3 << 20), "x".repeat(900 << 10));
    let names: Vec<_> = (0..1_000).map(|number| format!("{number:0900}")).collect();
    let mut redis = proxy.redis();
    for command in [
        format!("RPUSH q {large} {medium}"),
        "BLPOP q 0".to_owned(),
        "LPOP q".to_owned(),
        format!("SET k {large}"),
        "GET k".to_owned(),
        format!("EVAL return(1)--{} 0", &medium[..250 << 10]),
        format!("EVAL return(2)--{} 0", &medium[..250 << 10]),
        format!("WATCH {}", names.join(" ")),
        "MULTI".to_owned(),
        format!("SET k {large}"),
        "EXEC".to_owned(),
    ] {
        assert!(tap.lose_reply(&mut redis, &command).receive().is_ok_and(|reply| !reply.is_error("")), "{command:.20}");
        check(&command);
    }
    tap.lose_reply(&mut redis, &format!("SUBSCRIBE {}", names.join(" ")));
    for _ in &names {
        redis.receive().expect("a confirmation");
    }
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    run_all(&mut node.redis(), &vec![format!("PUBLISH {} {medium}", names[0]); 3].join("; "));
    drop(trap.wait());
    for _ in 0..3 {
        assert!(redis.receive().is_ok_and(|message| message == Reply::texts(&["message", &names[0], &medium])));
    }
    drop(redis);
    wait_until("all grants have returned", || node.metric("memory_granted_bytes") == 0);
    check("messages");
}

#[test]
fn a_recovered_reply_that_is_not_fetched_stops_no_other_client() {
    let (cluster, tap, proxy) =
        start(Cluster::new(1).with_flags(&["--memory", "256MiB", "--retain-log-bytes", "256MiB"]));
    let mut other = cluster.nodes[0].redis();
    // Copies of these items would exhaust the share for recovered replies.
    let item = "x".repeat(3 << 20);
    let mut stalled = Vec::new();
    for _ in 0..4 {
        run_all(&mut other, &format!("RPUSH q {item}"));
        let mut worker = proxy.redis();
        let trap = tap.trap(|frame| frame.kind == OUTPUT);
        worker.send(&["BLPOP q 0"]).expect("the proxy reads");
        let lost_reply = trap.wait();
        let trap = tap.trap(|frame| frame.kind == BATCH);
        drop(lost_reply);
        stalled.push((worker, trap.wait()));
    }
    assert_eq!(other.wire("INCR n"), ":1");
    assert_eq!(tap.lose_reply(&mut proxy.redis(), "INCR n").next_wire(), ":2");
    let value = &item[..100_000];
    run_all(&mut other, &format!("SET k {value}"));
    assert!(tap.lose_reply(&mut proxy.redis(), "GETDEL k").next_wire().ends_with(value));
    for (mut worker, resent_pop) in stalled {
        drop(resent_pop);
        let reply = worker.next_wire();
        assert!(reply.ends_with(&item), "{reply:.200}");
    }
}

#[test]
fn a_connection_outlives_a_new_ca_and_a_damaged_file_changes_nothing() {
    let program = Path::new(env!("CARGO_BIN_EXE_apexkv"));
    let mut cluster = Cluster::new(1);
    cluster.certify(program);
    cluster.start_all();
    let [certs, new_certs] = ["certs", "new-certs"].map(|name| cluster.scratch().join(name));
    let proxy =
        ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command.arg("--tls-dir").arg(&certs));
    std::fs::write(certs.join("ca.pem"), "damaged").expect("the scratch directory is writable");
    proxy.signal(Signal::HUP);
    wait_until("the proxy warns", || proxy.log().contains("the proxy keeps its CA"));
    let node = &mut cluster.nodes[0];
    let mut redis = proxy.redis();
    let secret = String::from_utf8_lossy(node.root.as_ref().expect("there is a secret"));
    run_all(&mut redis, &format!("AUTH root {secret}; INCR n"));

    let made = tool::run(Command::new(program).args(["certs", "nodes", &node.id, "--dir"]).arg(&new_certs));
    assert_eq!(made.code, Some(0), "{}", made.err);
    let replace = |file: &str| std::fs::copy(new_certs.join(file), certs.join(file)).expect("the file exists");
    node.kill();
    for file in ["ca.pem", "node.pem", "node.key"] {
        replace(&format!("{}/{file}", node.id.replace(':', "-")));
    }
    let logged = proxy.log().len();
    node.start();
    redis.send(&["INCR n"]).expect("the proxy reads");
    wait_until("the proxy refuses the node", || proxy.log()[logged..].contains("certificate"));
    assert!(!proxy.passes("/readyz"));
    replace("ca.pem");
    proxy.signal(Signal::HUP);
    assert_eq!(redis.next_wire(), ":2");
}

/// `make upgrade-test` does the same with a leader of the last release.
#[test]
fn connections_are_relayed_until_the_feature_level_has_origins() {
    let mut cluster = unpacked("0.2.0/node", 3, |number| format!("127.0.0.1:{}", 8700 + number)).with_flags(&STEADY);
    cluster.start_all();
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command);
    let mut relayed = proxy.redis();
    assert_eq!((relayed.wire("PING").as_str(), proxy.metric("relays_plainly")), ("+PONG", 1));
    wait_until("the proxy warns", || proxy.log().contains("apexkv-client upgrade"));
    wait_until("the upgrade succeeds", || cluster.client(TIMEOUT).upgrade().is_ok());
    wait_until("the proxy attaches", || proxy.metric("relays_plainly") == 0);
    assert!(shown(&proxy.redis().run("CLIENT LIST")).contains(" proxy="));
    assert_eq!(relayed.wire("PING"), "+PONG");
    assert_eq!(proxy.metric("relayed_connections"), 1);
    drop(relayed);
    wait_until("all connections can resume", || proxy.metric("relayed_connections") == 0);
}
