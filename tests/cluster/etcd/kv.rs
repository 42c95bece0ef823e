//! The KV service together with the other protocols, and across restarts.

use super::{Etcd, below, call, named, pair, revision, value, with};
use crate::harness::node::TIMEOUT;
use crate::harness::rounds;
use apexkv_chaos::etcd::{decode, list, number};
use std::collections::BTreeSet;

#[test]
fn a_delete_of_a_range_gets_its_turn_among_inserts_and_leaves_the_range_empty_at_its_revision() {
    let etcd = Etcd::started(3);
    let [leader, follower, _] = etcd.roles();
    let delete = with(below("race"), "prev_kv", true);
    let (mut deleted, mut client) = (BTreeSet::new(), etcd.gateway(follower));
    let mut delete_all = || {
        let reply = call(&mut client, "kv/deleterange", &delete);
        let left = call(&mut client, "kv/range", &with(below("race"), "revision", revision(&reply)));
        assert_eq!((number(&left["count"]), number(&reply["deleted"])), (0, list(&reply["prev_kvs"]).len() as i64));
        assert!(
            list(&reply["prev_kvs"]).iter().all(|previous| deleted.insert(decode(&previous["key"]))),
            "a key is deleted twice"
        );
        number(&reply["deleted"])
    };
    let inserted: usize = std::thread::scope(|scope| {
        let deleter = scope.spawn(|| (0..).filter(|_| delete_all() > 0).nth(rounds(15, 300)));
        let insert = |writer: usize| {
            let (mut gateway, mut native) = (etcd.gateway(leader), etcd.cluster.nodes[leader].client(TIMEOUT));
            let keys = (0..).take_while(|_| !deleter.is_finished()).map(|number| format!("race/{writer}/{number}"));
            let put = |key: &String| match writer % 2 {
                0 => drop(call(&mut gateway, "kv/put", &pair(key, "1"))),
                _ => drop(native.set(key.as_bytes(), b"1").expect("the write succeeds")),
            };
            keys.inspect(put).count()
        };
        std::thread::scope(|scope| {
            let writers: Vec<_> = (0..6).map(|writer| scope.spawn(move || insert(writer))).collect();
            writers.into_iter().map(|writer| writer.join().expect("no writer panics")).sum()
        })
    });
    delete_all();
    assert_eq!(deleted.len(), inserted);
}

#[test]
fn the_counters_of_a_key_survive_a_restart_and_stay_hidden_from_native_clients() {
    let mut etcd = Etcd::started(1);
    let [first, _, third] =
        ["1", "2", "3"].map(|text| revision(&call(&mut etcd.gateway(0), "kv/put", &pair("key", text))));
    etcd.cluster.stop_all();
    let etcd = etcd.start();
    let read = || {
        let reply = call(&mut etcd.gateway(0), "kv/range", &named("key"));
        (value(&reply), ["create_revision", "mod_revision", "version"].map(|field| number(&reply["kvs"][0][field])))
    };
    assert_eq!(read(), ("3".to_owned(), [first, third, 3]));
    let mut native = etcd.cluster.nodes[0].client(TIMEOUT);
    assert_eq!(native.get(b"key").expect("the read succeeds"), Some(b"3".to_vec()));
    let version = native.set(b"key", b"4").expect("the write succeeds") as i64;
    assert_eq!(read(), ("4".to_owned(), [version, version, 1]));
}

#[test]
fn each_of_many_concurrent_puts_of_one_key_sees_the_one_before_it() {
    let etcd = Etcd::started(3);
    let put = super::with(pair("k", "1"), "prev_kv", true);
    let mut replies: Vec<_> = std::thread::scope(|scope| {
        let write = |mut client| (0..50).map(|_| call(&mut client, "kv/put", &put)).collect::<Vec<_>>();
        let clients = (0..12).map(|writer| etcd.gateway(writer % 3));
        let writers: Vec<_> = clients.map(|client| scope.spawn(move || write(client))).collect();
        writers.into_iter().flat_map(|writer| writer.join().expect("no writer panics")).collect()
    });
    replies.sort_by_key(super::revision);
    for (writes, pair) in (1..).zip(replies.windows(2)) {
        let seen = ["version", "mod_revision", "create_revision"].map(|field| number(&pair[1]["prev_kv"][field]));
        assert_eq!(seen, [writes, super::revision(&pair[0]), super::revision(&replies[0])]);
    }
}
