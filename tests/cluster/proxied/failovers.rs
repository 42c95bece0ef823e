//! Connections outlive leaders that die, freeze or stop.

use super::breaks::SCRIPT;
use super::tap::{GREETING, OUTPUT, Tap, start};
use crate::clients::blocking::{run_all, shown};
use crate::comparison::faults::kill_leader;
use crate::harness::node::STALL_VARIABLE;
use crate::harness::proxy_process::ProxyProcess;
use crate::harness::redis::{Reply, sha_of};
use crate::harness::{Cluster, rounds};
use apexkv_kit::wait_until;
use rustix::process::Signal;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering::SeqCst};
use std::thread;

#[test]
fn lost_replies_and_the_state_survive_two_failovers_in_a_row() {
    let (mut cluster, tap, proxy) = start(Cluster::new(3));
    let [mut redis, mut idle, mut subscriber] = [(); 3].map(|()| proxy.redis());
    run_all(&mut idle, &format!("SELECT 1; EVAL {SCRIPT} 0; WATCH n; INCR n"));
    subscriber.subscribe("c");
    run_all(&mut redis, "CONFIG SET pop-redelivery yes; RPUSH q job other");
    let mut trap = tap.trap(|frame| frame.has(OUTPUT, "job"));
    redis.send(&["INCR n", "PUBLISH c once", "BLPOP q 0", "INCR n"]).expect("the proxy reads");
    for _ in 0..2 {
        let _lost_reply = trap.wait();
        trap = tap.trap(|frame| frame.has(OUTPUT, "job"));
        kill_leader(&mut cluster);
    }
    drop(trap.wait());
    assert_eq!([(); 4].map(|()| redis.next_wire()), [":1", ":1", "*2 $1 q $3 job", ":2"]);
    assert_eq!(redis.run("LRANGE q 0 -1"), Reply::texts(&["other"]));
    run_all(&mut redis, "PUBLISH c last");
    for message in ["once", "last"] {
        assert_eq!(subscriber.receive().ok(), Some(Reply::texts(&["message", "c", message])));
    }

    assert_eq!(shown(&redis.run("CLIENT LIST")).matches(" proxy=").count(), 2, "the idle connection has attached");
    assert_eq!(idle.transact(&["INCR n"]), Reply::Nil);
    assert_eq!(idle.run(&format!("EVALSHA {} 0", sha_of(SCRIPT))), Reply::Number(3));
}

#[test]
fn a_write_that_times_out_in_the_log_is_awaited_and_not_repeated() {
    let mut cluster = Cluster::new(1).with_flags(&["--redis-timeout", "500ms", "--disk-stall-handover", "60s"]);
    let tap = Tap::default();
    let stall_file = cluster.scratch().join("stall");
    let node = &mut cluster.nodes[0];
    node.environment.push((STALL_VARIABLE.to_owned(), stall_file.into()));
    node.advertise_client(tap.relay_to(vec![node.client_address.clone()]));
    cluster.start_all();
    let node = &cluster.nodes[0];
    let proxy = ProxyProcess::start(&cluster, node.advertised(), |command| command);
    let mut redis = proxy.redis();
    run_all(&mut redis, "PING");
    let before = node.wait_status("answers", |_| true).number("last_index");
    node.stall_syncs(true);
    let trap = tap.trap(|frame| frame.kind == GREETING);
    redis.send(&["SETNX k 1"]).expect("the proxy reads");
    drop(trap.wait());
    node.wait_status("has the write and a fence", |status| status.number("last_index") >= before + 2);
    node.stall_syncs(false);
    assert_eq!(redis.next_wire(), ":1");
}

/// Sets a flag when it is dropped, also by a panic.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

/// Passes numbers through a counter, a queue and a channel, while the leader suffers each fault.
fn count_through_faults(cluster: &mut Cluster, proxy: &ProxyProcess, login: &str) {
    let [mut producer, mut worker, mut subscriber] = [(); 3].map(|()| {
        let mut redis = proxy.redis();
        run_all(&mut redis, login);
        redis
    });
    subscriber.subscribe("c");
    let (count, must_stop) = (AtomicI64::new(0), AtomicBool::new(false));
    thread::scope(|scope| {
        let _stop = StopOnDrop(&must_stop);
        scope.spawn(|| {
            while !must_stop.load(SeqCst) {
                let number = count.load(SeqCst) + 1;
                worker.send(&["BRPOP q 0"]).expect("the proxy reads");
                assert_eq!(producer.run("INCR n"), Reply::Number(number));
                run_all(&mut producer, &format!("SET k {number}; MULTI; LPUSH q {number}; PUBLISH c {number}; EXEC"));
                assert_eq!(shown(&worker.receive().expect("a job")), format!("[q {number}]"));
                assert_eq!(shown(&subscriber.receive().expect("a message")), format!("[message c {number}]"));
                assert_eq!(shown(&worker.run("GET k")), number.to_string());
                count.store(number, SeqCst);
            }
        });
        for signal in [Signal::KILL, Signal::STOP, Signal::TERM].repeat(rounds(1, 10)) {
            let (leader, _) = cluster.wait_leader();
            cluster.wait_caught_up(leader);
            let node = &mut cluster.nodes[leader];
            node.signal(signal);
            if signal != Signal::STOP {
                node.wait_exit();
            }
            let before = count.load(SeqCst);
            wait_until("the clients continue", || count.load(SeqCst) > before + 5);
            if signal == Signal::STOP {
                node.signal(Signal::CONT);
            } else {
                node.start();
            }
        }
    });
}

#[test]
fn clients_with_tls_and_a_login_notice_no_fault_of_the_leader() {
    let mut cluster = Cluster::new(3);
    cluster.certify(Path::new(env!("CARGO_BIN_EXE_apexkv")));
    cluster.start_all();
    let certs = cluster.scratch().join("certs");
    let proxy =
        ProxyProcess::start(&cluster, &cluster.nodes[0].client_address, |command| command.arg("--tls-dir").arg(certs));
    assert!(proxy.redis().run("SET k 1").is_error("NOAUTH"));
    let login =
        format!("AUTH root {}", String::from_utf8_lossy(cluster.nodes[0].root.as_ref().expect("there is a secret")));
    count_through_faults(&mut cluster, &proxy, &login);
}

#[test]
fn a_load_balancer_suffices_as_the_only_address() {
    let mut cluster = Cluster::new(3);
    for node in &mut cluster.nodes {
        node.advertise_client(apexkv_kit::ports::reserve().to_string());
    }
    cluster.start_all();
    let balancer = Tap::default().relay_to(cluster.nodes.iter().map(|node| node.client_address.clone()).collect());
    let proxy = ProxyProcess::start(&cluster, &balancer, |command| command);
    count_through_faults(&mut cluster, &proxy, "PING");
}

#[test]
fn a_read_that_a_deposed_leader_refuses_is_answered_by_the_next_leader() {
    let cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let proxy = ProxyProcess::start(&cluster, &cluster.nodes[leader].client_address, |command| command);
    let mut redis = proxy.redis();
    assert_eq!(redis.run("SET key value"), Reply::ok());
    assert_eq!(redis.run("GET key"), Reply::text("value"));
    let followers = [1, 2].map(|offset| &cluster.nodes[(leader + offset) % 3]);
    followers.iter().for_each(|node| node.signal(Signal::STOP));
    redis.send(&["GET key"]).expect("the connection is open");
    cluster.nodes[leader].wait_status("has stepped down", |status| !status.leads());
    followers.iter().for_each(|node| node.signal(Signal::CONT));
    assert_eq!(redis.receive().expect("a reply"), Reply::text("value"));
}
