//! Read leases: all kinds of reads use them, and none is stale after the leader has changed.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::Reply;
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::{Command, Status};
use apexkv_client::{Client, Error, MemberProgress};
use rustix::process::Signal;
use std::time::{Duration, Instant};

fn switch(client: &mut Client, command: impl Fn(&mut Client) -> Result<MemberProgress, Error>) {
    wait_for("the setting", TIMEOUT, || {
        matches!(command(client).expect("the command is valid"), MemberProgress::Done(_)).then_some(())
    });
}

fn lease_reads(node: &Node) -> u64 {
    node.wait_status("a status", |_| true).0["read_leases"]["reads"].as_u64().expect("a number")
}

/// Waits until the leader holds a read lease, and returns it.
fn wait_holder(cluster: &Cluster) -> usize {
    wait_for("a read lease", TIMEOUT, || {
        let (leader, status) = cluster.wait_leader();
        (status.0["read_leases"]["held"] == true).then_some(leader)
    })
}

/// Repeats a read until a lease has confirmed it. On a busy machine a lease may lapse.
fn assert_uses_lease(cluster: &Cluster, what: &str, mut read: impl FnMut(usize) -> bool) {
    wait_for(what, TIMEOUT, || {
        let leader = wait_holder(cluster);
        let before = lease_reads(&cluster.nodes[leader]);
        (read(leader) && lease_reads(&cluster.nodes[leader]) > before).then_some(())
    });
}

#[test]
fn read_leases_serve_all_reads_and_no_stale_one() {
    let mut cluster = Cluster::started(3);
    let (mut client, large) = (cluster.client(TIMEOUT), vec![7; 300_000]);
    client.set(b"key", b"old").expect("the cluster works");
    client.set(b"large", &large).expect("the cluster works");
    assert_eq!(client.get(b"key"), Ok(Some(b"old".to_vec())));
    assert!(cluster.nodes.iter().all(|node| lease_reads(node) == 0), "read leases are off by default");
    let refused = client.enable_read_leases(Some(Duration::from_millis(5))).expect_err("the promise time is too short");
    assert!(refused.to_string().contains("30 to 10000 ms"), "{refused}");
    switch(&mut client, |client| client.enable_read_leases(Some(Duration::from_millis(600))));

    assert_uses_lease(&cluster, "a native read", |_| client.get(b"key") == Ok(Some(b"old".to_vec())));
    assert_uses_lease(&cluster, "a large read", |_| client.get(b"large") == Ok(Some(large.clone())));
    let at = |node: usize| cluster.nodes[node % 3].redis();
    assert_uses_lease(&cluster, "a forwarded read", |leader| at(leader + 1).run("TTL key") == Reply::Number(-1));
    wait_for("the feed", TIMEOUT, || (at(0).run("CONFIG SET pubsub-replication no") == Reply::ok()).then_some(()));
    assert_uses_lease(&cluster, "a PUBLISH", |leader| at(leader).run("PUBLISH news hello") == Reply::Number(0));
    assert_uses_lease(&cluster, "a transaction", |leader| at(leader).transact(&["GET key"]) == Reply::texts(&["old"]));

    // The read is the first thing that the paused leader sees on waking, while its Raft thread has not withdrawn the
    // lease.
    let old = wait_holder(&cluster);
    let (others, status) = ([(old + 1) % 3, (old + 2) % 3], cluster.nodes[old].wait_status("a status", |_| true));
    let mut connection = cluster.nodes[old].connect();
    cluster.nodes[old].signal(Signal::STOP);
    cluster.wait_new_leader(&others, &status);
    cluster.client_of(&others, TIMEOUT).set(b"key", b"new").expect("a majority is up");
    let deadline = Instant::now() + TIMEOUT;
    connection.request(Command::Get, b"key", &[], deadline).expect("an open connection");
    cluster.nodes[old].signal(Signal::CONT);
    let response = connection.receive(deadline).expect("a response");
    assert!(response.status != Status::Ok || response.payload == b"new", "a stale read was served");

    cluster.transfer_to(old);
    assert_uses_lease(&cluster, "a read after a transfer", |_| client.get(b"key") == Ok(Some(b"new".to_vec())));
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.start_all();
    assert_uses_lease(&cluster, "a read after a restart", |_| client.get(b"key") == Ok(Some(b"new".to_vec())));

    switch(&mut client, Client::disable_read_leases);
    let (leader, _) = cluster.wait_leader();
    cluster.nodes[leader].wait_status("the end of the lease", |status| status.0["read_leases"]["held"] == false);
    let before = lease_reads(&cluster.nodes[leader]);
    assert_eq!(client.get(b"key"), Ok(Some(b"new".to_vec())));
    assert_eq!(lease_reads(&cluster.nodes[leader]), before);
}
