use super::*;

#[test]
fn percentiles_include_only_successful_requests() {
    let mut stats = BenchStats::new();
    for microseconds in 1..=1_000 {
        let operation = if microseconds <= 500 { RequestKind::Set } else { RequestKind::Get };
        stats.record(operation, Status::Ok, Duration::from_micros(microseconds));
    }
    stats.record(RequestKind::Set, Status::Busy, Duration::from_secs(9));
    stats.record(RequestKind::Get, Status::NotLeader, Duration::from_secs(9));
    stats.fail("timeout", 3);
    stats.fail("unsent", 0);
    let mut all = BenchStats::new();
    all.add(&stats);
    assert_eq!((all.operations(), all.failures()), (1_000, 5));
    assert_eq!(all.errors.into_iter().collect::<Vec<_>>(), [("BUSY", 1), ("NOT_LEADER", 1), ("timeout", 3)]);
    let near = |value: f64, expected: f64| (value / expected - 1.0).abs() < 0.002;
    let latencies = stats.latencies();
    for ((name, value), expected) in latencies.named().into_iter().zip([500.0, 900.0, 990.0, 999.0, 1_000.0]) {
        assert!(near(value, expected), "{name} is {value} and not {expected}");
    }
    assert!(near(stats.latencies_of(RequestKind::Get).p50, 750.0), "{stats:?}");
    assert_eq!(stats.latencies_of(RequestKind::Set).count, 500);
}
