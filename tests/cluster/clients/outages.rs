//! Redis's TTLs count an outage. The tests make hours pass by restarting the nodes with other wall clocks.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::{Cluster, wait_for};
use rustix::process::Signal;
use std::process::Command;
use std::time::{Duration, Instant, UNIX_EPOCH};

const HOUR: i64 = 3_600;

/// Kills all nodes, and starts the first ones with clocks that are ahead by these hours.
pub(crate) fn restart_with_clocks(cluster: &mut Cluster, hours: &[i64]) {
    let library = cluster.scratch().join("wall_clock.so");
    for node in &mut cluster.nodes {
        if node.is_running() {
            node.kill();
        }
    }
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/harness/wall_clock.c");
    let compiled = Command::new("cc").args(["-std=gnu23", "-shared", "-fPIC", source, "-o"]).arg(&library).status();
    assert!(compiled.expect("cc is installed").success());
    for (node, hours) in cluster.nodes.iter_mut().zip(hours) {
        node.environment.push(("LD_PRELOAD".into(), library.clone().into()));
        node.environment.push(("WALL_CLOCK_SECONDS".into(), (hours * HOUR).to_string().into()));
        node.start();
    }
}

/// Returns the first reply that is no error.
fn first_reply(node: &Node, command: &str) -> Reply {
    wait_for("a reply", TIMEOUT, || {
        let mut redis = apexkv_kit::redis::Redis::connect(&node.client_address).ok()?;
        redis.call(&Vec::from_iter(command.split(' '))).ok().filter(|reply| !matches!(reply, Reply::Error(_)))
    })
}

fn hours_left(node: &Node, key: &str) -> i64 {
    let Reply::Number(seconds @ 0..) = first_reply(node, &format!("TTL {key}")) else { panic!("{key} has no TTL") };
    (seconds + HOUR / 2) / HOUR
}

pub(super) fn has_problem(node: &Node, cause: &str) -> bool {
    node.metric(&format!("problem{{cause=\"{cause}\"}}")) > 0
}

fn cluster_with_ttls(nodes: usize, flags: &[&str]) -> Cluster {
    let cluster = Cluster::for_redis(nodes, flags);
    let mut redis = cluster.nodes[0].redis();
    redis.pipeline(&["SET token t EX 3600", "HSET login user ada", "EXPIRE login 3600", "SETEX day 86400 d"]);
    cluster.client(TIMEOUT).set_for(b"native", b"n", Duration::from_secs(3_600)).expect("the cluster serves");
    for node in &cluster.nodes {
        wait_for("an agreed time", TIMEOUT, || (node.metric("clocks_agree") == 1).then_some(()));
    }
    assert_eq!(redis.run("EXPIRE day 86400"), Reply::Number(1));
    cluster
}

#[test]
fn no_node_serves_a_token_that_ran_out_in_an_outage() {
    let mut cluster = cluster_with_ttls(3, &[]);
    let Reply::Number(date) = first_reply(&cluster.nodes[0], "EXPIRETIME day") else { panic!("no date") };
    first_reply(&cluster.nodes[0], "SET lock old EX 3600");
    restart_with_clocks(&mut cluster, &[2, 100, 2]);
    let mut native = cluster.client(TIMEOUT);
    let mut locker = cluster.client(TIMEOUT);
    std::thread::scope(|scope| {
        scope.spawn(|| locker.compare_and_set(b"lock", 0, b"new").expect("the old lock has expired"));
        for node in &cluster.nodes {
            scope.spawn(|| assert_eq!(first_reply(node, "EXISTS token login"), Reply::Number(0)));
        }
        assert_eq!(native.get(b"token").expect("the cluster serves"), None);
    });
    assert_eq!(hours_left(&cluster.nodes[0], "day"), 22);
    assert_eq!(hours_left(&cluster.nodes[0], "native"), 1);
    let Reply::Number(moved) = first_reply(&cluster.nodes[0], "EXPIRETIME day") else { panic!("no date") };
    assert!((date..date + 10).contains(&moved), "{date} has become {moved}");
}

#[test]
fn the_ttls_of_fields_count_an_outage() {
    let mut cluster = cluster_with_ttls(1, &[]);
    let commands = ["FLUSHALL", "HSETEX h EX 3600 FIELDS 1 token t", "HSETEX h EX 86400 FIELDS 1 day d"];
    cluster.nodes[0].redis().pipeline(&commands);
    restart_with_clocks(&mut cluster, &[2]);
    assert_eq!(first_reply(&cluster.nodes[0], "HKEYS h"), Reply::texts(&["day"]));
}

