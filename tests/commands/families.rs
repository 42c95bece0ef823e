//! What a comparison with Redis cannot show about hashes, lists, sets and sorted sets: limits, and what is written.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use apexkv_kit::redis::{Redis, Reply};
use std::collections::BTreeSet;
use std::ops::Range;

fn words(prefix: &str, numbers: Range<usize>) -> String {
    numbers.map(|number| format!("{prefix}{number}")).collect::<Vec<_>>().join(" ")
}

fn texts(reply: Reply) -> Vec<String> {
    match reply {
        Reply::Text(text) => vec![text],
        Reply::List(items) => items.into_iter().flat_map(texts).collect(),
        other => panic!("{other:?} has no strings"),
    }
}

#[track_caller]
fn assert_refused(redis: &mut Redis, command: &str, cause: &str) {
    let reply = redis.run(command);
    assert!(matches!(&reply, Reply::Error(text) if text.contains(cause)), "{reply:?}");
}

#[test]
fn commands_that_change_nothing_do_not_abort_a_watch() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let mut watcher = node.redis();
    let unchanging = "HSETNX h f w;HDEL h x;LPOP l 0;LREM l 0 x;LTRIM l 0 -1;LINSERT l BEFORE x y;LPUSHX none x;LMOVE \
                      none l LEFT LEFT;SADD s m;SREM s x;SPOP s 0;SMOVE s s m;SMOVE s none x;ZADD z 1 m;ZADD z NX 2 \
                      m;ZADD z XX 1 x;ZADD z GT 0 m;ZINCRBY z 0 m;ZREM z x;ZPOPMIN z 0;ZREMRANGEBYSCORE z 5 \
                      6;ZREMRANGEBYRANK z 5 6;SINTERSTORE none s none;ZRANGESTORE none z 5 6";
    // The long strings make the collections large.
    for padding in ["p".to_owned(), "p".repeat(3_000)] {
        redis.pipeline(
            &["HSET h f v p", "RPUSH l i", "SADD s m", "ZADD z 1 m 2"].map(|command| format!("{command} {padding}")),
        );
        assert_eq!(watcher.run("WATCH h l s z none"), Reply::ok());
        let replies = redis.pipeline(&unchanging.split(';').collect::<Vec<_>>());
        assert!(!replies.iter().any(|reply| reply.is_error("")), "{replies:?}");
        assert_eq!(watcher.transact(&["SET done 1"]), Reply::List(vec![Reply::ok()]));
        for change in ["HSET h f v", "LSET l 0 i", "ZINCRBY z 0.5 p"] {
            watcher.run("WATCH h l z");
            redis.run(change);
            assert_eq!(watcher.transact(&["SET done 1"]), Reply::Nil, "{change}");
        }
    }
}

#[test]
fn work_beyond_the_limits_is_refused_without_effect() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.pipeline(&["SADD s m", "ZADD z 1 m", &format!("HSET h f {}", "v".repeat(100_000))]);
    for command in
        ["SRANDMEMBER s -1099511627776", "ZRANDMEMBER z -9223372036854775807", "HRANDFIELD h -1099511627776 WITHVALUES"]
    {
        assert_refused(&mut redis, command, "--command-memory");
    }
    assert_refused(&mut redis, "HRANDFIELD h -100000 WITHVALUES", "nothing was done");
    assert_refused(&mut redis, &format!("HMGET h{}", " f".repeat(50_000)), "nothing was done");
    let at_level_2 = MemoryNode::at_level(2, Limits::default());
    assert_refused(&mut at_level_2.redis(), &format!("SADD s {}", words("", 0..70_000)), "nothing was done");
    assert_eq!(at_level_2.redis().run("EXISTS s"), Reply::Number(0));
    assert_refused(&mut redis, &format!("SSCAN s 0 MATCH {}", "?".repeat(100_000)), "a pattern has at most");
    assert_eq!(redis.run("SMEMBERS s"), Reply::texts(&["m"]));
}

#[test]
fn a_bound_among_long_members_in_digest_order_is_refused() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let prefix = "p".repeat(300);
    assert_eq!(redis.run(&format!("ZADD z 0 a 0 z {}", words(&format!("0 {prefix}"), 10..30))), Reply::Number(22));
    assert_refused(&mut redis, &format!("ZREMRANGEBYLEX z - [{prefix}20"), "use a bound of at most 224 bytes");
    assert_eq!(redis.run(&format!("ZLEXCOUNT z [{prefix} ({prefix}9")), Reply::Number(20));
}

#[test]
fn random_members_come_from_the_whole_collection() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.run(&format!("ZADD z {}", words(&format!("1 {}", "m".repeat(100)), 0..20)));
    // Each command draws at least 1,000 times in all, so it misses a member with a probability below 10^-20.
    for (command, repeats) in
        [("ZRANDMEMBER z", 1_000), ("ZRANDMEMBER z 5", 200), ("ZRANDMEMBER z -5", 200), ("ZRANDMEMBER z -1000", 1)]
    {
        let drawn: BTreeSet<String> = redis.pipeline(&vec![command; repeats]).into_iter().flat_map(texts).collect();
        assert_eq!(drawn.len(), 20, "{command}");
    }
}

#[test]
fn a_remembered_count_belongs_to_one_applied_value() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    for round in 0..3 {
        let changes = [0, 1].map(|number| format!("PFADD visitors {round}-{number}"));
        let replies = redis.transact(&[changes[0].as_str(), "PFCOUNT visitors", &changes[1], "PFCOUNT visitors"]);
        assert_eq!(replies, Reply::List([1, 2 * round + 1, 1, 2 * round + 2].map(Reply::Number).into()));
        for _ in 0..2 {
            assert_eq!(redis.run("PFCOUNT visitors"), Reply::Number(2 * round + 2));
        }
    }
}
