//! Data directories and a backup that 0.2.0 wrote at feature level 2, opened by real processes. Every later release
//! must pass these tests.

use super::fixtures;
use super::unpacked::unpacked;
use crate::harness::node::TIMEOUT;
use crate::harness::raw::{OK, RawClient};
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::{run, tool};
use crate::harness::{Cluster, STEADY, wait_for};
use apexkv_chaos::etcd;
use apexkv_client::protocol::coordination::{SESSION, SESSION_QUERY};
use apexkv_client::protocol::{Extension, Status};
use apexkv_client::{Client, Error, LeaseId};
use apexkv_kit::resp::encode;
use serde_json::{Value, json};
use std::process::Command;

/// The leader pushes a popped item back after two of these timeouts.
const TIMEOUTS: [&str; 2] = ["--request-timeout", "5s"];

fn text(name: &str) -> String {
    std::fs::read_to_string(fixtures::path(name)).expect("the fixture is kept")
}

/// In `redis.jsonl`, a character stands for a byte.
fn bytes(text: &Value) -> Vec<u8> {
    text.as_str().expect("a string").chars().map(|character| u8::try_from(character).expect("a byte")).collect()
}

/// Sends the recorded commands, and expects Redis's replies byte for byte.
fn assert_redis_replies(address: &str) {
    let mut redis = Redis::connect(address).expect("the node listens");
    let recorded = text("0.2.0/redis.jsonl");
    assert!(recorded.lines().count() > 100);
    for line in recorded.lines() {
        let (words, expected): (Vec<Value>, Value) = serde_json::from_str(line).expect("a command and its reply");
        let args: Vec<Vec<u8>> = words.iter().map(bytes).collect();
        redis.send_bytes(&encode(&args)).expect("the connection is open");
        let reply = redis.receive_bytes().expect("a reply");
        assert!(
            reply == bytes(&expected),
            "{} {}: {}",
            words[0],
            words.get(1).unwrap_or(&Value::Null),
            reply.escape_ascii()
        );
    }
}

/// Checks a version, a session, an etcd key, and that both leases still own their keys.
fn assert_coordination(cluster: &Cluster, leader: usize, place: &str, expected: &Value) {
    let (mut client, key) = (cluster.client(TIMEOUT), |name: &str| format!("{place}{name}").into_bytes());
    let (version, _) = client.get_versioned(&key("string")).expect("the cluster serves").expect("the key is there");
    assert_eq!(version, expected["version"], "{place}");

    let [session, sequence, version]: [u64; 3] =
        serde_json::from_value(expected["session"].clone()).expect("three numbers");
    let header = Extension { session, sequence, request_id: 1, ..Extension::default() };
    let mut raw = RawClient::connect(&cluster.nodes[leader]);
    let query = || {
        Some(raw.call_with(header, SESSION, b"", &[&[SESSION_QUERY]]))
            .filter(|response| response.0 != Status::Busy as u8)
    };
    assert_eq!(wait_for("the leader knows the session", TIMEOUT, query).numbers(OK), [version, 1, 41], "{place}");

    let mut gateway = etcd::Client::new(&format!("127.0.0.1:{}", cluster.spare_port(leader)), TIMEOUT);
    let range = gateway.call("kv/range", &json!({"key": etcd::encode(key("etcd"))})).expect("the cluster serves");
    assert_eq!(range["kvs"], expected["etcd"], "{place}");

    assert_eq!(client.get(&key("leased")), Ok(Some(b"value".to_vec())), "{place}");
    let lease =
        expected["lease"].as_str().and_then(|id| LeaseId::new(u64::from_str_radix(id, 16).ok()?)).expect("a lease");
    client.revoke_lease(lease).expect("the cluster serves");
    gateway.call("lease/revoke", &json!({"ID": expected["etcd"][0]["lease"]})).expect("the lease is there");
    assert_eq!((client.get(&key("leased")), client.get(&key("etcd"))), (Ok(None), Ok(None)), "{place}");
}

/// Starts the nodes, and checks all that the fixture holds.
fn assert_serves(mut cluster: Cluster) -> Cluster {
    for number in 0..cluster.nodes.len() {
        let flag = format!("--listen-etcd=127.0.0.1:{}", cluster.spare_port(number));
        cluster.nodes[number].flags.push(flag);
    }
    cluster.start_all();
    let (leader, status) = cluster.wait_leader();
    assert_eq!(status.number("feature_level"), 2);
    cluster.wait_caught_up(leader);
    assert_redis_replies(&cluster.nodes[leader].client_address);
    let expected: Value = serde_json::from_str(&text("0.2.0/expected.json")).expect("the fixture is JSON");
    for place in ["merged:", "hinted:", "logged:"] {
        assert_coordination(&cluster, leader, place, &expected["places"][place]);
    }

    let settings = cluster.nodes[leader]
        .settings(Client::builder())
        .endpoints([&cluster.nodes[leader].client_address])
        .timeout(TIMEOUT);
    let mut shop = settings.login("shop", &bytes(&expected["secret"])).build().expect("valid settings");
    assert_eq!(shop.get(b"merged:counter"), Ok(Some(b"41".to_vec())));
    assert!(matches!(shop.get(b"hinted:counter"), Err(Error::Refused { status: Status::Denied, .. })));

    let mut redis = cluster.nodes[leader].redis();
    assert_eq!(redis.run("CONFIG GET pop-redelivery"), Reply::texts(&["pop-redelivery", "yes"]));
    cluster.nodes[leader].wait_status("read leases are on", |status| status.0["read_leases"]["promise_ms"] == 2000);
    wait_for("the popped item is back", TIMEOUT, || (redis.run("LLEN popped") == Reply::Number(1)).then_some(()));
    assert_eq!(
        redis.call(&["EVAL", "return #redis.call('lindex', KEYS[1], 0)", "1", "popped"]).ok(),
        Some(Reply::Number(5 << 20))
    );
    cluster
}

#[test]
fn the_directories_of_0_2_0_open_whole() {
    let files = fixtures::directory("0.2.0/node.1");
    for (ending, version) in [(".log", 1), (".log", 2), (".hint", 3), (".hint", 4), (".data", 1)] {
        assert!(
            files.iter().any(|(name, content)| name.ends_with(ending) && content[8] == version),
            "{ending}, version {version}"
        );
    }
    let cluster = unpacked("0.2.0/node", 3, |number| format!("127.0.0.1:{}", 8700 + number))
        .with_flags(&STEADY)
        .with_flags(&TIMEOUTS);
    for node in &cluster.nodes {
        let checked = tool(&["check"], &node.data);
        assert_eq!(checked.code, Some(0), "{}", checked.output());
    }
    let cluster = assert_serves(cluster);
    assert!(cluster.nodes[2].count_logged("receiving a snapshot") > 0, "{}", cluster.nodes[2].output());
}

#[test]
fn the_backup_of_0_2_0_is_restored_whole() {
    let cluster = Cluster::new(1).with_flags(&TIMEOUTS);
    let (file, [(_, content)]) = (cluster.scratch().join("backup"), &fixtures::directory("0.2.0/backup")[..]) else {
        panic!("one file")
    };
    std::fs::write(&file, content).expect("the scratch directory is writable");
    let restored =
        run(Command::new(env!("CARGO_BIN_EXE_apexkv")).arg("restore").arg(file).args(cluster.nodes[0].arguments()));
    assert_eq!(restored.code, Some(0), "{}", restored.output());
    assert_serves(cluster);
}
