//! What Redis commands keep across a restart: the cursors of scans, random choices, and the last ids of streams.

use crate::harness::Cluster;
use apexkv_kit::redis::Reply;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{SystemTime, UNIX_EPOCH};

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

fn now_ms() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).expect("it is after 1970").as_millis() as i64
}

#[test]
fn a_scan_returns_each_lasting_member_once_while_the_set_changes_and_the_node_restarts() {
    let mut cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    assert_eq!(
        redis.run(&format!("SADD set {} {}", words("lasting", 0..300), words("old", 0..300))),
        Reply::Number(600)
    );
    let (mut cursor, mut found, mut pages) = ("0".to_owned(), Vec::new(), 0);
    while pages == 0 || cursor != "0" {
        let mut page = texts(redis.run(&format!("SSCAN set {cursor} COUNT 40")));
        cursor = page.remove(0);
        assert!(page.len() == 40 || cursor == "0", "a page has {} members", page.len());
        found.extend(page);
        let changed = 30 * pages..30 * (pages + 1);
        redis.pipeline(&[
            format!("SREM set {}", words("old", changed.clone())),
            format!("SADD set {}", words("new", changed)),
        ]);
        pages += 1;
        if pages == 5 {
            cluster.stop_all();
            cluster.start_all();
            redis = cluster.nodes[0].redis();
        }
    }
    assert!(pages > 5 && found.iter().collect::<BTreeSet<_>>().len() == found.len(), "{found:?}");
    assert_eq!(found.iter().filter(|name| name.starts_with("lasting")).count(), 300);
    assert_eq!(texts(redis.run("SSCAN set 18446744073709551615")), ["0"]);
}

#[test]
fn a_scan_of_the_keys_outlasts_a_rolling_restart() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let mut redis = cluster.nodes[0].redis();
    redis.run("MSET a 1 b 1 c 1");
    let page = texts(redis.run("SCAN 0 COUNT 2"));
    assert_eq!(page[1..], ["a", "b"]);
    for node in &mut cluster.nodes {
        node.stop();
        node.start();
        node.wait_ready();
    }
    let (leader, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[leader].redis();
    assert_eq!(texts(redis.run(&format!("SCAN {}", page[0]))), ["0", "c"]);
    assert_eq!(texts(redis.run("SCAN 7")), ["0", "a", "b", "c"]);
    assert_eq!(cluster.nodes[leader].metric("restarted_scans_total"), 1);
}

#[test]
fn generated_ids_follow_the_wall_clock_and_never_go_back() {
    let mut cluster = Cluster::for_redis(1, &[]);
    let (mut redis, before) = (cluster.nodes[0].redis(), now_ms());
    let Reply::Text(id) = redis.run("XADD s * f v") else { panic!("XADD replies an id") };
    let ms = id.strip_suffix("-0").and_then(|ms| ms.parse().ok()).expect("the first id of a millisecond");
    assert!((before..=now_ms()).contains(&ms), "{id}");

    // An id from the future is what a leader finds whose clock is behind. It counts even after its entry is gone.
    redis.pipeline(&["XADD s 9000000000000-5 f v", "XTRIM s MAXLEN 0"]);
    cluster.stop_all();
    cluster.start_all();
    assert_eq!(
        cluster.nodes[0].redis().transact(&["XADD s * f v"; 2]),
        Reply::texts(&["9000000000000-6", "9000000000000-7"])
    );
}

#[test]
fn the_members_that_spop_chose_are_gone_at_the_next_leader() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[(leader + 1) % 3].redis();
    // The first set is stored inline, and the second as elements.
    let sets = [("small", 20), ("large", 2_000)];
    let mut popped = Vec::new();
    for (key, count) in sets {
        assert_eq!(redis.run(&format!("SADD {key} {}", words("m", 0..count))), Reply::Number(count as i64));
        let replies = redis.pipeline(&[format!("SPOP {key}"), format!("SPOP {key} 7")]);
        popped.push(texts(Reply::List(replies)));
    }
    cluster.nodes[leader].kill();
    let (successor, _) = cluster.wait_leader();
    let mut redis = cluster.nodes[successor].redis();
    for ((key, count), mut members) in sets.into_iter().zip(popped) {
        assert_eq!(members.len(), 8);
        members.extend(texts(redis.run(&format!("SMEMBERS {key}"))));
        members.sort_by_key(|member| (member.len(), member.clone()));
        assert_eq!(members.join(" "), words("m", 0..count));
    }
}
