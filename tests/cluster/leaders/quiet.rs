//! Maintenance without writes: every node frees the space of deleted values, and restarts do not stop keys from
//! expiring.

use crate::harness::node::TIMEOUT;
use crate::harness::{Cluster, wait_for};
use std::time::{Duration, Instant};

const MIB: u64 = 1 << 20;

#[test]
fn leader_and_followers_free_the_space_of_deleted_values_without_further_writes() {
    let mut cluster = Cluster::new(3).with_flags(&["--segment-bytes", "1MiB", "--retain-log-bytes", "1MiB"]);
    cluster.start_all();
    let mut client = cluster.client(TIMEOUT);
    let keys = || (0..60).map(|number| format!("key{number}").into_bytes());
    keys().for_each(|key| _ = client.set(&key, &vec![7; 100_000]).expect("written"));
    for node in &cluster.nodes {
        node.wait_status("has values outside its log", |status| status.number("live_bytes") > 3 * MIB);
    }
    keys().for_each(|key| _ = client.delete(&key).expect("deleted"));
    for node in &cluster.nodes {
        let is_free = || node.status().filter(|status| status.number("file_bytes") < MIB / 2);
        wait_for(&format!("{} frees the space", node.id), TIMEOUT + Duration::from_secs(15), is_free);
    }
}

#[test]
fn a_clean_restart_keeps_all_the_time_that_a_key_has_used() {
    let mut cluster = Cluster::started(1);
    let hour = Duration::from_secs(3600);
    let set = Instant::now();
    cluster.client(TIMEOUT).set_for(b"lock", b"1", hour).expect("written");
    let left =
        |cluster: &Cluster| cluster.client(TIMEOUT).state(b"lock").expect("an answer").life.expect("it has a TTL");
    let goal = hour - Duration::from_millis(1_500);
    wait_for("time passes", TIMEOUT, || (left(&cluster) <= goal).then_some(()));
    cluster.stop_all();
    cluster.start_all();
    let after = left(&cluster);
    assert!(
        after <= goal + Duration::from_millis(10) && after + set.elapsed() >= hour,
        "{after:?} are left after {:?}",
        set.elapsed()
    );
}
