use super::*;
use crate::connection::attachment::frames::Service;
use crate::raft::NodeId;

/// Each of three endpoints may have answered, with its cluster and whether that has a leader.
fn decide(answers: &[Option<(u128, Option<bool>)>], elapsed_ms: u64) -> String {
    let endpoints = ["a", "b", "c"].map(str::to_owned);
    let began = Instant::now();
    let mut choice = Choice::default();
    for (endpoint, answer) in endpoints.iter().zip(answers) {
        let answer = answer.map(|(cluster, has_leader)| {
            let members = Vec::new();
            let report =
                Report { cluster, node: NodeId(1), process: 1, term: 1, applied: 1, service: Service::None, members };
            let address = NodeAddress { name: endpoint.clone(), resolved: ([127, 0, 0, 1], 1).into() };
            Answer { report, address, has_leader }
        });
        choice.record(endpoint, answer, began);
    }
    match choice.decide(&endpoints, began + Duration::from_millis(elapsed_ms)) {
        Decision::Take(answer) => format!("Take({})", answer.report.cluster),
        other => format!("{other:?}"),
    }
}

#[test]
fn one_cluster_is_taken_once_all_endpoints_have_answered_or_after_a_second() {
    assert_eq!(decide(&[Some((1, None)), None, Some((1, None))], 0), "Take(1)");
    assert_eq!(decide(&[Some((1, None)), None], 999), "Wait");
    assert_eq!(decide(&[Some((1, None)), None], 1_000), "Take(1)");
    assert_eq!(decide(&[None, None, None], 1_000), "Wait");
}

#[test]
fn of_two_clusters_only_a_sole_one_with_a_leader_is_taken() {
    for (first, second, expected) in [
        (None, Some(true), "Wait"),
        (Some(false), Some(false), "Wait"),
        (Some(false), Some(true), "Take(2)"),
        (Some(true), Some(true), "Refuse(1, 2)"),
    ] {
        assert_eq!(decide(&[Some((1, first)), Some((2, second)), None], 0), expected);
    }
}
