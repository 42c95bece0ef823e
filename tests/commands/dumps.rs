//! DUMP and RESTORE without a Redis. `tests/differential/redis/dumps.rs` exchanges payloads with one.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use apexkv_kit::redis::{Redis, Reply};

fn dump(redis: &mut Redis, key: &str) -> Vec<u8> {
    redis.value(vec!["DUMP".into(), key.into()]).bytes()
}

fn restore(redis: &mut Redis, payload: Vec<u8>) -> String {
    format!("{:?}", redis.value(vec!["RESTORE".into(), "copy".into(), "90000".into(), payload, "REPLACE".into()]))
}

#[test]
fn a_restored_dump_equals_the_original() {
    let node = MemoryNode::start();
    let redis = &mut node.redis();
    let types = [
        ("SETRANGE key #000 @", "GET key"),
        ("RPUSH key @", "LRANGE key 0 -1"),
        ("SADD key @", "SORT key ALPHA"),
        ("HSET key @ #", "HGETALL key"),
        ("ZADD key -#.5 @", "ZRANGE key 0 -1 WITHSCORES"),
    ];
    for (write, read) in types {
        for count in [2, 300] {
            redis.run("DEL key");
            let command = |number: usize| write.replace('#', &number.to_string()).replace('@', &"x".repeat(number));
            redis.pipeline(&Vec::from_iter((1..=count).map(command)));
            let payload = dump(redis, "key");
            assert!(restore(redis, payload).contains("+OK"), "{write}");
            assert_eq!(redis.run(&read.replace("key", "copy")), redis.run(read), "{write}");
            assert!(matches!(redis.run("TTL copy"), Reply::Number(1..=90)), "{write}");
        }
    }
}

#[test]
fn a_refused_payload_leaves_the_key() {
    let source = MemoryNode::start();
    source.redis().pipeline(&[&format!("RPUSH list{}", " x".repeat(20_000)), "XADD stream 1 f v"]);
    assert!(source.redis().wire("DUMP stream").contains("apexkv-client export"));
    let mut payload = dump(&mut source.redis(), "list");
    let node = MemoryNode::with(Limits { command_memory: (1 << 20).into(), ..Limits::default() });
    let redis = &mut node.redis();
    redis.run("SET copy kept");
    assert!(restore(redis, payload.clone()).contains("--command-memory"));
    payload[100] ^= 1;
    assert!(restore(redis, payload).contains("checksum"));
    assert_eq!(redis.run("GET copy"), Reply::text("kept"));
}
