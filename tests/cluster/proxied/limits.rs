//! When a proxied connection is closed, and that a proxy adds no rights.

use super::tap::{BATCH, Frame, GREETING, OUTPUT, PREAMBLE, Verdict, start};
use crate::clients::blocking::{run_all, shown};
use crate::harness::Cluster;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Reply, assert_closed, is_closed, sha_of};
use crate::harness::tool;
use apexkv_client::user::{Grant, Hash, User};
use apexkv_kit::redis::open_socket;
use apexkv_kit::resp::encode;
use apexkv_kit::{TIMEOUT, wait_for, wait_until};
use rustix::process::Signal;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::process::Command;

const SECRET: &str = "the-secret-of-the-users-of-these-tests";

fn rename_channel(frame: &mut Frame) -> Verdict {
    while let Some(at) = frame.find("own:c").filter(|_| frame.kind == PREAMBLE) {
        frame.payload[at] = b'x';
    }
    Verdict::Pass
}

#[test]
fn a_greeting_gives_no_rights_and_a_revoked_login_ends_the_connection() {
    let mut cluster = Cluster::new(1);
    let file = cluster.scratch().join("root.secret");
    std::fs::write(&file, SECRET).expect("the scratch directory is writable");
    cluster.nodes[0].root = Some(SECRET.into());
    let (cluster, tap, proxy) = start(cluster.with_flags(&["--root-secret-file", &file.display().to_string()]));
    let user = |secret: &str| User {
        secrets: vec![Hash::of(secret.as_bytes())],
        grants: Grant::named("read-write", b"own:").into_iter().collect(),
        ..User::default()
    };
    let mut root = cluster.client(TIMEOUT);
    let version = root.put_user("ann", 0, &user(SECRET)).expect("root may");
    let log_in = || {
        let mut redis = proxy.redis();
        run_all(&mut redis, &format!("AUTH ann {SECRET}"));
        redis
    };

    // The reply to a login is lost.
    let mut redis = proxy.redis();
    let trap = tap.trap(|frame| frame.has(OUTPUT, "+OK"));
    redis.send(&["INCR own:n", &format!("AUTH ann {SECRET}"), "INCR own:n"]).expect("the proxy reads");
    drop(trap.wait());
    assert!(redis.next_wire().starts_with("-NOAUTH"));
    assert_eq!([redis.next_wire(), redis.next_wire()], ["+OK", ":1"]);

    // A preamble names a channel of another user.
    let mut subscriber = log_in();
    subscriber.subscribe("own:c");
    let trap = tap.trap(|frame| frame.kind == BATCH);
    subscriber.send(&["PING"]).expect("the proxy reads");
    let held = trap.wait();
    tap.set_rule(rename_channel);
    drop(held);
    assert_closed(subscriber);

    // Another command takes the place of a write that the log names.
    let mut forger = log_in();
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    forger.send_bytes(b"SET own:k 1\n").expect("the proxy reads");
    let held = trap.wait();
    tap.set_rule(|frame| {
        if frame.kind == BATCH {
            frame.payload = b"SCRIPT KILL\n".to_vec();
        }
        Verdict::Pass
    });
    drop(held);
    assert_closed(forger);

    // A subscription that has ended needs no permission.
    let trap = tap.trap(|frame| frame.has(BATCH, "PING"));
    let mut former = log_in();
    run_all(&mut former, "SUBSCRIBE own:c; UNSUBSCRIBE own:c");
    former.send(&["PING", "QUIT"]).expect("the proxy reads");
    let held = trap.wait();
    tap.set_rule(rename_channel);
    drop(held);
    assert_eq!([former.next_wire(), former.next_wire()], ["+PONG", "+OK"]);

    // Without the connection's secret, a greeting finds no reply.
    let mut stranger = log_in();
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    stranger.send(&["GETDEL own:n"]).expect("the proxy reads");
    let held = trap.wait();
    tap.set_rule(|frame| {
        if frame.kind == GREETING {
            frame.payload[24] ^= 1;
        }
        Verdict::Pass
    });
    drop(held);
    assert_eq!(stranger.next_wire(), "$-1");

    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    redis.send(&["INCR own:n"]).expect("the proxy reads");
    let held = trap.wait();
    root.put_user("default", 0, &User { secrets: Vec::new(), ..user("") }).expect("root may");
    root.put_user("ann", version, &user("another-secret-of-a-sufficient-length")).expect("root may");
    drop(held);
    assert_closed(redis);
    assert_closed(stranger);
    proxy.wait_closes("leader", 4);
    assert!(!proxy.log().contains(SECRET));
}

