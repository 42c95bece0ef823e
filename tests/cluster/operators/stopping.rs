//! Signals: SIGTERM and Ctrl-C stop a node cleanly, and a leader transfers leadership before it exits.

use crate::harness::node::TIMEOUT;
use crate::harness::{Cluster, wait_for};
use rustix::process::Signal;
use std::time::Duration;

#[test]
fn sigterm_and_ctrl_c_end_with_exit_code_0_and_nothing_lost() {
    for signal in [Signal::TERM, Signal::INT] {
        let mut cluster = Cluster::started(3);
        let version = cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
        cluster.nodes.iter().for_each(|node| node.signal(signal));
        for node in &mut cluster.nodes {
            let status = node.wait_exit();
            assert_eq!(status.code(), Some(0), "{signal:?}: {}", node.output());
        }
        cluster.start_all();
        let found = cluster.client(TIMEOUT).get_versioned(b"key").expect("the cluster works");
        assert_eq!(found, Some((version, b"value".to_vec())), "{signal:?}");
    }
}

#[test]
fn sighup_stops_nothing() {
    let mut cluster = Cluster::steady(3);
    let (leader, before) = cluster.wait_leader();
    for _ in 0..20 {
        cluster.nodes.iter().for_each(|node| node.signal(Signal::HUP));
        cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    }
    cluster.nodes.iter().for_each(|node| node.wait_logged("SIGHUP"));
    let (leader_after, after) = cluster.wait_leader();
    assert_eq!((leader_after, after.number("term")), (leader, before.number("term")), "no link broke");
    cluster.stop_all();
}

#[test]
fn a_node_that_waits_for_its_cluster_stops_immediately() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_logged("not bootstrapped yet");
    cluster.nodes[0].stop();
}

#[test]
fn a_follower_without_a_leader_stops_immediately() {
    let mut cluster = Cluster::started(3);
    let (leader, _) = cluster.wait_leader();
    let rest = (leader + 1) % 3;
    (0..3).filter(|number| *number != rest).for_each(|number| cluster.nodes[number].kill());
    cluster.nodes[rest].wait_status("knows that its leader is gone", |status| status.text("leader").is_empty());
    cluster.nodes[rest].stop();
}

/// With an election timeout of many seconds, a successor campaigns without a pre-vote only if the leader has told it
/// to.
#[test]
fn a_leader_that_is_asked_to_stop_hands_leadership_over_first() {
    let mut cluster = Cluster::new(3).with_flags(&["--election-timeout", "5s"]);
    // The first election has to wait for the long timeout.
    cluster.nodes.iter_mut().for_each(|node| node.start());
    wait_for("the first leader", Duration::from_secs(60), || {
        cluster.client(Duration::from_secs(5)).set(b"key", b"first").ok()
    });
    // A leader eventually stops even if the transfer is slow, so such rounds are not counted.
    let (mut round, mut handovers) = (0, 0);
    while handovers < 3 {
        round += 1;
        assert!(round <= 10, "only {handovers} of 10 leaders have handed over");
        let (old, before) = cluster.wait_leader();
        let others: Vec<usize> = (0..3).filter(|number| *number != old).collect();
        let mut client = cluster.client_of(&others, TIMEOUT);
        let value = format!("round {round}").into_bytes();
        client.set(b"key", &value).expect("the cluster works");
        cluster.wait_caught_up(old);
        cluster.nodes[old].signal(Signal::TERM);
        let new = wait_for("the successor", TIMEOUT, || {
            let later = |number: &&usize| cluster.nodes[**number].status().is_some_and(|status| status.leads());
            others.iter().find(later).copied()
        });
        assert_eq!(client.get(b"key").expect("the successor serves"), Some(value));
        let term = cluster.nodes[new].wait_status("leads", |status| status.leads()).number("term");
        // The old leader's connections break when it exits. The other follower may take that for a crash and win an
        // election first.
        let elections = term - before.number("term");
        assert!((1..=2).contains(&elections), "{elections} elections for one handover");
        let status = cluster.nodes[old].wait_exit();
        assert_eq!(status.code(), Some(0));
        let pre_vote = format!("hears no leader in term {},", before.number("term"));
        handovers += u32::from(cluster.nodes[new].count_logged(&pre_vote) == 0);
        cluster.nodes[old].start();
        cluster.wait_leader();
    }
}
