//! Loaded scripts outlast the caches of all nodes.

use super::users::{SECRET, start_protected};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, sha_of};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_client::user::{Grant, Hash, User};

fn load(redis: &mut Redis, number: i64) {
    let script = format!("return({number})");
    assert_eq!(redis.run(&format!("SCRIPT LOAD {script}")), Reply::Text(sha_of(&script)));
}

fn evalsha(number: i64) -> String {
    format!("EVALSHA {} 0", sha_of(&format!("return({number})")))
}

fn restart(cluster: &mut Cluster) {
    cluster.stop_all();
    cluster.start_all();
    cluster.nodes.iter().for_each(Node::wait_ready);
}

#[test]
fn a_loaded_script_works_at_every_node_until_it_is_flushed() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let mut follower = cluster.nodes[(leader + 1) % 3].redis();
    for number in 0..200 {
        load(&mut follower, number);
    }
    let successor = (leader + 2) % 3;
    cluster.transfer_to(successor);
    assert_eq!(cluster.nodes[successor].redis().run(&evalsha(0)), Reply::Number(0));

    restart(&mut cluster);
    // Each call names a script that no cache has.
    for (number, node) in (1..).zip(&cluster.nodes) {
        let mut redis = node.redis();
        let replies = redis.pipeline(&["INCR before", &evalsha(number), "INCR after"]);
        assert_eq!(replies, [number; 3].map(Reply::Number));
        let replies = redis.transact(&["INCR within", &evalsha(number + 3)]);
        assert_eq!(replies, Reply::List(vec![Reply::Number(number), Reply::Number(number + 3)]));
    }

    let (leader, _) = cluster.wait_leader();
    assert_eq!(cluster.nodes[(leader + 1) % 3].redis().run("SCRIPT FLUSH"), Reply::ok());
    for node in &cluster.nodes {
        let replies = node.redis().pipeline(&[1, 2, 3, 199].map(evalsha));
        assert!(replies.iter().all(|reply| reply.is_error("NOSCRIPT")), "{replies:?}");
    }
}

#[test]
fn a_user_who_may_write_nothing_changes_only_the_cache() {
    let cluster = start_protected(Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS));
    let [mut reader, mut writer] = ["read", "write"].map(|may| {
        let grants = Grant::named(may, b"a/").into_iter().collect();
        let user = User { secrets: vec![Hash::of(SECRET)], grants, ..User::default() };
        cluster.client(TIMEOUT).put_user(may, 0, &user).expect("root may");
        let mut redis = cluster.nodes[0].redis();
        assert_eq!(redis.call(&["AUTH", may, &String::from_utf8_lossy(SECRET)]).expect("a reply"), Reply::ok());
        redis
    });
    load(&mut reader, 1);
    load(&mut writer, 2);
    assert_eq!(reader.run(&evalsha(1)), Reply::Number(1));
    assert_eq!(reader.run("SCRIPT FLUSH"), Reply::ok());
    assert!(reader.run(&evalsha(1)).is_error("NOSCRIPT"));
    assert_eq!(reader.run(&evalsha(2)), Reply::Number(2));
}

#[test]
fn the_oldest_scripts_are_evicted_beyond_16_mib() {
    let mut cluster = Cluster::for_redis(1, &[]);
    let mut redis = cluster.nodes[0].redis();
    let mut shas = Vec::new();
    for number in 0..66 {
        let mut script = format!("--{number}");
        script.push_str(&"x".repeat((256 << 10) - script.len()));
        let Reply::Text(sha) = redis.run(&format!("SCRIPT LOAD {script}")) else { panic!("{number} is refused") };
        shas.push(sha);
    }
    drop(redis);
    restart(&mut cluster);
    let expected = (0..66).map(|number| Reply::Number((number >= 2).into())).collect();
    assert_eq!(cluster.nodes[0].redis().run(&format!("SCRIPT EXISTS {}", shas.join(" "))), Reply::List(expected));
}
