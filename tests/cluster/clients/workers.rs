//! Many blocked clients cost only their work, and none sleeps while there is an item for it.

use super::blocking::{block, leader_and_follower, next, run_all, shown, wait_metric};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, wait_for};
use rustix::process::Signal;
use std::collections::BTreeSet;

/// Blocks `count` clients, one after the other. `@` in the command stands for the client's number.
fn block_many(node: &Node, count: usize, command: &str) -> Vec<Redis> {
    (0..count).map(|number| block(node, &[&command.replace('@', &number.to_string())])).collect()
}

#[test]
fn each_group_serves_its_consumers_in_order_and_all_learn_of_its_end() {
    let cluster = Cluster::for_redis(3, &[]);
    for node in leader_and_follower(&cluster) {
        let mut producer = node.redis();
        run_all(&mut producer, "DEL s; XGROUP CREATE s g $ MKSTREAM; XGROUP CREATE s h $");
        let mut groups =
            ["g", "h"].map(|group| block_many(node, 8, &format!("XREADGROUP GROUP {group} c@ BLOCK 0 STREAMS s >")));
        for id in 1..=4 {
            run_all(&mut producer, &format!("XADD s {id}-0 f v"));
            for consumers in &mut groups {
                assert_eq!(shown(&next(&mut consumers.remove(0))), format!("[[s [[{id}-0 [f v]]]]]"));
            }
        }
        for (group, mut consumers) in ["g", "h"].into_iter().zip(groups).rev() {
            run_all(&mut producer, &format!("XGROUP DESTROY s {group}"));
            assert!(consumers.iter_mut().all(|consumer| next(consumer).is_error("NOGROUP")));
        }
        wait_metric(node, "blocked_clients", 0);
    }
}

/// Runs `command` for each number below `count`, in one transaction. `@` stands for the number.
fn push_burst(node: &Node, count: usize, command: &str) {
    let commands: Vec<String> = (0..count).map(|number| command.replace('@', &number.to_string())).collect();
    run_all(&mut node.redis(), &format!("MULTI; {}; EXEC", commands.join("; ")));
}

#[test]
fn a_burst_shares_commits_and_its_first_items_keep_their_order() {
    const WORKERS: usize = 48;
    let cluster = Cluster::for_redis(3, &[]);
    let [leader, follower] = leader_and_follower(&cluster);
    run_all(&mut leader.redis(), "XGROUP CREATE s g $ MKSTREAM");
    let last_index = || leader.wait_status("answers", |_| true).number("last_index");
    for (node, pop, push, ordered) in [
        (follower, "BLPOP none list 0", "RPUSH list job@", 8),
        (leader, "BZMPOP 0 1 set MIN", "ZADD set @ job@", 8),
        (follower, "XREADGROUP GROUP g c@ COUNT 1 BLOCK 0 STREAMS s >", "XADD s * job @", 0),
    ] {
        let mut workers = block_many(node, WORKERS, pop);
        let before = last_index();
        push_burst(leader, WORKERS, push);
        let jobs: Vec<String> = workers.iter_mut().map(|worker| shown(&next(worker))).collect();
        let entries = last_index() - before;
        assert!(entries < WORKERS as u64, "{pop}: {entries} entries");
        assert_eq!(jobs.iter().filter(|job| job.contains("job")).collect::<BTreeSet<_>>().len(), WORKERS, "{jobs:?}");
        for (number, job) in jobs.iter().enumerate().take(ordered) {
            assert!(job.split([' ', '[', ']']).any(|word| word == format!("job{number}")), "{jobs:?}");
        }
        wait_metric(node, "blocked_clients", 0);
    }
}

#[test]
fn no_item_of_a_burst_stays_when_woken_workers_fail_or_pop_another_key() {
    let cluster = Cluster::for_redis(3, &[]);
    for node in leader_and_follower(&cluster) {
        let mut producer = node.redis();
        run_all(&mut producer, "SET text 1");
        let first = block_many(node, 10, "BLPOP k 0");
        let failing = block_many(node, 3, "BLMOVE k text LEFT LEFT 0");
        let diverted = block_many(node, 3, "BLPOP urgent k 0");
        let last = block_many(node, 5, "BLPOP k 0");
        run_all(&mut producer, &format!("MULTI; RPUSH k{}; RPUSH urgent a a a; EXEC", " a".repeat(16)));
        for (workers, expected) in [(first, "[k a]"), (failing, "WRONGTYPE"), (diverted, "[urgent a]"), (last, "[k a]")]
        {
            for mut worker in workers {
                let reply = shown(&next(&mut worker));
                assert!(reply.starts_with(expected), "{expected}: {reply}");
            }
        }
        // Without a spare item, a BLMOVE that is overtaken would find nothing, and go on waiting.
        assert_eq!(producer.run("LPOP k 9"), Reply::texts(&["a"]));
        wait_metric(node, "blocked_clients", 0);
    }
}

/// Lets 20 clients of the follower time out together, and returns the number of their probes at the leader.
fn count_probes(leader: &Node, follower: &Node, command: &str) -> u64 {
    let probes = || leader.metric("requests_total{command=\"get\"}");
    let before = probes();
    let mut workers: Vec<Redis> = (0..20).map(|_| follower.redis()).collect();
    for worker in &mut workers {
        worker.send(&[command]).expect("the node reads");
    }
    assert!(workers.iter_mut().all(|worker| next(worker) == Reply::Nil));
    probes() - before
}

#[test]
fn empty_polls_stay_at_their_node_but_consumers_report_to_the_leader() {
    let cluster = Cluster::for_redis(3, &[]);
    let [leader, follower] = leader_and_follower(&cluster);
    run_all(&mut leader.redis(), "XGROUP CREATE s g $ MKSTREAM; XGROUP CREATECONSUMER s g c");
    cluster.wait_caught_up(cluster.wait_leader().0);
    // On a busy machine, confirmations may time out for a while.
    wait_for("polls without probes", TIMEOUT, || (count_probes(leader, follower, "BRPOP a b 0.2") == 0).then_some(()));
    assert!(count_probes(leader, follower, "XREADGROUP GROUP g c BLOCK 200 STREAMS s >") >= 20);
}

#[test]
fn a_poll_at_a_follower_sees_every_acknowledged_write() {
    let cluster = Cluster::for_redis(3, &[]);
    let [mut producer, mut worker] = leader_and_follower(&cluster).map(Node::redis);
    for number in 0..20 {
        run_all(&mut producer, &format!("RPUSH k {number}"));
        assert_eq!(shown(&worker.run("BLPOP none k 0.1")), format!("[k {number}]"));
        run_all(&mut producer, &format!("SET text{number} 1"));
        assert!(worker.run(&format!("BLPOP none text{number} 0.1")).is_error("WRONGTYPE"));
    }
}

#[test]
fn a_poll_that_arrives_without_a_majority_gets_no_nil_although_the_state_is_recent() {
    for role in 0..2 {
        let cluster = Cluster::for_redis(3, &["--redis-timeout", "1s"]);
        let node = leader_and_follower(&cluster)[role];
        let mut worker = node.redis();
        // This poll leaves a recent confirmation behind.
        let _earlier = block(node, &["BLPOP k 10"]);
        for other in cluster.nodes.iter().filter(|other| other.id != node.id) {
            other.signal(Signal::STOP);
        }
        let reply = worker.run("BLPOP k 0.1");
        assert!(reply.is_error(""), "{reply:?}");
    }
}
