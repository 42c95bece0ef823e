//! Collections beyond their commands: what native clients see, and the largest entries.

use crate::comparison::client::{client, expect, output_of};
use crate::harness::node::TIMEOUT;
use crate::harness::redis::Reply;
use crate::harness::{Cluster, rounds, wait_for};
use apexkv_client::ScanOptions;
use serde_json::{Value, json};
use std::assert_matches;
use std::ops::Range;
use std::time::Duration;

fn numbers(numbers: Range<usize>) -> String {
    numbers.map(|number| number.to_string()).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_native_client_sees_a_collection_as_a_key_without_a_value() {
    let cluster = Cluster::for_redis(1, &[]);
    let (mut redis, mut client) = (cluster.nodes[0].redis(), cluster.client(TIMEOUT));
    let replies = redis.pipeline(&[
        "RPUSH inline secret",
        &format!("RPUSH large {}", numbers(0..1_000)),
        "SELECT 1",
        "SET hidden v",
        "SELECT 0",
    ]);
    assert_eq!(replies[..2], [Reply::Number(1), Reply::Number(1_000)]);
    let pairs = client
        .scan(b"", ScanOptions::default())
        .map(|pair| pair.map(|pair| (pair.key, pair.value)))
        .collect::<Result<Vec<_>, _>>();
    assert_eq!(pairs.expect("the node works"), [(b"inline".to_vec(), Vec::new()), (b"large".to_vec(), Vec::new())]);
    for (name, len) in [("inline", 1), ("large", 1_000)] {
        let key = name.as_bytes();
        for error in [client.get(key).map(drop), client.add(key, 1).map(drop), client.append(key, b"x").map(drop)] {
            assert!(error.as_ref().is_err_and(|error| error.to_string().contains("WRONGTYPE")), "{error:?}");
        }
        assert!(client.expire(key, Some(Duration::from_secs(3_600))).expect("the node works"));
        let replies = redis.pipeline(&[format!("LLEN {name}"), format!("TTL {name}"), format!("MGET {name}")]);
        assert_matches!(
            &replies[..],
            [Reply::Number(found), Reply::Number(1..), Reply::List(nil)] if *found == len && *nil == [Reply::Nil]
        );
    }
    client.set(b"inline", b"text").expect("SET replaces any type");
    assert_eq!(redis.run("GET inline"), Reply::text("text"));
    assert!(client.expire(b"large", Some(Duration::from_millis(1))).expect("the node works"));
    wait_for("the list expires", TIMEOUT, || (redis.run("LLEN large") == Reply::Number(0)).then_some(()));
}

#[test]
fn a_large_entry_is_atomic_for_readers_and_its_elements_are_collected() {
    const ELEMENTS: usize = 66_000;
    let cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let (mut writer, mut reader) = (cluster.nodes[(leader + 1) % 3].redis(), cluster.nodes[leader].redis());
    for _ in 0..rounds(1, 20) {
        writer.send(&[format!("RPUSH q {}", numbers(0..ELEMENTS))]).expect("the connection is open");
        let len =
            wait_for("the list appears", TIMEOUT, || Some(reader.run("LLEN q")).filter(|len| *len != Reply::Number(0)));
        assert_eq!([len, writer.receive().expect("a reply")], [(); 2].map(|()| Reply::Number(ELEMENTS as i64)));
        assert_eq!(writer.run("DEL q"), Reply::Number(1));
    }
    cluster.wait_caught_up(leader);
    for node in &cluster.nodes {
        let orphaned = || -> Option<u64> {
            let metrics = node.http_get("/metrics").1;
            metrics.lines().find_map(|line| line.strip_prefix("apexkv_orphaned_elements "))?.parse().ok()
        };
        let mut left = u64::MAX;
        while left > 0 {
            left = wait_for("more elements are gone", TIMEOUT, || orphaned().filter(|now| *now < left));
        }
    }
}

#[test]
fn the_command_line_prints_every_type() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    let get = |arguments: &[&str]| expect(output_of(&mut client(&cluster, arguments)), 0, "");
    for (command, text, items) in [
        (&["HSET", "hash", "f", "a\tb"][..], "f\ta\\tb\n", json!([{"field": "f", "value": "a\tb"}])),
        (&["RPUSH", "list", "OK", ""], "OK\n\n", json!([{"value": "OK"}, {"value": ""}])),
        (&["SADD", "set", "m"], "m\n", json!([{"member": "m"}])),
        (&["ZADD", "zset", "inf", "m"], "m\tinf\n", json!([{"member": "m", "score": "inf"}])),
        (
            &["XADD", "stream", "1", "f", "v"],
            "1-0\tf\tv\n",
            json!([{"id": "1-0", "fields": [{"field": "f", "value": "v"}]}]),
        ),
    ] {
        let key = command[1];
        redis.call(command).expect("the node works");
        assert_eq!(get(&["get", key]), text);
        let object: Value = serde_json::from_str(&get(&["-o", "json", "get", key])).expect("JSON");
        assert_eq!((&object["type"], &object["items"]), (&json!(key), &items));
    }
}
