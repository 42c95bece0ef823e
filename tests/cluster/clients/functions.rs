//! Libraries of functions: who may change them, and how they are copied. `recorded.rs` takes them through faults.

use super::users::{ROOT, SECRET, start_protected};
use crate::comparison::client::{client, expect, import, output_of};
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply};
use crate::harness::tool::tool;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_client::user::{Grant, Hash, User};

/// `swap` returns the value that its previous call has read.
const SOURCE: &str = "#!lua name=lib
    local last = 'nothing'
    redis.register_function('swap', function(keys)
        local before = last
        last = redis.call('get', keys[1])
        return before
    end)";

fn load(redis: &mut Redis, source: &str) -> Reply {
    redis.call(&["FUNCTION", "LOAD", "REPLACE", source]).expect("a reply")
}

#[test]
fn a_user_calls_with_its_own_rights_and_variables_and_changes_no_library() {
    let cluster = start_protected(Cluster::new(3).with_flags(&LONG_REDIS_TIMEOUTS));
    let (leader, _) = cluster.wait_leader();
    let grants = Grant::named("read-write", b"own/").into_iter().collect();
    let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
    cluster.client(TIMEOUT).put_user("user", 0, &user).expect("root may");
    let [mut root, mut user] = [("root", ROOT), ("user", SECRET)].map(|(name, secret)| {
        let mut redis = cluster.nodes[(leader + 1) % 3].redis();
        assert_eq!(redis.call(&["AUTH", name, &String::from_utf8_lossy(secret)]).expect("a reply"), Reply::ok());
        redis
    });
    assert!(load(&mut user, SOURCE).is_error("NOPERM"));
    assert_eq!(load(&mut root, SOURCE), Reply::text("lib"));
    assert_eq!(load(&mut user, SOURCE), Reply::text("lib"));
    assert!(load(&mut user, &format!("{SOURCE} --")).is_error("NOPERM"));
    for command in ["FUNCTION FLUSH", "FUNCTION DELETE lib", "FCALL swap 1 other"] {
        assert!(user.run(command).is_error("NOPERM"), "{command}");
    }
    root.pipeline(&["SET other secret", "FCALL swap 1 other"]);
    assert_eq!(user.run("FCALL swap 1 own/key"), Reply::text("nothing"));
    assert_eq!(root.run("FCALL swap 1 other"), Reply::text("secret"));
}

#[test]
fn an_export_of_one_database_leaves_other_databases_and_libraries_alone() {
    let cluster = Cluster::for_redis(1, &[]);
    let redis = &mut cluster.nodes[0].redis();
    assert_eq!(load(redis, SOURCE), Reply::text("lib"));
    let long_item = "x".repeat(3_000);
    for database in [0, 3, 4] {
        redis.pipeline(&[&format!("SELECT {database}"), "SET key old", &format!("RPUSH jobs {long_item} last")]);
    }
    expect(output_of(&mut client(&cluster, &["backup", "file"])), 0, "");
    redis.pipeline(&["FLUSHALL", "FUNCTION FLUSH", "SET key new"]);
    let export = expect(tool(&["export", "--database", "3"], &cluster.scratch().join("file")), 0, "exported 2 keys");
    expect(import(&cluster, export), 0, "imported 2 keys");
    let replies = redis.pipeline(&["GET key", "FUNCTION LIST", "SELECT 3", "LINDEX jobs 1", "SELECT 0", "DBSIZE"]);
    let expected =
        [Reply::text("new"), Reply::texts(&[]), Reply::ok(), Reply::text("last"), Reply::ok(), Reply::Number(0)];
    assert_eq!(replies, expected);
}

#[test]
fn a_flushed_library_comes_back_from_an_export_and_from_a_backup() {
    let cluster = Cluster::for_redis(1, &[]);
    let redis = &mut cluster.nodes[0].redis();
    assert_eq!(load(redis, SOURCE), Reply::text("lib"));
    let listed = redis.run("FUNCTION LIST WITHCODE");
    redis.pipeline(&["FLUSHALL", "SET key value"]);
    let run = |arguments: &[&str], text| expect(output_of(&mut client(&cluster, arguments)), 0, text);
    assert!(!run(&["export", "k"], "exported 1 key").contains("library"));
    let of_cluster = run(&["export"], "exported 1 key");
    run(&["backup", "file"], "");
    let of_backup = expect(tool(&["export"], &cluster.scratch().join("file")), 0, "exported 1 key");
    for export in [of_cluster, of_backup] {
        assert_eq!(redis.pipeline(&["FUNCTION FLUSH", "FUNCTION LIST"]), [Reply::ok(), Reply::texts(&[])]);
        expect(import(&cluster, export), 0, "imported 1 key and 1 library");
        assert_eq!(redis.run("FUNCTION LIST WITHCODE"), listed);
    }
    expect(import(&cluster, r#"{"type":"library","value":"x"}"#), 1, "Missing library metadata");
}
