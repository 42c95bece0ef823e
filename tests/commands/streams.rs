//! What a comparison with Redis cannot show about streams: clocks, approximate trimming, limits, and what is written.

use super::node::MemoryNode;
use crate::service::limits::Limits;
use apexkv_kit::redis::{Redis, Reply};
use std::assert_matches;
use std::time::{SystemTime, UNIX_EPOCH};

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_millis() as i64
}

/// Returns the part of a reply that these positions lead to.
#[track_caller]
fn part<'a>(reply: &'a Reply, path: &[usize]) -> &'a Reply {
    path.iter().fold(
        reply,
        |reply, at| if let Reply::List(items) = reply { &items[*at] } else { panic!("{reply:?} is no list") },
    )
}

#[track_caller]
fn number(reply: &Reply) -> i64 {
    if let Reply::Number(number) = reply { *number } else { panic!("{reply:?} is no number") }
}

/// Adds entries with the ids 0-1, 0-2 and so on.
fn fill(redis: &mut Redis, key: &str, count: usize) {
    for commands in vec![format!("XADD {key} 0-* field value"); count].chunks(500) {
        assert_matches!(redis.transact(commands), Reply::List(_));
    }
}

#[test]
fn approximate_trimming_removes_the_oldest_entries_in_bounded_steps_at_level_2() {
    let node = MemoryNode::at_level(2, Limits::default());
    let mut redis = node.redis();
    fill(&mut redis, "s", 2_650);
    let steps = [
        ("MAXLEN ~ 2551", 0),
        ("MAXLEN ~ 2550", 100),
        ("MINID ~ 0-300", 100),
        ("MAXLEN ~ 0", 1_000),
        ("MAXLEN ~ 0 LIMIT 0", 1_000),
        ("MAXLEN ~ 0 LIMIT 250", 200),
        ("MAXLEN ~ 0 LIMIT 7", 7),
        ("MAXLEN ~ 1", 200),
    ];
    for (options, removed) in steps {
        assert_eq!(redis.run(&format!("XTRIM s {options}")), Reply::Number(removed), "{options}");
    }
    assert_eq!(part(&redis.run("XRANGE s - + COUNT 1"), &[0, 0]), &Reply::text("0-2608"));
    assert_eq!(redis.pipeline(&["XTRIM s MAXLEN ~ 0", "XLEN s", "EXISTS s"]), [43, 0, 1].map(Reply::Number));

    let replies = redis.pipeline(&["XADD events MAXLEN ~ 150 * f v", "XLEN events"].repeat(400));
    let lengths: Vec<i64> = replies.iter().skip(1).step_by(2).map(number).collect();
    assert_eq!(lengths, (1..250).chain(150..250).chain(150..201).collect::<Vec<_>>());
}

#[test]
fn idle_times_count_from_the_last_delivery() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let before = now_ms();
    fill(&mut redis, "s", 2);
    redis.pipeline(&[
        "XGROUP CREATE s g 0",
        "XREADGROUP GROUP g a STREAMS s >",
        "XCLAIM s g a 0 0-1 TIME 1000",
        "XCLAIM s g a 0 0-2 IDLE 5000000",
    ]);
    let idle_times = |redis: &mut Redis| {
        let pending = redis.run("XPENDING s g - + 9");
        [0, 1].map(|at| number(part(&pending, &[at, 2])))
    };
    let [first, second] = idle_times(&mut redis);
    assert!(
        (before..=now_ms()).contains(&(first + 1_000)) && (0..=now_ms() - before).contains(&(second - 5_000_000)),
        "{first} {second}"
    );

    assert_eq!(part(&redis.run("XAUTOCLAIM s g b 9000000 - JUSTID"), &[1]), &Reply::texts(&["0-1"]));
    redis.run("XREADGROUP GROUP g a STREAMS s 0");
    let [first, second] = idle_times(&mut redis);
    let consumer = number(part(&redis.run("XINFO CONSUMERS s g"), &[1, 5]));
    assert!(
        [first, second, consumer].iter().all(|idle| (0..=now_ms() - before).contains(idle)),
        "{first} {second} {consumer}"
    );
}

