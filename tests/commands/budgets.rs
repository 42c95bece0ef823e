//! Large commands: what fits, what is refused, and what takes little memory however much it visits.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use apexkv_kit::redis::{Redis, Reply};
use std::assert_matches;
use std::ops::Range;
use std::time::Duration;

/// Repeats a template, with each number in place of its `#`.
fn each(template: &str, numbers: Range<usize>) -> String {
    numbers.map(|number| template.replace('#', &number.to_string())).collect::<Vec<_>>().join(" ")
}

fn eval(redis: &mut Redis, script: &str) -> Reply {
    redis.call(&["EVAL", script, "0"]).expect("the connection is open")
}

#[track_caller]
fn assert_refused(reply: &Reply, remedy: &str) {
    assert!(matches!(reply, Reply::Error(text) if text.contains(remedy)), "{:.200}", format!("{reply:?}"));
}

fn node_with_little_memory() -> MemoryNode {
    MemoryNode::at_level(3, Limits { command_memory: (1 << 20).into(), ..Limits::default() })
}

#[test]
fn level_3_takes_more_changes_than_level_2() {
    let push = format!("RPUSH list {}", each("#", 0..66_000));
    assert_refused(&MemoryNode::at_level(2, Limits::default()).redis().run(&push), "apexkv-client upgrade");
    let node = MemoryNode::at_level(3, Limits::default());
    assert_eq!(node.redis().run(&push), Reply::Number(66_000));
    assert_eq!(node.redis().run("LINDEX list -1"), Reply::text("65999"));
}

#[test]
fn a_read_of_many_keys_moves_to_the_executor() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.run("MSET 0 first 10000 last");
    assert_eq!(redis.run(&format!("EXISTS {}", each("#", 0..10_001))), Reply::Number(2));
    redis.run(&format!("MSET {}", each(&format!("{}# v", "k".repeat(65_000)), 0..66)));
    assert_matches!(redis.run("KEYS *"), Reply::List(names) if names.len() == 68);
}

#[test]
fn changes_that_no_entry_can_hold_are_refused_without_effect() {
    let node = MemoryNode::at_level(3, Limits::default());
    let mut redis = node.redis();
    let commands: Vec<_> = (0..6).map(|key| format!("SETRANGE {key} 14000000 x")).collect();
    assert_refused(&redis.transact(&commands), "work in steps");
    assert_eq!(redis.run("DBSIZE"), Reply::Number(0));
}

#[test]
fn a_transaction_ends_at_its_time() {
    let node = MemoryNode::with(Limits { command_time: Duration::ZERO, ..Limits::default() });
    let mut redis = node.redis();
    assert_refused(&redis.transact(&["SET a 1", "SET b 1"]), "--command-time");
    assert_refused(&redis.run(&format!("SADD set {}", each("#", 0..2_000))), "--command-time");
    assert_eq!(redis.run("DBSIZE"), Reply::Number(0));
}

#[test]
fn keys_changes_messages_and_replies_count_as_memory() {
    let node = node_with_little_memory();
    let mut redis = node.redis();
    let transactions = [
        vec![format!("EXISTS {}", each("#", 0..3_000))],
        vec![format!("SADD set {}", each("#", 0..6_000))],
        vec!["SETRANGE string 2000000 x".to_owned()],
        vec![format!("PUBLISH channel {}", "m".repeat(100_000)); 11],
        vec!["SETRANGE string 100000 x".to_owned(), format!("MGET{}", " string".repeat(11))],
        vec![format!("SET string {} GET", "v".repeat(100_000)); 12],
    ];
    for commands in transactions {
        assert_refused(&redis.transact(&commands), "--command-memory");
        assert_eq!(redis.run("DBSIZE"), Reply::Number(0));
    }
}

#[test]
fn what_a_command_only_visits_takes_no_memory() {
    let node = node_with_little_memory();
    let mut redis = node.redis();
    for start in (0..9_000).step_by(1_500) {
        let numbers = each("#", start..start + 1_500);
        redis.pipeline(&[format!("RPUSH list {numbers}"), format!("SADD set {numbers}")]);
    }
    redis.run(&format!("SADD small {}", each("#", 0..500)));
    // Outside a transaction, these reads stay on the client's thread, where the limit does not apply.
    assert_refused(&redis.transact(&["LRANGE list 0 -1"]), "--command-memory");
    let searches = redis.transact(&["LPOS list 8999", "SINTERCARD 2 set set"]);
    assert_eq!(searches, Reply::List(vec![Reply::Number(8_999), Reply::Number(9_000)]));
    let repeated = " small".repeat(20);
    for (command, reply) in [
        ("LPOS list 8999", Reply::Number(8_999)),
        ("SORT list DESC LIMIT 1 2", Reply::texts(&["8998", "8997"])),
        ("SORT set LIMIT 1500 1", Reply::texts(&["1500"])),
        ("SINTERCARD 2 set set", Reply::Number(9_000)),
        ("SDIFFSTORE result set small set", Reply::Number(0)),
        (&format!("SUNIONSTORE result{repeated}"), Reply::Number(500)),
        (&format!("ZUNIONSTORE result 20{repeated}"), Reply::Number(500)),
        ("LTRIM list 0 9", Reply::ok()),
    ] {
        assert_eq!(redis.run(command), reply, "{command}");
    }
}

