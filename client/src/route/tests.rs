use super::*;

fn route(endpoints: &[&str]) -> Router {
    Router::new(endpoints.iter().map(|endpoint| (*endpoint).to_owned()).collect())
}

#[test]
fn a_redirect_is_followed_immediately_and_remembered() {
    let mut route = route(&["a:1", "b:1", "c:1"]);
    assert_eq!(route.redirected(Some("c:1")), Duration::ZERO);
    assert_eq!(route.target(), "c:1");
    route.succeeded();
    route.begin();
    assert_eq!(route.target(), "c:1");
}

#[test]
fn a_redirect_loop_causes_a_pause() {
    let mut route = route(&["a:1", "b:1"]);
    assert_eq!(route.redirected(Some("b:1")), Duration::ZERO);
    assert_eq!(route.redirected(Some("a:1")), PAUSE_MIN);
    let itself = route.target().to_owned();
    assert_eq!(
        route.redirected(Some(&itself)),
        Duration::ZERO,
        "a redirect to itself is ignored, so the other node is tried"
    );
}

#[test]
fn every_endpoint_is_asked_once_a_round_and_pauses_double_up_to_a_bound() {
    let mut route = route(&["a:1", "b:1", "c:1"]);
    let mut pauses = Vec::new();
    for _ in 0..6 {
        let mut round = Vec::new();
        loop {
            round.push(route.target().to_owned());
            let pause = route.redirected(None);
            if !pause.is_zero() {
                pauses.push(pause.as_millis());
                break;
            }
        }
        round.sort();
        assert_eq!(round, ["a:1", "b:1", "c:1"]);
    }
    assert_eq!(pauses, [5, 10, 20, 40, 50, 50]);
}

#[test]
fn a_dead_leader_outside_the_endpoints_is_forgotten() {
    let mut route = route(&["a:1", "b:1"]);
    route.redirected(Some("elsewhere:1"));
    route.succeeded();
    route.begin();
    assert_eq!(route.target(), "elsewhere:1");
    assert_eq!(route.failed(), Duration::ZERO);
    assert_eq!(route.target(), "b:1");
    assert_eq!(route.redirected(Some("elsewhere:1")), Duration::ZERO, "it has failed in this round");
    assert_eq!(route.target(), "a:1");
}

#[test]
fn a_busy_node_is_asked_again_before_another_one() {
    let mut route = route(&["a:1", "b:1"]);
    let mut targets = Vec::new();
    for _ in 0..4 {
        targets.push(route.target().to_owned());
        assert!(route.busy() >= PAUSE_MIN);
    }
    assert_eq!(targets, ["a:1", "a:1", "a:1", "b:1"]);
}
