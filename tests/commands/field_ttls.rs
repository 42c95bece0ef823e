//! Commands that meet due fields. This node has no sweep.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use crate::service::session::SharedState;
use apexkv_kit::redis::{Redis, Reply};
use std::sync::mpsc;

const HOUR_MS: u64 = 3_600_000;

/// Adds fields that expire within an hour.
fn add_fields(redis: &mut Redis, key: &str, count: usize) {
    let pairs = Vec::from_iter((0..count).map(|number| format!("f{number} 5"))).join(" ");
    assert_eq!(redis.run(&format!("HSETEX {key} EX 600 FIELDS {count} {pairs}")), Reply::Number(1));
}

#[test]
fn no_command_sees_a_due_field() {
    let node = MemoryNode::start();
    let redis = &mut node.redis();
    let cases = [
        ("HGET h f0", Reply::Nil),
        ("HLEN h", Reply::Number(1)),
        ("HGETALL h", Reply::texts(&["kept", "v"])),
        ("HRANDFIELD h -2", Reply::texts(&["kept", "kept"])),
        ("HINCRBY h f0 1", Reply::Number(1)),
        ("HSETNX h f0 v", Reply::Number(1)),
        ("HDEL h f0", Reply::Number(0)),
        ("HPERSIST h FIELDS 1 f0", Reply::List(vec![Reply::Number(-2)])),
        ("EVAL_RO return(redis.call('HLEN','h')) 0", Reply::Number(1)),
    ];
    for count in [2, 200] {
        for (command, expected) in &cases {
            redis.pipeline(&["DEL h", "HSET h kept v"]);
            add_fields(redis, "h", count);
            assert_eq!(redis.run("HLEN h"), Reply::Number(count as i64 + 1));
            assert!(redis.run("DUMP h").is_error("ERR ApexKV cannot dump a hash with field TTLs"));
            node.advance_clock(HOUR_MS);
            assert_eq!(&redis.run(command), expected, "{command}, after {count} fields");
        }
    }
}

#[test]
fn the_last_field_takes_the_ttl_of_its_key_along() {
    let node = MemoryNode::start();
    let redis = &mut node.redis();
    add_fields(redis, "h", 1);
    redis.run("EXPIRE h 99999");
    node.advance_clock(HOUR_MS);
    assert_eq!(redis.pipeline(&["HSET h f0 v", "TTL h"]), [1, -1].map(Reply::Number));
}

#[test]
fn very_many_due_fields_are_removed_in_steps_and_the_transaction_runs_once() {
    let (sizes, seen) = mpsc::channel();
    let node = MemoryNode::observed(4, SharedState::default(), move |records| {
        sizes.send(records.len()).expect("the test runs")
    });
    let redis = &mut node.redis();
    let cases =
        [("TYPE h", "HLEN h"), ("TYPE h", "EVAL return(redis.pcall('HLEN','h')) 0"), ("RENAME h new", "HLEN new")];
    for (runs, (first, length)) in (1..).zip(cases) {
        redis.run("HSET h kept v");
        add_fields(redis, "h", 5_000);
        node.advance_clock(HOUR_MS);
        seen.try_iter().for_each(drop);
        let Reply::List(replies) = redis.transact(&[first, length, "INCR runs"]) else { panic!("EXEC fails") };
        assert_eq!(replies[1..], [1, runs].map(Reply::Number));
        let sizes: Vec<usize> = seen.try_iter().collect();
        assert!(sizes.len() > 1 && sizes.iter().all(|bytes| *bytes < 300_000), "{sizes:?}");
    }

    let keys = ["a", "b", "c", "d", "e"];
    for key in keys {
        redis.run(&format!("HSET {key} kept v"));
        add_fields(redis, key, 1_000);
    }
    node.advance_clock(HOUR_MS);
    assert_eq!(redis.transact(&keys.map(|key| format!("HLEN {key}"))), Reply::List([1; 5].map(Reply::Number).into()));
    assert!(seen.try_iter().all(|bytes| bytes < 300_000));
}

#[test]
fn field_ttls_and_the_version_7_4_need_level_4() {
    for (level, version, reply) in [(3, "7.2.4", "apexkv-client upgrade"), (4, "7.4.0", ":-2")] {
        let node = MemoryNode::at_level(level, Limits::default());
        assert!(node.redis().wire("HELLO").contains(version));
        assert!(node.redis().wire("HTTL h FIELDS 1 f").contains(reply));
    }
}
