//! The upgrade for good: a cluster of a release, under load, gets this version and then feature level 4, and from then on
//! keeps that release out, unless the release supports level 4 too.

use crate::harness::files::copy_directory;
use crate::harness::ledger::{self, Load};
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::{ToolResult, run};
use crate::harness::{Cluster, wait_for};
use crate::load::NodeClients;
use crate::nodes::{client_command, new, old, old_level, restart, send_snapshot, use_command_line};
use crate::pubsub::PubSub;
use apexkv_client::backup::Header;
use apexkv_client::backup_file::BackupFile;
use apexkv_client::{Client, Error, MemberProgress, WatchOptions};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The highest feature level of this version.
const NEW_LEVEL: u32 = 4;
const LEASE_TTL: Duration = Duration::from_secs(3600);

#[test]
fn a_mixed_cluster_at_level_1_is_upgraded_as_far_as_the_old_version_goes() {
    let mut cluster = Cluster::new(3);
    let file = cluster.scratch().join("empty");
    let empty = BackupFile::create(&file, false, &Header { cluster: 1, term: 1, index: 1 });
    empty.and_then(BackupFile::finish).expect("the scratch directory is writable");
    cluster.nodes[2].binary = old();
    for node in &cluster.nodes {
        let arguments = ["restore", "--request-timeout", "5s"];
        let restored = run(Command::new(&node.binary).args(arguments).arg(&file).args(node.arguments()));
        assert_eq!(restored.code, Some(0), "{}", restored.output());
    }
    cluster.start_all();
    cluster.transfer_to(0);
    upgrade_to_old_level(&cluster, 0);
}

/// Node 2 must be the only one that runs the old version.
fn upgrade_to_old_level(cluster: &Cluster, leader: usize) {
    let ended = run(client_command(cluster, &cluster.nodes[leader], &new()).arg("upgrade"));
    let names_node_2 = ended.output().contains(&format!("too old: {} (", cluster.nodes[2].id));
    assert_eq!(names_node_2, old_level() < NEW_LEVEL, "{}", ended.output());
    assert_eq!(ended.code == Some(0), old_level() > 1, "{}", ended.output());
    wait_for_level(&cluster.nodes[leader], old_level());
}

pub(crate) fn wait_for_level(node: &Node, level: u32) {
    node.wait_status(&format!("is at level {level}"), |status| status.0["feature_level"] == level);
}

/// Also checks that a higher level is offered, if there is one. All nodes must run this version.
pub(crate) fn assert_level_is_kept(cluster: &Cluster) {
    let offer = format!("all members support level {NEW_LEVEL}. Run `apexkv-client upgrade`");
    let status = wait_for("the notice", TIMEOUT, || {
        let (_, status) = cluster.wait_leader();
        let is_offered = status.0["problems"].to_string().contains(&offer);
        (is_offered == (old_level() < NEW_LEVEL)).then_some(status)
    });
    assert_eq!(status.0["feature_level"], old_level());
}

