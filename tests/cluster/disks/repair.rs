//! Corrupt logs on some nodes. Entries that another node has are repaired, an entry lost everywhere makes the nodes
//! refuse to start, and no response is ever wrong. `corruption_matrix` enumerates the combinations.

use crate::harness::files::{find, flip_byte};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use apexkv::storage::Options;
use apexkv::storage::disk::real::RealDisk;
use apexkv::storage::recovery::directory::Directory;
use apexkv::storage::repair::OpenOutcome;
use apexkv_client::{MemberProgress, MemberRequest};
use byteorder::{ByteOrder, LE};
use rustix::process::Signal;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

const KEYS: usize = 60;

pub(crate) fn value(number: usize) -> Vec<u8> {
    format!("needle {number} ").repeat(30).into_bytes()
}

/// Returns a stopped three-node cluster with the same values on all disks. Each node has written its closing batch.
pub(crate) fn stopped_with_values(keys: usize) -> Cluster {
    let mut cluster = Cluster::started(3);
    let mut client = cluster.client(TIMEOUT);
    for number in 0..keys {
        client.set(format!("key {number}").as_bytes(), &value(number)).expect("the cluster works");
    }
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    let last = cluster.nodes[leader].wait_status("answers", |_| true).number("commit_index");
    wait_for("closing batches", TIMEOUT, || cluster.nodes.iter().all(|node| is_closed_after(node, last)).then_some(()));
    // The leader stops last. After a handover, the logs could end in different terms.
    for node in [(leader + 1) % 3, (leader + 2) % 3, leader] {
        cluster.nodes[node].stop();
    }
    cluster
}

/// Whether a node's log has a closing batch, one without records, after the entry `index`. The storage format has the
/// layout of its header.
fn is_closed_after(node: &Node, index: u64) -> bool {
    let is_closing = |header: &[u8]| {
        header.starts_with(b"AKVB") && LE::read_u32(&header[48..]) == 0 && LE::read_u64(&header[64..]) >= index
    };
    // A segment that is being prepared may disappear.
    let mut segments = node.segments().into_iter().filter_map(|path| std::fs::read(path).ok());
    segments.any(|bytes| bytes.windows(96).step_by(16).any(is_closing))
}

/// Flips a byte of a value in a node's log. Returns the file and offset.
fn corrupt(cluster: &Cluster, node: usize, number: usize) -> (PathBuf, u64) {
    let (segment, at) = find(cluster.nodes[node].segments(), &value(number));
    flip_byte(&segment, at + 20);
    (segment, at + 20)
}

fn assert_all_there(cluster: &Cluster) {
    let mut client = cluster.client(TIMEOUT);
    for number in 0..KEYS {
        let found = client.get(format!("key {number}").as_bytes()).expect("the cluster works");
        assert!(found == Some(value(number)), "key {number}");
    }
}

pub(crate) fn wait_repaired(cluster: &Cluster, node: usize) {
    cluster.nodes[node]
        .wait_status("repaired", |status| status.0["lost_to_damage"].is_null() && status.number("applied_index") > 0);
}

#[test]
fn a_corrupt_node_is_repaired_and_counts_towards_the_quorum_again() {
    let mut cluster = stopped_with_values(KEYS);
    corrupt(&cluster, 1, 17);
    cluster.nodes[1].start();
    wait_for("it repairs its log", TIMEOUT, || {
        cluster.nodes[1].http_get("/readyz").1.contains("[-] log: is being repaired").then_some(())
    });
    assert_eq!(cluster.nodes[1].http_get("/livez").0, 200, "a restart would not help");
    [0, 2].into_iter().for_each(|other| cluster.nodes[other].start());
    cluster.nodes[1].wait_ready();
    wait_repaired(&cluster, 1);
    cluster.nodes[1].wait_logged("has been repaired with");
    let said = cluster.nodes[1].all_output();
    assert!(
        said.contains("00000001.log") && said.contains("offset") && said.contains("has been repaired with 1 entries"),
        "{said}"
    );
    assert_all_there(&cluster);
    // With another node down, every quorum needs the repaired node.
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    let other = if leader == 1 { 0 } else { leader };
    cluster.nodes[other].kill();
    assert_all_there(&cluster);
    cluster.client(TIMEOUT).set(b"new", b"value").expect("two of three");
    // The next start finds no corruption.
    cluster.nodes[1].stop();
    cluster.nodes[1].start();
    cluster.nodes[other].start();
    assert_all_there(&cluster);
    wait_repaired(&cluster, 1);
    let left = std::fs::read_dir(&cluster.nodes[1].data).expect("listed").flatten();
    assert!(left.map(|entry| entry.file_name()).all(|name| name != "manifest.aside" && name != "00000001.log"));
}

#[test]
fn a_corrupt_node_finds_a_member_that_has_moved_meanwhile() {
    let mut cluster = stopped_with_values(KEYS);
    corrupt(&cluster, 1, 17);
    let address = format!("127.0.0.1:{}", cluster.spare_port(0));
    cluster.nodes[2].flags.extend(["--listen-peer", &address, "--advertise-peer", &address].map(str::to_owned));
    // The third node is off, so only the one that has moved can help.
    [1, 2].into_iter().for_each(|node| cluster.nodes[node].start());
    wait_repaired(&cluster, 1);
    assert_all_there(&cluster);
}

