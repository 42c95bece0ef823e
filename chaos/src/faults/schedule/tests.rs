use super::*;

const MINUTE: Duration = Duration::from_secs(60);

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

fn schedule(seed: u64, nodes: usize, duration: Duration, kinds: &[FaultType]) -> Vec<Fault> {
    super::schedule(seed, nodes, duration, kinds).collect()
}

#[test]
fn the_seed_alone_decides() {
    assert_eq!(schedule(7, 3, MINUTE, &FaultType::ALL), schedule(7, 3, MINUTE, &FaultType::ALL));
    assert_ne!(schedule(7, 3, MINUTE, &FaultType::ALL), schedule(8, 3, MINUTE, &FaultType::ALL));
}

#[test]
fn a_shorter_schedule_is_a_prefix_of_a_longer_one() {
    let short = schedule(7, 3, MINUTE, &[FaultType::Kill]);
    let long = schedule(7, 3, 2 * MINUTE, &[FaultType::Kill]);
    assert!(long.len() > short.len());
    assert_eq!(short, long[..short.len()]);
}

#[test]
fn faults_of_a_sequence_do_not_overlap_and_all_end_within_the_run() {
    for seed in 0..200 {
        let faults = schedule(seed, 5, MINUTE, &FaultType::ALL);
        for of_links in [false, true] {
            let sequence: Vec<&Fault> =
                faults.iter().filter(|fault| fault.action.kind().targets_links() == of_links).collect();
            assert!(sequence.len() >= 10, "seed {seed}: only {} faults", sequence.len());
            for pair in sequence.windows(2) {
                assert!(pair[0].end() + Duration::from_millis(GAP_MS.start) <= pair[1].at, "seed {seed}: {pair:?}");
            }
        }
        assert!(faults.is_sorted_by_key(|fault| fault.at), "seed {seed}");
        assert!(faults.iter().all(|fault| fault.end() <= MINUTE), "seed {seed}");
        assert!(faults.iter().all(|fault| !matches!(fault.victim, Victim::Node(node) if node >= 5)), "seed {seed}");
    }
}

#[test]
fn processes_and_links_are_broken_at_the_same_time() {
    let faults = schedule(1, 3, MINUTE, &FaultType::ALL);
    let overlap = |a: &Fault, b: &Fault| a.at < b.end() && b.at < a.end();
    let pairs = faults.iter().enumerate().flat_map(|(at, a)| faults[at + 1..].iter().map(move |b| (a, b)));
    assert!(pairs.into_iter().any(|(a, b)| overlap(a, b)), "{faults:?}");
}

#[test]
fn leaders_single_nodes_and_all_nodes_are_hit_by_the_chosen_kind_only() {
    for kind in FaultType::ALL {
        let faults: Vec<Fault> = (0..20).flat_map(|seed| schedule(seed, 3, MINUTE, &[kind])).collect();
        assert!(faults.iter().all(|fault| fault.action.kind() == kind), "{kind}");
        assert!(faults.iter().any(|fault| fault.victim == Victim::Leader), "{kind}");
        assert!(faults.iter().any(|fault| matches!(fault.victim, Victim::Node(_))), "{kind}");
        let all = faults.iter().any(|fault| fault.victim == Victim::All);
        assert_eq!(all, !matches!(kind, FaultType::OneWay | FaultType::Bridge), "{kind}");
    }
}

#[test]
fn every_enabled_kind_occurs() {
    let faults: Vec<Fault> = (0..3).flat_map(|seed| schedule(seed, 5, MINUTE, &FaultType::ALL)).collect();
    for kind in FaultType::ALL {
        assert!(faults.iter().any(|fault| fault.action.kind() == kind), "{kind}");
    }
    for abrupt in [false, true] {
        assert!(faults.iter().any(|fault| fault.action == FaultAction::Partition { size: 2, abrupt }), "{abrupt}");
    }
    assert!(
        faults.iter().all(|fault| !matches!(fault.action, FaultAction::Partition { size: 3.., .. })),
        "at most half of the nodes"
    );
}

#[test]
fn a_run_too_short_for_a_fault_has_none() {
    assert_eq!(schedule(1, 3, Duration::from_secs(1), &FaultType::ALL), []);
}

/// If this test has to change, seeds in old bug reports no longer reproduce their schedules.
#[test]
fn a_known_seed_gives_a_known_schedule() {
    let first = schedule(42, 3, MINUTE, &[FaultType::Kill, FaultType::Pause])[0];
    assert_eq!(
        (first.at, first.action, first.victim, first.length.as_millis()),
        (LEAD_IN, FaultAction::Pause, Victim::Leader, 1_612)
    );
    let of_links = schedule(
        42,
        3,
        MINUTE,
        &[FaultType::Partition, FaultType::OneWay, FaultType::Bridge, FaultType::Slow, FaultType::Break],
    );
    let fault = |at, length, action, victim| Fault { at: ms(at), length: ms(length), action, victim };
    let expected = [
        fault(1_500, 1_097, FaultAction::Slow { delay: ms(26) }, Victim::Node(0)),
        fault(4_095, 390, FaultAction::Slow { delay: ms(57) }, Victim::Leader),
        fault(6_307, 1_830, FaultAction::Partition { size: 1, abrupt: false }, Victim::Leader),
    ];
    assert_eq!(of_links[..3], expected);
}

#[test]
fn a_planned_stop_hits_one_node() {
    let faults = schedule(1, 3, 10 * MINUTE, &[FaultType::Stop]);
    assert!(!faults.is_empty());
    assert!(faults.iter().all(|fault| fault.action == FaultAction::Stop && fault.victim != Victim::All));
}
