//! Revisions last until Compact.

use super::{Etcd, attempt, below, call, named, pair, refusal, resumes, revision, value, with};
use crate::comparison::client::{client, output_of};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{Error, number};
use serde_json::json;
use std::assert_matches;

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
    assert_matches!(watch.receive(), Err(Error::Status { code: 14, .. }));
}

#[test]
fn past_revisions_of_a_string_in_pieces_outlast_its_deletion_and_a_crash() {
    let mut etcd = Etcd::started(1);
    let mut text = "x".repeat(30_000);
    let mut past = vec![(revision(&call(&mut etcd.gateway(0), "kv/put", &pair("a/k", &text))), text.clone())];
    for (command, suffix) in [("EXPIRE a/k 9000", ""), ("APPEND a/k 1", "1"), ("APPEND a/k 2", "2")] {
        etcd.cluster.nodes[0].redis().run(command);
        text.push_str(suffix);
        past.push((revision(&call(&mut etcd.gateway(0), "kv/range", &named("a/k"))), text.clone()));
    }
    assert!(etcd.cluster.client(TIMEOUT).get(b"a/k").expect("the node serves") == Some(text.clone().into_bytes()));
    let deleted = call(&mut etcd.gateway(0), "kv/deleterange", &with(named("a/k"), "prev_kv", true));
    assert!(value(&json!({"kvs": deleted["prev_kvs"]})) == text);
    let node = &mut etcd.cluster.nodes[0];
    wait_for("the pieces are collected", TIMEOUT, || (node.metric("orphaned_elements") == 0).then_some(()));
    node.kill();
    let etcd = etcd.start();
    let request = json!({"create_request": with(below("a"), "start_revision", past[0].0)});
    let mut watch = etcd.gateway(0).stream("watch", &[request]).expect("a stream");
    let replies = std::iter::repeat_with(|| watch.receive().expect("a reply"));
    let mut events = replies.flat_map(|reply| reply["events"].as_array().cloned().unwrap_or_default());
    for (revision, text) in past {
        assert!(value(&call(&mut etcd.gateway(0), "kv/range", &with(named("a/k"), "revision", revision))) == text);
        assert!(value(&json!({"kvs": [events.next().expect("they never end")["kv"]]})) == text);
    }
    assert_eq!(events.next().expect("they never end")["type"], "DELETE");
}

#[test]
fn the_watch_of_an_unchanged_key_resumes_unless_a_move_has_compacted() {
    let etcd = Etcd::started(1);
    let mut client = etcd.gateway(0);
    for is_move in [false, true, false] {
        let seen = revision(&call(&mut client, "kv/put", &pair("k", "seen")));
        let [_, last] = ["1", "2"].map(|text| revision(&call(&mut client, "kv/put", &pair("other", text))));
        call(&mut client, "kv/compaction", &json!({"revision": last, "physical": true, "raises_watch_floor": is_move}));
        assert_eq!(resumes(&etcd.gateway(0), "k", seen), !is_move);
    }
}

#[test]
fn no_watch_resumes_across_a_restore() {
    let mut etcd = Etcd::started(1);
    etcd.cluster.wait_all_upgraded();
    // The second backup has the watch floor of the first restore.
    for _ in 0..2 {
        call(&mut etcd.gateway(0), "kv/put", &pair("k", "saved"));
        let file = etcd.cluster.scratch().join("backup");
        let backup = output_of(client(&etcd.cluster, &["backup"]).arg(&file));
        assert_eq!(backup.code, Some(0), "{}", backup.err);
        let seen = revision(&call(&mut etcd.gateway(0), "kv/put", &pair("k", "rolled back")));
        etcd = Etcd::new(1).restored_from(&file).start();
        call(&mut etcd.gateway(0), "kv/compaction", &json!({"revision": seen, "raises_watch_floor": true}));
        assert!(!resumes(&etcd.gateway(0), "k", seen));
        let listed = revision(&call(&mut etcd.gateway(0), "kv/range", &named("k")));
        assert!(resumes(&etcd.gateway(0), "k", listed));
    }
}
