//! The 16 Redis databases: a command runs in the one that its connection has selected, at every node and across changes
//! of the leader.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, wait_for};

#[track_caller]
fn run_all(redis: &mut Redis, commands: &[&str]) {
    assert!(redis.pipeline(commands).iter().all(|reply| *reply == Reply::ok()), "{commands:?}");
}

fn select_in_pipelines_and_transactions(redis: &mut Redis) {
    run_all(redis, &["FLUSHALL", "SET k 0", "SELECT 1", "SET k 1", "SELECT 15", "SET k 15"]);
    let replies = redis.pipeline(&[
        "INCR k",
        "SELECT 16",
        "GET k",
        "SELECT 2",
        "GET k",
        "SELECT 1",
        "EVAL return(redis.call('GET','k')) 0",
    ]);
    let refused = Reply::Error("ERR DB index is out of range".to_owned());
    assert_eq!(
        replies,
        [Reply::Number(16), refused, Reply::text("16"), Reply::ok(), Reply::Nil, Reply::ok(), Reply::text("1")]
    );

    // The command after EXEC is in the same pipeline, and still gets the database that EXEC leaves.
    let replies = redis.pipeline(&["MULTI", "GET k", "SELECT 15", "GET k", "SELECT 0", "GET k", "EXEC", "GET k"]);
    assert_eq!(replies[6..], [Reply::texts(&["1", "OK", "16", "OK", "0"]), Reply::text("0")]);
    for unexecuted in [
        &["MULTI", "SELECT 1", "DISCARD"][..],
        &["MULTI", "SELECT 1", "NOSUCH", "EXEC"],
        &["WATCH k", "SET k 0", "MULTI", "SELECT 1", "EXEC"],
        &["SELECT 1", "RESET"],
    ] {
        let replies = redis.pipeline(&[unexecuted, &["GET k"]].concat());
        assert_eq!(replies.last(), Some(&Reply::text("0")), "{unexecuted:?}");
    }
}

fn watch_across_databases(redis: &mut Redis, other: &mut Redis) {
    for (written, is_watched) in [(0, false), (1, true), (2, true), (3, false)] {
        run_all(redis, &["SELECT 1", "WATCH w", "SELECT 2", "WATCH w", "SELECT 3"]);
        run_all(other, &[&format!("SELECT {written}"), "SET w changed"]);
        let expected = if is_watched { Reply::Nil } else { Reply::texts(&["OK"]) };
        assert_eq!(redis.transact(&["SET x 1"]), expected, "after a write in database {written}");
    }
}

#[test]
fn commands_transactions_and_watches_use_the_selected_database_at_every_node() {
    let cluster = Cluster::for_redis(2, &[]);
    for node in &cluster.nodes {
        select_in_pipelines_and_transactions(&mut node.redis());
        watch_across_databases(&mut node.redis(), &mut cluster.nodes[0].redis());
    }
}

#[test]
fn a_connection_keeps_its_database_and_its_watches_when_the_leader_changes() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let mut clients: Vec<Redis> = cluster.nodes.iter().map(Node::redis).collect();
    for (number, redis) in clients.iter_mut().enumerate() {
        run_all(redis, &[&format!("SELECT {}", number + 1), "SET n 0"]);
    }
    for round in 0..3 {
        clients.iter_mut().for_each(|redis| run_all(redis, &["WATCH n"]));
        run_all(&mut cluster.nodes[0].redis(), &["SET n unrelated"]);
        cluster.transfer_to(round);
        for redis in &mut clients {
            assert_eq!(redis.transact(&["INCR n"]), Reply::List(vec![Reply::Number(round as i64 + 1)]));
        }
    }
    // These reads are sent to the dead leader first, and then again.
    cluster.nodes[2].kill();
    clients[..2].iter_mut().for_each(|redis| assert_eq!(redis.run("GET n"), Reply::text("3")));

    // A node that has just started does not know the feature level yet.
    cluster.nodes[2].start();
    let mut redis = wait_for("the node listens", TIMEOUT, || Redis::connect(&cluster.nodes[2].client_address).ok());
    assert_eq!(redis.pipeline(&["SELECT 3", "GET n"]), [Reply::ok(), Reply::text("3")]);
}
