//! Tests of starting, watching and stopping node processes. A shell script stands in for the server, because only the
//! process matters here.

use crate::program::{ChaosProcess, is_alive, run, signal};
use apexkv_kit::ports::PortBlock;
use apexkv_kit::wait_until;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// A stand-in server script and a directory for the data. The script writes its pid to `pid-$2`, where `$2` is the node
/// id.
struct ScriptServer {
    folder: tempfile::TempDir,
    ports: PortBlock,
}

impl ScriptServer {
    fn new(script: &str) -> ScriptServer {
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("server");
        std::fs::write(&path, format!("#!/bin/sh\necho $$ > '{}'/\"pid-$2\"\n{script}\n", folder.path().display()))
            .expect("a script");
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).expect("executable");
        ScriptServer { folder, ports: PortBlock::claim() }
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).to_str().expect("temporary folders have plain names").to_owned()
    }

    fn id(&self, node: u16) -> String {
        format!("localhost:{}", self.ports.peer(0) + node)
    }

    /// Starts the command `cluster` with three nodes and waits until all have started.
    fn start_cluster(&self) -> ChaosProcess {
        let server = self.path("server");
        let port = self.ports.peer(0).to_string();
        let program = ChaosProcess::start_in(
            self.folder.path(),
            &["cluster", "--server", &server, "--data-dir", "data", "--base-port", &port],
        );
        for node in 0..3 {
            self.pid(node);
        }
        program
    }

    /// Waits for the process id that a node writes.
    fn pid(&self, node: u16) -> u32 {
        let file = self.path(&format!("pid-{}", self.id(node)));
        let mut pid = None;
        wait_until("the node wrote its pid", || {
            pid = std::fs::read_to_string(Path::new(&file)).ok().and_then(|text| text.trim().parse().ok());
            pid.is_some()
        });
        pid.expect("it was read")
    }
}

/// Runs until SIGTERM.
const WAITS: &str = "echo \"ready id=$2\"\nexec sleep 600";
/// Ignores SIGTERM.
const IGNORES_SIGTERM: &str = "trap '' TERM\nwhile true; do sleep 0.1; done";

#[test]
fn ctrl_c_stops_all_nodes_and_their_output_has_a_prefix() {
    let server = ScriptServer::new(WAITS);
    let mut program = server.start_cluster();
    program.wait_for(&format!("{:<7} | ready id=", server.ports.peer(0)));
    let pids = [0, 1, 2].map(|node| server.pid(node));
    program.signal("INT");
    let output = program.wait().expect_code(0);
    assert!(output.contains("their data is kept in"), "{output}");
    assert!(pids.iter().all(|pid| !is_alive(*pid)), "{pids:?}");
}

#[test]
fn nodes_that_ignore_sigterm_are_killed() {
    let server = ScriptServer::new(IGNORES_SIGTERM);
    let program = server.start_cluster();
    let pids = [0, 1, 2].map(|node| server.pid(node));
    program.signal("TERM");
    let output = program.wait().expect_code(0);
    assert!(output.contains("was killed"), "{output}");
    assert!(pids.iter().all(|pid| !is_alive(*pid)), "{pids:?}");
}

#[test]
fn a_second_ctrl_c_does_not_wait() {
    let server = ScriptServer::new(IGNORES_SIGTERM);
    let mut program = server.start_cluster();
    let pids = [0, 1, 2].map(|node| server.pid(node));
    program.signal("INT");
    program.wait_for("stopping all nodes");
    program.signal("INT");
    program.wait().expect_code(130);
    wait_until("the nodes are gone", || pids.iter().all(|pid| !is_alive(*pid)));
}

#[test]
fn a_killed_node_is_reported_with_its_command_line_and_the_others_continue() {
    let server = ScriptServer::new(WAITS);
    let mut program = server.start_cluster();
    signal(server.pid(1), "KILL");
    program.wait_for(&format!("{} exited: signal 9 (SIGKILL); the others continue", server.id(1)));
    let again = program.wait_for("start it again");
    // The paths must be absolute, because another terminal has a different working directory.
    let data = format!("--data-dir {}/data/{}", server.folder.path().display(), server.id(1).replace(':', "-"));
    let command = format!(
        "APEXKV_BROWSE=true {} --id {} --peers {},{} {data}",
        server.path("server"),
        server.id(1),
        server.id(0),
        server.id(2)
    );
    assert!(again.ends_with(&command), "{again}");
    assert!(is_alive(server.pid(0)) && is_alive(server.pid(2)));
    program.signal("INT");
    program.wait().expect_code(0);
}

#[test]
fn when_all_nodes_exit_the_command_prints_their_output_and_fails() {
    let server = ScriptServer::new("echo 'apexkv: the folder is locked' >&2\nexit 7");
    let output = server.start_cluster().wait().expect_code(1);
    assert!(output.contains("exit code 7") && output.contains("| apexkv: the folder is locked"), "{output}");
    assert!(output.contains("no node is left"), "{output}");
}

#[test]
fn a_removed_node_is_reported_with_the_command_that_lets_it_rejoin() {
    let server = ScriptServer::new("exit 0");
    let output = server.start_cluster().wait().expect_code(1);
    assert!(
        output.contains(&format!(
            "first run: rm -r {}",
            server.path(&format!("data/{}", server.id(0).replace(':', "-")))
        )),
        "{output}"
    );
}

#[test]
fn nodes_die_with_the_chaos_tool_even_if_it_is_killed() {
    let server = ScriptServer::new(WAITS);
    let program = server.start_cluster();
    let pids = [0, 1, 2].map(|node| server.pid(node));
    program.signal("KILL");
    wait_until("the nodes are gone", || pids.iter().all(|pid| !is_alive(*pid)));
}

#[test]
fn a_busy_port_is_reported_before_any_node_starts() {
    let server = ScriptServer::new(WAITS);
    let busy = server.ports.peer(0) + 1 + 2000;
    let _listener = TcpListener::bind(("localhost", busy)).expect("it was free");
    let path = server.path("server");
    let data = server.path("data");
    let port = server.ports.peer(0).to_string();
    let output = run(&["cluster", "--server", &path, "--data-dir", &data, "--base-port", &port]).expect_code(2);
    let sentence = format!("port {busy}, the admin port of node {}, is in use", server.id(1));
    assert!(output.contains(&sentence) && output.contains("--base-port"), "{output}");
    assert!(!Path::new(&server.path(&format!("pid-{}", server.id(0)))).exists(), "nothing was started");
}

#[test]
fn a_scratch_cluster_whose_node_dies_prints_the_reason_and_keeps_the_folder() {
    let server = ScriptServer::new("echo 'apexkv: out of luck' >&2\nexit 7");
    let folder = server.path("scratch");
    let output =
        run(&["run", "--server", &server.path("server"), "--scratch-in", &folder, "--duration", "2s"]).expect_code(1);
    assert!(output.contains("exit code 7") && output.contains("apexkv: out of luck"), "{output}");
    let kept: Vec<_> = std::fs::read_dir(&folder).expect("the parent is there").collect();
    assert_eq!(kept.len(), 1, "the scratch folder was kept");
}

#[test]
fn a_cancelled_scratch_cluster_removes_its_folder() {
    let server = ScriptServer::new(WAITS);
    let folder = server.path("scratch");
    let mut program = ChaosProcess::start(&["run", "--server", &server.path("server"), "--scratch-in", &folder]);
    program.wait_for("Scratch folder");
    // The script never answers, so there is nothing to verify.
    program.signal("INT");
    program.wait().expect_code(130);
    assert_eq!(std::fs::read_dir(&folder).expect("the parent is there").count(), 0);
}
