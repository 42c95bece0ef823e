//! `apexkv-client move` in etcd's protocol. A second cluster stands in for etcd; `make move-test` has the real one.

use super::users::{logged_in, protected, user};
use super::{Etcd, attempt, below, call, named, pair, refusal, resumes, revision, value, with};
use crate::comparison::faults::kill_leader;
use crate::transfer::running_move::{RunningMove, expect_move};
use apexkv_chaos::etcd::{Client, decode, list, number};
use apexkv_kit::wait_until;
use serde_json::json;

/// A sole voter needs no long election timeout, and starts sooner without one.
fn single_node() -> Etcd {
    let Etcd { cluster, addresses } = Etcd::new(1);
    Etcd { cluster: cluster.with_flags(&["--election-timeout", "300ms"]), addresses }
}

fn put_leased(client: &mut Client, key: &str, lease: i64) {
    call(client, "lease/grant", &json!({"ID": lease, "TTL": 900}));
    call(client, "kv/put", &with(pair(key, ""), "lease", lease));
}

/// Returns the waiters for a lock in their order, each with its lease.
fn waiters(client: &mut Client) -> String {
    let reply = call(client, "kv/range", &with(below("lock"), "sort_target", "CREATE"));
    let shown = list(&reply["kvs"])
        .iter()
        .map(|pair| format!("{}={}", decode(&pair["key"]).escape_ascii(), number(&pair["lease"])));
    Vec::from_iter(shown).join(" ")
}

fn granted_ttl(client: &mut Client, lease: i64) -> i64 {
    number(&call(client, "lease/timetolive", &json!({"ID": lease}))["grantedTTL"])
}

#[test]
fn locks_keep_their_queues_and_revisions_rise_in_both_directions_although_the_leader_dies() {
    let other = single_node().start();
    let url = format!("etcd://{}", other.addresses[0]);
    let mut etcd = Etcd::started(3);
    let mut old = other.gateway(0);
    for (key, lease) in [("lock/d", 1), ("lock/c", 2), ("lock/a", 3), ("lock/e", 4)] {
        put_leased(&mut old, key, lease);
    }
    let large = "v".repeat(1 << 20);
    call(&mut old, "kv/put", &pair("large", &large));
    expect_move(&etcd.cluster, &format!("copy --from {url} --cut-over-on now"), 1, "Add --no-fence");
    let running = RunningMove::start(&etcd.cluster, &format!("--from {url} --no-fence"));
    kill_leader(&mut etcd.cluster);
    // One waiter changes its value, one gives up, and one queues again.
    call(&mut old, "kv/put", &with(pair("lock/d", "leader"), "lease", 1));
    call(&mut old, "lease/revoke", &json!({"ID": 4}));
    call(&mut old, "kv/deleterange", &named("lock/c"));
    put_leased(&mut old, "lock/c", 5);
    other.cluster.nodes[0].redis().pipeline(&["SET busy 1"; 1_500]);
    let known = revision(&call(&mut old, "kv/range", &named("busy")));
    running.cut_over();
    let mut new = etcd.gateway(etcd.roles()[0]);
    assert_eq!(waiters(&mut new), "lock/d=1 lock/a=3 lock/c=5");
    assert_eq!([2, 4].map(|lease| granted_ttl(&mut new, lease)), [900, 0]);
    assert!(value(&call(&mut new, "kv/range", &named("large"))) == large);
    assert!(number(&call(&mut new, "kv/range", &named("busy"))["kvs"][0]["mod_revision"]) > known);
    let compacted = refusal(11, "mvcc: required revision has been compacted");
    assert_eq!(attempt(&mut new, "kv/range", &with(named("busy"), "revision", known + 1)), compacted);
    assert!(!resumes(&etcd.gateway(etcd.roles()[0]), "large", known));
    expect_move(&etcd.cluster, &format!("verify --from {url}"), 0, "the same 5 keys");

    call(&mut new, "lease/revoke", &json!({"ID": 1}));
    put_leased(&mut new, "lock/a", 6);
    expect_move(&etcd.cluster, &format!("verify --from {url}"), 1, "key 'lock/a' differs in its lease");
    let running = RunningMove::start(&etcd.cluster, &format!("--to {url} --replace"));
    kill_leader(&mut etcd.cluster);
    let mut new = etcd.gateway(etcd.roles()[0]);
    put_leased(&mut new, "lock/b", 7);
    running.cut_over();
    assert_eq!(waiters(&mut old), "lock/a=6 lock/c=5 lock/b=7");
    assert_eq!(granted_ttl(&mut old, 1), 0);
    for (path, request) in
        [("kv/put", pair("a", "1")), ("kv/deleterange", named("busy")), ("lease/revoke", json!({"ID": 5}))]
    {
        assert!(
            attempt(&mut new, path, &request).is_err_and(|(code, text)| code == 9 && text.contains("read-only")),
            "{path}"
        );
    }
}

