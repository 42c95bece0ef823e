//! A proxy that stops, or loses its cluster, leaves no request in doubt.

use super::tap::{BATCH, OUTPUT, Tap, Verdict, start_tapped};
use crate::clients::blocking::run_all;
use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Redis, Reply, assert_closed};
use apexkv_kit::wait_until;
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use rustix::process::Signal;
use std::io::IoSliceMut;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

fn start_without_stop_time() -> (Cluster, Tap, ProxyProcess) {
    let (cluster, tap) = start_tapped(Cluster::new(1));
    let proxy = ProxyProcess::start(&cluster, cluster.nodes[0].advertised(), |all| all.args(["--stop-time", "0s"]));
    (cluster, tap, proxy)
}

/// Keeps `depth` increments in flight until the connection ends. Returns how many have had a reply.
fn count_until_closed(mut redis: Redis, key: usize, depth: usize) -> i64 {
    let mut answered = 0;
    let mut commands = vec![format!("INCR {key}"); depth];
    loop {
        // The replies may still be there after an error.
        let _ = redis.send(&commands);
        commands.truncate(1);
        let Ok(reply) = redis.receive() else { return answered };
        answered += 1;
        assert_eq!(reply, Reply::Number(answered));
    }
}

/// Sends a pop, and returns once the proxy has heard that the pop blocks.
fn block(cluster: &Cluster, tap: &Tap, mut worker: Redis) -> Redis {
    let has_blocked = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_blocked);
    let mut has_batch = false;
    tap.set_rule(move |frame| {
        has_batch |= frame.has(BATCH, "BLPOP");
        flag.fetch_or(has_batch && frame.advances(), SeqCst);
        Verdict::Pass
    });
    let blocked_before = cluster.nodes[0].metric("blocked_clients");
    worker.send(&["BLPOP q 0"]).expect("the proxy reads");
    wait_until("the pop blocks", || cluster.nodes[0].metric("blocked_clients") > blocked_before);
    has_blocked.store(false, SeqCst);
    wait_until("a checkpoint has passed", || has_blocked.load(SeqCst));
    worker
}

#[test]
fn a_command_has_taken_effect_exactly_if_a_stopping_proxy_has_answered_it() {
    let (cluster, _tap, mut proxy) = start_without_stop_time();
    let mut direct = cluster.nodes[0].redis();
    let [idle, mut worker, mut in_transaction] = [(); 3].map(|()| proxy.redis());
    worker.send(&["BLPOP q 0"]).expect("the proxy reads");
    wait_until("the worker is blocked", || cluster.nodes[0].metric("blocked_clients") == 1);
    run_all(&mut in_transaction, "MULTI; RPUSH q never");
    let depths = [1, 1, 1, 2, 10, 100];
    let answered = thread::scope(|scope| {
        let counters = std::array::from_fn::<_, 6, _>(|key| {
            let redis = proxy.redis();
            scope.spawn(move || count_until_closed(redis, key, depths[key]))
        });
        wait_until("all are busy", || direct.wire("EXISTS 0 1 2 3 4 5") == ":6");
        proxy.signal(Signal::TERM);
        counters.map(|counter| counter.join().expect("the replies are right"))
    });
    for redis in [idle, worker, in_transaction] {
        assert_closed(redis);
    }
    assert!(proxy.child.wait().is_ok_and(|status| status.success()));
    for (key, answered) in answered.iter().enumerate() {
        assert_eq!(direct.run(&format!("GET {key}")), Reply::text(&answered.to_string()));
    }
    assert_eq!(direct.wire("RPUSH q job"), ":1");
    assert_eq!(direct.wire("LLEN q"), ":1");
}

#[test]
fn a_stopping_proxy_gives_a_worker_no_job_of_a_backlog() {
    let (cluster, tap, mut proxy) = start_without_stop_time();
    let mut direct = cluster.nodes[0].redis();
    run_all(&mut direct, "RPUSH backlog first second");
    let mut worker = proxy.redis();
    let pop = "BLMOVE backlog running LEFT RIGHT 0";
    assert_eq!(worker.run(pop), Reply::text("first"));
    let idle_worker = block(&cluster, &tap, proxy.redis());
    proxy.signal(Signal::TERM);
    wait_until("the drain has begun", || cluster.nodes[0].metric("blocked_clients") == 0);
    // Ignore errors: the connection may have ended already.
    let _ = worker.send(&[pop]);
    assert_closed(worker);
    assert_closed(idle_worker);
    assert!(proxy.child.wait().is_ok_and(|status| status.success()));
    assert_eq!(direct.wire("LLEN backlog"), ":1");
}

