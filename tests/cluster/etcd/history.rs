//! Revisions last until Compact.

use super::{Etcd, attempt, below, call, named, pair, refusal, revision, value, with};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{Error, number};
use serde_json::json;

#[test]
fn revisions_survive_the_death_of_all_nodes_until_they_are_compacted() {
    let mut etcd = Etcd::new(3);
    etcd.cluster = etcd.cluster.with_flags(&["--segment-bytes", "1MiB", "--retain-log-bytes", "1MiB"]);
    let mut etcd = etcd.start();
    let mut client = etcd.gateway(0);
    let first = revision(&call(&mut client, "kv/put", &pair("a/k", "first")));
    let large = "x".repeat(100_000);
    let last = (0..60).map(|_| revision(&call(&mut client, "kv/put", &pair("a/k", &large)))).last();
    etcd.cluster.nodes.iter_mut().for_each(|node| node.kill());
    let etcd = etcd.start();
    let at_first = with(named("a/k"), "revision", first);
    for node in 0..3 {
        assert_eq!(value(&call(&mut etcd.gateway(node), "kv/range", &at_first)), "first");
        let request = json!({"create_request": with(below("a"), "start_revision", first)});
        let mut watch = etcd.gateway(node).stream("watch", &[request]).expect("a stream");
        let [_, events] = [(); 2].map(|()| watch.receive().expect("a reply"));
        assert_eq!(number(&events["events"][0]["kv"]["mod_revision"]), first, "{}", events["compact_revision"]);
    }

    call(&mut etcd.gateway(0), "kv/compaction", &json!({"revision": last}));
    let compacted = refusal(11, "mvcc: required revision has been compacted");
    assert_eq!(attempt(&mut etcd.gateway(0), "kv/range", &at_first), compacted);
    for node in &etcd.cluster.nodes {
        wait_for("the old segments are removed", TIMEOUT, || (node.segments().len() <= 6).then_some(()));
    }
}

#[test]
fn a_stopping_node_tells_quiet_watches_how_far_they_are() {
    let mut etcd = Etcd::started(1);
    let mut watch = etcd.gateway(0).stream("watch", &[json!({"create_request": below("quiet")})]).expect("a stream");
    watch.receive().expect("it is created");
    let written = revision(&call(&mut etcd.gateway(0), "kv/put", &pair("other", "1")));
    etcd.cluster.nodes[0].stop();
    assert!(revision(&watch.receive().expect("a progress reply")) >= written);
    assert!(matches!(watch.receive(), Err(Error::Status { code: 14, .. })));
}
