use super::*;

#[test]
fn a_follower_that_poses_as_master_still_tells_its_raft_role() {
    let facts = NodeInfo { leader: Some("a:1".to_owned()), ..NodeInfo::default() };
    let start = "role:slave\r\nmaster_host:a\r\nmaster_port:1\r\nmaster_link_status:up\r\n";
    let end = "connected_slaves:0\r\nmaster_repl_offset:0\r\n";
    assert_eq!(replication(&facts, false), format!("{start}{end}raft_role:follower\r\n"));
    assert_eq!(replication(&facts, true), format!("role:master\r\n{end}raft_role:follower\r\n"));
    assert_eq!(
        replication(&NodeInfo { leads: true, ..facts }, false),
        format!("role:master\r\n{end}raft_role:leader\r\n")
    );
}
