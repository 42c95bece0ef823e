//! Backups of a cluster under load, and clusters restored from them. A backup contains every write acknowledged before
//! it began, it is the state at a single log index, and no version is assigned twice.

use crate::harness::files::flip_byte;
use crate::harness::ledger::Load;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::raw::{OK, RawClient};
use crate::harness::tool::tool;
use crate::harness::{Cluster, wait_for};
use apexkv_client::backup::{Header, Trailer};
use apexkv_client::protocol::archive::{ARCHIVE_CHANGES, CHANGES_OPEN};
use apexkv_client::protocol::{BACKUP_NEXT, BACKUP_OPEN, Command as Request, Status};
use apexkv_client::{Client, Error, ScanOptions};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

fn restore(file: &Path, node: &Node, flags: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
    command
        .env_clear()
        .arg("restore")
        .arg(file)
        .args(node.arguments())
        .args(flags)
        .output()
        .expect("the binary can be started")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Writes a backup to a file, calling `between` after each chunk.
fn back_up(client: &mut Client, file: &Path, mut between: impl FnMut()) -> Result<Header, Error> {
    let mut backup = client.backup()?;
    let header = backup.header();
    let mut bytes = header.encode().to_vec();
    let mut trailer = Trailer::behind(&header.encode());
    let announced = backup.bytes();
    while let Some((count, records)) = backup.next_records()? {
        trailer.add(count, records);
        bytes.extend_from_slice(records);
        between();
    }
    assert!(trailer.record_bytes <= announced, "{} bytes came, {announced} were announced", trailer.record_bytes);
    bytes.extend_from_slice(&trailer.encode());
    std::fs::write(file, bytes).expect("the scratch directory is writable");
    Ok(header)
}

/// Scans the whole state. There must be no concurrent writers.
pub(super) fn contents(client: &mut Client) -> BTreeMap<Vec<u8>, (u64, Vec<u8>)> {
    let pairs = client.scan(b"", ScanOptions::default()).collect::<Result<Vec<_>, _>>().expect("the cluster works");
    pairs.into_iter().map(|pair| (pair.key, (pair.version, pair.value))).collect()
}

/// Creates the nodes of a second cluster, without starting them.
fn new_nodes(cluster: &Cluster) -> Vec<Node> {
    let ids: Vec<String> = (0..3).map(|number| format!("127.0.0.1:{}", cluster.spare_port(number))).collect();
    let node = |number: usize| {
        let peers = ids.iter().filter(|id| **id != ids[number]).cloned().collect();
        let scratch = cluster.scratch();
        let (data, output) = (scratch.join(format!("new-{number}")), scratch.join(format!("new-{number}.stderr")));
        let mut node = Node::new(cluster.spare_port(number), peers, data, output);
        node.flags.clone_from(&cluster.nodes[0].flags);
        node
    };
    (0..3).map(node).collect()
}

fn client_of(nodes: &[Node]) -> Client {
    let endpoints = nodes.iter().map(|node| node.client_address.clone());
    Client::builder().endpoints(endpoints).timeout(TIMEOUT).build().expect("the settings are valid")
}

/// Writes keys that never change afterwards, and deletes some of them. Returns the remaining ones.
fn write_static_keys(client: &mut Client) -> BTreeMap<Vec<u8>, (u64, Vec<u8>)> {
    let mut static_keys = BTreeMap::new();
    for number in 0..200_u32 {
        let key = format!("still {number:03}").into_bytes();
        let value = vec![number as u8; 20 * number as usize];
        static_keys.insert(key.clone(), (client.set(&key, &value).expect("the cluster works"), value));
    }
    for number in (0..200_u32).step_by(3) {
        let key = format!("still {number:03}").into_bytes();
        client.delete(&key).expect("the cluster works");
        static_keys.remove(&key);
    }
    static_keys
}

#[test]
fn a_backup_under_load_becomes_a_new_cluster_that_holds_all_that_was_acknowledged_before() {
    let mut cluster = Cluster::new(3).with_flags(&["--retain-log-bytes", "1MiB"]);
    cluster.start_all();
    let mut client = cluster.client(TIMEOUT);
    let mut static_keys = write_static_keys(&mut client);
    let load = Load::with_length(&cluster, 200);
    load.wait_progress(1000);
    let old_cluster = cluster.wait_leader().1.text("cluster_id").to_owned();
    let file = cluster.scratch().join("backup");
    // Everything that was acknowledged until now has an earlier version.
    static_keys.insert(b"last".to_vec(), (client.set(b"last", b"").expect("the cluster works"), Vec::new()));
    let header = back_up(&mut client, &file, || load.wait_progress(20)).expect("nothing is broken in this test");
    let ledgers = load.finish();
    assert!(
        ledgers.iter().any(|ledger| !ledger.state_at(u64::MAX).eq(ledger.state_at(header.index))),
        "writes went on meanwhile"
    );
    cluster.stop_all();

    let mut nodes = new_nodes(&cluster);
    for node in &nodes {
        let output = restore(&file, node, &[]);
        assert!(output.status.success(), "{}", said(&output));
        let checked = tool(&["check"], &node.data);
        assert_eq!(checked.code, Some(0), "{}", checked.output());
    }
    nodes.iter_mut().for_each(Node::start);
    let mut client = client_of(&nodes);
    let (state, mut expected) = (contents(&mut client), static_keys.clone());
    expected.extend(ledgers.iter().flat_map(|ledger| ledger.state_at(header.index)));
    let known = |key: &&Vec<u8>| !ledgers.iter().any(|ledger| ledger.has_unknown_outcome(key));
    let wrong = state.keys().chain(expected.keys()).filter(known).find(|key| state.get(*key) != expected.get(*key));
    assert_eq!(
        wrong.map(|key| key.escape_ascii().to_string()),
        None,
        "one state at {}, without what was deleted",
        header.index
    );
    check_versions(&mut client, &static_keys, header.index);
    let new_cluster = nodes[0].wait_status("knows its cluster", |status| status.number("commit_index") > header.index);
    assert_ne!(new_cluster.text("cluster_id"), old_cluster);
    let state = contents(&mut client);
    nodes.iter_mut().for_each(Node::kill);
    nodes.iter_mut().for_each(Node::start);
    assert!(contents(&mut client_of(&nodes)) == state, "the same after a restart");
}

fn last_backup(node: &Node) -> Option<u64> {
    node.http_get("/metrics")
        .1
        .lines()
        .find_map(|line| line.strip_prefix("apexkv_last_backup_timestamp_seconds ")?.parse().ok())
}

#[test]
fn every_node_reports_the_last_recorded_backup_also_after_a_restart() {
    let mut cluster = Cluster::started(2);
    let (mut client, hour) = (cluster.client(TIMEOUT), Duration::from_secs(3600));
    client.set(b"key", b"").expect("the cluster works");
    back_up(&mut client, &cluster.scratch().join("backup"), || {}).expect("the cluster works");
    client.set(b"key", b"").expect("the cluster works");
    let leader = &cluster.nodes[cluster.wait_leader().0];
    assert_eq!(
        wait_for("the metric", TIMEOUT, || last_backup(leader)),
        0,
        "reading a backup, as an export does, does not count"
    );

    let an_hour_ago = || (SystemTime::now() - hour).duration_since(UNIX_EPOCH).expect("the clock is set").as_secs();
    let earliest = an_hour_ago();
    client.record_backup(hour).expect("the cluster works");
    let expected = earliest..=an_hour_ago();
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.start_all();
    for node in &cluster.nodes {
        let began = wait_for("the recorded time", TIMEOUT, || last_backup(node).filter(|began| *began > 0));
        assert!(expected.contains(&began), "{began} is not in {expected:?}");
    }
}

#[test]
fn status_and_the_page_show_the_last_backup_after_a_failover_and_a_restart() {
    use crate::comparison::client::{client, output_of};
    let wait_shown = |cluster: &Cluster, node: usize, text: &str| {
        wait_for(text, TIMEOUT, || output_of(&mut client(cluster, &["status"])).out.contains(text).then_some(()));
        cluster.nodes[node].wait_status(text, |status| status.0["backup"]["text"] == text);
        wait_for(text, TIMEOUT, || cluster.nodes[node].http_get("/cluster").1.contains(text).then_some(()));
    };
    let mut cluster = Cluster::started(3);
    wait_shown(&cluster, 0, "no backup is recorded");
    cluster.client(TIMEOUT).record_backup(Duration::from_secs(200 * 60)).expect("the cluster works");
    let (leader, _) = cluster.wait_leader();
    cluster.nodes[leader].kill();
    wait_shown(&cluster, (leader + 1) % 3, "the last backup is 3 h old");
    cluster.nodes[leader].start();
    wait_shown(&cluster, leader, "the last backup is 3 h old");
}

#[test]
fn a_node_that_has_not_caught_up_does_not_refuse_to_record_a_backup_for_its_feature_level() {
    let mut cluster = Cluster::started(2);
    cluster.client(TIMEOUT).record_backup(Duration::ZERO).expect("the cluster works");
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.nodes[0].start();
    cluster.nodes[0].wait_status("its log", |status| status.number("last_index") > 0);
    let error = cluster.client(Duration::from_millis(300)).record_backup(Duration::ZERO).expect_err("it has no quorum");
    assert!(!error.to_string().contains("feature level"), "{error}");
    cluster.nodes[1].start();
    cluster.client(TIMEOUT).record_backup(Duration::ZERO).expect("the cluster works");
}

/// Runs `apexkv backup` on a stopped node and returns its result.
fn back_up_stopped(node: &Node, file: &Path) -> Value {
    let made = tool(&["backup", "-o", "json", &node.data.display().to_string()], file);
    assert_eq!(made.code, Some(0), "{}", made.output());
    serde_json::from_str(&made.out).expect("one object")
}

#[test]
fn a_cluster_that_lost_its_majority_is_recovered_from_the_backup_of_a_survivor() {
    let mut cluster = Cluster::new(3).with_flags(&["--retain-log-bytes", "1MiB"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let static_keys = write_static_keys(&mut cluster.client(TIMEOUT));
    // The followers have not heard yet that the last entries are committed.
    cluster.nodes[leader].kill();
    cluster.nodes.iter_mut().enumerate().filter(|(number, _)| *number != leader).for_each(|(_, node)| node.kill());
    std::fs::remove_dir_all(&cluster.nodes[leader].data).expect("it is ours");
    let survivors = cluster.nodes.iter().enumerate().filter(|(number, _)| *number != leader);
    let backups = survivors.map(|(number, node)| {
        let file = cluster.scratch().join(format!("backup-{number}"));
        let written = back_up_stopped(node, &file);
        assert_eq!((&written["ok"], &written["complete"]), (&true.into(), &true.into()), "{written}");
        ((written["term"].as_u64(), written["index"].as_u64()), file)
    });
    let (_, file) = backups.max().expect("two nodes survive");

    let mut nodes = new_nodes(&cluster);
    for node in &nodes {
        let output = restore(&file, node, &[]);
        assert!(output.status.success(), "{}", said(&output));
    }
    nodes.iter_mut().for_each(Node::start);
    assert!(contents(&mut client_of(&nodes)) == static_keys, "every acknowledged write is there");
}

/// Checks that conditional writes still accept old versions, and that new versions are higher than all of them.
fn check_versions(client: &mut Client, static_keys: &BTreeMap<Vec<u8>, (u64, Vec<u8>)>, index: u64) {
    let (key, (version, _)) = static_keys.first_key_value().expect("some keys remain");
    let refused = client.compare_and_set(key, version + 1, b"x").expect_err("another version");
    assert_eq!(refused, Error::Conflict { current: *version });
    let new = client.compare_and_set(key, *version, b"new").expect("the version that was backed up");
    assert!(new > index, "version {new} is not above {index}");
    let refused = client.compare_and_set(b"still 000", index, b"x").expect_err("a deleted key");
    assert_eq!(refused, Error::Conflict { current: 0 });
    assert!(client.set(b"still 000", b"again").expect("the cluster works") > new);
}

#[test]
fn a_restore_refuses_a_corrupt_file_and_a_directory_that_is_not_empty() {
    let cluster = Cluster::started(1);
    let mut client = cluster.client_without_session(TIMEOUT);
    client.set(b"key", &[7; 5000]).expect("the node works");
    let file = cluster.scratch().join("backup");
    back_up(&mut client, &file, || {}).expect("the node works");
    let nodes = new_nodes(&cluster);
    flip_byte(&file, 1000);
    let refused = restore(&file, &nodes[0], &[]);
    assert_eq!(refused.status.code(), Some(7));
    let text = said(&refused);
    assert!(text.contains("backup is corrupt at offset 184") && text.lines().count() == 1, "{text}");
    assert!(!nodes[0].data.exists(), "nothing was made");
    flip_byte(&file, 1000);
    let other = restore(&file, &nodes[0], &["--sha256", &"0".repeat(64)]);
    assert!(
        other.status.code() == Some(7) && said(&other).contains("its SHA-256 is") && !nodes[0].data.exists(),
        "{}",
        said(&other)
    );
    assert_eq!(restore(&file, &nodes[0], &[]).status.code(), Some(0));
    for (occupied, reason) in [(&nodes[0], "not empty"), (&cluster.nodes[0], "in use by another process")] {
        let refused = restore(&file, occupied, &[]);
        let text = said(&refused);
        assert!(refused.status.code() == Some(7) && text.contains(reason) && text.lines().count() == 1, "{text}");
    }
    let missing = restore(Path::new("/missing/backup"), &nodes[1], &[]);
    assert!(missing.status.code() == Some(7) && said(&missing).contains("/missing/backup"), "{}", said(&missing));
    for wrong in [
        &["restore"][..],
        &["restore", "x"],
        &["restore", "x", "--data-dir", "/x", "--id", "nonsense"],
        &["restore", "x", "--data-dir", "/x", "--id", "a:1", "--sha256", "12"],
    ] {
        let refused =
            Command::new(env!("CARGO_BIN_EXE_apexkv")).env_clear().args(wrong).output().expect("it can be started");
        assert_eq!(refused.status.code(), Some(2), "{}", said(&refused));
    }
}

/// Sends a backup request. Returns the status and the payload of the response.
fn request(connection: &mut apexkv_client::Connection, value: &[&[u8]]) -> (Status, Vec<u8>) {
    let deadline = Instant::now() + TIMEOUT;
    connection.request(Request::Backup, &[], value, deadline).expect("the node is up");
    let response = connection.receive(deadline).expect("the node is up");
    (response.status, response.payload.to_vec())
}

#[test]
fn backups_are_few_belong_to_their_connection_and_are_served_by_the_leader() {
    let cluster = Cluster::steady(3);
    let (leader, _) = cluster.wait_leader();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");
    let follower = &cluster.nodes[(leader + 1) % 3];
    follower.wait_ready();
    let (status, address) = request(&mut follower.connect(), &[&[BACKUP_OPEN]]);
    assert_eq!((status, &address[..]), (Status::NotLeader, cluster.nodes[leader].client_address.as_bytes()));

    let mut connections: Vec<_> = (0..5).map(|_| cluster.nodes[leader].connect()).collect();
    let opened: Vec<(Status, Vec<u8>)> =
        connections.iter_mut().map(|connection| request(connection, &[&[BACKUP_OPEN]])).collect();
    assert!(opened[..4].iter().all(|(status, payload)| (*status, payload.len()) == (Status::Ok, 48)), "{opened:?}");
    assert_eq!(opened[4].0, Status::Busy);
    let id = |number: usize| opened[number].1[..8].to_vec();
    let next = |id: &[u8], position: u64| [&[BACKUP_NEXT], id, &position.to_le_bytes()].concat();
    for wrong in [next(&id(1), 0), next(&id(0), 1), next(&id(0), u64::MAX)] {
        assert_eq!(request(&mut connections[0], &[&wrong]).0, Status::BadRequest, "another's, or out of order");
    }
    for shape in [&[][..], &[2], &[BACKUP_OPEN, 0], &[BACKUP_NEXT, 1, 2]] {
        assert_eq!(request(&mut connections[0], &[shape]).0, Status::BadRequest, "{shape:?}");
    }
    let (status, part) = request(&mut connections[0], &[&next(&id(0), 0)]);
    assert_eq!((status, part[0], u64::from_le_bytes(part[1..9].try_into().expect("8 bytes"))), (Status::Ok, 1, 1));
    assert!(part[13..].windows(8).any(|bytes| bytes == b"keyvalue"), "{part:?}");
    let (status, end) = request(&mut connections[0], &[&next(&id(0), 1)]);
    assert_eq!((status, end.len(), end[0]), (Status::Ok, 13, 0));
    assert_eq!(request(&mut connections[0], &[&next(&id(0), 2)]).0, Status::BadRequest, "it is over");
    assert_eq!(request(&mut connections[4], &[&[BACKUP_OPEN]]).0, Status::Ok, "one has ended");
    connections.clear();
    wait_for("those whose connections are gone are closed", TIMEOUT, || {
        let mut others: Vec<_> = (0..4).map(|_| cluster.nodes[leader].connect()).collect();
        others.iter_mut().all(|connection| request(connection, &[&[BACKUP_OPEN]]).0 == Status::Ok).then_some(())
    });
}

#[test]
fn readers_of_changes_take_turns_and_never_wait_for_backups() {
    const BACKUP: u8 = Request::Backup as u8;
    let cluster = Cluster::single(&["--memory", "1GiB"]);
    cluster.wait_all_upgraded();
    let connect = || RawClient::connect(&cluster.nodes[0]);
    let mut backups: Vec<_> = (0..4).map(|_| connect()).collect();
    let opened: Vec<_> = backups.iter_mut().map(|backup| backup.call(BACKUP, &[], &[&[BACKUP_OPEN]])).collect();
    assert!(opened.iter().all(|response| response.0 == OK), "{opened:?}");
    cluster.client(TIMEOUT).set(b"key", &vec![0; 64 << 10]).expect("the cluster works");
    let open_changes: [&[u8]; 2] = [&[ARCHIVE_CHANGES], &opened[3].1[8..40]];
    let mut readers: Vec<_> = (0..4).map(|_| connect()).collect();
    let opened: Vec<_> = readers.iter_mut().map(|reader| reader.call(BACKUP, &[], &open_changes)).collect();
    assert!(opened.iter().all(|response| (response.0, response.1[0]) == (OK, CHANGES_OPEN)), "{opened:?}");

    let mut fifth = connect();
    let refused = fifth.call(BACKUP, &[], &open_changes);
    assert_eq!(refused.0, Status::Busy as u8, "{}", refused.text());
    let caught_up = fifth.call(BACKUP, &[], &[&[ARCHIVE_CHANGES], &opened[3].1[9..41]]);
    assert_eq!((caught_up.0, caught_up.1[0]), (OK, CHANGES_OPEN), "a reader without a backlog needs no turn");
    readers.pop();
    wait_for("the fifth reader's turn", TIMEOUT, || (fifth.call(BACKUP, &[], &open_changes).0 == OK).then_some(()));
}

#[test]
fn a_backup_survives_a_step_down_and_fails_when_its_node_dies() {
    let mut cluster = Cluster::started(3);
    let mut client = cluster.client(TIMEOUT);
    for number in 0..40 {
        client.set(format!("key {number}").as_bytes(), &vec![number; 100_000]).expect("the cluster works");
    }
    let (leader, before) = cluster.wait_leader();
    let mut backup = client.backup().expect("the cluster works");
    backup.next_records().expect("the leader is up").expect("there is more than a part");
    cluster.nodes[leader].signal(rustix::process::Signal::STOP);
    cluster.wait_new_leader(&[(leader + 1) % 3, (leader + 2) % 3], &before);
    cluster.nodes[leader].signal(rustix::process::Signal::CONT);
    cluster.nodes[leader].wait_status("follows", |status| !status.leads());
    let mut records = 0;
    backup.next_records().expect("the backup is a snapshot").expect("there is more than a part");
    while records < 10 {
        records += backup.next_records().expect("the backup is a snapshot").expect("there is more").0;
    }
    cluster.nodes[leader].kill();
    let ended = loop {
        match backup.next_records() {
            Ok(Some(_)) => {}
            ended => break ended.map(|part| part.is_some()),
        }
    };
    assert!(matches!(ended, Err(Error::Unavailable { .. })), "{ended:?}");
    let mut client = cluster.client_of(&[(leader + 1) % 3, (leader + 2) % 3], Duration::from_secs(10));
    back_up(&mut client, &cluster.scratch().join("backup"), || {}).expect("the others go on");
}
