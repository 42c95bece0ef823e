//! A node finds its limit on the memory, follows a change, and uses the memory. The nodes read the files of their
//! cgroup from a directory of the test, so the kernel enforces nothing.

use crate::harness::node::Node;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS};
use apexkv_kit::redis::{Redis, Reply};
use apexkv_kit::wait_until;
use std::fs;

fn write(cluster: &Cluster, name: &str, text: &str) {
    let path = cluster.scratch().join(name);
    fs::create_dir_all(path.parent().expect("a directory")).expect("the scratch directory is writable");
    let temporary = path.with_extension("tmp");
    fs::write(&temporary, text).expect("the scratch directory is writable");
    fs::rename(temporary, path).expect("the scratch directory is writable");
}

/// Returns a node that has not started. `membership` is its `/proc/self/cgroup`.
fn contained(membership: &str, flags: &[&str]) -> Cluster {
    let mut cluster = Cluster::new(1).with_flags(&LONG_REDIS_TIMEOUTS).with_flags(flags);
    write(&cluster, "proc/meminfo", "MemTotal: 16777216 kB\n");
    write(&cluster, "proc/self/cgroup", membership);
    let root = cluster.scratch().into();
    cluster.nodes[0].environment.push(("APEXKV_TEST_MEMORY_ROOT".to_owned(), root));
    cluster
}

fn started_with(mib: u64, flags: &[&str]) -> Cluster {
    let mut cluster = contained("0::/", flags);
    write(&cluster, "sys/fs/cgroup/memory.max", &(mib << 20).to_string());
    cluster.start_all();
    cluster.wait_all_upgraded();
    cluster
}

fn resize(cluster: &Cluster, mib: u64) {
    write(cluster, "sys/fs/cgroup/memory.max", &(mib << 20).to_string());
    cluster.nodes[0].wait_logged(&format!("may use {mib} MiB of memory (the cgroup's memory.max)"));
}

/// Whether the budget for sessions holds a transaction of 20 MiB.
fn queues_large_transaction(node: &Node) -> bool {
    let mut client = node.redis();
    let value = "x".repeat(1 << 20);
    assert_eq!(client.run("MULTI"), Reply::ok());
    (0..20).all(|_| !matches!(client.call(&["SET", "key", &value]).expect("a reply"), Reply::Error(_)))
}

#[test]
fn the_shares_follow_a_limit_that_falls_and_rises() {
    let cluster = started_with(1_024, &["--max-connections", "2000"]);
    let node = &cluster.nodes[0];
    let connections_max = node.metric("client_connections_limit");
    for (mib, connections) in [(256, connections_max.min(1_506)), (2_048, connections_max)] {
        resize(&cluster, mib);
        wait_until("the ceiling of the index", || node.metric("index_limit_bytes") == (mib << 20) / 10 * 6);
        assert_eq!(node.metric("client_connections_limit"), connections);
        assert_eq!(node.redis().run("CONFIG GET maxclients"), Reply::texts(&["maxclients", &connections.to_string()]));
        assert_eq!(queues_large_transaction(node), mib > 256);
    }
}

#[test]
fn the_history_and_new_segments_shrink_with_the_limit_and_flags_stay() {
    let mut cluster = contained("0::/", &["--max-index-bytes", "20MiB", "--max-connections", "50"]);
    let flags = &mut cluster.nodes[0].flags;
    let at = flags.iter().position(|flag| flag == "--segment-bytes").expect("tests have small segments");
    flags.drain(at..at + 2);
    write(&cluster, "sys/fs/cgroup/memory.max", &(384 << 20).to_string());
    cluster.start_all();
    resize(&cluster, 192);
    let node = &cluster.nodes[0];
    let mut client = node.redis();
    let key = "k".repeat(60_000);
    for _ in 0..400 {
        assert_eq!(client.call(&["SET", &key, "value"]).expect("a reply"), Reply::ok());
    }
    wait_until("a history within 12 MiB", || node.metric("history_bytes") <= 12 << 20);
    wait_until("a segment of 3 MiB", || {
        node.segments().iter().any(|path| fs::metadata(path).is_ok_and(|file| file.len() >> 20 == 3))
    });
    // This value fitted into a segment at the start.
    assert_eq!(client.call(&["SET", "large", &"x".repeat(4 << 20)]).expect("a reply"), Reply::ok());
    assert_eq!((node.metric("index_limit_bytes"), node.metric("client_connections_limit")), (20 << 20, 50));
}

