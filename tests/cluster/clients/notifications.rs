//! Keyspace notifications. Events arrive in log order, so the next expected one proves that no other came before it.

use super::users::{ROOT, SECRET, start_protected};
use crate::comparison::replay::{Round, path_of};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use apexkv_client::user::{Grant, Hash, User};
use std::assert_matches;

pub(super) fn subscribed_to_all(mut redis: Redis) -> Redis {
    assert_matches!(redis.run("PSUBSCRIBE __key*__:*"), Reply::List(_));
    redis
}

/// Each expected message is its channel without the leading `__key`, a space, and its text.
#[track_caller]
pub(super) fn expect(subscriber: &mut Redis, expected: &[&str]) {
    for expected in expected {
        let message = subscriber.receive();
        let Ok(Reply::List(parts)) = &message else { panic!("{message:?} instead of {expected}") };
        let [.., Reply::Text(channel), Reply::Text(text)] = &parts[..] else { panic!("{parts:?} is no message") };
        assert_eq!(format!("{channel} {text}"), format!("__key{expected}"));
    }
}

#[test]
fn subscribers_at_every_node_get_the_chosen_events_of_0_3_0_in_all_databases_once() {
    let cluster = Cluster::for_redis(2, &[]);
    let mut subscribers: Vec<Redis> = cluster.nodes.iter().map(Node::redis).map(subscribed_to_all).collect();
    let mut redis = cluster.nodes[0].redis();
    let mut step = |commands: &[&str], events: &[&str]| {
        // One by one, so that no two share an entry.
        let replies: Vec<Reply> = commands.iter().map(|command| redis.run(command)).collect();
        assert!(!replies.iter().any(|reply| reply.is_error("")), "{commands:?}: {replies:?}");
        subscribers.iter_mut().for_each(|subscriber| expect(subscriber, events));
    };
    step(
        &["SET unannounced v", "CONFIG SET notify-keyspace-events KEA keyspace-event-names types", "SET a v"],
        &["space@0__:a set", "event@0__:set a"],
    );
    step(&["SELECT 12", "HSET h f v", "HDEL h f"], &["space@12__:h hash", "space@12__:h del", "event@12__:del h"]);
    step(&[&format!("SET {} v", "k".repeat(2_000))], &[&format!("event@12__:set {}", "k".repeat(2_000))]);
    step(&["CONFIG SET notify-keyspace-events Egx", "RPUSH l v", "SET a v EX 1000", "DEL a"], &["event@12__:del a"]);
    step(&["PEXPIRE l 1"], &["event@12__:expired l"]);
    step(
        &["CONFIG SET notify-keyspace-events Kz", "SET a v", "DEL a", "SADD s m", "ZADD z 1 m"],
        &["space@12__:z zset"],
    );
    step(&["CONFIG SET notify-keyspace-events K$", "SET a v"], &["space@12__:a set"]);
    for leader in [0, 1, 0] {
        cluster.transfer_to(leader);
        step(&[&format!("SET under-{leader} v")], &[&format!("space@12__:under-{leader} set")]);
    }
}

#[test]
fn a_subscriber_gets_only_the_events_of_keys_that_it_may_read() {
    let cluster = start_protected(Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS));
    let grants =
        [("read", b"own:"), ("write", b"foe:")].iter().filter_map(|(may, prefix)| Grant::named(may, *prefix)).collect();
    cluster
        .client(TIMEOUT)
        .put_user("reader", 0, &User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() })
        .expect("root may");
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    let log_in = |node: &Node, name, secret| {
        let mut redis = node.redis();
        assert_eq!(redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).expect("a reply"), Reply::ok());
        redis
    };
    let (mut root, mut subscribers) = (log_in(&cluster.nodes[leader], "root", ROOT), Vec::new());
    for node in &cluster.nodes {
        let mut reader = log_in(node, "reader", SECRET);
        let refusals = reader.pipeline(&[
            "CONFIG SET notify-keyspace-events KA",
            "SUBSCRIBE __keyspace@0__:foe:a",
            "PUBLISH __keyevent@0__:del own:a",
        ]);
        assert!(refusals.iter().all(|reply| reply.is_error("NOPERM")), "{refusals:?}");
        assert!(
            format!("{:?}", refusals[0]).contains("apexkv-client config notify-keyspace-events AK"),
            "{refusals:?}"
        );
        assert!(reader.value(vec!["WATCH".into(), Vec::new()]).is_error());
        assert_eq!(reader.transact(&["PING"]), Reply::Nil, "a refused WATCH voids the transaction");
        subscribers.push(subscribed_to_all(reader));
    }
    let mut by_name = log_in(&cluster.nodes[(leader + 1) % 3], "reader", SECRET);
    by_name.subscribe("__keyevent@1__:set");
    root.pipeline(&[
        "CONFIG SET notify-keyspace-events KEA",
        "SET foe:a v",
        "PUBLISH __keys__:other v",
        "SELECT 1",
        "SET foe:a v",
        "SET own:a v",
    ]);
    subscribers.iter_mut().for_each(|subscriber| expect(subscriber, &["space@1__:own:a set", "event@1__:set own:a"]));
    expect(&mut by_name, &["event@1__:set own:a"]);
}

#[test]
fn a_new_cluster_sends_the_events_of_redis() {
    let cluster = Cluster::for_redis(2, &[]);
    let (leader, _) = cluster.wait_leader();
    let follower = &cluster.nodes[1 - leader];
    let recording = Round::read_all(&path_of("events/chosen.txt"));
    recording[0].replay(&cluster.nodes[leader].client_address, &follower.client_address);

    let subscriber = &mut subscribed_to_all(follower.redis());
    let mut redis = follower.redis();
    assert_eq!(redis.run("CONFIG SET notify-keyspace-events KA"), Reply::ok());
    let aborted = "redis.call('incr', 'a') redis.call('set', 'b', string.rep(string.rep('x', 2^13), 2^13 + 1))";
    assert!(redis.call(&["EVAL", aborted, "0"]).expect("a reply").is_error("ERR"));
    cluster.transfer_to(1 - leader);
    redis.transact(&["RPUSH l v", "PEXPIRE l 1"]);
    // Either such a pop or the leader removes the key.
    while redis.run("LPOP l 0") == Reply::texts(&[]) {}
    redis.run("INCR l");
    expect(subscriber, &["space@0__:l rpush", "space@0__:l expire", "space@0__:l expired", "space@0__:l incrby"]);
}

#[test]
fn a_script_with_too_many_events_takes_effect() {
    let cluster = Cluster::for_redis(1, &["--command-memory", "16MiB"]);
    let mut redis = cluster.nodes[0].redis();
    assert_eq!(redis.run("CONFIG SET notify-keyspace-events EA"), Reply::ok());
    let script = "for i = 1, 5000 do redis.call('incr', KEYS[1]) end return redis.call('get', KEYS[1])";
    assert_eq!(redis.call(&["EVAL", script, "1", &"k".repeat(4_000)]).expect("a reply"), Reply::text("5000"));
    cluster.nodes[0].wait_logged("keyspace notifications are lost");
}
