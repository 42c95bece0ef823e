//! `--redis-mode cluster`.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::{Cluster, wait_for};

/// The addresses in CLUSTER SLOTS, with the primary first. None after an error.
fn owners(node: &Node) -> Vec<String> {
    let reply = node.redis().wire("CLUSTER SLOTS");
    let Some((_, nodes)) = reply.split_once(" :0 :16383 ") else { return Vec::new() };
    Vec::from_iter(nodes.split(' ')).chunks(7).map(|words| [words[2], words[3]].concat()).collect()
}

#[test]
fn the_leader_has_all_slots_and_a_node_without_one_redirects() {
    let mut cluster = Cluster::new(3).with_flags(&["--redis-mode", "cluster", "--redis-timeout", "200ms"]);
    cluster.start_all();
    for alive in [3, 2] {
        let running: Vec<usize> = (0..3).filter(|number| cluster.nodes[*number].is_running()).collect();
        let leader = wait_for("all name the leader and the live followers", TIMEOUT, || {
            let (leader, _) = cluster.wait_leader();
            let is_right =
                |owners: Vec<String>| owners.len() == alive && owners[0] == cluster.nodes[leader].advertised();
            running.iter().all(|number| is_right(owners(&cluster.nodes[*number]))).then_some(leader)
        });
        cluster.nodes[leader].kill();
    }
    let last = (0..3).find(|number| cluster.nodes[*number].is_running()).expect("one is left");
    let node = &cluster.nodes[last];
    wait_for("it names no leader", TIMEOUT, || owners(node).is_empty().then_some(()));
    node.wait_status("campaigns", |status| status.text("role") == "candidate");
    assert!(node.redis().wire("CLUSTER INFO").contains("cluster_state:fail"));
    assert!(node.redis().run("DBSIZE").is_error("NOLEADER"));
    let others = cluster.nodes.iter().filter(|other| other.id != node.id);
    let redirects: Vec<_> = others.map(|other| Reply::Error(format!("MOVED 12182 {}", other.advertised()))).collect();
    for command in ["GET foo", "SET {foo}x 1", "BLPOP foo 0", "EVAL return 1 foo", "SPUBLISH foo x"] {
        let reply = node.redis().run(command);
        assert!(redirects.contains(&reply), "{command}: {reply:?}");
    }
    assert!(redirects.contains(&node.redis().transact(&["INCR foo"])));
    for (key, slot) in
        [("123456789", 12_739), ("a{123456789}b{c}", 12_739), ("foo{}{bar}", 8_363), ("foo{{bar}}zap", 4_015)]
    {
        assert_eq!(node.redis().run(&format!("CLUSTER KEYSLOT {key}")), Reply::Number(slot));
    }
}
