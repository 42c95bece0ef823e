//! A Redis connection either works, or ends in a way from which its library recovers.

use super::users::start_protected;
use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Reply, assert_closed, is_closed};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_client::user::{Grant, Hash, User};
use apexkv_kit::redis::open_socket;
use apexkv_kit::wait_until;
use std::io::{Read, Write};
use std::time::Instant;

#[test]
fn a_revocation_closes_exactly_the_connections_that_no_longer_work() {
    let cluster = start_protected(Cluster::new(3).with_flags(&LONG_REDIS_TIMEOUTS));
    let grants = [b"kept/", b"lost/"].into_iter().filter_map(|prefix| Grant::named("read-write", prefix)).collect();
    let mut user = User { secrets: vec![Hash::of(b"new"), Hash::of(b"old")], grants, ..User::default() };
    let version = cluster.client(TIMEOUT).put_user("shop", 0, &user).expect("root may");
    let mut revoked = Vec::new();
    let mut working = Vec::new();
    for node in &cluster.nodes {
        node.wait_status("knows the user", |status| status.number("applied_index") >= version);
        let connect = |secret: &str, command: &str| {
            let mut redis = node.redis();
            assert_eq!(redis.run(&format!("AUTH shop {secret}")), Reply::ok());
            assert!(!redis.run(command).is_error(""), "{command}");
            redis
        };
        let mut blocked = connect("old", "PING");
        blocked.send(&["BLPOP kept/queue 0"]).expect("the connection is open");
        let mut idle = connect("new", "GET lost/key");
        // CLIENT LIST shows the flag `b` already during the first attempt, which a revocation would refuse.
        wait_until("the client waits", || idle.wire("INFO clients").contains("blocked_clients:1"));
        revoked.extend([
            blocked,
            connect("old", "PING"),
            connect("old", "SUBSCRIBE kept/news"),
            connect("new", "PSUBSCRIBE lost/*"),
        ]);
        working.extend([idle, connect("new", "SUBSCRIBE kept/news")]);
    }
    user.secrets.pop();
    user.grants.pop();
    cluster.client(TIMEOUT).put_user("shop", version, &user).expect("root may");
    revoked.into_iter().for_each(assert_closed);
    for mut redis in working {
        assert!(!redis.run("PING").is_error(""));
    }
}

#[test]
fn a_connection_whose_command_races_with_a_revocation_is_closed_too() {
    let cluster = start_protected(Cluster::new(3).with_flags(&LONG_REDIS_TIMEOUTS));
    let mut root = cluster.client(TIMEOUT);
    let mut user = User { grants: Grant::named("read-write", b"").into_iter().collect(), ..User::default() };
    let mut version = 0;
    let mut set_secret = |round: u32| {
        user.secrets = vec![Hash::of(round.to_string().as_bytes())];
        version = root.put_user("shop", version, &user).expect("root may");
        for node in &cluster.nodes {
            node.wait_status("knows the secret", |status| status.number("applied_index") >= version);
        }
    };
    let is_refusal = |reply: &Reply| reply.is_error("NOPERM") || reply.is_error("OVERLOAD the permissions");
    set_secret(0);
    for round in 0..5 {
        std::thread::scope(|scope| {
            for node in &cluster.nodes {
                for command in ["GET key", "INCR count", "BLPOP queue 0.001"] {
                    let mut redis = node.redis();
                    assert_eq!(redis.run(&format!("AUTH shop {round}")), Reply::ok());
                    scope.spawn(move || {
                        let args: Vec<&str> = command.split(' ').collect();
                        let began = Instant::now();
                        while began.elapsed() < TIMEOUT {
                            match redis.call(&args) {
                                Ok(reply) if is_refusal(&reply) => return assert_closed(redis),
                                Ok(reply) => assert!(!reply.is_error(""), "{command}: {reply:?}"),
                                Err(error) => return assert!(is_closed(&error), "{command}: {error}"),
                            }
                        }
                        panic!("{command} is still served");
                    });
                }
            }
            set_secret(round + 1);
        });
    }
}

#[test]
fn without_a_leader_redis_py_gets_loading_unless_it_would_repeat_a_write() {
    let mut cluster = Cluster::for_redis(2, &["--redis-timeout", "3s"]);
    let leader = cluster.wait_leader().0;
    let connect = |library: &str| {
        let mut redis = cluster.nodes[1 - leader].redis();
        assert_eq!(redis.run(&format!("CLIENT SETINFO LIB-NAME {library}")), Reply::ok());
        redis
    };
    let mut workers = ["INCR count", "BRPOP queue 1", "SUBSCRIBE news"].map(|command| (connect("redis-py"), command));
    for (redis, _) in &mut workers {
        assert_eq!(redis.pipeline(&["SET key 1", "BRPOP queue 0.5"]), [Reply::ok(), Reply::Nil]);
    }
    let mut other = connect("ioredis");
    let mut login = connect("ioredis");
    let mut half_run = connect("redis-py");
    half_run.send_bytes(b"INCR count\r\nINCR co").expect("the connection is open");
    assert_eq!(half_run.next_wire(), ":1");

    cluster.nodes[leader].kill();
    cluster.nodes[1 - leader].wait_status("has no leader", |status| status.text("leader").is_empty());
    for (redis, command) in &mut workers {
        redis.send(&[*command, "PING"]).expect("the connection is open");
    }
    other.send(&["INCR count"]).expect("the connection is open");
    login.send(&["AUTH shop secret", "PING"]).expect("the connection is open");
    half_run.send_bytes(b"unt\r\n").expect("the connection is open");
    for (mut redis, command) in workers {
        assert!(redis.next_wire().starts_with("-LOADING NOLEADER "), "{command}");
        assert_closed(redis);
    }
    assert_closed(login);
    assert!(other.next_wire().starts_with("-NOLEADER "));
    assert!(half_run.next_wire().starts_with("-NOLEADER "));
}

#[test]
fn a_redis_client_may_pause_for_longer_than_the_limits_of_frames_and_stalls() {
    let cluster = Cluster::for_redis(2, &["--redis-timeout", "8s", "--request-timeout", "8s"]);
    let job = "j".repeat(100_000);
    let mut paused = Vec::new();
    for node in &cluster.nodes {
        let mut worker = node.redis();
        worker.pipeline(&vec![format!("RPUSH {} {job}", node.id); 150]);
        worker.send(&vec![format!("LPOP {}", node.id); 150]).expect("the connection is open");
        let mut sender = node.redis();
        sender.send_bytes(b"SET key").expect("the connection is open");
        paused.push((worker, sender));
    }
    // A native client has no such allowance, so its end shows that the limits have passed.
    let mut native = open_socket(&cluster.nodes[0].client_address).expect("the port is open");
    let mut frame = Vec::new();
    apexkv_client::protocol::encode_request(
        &mut frame,
        apexkv_client::protocol::Command::Set,
        b"key",
        &[&vec![0; 800_000]],
    );
    native.write_all(&frame[..frame.len() - 1]).expect("the connection is open");
    assert_eq!(native.read(&mut [0]).expect("the node closes the connection"), 0);
    for (mut worker, mut sender) in paused {
        for _ in 0..150 {
            let reply = worker.receive().expect("the connection stays open");
            assert!(reply == Reply::text(&job), "{reply:?}");
        }
        sender.send_bytes(b" value\r\n").expect("the connection is open");
        assert_eq!(sender.next_wire(), "+OK");
    }
}
