//! A reply takes memory for its items, not for their bytes.

use super::node::MemoryNode;
use crate::service::budgets::memory::ClientMemory;
use crate::service::limits::Limits;
use crate::service::scripts::script_cache::Script;
use apexkv_kit::TIMEOUT;
use apexkv_kit::redis::{Redis, Reply, open_socket};

fn items(reply: Reply) -> Vec<Reply> {
    if let Reply::List(items) = reply { items } else { panic!("{reply:?} is no list") }
}

#[test]
fn every_family_returns_more_bytes_than_a_command_may_hold() {
    let node = MemoryNode::with(Limits { command_memory: (1 << 20).into(), ..Limits::default() });
    let mut redis = node.redis();
    let mut values = Vec::new();
    let mut entries = Vec::new();
    for (number, length) in (1..).zip([100_000, 99_999, 1, 64].repeat(6)) {
        let value = format!("{number}{}", "v".repeat(length - 1));
        let id = format!("0-{number}");
        for command in ["RPUSH list", "SADD set", &format!("ZADD sorted {number}"), &format!("HSET hash {number}")] {
            assert!(matches!(redis.run(&format!("{command} {value}")), Reply::Number(_)), "{command}");
        }
        redis.call(&["XADD", "stream", &id, "field", &value, "", "0123456789"]).expect("a reply");
        values.push(Reply::text(&value));
        entries.push(Reply::List(vec![Reply::text(&id), Reply::texts(&["field", &value, "", "0123456789"])]));
    }
    for (command, expected, is_ordered) in [
        ("LRANGE list 0 -1", &values, true),
        ("ZRANGE sorted 0 -1", &values, true),
        ("XRANGE stream - +", &entries, true),
        ("HVALS hash", &values, false),
        ("SMEMBERS set", &values, false),
    ] {
        for reply in [redis.run(command), items(redis.transact(&[command])).remove(0)] {
            let found = items(reply);
            assert!(found.len() == expected.len() && expected.iter().all(|item| found.contains(item)), "{command}");
            assert!(!is_ordered || found == *expected, "{command}");
        }
    }
    assert!(items(redis.run("XRANGE stream - + COUNT 4")) == entries[..4]);
    let replies = redis.pipeline(&["INCR n", "LPOP list 100", "XRANGE stream - +", "DEL stream"]);
    assert!(replies == [Reply::Number(1), Reply::List(values), Reply::List(entries), Reply::Number(1)]);
}

#[test]
fn a_reply_that_exceeds_the_output_share_holds_up_nobody_and_is_delivered() {
    let limits = Limits { command_memory: (32 << 20).into(), stall_time: TIMEOUT, ..Limits::default() };
    let memory = ClientMemory::new(16 << 20);
    let node = MemoryNode::with_memory(2, limits, memory.clone());
    let script = "redis.call('incr', 'runs') local s, t = ('x'):rep(2^20), {} for i = 1, 24 do t[i] = s end return t";
    node.redis().call(&["SCRIPT", "LOAD", script]).expect("a reply");
    let large = format!("EVALSHA {} 0", Script::new(script.as_bytes()).sha);
    let expected = Reply::texts(&["x".repeat(1 << 20).as_str(); 24]);
    let socket = open_socket(&node.address).expect("the port is open");
    let mut slow = Redis::over(socket.try_clone().expect("a descriptor is free"));
    slow.send(&[&large]).expect("the connection is open");
    socket.peek(&mut [0]).expect("the reply begins");

    let mut other = node.redis();
    let refused = other.run(&large);
    assert!(matches!(&refused, Reply::Error(text) if text.contains("--command-memory")), "it fits only once");
    assert!(!memory.output.is_exhausted());
    assert_eq!(other.run("INCR runs"), Reply::Number(2));
    assert!(slow.receive().expect("the connection is open") == expected);
    let replies = other.pipeline(&["INCR runs", &large, "INCR runs"]);
    assert!(replies == [Reply::Number(3), expected, Reply::Number(5)]);
}

#[test]
fn a_reply_above_four_gib_is_refused_and_its_transaction_has_no_effect() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.run("SETRANGE k 1048575 v");
    let mget = format!("MGET{}", " k".repeat(4_096));
    for reply in [redis.run(&mget), redis.transact(&["SET other 1", &mget])] {
        assert!(matches!(&reply, Reply::Error(text) if text.contains("4 GiB")), "{reply:?}");
    }
    assert_eq!(redis.run("GET other"), Reply::Nil);
}

#[test]
fn only_a_group_read_without_count_ends_after_sixteen_mib() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    // The node has space for only 16 MiB, so the last entry is read before it is stored.
    let add = format!("XADD s * f {}", "v".repeat(6 << 20));
    redis.pipeline(&["XGROUP CREATE s one 0 MKSTREAM", "XGROUP CREATE s two 0", &add, &add]);
    let reads = ["XREADGROUP GROUP one c STREAMS s >", "XREADGROUP GROUP two c COUNT 9 STREAMS s >"];
    let replies = items(redis.transact(&[&add, "XADD s * f v", reads[0], reads[0], reads[1], "DEL s"]));
    let count = |reply| items(items(items(reply).remove(0)).remove(1)).len();
    assert_eq!(replies.into_iter().skip(2).take(3).map(count).collect::<Vec<_>>(), [3, 1, 4]);
}
