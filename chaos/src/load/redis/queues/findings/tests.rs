use super::*;

fn seconds(range: Range<u64>) -> Range<Duration> {
    Duration::from_secs(range.start)..Duration::from_secs(range.end)
}

#[test]
fn an_anomaly_is_a_violation_unless_a_fault_or_its_aftermath_overlaps_it() {
    for (fault, is_explained) in [(0..6, false), (0..8, true), (10..11, true), (0..30, true), (13..20, false)] {
        for is_injected in [false, true] {
            let anomalies = vec![Anomaly { text: "repeated".to_owned(), during: seconds(10..12) }];
            let mut findings = QueueFindings { anomalies, ..QueueFindings::default() };
            let mut injected = Vec::new();
            let faults = if is_injected { &mut injected } else { &mut findings.disruptions };
            faults.push(seconds(fault.clone()));
            findings.explain_anomalies(injected.into_iter());
            let expected: &[&str] =
                if is_explained { &[] } else { &["repeated, although there was no fault at 10.0 s"] };
            assert_eq!(findings.violations.list(), expected, "{fault:?}");
        }
    }
}