#[test]
fn the_limit_of_a_hidden_parent_and_the_memory_of_sockets_count() {
    let mut cluster = contained("4:memory:/ecs/task/container", &["--memory", "1GiB"]);
    let stat = "sys/fs/cgroup/memory/memory.stat";
    write(&cluster, "sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712");
    write(&cluster, stat, &format!("hierarchical_memory_limit {}\nsock {}\n", 256 << 20, 100 << 20));
    cluster.start_all();
    let node = &cluster.nodes[0];
    node.wait_logged("may use 256 MiB of memory (the cgroup's hierarchical_memory_limit)");
    wait_until("the sockets to count", || (1..100 << 20).contains(&node.metric("index_limit_bytes")));
    write(&cluster, stat, "hierarchical_memory_limit 9223372036854771712\n");
    node.wait_logged("may use 1024 MiB of memory (--memory)");
}

#[test]
fn a_small_node_serves_hundreds_of_waiting_workers() {
    const WORKERS: usize = 500;
    let cluster = started_with(256, &[]);
    let node = &cluster.nodes[0];
    let mut workers: Vec<Redis> = Vec::new();
    for queue in 0..WORKERS {
        let mut worker = node.redis();
        worker.send(&[format!("BRPOPLPUSH wait:{queue} active:{queue} 0")]).expect("the node reads");
        workers.push(worker);
    }
    let pushes: Vec<String> = (0..WORKERS).map(|queue| format!("LPUSH wait:{queue} job")).collect();
    assert!(node.redis().pipeline(&pushes).iter().all(|reply| *reply == Reply::Number(1)));
    for worker in &mut workers {
        assert_eq!(worker.receive().expect("a reply"), Reply::text("job"));
    }
}

/// Connects subscribers until the node refuses one.
fn all_subscribers(node: &Node, version: u8) -> Vec<Redis> {
    wait_until("earlier clients to leave", || node.metric("client_connections") < 5);
    let mut subscribers = Vec::new();
    loop {
        let mut client = node.redis();
        let greeting = client.wire(&format!("HELLO {version}"));
        if greeting.starts_with('-') {
            assert_eq!(greeting, "-ERR max number of clients reached");
            return subscribers;
        }
        assert!(client.wire("SUBSCRIBE news").ends_with("news :1"));
        subscribers.push(client);
    }
}

#[test]
fn resp2_subscribers_need_no_memory_for_unread_input() {
    let mut cluster = contained("0::/", &[]);
    // This limit leaves --max-connections as it is.
    write(&cluster, "sys/fs/cgroup/memory.high", &(64 << 20).to_string());
    cluster.start_all();
    cluster.wait_all_upgraded();
    let node = &cluster.nodes[0];
    // The first crowd may leave memory in use, but must not leave its marks behind.
    drop(all_subscribers(node, 2));
    let with_resp3 = all_subscribers(node, 3).len();
    let mut subscribers = all_subscribers(node, 2);
    assert!(subscribers.len() > with_resp3 + with_resp3 / 8, "{} against {with_resp3}", subscribers.len());

    for subscriber in &mut subscribers {
        assert!(subscriber.wire("UNSUBSCRIBE").ends_with("news :0"));
    }
    let reply = subscribers[0].call(&["SET", "key", &"x".repeat(100 << 10)]).expect("a reply");
    assert_eq!(reply, Reply::ok(), "former subscribers must not stop large requests");
}

#[test]
fn a_field_of_64_mib_needs_no_flag() {
    let cluster = started_with(2_048, &["--request-timeout", "60s"]);
    let mut client = cluster.nodes[0].redis();
    let package = "x".repeat(64 << 20);
    assert_eq!(client.call(&["HSET", "jobs", "package", &package]).expect("a reply"), Reply::Number(1));
    assert!(client.run("HGET jobs package") == Reply::Text(package), "the field comes back changed");
}
