//! The key commands: the bytes they send and print, and their JSON output.

use crate::fake::{Act, FakeNode, response, version};
use crate::program::{code, command, objects, run};
use apexkv_client::protocol::Status;
use apexkv_client::testing::MemoryNode;
use serde_json::json;
use std::ffi::OsStr;
use std::io::Write;
use std::os::unix::ffi::OsStrExt;
use std::process::Stdio;
use std::time::Duration;

#[test]
fn writes_print_the_version() {
    let node = FakeNode::always(version(42));
    for arguments in [&["set", "k", "v"][..], &["cas", "k", "41", "v"], &["del", "k"]] {
        let output = run(&node.endpoint, arguments);
        assert_eq!((code(&output), &output.stdout[..]), (0, &b"42\n"[..]), "{arguments:?}");
        let output = run(&node.endpoint, &[arguments, &["-o", "json"][..]].concat());
        let expected = json!({"ok": true, "status": "OK", "key": "k", "endpoint": node.endpoint, "version": 42});
        assert_eq!(objects(&output), [expected], "{arguments:?}");
    }
    assert_eq!(node.frames()[2], b"\x04\x01\0\0\0\x09\0\0\0k\x29\0\0\0\0\0\0\0v");
}

#[test]
fn values_come_out_byte_for_byte() {
    let node = FakeNode::always(response(Status::Ok, b"\x07\0\0\0\0\0\0\0a\n\xff"));
    let output = run(&node.endpoint, &["get", "k"]);
    assert_eq!((code(&output), &output.stdout[..]), (0, &b"\x07\0\0\0\0\0\0\0a\n\xff"[..]));
    let output = run(&node.endpoint, &["getv", "k"]);
    assert_eq!((code(&output), &output.stdout[..]), (0, &b"7\ta\n\xff"[..]));
    let output = run(&node.endpoint, &["-o", "json", "getv", "k"]);
    let expected = json!({
        "ok": true,
        "status": "OK",
        "key": "k",
        "endpoint": node.endpoint,
        "version": 7,
        "value_base64": "YQr/",
    });
    assert_eq!(objects(&output), [expected]);
}

#[test]
fn keys_and_values_go_in_byte_for_byte() {
    let node = FakeNode::always(version(1));
    let mut child = command(&node.endpoint)
        .arg("set")
        .arg(OsStr::from_bytes(b"\xfe"))
        .arg("-")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .expect("the binary starts");
    child.stdin.take().expect("a pipe was asked for").write_all(b"in\n\xff").expect("the child reads");
    assert!(child.wait().expect("the child ends").success());
    assert_eq!(code(&run(&node.endpoint, &["set", "k", "-5"])), 0, "a value may begin with a dash");
    assert_eq!(node.frames(), [&b"\x01\x01\0\0\0\x04\0\0\0\xfein\n\xff"[..], b"\x01\x01\0\0\0\x02\0\0\0k-5"]);
}