#[test]
fn a_node_that_hits_an_unreadable_page_restarts_and_is_repaired_automatically() {
    let mut cluster = Cluster::steady(3);
    let mut client = cluster.client(TIMEOUT);
    let large = |number: usize| value(number).repeat(300);
    for number in 0..24 {
        client.set(format!("key {number}").as_bytes(), &large(number)).expect("the cluster works");
    }
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    // Pages past the end of a file raise SIGBUS, just as bad sectors do.
    let first = &cluster.nodes[leader].segments()[0];
    std::fs::OpenOptions::new().write(true).open(first).and_then(|file| file.set_len(4096)).expect("the file is ours");
    for number in 0..24 {
        assert!(
            client.get(format!("key {number}").as_bytes()).expect("the cluster works") == Some(large(number)),
            "key {number}"
        );
    }
    cluster.nodes[leader].wait_logged("(SIGBUS)");
    cluster.nodes[leader].wait_logged("has been repaired with");
    cluster.nodes[leader]
        .wait_status("repaired", |status| status.0["damage"].is_null() && status.number("applied_index") > 0);
    assert!(cluster.nodes[leader].is_running(), "it is the same process");
}

#[test]
fn one_of_two_nodes_is_repaired_although_the_end_of_its_log_is_unknown() {
    let mut cluster = Cluster::started(2);
    let mut client = cluster.client(TIMEOUT);
    for number in 0..KEYS {
        client.set(format!("key {number}").as_bytes(), &value(number)).expect("the cluster works");
    }
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    cluster.stop_all();
    let victim = 1 - leader;
    std::fs::remove_file(&cluster.nodes[victim].segments()[0]).expect("it is ours");
    cluster.start_all();
    wait_repaired(&cluster, victim);
    assert_all_there(&cluster);
}

#[test]
fn two_nodes_with_different_corrupt_entries_are_repaired_by_the_third() {
    let mut cluster = stopped_with_values(KEYS);
    corrupt(&cluster, 0, 3);
    corrupt(&cluster, 2, 44);
    cluster.start_all();
    wait_repaired(&cluster, 0);
    wait_repaired(&cluster, 2);
    assert_all_there(&cluster);
}

#[test]
fn three_nodes_with_different_corrupt_entries_repair_each_other() {
    let mut cluster = stopped_with_values(KEYS);
    (0..3).for_each(|node| drop(corrupt(&cluster, node, 10 * node)));
    cluster.start_all();
    (0..3).for_each(|node| wait_repaired(&cluster, node));
    assert_all_there(&cluster);
}

/// Waits until each node has exited with code 7, and leaves all stopped. A node that exits is started again, as by
/// systemd, because a slower node still needs its answer.
fn wait_refusals(nodes: &mut [Node]) {
    let mut has_refused = vec![false; nodes.len()];
    wait_for("each node has refused to start", TIMEOUT, || {
        for (node, has_refused) in nodes.iter_mut().zip(&mut has_refused) {
            if !node.is_running() {
                assert_eq!(node.wait_exit().code(), Some(7), "{}", node.output());
                *has_refused = true;
                node.start();
            }
        }
        (!has_refused.contains(&false)).then_some(())
    });
    for node in nodes {
        node.signal(Signal::TERM);
        node.wait_exit();
    }
}

#[test]
fn an_entry_without_a_copy_makes_all_nodes_refuse_and_change_nothing() {
    let mut cluster = stopped_with_values(KEYS);
    let corrupted: Vec<(PathBuf, u64)> = (0..3).map(|node| corrupt(&cluster, node, 20)).collect();
    let before: Vec<Vec<PathBuf>> = cluster.nodes.iter().map(Node::segments).collect();
    cluster.nodes.iter_mut().for_each(Node::start);
    wait_refusals(&mut cluster.nodes);
    for node in &cluster.nodes {
        let said = node.all_output();
        for text in
            ["00000001.log is corrupt at offset", "no node of the cluster has a good copy", "from a copy", "backup"]
        {
            assert!(said.contains(text), "'{text}' is not in what {} said:\n{said}", node.id);
        }
    }
    assert_eq!(before, cluster.nodes.iter().map(Node::segments).collect::<Vec<_>>());
    // The operator repairs the file of one node, and the others fetch the entry from there.
    flip_byte(&corrupted[0].0, corrupted[0].1);
    cluster.start_all();
    (0..3).for_each(|node| wait_repaired(&cluster, node));
    assert_all_there(&cluster);
}