#[test]
fn what_a_transaction_overwrites_or_removes_again_takes_no_memory() {
    let node = node_with_little_memory();
    let mut redis = node.redis();
    let value = "v".repeat(50_000);
    let round = [format!("HSET hash field {value}"), format!("RPUSH list {value}"), "RENAME list last".to_owned()];
    let commands: Vec<_> = round.iter().cycle().take(90).collect();
    assert_matches!(redis.transact(&commands), Reply::List(_));
    assert_eq!(redis.run("LRANGE last 0 -1"), Reply::texts(&[&value]));
}

#[test]
fn a_string_that_is_changed_in_place_is_rolled_back() {
    let node = node_with_little_memory();
    let mut redis = node.redis();
    let aborted = ["MULTI", "APPEND s x", "APPEND s y", "SETRANGE s 2000000 z", "EXEC"];
    let committed = ["MULTI", "APPEND s b", "APPEND s b", "SETBIT s 23 1", "SETBIT s 23 1", "EXEC"];
    redis.pipeline(&[&["APPEND s a"][..], &aborted, &committed].concat());
    assert_eq!(redis.run("GET s"), Reply::text("abc"));
}

#[test]
fn a_transaction_reads_and_changes_the_bits_of_a_long_string() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.run("SETBIT s 800000 1");
    let replies = redis.transact(&["GETBIT s 0", "GETBIT s 800000", "SETBIT s 0 1", "GETBIT s 0"]);
    assert_eq!(replies, Reply::List([0, 1, 0, 1].map(Reply::Number).into()));
    assert_eq!(redis.run("BITCOUNT s"), Reply::Number(2));
}

#[test]
fn approximate_trimming_follows_its_limit() {
    let node = MemoryNode::at_level(3, Limits::default());
    let mut redis = node.redis();
    eval(&mut redis, "for id = 1, 2500 do redis.call('XADD', 's', id, 'f', 'v') end");
    let trimmed = redis.pipeline(&["XTRIM s MAXLEN ~ 1 LIMIT 1100", "XTRIM s MAXLEN ~ 1"]);
    assert_eq!(trimmed, [1_100, 1_300].map(Reply::Number));
}

#[test]
fn a_scan_in_a_script_follows_count_and_sees_the_changes_of_the_script() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.run("MSET a 1 b 1 c 1 d 1 e 1");
    let script = "
        local cursor, pages = 0, {}
        repeat
            local page = redis.call('SCAN', tostring(cursor), 'COUNT', 2)
            cursor = tonumber(page[1])
            table.insert(pages, table.concat(page[2]))
            redis.call('DEL', 'c')
            redis.call('SET', 'f', 1)
        until cursor == 0
        return pages";
    assert_eq!(eval(&mut redis, script), Reply::texts(&["ab", "de", "f"]));
    assert_eq!(eval(&mut redis, "return redis.call('SCAN', 5, 'COUNT', 1)[2]"), Reply::texts(&["a"]));
    redis.run(&format!("MSET {}", each("# v", 0..10_100)));
    assert_eq!(eval(&mut redis, "return #redis.call('SCAN', 0, 'COUNT', 10050)[2]"), Reply::Number(10_050));
    // Without COUNT, a page has all of a few matches, and never too many to unpack.
    redis.run("SET zz 1");
    assert_eq!(eval(&mut redis, "return redis.call('SCAN', 0, 'MATCH', '*zz')[2]"), Reply::texts(&["zz"]));
    assert_eq!(eval(&mut redis, "return #redis.call('SCAN', 0)[2]"), Reply::Number(3_500));
}

#[test]
fn a_geo_search_holds_only_the_best_hits() {
    let node = MemoryNode::with(Limits { command_memory: (1 << 20).into(), ..Limits::default() });
    let mut redis = node.redis();
    for step in 0..50 {
        let members = (step * 300..(step + 1) * 300).map(|number| format!("{} 0 m{number}", f64::from(number) / 1e3));
        redis.run(&format!("GEOADD places {}", Vec::from_iter(members).join(" ")));
    }
    let mut search = |options| redis.transact(&[format!("GEOSEARCH places FROMLONLAT 0 0 BYRADIUS 9000 km {options}")]);
    assert!(search("ASC").is_error("ERR"));
    assert_eq!(search("COUNT 2"), Reply::List(vec![Reply::texts(&["m0", "m1"])]));
    assert_eq!(search("COUNT 2 DESC"), Reply::List(vec![Reply::texts(&["m14999", "m14998"])]));
}
