//! What refuses writes shows wherever an operator looks, and the advice that comes with it works.

use super::doctor::run_doctor;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::run;
use crate::harness::{Cluster, wait_for};
use serde_json::Value;
use std::process::Command;

/// Waits until STATUS lists the problem, and returns its text.
pub(super) fn wait_problem(node: &Node, cause: &str, severity: &str) -> String {
    wait_for(&format!("{cause} is {severity}"), TIMEOUT, || {
        let status = node.status()?;
        let is_wanted = |problem: &&Value| problem["cause"] == cause && problem["severity"] == severity;
        let problem = status.0["problems"].as_array()?.iter().find(is_wanted)?;
        problem["text"].as_str().map(str::to_owned)
    })
}

pub(super) fn wait_no_problem(node: &Node, cause: &str) {
    let sample = format!("apexkv_problem{{cause=\"{cause}\"}} 0\n");
    wait_for(&format!("{cause} has ended"), TIMEOUT, || node.http_get("/metrics").1.contains(&sample).then_some(()));
}

#[test]
fn a_read_only_cluster_warns_until_it_takes_writes_again() {
    let cluster = Cluster::single(&[]);
    let node = &cluster.nodes[0];
    let mut redis = node.redis();
    redis.run("CONFIG SET read-only yes");
    let text = wait_problem(node, "read_only", "warning");
    assert!(text.contains("move unfence"), "{text}");
    redis.run("CONFIG SET read-only no");
    wait_no_problem(node, "read_only");
}

#[test]
fn a_full_index_shows_everywhere_until_keys_are_deleted() {
    let cluster = Cluster::for_redis(2, &["--max-index-bytes", "1MiB"]);
    let (number, _) = cluster.wait_leader();
    let leader = &cluster.nodes[number];
    let mut redis = leader.redis();
    redis.run("SELECT 1");
    let mut keys = 0;
    for (bytes, severity) in [(850_000, "warning"), (1 << 20, "critical")] {
        while leader.wait_status("responds", |_| true).number("index_bytes") < bytes {
            redis.run(&format!("SET {keys:020000} value"));
            keys += 1;
        }
        wait_problem(leader, "index", severity);
    }
    let refusal = redis.run("SET a b");
    assert!(refusal.is_error("OOM") && format!("{refusal:?}").contains("--max-index-bytes"), "{refusal:?}");
    let text = wait_problem(leader, "index", "critical");
    assert!(run_doctor(leader).contains(&format!("[-] index: {text}")));
    leader.wait_logged(&text);
    let (_, metrics) = leader.http_get("/metrics");
    assert!(metrics.contains("apexkv_problem{cause=\"index\"} 3\n"), "{metrics}");
    assert!(metrics.contains(&format!("apexkv_keys {keys}\n")), "{metrics}");
    wait_for("the follower's page knows of the leader's index", TIMEOUT, || {
        let page: Value = serde_json::from_str(&cluster.nodes[1 - number].http_get("/cluster").1).ok()?;
        let shown = page["nodes"].as_array()?.iter().find(|node| node["id"] == leader.id)?;
        (shown["critical"][0] == "index" && shown["trouble"] == text && shown["keys"] == keys).then_some(())
    });

    redis.run("FLUSHDB");
    leader.wait_status("has space again", |status| {
        status.number("keys") == 0 && !status.text("trouble").contains("index")
    });
    assert!(!redis.run("SET a b").is_error("OOM"));
}

#[test]
fn the_advice_after_a_lost_majority_brings_the_data_back() {
    let mut cluster = Cluster::started(2);
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster serves");
    cluster.nodes[1].kill();
    std::fs::remove_dir_all(&cluster.nodes[1].data).expect("it is ours");
    cluster.nodes[1].start();
    let advice = wait_problem(&cluster.nodes[0], "majority", "critical");
    assert!(advice.contains(&format!("Missing: {}.", cluster.nodes[1].id)), "{advice}");
    for node in &cluster.nodes {
        node.wait_logged("run `apexkv restore` with these directories");
        let status = node.wait_status("advises a restore", |status| status.text("trouble").contains("apexkv restore"));
        assert!(!status.0.to_string().contains("member replace"), "{}", status.0);
    }

    cluster.stop_all();
    let file = cluster.scratch().join("backup");
    let made = run(Command::new(&cluster.nodes[0].binary).arg("backup").args([&cluster.nodes[0].data, &file]));
    assert_eq!(made.code, Some(0), "{}", made.output());
    for node in &cluster.nodes {
        std::fs::remove_dir_all(&node.data).expect("it is ours");
        let restored = Command::new(&node.binary).env_clear().arg("restore").arg(&file).args(node.arguments()).output();
        assert!(restored.as_ref().is_ok_and(|output| output.status.success()), "{restored:?}");
    }
    cluster.start_all();
    assert_eq!(cluster.client(TIMEOUT).get(b"key"), Ok(Some(b"value".to_vec())));
}