#[test]
fn one_wrong_clock_deletes_nothing_even_on_the_leader_and_is_reported() {
    let mut cluster = cluster_with_ttls(3, &[]);
    restart_with_clocks(&mut cluster, &[5, 0, 0]);
    cluster.wait_leader();
    cluster.transfer_to(0);
    let wrong = &cluster.nodes[0];
    // The log keeps a problem's first text, which names a peer if the node has not yet read all clocks.
    wrong.wait_logged("Its clock is");
    wrong.wait_status("blames its own clock", |status| {
        status.0["problems"].to_string().contains("ahead of the majority")
    });
    assert!(has_problem(wrong, "clock"));
    assert_eq!(hours_left(wrong, "token"), 1);
    let in_two_hours = UNIX_EPOCH.elapsed().expect("1970 has passed").as_secs() + 7_200;
    assert_eq!(first_reply(wrong, &format!("EXPIREAT token {in_two_hours}")), Reply::Number(1));
    assert_eq!(hours_left(wrong, "token"), 2);
    first_reply(wrong, "EVAL return(redis.call('EXPIREAT','token',redis.call('TIME')[1]+10800)) 0");
    assert_eq!(hours_left(wrong, "token"), 3);
}

#[test]
fn a_restarted_leader_with_a_wrong_clock_inherits_the_time_for_dates_and_streams() {
    for hours in [5, -5] {
        let mut cluster = Cluster::for_redis(3, &[]);
        restart_with_clocks(&mut cluster, &[hours, 0, 0]);
        cluster.wait_leader();
        let right = &cluster.nodes[1];
        wait_for("an agreed time", TIMEOUT, || (right.metric("clocks_agree") == 1).then_some(()));
        for command in ["XADD jobs 1-0 f v", "XGROUP CREATE jobs g 0", "XREADGROUP GROUP g first STREAMS jobs >"] {
            first_reply(right, command);
        }
        cluster.nodes[2].kill();
        cluster.nodes[0].kill();
        cluster.nodes[0].start();
        cluster.wait_leader();
        let wrong = &cluster.nodes[0];
        wrong.wait_logged("Its clock is");
        cluster.transfer_to(0);
        assert_eq!(wrong.metric("clocks_agree"), 0);
        let now = UNIX_EPOCH.elapsed().expect("1970 has passed").as_secs();
        first_reply(wrong, &format!("SET token t EXAT {}", now + 7_200));
        assert_eq!(hours_left(wrong, "token"), 2);
        assert_eq!(first_reply(wrong, "XCLAIM jobs g second 600000 1-0"), Reply::texts(&[]));
        first_reply(wrong, "XADD jobs * f v");
        let near_now = format!("XRANGE jobs {}000 {}000", now - 60, now + 60);
        assert_ne!(first_reply(wrong, &near_now), Reply::texts(&[]));
    }
}

#[test]
fn ttls_pause_if_the_clocks_disagree_or_the_outage_is_too_long() {
    for (nodes, hours, reason) in [(3, &[2, 4][..], "no majority"), (1, &[200], "--ttl-outage-max")] {
        let mut cluster = cluster_with_ttls(nodes, &[]);
        restart_with_clocks(&mut cluster, hours);
        assert_eq!(hours_left(&cluster.nodes[0], "token"), 1);
        let leader = cluster.nodes[..hours.len()].iter().find(|node| has_problem(node, "paused_ttls"));
        leader.expect("the leader reports the pause").wait_logged(reason);
    }
}

#[test]
fn a_flag_of_zero_keeps_the_pause() {
    let mut cluster = cluster_with_ttls(1, &["--ttl-outage-max", "0"]);
    restart_with_clocks(&mut cluster, &[2]);
    assert_eq!(hours_left(&cluster.nodes[0], "token"), 1);
    assert!(!has_problem(&cluster.nodes[0], "paused_ttls"));
}

#[test]
fn the_requests_that_waited_for_a_frozen_leader_count_the_pause() {
    let cluster = Cluster::for_redis(1, &[]);
    let node = &cluster.nodes[0];
    let mut redis = node.redis();
    assert_eq!(redis.run("SET token t PX 3000"), Reply::ok());
    node.signal(Signal::STOP);
    let frozen = Instant::now();
    wait_for("the TTL has passed", TIMEOUT, || (frozen.elapsed() > Duration::from_millis(3_100)).then_some(()));
    redis.send(&["GET token", "SET lock l NX PX 60000"]).expect("the socket has room");
    let resumed = Instant::now();
    node.signal(Signal::CONT);
    assert_eq!(redis.receive().ok(), Some(Reply::Nil));
    assert_eq!(redis.receive().ok(), Some(Reply::ok()));
    let Reply::Number(left) = redis.run("PTTL lock") else { panic!("no TTL") };
    assert!(left + resumed.elapsed().as_millis() as i64 >= 59_998, "{left} ms are left");
}
