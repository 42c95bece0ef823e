//! Any node serves: calls at a follower, and what each node says about the cluster.

use super::{Etcd, attempt, below, call, named, pair, refusal, revision, value, with};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{decode, encode, list, number};
use apexkv_client::MemberProgress;
use serde_json::{Value, json};
use std::assert_matches;

#[test]
fn a_follower_serves_every_kv_call_even_if_the_leader_has_no_etcd_port() {
    let mut etcd = Etcd::started(3);
    let [leader, follower, other] = etcd.roles();
    let node = &mut etcd.cluster.nodes[other];
    node.stop();
    node.flags.truncate(node.flags.len() - 2);
    node.start();
    node.wait_ready();
    etcd.cluster.transfer_to(other);
    assert_ne!(etcd.roles()[0], leader);

    let mut client = etcd.gateway(follower);
    let first = call(&mut client, "kv/put", &pair("a", "1"));
    let status = etcd.cluster.nodes[follower].wait_status("answers", |_| true);
    let cluster_id = u64::from_str_radix(&status.text("cluster_id")[16..], 16).expect("hexadecimal");
    let own = [cluster_id, etcd.cluster.nodes[follower].member_number().into(), status.number("term")]
        .map(|number| json!(number.to_string()));
    assert_eq!(["cluster_id", "member_id", "raft_term"].map(|field| first["header"][field].clone()), own);

    let unchanged = json!([{"key": encode("a"), "target": "MOD", "mod_revision": revision(&first)}]);
    let swap = json!({
        "compare": unchanged,
        "success": [{"request_put": pair("a", "2")}],
        "failure": [{"request_range": named("a")}],
    });
    let second = call(&mut client, "kv/txn", &swap);
    assert_eq!(second["succeeded"], true);
    assert_eq!(value(&call(&mut client, "kv/txn", &swap)["responses"][0]["response_range"]), "2");
    let old = with(named("a"), "revision", revision(&first));
    assert_eq!(value(&call(&mut client, "kv/range", &old)), "1");
    call(&mut client, "kv/compaction", &json!({"revision": revision(&second)}));
    assert_eq!(attempt(&mut client, "kv/range", &old), refusal(11, "mvcc: required revision has been compacted"));
    assert_eq!(call(&mut client, "kv/deleterange", &named("a"))["deleted"], "1");
    assert_eq!(attempt(&mut client, "kv/put", &pair("", "1")), refusal(3, "key is not provided"));

    let members = call(&mut client, "cluster/member/list", &json!({}));
    let without_url: Vec<_> =
        list(&members["members"]).iter().filter(|member| member["clientURLs"].is_null()).collect();
    assert!(matches!(without_url[..], [member] if member["name"] == etcd.cluster.nodes[other].id), "{members}");
}

#[test]
fn a_follower_answers_a_linearizable_range_itself() {
    let etcd = Etcd::started(3);
    let [leader, follower, _] = etcd.roles();
    let (mut writer, mut reader) = (etcd.gateway(leader), etcd.gateway(follower));
    wait_for("reads at the follower", TIMEOUT, || {
        for number in 0..50 {
            call(&mut writer, "kv/put", &pair("a", &number.to_string()));
            assert_eq!(value(&call(&mut reader, "kv/range", &named("a"))), number.to_string());
        }
        (etcd.cluster.nodes[follower].metric("follower_reads_total") > 0).then_some(())
    });
}

#[test]
fn requests_and_replies_may_be_larger_than_the_credit_of_the_link() {
    let etcd = Etcd::started(3);
    let [leader, follower, _] = etcd.roles();
    let values: Vec<String> = ["a", "b", "c", "d"].iter().map(|letter| letter.repeat(300_000)).collect();
    for (at, value) in values.iter().enumerate() {
        call(&mut etcd.gateway(follower), "kv/put", &pair(&format!("large/{at}"), value));
    }
    let values_in = |keys: &Value| {
        list(keys).iter().map(|key| String::from_utf8(decode(&key["value"])).expect("text")).collect::<Vec<_>>()
    };
    for node in [leader, follower] {
        assert!(values_in(&call(&mut etcd.gateway(node), "kv/range", &below("large"))["kvs"]) == values);
    }
    let deleted = call(&mut etcd.gateway(follower), "kv/deleterange", &with(below("large"), "prev_kv", true));
    assert!(values_in(&deleted["prev_kvs"]) == values);
}

