//! The Lease service, at a follower.

use super::{Etcd, attempt, below, call, named, pair, refusal, revision, with};
use crate::harness::node::TIMEOUT;
use crate::harness::wait_for;
use apexkv_chaos::etcd::{decode, list, number};
use serde_json::{Value, json};
use std::assert_matches;

#[test]
fn a_lease_is_granted_inspected_and_revoked_with_its_keys() {
    let etcd = Etcd::started(3);
    let mut client = etcd.gateway(etcd.roles()[1]);
    let granted = call(&mut client, "lease/grant", &json!({"TTL": 600}));
    let id = number(&granted["ID"]);
    assert!(id > 0 && granted["TTL"] == "600", "{granted}");
    // More keys than one page of the list.
    let keys: Vec<String> = (0..300).map(|number| format!("leased/{number:03}")).collect();
    for chunk in keys.rchunks(100) {
        let puts: Vec<Value> =
            chunk.iter().map(|key| json!({"request_put": with(pair(key, "1"), "lease", id)})).collect();
        call(&mut client, "kv/txn", &json!({"success": puts}));
    }
    let described = call(&mut client, "lease/timetolive", &json!({"ID": id, "keys": true}));
    assert!(
        (500..=600).contains(&number(&described["TTL"]))
            && described["grantedTTL"] == "600"
            && number(&described["ID"]) == id
    );
    assert_eq!(
        list(&described["keys"]).iter().map(decode).collect::<Vec<_>>(),
        keys.iter().map(String::as_bytes).collect::<Vec<_>>()
    );
    assert!(call(&mut client, "lease/timetolive", &json!({"ID": id}))["keys"].is_null());
    assert_eq!(call(&mut client, "lease/leases", &json!({}))["leases"], json!([{"ID": id.to_string()}]));

    let revoked = call(&mut client, "lease/revoke", &json!({"ID": id}));
    assert!(call(&mut client, "kv/range", &with(below("leased"), "revision", revision(&revoked)))["kvs"].is_null());
    for id in [id, 0, -1] {
        assert_eq!(attempt(&mut client, "lease/revoke", &json!({"ID": id})), refusal(5, "requested lease not found"));
        assert_eq!(call(&mut client, "lease/timetolive", &json!({"ID": id, "keys": true}))["TTL"], "-1");
        assert!(call(&mut client, "lease/keepalive", &json!({"ID": id}))["TTL"].is_null());
    }
    assert!(call(&mut client, "lease/leases", &json!({}))["leases"].is_null());
    assert_eq!(
        attempt(&mut client, "lease/grant", &json!({"TTL": 9_000_000_001_i64})),
        refusal(11, "too large lease TTL")
    );
    assert_eq!(call(&mut client, "lease/grant", &json!({"TTL": 9_000_000_000_i64}))["TTL"], "9000000000");
    assert_matches!(
        attempt(&mut client, "lease/grant", &json!({"TTL": 5, "ID": -1})),
        Err((3, text)) if text.contains("positive")
    );
}

#[test]
fn of_concurrent_grants_of_one_id_one_succeeds_and_the_id_is_free_after_a_revoke() {
    let etcd = Etcd::started(3);
    for _ in 0..3 {
        let grant = |node: usize| {
            let mut client = etcd.gateway(node % 3);
            std::thread::spawn(move || attempt(&mut client, "lease/grant", &json!({"TTL": 100 + node, "ID": 7})))
        };
        let grants: Vec<_> = (0..9).map(grant).collect();
        let (won, lost): (Vec<_>, Vec<_>) =
            grants.into_iter().map(|grant| grant.join().expect("no panic")).partition(Result::is_ok);
        assert_eq!(lost, vec![refusal(9, "lease already exists"); 8]);
        let (mut client, won) = (etcd.gateway(0), won[0].clone().expect("it is a reply"));
        let described = call(&mut client, "lease/timetolive", &json!({"ID": 7, "keys": true}));
        assert_eq!(
            (&won["ID"], &described["grantedTTL"], &described["keys"]),
            (&json!("7"), &won["TTL"], &Value::Null)
        );
        call(&mut client, "kv/put", &with(pair("key", "1"), "lease", 7));
        call(&mut client, "lease/revoke", &json!({"ID": 7}));
    }
}

#[test]
fn one_stream_renews_many_leases_and_replies_in_order() {
    let etcd = Etcd::started(3);
    let mut client = etcd.gateway(etcd.roles()[1]);
    // More leases than one page of the list, and than a stream renews at once. Every third does not exist.
    let ttl = |id: i64| if id % 3 == 0 { 0 } else { 600 + id };
    let granted: Vec<i64> = (1..=400).filter(|id| ttl(*id) > 0).collect();
    granted.iter().for_each(|id| _ = call(&mut client, "lease/grant", &json!({"TTL": ttl(*id), "ID": id})));
    assert_eq!(
        list(&call(&mut client, "lease/leases", &json!({}))["leases"])
            .iter()
            .map(|lease| number(&lease["ID"]))
            .collect::<Vec<_>>(),
        granted
    );
    let ids: Vec<i64> = (1..=150).chain([1; 10]).collect();
    let mut stream = client
        .stream("lease/keepalive", &ids.iter().map(|id| json!({"ID": id})).collect::<Vec<_>>())
        .expect("the port is open");
    for id in ids {
        let reply = stream.receive().expect("a reply for each request");
        assert_eq!((number(&reply["ID"]), number(&reply["TTL"])), (id, ttl(id)));
    }
}

#[test]
fn concurrent_renewals_of_one_lease_take_at_most_two_entries_each() {
    let etcd = Etcd::started(1);
    let mut client = etcd.gateway(0);
    let granted = call(&mut client, "lease/grant", &json!({"TTL": 600, "ID": 1}));
    let mut stream = client.stream("lease/keepalive", &vec![json!({"ID": 1}); 64]).expect("the port is open");
    (0..64).for_each(|_| assert_eq!(stream.receive().expect("a reply for each request")["TTL"], "600"));
    let entries = revision(&call(&mut client, "kv/range", &named("a"))) - revision(&granted);
    // The leader appends entries of its own too.
    assert!((1..3 * 64).contains(&entries), "{entries} entries");
}

#[test]
fn a_renewed_lease_outlives_its_ttl_and_the_leader() {
    let mut etcd = Etcd::started(3);
    let [leader, follower, _] = etcd.roles();
    let mut client = etcd.gateway(follower);
    // The renewed lease would expire first.
    for (key, id, ttl) in [("renewed", 1, 7), ("abandoned", 2, 8)] {
        call(&mut client, "lease/grant", &json!({"TTL": ttl, "ID": id}));
        call(&mut client, "kv/put", &with(pair(key, "1"), "lease", id));
    }
    assert_eq!(call(&mut client, "lease/grant", &json!({"TTL": 0}))["TTL"], "2");
    etcd.cluster.nodes[leader].kill();
    wait_for("the expiry", TIMEOUT, || {
        assert_eq!(call(&mut client, "lease/keepalive", &json!({"ID": 1}))["TTL"], "7");
        call(&mut client, "kv/range", &named("abandoned"))["kvs"].is_null().then_some(())
    });
    assert_eq!(call(&mut client, "kv/range", &named("renewed"))["kvs"][0]["lease"], "1");
}
