use super::*;

#[test]
fn a_client_address_resolves_to_its_node_id() {
    let status = json!({
        "id": "a:8001",
        "members": [{ "id": "a:8001", "number": 1 }, { "id": "b:8001" }, { "id": "c:8001" }, { "id": "b:9001" }],
        "peers": [{ "id": "b:8001", "client_addr": "proxy:1" }, { "id": "c:8001", "client_addr": null }],
    });
    let nodes = [("10.0.0.1:9001".to_owned(), Ok(status))];
    for (address, id) in
        [("10.0.0.1:9001", "a:8001"), ("a:9001", "a:8001"), ("proxy:1", "b:8001"), ("c:9001", "c:8001")]
    {
        assert_eq!(id_for_client_address(&nodes, address, NodeKind::Member), Some(id), "{address}");
    }
    for name in ["a:8001", "b:9001", "d:9001"] {
        assert_eq!(id_for_client_address(&nodes, name, NodeKind::Member), None, "{name} is an id, or unknown");
    }
    assert_eq!(
        id_for_client_address(&nodes, "a:9001", NodeKind::NewNode),
        None,
        "a guessed member address must not hide a new node's id"
    );
    assert_eq!(id_for_client_address(&nodes, "c:9001", NodeKind::NewNode), Some("c:8001"), "it asks to join");
}

#[test]
fn the_table_shows_members_and_joining_nodes() {
    let status = json!({
        "members": [
            {
                "number": 1,
                "id": "n1:8001",
                "state": "voter",
                "match_index": 51002,
                "heard_ms": 0,
                "reason": "votes, leads",
            },
            {
                "number": 3,
                "id": "n3:8001",
                "state": "voter",
                "match_index": 48120,
                "heard_ms": 41200,
                "reason": "silent for 41 s",
            },
            { "number": null, "id": "n9:8001", "state": "applicant", "reason": "asks to join" },
        ],
        "quorum": { "text": "2 voters, none may fail" },
    });
    let expected = "\
MEMBER   NO  STATE              LOG  HEARD
n1:8001   1  votes, leads     51002    now
n3:8001   3  silent for 41 s  48120    41s
n9:8001   -  asks to join         -      -
2 voters, none may fail";
    assert_eq!(table(&status).join("\n"), expected);
}
