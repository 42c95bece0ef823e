//! A node that stops or is removed says so first, and answers every request that it has begun.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, assert_closed, open_tls};
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_client::{MemberProgress, MemberRequest};
use apexkv_kit::wait_until;
use rustix::process::Signal;
use std::thread::JoinHandle;

/// Connections that increment `count` until they are closed. An error reply fails the test.
struct Counters(Vec<JoinHandle<u64>>);

impl Counters {
    fn start(connect: impl Fn() -> Redis) -> Counters {
        let start = |depth| {
            let mut redis = connect();
            let mut count = move || {
                redis.send(&vec!["INCR count"; depth]).ok()?;
                let replies: Vec<Reply> = (0..depth).map_while(|_| redis.receive().ok()).collect();
                assert!(replies.iter().all(|reply| matches!(reply, Reply::Number(_))), "{replies:?}");
                assert!(replies.is_empty() || replies.len() == depth, "a pipeline was cut");
                (!replies.is_empty()).then_some(depth as u64)
            };
            let first = count().expect("the node serves");
            std::thread::spawn(move || first + std::iter::from_fn(count).sum::<u64>())
        };
        Counters([1, 1, 1, 20, 20].map(start).into())
    }

    fn assert_all_acknowledged(self, mut redis: Redis) {
        let total: u64 = self.0.into_iter().map(|thread| thread.join().expect("no request has failed")).sum();
        assert_eq!(redis.run("GETDEL count"), Reply::Text(total.to_string()));
    }
}

#[test]
fn a_stop_answers_every_write_that_took_effect() {
    for has_tls in [false, true] {
        let mut cluster = Cluster::new(3).with_flags(&LONG_REDIS_TIMEOUTS);
        if has_tls {
            cluster.certify(&cluster.nodes[0].binary.clone());
        }
        cluster.start_all();
        let certs = cluster.scratch().join("certs");
        let connect = |node: &Node| {
            let Some(secret) = &node.root else { return node.redis() };
            let mut redis = Redis::over(open_tls(&node.client_address, &certs).expect("the port is open"));
            assert_eq!(redis.run(&format!("AUTH root {}", String::from_utf8_lossy(secret))), Reply::ok());
            redis
        };
        for after_leader in [0, 1] {
            cluster.wait_all_upgraded();
            let leader = cluster.wait_leader().0;
            cluster.wait_caught_up(leader);
            let stopped = (leader + after_leader) % 3;
            let counters = Counters::start(|| connect(&cluster.nodes[stopped]));
            cluster.nodes[stopped].stop();
            counters.assert_all_acknowledged(connect(&cluster.nodes[(stopped + 1) % 3]));
            cluster.nodes[stopped].start();
        }
    }
}

#[test]
fn during_the_delay_a_node_is_not_ready_and_does_not_lead_but_serves() {
    let mut cluster = Cluster::for_redis(3, &["--drain-delay", "1h"]);
    let (leader, before) = cluster.wait_leader();
    let node = &cluster.nodes[leader];
    assert_eq!(node.http_get("/readyz?draining=404").0, 200);
    assert!(node.redis().run("CLIENT MAINT_NOTIFICATIONS ON").is_error("ERR"), "there is no load balancer");
    node.signal(Signal::TERM);
    cluster.wait_new_leader(&[(leader + 1) % 3, (leader + 2) % 3], &before);
    assert_eq!(["/readyz", "/readyz?draining=404", "/livez"].map(|path| node.http_get(path).0), [503, 404, 200]);
    assert_eq!(node.redis().run("SET key 1"), Reply::ok());
    // An outage ends the delay.
    cluster.nodes[(leader + 1) % 3].kill();
    cluster.nodes[(leader + 2) % 3].kill();
    assert!(cluster.nodes[leader].wait_exit().success());
}

