use super::*;

#[test]
fn a_narrow_table_leaves_out_columns_in_their_order() {
    let node = json!({
        "role": "leader",
        "term": 7,
        "leader": "localhost:9001",
        "commit_index": 123456,
        "keys": 9000,
        "version": "0.1.0",
    });
    let refused =
        Error::Usage("refused for a reason that is longer than any column of the table would ever be".to_owned());
    let nodes = [("localhost:9001".to_owned(), Ok(node)), ("localhost:9002".to_owned(), Err(refused))];
    let heads = |width: usize| table(&nodes, width)[0].text.clone();
    assert!(heads(usize::MAX).ends_with("UPTIME  VERSION"), "{}", heads(usize::MAX));
    assert!(heads(80).contains("COMMIT") && !heads(80).contains("VERSION") && heads(80).len() <= 80, "{}", heads(80));
    assert_eq!(heads(1), "ENDPOINT        ROLE    TERM  LEADER          COMMIT  KEYS  DISK");
    assert!(table(&nodes, 1)[2].text.ends_with("would ever be"), "a reason is never truncated");
}

#[test]
fn sizes_read_in_mebibytes() {
    assert_eq!(megabytes(0), "0.0MiB");
    assert_eq!(megabytes(3 << 19), "1.5MiB");
    assert_eq!(cell("term", &json!(7)), "7");
    assert_eq!(cell("leader", &Value::Null), "-");
}

#[test]
fn a_restore_is_advised_only_if_no_node_has_a_leader() {
    let survivor = json!({ "role": "follower", "problems": [{ "cause": "majority", "text": "Restore." }] });
    let mut nodes =
        vec![("a:1".to_owned(), Ok(json!({ "role": "waiting" }))), ("b:1".to_owned(), Ok(survivor.clone()))];
    assert_eq!(first_member(&nodes), Some(&survivor));
    assert_eq!(lost_majority(&nodes).as_deref(), Some("b:1: Restore."));
    nodes.push(("c:1".to_owned(), Ok(json!({ "role": "leader", "leader": "c:1" }))));
    assert_eq!(lost_majority(&nodes), None);
}

#[test]
fn the_newest_state_tells_the_last_backup_also_under_an_older_leader() {
    let follower = |applied: u64, is_current: bool, text: &str| {
        let backup = json!({ "is_current": is_current, "text": text });
        json!({ "applied_index": applied, "backup": backup })
    };
    let old_leader = json!({ "role": "leader", "applied_index": 10 });
    let nodes = [old_leader, follower(9, true, "newest"), follower(8, true, "lagging"), follower(9, false, "cut off")];
    assert_eq!(describe_backup(nodes.iter()).as_deref(), Some("newest"));
    assert_eq!(describe_backup(nodes[..1].iter()), None);
}
