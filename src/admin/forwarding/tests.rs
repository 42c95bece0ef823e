use super::*;

#[test]
fn only_a_link_that_is_offered_and_down_is_a_failure() {
    let link = |state| LeaderLink { leader: "a:1".to_owned(), state };
    let down = link(LinkState::Down("connection reset".to_owned()));
    assert_eq!(down.failure().as_deref(), Some("no forwarding link to the leader a:1: connection reset"));
    assert_eq!(down.json(), json!({ "leader": "a:1", "state": "down", "cause": "connection reset" }));
    for (state, name) in [(LinkState::Up, "up"), (LinkState::Unsupported, "unsupported")] {
        let link = link(state);
        assert_eq!((link.failure(), link.json()), (None, json!({ "leader": "a:1", "state": name, "cause": null })));
    }
}
