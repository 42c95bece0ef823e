//! Compares all keys of a cluster with those of Redis: types, values, and whether they expire.

use crate::differential::case::{Case, UNORDERED, UNORDERED_PAIRS, args, scanned, without_negative_zero};
use crate::differential::generators::bits::HYPERLOGLOG;
use crate::differential::generators::streams::TIMELESS;
use crate::differential::generators::{DATABASES, HAS_TTL};
use crate::differential::pair::{Mode, Pair};
use crate::differential::reference::Reference;
use crate::differential::resp::{Connection, Value, show};
use crate::harness::node::Node;

pub(super) fn compare(node: &Node, reference: &Reference) {
    let mut pair = Pair::connect(node, reference, 2);
    for database in DATABASES {
        let mut cases =
            vec![Case::new(args!["SELECT", database]), Case::new(args!["KEYS *"]).checked(UNORDERED), Case::new(args!["DBSIZE"])];
        pair.compare(Mode::Pipeline, &std::mem::take(&mut cases));
        for key in pair.theirs.call(args!["KEYS *"]).items().iter().map(Value::bytes) {
            let case = |name: &str, options: &str| Case::new(args![name, key.clone(), options]);
            let (whole, scan) = match format!("{:?}", pair.theirs.call(args!["TYPE", key.clone()])).as_str() {
                "+hash" => (case("HGETALL", "").checked(UNORDERED_PAIRS), Some(("HSCAN", 2))),
                "+list" => (case("LRANGE", "0 -1"), None),
                "+set" => (case("SMEMBERS", "").checked(UNORDERED), Some(("SSCAN", 1))),
                "+zset" => (case("ZRANGE", "0 -1 WITHSCORES"), Some(("ZSCAN", 2))),
                "+stream" => (Case::new(args!["XINFO STREAM", key.clone(), "FULL COUNT 0"]).checked(TIMELESS), None),
                _ if key.starts_with(HYPERLOGLOG.as_bytes()) => (case("PFCOUNT", ""), None),
                _ => (case("GET", ""), None),
            };
            cases.extend([whole, case("TTL", "").checked(HAS_TTL)]);
            if let Some((name, width)) = scan {
                let [ours, theirs] = [&mut pair.ours, &mut pair.theirs].map(|side| scan_all(side, name, &key, width));
                assert_eq!(ours, theirs, "{name} {}", show(&key));
            }
        }
        pair.compare(Mode::Pipeline, &cases);
    }
}

/// Follows a scan to its end. Redis repeats no member while nothing changes.
fn scan_all(connection: &mut Connection, name: &str, key: &[u8], width: usize) -> Value {
    let (mut cursor, mut items) = (b"0".to_vec(), Vec::new());
    loop {
        let page = connection.call(args![name, key.to_vec(), cursor, "COUNT 23"]);
        let [next, found] = page.items() else { panic!("{name} replies {page:?}") };
        items.extend(found.items().iter().cloned().map(without_negative_zero));
        cursor = next.bytes();
        if cursor == b"0" {
            return scanned(&items, width);
        }
    }
}
