//! A node started without the root secret must not let clients bypass the leader's authentication.

use crate::harness::redis::Reply;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};

const ROOT: &str = "the-secret-of-root-of-more-than-32-bytes";

#[test]
fn a_follower_without_the_root_secret_serves_no_subscriber_while_the_leader_has_one() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    let file = cluster.scratch().join("root.secret");
    std::fs::write(&file, ROOT).expect("the scratch directory is writable");
    let without = cluster.nodes[0].flags.len();
    for node in &mut cluster.nodes {
        node.flags.extend(["--root-secret-file".to_owned(), file.display().to_string()]);
        node.root = Some(ROOT.into());
    }
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let open = &mut cluster.nodes[(leader + 1) % 3];
    open.stop();
    open.flags.truncate(without);
    open.root = None;
    open.start();
    open.wait_ready();

    let mut redis = open.redis();
    for command in ["SUBSCRIBE news", "PSUBSCRIBE *"] {
        let reply = redis.run(command);
        let names_remedy = matches!(&reply, Reply::Error(text) if text.contains("--root-secret-file"));
        assert!(reply.is_error("NOAUTH") && names_remedy, "{command}: {reply:?}");
    }
    assert!(redis.run("GET key").is_error("NOAUTH"));

    let [mut publisher, mut subscriber] = [leader, (leader + 2) % 3].map(|number| cluster.nodes[number].redis());
    for redis in [&mut publisher, &mut subscriber] {
        assert_eq!(redis.run(&format!("AUTH root {ROOT}")), Reply::ok());
    }
    subscriber.subscribe("news");
    assert_eq!(publisher.run("PUBLISH news hello"), Reply::Number(1), "only root listens");
    assert_eq!(subscriber.receive().expect("a message"), Reply::texts(&["message", "news", "hello"]));
}
