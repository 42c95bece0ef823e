//! Data directories and backups written by commit 5e1ee27, opened by real processes.

use super::backups::contents;
use super::fixtures;
use super::unpacked::unpacked;
use crate::harness::node::TIMEOUT;
use crate::harness::tool::{run, tool};
use crate::harness::{Cluster, wait_for};
use std::process::Command;

/// The nodes of a fixture, not started.
fn legacy(name: &str, count: usize) -> Cluster {
    unpacked(&format!("5e1ee27/{name}"), count, fixtures::legacy_id)
}

/// Starts the nodes, checks that they serve the keys of the fixture, and waits until all have caught up.
fn assert_serves(cluster: &mut Cluster, name: &str) {
    cluster.start_all();
    let mut client = cluster.client(TIMEOUT);
    client.delete(b"uncommitted").expect("the cluster works");
    assert!(contents(&mut client) == fixtures::legacy_keys(name), "{name}");
    cluster.wait_caught_up(cluster.wait_leader().0);
}

/// Stops the nodes, and checks that all directories hold the same keys.
fn assert_same_keys(cluster: &mut Cluster, name: &str) {
    cluster.stop_all();
    let dumps: Vec<String> = cluster.nodes.iter().map(|node| tool(&["dump"], &node.data).out).collect();
    let acknowledged = |dump: &str| {
        dump.lines().filter(|line| !line.starts_with("uncommitted")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(acknowledged(&dumps[0]).len(), fixtures::legacy_keys(name).len());
    assert!(dumps.iter().all(|dump| acknowledged(dump) == acknowledged(&dumps[0])));
}

#[test]
fn three_nodes_with_different_hints_agree_on_the_state_hash() {
    let mut cluster = legacy("whole", 3);
    assert_serves(&mut cluster, "whole");
    // Nodes publish the hash of every 1024th entry.
    let mut client = cluster.client(TIMEOUT);
    (0..1024).for_each(|_| assert_eq!(client.delete(b"absent"), Ok(None)));
    wait_for("the same state hash on all nodes", TIMEOUT, || {
        let hashes: Vec<_> =
            cluster.nodes.iter().map(|node| Some(node.status()?.0["state_hash"].clone())).collect::<Option<_>>()?;
        hashes.iter().all(|hash| hash.is_object() && *hash == hashes[0]).then_some(())
    });
    for node in &cluster.nodes {
        assert_eq!(
            (node.count_logged("was migrated"), node.count_logged("cannot be computed")),
            (1, 0),
            "{}",
            node.output()
        );
    }
    assert_same_keys(&mut cluster, "whole");
    assert_serves(&mut cluster, "whole");
    assert!(cluster.nodes.iter().all(|node| node.count_logged("was migrated") == 0));
}

#[test]
fn a_lagging_node_gets_a_snapshot_of_migrated_files() {
    let mut cluster = legacy("compacted", 3);
    assert_serves(&mut cluster, "compacted");
    let said = |text: &str| cluster.nodes.iter().filter(|node| node.count_logged(text) > 0).count();
    assert_eq!(said("the state hash cannot be computed again"), 2);
    assert_same_keys(&mut cluster, "compacted");
}

#[test]
fn tools_leave_a_legacy_directory_as_it_is_and_a_restored_node_opens() {
    let mut cluster = legacy("restored", 1);
    let (data, backup) = (cluster.nodes[0].data.clone(), cluster.scratch().join("backup"));
    for ended in
        [tool(&["check"], &data), tool(&["dump"], &data), tool(&["backup", &data.display().to_string()], &backup)]
    {
        assert_eq!(ended.code, Some(0), "{}", ended.err);
    }
    let files = fixtures::directory("5e1ee27/restored.1");
    assert!(files.iter().all(|(name, content)| std::fs::read(data.join(name)).expect("it is there") == *content));
    assert_eq!(std::fs::read_dir(&data).expect("it is ours").count(), files.len());
    assert_serves(&mut cluster, "restored");
}

#[test]
fn reserved_keys_refuse_the_start_and_are_renamed_by_backup_and_restore() {
    let mut cluster = legacy("reserved", 1);
    let (data, backup) = (cluster.nodes[0].data.clone(), cluster.scratch().join("backup"));
    let (code, said) = cluster.nodes[0].start_expecting_exit();
    assert!(code == Some(7) && said.contains("cannot be migrated"), "{said}");
    let checked = tool(&["check"], &data);
    assert!(
        checked.code == Some(7) && checked.err.contains("cannot be migrated") && !checked.out.contains("OK"),
        "{}",
        checked.output()
    );
    let written = tool(&["backup", &data.display().to_string()], &backup);
    assert!(written.code == Some(0) && written.err.contains("renamed keys: 3"), "{}", written.output());

    let renamed = |key: Vec<u8>| if key == b"plain" { key } else { [&b"migrated:"[..], &key].concat() };
    let expected = fixtures::legacy_keys("reserved").into_iter().map(|(key, value)| (renamed(key), value)).collect();
    for (file, warns) in [(backup, false), (fixtures::path("5e1ee27/reserved.backup"), true)] {
        std::fs::remove_dir_all(&data).expect("it is ours");
        let restored = run(Command::new(env!("CARGO_BIN_EXE_apexkv"))
            .arg("restore")
            .arg(file)
            .args(cluster.nodes[0].arguments())
            .arg("--request-timeout=5s"));
        assert_eq!(
            (restored.code, restored.err.contains("renamed keys: 3")),
            (Some(0), warns),
            "{}",
            restored.output()
        );
        cluster.start_all();
        assert!(contents(&mut cluster.client(TIMEOUT)) == expected);
        cluster.stop_all();
    }
}
