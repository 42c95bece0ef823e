//! TTLs, counters and stale reads while leaders are killed.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::{Command, Status};
use apexkv_client::{Connection, Error, FailedAttempt, Failure, Pipeline, Transaction};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

#[test]
fn a_counter_keeps_every_acknowledged_addition_over_failovers() {
    let mut cluster = Cluster::with_default_timeouts(3);
    cluster.start_all();
    let (mut done, mut unknown) = (0, 0);
    for _ in 0..5 {
        let mut clients: Vec<_> = (0..4).map(|_| cluster.client(TIMEOUT)).collect();
        let adders = clients.drain(..).map(|mut client| {
            std::thread::spawn(move || {
                (0..50).fold((0_u64, 0_u64), |(done, unknown), _| match client.add(b"counter", 1) {
                    Ok(_) => (done + 1, unknown),
                    Err(Error::Unknown { .. }) => (done, unknown + 1),
                    Err(error) => panic!("{error}"),
                })
            })
        });
        let adders: Vec<_> = adders.collect();
        let (leader, _) = cluster.wait_leader();
        cluster.nodes[leader].kill();
        for adder in adders {
            let (some, open) = adder.join().expect("no client panicked");
            (done, unknown) = (done + some, unknown + open);
        }
        cluster.nodes[leader].start();
    }
    let value = cluster.client(TIMEOUT).get(b"counter").expect("an answer").expect("it is there");
    let value: u64 = String::from_utf8_lossy(&value).parse().expect("a number");
    assert!(
        (done..=done + unknown).contains(&value),
        "{value} after {done} acknowledged and {unknown} unknown additions"
    );
    assert!(done >= 900, "only {done} additions were acknowledged");
}

#[test]
fn a_value_with_a_ttl_survives_a_failover_and_a_restart_and_then_expires() {
    let mut cluster = Cluster::started(3);
    let mut client = cluster.client(TIMEOUT);
    let (ttl, hour) = (Duration::from_secs(4), Duration::from_secs(3600));
    let set = Instant::now();
    client.set_for(b"short", b"1", ttl).expect("written");
    client.set_for(b"long", b"1", hour).expect("written");
    let (leader, _) = cluster.wait_leader();
    cluster.nodes[leader].kill();
    cluster.nodes[leader].start();
    cluster.nodes[leader].wait_ready();
    cluster.stop_all();
    cluster.start_all();
    wait_for("the value expires", TIMEOUT + Duration::from_secs(20), || {
        client.get(b"short").expect("an answer").is_none().then_some(())
    });
    assert!(set.elapsed() >= ttl, "it expired after {:?}", set.elapsed());
    let left = client.state(b"long").expect("an answer").life.expect("it has a TTL");
    assert!(
        left + set.elapsed() >= hour && left <= hour + Duration::from_secs(11),
        "{left:?} are left after {:?}",
        set.elapsed()
    );
}

#[test]
fn a_follower_serves_stale_reads_without_a_leader() {
    assert_last_node_serves_stale_reads(|leader| (leader + 1) % 3);
}

#[test]
fn a_former_leader_serves_stale_reads_without_its_followers() {
    assert_last_node_serves_stale_reads(|leader| leader);
}

/// Kills every node except the chosen one.
fn assert_last_node_serves_stale_reads(choose: fn(usize) -> usize) {
    let mut cluster = Cluster::started(3);
    let mut writer = cluster.client(TIMEOUT);
    writer.transact(&Transaction::new().set(b"a", b"1").set(b"b", b"2")).expect("written");
    for node in &cluster.nodes {
        let value = wait_for("the node has new data", TIMEOUT, || {
            node.client(TIMEOUT).get_recent(b"a", Duration::from_secs(1)).ok()?
        });
        assert_eq!(value.1, b"1");
    }
    let left = choose(cluster.wait_leader().0);
    for node in (0..3).filter(|node| *node != left) {
        cluster.nodes[node].kill();
    }
    let left: &Node = &cluster.nodes[left];
    let value = left.client(TIMEOUT).get_recent(b"b", Duration::from_secs(3600)).expect("an answer without a leader");
    assert_eq!(value.expect("it is there").1, b"2");
    wait_for("the data is old", TIMEOUT, || {
        match left.client(Duration::from_millis(50)).get_recent(b"b", Duration::from_millis(500)) {
            Ok(_) => None,
            Err(Error::Unavailable { attempts, .. })
                if matches!(attempts[..], [FailedAttempt { failure: Failure::Busy(_), .. }]) =>
            {
                Some(())
            }
            // The request timed out.
            Err(Error::Unavailable { .. }) => None,
            Err(error) => panic!("{error}"),
        }
    });
}

#[test]
fn a_stream_of_plain_writes_cannot_starve_an_increment() {
    let cluster = Cluster::steady(3);
    let (leader, _) = cluster.wait_leader();
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stream = scope.spawn(|| {
            let deadline = || Instant::now() + TIMEOUT;
            let connection = Connection::open(&cluster.nodes[leader].client_address, TIMEOUT, deadline());
            let mut stream = Pipeline::new(connection.expect("the client port is open"));
            while !stop.load(Relaxed) {
                (stream.outstanding()..200).for_each(|_| stream.push(Command::Set, b"n", &[b"5"]));
                stream.flush(deadline()).expect("sent");
                (0..20).for_each(|_| assert_eq!(stream.receive(deadline()).expect("an answer").status, Status::Ok));
            }
        });
        let mut client = cluster.client(TIMEOUT);
        let sums: Vec<_> = (0..5).map(|_| client.add(b"n", 1)).collect();
        stop.store(true, Relaxed);
        stream.join().expect("the stream ends");
        assert!(sums.iter().all(|sum| sum.as_ref().is_ok_and(|sum| (1..=10).contains(sum))), "{sums:?}");
    });
}