/// The nodes must be stopped, and run the old version.
pub(crate) fn raise(cluster: &mut Cluster) {
    cluster.start_all();
    let (writers, mut client) = (Load::with_length(cluster, 64), cluster.client(TIMEOUT));
    let clients = NodeClients::start(cluster);
    if old_level() == 1 {
        assert_refused(client.upgrade(), "is too old for an upgrade");
    }
    let copy = cluster.scratch().join("copy from before the upgrade");
    for number in 0..3 {
        cluster.nodes[number].stop();
        if number == 2 && old_level() < NEW_LEVEL {
            copy_directory(&cluster.nodes[2].data, &copy);
            let text = format!("down: {}", cluster.nodes[2].id);
            let names_it = |progress| matches!(progress, Ok(MemberProgress::UnderWay(said)) if said.contains(&text));
            wait_for("the upgrade names the member that is down", TIMEOUT, || names_it(client.upgrade()).then_some(()));
        }
        cluster.nodes[number].binary = new();
        restart(cluster, number);
        cluster.transfer_to(number);
        writers.wait_progress(100);
        clients.wait_progress(20);
        // A client of this leader only: a node of 0.1.0 does not understand the requests well enough to redirect them.
        client = cluster.nodes[number].client(TIMEOUT);
        if old_level() == 1 {
            assert_refused(client.grant_lease(LEASE_TTL), "apexkv-client upgrade");
        }
        if number == 1 {
            upgrade_to_old_level(cluster, number);
        }
    }
    if old_level() == 1 {
        assert_eq!(sessions_and_leases(cluster, &mut client), [0, 0]);
    }
    assert_level_is_kept(cluster);
    old_tools_accept_a_backup(cluster);

    let pubsub = PubSub::start(cluster);
    pubsub.wait_progress();
    let upgraded = run(client_command(cluster, &cluster.nodes[0], &new()).arg("upgrade"));
    assert!(
        upgraded.code == Some(0) && upgraded.out.contains(&format!("the cluster is at feature level {NEW_LEVEL}")),
        "{}",
        upgraded.output()
    );
    writers.wait_progress(100);
    clients.wait_progress(20);
    pubsub.wait_progress();
    pubsub.finish();
    features_work(cluster);
    use_command_line(cluster, &old());
    // Afterwards, node 2 has the level only from a snapshot.
    send_snapshot(cluster, 0, 2);
    for node in &cluster.nodes {
        wait_for_level(node, NEW_LEVEL);
    }
    if old_level() < NEW_LEVEL {
        old_tools_refuse_a_backup(cluster);
        old_node_is_kept_out(cluster, &copy);
    } else {
        old_tools_accept_a_backup(cluster);
        old_node_returns(cluster);
    }
    clients.finish(cluster);
    ledger::verify(cluster, &writers.finish());
}

fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, text: &str) {
    assert!(matches!(&result, Err(error @ Error::Refused { .. }) if error.to_string().contains(text)), "{result:?}");
}

/// Writes a key, and then counts the records of sessions and of leases in a backup.
fn sessions_and_leases(cluster: &Cluster, client: &mut Client) -> [usize; 2] {
    client.set(b"exactly once", b"if possible").expect("the cluster serves");
    let bytes = std::fs::read(back_up(cluster, &new())).expect("it was written");
    [b"\xffapexkv\0\x02", b"\xffapexkv\0\x01"]
        .map(|prefix| bytes.windows(prefix.len()).filter(|window| window == prefix).count())
}

fn features_work(cluster: &Cluster) {
    let mut client = cluster.client(TIMEOUT);
    let mut watch = client.watch(&WatchOptions::key(b"leased")).expect("the cluster serves");
    let lease = client.grant_lease(LEASE_TTL).expect("the cluster is at level 4");
    let version = client.set_leased(b"leased", b"value", lease).expect("the lease exists");
    assert!(sessions_and_leases(cluster, &mut client).iter().all(|records| *records > 0));
    client.revoke_lease(lease).expect("the lease exists");
    assert_eq!(client.get(b"leased"), Ok(None));
    let mut events = Vec::new();
    while events.len() < 2 {
        events.extend(
            watch.wait_timeout(TIMEOUT).expect("the cluster serves").expect("both changes are committed").events,
        );
    }
    assert_eq!(
        (events[0].version, events[0].value.as_deref(), &events[1].value),
        (version, Some(&b"value"[..]), &None)
    );
}

/// Takes a backup with the `apexkv-client` beside `server`.
fn back_up(cluster: &Cluster, server: &Path) -> PathBuf {
    let file = cluster.scratch().join("backup");
    let made = run(client_command(cluster, &cluster.nodes[0], server).args(["backup", "--force"]).arg(&file));
    assert_eq!(made.code, Some(0), "{}", made.output());
    file
}

