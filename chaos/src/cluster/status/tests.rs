use super::*;

fn status(role: &str, term: u64) -> NodeStatus {
    let text = format!(
        r#"{{"id":"localhost:8001","role":"{role}","term":{term},"leader":null,"applied_index":5,"pid":77,"new":[]}}"#
    );
    NodeStatus::parse(&text).expect("a good STATUS")
}

#[test]
fn the_used_fields_of_status_are_read() {
    let status = status("leader", 3);
    assert!(status.is_leader());
    assert_eq!((status.id.as_str(), status.term, status.leader, status.pid), ("localhost:8001", 3, None, Some(77)));
}

#[test]
fn an_object_without_a_required_field_is_refused() {
    for text in [
        "",
        "[]",
        "{}",
        r#"{"id":"a","role":"leader"}"#,
        r#"{"id":1,"role":"leader","term":1}"#,
        r#"{"id":"a","role":"leader","term":-1}"#,
    ] {
        assert_eq!(NodeStatus::parse(text), None, "{text}");
    }
}

#[test]
fn of_two_leaders_the_one_with_the_higher_term_is_chosen() {
    let answers = [status("leader", 3), status("follower", 4), status("leader", 4), status("candidate", 5)];
    let (node, found) = newest_leader(answers.into_iter().enumerate()).expect("there are leaders");
    assert_eq!((node, found.term), (2, 4));
    assert_eq!(newest_leader([status("follower", 9)].into_iter().enumerate()), None);
}

#[test]
fn releases_drain_from_0_4_0_on() {
    for (version, can_drain) in [("0.3.0", false), ("0.4.0", true), ("0.10.0", true)] {
        let text = format!(r#"{{"id":"a","role":"leader","term":1,"version":"{version}"}}"#);
        assert_eq!(NodeStatus::parse(&text).expect("a good STATUS").can_drain, can_drain, "{version}");
    }
}
