//! The `shell` command.

use crate::fake::dead_endpoint;
use crate::program::{code, command};
use apexkv_client::testing::MemoryNode;
use serde_json::{Value, json};
use std::io::Write;
use std::process::Stdio;

/// The exit code, standard output and standard error of a shell that reads `lines`.
fn shell(endpoints: &str, flags: &[&str], lines: &str) -> (i32, String, String) {
    let mut shell = command(endpoints);
    shell.args(flags).arg("shell").stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut shell = shell.spawn().expect("the binary starts");
    shell.stdin.take().expect("piped").write_all(lines.as_bytes()).expect("the shell reads");
    let output = shell.wait_with_output().expect("it ends when its input does");
    (code(&output), String::from_utf8(output.stdout).expect("text"), String::from_utf8(output.stderr).expect("text"))
}

#[test]
fn a_shell_runs_its_lines() {
    let node = MemoryNode::start().expect("a free port");
    let lines = "set 'a b' \"hello world\"\n\n# a comment\n  get 'a b'\nscan --keys-only\ndel 'a b'\n";
    let (code, printed, complaints) = shell(&node.endpoint(), &[], lines);
    assert_eq!((code, printed.as_str(), complaints.as_str()), (0, "1\nhello world\na b\t1\n2\n", ""));
}

#[test]
fn a_shell_continues_after_a_failure_and_exits_with_its_code() {
    let node = MemoryNode::start().expect("a free port");
    let (code, printed, complaints) = shell(&node.endpoint(), &[], "get nothing\nset k v\nexit\nset k w\n");
    assert_eq!((code, printed.as_str()), (3, "1\n"), "{complaints}");
    assert!(complaints.contains("key not found: nothing"), "{complaints}");
    for (line, reason) in [
        ("sett k v", "'set'"),
        ("set k", "<VALUE>"),
        ("set k 'v", "quote"),
        ("set k -", "standard input"),
        ("shell", "already"),
    ] {
        let (code, printed, complaints) = shell(&node.endpoint(), &[], &format!("{line}\n"));
        assert_eq!((code, printed.as_str()), (2, ""), "{line}: {complaints}");
        assert!(complaints.contains(reason), "{line}: {complaints}");
    }
    let (code, printed, _) = shell(&node.endpoint(), &["-o", "json"], "getv k\nget nothing\n");
    let objects: Vec<Value> =
        printed.lines().map(|line| serde_json::from_str(line).expect("an object a line")).collect();
    assert_eq!((code, &objects[0]["value"], &objects[1]["status"]), (3, &json!("v"), &json!("NOT_FOUND")));
}

#[test]
fn help_in_the_shell_names_the_commands() {
    let (code, printed, complaints) = shell(&dead_endpoint(), &[], "help\nhelp scan\n");
    assert_eq!(code, 0, "{complaints}");
    for word in ["cas ", "status ", "exit ", "quit", "--keys-only"] {
        assert!(printed.contains(word), "{word} in {printed}");
    }
}
