use super::*;

#[test]
fn faults_are_described_within_the_width_of_a_terminal() {
    let delay = Duration::from_millis(249);
    let actions = [
        FaultAction::Kill,
        FaultAction::Pause,
        FaultAction::Stop,
        FaultAction::Partition { size: 2, abrupt: false },
        FaultAction::Partition { size: 2, abrupt: true },
        FaultAction::OneWay { deaf: true },
        FaultAction::OneWay { deaf: false },
        FaultAction::Bridge,
        FaultAction::Slow { delay },
        FaultAction::Break { max_age: delay },
        FaultAction::Members { leaves: true },
        FaultAction::Members { leaves: false },
    ];
    for action in actions {
        let text = describe(action, ":29001 (leader) :29002", false);
        assert!(text.contains(":29001 (leader)") && text.len() <= 80 - "100.0 s  ".len(), "{text}");
    }
    assert!(!describe(FaultAction::Partition { size: 1, abrupt: true }, "all nodes", true).contains("others"));
}

#[test]
fn a_fault_ends_before_the_next_begins_at_the_same_time() {
    let second = Duration::from_secs(1);
    let active = [3 * second, second].map(|length| ActiveFault {
        fault: Fault { at: second, length, action: FaultAction::Kill, victim: Victim::Leader },
        injected_index: 0,
    });
    assert_eq!(next_to_heal(&active, second), None);
    assert_eq!(next_to_heal(&active, 2 * second), Some((2 * second, 1)));
    assert_eq!(next_to_heal(&active, 9 * second), Some((2 * second, 1)));
}
