//! STATUS, the status page, the metrics and `/readyz` agree on how many voters may fail, and a voter that does not
//! count is a problem.

use super::problems::{wait_no_problem, wait_problem};
use crate::comparison::client::{client, output_of};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, STEADY, proxy, wait_for};
use serde_json::Value;

/// Waits until the node shows this margin everywhere. The margin is 0 or 1.
fn wait_margin(node: &Node, margin: u64) {
    let words = if margin == 0 { "none may fail" } else { "1 may fail" };
    let code = if margin == 0 { 503 } else { 200 };
    wait_for(&format!("{} says that {words}", node.id), TIMEOUT, || {
        let status = node.status()?;
        let page: Value = serde_json::from_str(&node.http_get("/cluster").1).ok()?;
        let all_agree = status.0["quorum"]["text"].as_str()?.ends_with(words)
            && page["quorum"]["margin"] == margin
            && node.http_get("/metrics").1.contains(&format!("\napexkv_cluster_quorum_margin {margin}\n"))
            && node.http_get("/readyz?failure-tolerance=1").0 == code;
        all_agree.then_some(())
    });
}

fn wait_printed(cluster: &Cluster, command: &[&str], text: &str) {
    wait_for(&format!("{command:?} prints `{text}`"), TIMEOUT, || {
        let output = output_of(&mut client(cluster, command));
        output.out.contains(text).then_some(())
    });
}

#[test]
fn the_leader_sees_a_one_way_cut_between_its_followers() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY);
    let links = proxy::between_all(&mut cluster);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let (from, to) = ((leader + 1) % 3, (leader + 2) % 3);
    wait_margin(&cluster.nodes[leader], 1);

    links[&(from, to)].set_partitioned(true);
    for node in &cluster.nodes {
        wait_margin(node, 0);
    }
    wait_printed(&cluster, &["status"], "3 voters, 3 live, 2 needed: none may fail");
    for command in [&["status"][..], &["member", "list"]] {
        wait_printed(&cluster, command, " does not count: it is not linked both ways with ");
    }
    for (node, direction, peer) in [(from, "to", to), (to, "from", from)] {
        let text = wait_problem(&cluster.nodes[node], "link", "warning");
        assert!(text.contains(&format!("no link {direction} {}", cluster.nodes[peer].id)), "{text}");
    }

    links[&(from, to)].set_partitioned(false);
    wait_margin(&cluster.nodes[leader], 1);
    wait_no_problem(&cluster.nodes[from], "link");
}

#[test]
fn a_follower_without_room_for_the_data_is_behind_and_does_not_count() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&["--retain-log-bytes", "1MiB"]);
    let path = cluster.scratch().join("small");
    let disk = SmallDisk::new(&mut cluster.nodes[2], &path, 64 << 20);
    cluster.start_all();
    cluster.nodes[2].wait_ready();
    cluster.nodes[2].stop();
    disk.take(48 << 20);
    let mut writer = cluster.client_of(&[0, 1], TIMEOUT);
    for key in 0..100 {
        writer.set(&[key], &vec![key; 256 << 10]).expect("two nodes are enough");
    }
    for node in &cluster.nodes[..2] {
        node.wait_status("has compacted its log", |status| status.number("live_bytes") > 17 << 20);
    }

    cluster.nodes[2].start();
    let stuck = &cluster.nodes[2];
    wait_for("the follower lacks room", TIMEOUT, || {
        wait_problem(stuck, "behind", "warning").contains("for the leader's snapshot").then_some(())
    });
    for node in &cluster.nodes {
        wait_margin(node, 0);
    }
    wait_printed(&cluster, &["status"], &format!("{} does not count: ", stuck.id));

    disk.free();
    // The leader waits up to a minute before it offers another snapshot.
    wait_for("the follower is ready", 4 * TIMEOUT, || (stuck.http_get("/readyz").0 == 200).then_some(()));
    wait_margin(&cluster.nodes[0], 1);
    wait_no_problem(stuck, "behind");
}
