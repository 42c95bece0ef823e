use super::*;

fn nodes(hashes: &[u64]) -> BTreeMap<NodeId, StateHash> {
    let known = (1..).zip(hashes).filter(|(_, hash)| **hash > 0);
    known.map(|(node, hash)| (NodeId(node), StateHash::from_number(*hash))).collect()
}

fn voters(count: u32) -> Vec<NodeId> {
    (1..=count).map(NodeId).collect()
}

/// Returns the nodes that differ from a majority, or `None` if no majority agrees. `hashes` lists the nodes from 1; 0
/// is unknown.
fn differing(count: u32, hashes: &[u64]) -> Option<Vec<u32>> {
    match compare_hashes(&voters(count), &nodes(hashes)) {
        HashVerdict::Agreed { .. } => Some(Vec::new()),
        HashVerdict::Diverged { differing, .. } => Some(differing.iter().map(|(node, _)| node.0).collect()),
        HashVerdict::Split => None,
    }
}

#[test]
fn nodes_that_differ_from_a_majority_of_the_voters_are_named() {
    for (count, hashes, expected) in [
        (3, &[7, 7, 7][..], Some(vec![])),
        (3, &[7, 8, 7], Some(vec![2])),
        (3, &[8, 7, 7], Some(vec![1])),
        (3, &[7, 8, 0], None),
        (3, &[7, 8, 9], None),
        (3, &[7, 0, 0], Some(vec![])),
        (3, &[], Some(vec![])),
        (2, &[7, 8], None),
        (4, &[7, 7, 8, 8], None),
        (4, &[7, 7, 8, 7], Some(vec![3])),
        (5, &[7, 7, 8, 9, 7], Some(vec![3, 4])),
        (5, &[7, 7, 8, 0, 0], None),
        // The fourth node is a learner: it does not count for a majority, and may differ like any other.
        (3, &[7, 8, 0, 7], None),
        (3, &[7, 7, 0, 8], Some(vec![4])),
    ] {
        assert_eq!(differing(count, hashes), expected, "{hashes:?} of {count} voters");
    }
}

#[test]
fn only_a_majority_clears_an_alarm() {
    assert_eq!(compare_hashes(&voters(3), &nodes(&[7, 7])), HashVerdict::Agreed { majority: true });
    assert_eq!(compare_hashes(&voters(3), &nodes(&[7])), HashVerdict::Agreed { majority: false });
}
