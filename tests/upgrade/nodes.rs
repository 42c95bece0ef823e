//! The binaries of both versions, and what the tests do to a node with them.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::tool::run;
use crate::harness::{Cluster, wait_for};
use std::path::{Path, PathBuf};
use std::process::Command;

pub(crate) fn old() -> PathBuf {
    PathBuf::from(
        std::env::var_os("APEXKV_OLD").expect("APEXKV_OLD names the binaries of a release: run `make upgrade-test`"),
    )
    .join("apexkv")
}

/// The highest feature level that the release supports.
pub(crate) fn old_level() -> u32 {
    apexkv_kit::setting("APEXKV_OLD_LEVEL").expect("APEXKV_OLD_LEVEL is the feature level of the release")
}

pub(crate) fn new() -> PathBuf {
    PathBuf::from(env!("CARGO_BIN_EXE_apexkv"))
}

pub(crate) fn restart(cluster: &mut Cluster, number: usize) {
    cluster.nodes[number].start();
    cluster.nodes.iter().for_each(Node::wait_ready);
}

/// The `apexkv-client` beside `server`, with the flags to reach `node`.
pub(crate) fn client_command(cluster: &Cluster, node: &Node, server: &Path) -> Command {
    let (mut command, certs) = (Command::new(server.with_file_name("apexkv-client")), cluster.scratch().join("certs"));
    command.args(["--endpoints", &node.client_address, "--timeout", "20s"]);
    if node.tls.is_some() {
        command.args(["--user", "root", "--tls-dir"]).arg(&certs).arg("--secret-file").arg(certs.join("root.secret"));
    }
    command
}

/// Writes and reads through each node with the `apexkv-client` beside `server`.
pub(crate) fn use_command_line(cluster: &Cluster, server: &Path) {
    for node in &cluster.nodes {
        let client = |args: &[&str]| {
            let ended = run(client_command(cluster, node, server).args(args));
            assert_eq!(
                ended.code,
                Some(0),
                "the client of {}, {args:?} at {}: {}",
                server.display(),
                node.id,
                ended.output()
            );
            ended.out
        };
        let value = rand::random::<u64>().to_string();
        client(&["set", "command line", &value, "--ttl", "1h"]);
        assert_eq!(client(&["get", "command line"]), value);
        let status = client(&["status"]);
        assert!(cluster.nodes.iter().all(|node| status.contains(&node.client_address)), "{status}");
    }
}

/// Keeps `follower` down until `leader` no longer has the entries that it lacks.
pub(crate) fn send_snapshot(cluster: &mut Cluster, leader: usize, follower: usize) {
    cluster.transfer_to(leader);
    cluster.nodes[follower].stop();
    let mut client = cluster.client(TIMEOUT);
    let missed = client.set(b"bulk", b"").expect("a majority runs");
    wait_for("the log has moved on", 3 * TIMEOUT, || {
        client.set(b"bulk", &[b'x'; 200 << 10]).expect("a majority runs");
        (cluster.nodes[leader].status()?.number("first_index") > missed).then_some(())
    });
    restart(cluster, follower);
    cluster.wait_caught_up(leader);
    assert!(cluster.nodes[follower].output().contains("snapshot"), "{}", cluster.nodes[follower].output());
}
