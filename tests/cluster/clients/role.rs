//! The role that a node reports to Redis clients, with and without `--redis-role master`.

use crate::harness::Cluster;
use crate::harness::node::Node;
use crate::harness::redis::Reply;

/// The role in HELLO, in INFO, in ROLE, and INFO's `raft_role`.
fn roles(node: &Node) -> [String; 4] {
    let replies = node.redis().pipeline(&["HELLO 2", "INFO replication", "ROLE"]);
    let [Reply::List(hello), Reply::Text(info), Reply::List(role)] = &replies[..] else { panic!("{replies:?}") };
    let text = |reply: Option<&Reply>| if let Some(Reply::Text(text)) = reply { text.clone() } else { String::new() };
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default().to_owned();
    [
        text(hello.iter().skip_while(|part| **part != Reply::text("role")).nth(1)),
        field("role:"),
        text(role.first()),
        field("raft_role:"),
    ]
}

#[test]
fn with_the_flag_a_follower_calls_itself_master_and_still_tells_its_raft_role() {
    let mut cluster = Cluster::for_redis(3, &[]);
    let (leader, _) = cluster.wait_leader();
    let (flagged, plain) = ((leader + 1) % 3, (leader + 2) % 3);
    let (leading, following) = (["master", "master", "master", "leader"], ["replica", "slave", "slave", "follower"]);
    assert_eq!(roles(&cluster.nodes[leader]), leading);
    assert_eq!(roles(&cluster.nodes[plain]), following);

    let sentinel = ["--listen-sentinel".to_owned(), format!("127.0.0.1:{}", cluster.spare_port(0))];
    let node = &mut cluster.nodes[flagged];
    node.stop();
    node.flags.extend(["--redis-role", "master"].map(str::to_owned).into_iter().chain(sentinel));
    let (code, said) = node.start_expecting_exit();
    assert!(code == Some(2) && said.contains("--redis-role") && said.contains("--listen-sentinel"), "{code:?} {said}");
    node.flags.truncate(node.flags.len() - 2);
    node.start();
    node.wait_ready();
    assert_eq!(roles(node), ["master", "master", "slave", "follower"]);
    assert_eq!(node.redis().run("SET key value"), Reply::ok());

    cluster.transfer_to(flagged);
    assert_eq!(roles(&cluster.nodes[flagged]), leading);
    cluster.nodes[leader].wait_status("follows", |status| !status.leads());
    assert_eq!(roles(&cluster.nodes[leader]), following);
}
