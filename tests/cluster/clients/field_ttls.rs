//! TTLs of hash fields: the leader's sweep, users, and copies.

use super::blocking::{run_all, shown};
use super::notifications::{expect as expect_events, subscribed_to_all};
use super::users::{ROOT, SECRET, start_protected};
use crate::comparison::client::{client, expect, import, output_of};
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::tool;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, wait_for};
use apexkv_client::user::{Grant, Hash, User};
use std::process::Command;

fn hsetex(key: &str, ttl_ms: u64, count: usize) -> String {
    let pairs = Vec::from_iter((0..count).map(|number| format!("f{number} v"))).join(" ");
    format!("HSETEX {key} PX {ttl_ms} FIELDS {count} {pairs}")
}

/// INFO opens no hash.
fn wait_for_keyspace(redis: &mut Redis, expected: &str) {
    let expected = Reply::Text(format!("# Keyspace\r\n{expected}\r\n"));
    wait_for("the sweep", TIMEOUT, || (redis.run("INFO keyspace") == expected).then_some(()));
}

#[test]
fn a_new_leader_expires_the_fields_that_nobody_reads_and_drops_all_timers() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let follower = (leader + 1) % 3;
    let redis = &mut cluster.nodes[follower].redis();
    let mut commands = vec![hsetex("large", 1_000, 3_000), hsetex("small", 1_000, 2), hsetex("far", 999_999_999, 1)];
    commands.extend((0..300).map(|number| hsetex(&format!("many{number}"), 1_000, 1)));
    let moves = "COPY large copy; COPY small moved; MOVE moved 3; RENAME small renamed; HSET large kept v; DEL far";
    run_all(redis, &format!("MULTI; {}; {moves}; EXEC", commands.join("; ")));
    cluster.nodes[leader].kill();
    assert_eq!(redis.run("EXISTS large"), Reply::Number(1));
    wait_for_keyspace(redis, "db0:keys=1,expires=0,avg_ttl=0");
    assert_eq!(redis.run("HKEYS large"), Reply::texts(&["kept"]));

    run_all(redis, "CONFIG SET notify-keyspace-events Ehg");
    let subscriber = &mut subscribed_to_all(cluster.nodes[follower].redis());
    run_all(redis, "HPEXPIRE large 1 FIELDS 1 kept");
    expect_events(subscriber, &["event@0__:hexpire large", "event@0__:hexpired large", "event@0__:del large"]);
}

#[test]
fn a_user_who_only_reads_sees_fields_expire_and_sets_no_ttl() {
    let cluster = start_protected(Cluster::new(2).with_flags(&LONG_REDIS_TIMEOUTS));
    let (leader, _) = cluster.wait_leader();
    let grants = [("read", b"r/"), ("read-write", b"w/")].iter().filter_map(|(may, prefix)| Grant::named(may, *prefix));
    let user = User { secrets: vec![Hash::of(SECRET)], grants: grants.collect(), ..User::default() };
    cluster.client(TIMEOUT).put_user("user", 0, &user).expect("root may");
    let [mut root, mut user] = [("root", ROOT), ("user", SECRET)].map(|(name, secret)| {
        let mut redis = cluster.nodes[1 - leader].redis();
        assert_eq!(redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).expect("a reply"), Reply::ok());
        redis
    });
    run_all(&mut user, "HSETEX w/h EX 999 FIELDS 1 a v; RENAME w/h w/renamed");
    run_all(&mut root, "HSETEX r/h EX 999 FIELDS 2 a v b v");
    for command in ["HEXPIRE r/h 0 FIELDS 1 a", "HGETEX r/h PERSIST FIELDS 1 a", "HTTL other FIELDS 1 a"] {
        assert!(user.run(command).is_error("NOPERM"), "{command}");
    }
    run_all(&mut root, "HPEXPIRE r/h 1 FIELDS 1 a");
    let length = std::iter::repeat_with(|| user.run("HLEN r/h")).find(|length| *length != Reply::Number(2));
    assert_eq!(length, Some(Reply::Number(1)));
}

#[track_caller]
fn assert_ttls(redis: &mut Redis) {
    for (key, field) in [("small", "\u{1}"), ("large", "f1199")] {
        let reply = redis.run(&format!("HTTL {key} FIELDS 2 {field} kept"));
        let Reply::List(ttls) = &reply else { panic!("{reply:?}") };
        assert!(matches!(ttls[..], [Reply::Number(3_000..=3_601), Reply::Number(-1)]), "{key}: {ttls:?}");
    }
    assert!(shown(&redis.run("INFO keyspace")).contains("subexpiry=2"));
}

#[test]
fn exports_imports_and_restores_keep_the_ttls() {
    let source = Cluster::for_redis(1, &[]);
    let redis = &mut source.nodes[0].redis();
    run_all(redis, &hsetex("large", 3_600_000, 1_200));
    run_all(redis, "HSETEX small EX 3600 FIELDS 1 \u{1} v; HSET small kept v; HSET large kept v");
    let library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
    redis.call(&["FUNCTION", "LOAD", library]).expect("a reply");
    let run = |arguments: &[&str], text| expect(output_of(&mut client(&source, arguments)), 0, text);
    run(&["backup", "file"], "");
    let file = source.scratch().join("file");

    let mut target = Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS);
    let node = &mut target.nodes[0];
    expect(output_of(Command::new(&node.binary).env_clear().arg("restore").arg(&file).args(node.arguments())), 0, "");
    node.start();
    node.wait_ready();
    let redis = &mut node.redis();
    assert_ttls(redis);
    assert_eq!(redis.run("FCALL one 0"), Reply::Number(1));
    assert_eq!(redis.run("CONFIG GET keyspace-event-names"), Reply::texts(&["keyspace-event-names", "redis"]));

    for export in [run(&["export"], "2 keys"), expect(tool(&["export"], &file), 0, "2 keys")] {
        run_all(redis, "FLUSHALL");
        expect(import(&target, export), 0, "imported 2 keys");
        assert_ttls(redis);
    }
    let line = r#"{"key":"h","type":"hash","value":{"a":"v"},"field_ttls_ms":{"a":0}}"#;
    expect(import(&target, line), 1, "the TTL of a field must be a positive integer");
}
