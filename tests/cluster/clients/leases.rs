//! Leases on the wire: their keys vanish together and never early, whoever writes them and whichever node leads.

use crate::harness::node::TIMEOUT;
use crate::harness::raw::{OK, RawClient, RawResponse, txn};
use crate::harness::redis::Reply;
use crate::harness::tool::tool;
use crate::harness::{Cluster, rounds, wait_for};
use apexkv_client::protocol::coordination::{GONE, LEASE, LEASE_GRANT, LEASE_RENEW, LEASE_REVOKE, LEASED};
use apexkv_client::protocol::{AUTH_LOGIN, Command, Extension, Status};
use apexkv_client::user::{Grant, Hash, User};
use std::assert_matches;
use std::time::{Duration, Instant};

const TXN: u8 = Command::Txn as u8;
const HOUR_MS: u64 = 3_600_000;

fn lease(client: &mut RawClient, action: u8, number: u64) -> RawResponse {
    client.call(LEASE, b"", &[&[action], &number.to_le_bytes()])
}

fn grant(client: &mut RawClient, ttl_ms: u64) -> u64 {
    lease(client, LEASE_GRANT, ttl_ms).numbers(OK)[0]
}

fn attach(client: &mut RawClient, id: u64, keys: &[&str]) -> RawResponse {
    client.call(TXN, b"", &[&txn(&[], &keys.iter().map(|key| (*key, LEASED + id)).collect::<Vec<_>>(), &[])])
}

fn version_of_next_write(client: &mut RawClient) -> u64 {
    client.call(Command::Set as u8, b"marker", &[]).numbers(OK)[0]
}

#[test]
fn a_revoked_lease_takes_all_its_keys_with_it_in_one_entry() {
    let cluster = Cluster::for_redis(1, &[]);
    let (mut client, mut redis) = (RawClient::connect(&cluster.nodes[0]), cluster.nodes[0].redis());
    let (id, other) = (grant(&mut client, HOUR_MS), grant(&mut client, HOUR_MS));
    let keys: Vec<String> = (0..4_098).map(|number| format!("key:{number}")).collect();
    for chunk in keys.chunks(1_000) {
        attach(&mut client, id, &chunk.iter().map(String::as_str).collect::<Vec<_>>()).numbers(OK);
    }
    // A later write replaces the lease of a key.
    assert_eq!(redis.run("SET key:0 free"), Reply::ok());
    attach(&mut client, other, &["key:1"]).numbers(OK);

    let before = version_of_next_write(&mut client);
    assert_eq!(lease(&mut client, LEASE_REVOKE, id), RawResponse(OK, Vec::new()));
    assert_eq!((redis.run("DBSIZE"), redis.run("EXISTS key:0 key:1 marker")), (Reply::Number(3), Reply::Number(3)));
    // Clock records may come between, but not an entry for each key.
    assert!(version_of_next_write(&mut client) < before + 100);
    for action in [LEASE_RENEW, LEASE_REVOKE] {
        assert_eq!(lease(&mut client, action, id).0, GONE);
    }
    // The lease's error comes before that of the client's own condition, and nothing is written.
    for reads in [&[][..], &["a"]] {
        assert_eq!(
            client.call(TXN, b"", &[&txn(&[("marker", 0)], &[("a", LEASED + other), ("b", LEASED + id)], reads)]).0,
            GONE
        );
        let conflict = client.call(TXN, b"", &[&txn(&[("a", 0), ("marker", 0)], &[("a", LEASED + other)], reads)]);
        assert_eq!(
            (conflict.0, &conflict.1[8..10]),
            (Status::Conflict as u8, &[1, 0][..]),
            "the second condition fails"
        );
    }
    assert_eq!(redis.run("EXISTS a b"), Reply::Number(0));
}

