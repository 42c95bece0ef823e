//! Finding the cause of load: INFO, SLOWLOG, MONITOR, ACL and `apexkv-client usage`.

use crate::clients::blocking::{leader_and_follower, run_all};
use crate::comparison::client::client_of;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, assert_closed};
use crate::harness::{Cluster, wait_for};
use apexkv_client::user::{Grant, Hash, User};
use serde_json::{Value, json};

const SECRET: &str = "a-secret-of-more-than-thirty-two-bytes";

fn text(redis: &mut Redis, command: &str) -> String {
    let Reply::Text(text) = redis.run(command) else { panic!("{command} has no text") };
    text
}

/// Returns the number after `start` in INFO, or 0.
fn figure(node: &Node, start: &str) -> u64 {
    let info = text(&mut node.redis(), "INFO all");
    info.lines().find_map(|line| line.strip_prefix(start)?.split(',').next()?.parse().ok()).unwrap_or(0)
}

fn run_client(cluster: &Cluster, arguments: &[&str]) -> (Option<i32>, String) {
    let output = client_of(cluster, &cluster.nodes[0].client_address, arguments).output().expect("it starts");
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).expect("text"))
}

#[test]
fn calls_and_errors_add_up_over_the_cluster() {
    let cluster = Cluster::for_redis(3, &[]);
    let total = |start| cluster.nodes.iter().map(|node| figure(node, start)).sum::<u64>();
    for node in leader_and_follower(&cluster) {
        let mut redis = node.redis();
        redis.pipeline(&["HSET jobs a 1", "LPUSH jobs a", "HSET jobs b 1"]);
        assert!(redis.run("LLEN jobs").is_error("WRONGTYPE"));
        redis.transact(&["HSET jobs c 1", "LPUSH jobs a"]);
        redis.run("EVAL return(redis.call('HGETALL','jobs')) 0");
        redis.run("EVAL return{err='private:1'} 0");
    }
    let starts = ["cmdstat_hset:calls=", "cmdstat_hgetall:calls=", "cmdstat_exec:calls=", "errorstat_WRONGTYPE:count="];
    assert_eq!(starts.map(total), [6, 2, 2, 6]);
    assert!(total("cmdstat_eval:calls=2,usec=") > 0);
    for node in &cluster.nodes {
        let info = text(&mut node.redis(), "INFO");
        assert!(!info.contains("cmdstat") && !info.contains("private"), "{info}");
        run_all(&mut node.redis(), "CONFIG RESETSTAT");
    }
    assert_eq!(starts.map(total), [0; 4]);
}

#[test]
fn slowlog_names_the_command_and_its_client_also_after_the_client_has_left() {
    let cluster = Cluster::for_redis(3, &["--slow", "1h"]);
    let [leader, follower] = leader_and_follower(&cluster);
    let mut admin = leader.redis();
    run_all(&mut admin, "CONFIG SET slowlog-log-slower-than 0");
    for node in [leader, follower] {
        run_all(&mut admin, "SLOWLOG RESET");
        let mut redis = node.redis();
        let info = text(&mut redis, "CLIENT INFO");
        let address = info.split(' ').find_map(|field| field.strip_prefix("addr=")).expect("an address");
        // The list is absent. A follower could answer a change from its own log, before the leader asks for the client.
        run_all(&mut redis, &format!("CLIENT SETNAME reports; RPUSHX jobs {}{}", "v".repeat(130), " x".repeat(40)));
        drop(redis);
        let entry = wait_for("the client is named", TIMEOUT, || {
            let Reply::List(mut entries) = admin.run("SLOWLOG GET 1") else { panic!("no list") };
            let Some(Reply::List(entry)) = entries.pop() else { panic!("no entry") };
            (entry[4..] == [Reply::text(address), Reply::text("reports")]).then_some(entry)
        });
        let shortened = "v".repeat(128) + "... (2 more bytes)";
        let words = [&["RPUSHX", "jobs", &shortened][..], &["x"; 28], &["... (12 more arguments)"]].concat();
        assert_eq!(entry[3], Reply::texts(&words));
    }
    run_all(&mut admin, "CONFIG SET slowlog-log-slower-than -1; SLOWLOG RESET; LPOP jobs");
    assert_eq!(admin.run("SLOWLOG LEN"), Reply::Number(0));
}

