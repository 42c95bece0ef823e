use super::*;

pub(crate) fn seconds(from: f64, to: f64) -> Span {
    Span { from: Duration::from_secs_f64(from), to: Duration::from_secs_f64(to) }
}

/// Ten seconds at 100 responses per second. Leader 0 is killed at 2 s, node 1 takes over at 3 s, and all links are slow
/// from 6 to 8 s.
pub(crate) fn example() -> Timeline {
    let slices = (0..100).map(|slice| if (20..30).contains(&slice) { 0 } else { 10 }).collect();
    let kill = InjectedFault {
        span: seconds(2.0, 4.0),
        kind: FaultType::Kill,
        victims: vec![0],
        description: "kill -9 :9001 (leader)".to_owned(),
        exited_at: None,
    };
    let slow = InjectedFault {
        span: seconds(6.0, 8.0),
        kind: FaultType::Slow,
        victims: vec![0, 1, 2],
        description: "slow <everything> & \"all\"".to_owned(),
        exited_at: None,
    };
    Timeline {
        length: Duration::from_secs(10),
        nodes: ["localhost:9001", "localhost:9002", "localhost:9003"].map(str::to_owned).to_vec(),
        slices,
        leaders: vec![(seconds(0.0, 2.0), 0), (seconds(3.0, 10.0), 1)],
        faults: vec![kill, slow],
        outages: vec![seconds(2.0, 3.0)],
    }
}

#[test]
fn rates_do_not_depend_on_the_number_of_columns() {
    let timeline = example();
    assert_eq!(
        timeline.rates(10).iter().map(|rate| rate.round() as u64).collect::<Vec<_>>(),
        [100, 100, 0, 100, 100, 100, 100, 100, 100, 100]
    );
    for columns in [1, 3, 7, 10, 64, 250, 999] {
        let answers: f64 = timeline.rates(columns).iter().sum::<f64>() * 10.0 / columns as f64;
        assert!((answers - 900.0).abs() < 1e-6, "{columns} columns: {answers} answers");
    }
}

#[test]
fn availability_counts_the_time_between_faults_and_during_them() {
    let mut timeline = example();
    assert_eq!(timeline.availability(), Availability { between: Some(1.0), during: Some(0.75) });
    timeline.outages.push(seconds(3.5, 4.6));
    assert_eq!(availability_text(timeline.availability()), "90 % of the time between faults, 62.50 % during them");
    timeline.faults.clear();
    assert_eq!(availability_text(timeline.availability()), "79 % of the time");
    timeline.slices.fill(0);
    assert_eq!(availability_text(timeline.availability()), "0 % of the time");
}

#[test]
fn overlapping_faults_are_counted_once() {
    let mut timeline = example();
    timeline.faults[1].span = seconds(3.0, 5.0);
    assert_eq!(timeline.availability(), Availability { between: Some(1.0), during: Some(2.0 / 3.0) });
}

#[test]
fn only_a_full_share_is_shown_as_100_percent() {
    assert_eq!([1.0, 0.99999, 0.5, 0.0].map(percent), ["100 %", "99.99 %", "50 %", "0 %"]);
}

#[test]
fn covered_parts_of_a_span_are_removed() {
    let left = |others: &[Span]| without(seconds(1.0, 5.0), others).collect::<Vec<_>>();
    assert_eq!(left(&[]), [seconds(1.0, 5.0)]);
    assert_eq!(left(&[seconds(0.0, 9.0)]), []);
    assert_eq!(
        left(&[seconds(4.0, 6.0), seconds(0.0, 2.0), seconds(1.5, 3.0), seconds(7.0, 8.0)]),
        [seconds(3.0, 4.0)]
    );
}
