//! Network partitions between running nodes.

use crate::harness::Cluster;
use crate::harness::node::TIMEOUT;
use crate::harness::proxy::{Proxies, between_all};
use apexkv_client::Error;
use apexkv_client::protocol::{Command, Status};
use std::time::{Duration, Instant};

/// Starts three nodes whose links go through proxies. With the long election timeout, an isolated leader takes a while
/// to step down, but the other nodes replace it immediately because their links break.
fn partitionable_cluster() -> (Cluster, Proxies) {
    let mut cluster = Cluster::new(3).with_flags(&["--election-timeout", "2s"]);
    let links = between_all(&mut cluster);
    cluster.start_all();
    (cluster, links)
}

/// Partitions a node from all others, or heals the partition.
fn set_isolated(links: &Proxies, number: usize, isolated: bool) {
    let touching = links.iter().filter(|((from, to), _)| *from == number || *to == number);
    touching.for_each(|(_, proxy)| proxy.set_partitioned(isolated));
}

#[test]
fn a_deposed_leader_that_does_not_know_it_yet_serves_no_stale_read() {
    let (cluster, links) = partitionable_cluster();
    let mut believed = 0;
    for round in 0..4 {
        let (old, status) = cluster.wait_leader();
        let others: Vec<usize> = (0..3).filter(|number| *number != old).collect();
        let (stale, fresh) = (format!("stale {round}").into_bytes(), format!("fresh {round}").into_bytes());
        cluster.client(TIMEOUT).set(b"key", &stale).expect("the cluster works");
        let mut connection = cluster.nodes[old].connect();

        set_isolated(&links, old, true);
        cluster.wait_new_leader(&others, &status);
        cluster.client_of(&others, TIMEOUT).set(b"key", &fresh).expect("a majority is up");

        let deadline = Instant::now() + TIMEOUT;
        believed += usize::from(cluster.nodes[old].wait_status("answers alone", |_| true).leads());
        connection.request(Command::Get, b"key", &[], deadline).expect("an open connection");
        let answer = connection.receive(deadline).expect("an isolated node answers its clients");
        let said = answer.payload.escape_ascii().to_string();
        assert!(
            matches!(answer.status, Status::NotLeader | Status::Busy),
            "a deposed leader answered {:?} '{said}'",
            answer.status
        );
        match cluster.nodes[old].client(Duration::from_millis(500)).set(b"key", b"lost") {
            Err(Error::Unavailable { .. } | Error::Unknown { .. }) => {}
            other => panic!("a write without a majority ended with {other:?}"),
        }
        set_isolated(&links, old, false);
        assert_eq!(cluster.client_of(&others, TIMEOUT).get(b"key").expect("a majority is up"), Some(fresh));
        cluster.wait_caught_up(cluster.wait_leader().0);
    }
    assert!(believed > 0, "the deposed leader had stepped down in every round, so nothing was tested");
}