#[test]
fn an_operator_can_put_files_back_if_no_other_node_has_their_entries() {
    let mut cluster = stopped_with_values(KEYS);
    let corrupted: Vec<(PathBuf, u64)> = (0..3).map(|node| corrupt(&cluster, node, 20)).collect();
    // Make this node quarantine its files, as it would if the other nodes were intact.
    let disk = Arc::new(RealDisk::open(&cluster.nodes[0].data).expect("the directory is ours"));
    let directory = Directory::open(disk, &cluster.nodes[0].id).expect("no other process has it");
    drop(
        directory
            .open_log(&Options { segment_bytes: 1 << 20, reserve_bytes: 0 })
            .and_then(OpenOutcome::or_quarantine)
            .expect("quarantined"),
    );
    cluster.nodes.iter_mut().for_each(Node::start);
    wait_refusals(&mut cluster.nodes[1..]);
    cluster.nodes[0].wait_status("has quarantined its log", |status| status.0["lost_to_damage"].is_u64());
    cluster.nodes[0].stop();
    flip_byte(&corrupted[0].0, corrupted[0].1);
    let data = cluster.nodes[0].data.clone();
    std::fs::rename(data.join("manifest.aside"), data.join("manifest.back")).expect("it was kept");
    cluster.start_all();
    (0..3).for_each(|node| wait_repaired(&cluster, node));
    assert_all_there(&cluster);
}

#[test]
fn two_nodes_that_wait_for_each_other_name_the_remedy() {
    let mut cluster = stopped_with_values(KEYS);
    for node in &cluster.nodes[..2] {
        node.segments().iter().for_each(|segment| std::fs::remove_file(segment).expect("the file is ours"));
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    for node in &cluster.nodes[..2] {
        node.wait_logged("waiting cannot help");
    }
}

#[test]
fn a_node_that_lost_its_log_tail_waits_until_the_others_can_do_without_it() {
    let mut cluster = stopped_with_values(KEYS);
    // Without the tail it is not known which entries this node has acknowledged.
    let segments = cluster.nodes[1].segments();
    segments.iter().for_each(|segment| std::fs::remove_file(segment).expect("the file is ours"));
    cluster.nodes[1].start();
    cluster.nodes[1].wait_logged("it waits until they can do without it");
    let status = cluster.nodes[1].wait_status("answers", |_| true);
    assert!(
        status.number("applied_index") == 0 && !status.leads() && status.text("damage").contains(".log"),
        "{}",
        status.0
    );
    cluster.nodes[0].start();
    cluster.nodes[2].start();
    cluster.nodes[1].wait_logged("the whole log is quarantined");
    wait_repaired(&cluster, 1);
    assert_all_there(&cluster);
    // A node that waits for a repair can be stopped.
    cluster.stop_all();
    corrupt(&cluster, 0, 5);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_logged("the log waits to be ");
    cluster.nodes[0].stop();
}

#[test]
fn the_only_voter_continues_despite_corruption_and_its_learner_repairs_its_log() {
    let mut cluster = Cluster::steady(1);
    let mut client = cluster.client(TIMEOUT);
    let learner = cluster.add_node();
    cluster.nodes[learner].start();
    let order = MemberRequest::Add { id: cluster.nodes[learner].id.clone(), learner: true };
    wait_for("a learner", TIMEOUT, || matches!(client.member(&order), Ok(MemberProgress::Done(_))).then_some(()));
    let mut write = |numbers: Range<usize>, times| {
        for number in numbers {
            client.set(format!("key {number}").as_bytes(), &value(number).repeat(times)).expect("it leads");
        }
    };
    write(0..KEYS, 1);
    cluster.wait_caught_up(0);
    cluster.nodes[0].stop();
    corrupt(&cluster, 0, 17);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_logged("has been repaired with 1 entries");

    // The learner lacks the entry that is corrupted next, but does not need it, because the value is overwritten.
    cluster.nodes[learner].stop();
    write(KEYS..KEYS + 100, 100);
    let (segment, _) = find(cluster.nodes[0].segments(), &value(KEYS));
    wait_for("a hint", TIMEOUT, || segment.with_extension("hint").exists().then_some(()));
    corrupt(&cluster, 0, KEYS);
    write(KEYS..KEYS + 100, 100);
    cluster.nodes[learner].start();
    cluster.nodes[0].wait_logged("is corrupt at offset");
    cluster.nodes[0].wait_ready();
    cluster.wait_caught_up(0);
    assert_eq!(cluster.nodes[0].count_logged("recovered the log to"), 1, "it restarts itself");
}

#[test]
fn a_corrupt_node_asks_members_that_joined_while_it_was_down() {
    let mut cluster = stopped_with_values(KEYS);
    corrupt(&cluster, 0, 17);
    [1, 2].into_iter().for_each(|node| cluster.nodes[node].start());
    let new = cluster.add_node();
    cluster.nodes[new].start();
    let mut client = cluster.client(TIMEOUT);
    // The initial members are numbered in the order of their ids.
    let order = MemberRequest::Replace { number: 2, id: cluster.nodes[new].id.clone() };
    wait_for("a member is replaced", TIMEOUT, || {
        matches!(client.member(&order), Ok(MemberProgress::Done(_))).then_some(())
    });
    assert!(cluster.nodes[1].wait_exit().success());
    cluster.nodes[2].kill();
    cluster.nodes[0].start();
    wait_repaired(&cluster, 0);
    assert_all_there(&cluster);
}
