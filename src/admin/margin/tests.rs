use super::*;
use crate::storage::files::membership::VOTERS_MAX;
use rand::{RngExt, SeedableRng, rngs::StdRng};

#[test]
fn a_voter_counts_only_if_it_is_ready_has_disk_space_and_has_caught_up() {
    let good = NodeStats { live: true, ready: true, term: 4, applied: 100, ..NodeStats::default() };
    assert_eq!(voter_health(&good, 4, Some(100)), Ok(()));
    assert_eq!(voter_health(&good, 4, Some(101)), Err(Impairment::Behind { applied: 100, target: 101 }));
    assert_eq!(voter_health(&good, 5, Some(100)), Err(Impairment::OtherTerm { term: 4, expected: 5 }));
    assert_eq!(voter_health(&good, 4, None), Err(Impairment::NoTarget));
    for (stats, impairment) in [
        (NodeStats { live: false, ..good.clone() }, Impairment::Stalled),
        (NodeStats { ready: false, ..good.clone() }, Impairment::Unready),
        (NodeStats { short_of_room: true, ..good }, Impairment::FullDisk),
    ] {
        assert_eq!(voter_health(&stats, 4, Some(100)), Err(impairment));
    }
}

/// Returns voters that are numbered from 0. Some are dead, unready or of an old release, and links fail one way.
fn random_voters(random: &mut StdRng) -> Vec<VoterReport> {
    let nodes = (0..random.random_range(1..=VOTERS_MAX as u32)).map(NodeId);
    let node_faults = random.random_range(0.0..0.3);
    let link_faults = random.random_range(0.0..0.15);
    let mut voters = Vec::new();
    for node in nodes.clone() {
        let links = nodes.clone().filter(|peer| *peer != node && !random.random_bool(link_faults)).collect();
        voters.push(VoterReport {
            node,
            is_live: !random.random_bool(node_faults),
            health: if random.random_bool(node_faults) { Err(Impairment::Unready) } else { Ok(()) },
            links: random.random_bool(0.9).then_some(links),
        });
    }
    voters
}

/// Whether the voters in this bit set are a majority in which each voter works, and could lead the others.
fn can_commit(voters: &[VoterReport], set: u32) -> bool {
    let members = || voters.iter().filter(|voter| set & (1 << voter.node.0) != 0);
    let reaches_all = |voter: &VoterReport| match &voter.links {
        Some(links) => members().all(|other| other.node == voter.node || links.contains(&other.node)),
        None => true,
    };
    2 * members().count() > voters.len()
        && members().all(|voter| voter.is_live && voter.health.is_ok() && reaches_all(voter))
}

#[test]
fn whenever_the_margin_is_n_any_n_voters_may_fail() {
    let mut random = StdRng::seed_from_u64(apexkv_kit::seed());
    for _ in 0..apexkv_kit::rounds(2_000, 50_000) {
        let voters = random_voters(&mut random);
        let margin = Margin::of(&voters);
        let sets = 0..1_u32 << voters.len();
        let quorums: Vec<u32> = sets.clone().filter(|set| can_commit(&voters, *set)).collect();
        for failed in sets.filter(|set| (1..=margin.spare).contains(&i64::from(set.count_ones()))) {
            assert!(quorums.iter().any(|quorum| quorum & failed == 0), "{failed:b} fail: {margin:?} of {voters:?}");
        }
        let live = voters.iter().filter(|voter| voter.is_live).count();
        assert_eq!(margin.spare >= 0, 2 * live > voters.len(), "{margin:?} of {voters:?}");
        if let Some(largest) = quorums.iter().map(|quorum| quorum.count_ones() as usize).max() {
            assert_eq!(margin.spare as usize, largest - voters.len() / 2 - 1, "{margin:?} of {voters:?}");
            assert_eq!(margin.uncounted.len(), voters.len() - largest, "{margin:?} of {voters:?}");
        }
    }
}

#[test]
fn the_target_trails_a_busy_leader_and_reaches_an_idle_leader() {
    let at = Duration::from_secs;
    let mut progress = LeaderProgress::default();
    for second in 0..100 {
        progress.record(at(second), 1000 * second);
        for reported in second.saturating_sub(DOWN_AFTER.as_secs())..=second {
            assert_eq!(progress.target_index(at(reported)), 1000 * reported.saturating_sub(LAG_MAX.as_secs()));
        }
    }
    assert_eq!(progress.target_index(at(99) + LAG_MAX), 99_000);
    assert!(progress.reports.len() < 10, "{progress:?}");
}

#[test]
fn a_node_that_has_just_started_expects_its_own_state_of_the_voters() {
    let mut progress = LeaderProgress { recovered: 400, ..LeaderProgress::default() };
    progress.record(Duration::ZERO, 500);
    assert_eq!([Duration::ZERO, LAG_MAX].map(|at| progress.target_index(at)), [400, 500]);
}