/// The leader deletes so few keys in an entry of its own, after the entry that removes the lease.
#[test]
fn a_revocation_waits_for_keys_that_a_later_entry_deletes() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut client = RawClient::connect(&cluster.nodes[0]);
    let mut redis = cluster.nodes[0].redis();
    let keys: Vec<String> = (0..1_000).map(|number| format!("key:{number}")).collect();
    for _ in 0..20 {
        let id = grant(&mut client, HOUR_MS);
        attach(&mut client, id, &keys.iter().map(String::as_str).collect::<Vec<_>>()).numbers(OK);
        assert_eq!(lease(&mut client, LEASE_REVOKE, id), RawResponse(OK, Vec::new()));
        assert_eq!(redis.run("DBSIZE"), Reply::Number(0));
    }
}

#[test]
fn redis_commands_report_inherit_and_replace_a_lease() {
    let cluster = Cluster::for_redis(1, &[]);
    let (mut client, mut redis) = (RawClient::connect(&cluster.nodes[0]), cluster.nodes[0].redis());
    let id = grant(&mut client, HOUR_MS);
    attach(&mut client, id, &["incr", "kept", "renamed", "persisted", "shorter"]).numbers(OK);
    let is_about_an_hour = |ms: u64| (HOUR_MS - 600_000..HOUR_MS + 2).contains(&ms);
    let commands = ["INCR incr", "SET kept 2 KEEPTTL", "RENAME renamed new", "COPY new copy", "PERSIST persisted"];
    assert_eq!(
        redis.pipeline(&commands),
        [Reply::Number(2), Reply::ok(), Reply::ok(), Reply::Number(1), Reply::Number(1)]
    );
    assert_eq!(
        redis.pipeline(&["EXPIRE shorter 7200 LT", "EXPIRE shorter 1800 GT", "EXPIRE shorter 1800 LT"]),
        [0, 0, 1].map(Reply::Number)
    );
    let Reply::List(in_transaction) = redis.transact(&["INCR incr", "PTTL incr"]) else { panic!("EXEC failed") };
    for reply in [&redis.run("PTTL copy"), &in_transaction[1]] {
        assert!(matches!(reply, Reply::Number(ms) if is_about_an_hour(*ms as u64)), "{reply:?}");
    }
    let state = client.call(TXN, b"", &[&txn(&[], &[], &["kept"])]).numbers(OK);
    assert!(is_about_an_hour(state[2]), "{state:?}");

    lease(&mut client, LEASE_REVOKE, id).numbers(OK);
    assert_eq!(redis.run("KEYS *"), Reply::texts(&["persisted", "shorter"]));
}

#[test]
fn a_key_that_is_incremented_all_the_time_does_not_outlive_its_lease() {
    let mut cluster = Cluster::for_redis(1, &[]);
    let (mut client, mut redis) = (RawClient::connect(&cluster.nodes[0]), cluster.nodes[0].redis());
    for _ in 0..rounds(3, 30) {
        let id = grant(&mut client, HOUR_MS);
        attach(&mut client, id, &["hot"]).numbers(OK);
        // The executor has the key in flight until the pipeline ends.
        redis.send(&["INCR hot"; 3_000]).expect("the connection is open");
        assert_eq!(redis.receive().expect("a reply"), Reply::Number(2));
        lease(&mut client, LEASE_REVOKE, id).numbers(OK);
        // Whatever is there now was created after the lease's key was deleted.
        let state = client.call(TXN, b"", &[&txn(&[], &[], &["hot"])]).numbers(OK);
        assert_eq!(state[2], 0, "the key has no TTL");
        for _ in 1..3_000 {
            assert_matches!(redis.receive(), Ok(Reply::Number(_)));
        }
    }

    // The deletion may also win by luck, so check the log: every entry that stores a leased key requires the lease.
    cluster.stop_all();
    let log = tool(&["dump", "--log", "-o", "json"], &cluster.nodes[0].data).out;
    let lines: Vec<serde_json::Value> =
        log.lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect();
    let entries_with = |operation: &str| -> Vec<_> {
        lines.iter().filter(|line| line["operation"] == operation).map(|line| line["index"].clone()).collect()
    };
    assert!(entries_with("set-leased").len() > 1, "the increments inherit the lease: {log}");
    assert_eq!(entries_with("set-leased"), entries_with("present"));
}

