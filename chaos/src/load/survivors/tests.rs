use super::DisruptionKind::{EtcdTimeout, RedisUnknown, SubscriberClosed};
use super::*;

/// Twenty seconds of a healthy node, with ten samples in each.
fn healthy() -> Vec<NodeSample> {
    let sample = |tenth: u64| {
        let at = Duration::from_millis(100 * tenth);
        NodeSample { at, uptime: at, level: 3, term: 1, applied: 100 + tenth, reaches_leader: true }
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
    let during = Duration::from_secs(10 - seconds)..Duration::from_secs(10);
    let findings = check(&[Disruption { kind, node: 0, during }], &[own, healthy()]);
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
