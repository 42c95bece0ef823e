use super::DisruptionKind::{EtcdTimeout, NativeUnknown, RedisUnanswered, RedisUnknown, SubscriberClosed};
use super::*;

/// Twenty seconds of a healthy node, with ten samples in each.
fn healthy() -> Vec<NodeSample> {
    let sample = |tenth: u64| {
        let at = Duration::from_millis(100 * tenth);
        NodeSample { at, uptime: at, level: 3, can_drain: true, term: 1, applied: 100 + tenth, reaches_leader: true }
    };
    (0..200).map(sample).collect()
}

/// The samples of a node that changes from the eighth second on.
fn changed(change: fn(&mut NodeSample)) -> Vec<NodeSample> {
    let mut samples = healthy();
    for sample in &mut samples[80..] {
        change(sample);
    }
    samples
}

/// Judges a disruption that ends at 10 s, after so many seconds.
fn judge(kind: DisruptionKind, seconds: u64, own: Vec<NodeSample>) -> Option<Excuse> {
    judge_with_stops(kind, seconds, own, &[])
}

fn judge_with_stops(kind: DisruptionKind, seconds: u64, own: Vec<NodeSample>, stops: &[PlannedStop]) -> Option<Excuse> {
    let during = Duration::from_secs(10 - seconds)..Duration::from_secs(10);
    let findings = check(&[Disruption { kind, node: 0, during }], &[own, healthy()], stops);
    let excuse = findings.unknown.keys().chain(findings.closed.keys()).next().copied();
    assert_eq!(findings.violations.is_empty(), excuse.is_some());
    excuse
}

#[test]
fn only_a_node_that_cannot_follow_the_log_may_time_out_or_close_subscribers() {
    for kind in [RedisUnknown, EtcdTimeout, SubscriberClosed] {
        assert_eq!(judge(kind, 5, healthy()), None);
        assert_eq!(judge(kind, 5, changed(|sample| sample.applied = 180)), Some(Excuse::Behind));
        assert_eq!(judge(kind, 5, changed(|sample| sample.applied -= 20)), Some(Excuse::Behind));
        assert_eq!(judge(kind, 5, changed(|sample| sample.reaches_leader = false)), Some(Excuse::Behind));
        assert_eq!(judge(kind, 5, changed(|sample| sample.at += 2 * GAP_MAX)), Some(Excuse::Behind));
    }
}

#[test]
fn an_election_excuses_only_a_timeout() {
    let elected = || changed(|sample| sample.term = 2);
    assert_eq!(judge(RedisUnknown, 5, elected()), Some(Excuse::Behind));
    assert_eq!(judge(RedisUnknown, 3, elected()), None);
    assert_eq!(judge(SubscriberClosed, 5, elected()), None);
}

#[test]
fn a_restart_or_an_old_level_excuses_an_early_unknown() {
    assert_eq!(judge(RedisUnknown, 1, changed(|sample| sample.uptime = Duration::ZERO)), Some(Excuse::Stopped));
    assert_eq!(judge(RedisUnknown, 1, changed(|sample| sample.level = 2)), Some(Excuse::LowLevel));
}

#[test]
fn a_new_process_is_judged_only_from_its_first_sample_on() {
    let mut restarted = changed(|sample| sample.uptime -= Duration::from_secs(8));
    assert_eq!(judge(RedisUnknown, 1, restarted.clone()), None);
    restarted.drain(80..95);
    assert_eq!(judge(RedisUnknown, 1, restarted), Some(Excuse::Stopped));
}

#[test]
fn a_subscriber_is_judged_even_if_it_came_before_the_first_sample() {
    let sampled_late = healthy().split_off(20);
    assert_eq!(judge(SubscriberClosed, 9, sampled_late), None);
}

/// A stop of the first node from 9 s to 11 s.
fn planned_stop() -> PlannedStop {
    let during = Duration::from_secs(9)..Duration::from_secs(11);
    PlannedStop { node: 0, during, excuses_old_release: false, overlaps_fault: false }
}

/// Judges a disruption at a node that answers no STATUS after 9 s. `change` applies to all samples.
fn judge_stop(kind: DisruptionKind, stop: PlannedStop, change: fn(&mut NodeSample)) -> Option<Excuse> {
    let mut own = healthy();
    own.truncate(90);
    for sample in &mut own {
        change(sample);
    }
    judge_with_stops(kind, 1, own, &[stop])
}

#[test]
fn an_unknown_outcome_at_a_planned_stop_needs_another_cause() {
    for kind in [RedisUnknown, NativeUnknown, RedisUnanswered, EtcdTimeout] {
        assert_eq!(judge_stop(kind, planned_stop(), |_| {}), None);
        assert_eq!(judge_stop(kind, planned_stop(), |sample| sample.level = 2), Some(Excuse::LowLevel));
        assert_eq!(judge_stop(kind, planned_stop(), |sample| sample.applied = 100), Some(Excuse::Behind));
        let overlapped = PlannedStop { overlaps_fault: true, ..planned_stop() };
        assert_eq!(judge_stop(kind, overlapped, |_| {}), Some(Excuse::OtherFault));
    }
}

#[test]
fn a_planned_stop_excuses_only_the_subscribers_of_its_node_and_time() {
    let judge = |stop| judge_with_stops(SubscriberClosed, 5, healthy(), &[stop]);
    assert_eq!(judge(planned_stop()), Some(Excuse::Drained));
    assert_eq!(judge(PlannedStop { node: 1, ..planned_stop() }), None);
    for from in [2, 11] {
        let during = Duration::from_secs(from)..Duration::from_secs(from + 2);
        assert_eq!(judge(PlannedStop { during, ..planned_stop() }), None);
    }
}

#[test]
fn an_old_release_is_excused_only_if_the_run_allows_it() {
    let removal = || PlannedStop { excuses_old_release: true, ..planned_stop() };
    assert_eq!(judge_stop(RedisUnknown, removal(), |_| {}), None);
    assert_eq!(judge_stop(RedisUnknown, removal(), |sample| sample.can_drain = false), Some(Excuse::OldRelease));
    assert_eq!(judge_stop(RedisUnknown, planned_stop(), |sample| sample.can_drain = false), None);
}

#[test]
fn a_native_unknown_is_ignored_outside_planned_stops() {
    let during = Duration::from_secs(5)..Duration::from_secs(6);
    let findings = check(&[Disruption { kind: NativeUnknown, node: 0, during }], &[healthy()], &[planned_stop()]);
    assert!(findings.violations.is_empty() && findings.unknown.is_empty());
}