#[test]
fn a_lease_survives_restarts_and_failovers_and_never_expires_early() {
    const TTL: Duration = Duration::from_secs(2);
    let mut cluster = Cluster::steady(3);
    let (leader, _) = cluster.wait_leader();
    assert_eq!(
        lease(&mut RawClient::connect(&cluster.nodes[(leader + 1) % 3]), LEASE_RENEW, 7).0,
        Status::NotLeader as u8
    );
    let mut client = RawClient::connect(&cluster.nodes[leader]);
    let long = grant(&mut client, HOUR_MS);
    attach(&mut client, long, &["long"]).numbers(OK);
    // A very slow machine may lose the lease before it has used it.
    let renewed = wait_for("a short lease is in use", TIMEOUT, || {
        let short = grant(&mut client, TTL.as_millis() as u64);
        let (attached, renewed) = (attach(&mut client, short, &["short"]).0, Instant::now());
        (attached == OK && lease(&mut client, LEASE_RENEW, short) == RawResponse(OK, 2_000_u64.to_le_bytes().to_vec()))
            .then_some(renewed)
    });
    cluster.nodes[leader].kill();
    cluster.nodes[leader].start();
    let mut reader = cluster.client(TIMEOUT);
    wait_for("the short lease expires", TIMEOUT, || {
        reader.get(b"short").expect("a majority is up").is_none().then_some(())
    });
    assert!(renewed.elapsed() >= TTL, "it expired {:?} after its renewal", renewed.elapsed());

    cluster.stop_all();
    cluster.start_all();
    let mut client = RawClient::connect(&cluster.nodes[cluster.wait_leader().0]);
    assert!(reader.get(b"long").expect("the cluster serves").is_some());
    assert_eq!(lease(&mut client, LEASE_RENEW, long).numbers(OK), [HOUR_MS]);
    lease(&mut client, LEASE_REVOKE, long).numbers(OK);
    assert_eq!(reader.get(b"long").expect("the cluster serves"), None);
}

#[test]
fn only_the_owner_or_an_admin_renews_and_revokes() {
    const SECRET: &[u8] = b"the secret of all users of this test";
    let cluster = Cluster::steady(1);
    let user = |admin| User {
        admin,
        secrets: vec![Hash::of(SECRET)],
        grants: Grant::named("read-write", b"").into_iter().collect(),
        ..User::default()
    };
    cluster.client(TIMEOUT).put_user("boss", 0, &user(true)).expect("the first user is an admin");
    let mut admin = cluster.client(TIMEOUT).settings().login("boss", SECRET).build().expect("valid settings");
    let [mut owner, mut other, mut boss] = ["owner", "other", "boss"].map(|name| {
        if name != "boss" {
            admin.put_user(name, 0, &user(false)).expect("an admin may");
        }
        let mut client = RawClient::connect(&cluster.nodes[0]);
        client.call(Command::Auth as u8, name.as_bytes(), &[&[AUTH_LOGIN], SECRET]).numbers(OK);
        client
    });
    assert_eq!(lease(&mut RawClient::connect(&cluster.nodes[0]), LEASE_GRANT, HOUR_MS).0, Status::Denied as u8);
    admin
        .put_user("reader", 0, &User { grants: Grant::named("read", b"").into_iter().collect(), ..user(false) })
        .expect("an admin may");
    let mut reader = RawClient::connect(&cluster.nodes[0]);
    reader.call(Command::Auth as u8, b"reader", &[&[AUTH_LOGIN], SECRET]).numbers(OK);
    assert_eq!(
        lease(&mut reader, LEASE_GRANT, HOUR_MS).0,
        Status::Denied as u8,
        "a user who cannot write has no use for a lease"
    );
    let id = grant(&mut owner, HOUR_MS);
    for action in [LEASE_RENEW, LEASE_REVOKE] {
        let refusal = lease(&mut other, action, id);
        assert!(refusal.0 == Status::Denied as u8 && refusal.text().contains("another user"), "{}", refusal.text());
    }
    // The admin's renewal does not change the owner.
    assert_eq!([&mut boss, &mut owner].map(|client| lease(client, LEASE_RENEW, id).0), [OK; 2]);
    assert_eq!(lease(&mut boss, LEASE_REVOKE, id).0, OK);
}

