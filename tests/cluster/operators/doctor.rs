//! Runs `apexkv doctor` as a real process, with the arguments of the node that it checks.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, STEADY};
use rustix::process::Signal;
use std::net::TcpListener;
use std::process::{Command, Stdio};

/// Runs `doctor` for a node, checks the report's format and the exit code, and returns the report.
pub(super) fn run_doctor(node: &Node) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
    let output = command
        .env_clear()
        .arg("doctor")
        .args(node.arguments())
        .stdin(Stdio::null())
        .output()
        .expect("the binary can be started");
    let said = String::from_utf8(output.stdout).expect("text");
    let (findings, verdict) = said.trim_end().rsplit_once('\n').expect("findings and a verdict");
    assert!(findings.lines().all(|line| ["[+] ", "[!] ", "[-] "].iter().any(|mark| line.starts_with(mark))), "{said}");
    assert!(verdict.ends_with('.') && !verdict.starts_with('['), "{said}");
    // The exit code is not fixed, because the disk's speed depends on the machine.
    assert_eq!(
        output.status.code(),
        Some(i32::from(said.contains("[-] "))),
        "{said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    said
}

#[test]
fn wrong_usage_is_no_finding() {
    let wrong = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv"));
        let output = command
            .env_clear()
            .env("APEXKV_REQUEST_TIMEOUT", "5")
            .arg("doctor")
            .args(arguments)
            .output()
            .expect("it can be started");
        assert_eq!((output.status.code(), output.stdout.len()), (Some(2), 0), "{arguments:?}");
        String::from_utf8(output.stderr).expect("text")
    };
    assert_says(&wrong(&[]), &["unit", "APEXKV_REQUEST_TIMEOUT in the environment"]);
    assert_says(&wrong(&["--request-timeout", "5s", "--pears", "a:1"]), &["--pears", "apexkv doctor"]);
}

fn assert_says(said: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(said.contains(part), "'{part}' is not in:\n{said}"));
}

#[test]
fn before_the_first_start_it_names_what_is_missing_and_makes_nothing() {
    let cluster = Cluster::new(3);
    let node = &cluster.nodes[0];
    // This listener accepts connections but never responds.
    let _silent = TcpListener::bind(&cluster.nodes[2].id).expect("the port is free");
    let said = run_doctor(node);
    let ports = format!("[+] ports: {} and ", node.id.rsplit(':').next().expect("a port"));
    let away = format!("[!] {} is not reachable", cluster.nodes[1].id);
    let silent = format!("[!] {} does not answer as a node (no answer in time)", cluster.nodes[2].id);
    assert_says(
        &said,
        &[&ports.replace(" and ", ", "), "will be created in", "syncs per second", "[+] memory: ", &away, &silent],
    );
    assert_eq!(std::fs::read_dir(cluster.scratch()).expect("it is ours").count(), 0, "nothing was made");
}

#[test]
fn doctor_disturbs_neither_a_bootstrap_nor_a_running_node() {
    let mut cluster = Cluster::new(3).with_flags(&STEADY);
    let ids: Vec<String> = cluster.nodes.iter().map(|node| format!("] {} answers in ", node.id)).collect();
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    cluster.nodes[..2].iter().for_each(|node| node.wait_logged("not bootstrapped yet"));
    assert_says(&run_doctor(&cluster.nodes[2]), &[&ids[0], &ids[1]]);
    cluster.nodes[2].start();
    let (leader, status) = cluster.wait_leader();
    cluster.client(TIMEOUT).set(b"key", b"value").expect("the cluster works");

    let node = &cluster.nodes[0];
    let process = format!("[+] ports: this node is already running, as process {}\n", node.pid().as_raw_nonzero());
    assert_says(&run_doctor(node), &[&process, &ids[1], &ids[2]]);
    let (leader_after, status_after) = cluster.wait_leader();
    assert_eq!((leader_after, status_after.number("term")), (leader, status.number("term")));
    cluster.nodes.iter().for_each(|node| assert_eq!(node.count_logged("is not a peer"), 0, "{}", node.output()));
}

#[test]
fn what_keeps_a_node_from_starting_is_named_with_a_remedy() {
    let mut cluster = Cluster::new(1);
    let another = cluster.scratch().join("another");
    let node = &mut cluster.nodes[0];
    let taken = TcpListener::bind(&node.client_address).expect("the port is free");
    let other = format!(
        "[-] ports: another process listens on {}: stop it, or choose another port with --listen-client",
        node.client_address
    );
    assert_says(&run_doctor(node), &[&other]);
    drop(taken);

    let taken = apexkv_kit::ports::listener();
    let (port, flags) = (taken.local_addr().expect("bound").to_string(), node.flags.len());
    node.flags.extend(["--listen-redis", &port, "--tls-dir", "absent"].map(str::to_owned));
    node.peers.push("127.0.0.1:1".to_owned());
    let said = run_doctor(node);
    assert_says(
        &said,
        &[&format!("{port}: stop it, or choose another port with --listen-redis"), "[-] TLS: ", "absent"],
    );
    assert!(
        said.contains("; the other nodes are tested once this is fixed") && !said.contains("127.0.0.1:1 is"),
        "{said}"
    );
    node.peers.clear();
    node.flags.truncate(flags);
    node.flags.extend(["--root-secret-file", "absent"].map(str::to_owned));
    assert_says(&run_doctor(node), &["[-] users: --root-secret-file ", "absent"]);
    node.flags.truncate(flags);

    // With another data directory, the running node counts as a different process.
    node.start();
    node.wait_logged("ready id=");
    let data = std::mem::replace(&mut node.data, another);
    assert_says(&run_doctor(node), &["[-] ports: another process listens on "]);
    node.data = data;

    node.flags.extend(["--heartbeat-interval", "9s"].map(str::to_owned));
    assert_says(
        &run_doctor(node),
        &["[-] settings: --election-timeout 1s must be at least twice --heartbeat-interval"],
    );
}

#[test]
fn a_paused_node_is_not_another_process_and_a_dead_one_excuses_none() {
    let mut cluster = Cluster::single(&[]);
    let node = &mut cluster.nodes[0];
    node.wait_ready();
    node.signal(Signal::STOP);
    let said = run_doctor(node);
    assert_says(&said, &[&format!("[!] ports: process {} runs on this node's data", node.pid().as_raw_nonzero())]);
    assert!(!said.contains("another process"), "{said}");

    node.kill();
    // The id in the lock file now belongs to the process that takes the port.
    std::fs::write(node.data.join("lock"), std::process::id().to_string()).expect("the directory is writable");
    let _taken = TcpListener::bind(&node.client_address).expect("the port is free");
    assert_says(&run_doctor(node), &["[-] ports: another process listens on "]);
}
