//! Followers that fall behind the retained log get a snapshot. They end up with the same state as the leader, even if
//! connections break or the leader changes.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::proxy::{Proxies, between_all};
use crate::harness::tool::tool;
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::{Command as Request, Status};
use apexkv_client::{Connection, Pipeline};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Instant;

/// Sets how many times a follower falls behind and catches up.
const ROUNDS_VARIABLE: &str = "APEXKV_SNAPSHOT_ROUNDS";
/// The value of `--retain-log-bytes`. Up to four times as much is kept if a follower needs it.
const RETAINED: usize = 1 << 20;
/// Number of keys: enough live data for a test to catch a transfer in the middle.
const KEYS: u32 = 500;
const VALUE_BYTES: usize = 12 << 10;
/// Number of writes while a follower is down.
const WRITES: usize = 12 * RETAINED / VALUE_BYTES;
/// Number of requests in flight.
const DEPTH: usize = 32;
/// Link rate, in bytes per second, while a test catches a transfer in progress.
const SLOW: u64 = 3 << 20;
/// A transfer is considered in progress after this many bytes.
const MIDDLE: u64 = 1 << 20;

/// Written last, and not compared.
const LAST_KEY: &str = "last";

/// A long election timeout, so that the leader stays the same on a busy machine.
const FLAGS: [&str; 4] = ["--retain-log-bytes", "1MiB", "--election-timeout", "2s"];

/// The keys and values that every node must hold in the end.
type Expected = BTreeMap<String, String>;

fn cluster() -> (Cluster, Proxies) {
    let mut cluster = Cluster::new(3).with_flags(&FLAGS);
    let links = between_all(&mut cluster);
    cluster.start_all();
    (cluster, links)
}

/// Sets, overwrites and deletes keys on the leader, until enough of it has succeeded.
fn write(leader: &Node, random: &mut StdRng, round: usize, expected: &mut Expected) {
    let deadline = Instant::now() + 3 * TIMEOUT;
    let mut pipeline =
        Pipeline::new(Connection::open(&leader.client_address, TIMEOUT, deadline).expect("the client port is open"));
    let mut done = 0;
    while done < WRITES {
        let writes: Vec<(String, Option<String>)> =
            (0..DEPTH).map(|number| random_write(random, round, done + number)).collect();
        for (key, value) in &writes {
            match value {
                Some(value) => pipeline.push(Request::Set, key.as_bytes(), &[value.as_bytes()]),
                None => pipeline.push(Request::Del, key.as_bytes(), &[]),
            }
        }
        pipeline.flush(deadline).expect("the socket takes it");
        for (key, value) in writes {
            match (pipeline.receive(deadline).expect("an answer").status, value) {
                (Status::Ok, Some(value)) => drop(expected.insert(key, value)),
                (Status::Ok | Status::NotFound, None) => drop(expected.remove(&key)),
                // On a busy machine the next segment may not be ready in time; nothing happened.
                (Status::Busy, _) => continue,
                (status, _) => panic!("a write ended with {status:?}"),
            }
            done += 1;
        }
    }
}

/// Returns a random key and its new value, or `None` to delete it.
fn random_write(random: &mut StdRng, round: usize, number: usize) -> (String, Option<String>) {
    let value = (!random.random_ratio(1, 5)).then(|| format!("{round} {number} ").repeat(VALUE_BYTES / 8));
    (format!("key {}", random.random_range(0..KEYS)), value)
}

fn counter(node: &Node, name: &str) -> u64 {
    node.status()
        .map_or(0, |status| status.0["counters"][name].as_u64().unwrap_or_else(|| panic!("there is no counter {name}")))
}

/// Kills a follower, and writes until the other nodes' logs no longer hold the entry after its last one.
fn leave_behind(cluster: &mut Cluster, behind: usize, random: &mut StdRng, round: usize, expected: &mut Expected) {
    let (leader, _) = cluster.wait_leader();
    assert_ne!(leader, behind, "only a follower is left behind");
    cluster.wait_caught_up(leader);
    let last = cluster.nodes[behind].wait_status("answers", |_| true).number("last_index");
    cluster.nodes[behind].kill();
    write(&cluster.nodes[leader], random, round, expected);
    for (number, node) in cluster.nodes.iter().enumerate().filter(|(number, _)| *number != behind) {
        node.wait_status(&format!("node {number} has compacted its log past {last}"), |status| {
            status.number("first_index") > last + 1
        });
    }
}