#[test]
fn whoever_may_write_its_keys_renews_a_moved_lease() {
    let other = single_node().start();
    put_leased(&mut other.gateway(0), "shop/lock", 7);
    let (etcd, follower) =
        protected(&[("shop", user(&[("read-write", "shop/")])), ("blog", user(&[("read-write", "blog/")]))]);
    let copy = format!("copy --from etcd://{} --user root --secret-file root.secret", other.addresses[0]);
    expect_move(&etcd.cluster, &copy, 0, "done:");
    let mut shop = logged_in(&etcd, follower, "shop");
    let mut blog = logged_in(&etcd, follower, "blog");
    assert!(blog.stream("lease/keepalive", &[json!({"ID": 7})]).and_then(|mut stream| stream.receive()).is_err());
    call(&mut blog, "kv/put", &with(pair("blog/intruder", ""), "lease", 7));
    let renewal = shop.stream("lease/keepalive", &[json!({"ID": 7})]).and_then(|mut stream| stream.receive());
    assert_eq!(number(&renewal.expect("the user may write the key")["TTL"]), 900);
    assert_eq!(attempt(&mut blog, "lease/revoke", &json!({"ID": 7})), refusal(7, "permission denied"));
    call(&mut shop, "lease/grant", &json!({"ID": 8, "TTL": 900, "without_owner": true}));
    assert_eq!(attempt(&mut blog, "lease/revoke", &json!({"ID": 8})), refusal(7, "permission denied"));
}

#[test]
fn a_move_with_a_prefix_revokes_only_the_leases_of_its_keys() {
    let other = single_node().start();
    let etcd = single_node().start();
    let mut old = other.gateway(0);
    put_leased(&mut old, "a/lock", 1);
    put_leased(&mut old, "b/lock", 2);
    let running =
        RunningMove::start(&etcd.cluster, &format!("--from etcd://{} --prefix b/ --no-fence", other.addresses[0]));
    for lease in [1, 2] {
        call(&mut old, "lease/revoke", &json!({"ID": lease}));
    }
    running.cut_over();
    assert_eq!([1, 2].map(|lease| granted_ttl(&mut etcd.gateway(0), lease)), [900, 0]);
}

#[test]
fn a_move_neither_revokes_nor_overwrites_the_key_of_another_client() {
    let other = single_node().start();
    let etcd = single_node().start();
    let mut old = other.gateway(0);
    put_leased(&mut old, "lock/a", 1);
    put_leased(&mut old, "lock/b", 2);
    let running = RunningMove::start(&etcd.cluster, &format!("--from etcd://{} --no-fence", other.addresses[0]));
    let mut new = etcd.gateway(0);
    call(&mut new, "kv/put", &with(pair("lock/early", ""), "lease", 1));
    for lease in [1, 2] {
        call(&mut old, "lease/revoke", &json!({"ID": lease}));
    }
    wait_until("the second lease is revoked", || {
        granted_ttl(&mut new, 2) == 0 && !waiters(&mut new).contains("lock/a")
    });
    call(&mut old, "kv/put", &pair("lock/early", ""));
    running.create_file();
    running.expect_end(1, "too early");
    assert_eq!(waiters(&mut new), "lock/early=1");
}

#[test]
fn what_etcd_cannot_take_fails_the_move_back() {
    let other = single_node().start();
    let etcd = single_node().start();
    etcd.cluster.nodes[0].redis().pipeline(&["RPUSH list a", "SET session a EX 900"]);
    let copy = format!("copy --to etcd://{}", other.addresses[0]);
    expect_move(&etcd.cluster, &format!("{copy} --prefix l"), 1, "etcd has no collections");
    expect_move(&etcd.cluster, &format!("{copy} --prefix s"), 1, "etcd has no TTLs without a lease");
    let restored = single_node().at_level(3).start();
    expect_move(&restored.cluster, &copy, 1, "over ten minutes");
}
