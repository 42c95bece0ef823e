//! The feature level of real clusters: new ones have level 4, restored ones that of their backup, and no way of losing
//! data loses it.

use crate::harness::files::flip_byte;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::{run, tool};
use crate::harness::{Cluster, wait_for};
use apexkv_client::backup::Header;
use apexkv_client::backup_file::BackupFile;
use apexkv_client::{Client, MemberProgress};
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

fn restore(file: &Path, node: &Node) {
    let mut command = Command::new(&node.binary);
    let output = command
        .env_clear()
        .arg("restore")
        .arg(file)
        .args(node.arguments())
        .output()
        .expect("the binary can be started");
    assert!(output.status.success(), "{output:?}");
}

fn back_up(client: &mut Client, file: &Path) {
    let mut backup = client.backup().expect("the cluster serves");
    let mut file = BackupFile::create(file, true, &backup.header()).expect("the scratch directory is writable");
    while let Some((count, records)) = backup.next_records().expect("the cluster serves") {
        file.add(count, records).expect("the scratch directory is writable");
    }
    file.finish().expect("the scratch directory is writable");
}

/// The level that `apexkv check` reports for a directory or a backup.
fn checked_level(path: &Path) -> Value {
    let checked = tool(&["check", "-o", "json"], path);
    assert_eq!(checked.code, Some(0), "{}", checked.output());
    serde_json::from_str::<Value>(&checked.out).expect("one object")["feature_level"].take()
}

/// Asserts a backup's format version and level.
fn assert_format(file: &Path, version: u8, level: u32) {
    assert_eq!((std::fs::read(file).expect("it was written")[8], checked_level(file)), (version, level.into()));
}

fn wait_level(node: &Node, level: u32) {
    node.wait_status(&format!("is at level {level}"), |status| status.0["feature_level"] == level);
}

#[test]
fn the_first_write_of_a_new_cluster_follows_its_upgrade() {
    let mut cluster = Cluster::new(3);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.client(TIMEOUT).set(b"first", b"").expect("the cluster serves");
    cluster.nodes.iter().for_each(|node| wait_level(node, 4));
    let done = MemberProgress::Done("the cluster is at feature level 4".to_owned());
    assert_eq!(cluster.client(TIMEOUT).upgrade(), Ok(done));
}

#[test]
fn a_restored_cluster_has_the_level_of_its_backup_until_it_is_upgraded() {
    let mut cluster = Cluster::new(2);
    let (online, offline) = (cluster.scratch().join("online"), cluster.scratch().join("offline"));
    let empty =
        BackupFile::create(&online, false, &Header { cluster: 1, term: 1, index: 1 }).and_then(BackupFile::finish);
    empty.expect("the scratch directory is writable");
    cluster.nodes.iter().for_each(|node| restore(&online, node));
    cluster.start_all();
    let mut client = cluster.client(TIMEOUT);
    client.set(b"key", b"value").expect("the cluster serves");
    cluster.nodes.iter().for_each(|node| wait_level(node, 1));
    back_up(&mut client, &online);
    assert_format(&online, 2, 1);
    assert!(
        client.record_backup(Duration::ZERO).is_err_and(|error| error.to_string().contains("apexkv-client upgrade"))
    );
    assert!(
        !cluster.nodes[0].http_get("/metrics").1.contains("last_backup"),
        "it must not look as if it never had a backup"
    );

    let (leader, _) = cluster.wait_leader();
    let offer = "all members support level 4. Run `apexkv-client upgrade`";
    cluster.nodes[leader].wait_status("offers the upgrade", |status| status.0["problems"].to_string().contains(offer));
    wait_for("the upgrade", TIMEOUT, || {
        matches!(client.upgrade().expect("the cluster serves"), MemberProgress::Done(_)).then_some(())
    });
    cluster.nodes.iter().for_each(|node| node.wait_logged("the cluster is at feature level 4"));
    back_up(&mut client, &online);
    assert_format(&online, 3, 4);
    cluster.stop_all();
    let made = run(Command::new(&cluster.nodes[0].binary).arg("backup").args([&cluster.nodes[0].data, &offline]));
    assert_eq!(made.code, Some(0), "{}", made.output());
    assert_format(&offline, 3, 4);

    for node in &cluster.nodes {
        std::fs::remove_dir_all(&node.data).expect("it is ours");
        restore(&offline, node);
        assert_eq!(checked_level(&node.data), 4);
    }
    // The level has no log entry here. After its quarantine, this node can only get it back with a snapshot.
    let files =
        std::fs::read_dir(&cluster.nodes[1].data).expect("it is ours").map(|entry| entry.expect("it is ours").path());
    files
        .filter(|path| path.extension().is_some_and(|extension| extension == "data"))
        .for_each(|path| flip_byte(&path, 20));
    cluster.start_all();
    assert_eq!(cluster.client(TIMEOUT).get(b"key"), Ok(Some(b"value".to_vec())));
    cluster.nodes.iter().for_each(|node| wait_level(node, 4));
    assert!(cluster.nodes[1].output().contains("quarantined"), "{}", cluster.nodes[1].output());
}
