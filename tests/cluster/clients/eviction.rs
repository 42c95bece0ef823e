//! A cache beside a queue and locks, in a small index.

use super::blocking::{leader_and_follower, run_all, shown};
use super::notifications::subscribed_to_all;
use super::outages::has_problem;
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, wait_for};

/// About so many cache entries fit into the index.
const CAPACITY: usize = 7_000;
const SMALL_INDEX: &[&str] = &["--max-index-bytes", "1MiB"];

/// Writes cache entries, and a job for each 500 of them. Returns the first error.
fn fill(redis: &mut Redis, prefix: &str, entries: usize) -> Option<Reply> {
    (0..entries).step_by(500).find_map(|first| {
        let mut commands = Vec::from_iter((first..first + 500).map(|number| format!("SETEX {prefix}{number} 9000 v")));
        commands.push(format!("RPUSH jobs {first:0200}"));
        redis.pipeline(&commands).into_iter().find(|reply| matches!(reply, Reply::Error(_)))
    })
}

fn count(redis: &mut Redis, pattern: &str) -> usize {
    let Reply::List(keys) = redis.run(&format!("KEYS {pattern}")) else { panic!("KEYS fails") };
    keys.len()
}

#[test]
fn only_cache_entries_are_evicted_and_no_write_fails_across_a_failover() {
    let mut cluster = Cluster::for_redis(3, SMALL_INDEX);
    let [leader, follower] = leader_and_follower(&cluster);
    run_all(&mut leader.redis(), "CONFIG SET maxmemory-policy volatile-lru");
    let mut redis = follower.redis();
    // All these deadlines are nearer than those of the cache.
    let kept = [
        "SET kept:plain v",
        "SET kept:lock v NX EX 900; EXPIRE kept:lock 800; SET kept:lock v KEEPTTL",
        "SETEX kept:renewed 900 v; SET kept:renewed v XX EX 900",
        "MULTI; MSET other v; SETNX kept:setnx v; EXPIRE kept:setnx 900; EXEC",
        "WATCH kept:watched; MULTI; SETEX kept:watched 900 v; EXEC",
        "EVAL return(redis.call('SETEX','kept:script',900,'v')) 0",
        "SETEX kept:persisted 900 v; PERSIST kept:persisted",
        "SETEX unnamed 900 v; RENAMENX unnamed kept:renamed",
        "SETEX kept:keepttl 900 v; SET kept:keepttl v XX KEEPTTL",
        "HSET kept:hash a b; EXPIRE kept:hash 900",
        "MSETEX 1 kept:msetex v NX EX 900",
    ];
    let evicted = [
        "SET gone:set v PX 900000",
        &format!("SETEX gone:touched 900 {}; EXPIRE gone:touched 800", "v".repeat(20_000)),
        "MSETEX 1 gone:msetex v EX 900",
        "MULTI; MSET gone:a v gone:b v; EXPIRE gone:a 900; EXPIRE gone:b 900; EXEC",
    ];
    for commands in kept.iter().chain(&evicted) {
        run_all(&mut redis, commands);
    }
    assert_eq!(fill(&mut redis, "cache:a", 3 * CAPACITY), None);
    assert!(leader.metric("evicted_keys_total") > CAPACITY as u64);
    assert!(!has_problem(leader, "eviction"));
    for node in &cluster.nodes {
        run_all(&mut node.redis(), "CONFIG SET maxmemory-policy volatile-ttl");
    }
    let (leader, _) = cluster.wait_leader();
    cluster.nodes[leader].kill();
    assert_eq!(fill(&mut redis, "cache:b", 2 * CAPACITY), None);
    assert_eq!([count(&mut redis, "kept:*"), count(&mut redis, "gone:*")], [kept.len(), 0]);
    assert_eq!(redis.run("LLEN jobs"), Reply::Number(5 * CAPACITY as i64 / 500));
    assert!(count(&mut redis, "cache:b*") > CAPACITY / 2);
}

#[test]
fn eviction_is_off_by_default_and_keeps_to_its_prefixes() {
    let cluster = Cluster::for_redis(1, SMALL_INDEX);
    let mut redis = cluster.nodes[0].redis();
    let is_refused =
        |redis: &mut Redis, prefix| fill(redis, prefix, 2 * CAPACITY).is_some_and(|reply| reply.is_error("OOM"));
    assert_eq!(fill(&mut redis, "session:", 1_000), None);
    assert!(is_refused(&mut redis, "cache:"));
    run_all(&mut redis, "CONFIG SET maxmemory-policy volatile-ttl evict-prefixes 1/");
    assert!(is_refused(&mut redis, "cache:"));
    assert_eq!(redis.run("EXISTS cache:0"), Reply::Number(1));

    let cached = count(&mut redis, "cache:*");
    let mut subscriber = subscribed_to_all(cluster.nodes[0].redis());
    run_all(&mut redis, "CONFIG SET notify-keyspace-events Ee; CONFIG SET evict-prefixes 0/cache:");
    assert!(shown(&subscriber.receive().expect("an event")).contains("__keyevent@0__:evicted cache:"));
    drop(subscriber);
    wait_for("room in the index", TIMEOUT, || (count(&mut redis, "cache:*") + 500 < cached).then_some(()));
    assert_eq!(fill(&mut redis, "cache:more:", 2 * CAPACITY), None);
    assert_eq!(count(&mut redis, "session:*"), 1_000);
    assert!(shown(&redis.run("INFO memory")).contains("maxmemory_policy:volatile-ttl"));
    run_all(&mut redis, "CONFIG SET maxmemory-policy noeviction");
    assert!(is_refused(&mut redis, "cache:last:"));

    for (setting, reason) in [
        ("maxmemory-policy allkeys-lru", "without a TTL is never evicted"),
        ("maxmemory-policy volatile", "must be"),
        ("evict-prefixes cache:", "DATABASE/PREFIX"),
        ("evict-prefixes 16/", "DATABASE/PREFIX"),
        ("evict-prefixes 0/cache:*", "not a pattern"),
    ] {
        let reply = redis.run(&format!("CONFIG SET {setting}"));
        assert!(matches!(&reply, Reply::Error(text) if text.contains(reason)), "{reply:?}");
    }
}

#[test]
fn other_data_that_crowds_the_cache_out_is_a_problem() {
    let cluster = Cluster::for_redis(1, SMALL_INDEX);
    let mut redis = cluster.nodes[0].redis();
    run_all(&mut redis, "CONFIG SET maxmemory-policy volatile-ttl evict-prefixes 0/cache:");
    assert!(fill(&mut redis, "session:", 3 * CAPACITY).is_some_and(|reply| reply.is_error("OOM")));
    wait_for("the problem", TIMEOUT, || has_problem(&cluster.nodes[0], "eviction").then_some(()));
}
