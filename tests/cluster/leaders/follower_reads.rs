//! Reads that followers and learners answer themselves. None is stale, and the leader gets those that they cannot.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::{Cluster, wait_for};
use rustix::process::Signal;
use std::assert_matches;

fn own_reads(node: &Node) -> u64 {
    node.metric("follower_reads_total")
}

/// Repeats `reads` until the node has answered some itself. On a busy machine it may forward for a while.
fn until_answered_by(node: &Node, mut reads: impl FnMut()) {
    let before = own_reads(node);
    wait_for("reads at a follower", TIMEOUT, || {
        reads();
        (own_reads(node) > before).then_some(())
    });
}

#[test]
fn followers_and_learners_read_each_write_as_soon_as_it_is_acknowledged() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let learner = cluster.add_node();
    cluster.nodes[learner].flags.push("--join=learner".to_owned());
    cluster.nodes[learner].start();
    cluster.nodes[learner].wait_ready();
    let leader = cluster.wait_leader().0;
    let mut writer = cluster.nodes[leader].redis();
    for node in [&cluster.nodes[(leader + 1) % 3], &cluster.nodes[learner]] {
        let mut reader = node.redis();
        until_answered_by(node, || {
            for _ in 0..50 {
                let length = writer.run("RPUSH list item");
                assert_eq!(reader.run("LLEN list"), length);
            }
        });
    }
}

#[test]
fn a_pipeline_keeps_its_order_when_the_leader_answers_a_part() {
    let cluster = Cluster::for_redis(3, &[]);
    let follower = &cluster.nodes[(cluster.wait_leader().0 + 1) % 3];
    let mut redis = follower.redis();
    let large = "v".repeat(200_000);
    assert_eq!(redis.run(&format!("MSET small 1 large {large}")), Reply::ok());
    until_answered_by(follower, || {
        let replies = follower.redis().pipeline(&["GET small", "ECHO between", "GET large", "GET small"]);
        assert!(replies == ["1", "between", &large, "1"].map(Reply::text));
        let replies = follower.redis().pipeline(&["GET absent", "LLEN small", "STRLEN small"]);
        assert_matches!(&replies[..], [Reply::Nil, error, Reply::Number(1)] if error.is_error("WRONGTYPE"));
    });
    let replies = redis.pipeline(&["GET small", "SET small 2", "GET small"]);
    assert_eq!(replies, [Reply::text("1"), Reply::ok(), Reply::text("2")]);
    let before = own_reads(follower);
    for command in ["TTL small", "SCAN 0", "PUBSUB CHANNELS"] {
        assert!(!redis.run(command).is_error(""), "{command}");
    }
    assert_eq!(own_reads(follower), before);
}

#[test]
fn a_read_that_waits_for_a_frozen_leader_goes_on_to_the_next() {
    let cluster = Cluster::for_redis(3, &[]);
    let leader = cluster.wait_leader().0;
    let follower = &cluster.nodes[(leader + 1) % 3];
    let mut redis = follower.redis();
    assert_eq!(redis.run("SET key value"), Reply::ok());
    until_answered_by(follower, || assert_eq!(redis.run("GET key"), Reply::text("value")));
    cluster.nodes[leader].signal(Signal::STOP);
    assert_eq!(redis.run("GET key"), Reply::text("value"));
}
