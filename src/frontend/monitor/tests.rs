//! Telling a partition from an election and from a lost majority.

use super::*;
use crate::service::cluster::topology::NodeHealth;

#[test]
fn a_node_withdraws_only_if_the_others_may_have_a_leader() {
    // A letter for each voter: it has a `l`eader, is `e`lecting, is `s`ilent, or has a `c`losed port.
    let judge = |voters: &str| {
        let health = |voter| NodeHealth {
            is_down: "sc".contains(voter),
            is_replicating: voter == 'l',
            ..NodeHealth::healthy("")
        };
        let topology = Topology { nodes: voters.chars().map(health).collect(), ..Topology::default() };
        may_have_leader(&topology, voters.len(), voters.matches('c').count())
    };
    for voters in ["ess", "els", "eesss", "ecsss"] {
        assert!(judge(voters), "{voters}");
    }
    for voters in ["e", "es", "eee", "ees", "ecs", "ecc", "eeess", "eecss"] {
        assert!(!judge(voters), "{voters}");
    }
}

#[test]
fn a_node_does_not_withdraw_while_a_lost_majority_returns() {
    let mut outage = Outage::default();
    let standings = [true, false, true, true].map(|may_serve| outage.extend(PATIENCE / 2, may_serve, PATIENCE));
    assert_eq!(standings, [None, Some(Standing::Leaderless), Some(Standing::Leaderless), Some(Standing::Withdrawn)]);
}
