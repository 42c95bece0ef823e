use super::*;
use serde_json::json;

/// Returns the statuses of nodes that have applied so many entries. The first node leads.
fn cluster(applied: &[u64], margin: i64, uncounted: &str) -> Vec<Option<NodeStatus>> {
    let status = |(node, applied): (usize, &u64)| {
        let status = json!({
            "id": format!("n{}", node + 1),
            "role": if node == 0 { "leader" } else { "follower" },
            "term": 1,
            "leader": "n1",
            "applied_index": applied,
            "quorum": { "margin": margin, "uncounted": [{ "id": uncounted, "reason": "has a full disk" }] },
            "problems": (*applied == 0).then(|| json!([{ "cause": "behind", "text": "no room" }])),
        });
        NodeStatus::parse(&status.to_string())
    };
    applied.iter().enumerate().map(status).collect()
}

#[test]
fn a_node_that_lags_or_does_not_count_is_named_with_its_problems() {
    assert_eq!(laggards(&cluster(&[9, 8, 8], 1, ""), Some(8)), [""; 0]);
    assert_eq!(
        laggards(&cluster(&[9, 0, 9], 0, "n3"), Some(8)),
        [
            "node 2 (n2) has applied 0 of 8 entries",
            "  it reports `behind`: no room",
            "node 3 (n3) does not count: it has a full disk",
            "  it reports no problem",
        ]
    );
    let mut statuses = cluster(&[9, 9], 0, "");
    statuses[0] = None;
    assert_eq!(laggards(&statuses, None)[..2], ["node 1 does not respond", "node 2 (n2) follows no current leader"]);
}

#[test]
fn the_highest_margin_is_spent_on_the_nodes_that_are_needed_most() {
    let mut statuses = cluster(&[9, 0, 9, 9, 9], -1, "");
    assert_eq!(victims(&statuses, &LastingFault::default()), [0; 0]);
    statuses[2] = None;
    statuses[4].as_mut().expect("it responds").margin = 2;
    assert_eq!(victims(&statuses, &LastingFault::default()), [0, 3]);
}

#[test]
fn a_margin_that_ignores_a_lasting_link_fault_leaves_no_linked_majority() {
    for seed in 0..100 {
        let fault = LastingFault::choose(seed, 3, true);
        let killed = victims(&cluster(&[9; 3], 1, ""), &fault);
        assert_eq!(killed.len(), 1);
        let parts_survivors = fault.links.iter().any(|((from, to), _)| !killed.contains(from) && !killed.contains(to));
        assert!(parts_survivors, "seed {seed}: {fault:?}, {killed:?}");
    }
}

#[test]
fn a_healthy_cluster_must_let_a_minority_fail() {
    for (voters, margin) in [(1, 0), (2, 0), (3, 1), (4, 1), (5, 2)] {
        assert_eq!(require_full_margin(margin, voters), Ok(()));
    }
    assert_eq!(require_full_margin(0, 3), Err("0 instead of 1".to_owned()));
    assert_eq!(require_full_margin(1, 5), Err("1 instead of 2".to_owned()));
}