/// Waits until part of a snapshot has arrived.
fn wait_middle(node: &Node, what: &str) {
    wait_for(what, TIMEOUT, || (counter(node, "snapshot_bytes_in") >= MIDDLE).then_some(()));
    assert_eq!(counter(node, "snapshots_received"), 0, "the transfer was too fast to be caught in the middle");
}

fn wait_equal(cluster: &Cluster, behind: usize) {
    wait_for("the follower has applied what the leader has", TIMEOUT, || {
        let (_, leader) = cluster.wait_leader();
        let status = cluster.nodes[behind].status()?;
        (status.number("applied_index") == leader.number("applied_index")).then_some(())
    });
    // Check the log output, because the process has restarted since, which resets its counters.
    let received = cluster.nodes[behind].count_logged("received a snapshot from");
    assert!(received > 0, "the log alone cannot have brought it here");
}

/// Returns the keys, versions and values in a stopped node's directory.
fn dump(node: &Node) -> BTreeMap<String, (u64, String)> {
    let dumped = tool(&["dump", "--keys", "-o", "json"], &node.data);
    assert_eq!(dumped.code, Some(0), "{}: {}", node.id, dumped.err);
    // The keys of sessions are reserved, and not UTF-8.
    let pairs = dumped.out.lines().filter(|line| !line.contains("key_base64")).map(|line| {
        let pair: Value = serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}"));
        let text = |name: &str| pair[name].as_str().unwrap_or_else(|| panic!("no {name}: {line}")).to_owned();
        (text("key"), (pair["version"].as_u64().expect("a version"), text("value")))
    });
    pairs.collect()
}

/// Stops all nodes, compares their keys and values, and starts them again.
fn compare(cluster: &mut Cluster, expected: &Expected) {
    // A directory proves that an entry is committed only through later records, so write two more.
    for _ in 0..2 {
        cluster.client(TIMEOUT).set(LAST_KEY.as_bytes(), b"").expect("the cluster works");
    }
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    cluster.stop_all();
    let mut dumps: Vec<_> = cluster.nodes.iter().map(dump).collect();
    dumps.iter_mut().for_each(|dump| drop(dump.remove(LAST_KEY)));
    for (node, dump) in cluster.nodes.iter().zip(&dumps) {
        let same = |(key, value): (&String, &String)| dump.get(key).is_some_and(|(_, found)| found == value);
        let wrong = expected.iter().find(|pair| !same(*pair)).map(|(key, _)| key);
        let found =
            wrong.and_then(|key| dump.get(key)).map(|(version, value)| (version, &value[..value.len().min(20)]));
        assert!(wrong.is_none(), "{} holds {found:?} under {wrong:?}", node.id);
        let extra = dump.keys().find(|key| !expected.contains_key(*key));
        assert!(extra.is_none(), "{} holds {extra:?}, which was deleted", node.id);
        let versions = |dump: &BTreeMap<String, (u64, String)>| {
            dump.iter().map(|(key, (version, _))| (key.clone(), *version)).collect()
        };
        let (here, there): (Vec<_>, Vec<_>) = (versions(dump), versions(&dumps[0]));
        assert_eq!(here, there, "{} and {} give the same values different versions", node.id, cluster.nodes[0].id);
    }
    cluster.start_all();
}

#[test]
fn a_lagging_follower_gets_a_snapshot_although_its_connection_breaks() {
    let rounds = std::env::var(ROUNDS_VARIABLE)
        .map_or(crate::harness::rounds(1, 3), |rounds| rounds.parse().expect("a number of rounds"));
    let seed: u64 = rand::random();
    eprintln!("seed {seed}");
    let (mut random, mut expected) = (StdRng::seed_from_u64(seed), Expected::new());
    let (mut cluster, links) = cluster();
    for round in 0..rounds {
        let (leader, _) = cluster.wait_leader();
        let behind = (leader + 1 + round % 2) % 3;
        leave_behind(&mut cluster, behind, &mut random, round, &mut expected);
        links.values().for_each(|link| link.set_rate(SLOW));
        cluster.nodes[behind].start();
        wait_middle(&cluster.nodes[behind], "a snapshot arrives");
        let link = &links[&(leader, behind)];
        link.set_partitioned(true);
        cluster.nodes[behind].wait_logged("was interrupted");
        links.values().for_each(|link| link.set_rate(0));
        // Meanwhile the snapshot's files are merged and removed.
        let merges = counter(&cluster.nodes[leader], "merges");
        write(&cluster.nodes[leader], &mut random, round, &mut expected);
        wait_for("files are merged", TIMEOUT, || (counter(&cluster.nodes[leader], "merges") > merges).then_some(()));
        let began = Instant::now();
        link.set_partitioned(false);
        wait_equal(&cluster, behind);
        eprintln!("round {round}: {:?} from the break on", began.elapsed());
        assert!(cluster.nodes[behind].count_logged("resuming the snapshot") > 0, "what had arrived was sent again");
        assert_eq!(
            cluster.nodes[leader].count_logged("cannot be read"),
            0,
            "the snapshot's files were deleted during the transfer"
        );
        compare(&mut cluster, &expected);
    }
}

