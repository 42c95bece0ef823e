//! Tests of `kill-leader`: it kills only the leader, and only if the process is certainly a local server.

use crate::fake::FakeCluster;
use crate::program::{is_alive, run};
use std::process::{Child, Command, Stdio};

/// A sleeping process with a chosen name.
struct Sleeper {
    child: Child,
    _folder: tempfile::TempDir,
}

impl Sleeper {
    fn start(name: &str) -> Sleeper {
        let folder = tempfile::tempdir().expect("a folder");
        let program = folder.path().join(name);
        // Not copied by this process: a child of another test would inherit the open file, which then cannot be run.
        assert!(Command::new("cp").arg("/bin/bash").arg(&program).status().expect("there is a cp").success());
        let child = Command::new(&program).args(["-c", "read -r _"]).stdin(Stdio::piped()).spawn().expect("it starts");
        Sleeper { child, _folder: folder }
    }
}

impl Drop for Sleeper {
    fn drop(&mut self) {
        // Ignore errors: the test may have killed it.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[test]
fn the_process_of_the_leader_is_killed_and_named() {
    let fake = FakeCluster::start(3);
    let mut server = Sleeper::start("apexkv");
    fake.set_leader(Some(1));
    fake.set_pid(server.child.id());
    let output = run(&["kill-leader", "--endpoints", &fake.endpoints()]).expect_code(0);
    assert!(output.contains(fake.address(1)) && output.contains(&format!("pid {}", server.child.id())), "{output}");
    let status = server.child.wait().expect("a child can be waited for");
    assert_eq!(std::os::unix::process::ExitStatusExt::signal(&status), Some(9));
}

#[test]
fn a_process_that_is_not_a_server_is_not_killed() {
    let fake = FakeCluster::start(1);
    let other = Sleeper::start("database");
    fake.set_pid(other.child.id());
    let output = run(&["kill-leader", "--endpoints", &fake.endpoints()]).expect_code(2);
    assert!(output.contains("not apexkv") && output.contains("database"), "{output}");
    assert!(is_alive(other.child.id()));
}

#[test]
fn without_a_leader_nothing_is_killed() {
    let fake = FakeCluster::start(2);
    fake.set_leader(None);
    let output = run(&["kill-leader", "--endpoints", &fake.endpoints()]).expect_code(4);
    assert!(output.contains("there is no leader"), "{output}");
}

#[test]
fn without_a_cluster_the_remedy_is_printed() {
    let output = run(&["kill-leader", "--endpoints", "127.0.0.1:1"]).expect_code(4);
    assert!(output.contains("no cluster runs on 127.0.0.1:1; ") && output.contains("make cluster"), "{output}");
}

#[test]
fn a_kill_that_loses_the_majority_succeeds_with_a_warning() {
    for (nodes, silent, warns) in [(3, 0, false), (3, 1, true), (5, 1, false)] {
        let fake = FakeCluster::start(nodes);
        let mut server = Sleeper::start("apexkv");
        fake.set_pid(server.child.id());
        fake.set_silent(silent);
        let output = run(&["kill-leader", "--endpoints", &format!("redis://{},", fake.endpoints())]).expect_code(0);
        let warning = format!("start {} or {} again", fake.address(0), fake.address(2));
        assert_eq!((output.contains("has lost its majority"), output.contains(&warning)), (warns, warns), "{output}");
        assert!(!server.child.wait().expect("a child can be waited for").success());
    }
}
