//! Exit codes, signals and error output; also man pages and completion scripts.

use crate::fake::{Act, FakeNode, dead_endpoint, response, version};
use crate::program::{code, command, objects, run};
use apexkv_client::protocol::Status;
use apexkv_kit::wait_until;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::json;
use std::fs::File;
use std::process::{Child, Command, Output, Stdio};

#[test]
fn each_outcome_has_its_exit_code_and_its_object() {
    let conflict = response(Status::Conflict, &9u64.to_le_bytes());
    let cases: [(Vec<u8>, &[&str], i32, &str); 8] = [
        (response(Status::NotFound, b""), &["get", "k"], 3, "NOT_FOUND"),
        (response(Status::NotFound, b""), &["del", "k"], 3, "NOT_FOUND"),
        (conflict, &["cas", "k", "1", "v"], 1, "CONFLICT"),
        (response(Status::Error, b"no"), &["set", "k", "v"], 1, "ERROR"),
        (response(Status::BadRequest, b"no"), &["set", "k", "v"], 1, "BAD_REQUEST"),
        (response(Status::Unknown, b"lost"), &["set", "k", "v"], 6, "UNKNOWN"),
        (response(Status::Busy, b"full"), &["--timeout", "1s", "set", "k", "v"], 4, "UNAVAILABLE"),
        (version(1), &["set", "", "v"], 2, "USAGE"),
    ];
    for (answer, arguments, expected, status) in cases {
        let node = FakeNode::always(answer);
        let mut plain = Command::new(env!("CARGO_BIN_EXE_apexkv-client"));
        let output = plain.args(["--endpoints", &node.endpoint]).args(arguments).output().expect("the binary starts");
        assert_eq!((code(&output), output.stdout.len()), (expected, 0), "{arguments:?}");
        let text = String::from_utf8(output.stderr).expect("messages are text");
        assert!(text.starts_with("apexkv-client: ") && text.lines().count() == 1, "{text}");

        let mut plain = Command::new(env!("CARGO_BIN_EXE_apexkv-client"));
        let output = plain
            .args(["--endpoints", &node.endpoint, "-o", "json"])
            .args(arguments)
            .output()
            .expect("the binary starts");
        let objects = objects(&output);
        assert_eq!((code(&output), objects.len()), (expected, 1), "{arguments:?}");
        assert_eq!((&objects[0]["ok"], &objects[0]["status"]), (&json!(false), &json!(status)));
        assert_eq!(objects[0]["error"].is_string(), status != "NOT_FOUND", "{objects:?}");
        assert_eq!(objects[0]["current"].as_u64(), (status == "CONFLICT").then_some(9));
    }
}

#[test]
fn no_node_is_exit_4_and_names_the_endpoints_and_the_remedy() {
    let first = dead_endpoint();
    let second = dead_endpoint();
    let output = run(&format!("{first},{second}"), &["--timeout", "100ms", "get", "k"]);
    assert_eq!(code(&output), 2, "a flag given twice is a usage error");
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv-client"));
    command.env("APEXKV_ENDPOINTS", format!("{first},{second}")).env("APEXKV_TIMEOUT", "100ms");
    let output = command.args(["get", "k"]).output().expect("the binary starts");
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(code(&output), 4);
    assert!(text.contains(&first) && text.contains(&second) && text.contains("--endpoints"), "{text}");
}

#[test]
fn bad_usage_is_exit_2_before_anything_is_sent() {
    let node = FakeNode::always(version(1));
    let cases: [&[&str]; 12] = [
        &[],
        &["frobnicate"],
        &["set", "k"],
        &["cas", "k", "one", "v"],
        &["scan", "--limit", "0"],
        &["bench", "--duration", "5"],
        &["bench", "--key-size", "3"],
        &["bench", "--connections", "0"],
        &["bench", "--rate", "fast"],
        &["bench", "--theta", "0"],
        &["bench", "--reads", "90"],
        &["bench", "--csv", "-o", "json"],
    ];
    for arguments in cases {
        assert_eq!(code(&run(&node.endpoint, arguments)), 2, "{arguments:?}");
    }
    assert_eq!(code(&run("localhost", &["get", "k"])), 2, "an endpoint without a port");
    assert!(node.frames().is_empty());
    let help = run(&node.endpoint, &["--help"]);
    assert_eq!(code(&help), 0);
    assert!(String::from_utf8_lossy(&help.stdout).contains("Exit codes"));
}

#[test]
fn a_closed_reader_is_no_error_but_a_full_disk_is() {
    let large = vec![b'x'; 4 << 20];
    let node = FakeNode::always(response(Status::Ok, &large));
    let mut child: Child =
        command(&node.endpoint).args(["get", "k"]).stdout(Stdio::piped()).spawn().expect("the binary starts");
    drop(child.stdout.take());
    assert_eq!(child.wait().expect("the child ends").code(), Some(0));

    let full = File::options().write(true).open("/dev/full").expect("Linux has a device that is always full");
    let output = command(&node.endpoint)
        .args(["get", "k"])
        .stdout(full)
        .stderr(Stdio::piped())
        .output()
        .expect("the binary starts");
    assert_eq!(code(&output), 7);
    assert!(String::from_utf8_lossy(&output.stderr).contains("standard output"));
}

#[test]
fn an_interrupt_is_exit_130() {
    let node = FakeNode::start(|_, _| Act::Silence);
    let mut child = command(&node.endpoint).args(["set", "k", "v"]).spawn().expect("the binary starts");
    wait_until("the request arrives", || !node.frames().is_empty());
    kill(Pid::from_raw(child.id() as i32), Signal::SIGINT).expect("the child is ours");
    assert_eq!(child.wait().expect("the child ends").code(), Some(130));
}

/// Runs a command with the cluster variables that an operator might have set. Their values are invalid here.
fn run_with_invalid_environment(arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_apexkv-client"));
    command.args(arguments).envs([("APEXKV_TLS_DIR", "absent"), ("APEXKV_USER", "root"), ("APEXKV_TIMEOUT", "5")]);
    command.output().expect("the binary starts")
}

#[test]
fn completion_scripts_know_the_commands() {
    for shell in ["bash", "zsh", "fish"] {
        let output = run_with_invalid_environment(&["completions", shell]);
        let script = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(
            code(&output) == 0 && script.contains("apexkv-client") && script.contains("keys-only"),
            "{shell}: {script}"
        );
    }
}

#[test]
fn each_command_has_a_man_page() {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    let folder = scratch.path().join("man1");
    let output = run_with_invalid_environment(&["man", folder.to_str().expect("a plain name")]);
    assert_eq!(code(&output), 0, "{output:?}");
    for (name, text) in [("apexkv-client.1", "APEXKV_ENDPOINTS"), ("apexkv-client-scan.1", "keys\\-only")] {
        let page = std::fs::read_to_string(folder.join(name)).expect("a page");
        assert!(page.contains(text), "{name}: {page}");
    }
}
