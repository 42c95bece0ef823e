use super::Urgency::{Critical, Warning};
use super::journal::{EASED_AFTER_SECONDS, ProblemJournal};
use super::trends::LastSecond;
use super::*;
use crate::admin::status::StatusView;
use crate::net::tls::expiry::Expiry;
use crate::raft::NodeId;
use crate::replica::position::Position;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

fn node() -> StatusView {
    StatusView::new("n1:1", std::path::Path::new("/"), Arc::default())
}

fn only(cause: &'static str, urgency: Urgency) -> Problems {
    Problems(vec![Problem { cause, urgency, text: String::new() }])
}

#[test]
fn limits_warn_from_80_percent() {
    for (used, expected) in
        [(799_999, None), (800_000, Some(Warning)), (999_999, Some(Warning)), (1_000_000, Some(Critical))]
    {
        assert_eq!(checks::rate_index(used, 1_000_000).map(|(urgency, _)| urgency), expected);
        assert_eq!(checks::rate_leases(used).map(|(urgency, _)| urgency), expected);
        let status = node();
        status.trends.lock().memory_limit = 1_000_000;
        status.trends.lock().memory_in_use = used;
        status.metrics.connections_limit.set(1_000_000);
        status.metrics.connections_open.set(used);
        let problems = status.problems();
        assert_eq!(problems.urgency("memory"), expected);
        assert_eq!(problems.urgency("connections"), expected.map(|_| Warning), "idle clients may still make room");
    }
}

#[test]
fn a_disk_is_rated_by_the_space_that_the_node_can_use() {
    // Size, own files and free space, in MiB.
    let cases = [
        (100_000, 79_000, 21_000, None),
        (100_000, 80_000, 20_000, Some(Warning)),
        (100_000, 200, 5_000, None),
        (100_000, 200, 900, Some(Warning)),
        (1_000, 200, 800, None),
        (0, 200, 0, None),
    ];
    for (size, own, free, expected) in cases {
        let status = node();
        status.metrics.disk_size_bytes.set(size << 20);
        status.metrics.disk_free_bytes.set(free << 20);
        status.position.publish(Arc::new(Position { disk_bytes: own << 20, ..Position::default() }));
        assert_eq!(status.problems().urgency("disk"), expected, "{size} {own} {free}");
    }
}

#[test]
fn failures_are_an_overload_if_they_last_and_have_no_other_cause() {
    let status = node();
    let fail = |problems: &Problems| {
        status.metrics.responses_busy.add(1_000);
        status.advance_trends(problems);
        status.problems().urgency(OVERLOAD)
    };
    for _ in 0..5 {
        assert_eq!(fail(&only("index", Critical)), None);
    }
    for _ in 0..5 {
        assert_eq!(fail(&only(READ_ONLY, Warning)), None);
    }
    for expected in [None, None, Some(Critical)] {
        assert_eq!(fail(&only("index", Warning)), expected);
    }
    for _ in 0..16 {
        status.advance_trends(&only(OVERLOAD, Critical));
    }
    assert_eq!(status.problems().urgency(OVERLOAD), None);
}

#[test]
fn a_lasting_refusal_is_an_overload_unless_its_own_check_reports_it() {
    for (obstacle, own, words) in [
        (Obstacle::ReadOnly, only(READ_ONLY, Warning), "read-only"),
        (Obstacle::Index, only(INDEX, Critical), "index"),
        (Obstacle::Disk, only(DISK, Critical), "disk space"),
        (Obstacle::Majority, only(MAJORITY, Critical), "too few nodes"),
    ] {
        let status = node();
        for (problems, expected) in [(only("memory", Critical), true), (own, false), (only(DISK, Warning), true)] {
            let is_obstacle_reported = problems.report(obstacle);
            let second = LastSecond { obstacle: Some(obstacle), is_obstacle_reported, ..LastSecond::default() };
            for _ in 0..3 {
                let mut trends = status.trends.lock();
                *trends = trends.next(&status.metrics, &second);
            }
            assert_eq!(status.problems().trouble().is_some_and(|text| text.contains(words)), expected, "{obstacle:?}");
        }
    }
}

#[test]
fn a_missing_leader_is_a_problem_after_ten_seconds_with_a_majority() {
    let status = node();
    let pass = |seconds: u32, second: &LastSecond| {
        for _ in 0..seconds {
            let mut trends = status.trends.lock();
            *trends = trends.next(&status.metrics, second);
        }
        status.problems().urgency("leader")
    };
    let electing = LastSecond { is_leaderless: true, ..LastSecond::default() };
    let cut_off = LastSecond { lacks_majority: true, ..electing };
    let following = LastSecond { is_leaderless: false, ..electing };
    for before in [cut_off, following] {
        pass(20, &before);
        assert_eq!(pass(9, &electing), None);
        assert_eq!(pass(1, &electing), Some(Critical));
    }
    status.position.publish(Arc::new(Position { leader: Some(NodeId(2)), ..Position::default() }));
    assert_eq!(status.problems().urgency("leader"), None, "it ends before the next sample");
}

