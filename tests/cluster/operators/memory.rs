//! A node stays within its memory, and returns the memory that it no longer needs. `make memory-test` has larger cases,
//! and real cgroups.

use crate::comparison::client::{client, output_of};
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY};
use apexkv_kit::redis::{Redis, Reply};
use apexkv_kit::wait_until;
use std::assert_matches;

const LIMIT_KIB: u32 = 192 << 10;
/// Long keys fill the index with few writes.
const KEY_BYTES: usize = 60_000;

fn key(number: usize) -> String {
    format!("{number:0KEY_BYTES$}")
}

/// Returns the number of keys that were accepted.
fn fill(client: &mut Redis) -> usize {
    for number in 0..LIMIT_KIB as usize * 1024 / KEY_BYTES {
        let reply = client.run(&format!("SET {} value", key(number)));
        if reply != Reply::ok() {
            assert!(reply.is_error("OOM"), "{reply:?}");
            return number;
        }
    }
    panic!("the cluster has taken more keys than its smallest node can hold");
}

/// Starts nodes of which only the first has a limit. `option` is its letter for `ulimit`.
fn with_small_node(count: usize, option: char) -> Cluster {
    let mut cluster = Cluster::new(count).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS);
    cluster.nodes[0].memory_kib = Some((option, LIMIT_KIB));
    cluster.start_all();
    cluster.wait_all_upgraded();
    cluster
}

#[test]
fn a_node_without_address_space_refuses_producers_serves_the_rest_and_starts_again() {
    let mut cluster = with_small_node(1, 'v');
    let node = &mut cluster.nodes[0];
    let mut client = node.redis();
    assert_eq!(client.run("RPUSH jobs first second"), Reply::Number(2));
    let count = fill(&mut client);
    assert!(count > 200, "only {count} keys fit");
    let hungry = client.call(&["EVAL", "local t = {} for at = 1, 1e9 do t[at] = {at} end", "0"]).expect("a reply");
    assert!(matches!(&hungry, Reply::Error(text) if text.contains("than the node has free")), "{hungry:?}");
    assert_eq!(client.run("LPOP jobs"), Reply::text("first"));
    node.kill();
    node.start();
    node.wait_ready();
    let mut client = node.redis();
    assert_eq!(client.run(&format!("GET {}", key(count - 1))), Reply::text("value"));
    for number in 0..count / 2 {
        assert_eq!(client.run(&format!("DEL {}", key(number))), Reply::Number(1));
    }
    wait_until("writes to resume", || client.run("SET new value") == Reply::ok());
}

#[test]
fn a_leader_takes_no_more_than_its_smallest_voter_can_hold() {
    let mut cluster = with_small_node(2, 'd');
    cluster.transfer_to(1);
    wait_until("the limit of the follower", || cluster.nodes[1].metric("index_limit_bytes") >> 10 < LIMIT_KIB.into());
    let mut client = cluster.nodes[1].redis();
    // Three copies of this value exceed the follower's memory.
    let value = "x".repeat(64 << 20);
    let refused = client.call(&["SET", "first", &value]).expect("a reply");
    assert!(matches!(&refused, Reply::Error(text) if text.contains("a voter has too little")), "{refused:?}");
    let mut set_both = |mib: usize| {
        client.call(&["MSET", "first", &value[..mib << 20], "second", &value[..mib << 20]]).expect("a reply")
    };
    let refused = set_both(32);
    assert!(matches!(&refused, Reply::Error(text) if text.contains("its changes may take")), "{refused:?}");
    assert_eq!(set_both(13), Reply::ok(), "an entry may exceed an eighth of an empty follower's memory");
    fill(&mut client);
    cluster.wait_caught_up(1);
    assert!(cluster.nodes[0].is_running());
}

#[test]
fn the_memory_of_large_values_goes_back_to_the_system() {
    let cluster = Cluster::for_redis(1, &["--segment-bytes", "16MiB"]);
    let node = &cluster.nodes[0];
    let before = node.anonymous_bytes();
    let mut pool: Vec<Redis> = (0..12).map(|_| node.redis()).collect();
    for (number, client) in pool.iter_mut().enumerate() {
        let value = "x".repeat(if number == 0 { 12 << 20 } else { 4 << 20 });
        assert_eq!(client.call(&["SET", "report", &value]).expect("a reply"), Reply::ok());
    }
    // The values have 56 MiB. On a large machine, the arena of each connection keeps about 2 MiB.
    wait_until("the memory to be returned", || node.anonymous_bytes() < before + (36 << 20));
}

#[test]
fn exports_of_large_values_do_not_end_a_small_node() {
    let cluster = with_small_node(1, 'd');
    let mut redis = cluster.nodes[0].redis();
    for key in ["a", "b"] {
        assert_eq!(redis.run(&format!("SETRANGE {key} 16777215 x")), Reply::Number(16 << 20));
    }
    std::thread::scope(|scope| {
        for _ in 0..4 {
            let mut export = client(&cluster, &["export"]);
            scope.spawn(move || {
                let output = output_of(&mut export);
                assert!(output.code == Some(0) || output.err.contains("no memory to export"), "{}", output.err);
            });
        }
    });
    let alone = output_of(&mut client(&cluster, &["export"]));
    assert!(alone.code == Some(0) && alone.out.len() > 40 << 20, "{}", alone.err);
}

#[test]
fn the_pieces_in_a_reply_count_as_memory_of_the_command() {
    let cluster = Cluster::single(&["--command-memory", "16MiB", "--request-timeout", "600s"]);
    let mut redis = cluster.nodes[0].redis();
    redis.pipeline(&[format!("SET k {}", "v".repeat(1 << 20)), "SETRANGE k 0 x".to_owned()]);
    let reply = redis.run(&format!("MGET{}", " k".repeat(2_000)));
    assert_matches!(reply, Reply::Error(text) if text.contains("--command-memory"));
    assert_eq!(redis.run(&format!("WATCH{}", " k".repeat(2_000))), Reply::ok());
    assert_eq!(redis.pipeline(&["MULTI", "DEL k", "EXEC"])[2], Reply::List(vec![Reply::Number(1)]));
}

#[test]
fn repeated_arguments_count_as_memory_of_the_command() {
    let cluster = Cluster::single(&["--command-memory", "16MiB", "--request-timeout", "600s"]);
    let mut redis = cluster.nodes[0].redis();
    for command in ["SCRIPT EXISTS", "SUNIONSTORE result", "ZUNIONSTORE result 300000"] {
        let reply = redis.run(&format!("{command}{}", " n".repeat(300_000)));
        assert!(matches!(reply, Reply::Error(text) if text.contains("--command-memory")), "{command}");
    }
}

#[test]
fn a_request_with_more_arguments_than_the_free_memory_holds_is_refused() {
    let cluster = with_small_node(1, 'd');
    let mut redis = cluster.nodes[0].redis();
    for (command, count) in [("SUNION", 2_000_000), ("SUBSCRIBE", 700_000)] {
        let reply = redis.run(&format!("{command}{}", " n".repeat(count)));
        assert!(
            matches!(&reply, Reply::Error(text) if text.contains("too little free memory")),
            "{command}: {reply:?}"
        );
    }
    assert_eq!(redis.run(&format!("EXISTS{}", " n".repeat(100_000))), Reply::Number(0));
}
