use super::*;

#[test]
fn quantiles_are_measured_outages() {
    assert!(FailoverSummary::of(&[]).is_none());
    let round = |milliseconds| FailoverRound {
        outage: Duration::from_millis(milliseconds),
        elections: 1 + u64::from(milliseconds == 70),
        old_leader: "a".to_owned(),
        acknowledged_by: "b".to_owned(),
    };
    let rounds: Vec<FailoverRound> = [70, 20, 40, 10, 30, 60, 50, 90, 100, 80].map(round).to_vec();
    let summary = FailoverSummary::of(&rounds).expect("there are rounds");
    let object = summary.json(FailureMode::Kill, 3);
    for (name, expected) in [("best_ms", 10.0), ("median_ms", 50.0), ("p90_ms", 90.0), ("worst_ms", 100.0)] {
        assert_eq!(object[name], json!(expected), "{object}");
    }
    assert_eq!((&object["elections"], &object["rounds"], &object["how"]), (&json!(11), &json!(10), &json!("kill")));
    assert_eq!(object["outages_ms"][0], json!(70.0));
    assert!(summary.text(FailureMode::Pause).starts_with("10 leaders paused"), "{}", summary.text(FailureMode::Pause));
    let alone = FailoverSummary::of(&rounds[..1]).expect("there is a round");
    assert_eq!(
        (alone.quantile(0.0), alone.quantile(0.5), alone.quantile(1.0)),
        (rounds[0].outage, rounds[0].outage, rounds[0].outage)
    );
}