#[test]
fn a_new_leader_offers_its_own_snapshot_when_the_old_one_dies_in_the_middle() {
    let (mut random, mut expected) = (StdRng::seed_from_u64(1), Expected::new());
    let (mut cluster, links) = cluster();
    let (leader, _) = cluster.wait_leader();
    let behind = (leader + 1) % 3;
    leave_behind(&mut cluster, behind, &mut random, 0, &mut expected);
    links.values().for_each(|link| link.set_rate(SLOW));
    cluster.nodes[behind].start();
    wait_middle(&cluster.nodes[behind], "a snapshot arrives");
    cluster.nodes[leader].kill();
    links.values().for_each(|link| link.set_rate(0));
    wait_equal(&cluster, behind);
    let said = cluster.nodes[behind].output();
    let new = &cluster.nodes[3 - leader - behind];
    assert!(said.contains(&format!("received a snapshot from {}", new.id)), "the new leader sent none");
    let left = std::fs::read_dir(&cluster.nodes[behind].data).expect("the data directory is readable");
    let left: Vec<String> =
        left.map(|entry| entry.expect("readable").file_name().to_string_lossy().into_owned()).collect();
    assert!(left.iter().all(|name| !name.ends_with(".data.tmp")), "partial files remain: {left:?}");
    cluster.nodes[leader].start();
    cluster.client(TIMEOUT).set(b"key 0", b"after").expect("the cluster works");
    expected.insert("key 0".to_owned(), "after".to_owned());
    compare(&mut cluster, &expected);
}

#[test]
fn a_transfer_outlasts_a_handover() {
    let (mut random, mut expected) = (StdRng::seed_from_u64(3), Expected::new());
    let (mut cluster, links) = cluster();
    let (leader, _) = cluster.wait_leader();
    let (behind, successor) = ((leader + 1) % 3, (leader + 2) % 3);
    // The successor must have the log after the snapshot, wherever its own segments end.
    cluster.nodes[successor].kill();
    cluster = cluster.with_flags(&["--retain-log-bytes", "1100KiB"]);
    cluster.nodes[successor].start();
    leave_behind(&mut cluster, behind, &mut random, 0, &mut expected);
    let link = &links[&(leader, behind)];
    link.set_rate(SLOW);
    cluster.nodes[behind].start();
    wait_middle(&cluster.nodes[behind], "a snapshot arrives");
    link.set_rate(SLOW / 20);
    cluster.transfer_to(successor);
    assert_eq!(cluster.nodes[behind].count_logged("received a snapshot"), 0, "the transfer ended before the handover");
    link.set_rate(0);
    wait_equal(&cluster, behind);
    assert_eq!(cluster.nodes[behind].count_logged("receiving a snapshot"), 1, "{}", cluster.nodes[behind].output());
    compare(&mut cluster, &expected);
}

#[test]
fn a_follower_that_missed_everything_since_bootstrap_needs_one_snapshot() {
    let (mut random, mut expected) = (StdRng::seed_from_u64(2), Expected::new());
    let mut cluster = Cluster::new(3).with_flags(&FLAGS);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let behind = (leader + 1) % 3;
    leave_behind(&mut cluster, behind, &mut random, 0, &mut expected);
    cluster.nodes[behind].start();
    wait_equal(&cluster, behind);
    assert_eq!(
        cluster.nodes[behind].count_logged("received a snapshot from"),
        1,
        "the leader kept the log that follows the snapshot"
    );
    compare(&mut cluster, &expected);
}