/// A follower passes on the leader's reply before it has applied the write.
#[test]
fn a_follower_reports_no_revision_below_one_that_it_has_passed_on() {
    let etcd = Etcd::started(3);
    let [_, follower, _] = etcd.roles();
    let (mut writer, mut reader) = (etcd.gateway(follower), etcd.gateway(follower));
    for round in 0..150 {
        let written = revision(&call(&mut writer, "kv/put", &pair("key", &round.to_string())));
        let seen = match round % 3 {
            0 => call(&mut reader, "maintenance/status", &json!({})),
            1 => reader
                .stream("watch", &[json!({"create_request": named("key")})])
                .and_then(|mut watch| watch.receive())
                .expect("a watch"),
            _ => {
                let read = call(&mut reader, "kv/range", &with(named("key"), "serializable", true));
                assert_eq!(value(&read), round.to_string());
                read
            }
        };
        assert!(revision(&seen) >= written, "{seen} after a write at {written}");
    }
}

#[test]
fn each_node_describes_itself_and_knows_the_urls_of_the_others() {
    let mut etcd = Etcd::new(3);
    etcd.cluster.nodes[2].flags.extend(["--advertise-etcd".to_owned(), "localhost:12379".to_owned()]);
    let etcd = etcd.start();
    let [leader, ..] = etcd.roles();
    let written = revision(&call(&mut etcd.gateway(leader), "kv/put", &pair("a", "1")));
    etcd.cluster.wait_caught_up(leader);
    let urls = [&etcd.addresses[0], &etcd.addresses[1], "localhost:12379"].map(|address| format!("http://{address}"));
    let mut expected: Vec<Value> = (etcd.cluster.nodes.iter().zip(urls))
        .map(|(node, url)| {
            let (id, peer_url) = (node.member_number().to_string(), format!("tcp://{}", node.id));
            json!({"ID": id, "name": node.id, "peerURLs": [peer_url], "clientURLs": [url]})
        })
        .collect();
    expected.sort_by_key(|member| number(&member["ID"]));
    for node in 0..3 {
        let mut client = etcd.gateway(node);
        for linearizable in [false, true] {
            let mut members = || call(&mut client, "cluster/member/list", &json!({"linearizable": linearizable}));
            wait_for("all URLs", TIMEOUT, || (list(&members()["members"]) == expected).then_some(()));
        }
        etcd.cluster.nodes[node].wait_status("has measured its files", |status| status.number("disk_bytes") > 0);
        wait_for("health", TIMEOUT, || (etcd.get(node, "/health")["health"] == "true").then_some(()));
        let (status, native) = (
            call(&mut client, "maintenance/status", &json!({})),
            etcd.cluster.nodes[node].wait_status("answers", |_| true),
        );
        assert_eq!(number(&status["leader"]), i64::from(etcd.cluster.nodes[leader].member_number()));
        assert_eq!(
            ["raftIndex", "raftAppliedIndex", "raftTerm"].map(|field| number(&status[field])),
            [written, written, native.number("term") as i64]
        );
        let sizes = ["dbSizeInUse", "dbSize", "dbSizeQuota"].map(|field| number(&status[field]));
        assert!(sizes[0] > 0 && sizes.is_sorted() && status["errors"].is_null(), "{status}");
        assert_eq!(etcd.get(node, "/version")["etcdserver"], status["version"]);
        assert!(call(&mut client, "maintenance/alarm", &json!({}))["alarms"].is_null());
        assert_matches!(
            attempt(&mut client, "maintenance/alarm", &json!({"action": "ACTIVATE", "alarm": "NOSPACE"})),
            Err((12, _))
        );
    }
}

#[test]
fn below_feature_level_2_calls_fail_with_the_command_that_upgrades() {
    let etcd = Etcd::new(2).at_level(1).start();
    let serializable = with(named("a"), "serializable", true);
    let calls = [
        ("kv/put", pair("a", "1")),
        ("kv/range", named("a")),
        ("kv/range", serializable),
        ("lease/grant", json!({"TTL": 60})),
    ];
    for node in 0..2 {
        for (path, request) in &calls {
            let refused = attempt(&mut etcd.gateway(node), path, request);
            assert!(
                matches!(&refused, Err((9, text)) if text.contains("`apexkv-client upgrade`")),
                "{path}: {refused:?}"
            );
        }
        assert_eq!(etcd.get(node, "/health")["health"], "false");
    }
    let mut admin = etcd.cluster.client(TIMEOUT);
    wait_for("the upgrade", TIMEOUT, || {
        matches!(admin.upgrade().expect("the cluster serves"), MemberProgress::Done(_)).then_some(())
    });
    for node in 0..2 {
        calls.iter().for_each(|(path, request)| _ = call(&mut etcd.gateway(node), path, request));
    }
}
