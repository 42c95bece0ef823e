//! Leaders that crash or freeze under load. Acknowledged writes survive, and no client reads a stale value.

use crate::harness::Cluster;
use crate::harness::ledger::{Load, WRITERS, verify};
use crate::harness::node::TIMEOUT;
use apexkv_client::protocol::{Command, Status};
use rustix::process::Signal;
use std::time::Instant;

#[test]
fn nothing_acknowledged_is_lost_while_twenty_leaders_are_killed() {
    let mut cluster = Cluster::with_default_timeouts(3);
    cluster.start_all();
    let load = Load::start(&cluster);
    load.wait_progress(20);
    let mut term = 0;
    for _ in 0..20 {
        let (leader, status) = cluster.wait_leader();
        assert!(status.number("term") > term, "term {term} was led before its leader was killed");
        term = status.number("term");
        cluster.nodes[leader].kill();
        load.wait_progress(WRITERS as u64 + 1);
        cluster.nodes[leader].start();
        load.wait_progress(20);
    }
    let ledgers = load.finish();
    let (acknowledged, unknown) =
        ledgers.iter().fold((0, 0), |(sum, open), ledger| (sum + ledger.acknowledged, open + ledger.unknown));
    assert!(acknowledged > 500, "only {acknowledged} writes were acknowledged");
    assert!(
        unknown <= 20 * WRITERS as u64 * 2,
        "{unknown} writes have an unknown outcome; a kill leaves at most one per writer"
    );
    verify(&cluster, &ledgers);
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
}

#[test]
fn everything_acknowledged_is_there_after_all_nodes_were_killed_at_once() {
    let mut cluster = Cluster::started(3);
    for _ in 0..3 {
        let load = Load::start(&cluster);
        load.wait_progress(100);
        cluster.nodes.iter().for_each(|node| node.signal(Signal::KILL));
        for node in &mut cluster.nodes {
            node.wait_exit();
        }
        load.stop();
        cluster.start_all();
        verify(&cluster, &load.finish());
    }
}

/// Receives the response to a GET. Returns `None` if the node refuses it or closes the connection.
fn receive_value(connection: &mut apexkv_client::Connection) -> Option<Vec<u8>> {
    match connection.receive(Instant::now() + TIMEOUT) {
        Ok(response) if response.status == Status::Ok => Some(response.payload.to_vec()),
        Ok(response) => {
            assert!(
                matches!(response.status, Status::NotLeader | Status::Busy),
                "a read was answered {:?}",
                response.status
            );
            None
        }
        Err(error) => {
            assert_ne!(error.kind(), std::io::ErrorKind::TimedOut, "a read got no answer at all");
            None
        }
    }
}

#[test]
fn a_leader_that_was_paused_serves_no_stale_read_when_it_wakes() {
    let cluster = Cluster::started(3);
    for round in 0..4 {
        let (old, status) = cluster.wait_leader();
        let others: Vec<usize> = (0..3).filter(|number| *number != old).collect();
        let (stale, fresh) = (format!("stale {round}").into_bytes(), format!("fresh {round}").into_bytes());
        let mut client = cluster.client(TIMEOUT);
        client.set(b"key", &stale).expect("the cluster works");
        let mut before = cluster.nodes[old].connect();
        let mut during = cluster.nodes[old].connect();
        let deadline = Instant::now() + TIMEOUT;
        before.request(Command::Get, b"key", &[], deadline).expect("an open connection");
        assert_eq!(receive_value(&mut before), Some(stale.clone()));

        cluster.nodes[old].signal(Signal::STOP);
        cluster.wait_new_leader(&others, &status);
        cluster.client_of(&others, TIMEOUT).set(b"key", &fresh).expect("a majority is up");
        // These requests queue in the paused leader's sockets, one of them after a write, and are the first thing it
        // sees on waking.
        during.request(Command::Get, b"key", &[], deadline).expect("an open connection");
        during.request(Command::Set, b"other", &[b"value"], deadline).expect("an open connection");
        during.request(Command::Get, b"key", &[], deadline).expect("an open connection");
        cluster.nodes[old].signal(Signal::CONT);
        for _ in 0..50 {
            if before.request(Command::Get, b"key", &[], deadline).is_err() {
                before = cluster.nodes[old].connect();
                continue;
            }
            assert_ne!(receive_value(&mut before), Some(stale.clone()), "a stale read was served");
        }
        assert_ne!(receive_value(&mut during), Some(stale.clone()), "a stale read was served");
        if during.receive(deadline).is_ok() {
            assert_ne!(receive_value(&mut during), Some(stale), "a stale read was served");
        }
        assert_eq!(client.get(b"key").expect("the cluster works"), Some(fresh));
    }
}
