//! Pub/sub through the log, and the switch to the feed. Changes of leader are in `leaders/handover.rs`.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, is_closed};
use crate::harness::{Cluster, wait_for};
use std::assert_matches;

fn subscribed(node: &Node) -> Redis {
    let mut redis = node.redis();
    redis.subscribe("news");
    redis
}

#[track_caller]
fn assert_closed(mut subscriber: Redis) {
    let received = subscriber.receive();
    assert!(received.as_ref().is_err_and(is_closed), "{received:?}");
}

#[test]
fn both_paths_keep_the_order_of_a_pipeline_and_a_switch_closes_all_subscribers() {
    let cluster = Cluster::for_redis(2, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[1 - leader].redis();
    for next in ["no", "yes"] {
        assert_matches!(redis.run("PUBLISH other unheard"), Reply::Number(0));
        let mut subscribers: Vec<Redis> = cluster.nodes.iter().map(subscribed).collect();
        let script = "EVAL redis.call('PUBLISH','news','c') 0";
        redis.pipeline(&["PUBLISH news a", "SET k v", "MULTI", "PUBLISH news b", "EXEC", script, "PUBLISH news d"]);
        redis.pipeline(&["WATCH k", "DEL k", "MULTI", "PUBLISH news aborted", "EXEC", "PUBLISH news e"]);
        for subscriber in &mut subscribers {
            for text in ["a", "b", "c", "d", "e"] {
                assert_eq!(subscriber.receive().expect("a message"), Reply::texts(&["message", "news", text]));
            }
        }
        assert_eq!(redis.call(&["PUBLISH", "", &"x".repeat(5 << 20)]).ok(), Some(Reply::Number(0)));
        assert_eq!(redis.run(&format!("CONFIG SET pubsub-replication {next}")), Reply::ok());
        for subscriber in subscribers {
            assert_closed(subscriber);
        }
    }
}

#[test]
fn a_script_cannot_publish_more_than_a_record_holds() {
    let cluster = Cluster::for_redis(1, &["--command-memory", "1GiB"]);
    let mut subscriber = subscribed(&cluster.nodes[0]);
    let mut redis = cluster.nodes[0].redis();
    let script = "redis.call('PUBLISH', 'news', 'first') redis.call('PUBLISH', 'news', ('a'):rep(2^16):rep(1025))";
    let reply = redis.call(&["EVAL", script, "0"]).expect("the node lives");
    assert!(matches!(&reply, Reply::Error(text) if text.contains("a message is longer")), "{reply:?}");
    assert_eq!(redis.run("PUBLISH news next"), Reply::Number(1));
    assert_eq!(subscriber.receive().expect("a message"), Reply::texts(&["message", "news", "next"]));
}

#[test]
fn a_node_that_gets_no_entries_closes_its_subscribers() {
    let mut cluster = Cluster::new(2).with_flags(&["--request-timeout", "1s", "--redis-timeout", "1s"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let subscriber = wait_for("a subscription", TIMEOUT, || {
        let mut redis = cluster.nodes[1 - leader].redis();
        matches!(redis.call(&["SUBSCRIBE", "news"]), Ok(Reply::List(_))).then_some(redis)
    });
    cluster.nodes[leader].kill();
    assert_closed(subscriber);
}

#[test]
fn shard_channels_are_apart_from_channels_and_patterns_on_both_paths() {
    let cluster = Cluster::for_redis(2, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[leader].redis();
    for is_logged in ["yes", "no"] {
        assert_eq!(redis.run(&format!("CONFIG SET pubsub-replication {is_logged}")), Reply::ok());
        let mut subscriber = cluster.nodes[1 - leader].redis();
        assert_eq!(subscriber.wire("PSUBSCRIBE *"), "*3 $10 psubscribe $1 * :1");
        assert_eq!(subscriber.wire("SSUBSCRIBE news"), "*3 $10 ssubscribe $4 news :1");
        assert_eq!(redis.wire("PUBSUB SHARDCHANNELS n*"), "*1 $4 news");
        assert_eq!(redis.wire("PUBSUB SHARDNUMSUB news"), "*2 $4 news :1");
        assert_eq!(redis.wire("PUBSUB CHANNELS"), "*0");
        assert_eq!(redis.pipeline(&["SPUBLISH news a", "PUBLISH news b"])[0], Reply::Number(1));
        assert_eq!(subscriber.next_wire(), "*3 $8 smessage $4 news $1 a");
        assert_eq!(subscriber.next_wire(), "*4 $8 pmessage $1 * $4 news $1 b");
        assert_eq!(subscriber.wire("SUNSUBSCRIBE"), "*3 $12 sunsubscribe $4 news :0");
    }
}