#[test]
fn commands_that_change_nothing_write_nothing() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let mut watcher = node.redis();
    let unchanging = "XADD none NOMKSTREAM * f v;XTRIM none MAXLEN 0;XTRIM s MAXLEN ~ 1;XTRIM s MINID 0-1;XDEL s \
                      9;XSETID s 0-3;XACK s g 9;XREADGROUP GROUP g a STREAMS s >;XREADGROUP GROUP g a NOACK STREAMS s \
                      >;XREADGROUP GROUP g a STREAMS s 9;XGROUP DESTROY s other;XGROUP SETID s g $ ENTRIESREAD \
                      3;XGROUP CREATECONSUMER s g a;XGROUP DELCONSUMER s g b;XCLAIM s g a 9000000 0-1 LASTID \
                      0-2;XAUTOCLAIM s g a 9000000 -";
    let failing = [
        "XGROUP CREATE none g x MKSTREAM",
        "XDEL s 0-1 x",
        "XACK s g 0-1 x",
        "XREADGROUP GROUP g a STREAMS s none 0 0",
    ];
    // The long value makes the stream large.
    for value in ["v".to_owned(), "v".repeat(3_000)] {
        redis.run("DEL s");
        fill(&mut redis, "s", 2);
        redis.pipeline(&[&format!("XADD s 0-3 f {value}"), "XGROUP CREATE s g 0", "XREADGROUP GROUP g a STREAMS s >"]);
        assert_eq!(watcher.run("WATCH s none"), Reply::ok());
        let replies = redis.pipeline(&unchanging.split(';').collect::<Vec<_>>());
        assert!(!replies.iter().any(|reply| reply.is_error("")), "{replies:?}");
        assert!(redis.pipeline(&failing).iter().all(|reply| reply.is_error("")));
        assert_eq!(watcher.transact(&["SET done 1"]), Reply::List(vec![Reply::ok()]));
        watcher.run("WATCH s");
        redis.run("XACK s g 0-1");
        assert_eq!(watcher.transact(&["SET done 1"]), Reply::Nil);
    }
}

#[test]
fn a_long_backlog_is_delivered_in_parts() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    fill(&mut redis, "s", 10_002);
    redis.run("XGROUP CREATE s g 0");
    assert_eq!(part(&redis.run("XREADGROUP GROUP g a NOACK STREAMS s >"), &[0, 1, 9_999, 0]), &Reply::text("0-10000"));
    assert_eq!(part(&redis.run("XREADGROUP GROUP g a STREAMS s >"), &[0, 1, 0, 0]), &Reply::text("0-10001"));

    // This copies the rest to a new collection, which must have the group too.
    assert_eq!(
        redis.pipeline(&["XTRIM s MAXLEN 1", "XLEN s", "XACK s g 0-10001 0-10002"]),
        [10_001, 1, 2].map(Reply::Number)
    );
}

#[test]
fn an_entry_beyond_the_value_limit_is_refused_without_effect() {
    let node = MemoryNode::with(Limits { value_bytes_max: 4 << 10, ..Limits::default() });
    let mut redis = node.redis();
    let value = "v".repeat(3_000);
    let reply = redis.run(&format!("XADD s * a {value} b {value}"));
    assert!(matches!(&reply, Reply::Error(text) if text.contains("--max-value-bytes")), "{reply:?}");
    assert_eq!(redis.run("EXISTS s"), Reply::Number(0));
}

#[test]
fn help_names_every_subcommand() {
    let node = MemoryNode::start();
    for (command, names) in
        [("XGROUP", "CREATE CREATECONSUMER DELCONSUMER DESTROY SETID"), ("XINFO", "CONSUMERS GROUPS STREAM")]
    {
        let help = format!("{:?}", node.redis().run(&format!("{command} help")));
        assert!(names.split(' ').all(|name| help.contains(&format!("\"{name} <key>"))), "{help}");
    }
}

#[test]
fn a_consumer_that_polls_is_not_idle_and_writes_only_once() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    let idle_and_inactive = |redis: &mut Redis| {
        let consumers = redis.run("XINFO CONSUMERS s g");
        [5, 7].map(|at| number(part(&consumers, &[0, at])))
    };
    redis.pipeline(&["XGROUP CREATE s g 0 MKSTREAM", "XREADGROUP GROUP g a BLOCK 1 STREAMS s >"]);
    assert_eq!(idle_and_inactive(&mut redis)[1], -1);
    redis.pipeline(&["XADD s 1 f v", "XREADGROUP GROUP g a STREAMS s >", "XACK s g 1"]);
    let version = redis.run("KEYVERSION s");
    for poll in ["XREADGROUP GROUP g a STREAMS s >", "XREADGROUP GROUP g a BLOCK 1 STREAMS s >", "XAUTOCLAIM s g a 0 0"]
    {
        apexkv_kit::wait_until("it is idle", || idle_and_inactive(&mut redis)[0] > 20);
        let before = now_ms();
        redis.run(poll);
        let [idle, inactive] = idle_and_inactive(&mut redis);
        assert!(idle <= now_ms() - before && inactive > idle + 20, "{poll}: {idle} {inactive}");
    }
    assert_eq!(redis.run("KEYVERSION s"), version);
}

#[test]
fn a_blocked_claim_gets_an_entry_that_becomes_idle() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.pipeline(&["XADD s 7 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g first STREAMS s >"]);
    let reply = redis.wire("XREADGROUP GROUP g second BLOCK 0 CLAIM 300 STREAMS s >");
    assert!(reply.contains("7-0"), "{reply}");
    assert!(redis.wire("XPENDING s g").contains("second"));
}

#[test]
fn approximate_trimming_with_acked_spares_pending_and_unread_entries() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    redis.pipeline(&Vec::from_iter((1..=400).map(|id| format!("XADD s {id} f v"))));
    redis.pipeline(&["XGROUP CREATE s g 150", "XCLAIM s g c 0 3 FORCE"]);
    assert_eq!(redis.run("XTRIM s MAXLEN ~ 10 ACKED"), Reply::Number(149));
    assert_eq!(redis.run("XDEL s 3 151"), Reply::Number(2));
}