#[test]
fn monitor_and_acl_are_for_admins_and_show_no_secret() {
    let cluster = Cluster::for_redis(1, &[]);
    let node = &cluster.nodes[0];
    let mut client = cluster.client(TIMEOUT);
    client.put_user("default", 0, &User { admin: true, ..User::default() }).expect("the first user");
    let grants = vec![Grant { prefix: b"a* b".to_vec(), read: true, write: false }];
    let user = User { secrets: vec![Hash::of(SECRET.as_bytes())], grants, ..User::default() };
    let version = client.put_user("ops", 0, &User { admin: true, ..user.clone() }).expect("an admin may");
    let [mut monitor, mut redis] = [node.redis(), node.redis()];
    run_all(&mut monitor, &format!("AUTH ops {SECRET}; MONITOR"));
    redis.pipeline(&[SECRET, &format!("AUTH ops {SECRET}"), "SELECT 2"]);
    redis.call(&["SET", "a\r\n+b", "\"é'"]).expect("a reply");
    for (database, end) in
        [(0, r#""AUTH" "(redacted)""#), (0, r#""SELECT" "2""#), (2, r#""SET" "a\r\n+b" "\"\xc3\xa9'""#)]
    {
        let Ok(Reply::Text(line)) = monitor.receive() else { panic!("no line for {end}") };
        assert!(line.contains(&format!(" [{database} 127.")) && line.ends_with(&format!("] {end}")), "{line}");
    }
    client.put_user("ops", version, &user).expect("an admin may");
    assert_eq!(redis.run("ACL WHOAMI"), Reply::text("ops"));
    assert_closed(monitor);
    for command in ["MONITOR", "ACL LIST", "APEXKV USAGE a", "CONFIG SET slowlog-log-slower-than 0"] {
        assert!(redis.run(command).is_error("NOPERM"), "{command}");
    }
    let rules = ["user default on nopass ~* &* +@all", r"user ops on %R~a\*\x20b* &a\*\x20b* +@all -@admin"];
    assert_eq!(node.redis().run("ACL LIST"), Reply::texts(&rules));
}

#[test]
fn used_memory_reaches_maxmemory_when_writes_are_refused() {
    let cluster = Cluster::for_redis(1, &["--max-index-bytes", "1MiB"]);
    let node = &cluster.nodes[0];
    let percent = || 100 * figure(node, "used_memory:") / figure(node, "maxmemory:");
    assert!(percent() < 20);
    let mut redis = node.redis();
    let is_refused = |batch| {
        let commands = Vec::from_iter((0..200).map(|number| format!("SET key:{batch}:{number} v")));
        redis.pipeline(&commands).iter().any(|reply| reply.is_error("OOM"))
    };
    assert!((0..500).any(is_refused));
    assert!((99..125).contains(&percent()), "{}", percent());
}

#[test]
fn usage_charges_elements_to_their_folder_in_every_database() {
    let cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    redis.pipeline(&Vec::from_iter((0..1_100).map(|number| format!("SET celery-task-meta-{number} v"))));
    redis.pipeline(&Vec::from_iter((0..40).map(|number| format!("SET single{number} v"))));
    let jobs = format!(" {}", "j".repeat(200)).repeat(1_500);
    let bits = "b".repeat(200_000);
    run_all(
        &mut redis,
        &format!("SET bits {bits}; SETBIT bits 0 1; SELECT 15; RPUSH bull:mail:wait{jobs}; INCR bull:mail:id"),
    );
    let usage = |prefix| {
        serde_json::from_str::<Value>(&run_client(&cluster, &["-o", "json", "usage", prefix]).1).expect("JSON")
    };
    let row = |usage: &Value, at: usize| json!(["db", "prefix", "keys"].map(|field| &usage["largest"][at][field]));
    let all = usage("");
    assert_eq!(all["keys"], 1_143);
    assert_eq!(
        json!([0, 1, 2].map(|at| row(&all, at))),
        json!([[15, "bull:mail:", 2], [0, "bits", 1], [0, "celery-task-meta-", 1_100]])
    );
    let queue = usage("bull:mail:");
    assert_eq!(row(&queue, 0), json!([15, "bull:mail:wait", 1]));
    assert_eq!(queue["elements"], 1_500);
    assert!((300_000..450_000).contains(&queue["bytes"].as_u64().expect("a number")), "{queue}");
    let (_, table) = run_client(&cluster, &["usage"]);
    assert!(table.contains("15  bull:mail:\n") && table.contains(" 13          0  others\n"), "{table}");
}

#[test]
fn config_reads_and_changes_only_cluster_settings() {
    let cluster = Cluster::for_redis(1, &[]);
    assert_eq!(run_client(&cluster, &["config", "pop-redelivery", "YES"]), (Some(0), "yes\n".to_owned()));
    for (name, remedy) in [("pop-redelivery", "'yes' or 'no'"), ("maxclients", "choose one of")] {
        let (code, error) = run_client(&cluster, &["config", name, "7"]);
        assert!(code != Some(0) && error.contains(remedy), "{error}");
    }
    assert!(run_client(&cluster, &["config"]).1.contains("\npop-redelivery\tyes\n"));
}

#[test]
fn cluster_settings_take_the_same_words_and_the_config_file_names_their_command() {
    let cluster = Cluster::single(&[]);
    cluster.nodes[0].wait_ready();
    let mut redis = cluster.nodes[0].redis();
    let file = cluster.scratch().join("apexkv.toml");
    let (code, listed) = run_client(&cluster, &["config"]);
    assert!(code == Some(0) && listed.contains("pop-redelivery\tno"), "{listed}");
    for (name, default) in listed.lines().filter_map(|line| line.split_once('\t')) {
        for value in ["yes", "\"yes\""] {
            std::fs::write(&file, format!("{name} = {value}")).expect("the scratch directory is writable");
            let arguments = vec!["apexkv".into(), "--config".into(), file.clone().into()];
            let error = apexkv::config::sources::Settings::read(arguments).expect_err("it is refused").to_string();
            assert!(error.contains(&format!("`apexkv-client config {name} VALUE`")), "{error}");
        }
        if ["yes", "no"].contains(&default) {
            for (word, stored) in [("on", "yes"), ("Off", "no"), ("TRUE", "yes"), ("false", "no")] {
                run_all(&mut redis, &format!("CONFIG SET {name} {word}"));
                assert_eq!(redis.run(&format!("CONFIG GET {name}")), Reply::texts(&[name, stored]));
            }
        }
    }
    for (word, state) in [("yes", "are on"), ("no", "are off"), ("true", "are on"), ("false", "are off")] {
        assert_eq!(run_client(&cluster, &["read-leases", word]).0, Some(0), "{word}");
        assert!(run_client(&cluster, &["read-leases"]).1.contains(state), "{word}");
    }
}
