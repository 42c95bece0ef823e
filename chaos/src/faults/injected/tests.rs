use super::*;

fn fault(kind: FaultType, from: u64, to: u64) -> InjectedFault {
    let span = Span { from: Duration::from_secs(from), to: Duration::from_secs(to) };
    let exited_at = (kind == FaultType::Stop).then_some(span.to);
    InjectedFault { span, kind, victims: vec![1], description: String::new(), exited_at }
}

#[test]
fn a_lost_disk_is_no_planned_stop_but_a_removal_is() {
    let lost_disk = fault(FaultType::Members, 1, 5);
    let removal = InjectedFault { exited_at: Some(Duration::from_secs(7)), ..fault(FaultType::Members, 5, 9) };
    let during = Duration::from_secs(5)..Duration::from_secs(7);
    let expected = PlannedStop { node: 1, during, excuses_old_release: true, overlaps_fault: false };
    assert_eq!(planned_stops(&[lost_disk, removal]), [expected]);
}

#[test]
fn a_run_with_stops_excuses_no_old_release() {
    assert!(!planned_stops(&[fault(FaultType::Stop, 1, 2)])[0].excuses_old_release);
}

#[test]
fn a_fault_overlaps_a_stop_until_the_cluster_has_had_time_to_recover() {
    let overlaps = |other| planned_stops(&[fault(FaultType::Stop, 10, 12), other])[0].overlaps_fault;
    assert!(overlaps(fault(FaultType::Partition, 11, 13)));
    assert!(overlaps(fault(FaultType::Kill, 8, 10)));
    assert!(!overlaps(fault(FaultType::Kill, 7, 8)));
    assert!(!overlaps(fault(FaultType::Kill, 13, 14)));
    assert!(!overlaps(fault(FaultType::Stop, 8, 10)));
}
