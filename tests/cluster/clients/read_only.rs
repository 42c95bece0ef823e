//! The cluster setting `read-only`.

use super::blocking::{leader_and_follower, run_all, shown, wait_metric};
use super::redelivery::{SHORT_TIMEOUTS, pop_without_reading};
use crate::comparison::client::{client, expect, output_of};
use crate::comparison::faults::kill_leader;
use crate::harness::redis::Reply;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_kit::wait_until;
use std::process::Command;

#[test]
fn every_leader_refuses_changes_while_reads_and_expiry_go_on() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let mut redis = cluster.nodes[0].redis();
    run_all(&mut redis, "SET a 1 EX 9000; RPUSH list a; HSET hash a 1 b 2");
    run_all(&mut redis, "SET brief a PX 300; HPEXPIRE hash 300 FIELDS 1 a; CONFIG SET read-only yes");
    let left = "EVAL return(redis.call('EXISTS','brief')+redis.call('HLEN','hash')) 0";
    wait_until("the key and the field expire", || redis.run(left) == Reply::Number(1));
    kill_leader(&mut cluster);
    for node in leader_and_follower(&cluster) {
        node.wait_ready();
        let mut redis = node.redis();
        let writes = ["SET a 2", "DEL a", "GETDEL a", "INCR a", "PERSIST a", "BLPOP list 0", "FLUSHALL", "MOVE a 1"];
        for write in writes.into_iter().chain(["EVAL redis.call('HDEL','hash','b') 0"]) {
            let reply = redis.run(write);
            assert!(reply.is_error("READONLY"), "{write}: {reply:?}");
        }
        let replies = redis.pipeline(&["INCR a", "GET a", "LPOP absent", "PUBLISH news a", "DBSIZE"]);
        assert!(shown(&Reply::List(replies)).ends_with(" 1 nil 0 3]"));
    }
    expect(output_of(&mut client(&cluster, &["set", "a", "2"])), 1, "move unfence");
    expect(output_of(&mut client(&cluster, &["lease", "grant", "1h"])), 1, "read-only");
    expect(output_of(&mut client(&cluster, &["status"])), 0, "the cluster is read-only");
    expect(output_of(&mut client(&cluster, &["move", "unfence"])), 0, "takes writes again");
    expect(output_of(&mut client(&cluster, &["incr", "a"])), 0, "2");
}

#[test]
fn a_restart_keeps_the_fence_and_redelivers_while_a_restore_drops_the_fence() {
    let mut cluster = Cluster::single(&["--request-timeout", "600s"]);
    let mut redis = cluster.nodes[0].redis();
    run_all(&mut redis, "CONFIG SET pop-redelivery yes");
    pop_without_reading(&cluster.nodes[0], "SELECT 0", ["LPUSH", "BLPOP"], "jobs", "PING");
    run_all(&mut redis, "CONFIG SET read-only yes");
    cluster.nodes[0].kill();
    cluster = cluster.with_flags(&SHORT_TIMEOUTS);
    cluster.start_all();
    wait_metric(&cluster.nodes[0], "pop_receipts", 0);
    let mut redis = cluster.nodes[0].redis();
    wait_until("a write is refused", || redis.run("DEL jobs").is_error("READONLY"));
    expect(output_of(&mut client(&cluster, &["backup", "fenced"])), 0, "");

    let mut restored = Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS);
    let node = &restored.nodes[0];
    let backup = cluster.scratch().join("fenced");
    expect(output_of(Command::new(&node.binary).env_clear().arg("restore").arg(backup).args(node.arguments())), 0, "");
    restored.start_all();
    assert_eq!(restored.nodes[0].redis().run("RPUSH jobs next"), Reply::Number(2));
}