#[test]
fn a_preamble_cannot_log_in_with_a_name_that_no_user_may_have() {
    let (_cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    run_all(&mut redis, &format!("CLIENT SETNAME {}", "n".repeat(200)));
    let trap = tap.trap(|frame| frame.kind == BATCH);
    redis.send(&["PING"]).expect("the proxy reads");
    let held = trap.wait();
    tap.set_rule(|frame| {
        if frame.kind == PREAMBLE {
            let mut logins = (100..1_000).map(|length| encode(&["login", &"a".repeat(length), "secret"]));
            frame.payload = logins.find(|login| login.len() == frame.payload.len()).expect("one has that length");
        }
        Verdict::Pass
    });
    drop(held);
    assert_closed(redis);
}

#[test]
fn a_preamble_has_only_the_scripts_whose_text_its_connection_has_sent() {
    let (mut cluster, tap, proxy) = start(Cluster::new(1));
    let foreign = "return(redis.call('INCR','foreign'))";
    run_all(&mut cluster.nodes[0].redis(), &format!("EVAL {foreign} 0"));
    let mut redis = proxy.redis();
    let call = format!("EVALSHA {} 0", sha_of(foreign));
    let trap = tap.trap(|frame| frame.has(PREAMBLE, "return("));
    redis.send(&[call.as_str(), "EVAL return(7) 0"]).expect("the proxy reads");
    assert!(!String::from_utf8_lossy(&trap.wait().bytes).contains(foreign));
    assert_eq!([redis.next_wire(), redis.next_wire()], [":2", ":7"]);

    // The log answers a call whose script the next leader lacks.
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    redis.send(&[call]).expect("the proxy reads");
    let _lost_reply = trap.wait();
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    assert_eq!(redis.next_wire(), ":3");
}

#[test]
fn an_attachment_shows_a_standalone_server_and_can_be_killed() {
    let (cluster, _tap, proxy) = start(Cluster::new(1).with_flags(&["--redis-mode", "cluster"]));
    let (mut redis, mut other) = (proxy.redis(), proxy.redis());
    for refused in ["CLUSTER SLOTS", "APEXKV RELAY 2", "APEXKV PROXY 1"] {
        assert!(redis.run(refused).is_error("ERR"), "{refused}");
    }
    assert!(shown(&redis.run("INFO server")).contains("redis_mode:standalone"));
    assert!(cluster.nodes[0].http_get("/cluster").1.contains(&format!(":{}\",1]]", cluster.spare_port(0))));
    assert_eq!(other.run(&format!("CLIENT KILL ID {}", shown(&redis.run("CLIENT ID")))), Reply::Number(1));
    assert_closed(redis);
}

#[test]
fn what_the_log_cannot_show_is_never_guessed() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut direct = cluster.nodes[0].redis();
    let redirect = format!("CLIENT TRACKING ON REDIRECT {}", shown(&direct.run("CLIENT ID")));
    for (setting, command) in
        [("PING", "MONITOR"), ("PING", &redirect), ("CONFIG SET pubsub-replication no", "SUBSCRIBE c")]
    {
        run_all(&mut direct, setting);
        let mut redis = proxy.redis();
        run_all(&mut redis, command);
        tap.lose_reply(&mut redis, "PING");
        let mut received = redis.receive_value();
        // The proxy may still be opening its status links, and MONITOR shows that.
        while command == "MONITOR" && format!("{received:?}").contains(r#"] "APEXKV" "(redacted)""#) {
            received = redis.receive_value();
        }
        assert!(received.as_ref().is_err_and(is_closed), "{received:?}");
    }
    let mut redis = proxy.redis();
    tap.lose_reply(&mut redis, "PUBLISH c x");
    assert!(redis.next_wire().starts_with("-UNKNOWN"));
    assert_eq!(redis.run("PUBLISH d x"), Reply::Number(0));
}

#[test]
fn a_gap_in_the_log_closes_only_a_connection_with_a_lost_reply() {
    let (cluster, tap, proxy) = start(Cluster::new(1).with_flags(&["--retain-log-bytes", "1MiB"]));
    let node = &cluster.nodes[0];
    let (mut idle, mut redis) = (proxy.redis(), proxy.redis());
    run_all(&mut idle, "INCR n");
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    redis.send(&["INCR n"]).expect("the proxy reads");
    let held = trap.wait();
    let last = node.wait_status("answers", |_| true).number("last_index");
    let mut filler = proxy.redis();
    wait_for("the log is compacted", 3 * TIMEOUT, || {
        run_all(&mut filler, &format!("SET filler {}", "x".repeat(200 << 10)));
        node.status().filter(|status| status.number("first_index") > last)
    });
    drop(held);
    assert_closed(redis);
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    idle.send(&["INCR n"]).expect("the proxy reads");
    drop(trap.wait());
    assert_eq!(idle.next_wire(), ":3");
}

