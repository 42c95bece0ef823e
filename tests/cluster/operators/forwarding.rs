//! What the log, `/readyz`, STATUS, `/metrics` and `doctor` say when Raft works and the forwarding link to the leader
//! does not.

use super::doctor::run_doctor;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, STEADY, proxy, wait_for};
use serde_json::{Value, json};

fn link(node: &Node) -> Value {
    serde_json::from_str::<Value>(&node.http_get("/status").1).expect("JSON")["forward"].take()
}

fn assert_healthy(node: &Node) {
    let (code, checks) = node.http_get("/readyz?verbose&wait=20s");
    assert!(code == 200 && checks.contains("[+] forward\n"), "{checks}");
    assert!(node.http_get("/metrics").1.contains("\napexkv_forward_link_broken 0\n"));
}

#[test]
fn a_broken_link_to_the_leader_is_reported_everywhere_until_it_is_open_again() {
    let mut cluster = Cluster::new(2).with_flags(&STEADY);
    let proxies = proxy::between_all(&mut cluster);
    cluster.start_all();
    let (leads, _) = cluster.wait_leader();
    let (leader, follower) = (&cluster.nodes[leads], &cluster.nodes[1 - leads]);
    cluster.nodes.iter().for_each(assert_healthy);
    assert_eq!(
        (link(leader), link(follower)),
        (Value::Null, json!({ "leader": leader.id, "state": "up", "cause": null }))
    );

    proxies.values().for_each(|proxy| proxy.set_forwarding_blocked(true));
    let failure = format!("no forwarding link to the leader {}: ", leader.id);
    follower.wait_logged(&failure);
    follower.wait_status("names the failure", |status| status.text("trouble").contains(&failure));
    let (code, checks) = follower.http_get("/readyz");
    assert!(
        code == 503 && checks.contains(&format!("[-] forward: {failure}")) && checks.matches("[-]").count() == 1,
        "{checks}"
    );
    assert_eq!((follower.http_get("/readyz?exclude=forward").0, follower.http_get("/livez").0), (200, 200));
    assert!(link(follower)["state"] == "down" && link(follower)["cause"].is_string(), "{}", link(follower));
    assert!(follower.http_get("/metrics").1.contains("\napexkv_forward_link_broken 1\n"));
    let report = run_doctor(follower);
    assert!(
        report.contains(&format!("[-] forwarding: no link to the leader {} (", leader.id))
            && report.contains("firewall"),
        "{report}"
    );
    // No client depends on the link to a follower.
    assert_healthy(leader);
    assert_eq!(leader.count_logged("forwarding link"), 0, "{}", leader.output());

    proxies.values().for_each(|proxy| proxy.set_forwarding_blocked(false));
    follower.wait_logged(&format!("the forwarding link to {} is open again", leader.id));
    assert_healthy(follower);
    wait_for("the trouble is over", TIMEOUT, || follower.status().filter(|status| status.text("trouble").is_empty()));
}