#[test]
fn a_problem_that_comes_and_goes_is_logged_once() {
    let mut journal = ProblemJournal::default();
    let mut lines = |problems: Problems| journal.take_ended(&problems).len() + journal.add_new(&problems).len();
    assert_eq!(lines(only("index", Warning)), 1);
    assert_eq!(lines(only("index", Critical)), 1);
    for _ in 0..100 {
        assert_eq!(lines(only("index", Warning)), 0);
        assert_eq!(lines(only("index", Critical)), 0);
    }
    for _ in 1..EASED_AFTER_SECONDS {
        assert_eq!(lines(Problems::default()), 0);
    }
    assert_eq!(lines(Problems::default()), 1);
    assert_eq!(lines(only("index", Warning)), 1);
}

#[test]
fn four_changes_of_the_leader_are_a_notice_for_fifteen_minutes() {
    let status = node();
    let pass = |term| {
        status.position.publish(Arc::new(Position { term, ..Position::default() }));
        status.advance_trends(&Problems::default());
        status.problems().urgency("elections")
    };
    assert_eq!([1, 2, 3, 9, 10].map(pass), [None, None, None, None, Some(Urgency::Notice)]);
    assert_eq!((0..900).filter_map(|_| pass(10)).count(), 896);
}

#[test]
fn half_of_the_manifest_raises_a_warning_that_other_nodes_can_show() {
    assert_eq!(checks::rate_files(7_905), None);
    let (urgency, text) = checks::rate_files(7_906).expect("a problem");
    assert_eq!(urgency, Urgency::Warning);
    assert!(text.contains("15810") && text.len() <= crate::peers::wire::node_stats::TROUBLE_MAX, "{text}");
}

#[test]
fn the_manual_lists_every_cause() {
    let manual = include_str!("../../../docs/troubleshooting.md");
    for (cause, _) in CHECKS {
        assert!(manual.contains(&format!("\n| `{cause}` |")), "{cause}");
    }
}

#[test]
fn a_forwarding_link_that_is_down_for_an_instant_is_no_problem() {
    let status = node();
    let mut observed = Observed {
        metrics: &status.metrics,
        member: None,
        position: Arc::default(),
        fork: None,
        leader_age: Duration::MAX,
        forward_failure: Some("connection reset".to_owned()),
        trends: Default::default(),
        expiry: None,
    };
    for (is_unlinked, expected) in [(false, None), (true, None), (false, None), (true, None), (true, Some(Critical))] {
        observed.trends = observed.trends.next(&status.metrics, &LastSecond { is_unlinked, ..LastSecond::default() });
        assert_eq!(Problems::of(&observed).urgency("forwarding"), expected);
    }
}

#[test]
fn terms_without_a_commit_are_a_problem_although_each_has_a_leader() {
    let status = node();
    let pass = |(term, commit)| {
        status.position.publish(Arc::new(Position { term, commit, leader: Some(NodeId(2)), ..Position::default() }));
        status.advance_trends(&Problems::default());
        status.problems().urgency("leader")
    };
    assert_eq!([(1, 1), (2, 2), (3, 3), (4, 4)].map(pass), [None; 4]);
    assert_eq!([(5, 4), (6, 4), (7, 4), (7, 5)].map(pass), [None, None, Some(Critical), None]);
}

#[test]
fn a_lasting_impairment_is_reported_as_behind_unless_another_problem_explains_it() {
    let lag = Impairment::Behind { applied: 3, target: 10 };
    assert!(only(BEHIND, Warning).leave_to_behind(lag) && only("index", Critical).leave_to_behind(lag));
    assert!(!only(DISK_STALL, Critical).leave_to_behind(lag));
    assert!(!Problems::default().leave_to_behind(Impairment::Unlinked { peer: NodeId(2) }));
    let status = node();
    for (seconds, impairment, expected) in [(9, Some(lag), None), (1, Some(lag), Some(Warning)), (1, None, None)] {
        for _ in 0..seconds {
            let mut trends = status.trends.lock();
            *trends = trends.next(&status.metrics, &LastSecond { impairment, ..LastSecond::default() });
        }
        assert_eq!(status.problems().urgency(BEHIND), expected);
    }
}

#[test]
fn each_near_end_is_reported_and_an_expired_ca_only_warns() {
    let day = |number: u64| SystemTime::UNIX_EPOCH + Duration::from_secs(number * 86_400);
    let rate = |node, ca| checks::rate_expiry(Expiry { node: Some(day(node)), ca: Some(day(ca)) }, day(100));
    assert_eq!((rate(200, 114), rate(114, 200)), (None, None));
    for (node, ca, expected, words) in [
        (200, 113, Warning, "CA expires"),
        (200, 99, Warning, "CA has expired"),
        (105, 110, Warning, "Its certificate expires"),
        (105, 50, Warning, "Its certificate expires"),
        (99, 50, Critical, "Its certificate has expired"),
    ] {
        let (urgency, text) = rate(node, ca).expect("a problem");
        assert!(urgency == expected && text.contains(words), "{urgency:?}: {text}");
    }
}
