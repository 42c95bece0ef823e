//! The `status`, `ping` and `check` commands.

use crate::fake::{Act, FakeNode, dead_endpoint, response, version};
use crate::program::{code, command, objects, run, run_to_timeout};
use apexkv_client::protocol::Status;
use apexkv_client::testing::MemoryNode;
use serde_json::json;

#[test]
fn status_shows_every_endpoint_including_unreachable_ones() {
    let node = FakeNode::always(response(
        Status::Ok,
        br#"{"role":"leader","term":3,"leader":null,"disk_bytes":1572864,"uptime_ms":61000}"#,
    ));
    let dead = dead_endpoint();
    let both = format!("{},{dead}", node.endpoint);
    let output = run(&both, &["status"]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!((code(&output), lines.len()), (0, 3), "{text}");
    assert!(lines[1].contains("leader") && lines[1].contains("1.5MiB") && lines[1].contains("61s"), "{text}");
    assert!(lines[2].starts_with(&dead) && lines[2].contains("unreachable"), "{text}");

    let output = run(&both, &["status", "-o", "json"]);
    let objects = objects(&output);
    assert_eq!((objects.len(), &objects[0]["node"]["term"], &objects[1]["ok"]), (2, &json!(3), &json!(false)));
    assert_eq!(code(&run(&dead, &["status"])), 4);
}

#[test]
fn status_finds_all_nodes_from_any_one_endpoint() {
    let other =
        FakeNode::always(response(Status::Ok, br#"{"id":"b:1","role":"follower","trouble":"Its disk is full."}"#));
    let peers = format!(r#"[{{"id":"b:1","client_addr":"{}"}},{{"id":"c:1","client_addr":null}}]"#, other.endpoint);
    let node = FakeNode::always(response(
        Status::Ok,
        format!(r#"{{"id":"a:1","role":"leader","term":1,"peers":{peers}}}"#).as_bytes(),
    ));
    let output = run(&node.endpoint, &["status"]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let lines: Vec<&str> = text.lines().skip(1).collect();
    assert_eq!((code(&output), lines.len()), (0, 4), "{text}");
    assert!(
        lines[0].contains("leader") && lines[1].starts_with(&other.endpoint) && lines[1].contains("follower"),
        "{text}"
    );
    assert!(lines[2].starts_with("c:1") && lines[2].contains("unreachable"), "{text}");
    assert_eq!(lines[3], format!("{}: Its disk is full.", other.endpoint));
}

#[test]
fn wait_leader_returns_when_a_leader_serves_or_on_timeout() {
    let node = MemoryNode::start().expect("a free port");
    let output = run(&node.endpoint(), &["status", "--wait-leader", "10s"]);
    assert!(code(&output) == 0 && String::from_utf8_lossy(&output.stdout).contains("leader"), "{output:?}");
    let leaderless = FakeNode::start(|frame, _| match frame[0] {
        8 => Act::Send(response(Status::Ok, b"{}")),
        _ => Act::Send(response(Status::NotLeader, b"")),
    });
    let output = run(&leaderless.endpoint, &["status", "--wait-leader", "300ms"]);
    assert_eq!((code(&output), output.stdout.len()), (4, 0), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("not the leader, and knows no leader"), "{output:?}");
}

#[test]
fn without_a_quorum_the_error_says_how_many_nodes_are_alive() {
    let status =
        br#"{"quorum":{"voters":3,"live":1,"needed":2,"text":"3 voters, 1 live, 2 needed: nothing can be written"}}"#;
    let alone = FakeNode::start(|frame, _| match frame[0] {
        8 => Act::Send(response(Status::Ok, status)),
        _ => Act::Send(response(Status::NotLeader, b"")),
    });
    let output = run_to_timeout(&alone.endpoint, &["get", "k"]);
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        code(&output) == 4 && text.contains("no leader: 3 voters, 1 live, 2 needed") && text.contains("--max-age"),
        "{text}"
    );
}

#[test]
fn colours_are_for_terminals_that_want_them() {
    let node = MemoryNode::start().expect("a free port");
    for (variable, coloured) in [("CLICOLOR_FORCE", true), ("NO_COLOR", false), ("TERM", false)] {
        let output = command(&node.endpoint()).arg("status").env(variable, "1").output().expect("the binary starts");
        assert_eq!(output.stdout.contains(&0x1b), coloured, "{variable}: {output:?}");
    }
}

#[test]
fn ping_prints_the_round_trip_to_the_first_that_answers() {
    let node = FakeNode::start(|frame, _| Act::Send(response(Status::Ok, &frame[9..])));
    let output = run(&format!("{},{}", dead_endpoint(), node.endpoint), &["ping"]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(code(&output), 0);
    assert!(text.trim_end().strip_suffix("us").is_some_and(|number| number.parse::<u64>().is_ok()), "{text}");
    assert_eq!(code(&run(&dead_endpoint(), &["ping"])), 4);
}

/// A node that stores one key, or drops every write if `forgets` is set.
fn one_key_node(forgets: bool) -> FakeNode {
    let mut stored: Option<Vec<u8>> = None;
    let mut index = 0u64;
    FakeNode::start(move |frame, _| {
        index += 1;
        let key_length = frame[1] as usize;
        Act::Send(match (frame[0], &stored) {
            (1, _) => {
                stored = (!forgets).then(|| [&index.to_le_bytes()[..], &frame[9 + key_length..]].concat());
                version(index)
            }
            (2, Some(stored)) => response(Status::Ok, &stored[8..]),
            (5, Some(stored)) => response(Status::Ok, stored),
            (3, Some(_)) => {
                stored = None;
                version(index)
            }
            _ => response(Status::NotFound, b""),
        })
    })
}

#[test]
fn check_passes_on_a_store_and_fails_on_one_that_forgets() {
    let output = run(&one_key_node(false).endpoint, &["check"]);
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!((code(&output), text.lines().count()), (0, 6), "{text}");
    assert!(text.contains("check passed"), "{text}");
    let output = run(&one_key_node(true).endpoint, &["check", "-o", "json"]);
    assert_eq!(code(&output), 1);
    assert_eq!(objects(&output).last().map(|last| last["ok"].clone()), Some(json!(false)));
}