fn page(more: u8, pairs: &[(&[u8], &[u8])]) -> Vec<u8> {
    let mut bytes = vec![more];
    for (number, (key, value)) in pairs.iter().enumerate() {
        bytes.extend_from_slice(&(key.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&(value.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&(number as u64 + 1).to_le_bytes());
        bytes.extend_from_slice(key);
        bytes.extend_from_slice(value);
    }
    response(Status::Ok, &bytes)
}

#[test]
fn a_scan_prints_all_pages_escaped_and_stops_at_its_limit() {
    let first = page(1, &[(b"p\t1", b"a\\b"), (b"p\xff", b"line\nbreak")]);
    let second = page(0, &[(b"p\xff\x01", b"")]);
    let node = FakeNode::start(move |frame, _| {
        Act::Send(if frame.ends_with(b"\xff") { second.clone() } else { first.clone() })
    });
    let output = run(&node.endpoint, &["scan", "p"]);
    let expected = "p\\t1\t1\ta\\\\b\np\\xff\t2\tline\\nbreak\np\\xff\\x01\t1\t\n";
    assert_eq!((code(&output), String::from_utf8_lossy(&output.stdout).as_ref()), (0, expected));
    let before = node.frames().len();
    let output = run(&node.endpoint, &["scan", "p", "--limit", "2", "-o", "json"]);
    let expected = [
        json!({"ok": true, "status": "OK", "key": "p\t1", "version": 1, "value": "a\\b"}),
        json!({"ok": true, "status": "OK", "key_base64": "cP8=", "version": 2, "value": "line\nbreak"}),
    ];
    assert_eq!(objects(&output), expected);
    assert_eq!(node.frames().len(), before + 1, "no page is fetched beyond the limit");
}

#[test]
fn counters_append_and_ttls() {
    let node = MemoryNode::start().expect("a free port");
    let endpoint = node.endpoint();
    let prints = |arguments: &[&str], expected: &str| {
        let output = run(&endpoint, arguments);
        assert_eq!(
            (code(&output), String::from_utf8_lossy(&output.stdout).trim_end()),
            (0, expected),
            "{arguments:?}: {output:?}"
        );
    };
    prints(&["incr", "n"], "1");
    prints(&["incr", "n", "-5"], "-4");
    prints(&["append", "n", "2"], "3");
    prints(&["get", "n", "--max-age", "5s"], "-42");
    prints(&["ttl", "n"], "never");
    prints(&["expire", "n", "1h"], "");
    prints(&["set", "once", "v", "--if-absent", "--ttl", "1h"], "5");
    assert_eq!(code(&run(&endpoint, &["set", "once", "v", "--if-absent"])), 1);
    prints(&["set", "n", "-43", "--keep-ttl"], "");
    prints(&["expire", "n", "1h", "--if", "ending"], "");
    for condition in ["endless", "later"] {
        assert_eq!(code(&run(&endpoint, &["expire", "n", "1s", "--if", condition])), 1, "{condition}");
    }
    prints(&["scan", "n", "--max-age", "5s"], "n\t7\t-43");
    assert_eq!(code(&run(&endpoint, &["set", "once", "v", "--if-version", "4", "--ttl", "1s"])), 1);
    prints(&["set", "once", "w", "--if-version", "5"], "8");
    for absent in [&["ttl", "gone"][..], &["expire", "gone", "1s"]] {
        assert_eq!(code(&run(&endpoint, absent)), 3);
    }
    let scanned = run(&endpoint, &["scan", "--ttl", "-o", "json"]);
    let ttls: Vec<Option<u64>> = objects(&scanned).iter().map(|object| object["ttl_ms"].as_u64()).collect();
    assert!(matches!(ttls[..], [Some(3_000_000..=3_600_000), None]), "{ttls:?}");
    prints(&["getv", "once", "--ttl"], "8\tnever\tw");
    prints(&["expire", "once", "1ms"], "");
    std::thread::sleep(Duration::from_millis(2));
    assert_eq!(code(&run(&endpoint, &["get", "once"])), 3, "it has expired");
}

#[test]
fn a_transaction_takes_its_parts_as_lines_or_arguments() {
    let node = MemoryNode::start().expect("a free port");
    let mut child = command(&node.endpoint())
        .arg("txn")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the binary starts");
    let lines = b"# a comment\ncheck a 0\nset a 'one two'\nset b 2 1h\nget a\n";
    child.stdin.take().expect("a pipe was asked for").write_all(lines).expect("the child reads");
    let output = child.wait_with_output().expect("the child ends");
    assert_eq!((code(&output), &output.stdout[..]), (0, &b"1\na\t1\tone two\n"[..]));
    let output = run(&node.endpoint(), &["txn", "check a 0", "remove a", "else a"]);
    assert_eq!((code(&output), &output.stdout[..]), (1, &b"a\t1\tone two\n"[..]));
    assert_eq!(code(&run(&node.endpoint(), &["txn", "frobnicate a"])), 2);
    let other_key =
        command(&node.endpoint()).arg("txn").arg(OsStr::from_bytes(b"set \xff 1")).output().expect("the binary starts");
    assert_eq!(code(&other_key), 2, "bytes that are not UTF-8 would name another key");
}

#[test]
fn a_value_omitted_from_the_response_is_read_afterwards() {
    let node = FakeNode::start(|frame, _| {
        let left_out = [&7_u64.to_le_bytes()[..], &7_u64.to_le_bytes(), &[0; 8], &[0xff; 4]].concat();
        Act::Send(response(Status::Ok, if frame[0] == 5 { b"\x08\0\0\0\0\0\0\0large" } else { &left_out }))
    });
    let output = run(&node.endpoint, &["txn", "get a"]);
    assert_eq!((code(&output), &output.stdout[..]), (0, &b"7\na\t8\tlarge\n"[..]));
}
