//! Tests that only root can run: `make root-test`.

#[allow(dead_code, unused_imports, reason = "the tests in `cluster` use the rest")]
#[path = "cluster/harness/mod.rs"]
mod harness;

use harness::node::{Node, TIMEOUT};
use harness::other_user::share_server;
use harness::{Cluster, STEADY, wait_for};
use serde_json::Value;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

/// A uid that owns no other process.
const USER: u32 = 54321;
const THREADS: u32 = 150;

/// Unit tests in `runtime/system.rs` check how many threads clients get. This test shows with a real process that the
/// remaining threads suffice.
#[test]
fn clients_leave_a_node_the_threads_for_its_peers() {
    assert!(
        rustix::process::geteuid().is_root(),
        "run this as root: the limit counts all threads of a user, so the node needs its own"
    );
    let mut cluster = Cluster::public(3).with_flags(&STEADY);
    let program = share_server(cluster.scratch());
    let node = &mut cluster.nodes[0];
    std::fs::create_dir(&node.data).expect("the scratch directory is writable");
    std::os::unix::fs::chown(&node.data, Some(USER), Some(USER)).expect("root may do it");
    node.user = Some(USER);
    node.threads = Some(THREADS);
    node.binary = program;
    cluster.start_all();
    let connect = |_| TcpStream::connect(&cluster.nodes[0].client_address).expect("the listen backlog is not full");
    cluster.nodes[0].wait_ready();
    let _crowd: Vec<TcpStream> = (0..THREADS).map(connect).collect();
    for number in [1, 2] {
        cluster.nodes[number].kill();
    }
    for number in [1, 2] {
        cluster.nodes[number].start();
    }
    let limited = &cluster.nodes[0];
    wait_for("the node is linked with its restarted peers", TIMEOUT, || {
        let alive = |peer: &Value| peer["id"] == limited.id.as_str() && peer["alive"] == true;
        cluster.nodes[1..].iter().filter_map(Node::status).find(|status| {
            let sees_it = status.0["peers"].as_array().is_some_and(|peers| peers.iter().any(alive));
            sees_it || status.text("leader") == limited.client_address
        })
    });
    assert_eq!(limited.count_logged("ulimit -u"), 1, "it says why it serves fewer clients");
}

/// The steepest kind of `tests/memory/connections.py`, with an imitated limit.
#[test]
fn a_full_node_survives_a_broadcast_to_all_connections_that_it_admits() {
    let binaries = Path::new(env!("CARGO_BIN_EXE_apexkv")).parent().expect("a binary is in a folder");
    let run = Command::new("python3")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .env("PYTHONPATH", "tests/bench")
        .args(["-B", "tests/memory/connections.py", "--scratch-in", env!("CARGO_TARGET_TMPDIR")])
        .args(["--limit", "imitated", "--only", "proxied tls subscribed 60000", "--new"])
        .arg(binaries)
        .output()
        .expect("this test needs python3 on the PATH");
    assert!(run.status.success(), "{}{}", String::from_utf8_lossy(&run.stdout), String::from_utf8_lossy(&run.stderr));
}
