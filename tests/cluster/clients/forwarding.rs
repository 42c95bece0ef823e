//! Redis clients connected to followers. They are served wherever Raft works, with their own permissions, and do not
//! block each other.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, is_closed, open_tls};
use crate::harness::tool::tool;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, wait_for};
use apexkv_client::user::{Grant, Hash, User};
use std::assert_matches;
use std::path::Path;
use std::thread;

const SECRET: &str = "the-secret-of-the-users-of-these-tests";

/// Three nodes, not yet started, that advertise client addresses at which nothing listens.
fn with_wrong_addresses() -> Cluster {
    let mut cluster = Cluster::new(3).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    for number in 0..3 {
        let closed = format!("127.0.0.1:{}", cluster.spare_port(number));
        cluster.nodes[number].advertise_client(closed);
    }
    cluster
}

/// Sends one request of each kind, on keys that begin with `prefix`.
fn assert_served(redis: &mut Redis, prefix: &str) {
    let exchanges = [
        ("SET @a 1", Reply::ok()),
        ("GET @a", Reply::text("1")),
        ("INCR @a", Reply::Number(2)),
        ("EVAL return(redis.call('INCR',KEYS[1])) 1 @a", Reply::Number(3)),
        ("KEYS @*", Reply::texts(&[&format!("{prefix}a")])),
        ("WATCH @a", Reply::ok()),
        ("MULTI", Reply::ok()),
        ("DEL @a", Reply::text("QUEUED")),
        ("EXEC", Reply::List(vec![Reply::Number(1)])),
    ];
    let (commands, expected): (Vec<_>, Vec<_>) =
        exchanges.into_iter().map(|(text, reply)| (text.replace('@', prefix), reply)).unzip();
    for (command, expected) in commands.iter().zip(&expected) {
        assert_eq!(redis.run(command), *expected, "{command}");
    }
    assert_eq!(redis.pipeline(&commands), expected);
}

fn message(channel: &str, text: &str) -> Reply {
    Reply::texts(&["message", channel, text])
}

#[test]
fn every_node_serves_and_counts_subscribers_although_the_advertised_addresses_are_wrong() {
    let mut cluster = with_wrong_addresses();
    cluster.start_all();
    for node in &cluster.nodes {
        node.wait_ready();
        assert_served(&mut node.redis(), "");
    }
    let mut subscribers: Vec<Redis> = cluster.nodes.iter().chain(&cluster.nodes).map(Node::redis).collect();
    subscribers.iter_mut().for_each(|subscriber| subscriber.subscribe("news"));
    let mut by_pattern: Vec<Redis> = cluster.nodes.iter().map(Node::redis).collect();
    by_pattern.iter_mut().for_each(|subscriber| drop(subscriber.run("PSUBSCRIBE n*")));
    let counted = |count| Reply::List(vec![Reply::text("news"), Reply::Number(count)]);
    for node in &cluster.nodes {
        let replies =
            node.redis().pipeline(&["PUBSUB NUMSUB news", "PUBSUB NUMPAT", "PUBSUB CHANNELS", "PUBLISH news hello"]);
        assert_eq!(
            replies,
            [counted(6), Reply::Number(1), Reply::texts(&["news"]), Reply::Number(9)],
            "at {}",
            node.id
        );
        for subscriber in &mut subscribers {
            assert_eq!(subscriber.receive().expect("a message"), message("news", "hello"));
        }
        for subscriber in &mut by_pattern {
            assert_eq!(subscriber.receive().expect("a message"), Reply::texts(&["pmessage", "n*", "news", "hello"]));
        }
    }
    subscribers.truncate(3);
    let mut redis = cluster.nodes[0].redis();
    wait_for("closed subscribers are not counted", TIMEOUT, || {
        (redis.run("PUBSUB NUMSUB news") == counted(3)).then_some(())
    });
}

