use super::*;

fn voters(count: u32) -> Vec<NodeId> {
    (1..=count).map(NodeId).collect()
}

#[test]
fn any_two_majorities_of_up_to_seven_voters_intersect() {
    for count in 1..=7_u32 {
        let all = voters(count);
        let majorities: Vec<u32> =
            (0..1_u32 << count).filter(|mask| reached(&all, |voter| mask >> (voter.0 - 1) & 1 == 1)).collect();
        for first in &majorities {
            assert!(majorities.iter().all(|second| first & second != 0), "{count} voters: disjoint majorities");
        }
        let smallest = majorities.iter().map(|mask| mask.count_ones()).min();
        assert_eq!(smallest, Some(count / 2 + 1));
    }
    assert!(!reached(&[], |_| true));
}

#[test]
fn agreed_is_the_greatest_value_with_a_majority_by_brute_force() {
    for count in 1..=5_usize {
        let all = voters(count as u32);
        for code in 0..4_usize.pow(count as u32) {
            let value = |voter: NodeId| (code / 4_usize.pow(voter.0 - 1) % 4) as u64;
            let expected = (0..4).rev().find(|level| all.iter().filter(|v| value(**v) >= *level).count() > count / 2);
            assert_eq!(Some(agreed(&all, value)), expected);
        }
    }
}
