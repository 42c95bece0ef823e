//! A rolling upgrade from a release and back, under load; then up again for good, to feature level 4:
//! `make upgrade-test`.
//!
//! `APEXKV_OLD` is the directory with that release's binaries, and `APEXKV_OLD_LEVEL` its feature level. After each
//! restart, every node leads once, the leader is killed once, and the clients of every node must be served. While the
//! versions are mixed, each also sends a snapshot to the other, and admits a replacement node that runs the other.

#[allow(dead_code, unused_imports, reason = "the tests in `cluster` use the rest")]
#[path = "../cluster/harness/mod.rs"]
mod harness;
mod large;
mod level;
mod load;
mod mixed_proxies;
mod mixed_sharing;
mod nodes;
mod proxy;
mod pubsub;

use harness::ledger::{self, Load};
use harness::node::TIMEOUT;
use harness::tool::run;
use harness::{Cluster, STEADY};
use load::NodeClients;
use nodes::{new, old, old_level, restart, send_snapshot, use_command_line};
use pubsub::PubSub;
use std::process::Command;

/// Small enough that files leave the log and are merged during the test.
const FLAGS: [&str; 4] = ["--retain-log-bytes", "1MiB", "--replace-after", "2s"];

#[test]
fn a_plain_cluster_is_upgraded_and_downgraded() {
    up_and_down(Cluster::new(3).with_flags(&STEADY).with_flags(&FLAGS));
}

/// The nodes use TLS with each other and with native clients. Redis clients log in without it.
#[test]
fn a_cluster_with_tls_and_users_is_upgraded_and_downgraded() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&FLAGS).with_flags(&["--tls-mode", "allow"]);
    cluster.certify(&old());
    up_and_down(cluster);
}

#[test]
fn a_cluster_that_both_versions_found_is_upgraded_only_as_far_as_the_old_one_goes() {
    // The node with the lowest id founds the cluster.
    for old_node in [0, 2] {
        let mut cluster = Cluster::new(3);
        cluster.nodes[old_node].binary = old();
        cluster.start_all();
        cluster.client(TIMEOUT).set(b"first", b"").expect("the cluster serves");
        level::wait_for_level(&cluster.nodes[1], old_level());
        cluster.stop_all();
        cluster.nodes[old_node].binary = new();
        cluster.start_all();
        level::assert_level_is_kept(&cluster);
    }
}

fn up_and_down(mut cluster: Cluster) {
    cluster.nodes.iter_mut().for_each(|node| node.binary = old());
    cluster.start_all();
    let (writers, clients) = (Load::with_length(&cluster, 64), NodeClients::start(&cluster));
    let pubsub = PubSub::start(&cluster);
    let serve = || {
        writers.wait_progress(100);
        clients.wait_progress(20);
        pubsub.wait_progress();
    };
    serve();
    for (version, binary) in [("new", new()), ("old", old())] {
        for number in 0..3 {
            println!("node {number} restarts with the {version} version");
            cluster.nodes[number].stop();
            cluster.nodes[number].binary.clone_from(&binary);
            restart(&mut cluster, number);
            for leader in 0..3 {
                cluster.transfer_to(leader);
                serve();
                use_command_line(&cluster, &old());
                use_command_line(&cluster, &new());
            }
            cluster.transfer_to(number);
            // A former leader of 0.1.0 closes its subscribers up to 500 ms late. If it leads again before that, they
            // have missed messages.
            pubsub.wait_progress();
            cluster.nodes[number].kill();
            writers.wait_progress(100);
            restart(&mut cluster, number);
            // Nodes 0 and 2 have different versions now. On the way up and on the way down, they have opposite roles.
            if number == 0 {
                send_snapshot(&mut cluster, 2, 0);
                replace(&mut cluster, 2, 0);
            }
            serve();
        }
    }
    pubsub.finish();
    let ledgers = writers.finish();
    let counted = clients.finish(&cluster);
    ledger::verify(&cluster, &ledgers);
    let acknowledged: u64 = ledgers.iter().map(|ledger| ledger.acknowledged).sum();
    assert_same_state(&mut cluster);
    println!("{} acknowledged writes, none lost", acknowledged + counted);
    level::raise(&mut cluster);
}

/// Replaces the node `lost` by restarting it with an empty directory.
fn replace(cluster: &mut Cluster, leader: usize, lost: usize) {
    cluster.transfer_to(leader);
    let before = cluster.nodes[lost].member_number();
    cluster.nodes[lost].kill();
    std::fs::remove_dir_all(&cluster.nodes[lost].data).expect("the scratch directory is writable");
    restart(cluster, lost);
    assert_ne!(cluster.nodes[lost].member_number(), before);
    cluster.nodes[leader]
        .wait_status("has three members", |status| status.0["members"].as_array().is_some_and(|all| all.len() == 3));
}

/// Stops the nodes. Both versions must find each directory intact, and the same keys in all of them.
fn assert_same_state(cluster: &mut Cluster) {
    let (leader, _) = cluster.wait_leader();
    // `dump` shows only entries that the directory proves to be committed, which takes a later write.
    for _ in 0..2 {
        cluster.client(TIMEOUT).delete(b"absent").expect("the cluster serves");
        cluster.wait_caught_up(leader);
    }
    cluster
        .nodes
        .iter()
        .for_each(|node| drop(node.wait_status("has no alarm", |status| status.0["state_hash_alarm"].is_null())));
    cluster.stop_all();
    let mut dumps = Vec::new();
    for (node, binary) in cluster.nodes.iter().flat_map(|node| [(node, old()), (node, new())]) {
        let checked = run(Command::new(&binary).arg("check").arg(&node.data));
        assert_eq!(checked.code, Some(0), "{}", checked.output());
        let dump = run(Command::new(&binary).arg("dump").arg(&node.data)).out;
        // The clock record moves on until the leader stops.
        dumps.push(dump.lines().filter(|line| !line.starts_with("\\xff")).map(str::to_owned).collect::<Vec<_>>());
    }
    assert!(dumps[0].len() > 100 && dumps.iter().all(|dump| *dump == dumps[0]), "the nodes hold different keys");
}