#[test]
fn a_leader_that_refuses_a_queued_command_closes_the_connection() {
    let (cluster, _tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    run_all(&mut redis, &format!("MULTI; SET k {}", "x".repeat(8 << 10)));
    let mut cluster = cluster.with_flags(&["--max-value-bytes", "4KiB"]);
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    assert_closed(redis);
    proxy.wait_closes("leader", 1);
}

#[test]
fn after_a_hang_up_the_input_runs_but_a_waiting_pop_takes_nothing() {
    let (cluster, _tap, proxy) = start(Cluster::new(1));
    let node = &cluster.nodes[0];
    let mut socket = open_socket(&proxy.address).expect("the proxy listens");
    socket.write_all(b"INCR n\r\nPING\r\nINCR n\r\nBLPOP q 0\r\nINCR n\r\n").expect("the proxy reads");
    socket.shutdown(Shutdown::Write).expect("the socket is open");
    let mut replies = String::new();
    socket.read_to_string(&mut replies).expect("the proxy closes the connection");
    assert_eq!(replies, ":1\r\n+PONG\r\n:2\r\n");

    let mut worker = proxy.redis();
    worker.send(&["BLPOP q 0"]).expect("the proxy reads");
    wait_until("the worker is blocked", || node.metric("blocked_clients") == 1);
    drop(worker);
    proxy.wait_closes("application", 2);
    assert_eq!(shown(&Reply::List(node.redis().pipeline(&["RPUSH q job", "GET n", "LLEN q"]))), "[1 2 1]");

    // The first replies draw a reset.
    proxy.redis().send(&["PING", "INCR m"].repeat(10)).expect("the proxy reads");
    proxy.wait_closes("application", 3);
    assert_eq!(node.redis().run("GET m"), Reply::text("10"));
}

#[test]
fn an_application_may_write_much_before_it_reads_until_memory_runs_out() {
    let cluster = Cluster::single(&[]);
    let proxy =
        ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command.args(["--memory", "48MiB"]));
    let (mut redis, mut small) = (proxy.redis(), proxy.redis());
    let echoes = vec![format!("EVAL return(ARGV[1]) 0 {}", "x".repeat(60 << 10)); 400];
    assert!(redis.pipeline(&echoes).iter().all(|reply| shown(reply).len() == 60 << 10));
    wait_until("the largest connection is closed", || redis.send(&echoes).is_err());
    proxy.wait_closes("memory", 1);
    run_all(&mut small, "PING");
}

#[test]
fn after_a_long_outage_the_proxy_serves_a_new_cluster_and_stops_last() {
    let mut cluster = Cluster::single(&[]);
    let mut proxy = ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| {
        command.env("APEXKV_TEST_PATIENCE_MS", "4000")
    });
    let mut redis = proxy.redis();
    run_all(&mut redis, "INCR n");
    cluster.nodes[0].kill();
    assert_closed(redis);
    assert_closed(proxy.redis());
    assert!(proxy.passes("/livez") && !proxy.passes("/readyz"));
    std::fs::remove_dir_all(&cluster.nodes[0].data).expect("the directory exists");
    cluster.start_all();
    wait_until("the proxy is ready", || proxy.passes("/readyz"));
    let mut redis = proxy.redis();
    assert_eq!(redis.wire("INCR n"), ":1");

    proxy.signal(Signal::TERM);
    wait_until("the proxy has the signal", || proxy.log().contains("stopping"));
    assert_eq!(redis.wire("INCR n"), ":2");
    drop(redis);
    assert!(proxy.child.wait().is_ok_and(|status| status.success()));
}

#[test]
fn a_public_address_needs_insecure() {
    let flags = ["proxy", "--listen", "0.0.0.0:0", "--endpoints", &apexkv_kit::ports::dead_endpoint()];
    let refused = tool::run(Command::new(env!("CARGO_BIN_EXE_apexkv")).args(flags));
    assert!(refused.code == Some(2) && refused.err.contains("--insecure"), "{}", refused.err);
}