#[test]
fn only_clients_without_state_are_asked_to_move() {
    let cluster = Cluster::for_redis(1, &["--advertise-balancer", "balancer.example:6379"]);
    let node = &cluster.nodes[0];
    let connect = |command: &str| {
        let mut redis = node.redis();
        redis.wire("HELLO 3");
        assert_eq!(redis.wire("CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none"), "+OK");
        assert!(!redis.wire(command).starts_with('-'), "{command}");
        redis
    };
    let mut plain = connect("PING");
    let mut transaction = connect("MULTI");
    let others =
        ["SELECT 1", "SUBSCRIBE news", "CLIENT TRACKING ON", "HELLO 2", "CLIENT MAINT_NOTIFICATIONS OFF"].map(connect);
    let mut blocked = node.redis();
    blocked.send(&["BLPOP queue 0"]).expect("the connection is open");
    let mut caller = node.redis();
    caller.send(&["RPUSH calls 1", "BLPOP result 600"]).expect("the connection is open");
    let mut worker = node.redis();
    worker.send(&["BLPOP calls 600", "BLPOP other 600", "BLPOP other 600"]).expect("the connection is open");
    assert_eq!(worker.next_wire(), "*2 $5 calls $1 1");
    wait_until("the clients wait", || node.metric("blocked_clients") == 3);

    node.signal(Signal::TERM);
    let push = plain.next_wire();
    assert!(push.starts_with(">4 $6 MOVING :") && push.ends_with(" :4 $21 balancer.example:6379"), "{push}");
    assert!(Redis::connect(&node.client_address).is_err());
    assert_closed(blocked);
    others.into_iter().for_each(assert_closed);
    assert_eq!(plain.wire("PING"), "+PONG");
    assert_eq!(transaction.wire("INCR count"), "+QUEUED");
    assert_eq!(transaction.wire("EXEC"), "*1 :1");
    assert_eq!(transaction.next_wire(), push);
    assert_eq!([caller.next_wire(), caller.next_wire()], [":1", "*-1"]);
    assert_eq!([worker.next_wire(), worker.next_wire()], ["*-1", "*-1"]);
}

/// Asks for the removal of a node until it drains, and then kills the leader. Returns the request.
fn kill_leader_during_removal(cluster: &mut Cluster, leader: usize, leaver: usize) -> MemberRequest {
    let request = MemberRequest::Remove { number: cluster.nodes[leaver].member_number(), consent: true };
    cluster.client(TIMEOUT).member(&request).expect("the leader accepts the command");
    cluster.nodes[leaver].wait_logged("about to be removed");
    cluster.nodes[leader].kill();
    request
}

#[test]
fn a_removal_answers_every_write_although_the_leader_dies() {
    let mut cluster = Cluster::for_redis(4, &["--drain-delay", "1s", "--election-timeout", "1s"]);
    cluster.wait_all_upgraded();
    let leader = cluster.wait_leader().0;
    let leaver = (leader + 1) % 4;
    let counters = Counters::start(|| cluster.nodes[leaver].redis());
    let request = kill_leader_during_removal(&mut cluster, leader, leaver);
    let mut client = cluster.client(TIMEOUT);
    wait_until("the node is removed", || matches!(client.member(&request), Ok(MemberProgress::Done(_))));
    counters.assert_all_acknowledged(cluster.nodes[(leader + 2) % 4].redis());
    assert!(cluster.nodes[leaver].wait_exit().success());
}

#[test]
fn a_node_serves_again_if_its_removal_is_abandoned() {
    let mut cluster = Cluster::for_redis(3, &["--drain-delay", "2s", "--election-timeout", "1s"]);
    let leader = cluster.wait_leader().0;
    let leaver = (leader + 1) % 3;
    let idle = cluster.nodes[leaver].redis();
    kill_leader_during_removal(&mut cluster, leader, leaver);
    assert_closed(idle);
    let node = &cluster.nodes[leaver];
    assert!(node.http_get("/readyz").1.contains("being removed"));
    node.wait_ready();
    assert_eq!(node.redis().run("SET key 1"), Reply::ok());
}

#[test]
fn a_follower_is_not_ready_while_its_disk_is_full() {
    let mut cluster = Cluster::new(3).with_flags(&LONG_REDIS_TIMEOUTS);
    let path = cluster.scratch().join("disk");
    let disk = SmallDisk::new(&mut cluster.nodes[2], &path, 48 << 20);
    cluster.start_all();
    cluster.transfer_to(0);
    cluster.nodes[2].wait_ready();
    disk.fill();
    let sets: Vec<_> = (0..100).map(|key| format!("SET {key} {}", "v".repeat(100_000))).collect();
    let replies = cluster.nodes[0].redis().pipeline(&sets);
    assert!(replies.iter().all(|reply| *reply == Reply::ok()));
    wait_until("the check fails", || cluster.nodes[2].http_get("/readyz").1.contains("[-] applied"));
    cluster.nodes[..2].iter().for_each(Node::wait_ready);
    disk.free();
    cluster.nodes[2].wait_ready();
}
