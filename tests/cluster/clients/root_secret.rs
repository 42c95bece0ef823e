//! A node started without the root secret must not let clients bypass the leader's authentication.

use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, wait_for};

const ROOT: &str = "the-secret-of-root-of-more-than-32-bytes";
/// The commands that no leader checks.
const ABOUT_THE_NODE: [&str; 5] =
    ["CLIENT LIST", "CLIENT KILL ID 999999", "CLIENT UNBLOCK 999999", "SLOWLOG GET", "CONFIG RESETSTAT"];

#[test]
fn a_node_shows_no_other_clients_until_it_has_caught_up_once() {
    let mut cluster = Cluster::for_redis(2, &[]);
    cluster.stop_all();
    cluster.nodes[0].start();
    let mut redis =
        wait_for("the client port opens", TIMEOUT, || Redis::connect(&cluster.nodes[0].client_address).ok());
    for command in ABOUT_THE_NODE.into_iter().skip(1).chain(["CONFIG SET set-max-intset-entries 1"]) {
        assert!(redis.run(command).is_error("NOLEADER "), "{command}");
    }
    let mut other = Redis::connect(&cluster.nodes[0].client_address).expect("the client port is open");
    assert_eq!(other.run("CLIENT SETNAME other"), Reply::ok());
    assert_eq!(redis.run("CLIENT SETNAME own"), Reply::ok());
    let names = |redis: &mut Redis| {
        let Reply::Text(list) = redis.run("CLIENT LIST") else { panic!("CLIENT LIST has no text") };
        [" name=own ", " name=other "].map(|name| list.contains(name))
    };
    assert_eq!(names(&mut redis), [true, false]);
    cluster.nodes[1].start();
    let is_served = |redis: &mut Redis| {
        ABOUT_THE_NODE.iter().all(|command| !matches!(redis.run(command), Reply::Error(_))).then_some(())
    };
    wait_for("the node learns that the cluster has no users", TIMEOUT, || is_served(&mut redis));
    assert_eq!(names(&mut redis), [true, true]);

    // A leader has caught up by definition. It still knows that after it has lost the majority.
    cluster.transfer_to(0);
    assert_eq!(redis.run("SET key value"), Reply::ok());
    cluster.nodes[1].kill();
    cluster.nodes[0].wait_status("steps down", |status| !status.leads());
    wait_for("the node serves its operator without a leader", TIMEOUT, || is_served(&mut redis));
}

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
    let etcd_address = format!("127.0.0.1:{}", cluster.spare_port(0));
    let open = &mut cluster.nodes[(leader + 1) % 3];
    open.stop();
    open.flags.truncate(without);
    open.flags.push(format!("--listen-etcd={etcd_address}"));
    open.root = None;
    open.start();
    open.wait_ready();

    let mut redis = open.redis();
    for command in ["SUBSCRIBE news", "PSUBSCRIBE *"].into_iter().chain(ABOUT_THE_NODE) {
        let reply = redis.run(command);
        let names_remedy = matches!(&reply, Reply::Error(text) if text.contains("--root-secret-file"));
        assert!(reply.is_error("NOAUTH") && names_remedy, "{command}: {reply:?}");
    }
    assert!(redis.run("GET key").is_error("NOAUTH"));
    for path in ["maintenance/snapshot", "maintenance/hashkv"] {
        let reply = apexkv_chaos::etcd::Client::new(&etcd_address, TIMEOUT).call(path, &serde_json::json!({}));
        assert!(format!("{reply:?}").contains("--root-secret-file"), "{path}: {reply:?}");
    }

    let [mut publisher, mut subscriber] = [leader, (leader + 2) % 3].map(|number| cluster.nodes[number].redis());
    for redis in [&mut publisher, &mut subscriber] {
        assert_eq!(redis.run(&format!("AUTH root {ROOT}")), Reply::ok());
    }
    subscriber.subscribe("news");
    assert_eq!(publisher.run("PUBLISH news hello"), Reply::Number(1), "only root listens");
    assert_eq!(subscriber.receive().expect("a message"), Reply::texts(&["message", "news", "hello"]));
}