/// Restores `file` into a new directory. Returns the result, and whether the directory was created.
fn restore(cluster: &Cluster, server: &Path, file: &Path) -> (ToolResult, bool) {
    let data = cluster.scratch().join("restored");
    let arguments = ["restore", "--id", "127.0.0.1:8001", "--request-timeout", "5s", "--data-dir"];
    (run(Command::new(server).args(arguments).arg(&data).arg(file)), std::fs::remove_dir_all(data).is_ok())
}

fn old_tools_accept_a_backup(cluster: &Cluster) {
    let (restored, _) = restore(cluster, &old(), &back_up(cluster, &new()));
    assert_eq!(restored.code, Some(0), "{}", restored.output());
}

/// The old client still takes backups, which only this version restores.
fn old_tools_refuse_a_backup(cluster: &Cluster) {
    let reasons =
        if old_level() == 1 { ["it has format version 3", "at offset 48"] } else { ["it has feature level 4"; 2] };
    for (client, reason) in [new(), old()].into_iter().zip(reasons) {
        let file = back_up(cluster, &client);
        let (refused, was_created) = restore(cluster, &old(), &file);
        assert!(refused.code == Some(7) && refused.err.contains(reason) && !was_created, "{}", refused.output());
        let checked = run(Command::new(new()).arg("check").arg(&file));
        let (restored, _) = restore(cluster, &new(), &file);
        assert_eq!(restored.code, Some(0), "{}", restored.output());
        assert!(checked.code == Some(0) && checked.out.contains("level     4\n"), "{}", checked.output());
    }
}

/// Has the old version lead, on the directory that node 2 has got from a snapshot of this version.
fn old_node_returns(cluster: &mut Cluster) {
    cluster.nodes[2].stop();
    cluster.nodes[2].binary = old();
    restart(cluster, 2);
    cluster.transfer_to(2);
    features_work(cluster);
}

/// The files of a directory, except for the two that count and name every start, and for the temporary files, which old
/// releases remove. A stop does not wait for a merge, so it can leave such files.
fn files(node: &Node) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = std::fs::read_dir(&node.data).expect("it is ours").map(|entry| entry.expect("it is ours").path());
    let paths = paths.filter(|path| !path.ends_with("identity") && !path.ends_with("lock"));
    let paths = paths.filter(|path| path.extension().is_none_or(|extension| extension != "tmp"));
    paths.map(|path| (path.clone(), std::fs::read(path).expect("it is ours"))).collect()
}

/// Starts the old version on node 2's directory, on a `copy` from before the upgrade, and on an empty one.
fn old_node_is_kept_out(cluster: &mut Cluster, copy: &Path) {
    let (aside, node) = (cluster.scratch().join("aside"), &mut cluster.nodes[2]);
    node.stop();
    let too_old = format!("supports only level {}: restart that node with a newer release", old_level());
    let before = files(node);
    node.binary = old();
    let (code, said) = node.start_expecting_exit();
    assert!(
        code == Some(7) && said.contains("manifest has format version 8") && said.contains("newer apexkv"),
        "{said}"
    );
    let after = files(node);
    let changed = before.keys().chain(after.keys()).find(|path| before.get(*path) != after.get(*path));
    assert_eq!(changed, None, "the old version has changed this file");

    std::fs::rename(&node.data, &aside).expect("it is ours");
    copy_directory(copy, &node.data);
    for _ in ["the copy", "an empty directory"] {
        node.start();
        node.wait_logged(&too_old);
        node.stop();
        std::fs::remove_dir_all(&node.data).expect("it is ours");
    }
    std::fs::rename(&aside, &node.data).expect("it is ours");
    node.binary = new();
    cluster.nodes[0].wait_logged(&too_old);
    restart(cluster, 2);
    assert_eq!(cluster.nodes[0].wait_status("answers", |_| true).0["members"].as_array().map(Vec::len), Some(3));
}