#[test]
fn a_stopping_proxy_fetches_the_lost_reply_of_a_pop() {
    let (cluster, tap, mut proxy) = start_without_stop_time();
    let mut worker = block(&cluster, &tap, proxy.redis());
    let mut idle = proxy.redis();
    run_all(&mut idle, "PING");
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    run_all(&mut cluster.nodes[0].redis(), "RPUSH q job");
    let lost_reply = trap.wait();
    proxy.signal(Signal::TERM);
    assert_closed(idle);
    drop(lost_reply);
    assert_eq!(worker.next_wire(), "*2 $1 q $3 job");
    assert_closed(worker);
    assert!(proxy.child.wait().is_ok_and(|status| status.success()));
}

#[test]
fn a_blocked_pop_outlasts_an_outage_unless_another_cluster_follows() {
    let (mut cluster, tap) = start_tapped(Cluster::new(1));
    let proxy = ProxyProcess::start(&cluster, cluster.nodes[0].advertised(), |command| {
        command.env("APEXKV_TEST_PATIENCE_MS", "3000")
    });
    let [mut first, second] = [(); 2].map(|()| block(&cluster, &tap, proxy.redis()));
    let trap = tap.trap(|frame| frame.kind == OUTPUT);
    run_all(&mut cluster.nodes[0].redis(), "RPUSH q job");
    let lost_reply = trap.wait();
    cluster.nodes[0].kill();
    drop(lost_reply);
    assert_closed(proxy.redis());
    cluster.start_all();
    assert_eq!(first.next_wire(), "*2 $1 q $3 job");

    cluster.nodes[0].kill();
    assert_closed(first);
    std::fs::remove_dir_all(&cluster.nodes[0].data).expect("the directory exists");
    cluster.start_all();
    assert_closed(second);
    proxy.wait_closes("leader", 1);
}

/// Returns the next message to the service manager that is about its store, with the descriptors.
fn next_store_message(manager: &UnixDatagram) -> (String, Vec<OwnedFd>) {
    loop {
        let mut text = [0; 256];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = RecvAncillaryBuffer::new(&mut space);
        let received = recvmsg(manager, &mut [IoSliceMut::new(&mut text)], &mut control, RecvFlags::CMSG_CLOEXEC);
        let text = String::from_utf8_lossy(&text[..received.expect("the proxy notifies").bytes]).into_owned();
        let mut descriptors = Vec::new();
        for message in control.drain() {
            if let RecvAncillaryMessage::ScmRights(passed) = message {
                descriptors.extend(passed);
            }
        }
        if text.starts_with("FDSTORE") {
            return (text, descriptors);
        }
    }
}

#[test]
fn a_connection_waits_while_the_service_manager_restarts_the_proxy() {
    let (cluster, _tap) = start_tapped(Cluster::new(1));
    let endpoint = cluster.nodes[0].advertised();
    let path = cluster.scratch().join("notify");
    let manager = UnixDatagram::bind(&path).expect("the path is new");
    manager.set_read_timeout(Some(TIMEOUT)).expect("the socket is open");
    let mut proxy = ProxyProcess::start(&cluster, endpoint, |command| command.env("NOTIFY_SOCKET", &path));
    assert_eq!(next_store_message(&manager).0, "FDSTOREREMOVE=1\nFDNAME=listener");
    let (message, mut stored) = next_store_message(&manager);
    assert_eq!(message, "FDSTORE=1\nFDNAME=listener");
    proxy.signal(Signal::TERM);
    assert!(proxy.child.wait().is_ok_and(|status| status.success()));

    let mut redis = proxy.redis();
    redis.send(&["INCR n"]).expect("the connection is in the backlog");
    let listener = stored.pop().expect("the message has the listener");
    // The shell takes the proxy's first argument for the name of its script.
    let script = format!("LISTEN_PID=$$ LISTEN_FDS=1 exec '{}' proxy \"$@\" 3<&0", env!("CARGO_BIN_EXE_apexkv"));
    std::fs::write(cluster.scratch().join("proxy"), script).expect("the scratch directory is writable");
    let _next = ProxyProcess::start_program(Path::new("/bin/sh"), &cluster, endpoint, |command| {
        command.current_dir(cluster.scratch()).stdin(listener)
    });
    assert_eq!(redis.next_wire(), ":1");
}
