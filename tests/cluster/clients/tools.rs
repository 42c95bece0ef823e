//! What INFO counts.

use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, wait_for};
use std::collections::BTreeMap;

fn info(redis: &mut Redis, section: &str) -> BTreeMap<String, String> {
    let Reply::Text(text) = redis.run(&format!("INFO {section}")) else { panic!("INFO is text") };
    text.lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

fn stat(redis: &mut Redis, name: &str) -> u64 {
    info(redis, "stats")[name].parse().expect("a number")
}

#[test]
fn info_has_the_memory_fields_that_asynq_and_hangfire_read() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    let number = |fields: &BTreeMap<String, String>, name: &str| -> f64 {
        fields[name].trim_end_matches('%').parse().expect("a number")
    };
    redis.run("EVAL return(1) 0");
    let before = info(&mut redis, "memory");
    redis.run(&format!("EVAL return(#'{}') 0", "x".repeat(200_000)));
    redis.run("SETRANGE large 900000 x");
    let after = info(&mut redis, "memory");
    assert!(number(&after, "used_memory_lua") >= number(&before, "used_memory_lua") + 150_000.0, "{after:?}");
    let used = number(&after, "used_memory");
    let percent = 100.0 * used / number(&after, "used_memory_peak");
    assert!((number(&after, "used_memory_peak_perc") - percent).abs() < 0.01, "{after:?}");
    let ratio = number(&after, "used_memory_rss") / used;
    assert!((number(&after, "mem_fragmentation_ratio") - ratio).abs() < 0.01, "{after:?}");
}

#[test]
fn info_counts_commands_hits_misses_expired_keys_and_the_keys_of_each_database() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    redis.pipeline(&["GET before", "SET s v", "HSET h f v", "SET deleted v EX 1000"]);
    assert_eq!(redis.run("CONFIG RESETSTAT"), Reply::ok());
    let (hits, misses, neither) = (
        ["GET s", "MGET s s", "HGET h other"],
        ["GET none", "HLEN none"],
        ["INCR n", "DEL deleted", "WATCH s", "INCR s"],
    );
    hits.iter().chain(&misses).chain(&neither).for_each(|command| drop(redis.run(command)));
    let stats = info(&mut redis, "stats");
    let names =
        ["keyspace_hits", "keyspace_misses", "expired_keys", "total_error_replies", "total_connections_received"];
    assert_eq!(names.map(|name| &*stats[name]), ["4", "2", "0", "1", "0"]);
    let before = stat(&mut redis, "total_commands_processed");
    redis.pipeline(&["SET s v", "GET s", "PING"]);
    assert_eq!(stat(&mut redis, "total_commands_processed"), before + 4, "the three, and one INFO");

    redis.pipeline(&["SET brief v PX 1", "SELECT 15", "SET brief v PX 1", "SET a v", "SET b v EX 1000"]);
    wait_for("both keys expire", TIMEOUT, || (stat(&mut redis, "expired_keys") == 2).then_some(()));
    let keyspace = info(&mut redis, "keyspace");
    assert_eq!((keyspace.len(), &*keyspace["db0"]), (2, "keys=3,expires=0,avg_ttl=0"));
    assert!(
        keyspace["db15"].starts_with("keys=2,expires=1,avg_ttl=") && !keyspace["db15"].ends_with("=0"),
        "{keyspace:?}"
    );
}
