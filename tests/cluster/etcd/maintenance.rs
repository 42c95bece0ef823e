//! MoveLeader, HashKV and Snapshot.

use super::{Etcd, attempt, call, pair, refusal, revision};
use crate::harness::node::TIMEOUT;
use crate::harness::tool::tool;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{decode, number};
use serde_json::json;

#[test]
fn move_leader_answers_once_its_target_leads() {
    let etcd = Etcd::started(3);
    for asked in 0..3 {
        let [_, target, _] = etcd.roles();
        let request = json!({"targetID": etcd.cluster.nodes[target].member_number()});
        call(&mut etcd.gateway(asked), "maintenance/transfer-leadership", &request);
        assert_eq!(etcd.roles()[0], target);
    }
    let unknown = attempt(&mut etcd.gateway(0), "maintenance/transfer-leadership", &json!({"targetID": 99}));
    assert_eq!(unknown, refusal(9, "bad leader transferee"));
}

#[test]
fn all_nodes_have_the_same_hash_at_a_revision_and_another_one_after_a_change() {
    let etcd = Etcd::started(3);
    let mut client = etcd.gateway(0);
    for number in 0..300 {
        call(&mut client, "kv/put", &pair(&number.to_string(), "1"));
    }
    let revisions = ["2", "3"].map(|value| revision(&call(&mut client, "kv/put", &pair("0", value))));
    let hashes = revisions.map(|revision| {
        let request = json!({"revision": revision});
        let hash_at =
            |node| wait_for("a hash", TIMEOUT, || etcd.gateway(node).call("maintenance/hashkv", &request).ok());
        let hashes = [0, 1, 2].map(|node| hash_at(node)["hash"].as_u64());
        assert_eq!(hashes, [hashes[0]; 3]);
        hashes[0]
    });
    assert_ne!(hashes[0], hashes[1]);
    call(&mut client, "kv/compaction", &json!({"revision": revisions[1]}));
    etcd.cluster.wait_caught_up(etcd.roles()[0]);
    assert_eq!(
        attempt(&mut client, "maintenance/hashkv", &json!({"revision": revisions[0]})),
        refusal(11, "mvcc: required revision has been compacted")
    );
}

#[test]
fn a_snapshot_at_a_follower_is_a_backup_with_the_last_write_and_the_length_that_etcdctl_wants() {
    let etcd = Etcd::started(3);
    let [leader, follower, _] = etcd.roles();
    for key in ["a", "b", "c"] {
        call(&mut etcd.gateway(leader), "kv/put", &pair(key, &"v".repeat(500_000)));
    }
    let mut stream = etcd.gateway(follower).stream("maintenance/snapshot", &[json!({})]).expect("a stream");
    let mut bytes = Vec::new();
    loop {
        let reply = stream.receive().expect("a reply");
        bytes.extend(decode(&reply["blob"]));
        if number(&reply["remaining_bytes"]) == 0 {
            break;
        }
    }
    assert_eq!(bytes.len() % 512, 32);
    let check = |bytes: &[u8]| {
        let file = etcd.cluster.scratch().join("snapshot.db");
        std::fs::write(&file, bytes).expect("the scratch directory is writable");
        tool(&["check"], &file)
    };
    assert!(check(&bytes).out.contains("keys      3\n"), "{}", check(&bytes).output());
    assert_eq!(check(&bytes[..bytes.len() - 1]).code, Some(7));
}
