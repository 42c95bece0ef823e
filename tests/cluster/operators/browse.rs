//! The routes of the data browser, at a follower. `make browser-test` covers the page itself.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::{Cluster, wait_for};
use serde_json::{Value, json};

fn get(node: &Node, path: &str) -> Value {
    wait_for(path, TIMEOUT, || serde_json::from_str(&node.http_get(path).1).ok())
}

#[test]
fn a_follower_shows_collections_ttls_and_the_other_admin_ports() {
    let cluster = Cluster::for_redis(3, &["--browse"]);
    let (leader, _) = cluster.wait_leader();
    let (follower, mut redis) = (&cluster.nodes[(leader + 1) % 3], cluster.nodes[leader].redis());
    let (long, huge) = ("n".repeat(300), "h".repeat(2 << 20));
    let numbers: Vec<String> = (0..1_000).map(|number| format!("{number} m{number}")).collect();
    let commands = [
        format!("RPUSH large:list {}", numbers.join(" ")),
        format!("ZADD large:zset {}", numbers.join(" ")),
        format!("HSET hash z 1 {long} 2"),
        format!("RPUSH huge {huge} small"),
        "SADD set a".to_owned(),
        "ZADD zset 2 b 1.5 a".to_owned(),
        "XADD stream 7-1 job mail".to_owned(),
        "XGROUP CREATE stream workers 0".to_owned(),
        "SET timed v EX 1000".to_owned(),
    ];
    for reply in redis.pipeline(&commands) {
        assert!(!reply.is_error(""), "{reply:?}");
    }
    let ttl_ms = wait_for("the TTL", TIMEOUT, || get(follower, "/browse/value?key=timed")["ttl_ms"].as_u64());
    assert!((500_000..1_100_000).contains(&ttl_ms), "{ttl_ms}");

    let items = |query: &str| -> Value {
        let view = get(follower, &format!("/browse/value?key={query}"));
        view["value"]["items"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|item| json!([item["label"], item["values"]]))
            .collect()
    };
    assert_eq!(items("large:list&at=1998"), json!([[null, ["999"]], [null, ["m999"]]]));
    assert_eq!(items("large:zset&at=999"), json!([["999", ["m999"]]]));
    assert_eq!(items("large:zset").as_array().map(Vec::len), Some(50));
    assert_eq!(items("hash"), json!([["z", ["1"]], [long, ["2"]]]));
    assert_eq!(items("huge"), json!([[null, []], [null, ["small"]]]));
    assert_eq!(items("set"), json!([[null, ["a"]]]));
    assert_eq!(items("zset"), json!([["1.5", ["a"]], ["2", ["b"]]]));
    assert_eq!(items("stream"), json!([["7-1", ["job", "mail"]]]));

    let queues = || -> Value {
        get(follower, "/browse/queues")["rows"]
            .as_array()
            .expect("a list")
            .iter()
            .map(|row| json!([row["key"], row["size"]]))
            .collect()
    };
    assert_eq!(queues(), json!([["huge", 2], ["large:list", 2000], ["large:zset", 1000], ["stream", 1], ["zset", 2]]));
    assert_eq!(redis.run("DEL huge large:list large:zset zset"), Reply::Number(4));
    wait_for("the queues are gone", TIMEOUT, || (queues() == json!([["stream", 1]])).then_some(()));
    assert_eq!(get(follower, "/browse/keys")["state"]["leads"], false);

    for node in &cluster.nodes {
        let (host, port) = node.id.rsplit_once(':').expect("the id has a port");
        let url = format!("http://{host}:{}", port.parse::<u16>().expect("a number") + 2000);
        let is_it = |seen: &Value| seen["id"] == node.id && seen["admin_url"] == url;
        wait_for("the admin URL", TIMEOUT, || {
            get(follower, "/cluster")["nodes"].as_array()?.iter().any(is_it).then_some(())
        });
    }
}