#[test]
fn a_lease_from_before_the_first_user_has_an_owner_too() {
    const SECRET: &[u8] = b"the secret of all users of this test";
    let cluster = Cluster::steady(1);
    let mut anonymous = RawClient::connect(&cluster.nodes[0]);
    let [mut shop, mut reader] = ["shop", "reader"].map(|name| {
        let mut client = RawClient::connect(&cluster.nodes[0]);
        client.call(Command::Auth as u8, name.as_bytes(), &[&[AUTH_LOGIN], SECRET]).numbers(OK);
        client
    });
    let [of_default, of_shop] = [&mut anonymous, &mut shop].map(|client| grant(client, HOUR_MS));

    let user = |may| User {
        secrets: vec![Hash::of(SECRET)],
        grants: Grant::named(may, b"").into_iter().collect(),
        ..User::default()
    };
    cluster
        .client(TIMEOUT)
        .put_user("boss", 0, &User { admin: true, ..user("read") })
        .expect("the first user is an admin");
    let mut admin = cluster.client(TIMEOUT).settings().login("boss", SECRET).build().expect("valid settings");
    for (name, user) in
        [("shop", user("write")), ("reader", user("read")), ("default", User { secrets: Vec::new(), ..user("write") })]
    {
        admin.put_user(name, 0, &user).expect("an admin may");
    }

    let denied = Status::Denied as u8;
    for action in [LEASE_RENEW, LEASE_REVOKE] {
        assert_eq!([of_default, of_shop].map(|id| lease(&mut reader, action, id).0), [denied; 2]);
        assert_eq!([lease(&mut shop, action, of_default).0, lease(&mut anonymous, action, of_shop).0], [denied; 2]);
        assert_eq!([lease(&mut shop, action, of_shop).0, lease(&mut anonymous, action, of_default).0], [OK; 2]);
    }
}

#[test]
fn malformed_requests_name_the_cause_and_leave_the_connection_open() {
    let cluster = Cluster::steady(1);
    let mut client = RawClient::connect(&cluster.nodes[0]);
    let number = |action: u8, number: u64| [&[action][..], &number.to_le_bytes()].concat();
    let cases = [
        (LEASE, "", number(LEASE_GRANT, 99), "TTL of 100 to"),
        (LEASE, "", number(LEASE_GRANT, u64::MAX), "TTL of 100 to"),
        (LEASE, "", number(LEASE_RENEW, 0), "not the id of a lease"),
        (LEASE, "", number(LEASE_REVOKE, LEASED), "not the id of a lease"),
        (LEASE, "", number(4, 1), "LEASE takes"),
        (LEASE, "", vec![LEASE_GRANT], "LEASE takes"),
        (LEASE, "key", number(LEASE_GRANT, 100), "no key"),
        (TXN, "", txn(&[], &[("key", LEASED)], &[]), "TTL"),
    ];
    cases
        .iter()
        .for_each(|(command, key, value, _)| client.send(Extension::default(), *command, key.as_bytes(), &[value]));
    for (_, _, value, cause) in cases {
        let response = client.receive();
        assert!(
            response.0 == Status::BadRequest as u8 && response.text().contains(cause),
            "{value:?}: {}",
            response.text()
        );
    }
}
