use super::*;

fn address(node: u32) -> NodeAddress {
    NodeAddress { name: format!("node{node}:1"), resolved: ([127, 0, 0, 1], 1).into() }
}

fn report(cluster: u128, node: u32, term: u64, service: Service) -> Report {
    Report { cluster, node: NodeId(node), process: node.into(), term, applied: 10 * term, service, members: Vec::new() }
}

#[test]
fn late_and_foreign_reports_count_only_after_an_outage() {
    let now = Instant::now();
    let mut view = ClusterView::new(now);
    view.learn(&report(1, 2, 5, Service::Attachments), &address(2), true, now);
    let route = view.route.clone();
    view.learn(&report(1, 1, 4, Service::Attachments), &address(1), true, now);
    view.learn(&report(1, 3, 9, Service::None), &address(3), true, now);
    view.learn(&report(2, 1, 9, Service::Attachments), &address(1), true, now);
    view.learn_of_old_node(&address(3), now);
    assert_eq!((&view.route, view.progress.committed.load(Relaxed)), (&route, 50));

    view.lose(NodeId(2));
    view.tick(now + SILENCE_MAX, SILENCE_MAX);
    view.learn(&report(2, 1, 1, Service::Attachments), &address(1), false, now);
    assert_eq!(view.route.target, Target::Outage);
    view.learn(&report(2, 1, 1, Service::Attachments), &address(1), true, now);
    assert_eq!(
        view.route,
        Route { target: Target::Leader(address(1)), cluster: Some(2), term: 1, outages: 1, drain: Drain::Off }
    );
    assert_eq!(view.progress.committed.load(Relaxed), 10);
}

#[test]
fn connections_are_relayed_only_while_the_leader_is_too_old() {
    let now = Instant::now();
    let mut view = ClusterView::new(now);
    view.learn_of_old_node(&address(1), now);
    assert_eq!(view.route.target, Target::Plain(address(1)));
    view.learn(&report(1, 2, 5, Service::Attachments), &address(2), true, now);
    view.lose(NodeId(2));
    view.learn_of_old_node(&address(1), now);
    assert_eq!(view.route.target, Target::Unknown);
    view.learn(&report(1, 3, 6, Service::Plain), &address(3), true, now);
    assert_eq!(view.route.target, Target::Plain(address(3)));
}

#[test]
fn served_attachments_postpone_an_outage() {
    let now = Instant::now();
    let mut view = ClusterView::new(now);
    view.progress.is_served.store(true, Relaxed);
    view.tick(now + SILENCE_MAX, SILENCE_MAX);
    assert_eq!(view.route.target, Target::Unknown);
    view.tick(now + 2 * SILENCE_MAX, SILENCE_MAX);
    assert_eq!(view.route.target, Target::Outage);
}

#[test]
fn only_a_later_term_from_the_same_process_shows_that_a_leader_has_not_crashed() {
    let now = Instant::now();
    let mut view = ClusterView::new(now);
    for node in 1..=4 {
        view.learn(&report(1, node, node.into(), Service::Attachments), &address(node), true, now);
    }
    view.learn(&report(1, 1, 2, Service::None), &address(1), true, now);
    view.learn(&report(1, 2, 2, Service::None), &address(2), true, now);
    view.learn(&Report { process: 99, ..report(1, 3, 4, Service::None) }, &address(3), true, now);
    assert_eq!([1, 2, 3].map(|term| view.may_have_crashed(term)), [false, true, true]);
}

#[test]
fn a_balancer_that_passes_no_more_reports_is_left_within_the_term() {
    let began = Instant::now();
    let mut view = ClusterView::new(began);
    let mut target_after = |second, balancer| {
        let now = began + Duration::from_secs(second);
        view.learn(&report(1, 1, 5, Service::Attachments), &address(balancer), true, now);
        view.route.target.clone()
    };
    for second in 0..10 {
        target_after(second, 8);
        assert_eq!(target_after(second, 9), Target::Leader(address(8)));
    }
    assert_eq!(target_after(9 + SILENCE_MAX.as_secs(), 9), Target::Leader(address(9)));
}