#[test]
fn with_tls_followers_serve_users_with_their_own_permissions() {
    let mut cluster = with_wrong_addresses();
    cluster.certify(Path::new(env!("CARGO_BIN_EXE_apexkv")));
    let certs = cluster.scratch().join("certs");
    let made = tool(&["certs", "user", "certified", "--dir"], &certs);
    assert_eq!(made.code, Some(0), "{}", made.err);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let mut root = cluster.nodes[leader].client(TIMEOUT);
    let grants = Grant::named("read-write", b"own:").into_iter().collect();
    let user = User { secrets: vec![Hash::of(SECRET.as_bytes())], grants, ..User::default() };
    let versions = ["named", "certified"].map(|name| (name, root.put_user(name, 0, &user).expect("root may")));
    cluster.wait_caught_up(leader);
    let connect =
        |node: &Node, folder: &Path| Redis::over(open_tls(&node.client_address, folder).expect("the node listens"));
    let log_in = |node: &Node, name: &str, secret: &str| {
        let mut redis = connect(node, &certs);
        assert_eq!(redis.call(&["AUTH", name, secret]).expect("a reply"), Reply::ok());
        redis
    };
    let mut subscribers = Vec::new();
    for node in &cluster.nodes {
        let refusals = connect(node, &certs).pipeline(&["GET own:a", "AUTH named wrong", "GET own:a"]);
        assert!(
            refusals.iter().zip(["NOAUTH", "WRONGPASS", "NOAUTH"]).all(|(reply, code)| reply.is_error(code)),
            "{refusals:?}"
        );
        for mut redis in [log_in(node, "named", SECRET), connect(node, &certs.join("certified"))] {
            assert_served(&mut redis, "own:");
            let refusals = redis.pipeline(&[
                "GET foreign",
                "SET foreign 1",
                "INCR foreign",
                "PUBLISH foreign 1",
                "SUBSCRIBE foreign",
            ]);
            assert!(refusals.iter().all(|reply| reply.is_error("NOPERM")), "{refusals:?}");
            redis.subscribe("own:news");
            subscribers.push(redis);
        }
    }

    // Root subscribes too. Once its message has arrived at a node, the users' messages would also have been sent.
    let root_secret = String::from_utf8(cluster.nodes[0].root.clone().expect("it was made with the CA")).expect("text");
    let mut witnesses: Vec<Redis> = cluster.nodes.iter().map(|node| log_in(node, "root", &root_secret)).collect();
    witnesses.iter_mut().for_each(|witness| witness.subscribe("own:news"));
    let mut publisher = log_in(&cluster.nodes[leader], "root", &root_secret);
    assert_eq!(publisher.run("PUBLISH own:news before"), Reply::Number(9));
    for subscriber in subscribers.iter_mut().chain(&mut witnesses) {
        assert_eq!(subscriber.receive().expect("a message"), message("own:news", "before"));
    }
    for (name, version) in versions {
        root.put_user(name, version, &User { grants: Vec::new(), ..user.clone() }).expect("root may");
    }
    assert_matches!(publisher.run("PUBLISH own:news after"), Reply::Number(3..));
    for witness in &mut witnesses {
        assert_eq!(witness.receive().expect("a message"), message("own:news", "after"));
    }
    for subscriber in &mut subscribers {
        match subscriber.call(&["PING"]) {
            Ok(reply) => assert!(
                reply == Reply::texts(&["pong", ""]) || reply.is_error("NO"),
                "a revoked user receives {reply:?}"
            ),
            Err(error) => assert!(is_closed(&error), "{error}"),
        }
    }
}

#[test]
fn large_values_and_unread_replies_do_not_hold_up_other_clients_of_a_follower() {
    let cluster = Cluster::for_redis(3, &[]);
    let follower = &cluster.nodes[(cluster.wait_leader().0 + 1) % 3];
    let (mut neighbour, mut count) = (follower.redis(), 0);
    let mut serve_neighbour = || {
        count += 1;
        assert_eq!(neighbour.pipeline(&["INCR n", "GET n"]), [Reply::Number(count), Reply::Text(count.to_string())]);
    };
    // Every part differs, so that chunks cannot be swapped unnoticed.
    let value: String = (0..20 << 10).map(|number| format!("{number:01024}")).collect();
    let is_value = |reply: Reply| matches!(reply, Reply::Text(text) if text == value);
    thread::scope(|scope| {
        let large = scope.spawn(|| {
            let mut redis = follower.redis();
            assert_eq!(redis.call(&["SET", "large", &value]).expect("a reply"), Reply::ok());
            assert!(is_value(redis.run("GET large")), "GET returns another value");
        });
        while !large.is_finished() {
            serve_neighbour();
            thread::sleep(std::time::Duration::from_millis(5));
        }
    });

    // These replies fit into no socket buffer. The first one shows that the pipeline has started.
    let (mut slow, mut stuck) = (follower.redis(), follower.redis());
    for (redis, gets) in [(&mut slow, 1), (&mut stuck, 8)] {
        redis.send(&[vec!["EXISTS large"], vec!["GET large"; gets]].concat()).expect("the connection is open");
        assert_eq!(redis.receive().expect("a reply"), Reply::Number(1));
    }
    let mut subscriber = follower.redis();
    subscriber.subscribe("news");
    for number in 0..50 {
        serve_neighbour();
        assert_eq!(follower.redis().run(&format!("PUBLISH news {number}")), Reply::Number(1));
        assert_eq!(subscriber.receive().expect("a message"), message("news", &number.to_string()));
    }
    // The node may evict a client that does not read, but must not corrupt its reply.
    assert!(slow.receive().map_or_else(|error| is_closed(&error), is_value), "the slow client gets another value");
    drop(stuck);
    serve_neighbour();
}
