//! `del` of several keys and of a prefix, and `count`.

use crate::fake::{Act, FakeNode, response, version};
use crate::program::{code, command, objects, run};
use apexkv_client::protocol::{Command, SCAN_COUNT, Status};
use apexkv_client::testing::MemoryNode;
use apexkv_client::{Client, Transaction};
use serde_json::json;
use std::fs::File;
use std::io::{BufReader, Read, Write};
use std::process::Output;

fn node_with(keys: impl IntoIterator<Item = String>) -> (MemoryNode, Client) {
    let node = MemoryNode::start().expect("a free port");
    let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("the settings are valid");
    for batch in keys.into_iter().collect::<Vec<_>>().chunks(20) {
        client
            .transact(&batch.iter().fold(Transaction::new(), |all, key| all.set(key.as_bytes(), b"")))
            .expect("the node serves");
    }
    (node, client)
}

fn results(output: &Output) -> (i32, &str, &str) {
    (
        code(output),
        std::str::from_utf8(&output.stdout).expect("text"),
        std::str::from_utf8(&output.stderr).expect("text"),
    )
}

#[test]
fn several_keys_are_deleted_as_if_by_one_command_each() {
    let (node, mut client) = node_with(["a", "b", "c", "d", "e"].map(String::from));
    assert_eq!(code(&run(&node.endpoint(), &["del", "a", ""])), 2);
    assert_eq!(client.count(b""), Ok(5), "an empty key is noticed before any is deleted");
    let output = run(&node.endpoint(), &["del", "a", "b"]);
    assert_eq!((code(&output), results(&output).1.lines().count()), (0, 2));
    let output = run(&node.endpoint(), &["-o", "json", "del", "a", "c"]);
    let printed = objects(&output);
    assert_eq!((code(&output), &printed[0]), (3, &json!({"ok": false, "status": "NOT_FOUND", "key": "a"})));
    assert_eq!((&printed[1]["key"], &printed[1]["ok"], printed.len()), (&json!("c"), &json!(true), 2));
    assert_eq!(results(&run(&node.endpoint(), &["count"])), (0, "2\n", ""));
}

#[test]
fn several_keys_stop_at_an_error_which_names_its_key() {
    let node = FakeNode::start(|_, before| {
        Act::Send(if before == 0 { version(7) } else { response(Status::Denied, b"no permission") })
    });
    let output = run(&node.endpoint, &["del", "a", "b", "c"]);
    let (code, printed, complaints) = results(&output);
    assert_eq!((code, printed, node.frames().len()), (5, "7\n", 2));
    assert!(complaints.contains("stopped at key 2 of 3: b") && complaints.contains("no permission"), "{complaints}");
}

#[test]
fn a_prefix_is_deleted_in_batches_that_fit_into_a_transaction() {
    let short = (0..2_500).map(|number| format!("p/{number}"));
    let long = (0..60).map(|number| format!("p/1{number}{}", "x".repeat(40_000)));
    let (node, mut client) = node_with(short.chain(long).chain(["p", "p0"].map(String::from)));
    let counted = objects(&run(&node.endpoint(), &["-o", "json", "count", "p/"]));
    assert_eq!(counted, [json!({"ok": true, "status": "OK", "prefix": "p/", "count": 2_560})]);
    assert_eq!(results(&run(&node.endpoint(), &["del", "--prefix", "p/", "--yes"])), (0, "2560\n", ""));
    assert_eq!(client.count(b""), Ok(2));
    let again = run(&node.endpoint(), &["-o", "json", "del", "p/", "--prefix", "-y"]);
    assert_eq!(
        (code(&again), objects(&again)),
        (0, vec![json!({"ok": true, "status": "OK", "prefix": "p/", "deleted": 0})])
    );
    assert!(results(&run(&node.endpoint(), &["count", "p*"])).2.contains("not a pattern"));
}

#[test]
fn a_doubtful_prefix_is_refused_before_anything_is_sent() {
    let node = FakeNode::always(version(1));
    let cases = [
        (&["p/"][..], "no terminal"),
        (&["", "--yes"], "is empty"),
        (&["--yes"], "<KEY>"),
        (&["my", "keys", "--yes"], "one prefix"),
    ];
    for (arguments, reason) in cases {
        let output = run(&node.endpoint, &[&["del", "--prefix"], arguments].concat());
        assert!(code(&output) == 2 && results(&output).2.contains(reason), "{output:?}");
    }
    assert!(node.frames().is_empty());
}

#[test]
fn on_a_terminal_only_a_yes_deletes_a_prefix() {
    let (node, mut client) = node_with(["p/1", "p/2", "q"].map(String::from));
    for (answer, expected_code, remaining) in [("\n", 2, 3), ("no\n", 2, 3), ("\x04", 2, 3), ("y\n", 0, 1)] {
        let terminal = nix::pty::openpty(None, None).expect("a new pseudo-terminal");
        let mut user = File::from(terminal.master);
        let program = File::from(terminal.slave);
        user.write_all(answer.as_bytes()).expect("the terminal is open");
        let [input, errors] = [(); 2].map(|()| program.try_clone().expect("a free descriptor"));
        let output = command(&node.endpoint())
            .args(["del", "--prefix", "p/"])
            .stdin(input)
            .stderr(errors)
            .output()
            .expect("it starts");
        assert_eq!((code(&output), client.count(b"")), (expected_code, Ok(remaining)), "{answer:?}");
        let shown = BufReader::new(user)
            .bytes()
            .map_while(Result::ok)
            .take_while(|byte| *byte != b'?')
            .map(char::from)
            .collect::<String>();
        assert!(shown.ends_with("This deletes 2 keys with the prefix 'p/'. Continue"), "{shown}");
    }
}

/// A node that has the keys `a` to `d` after the prefix `p`, in two pages. `write` answers the deletions.
fn node_of_two_pages(mut write: impl FnMut() -> Act + Send + 'static) -> FakeNode {
    let page = |more: u8, keys: [&[u8]; 2]| {
        let pairs = keys.map(|key| [&[2, 0, 0, 0][..], &[0; 4], &1_u64.to_le_bytes(), key].concat());
        Act::Send(response(Status::Ok, &[&[more][..], &pairs.concat()].concat()))
    };
    FakeNode::start(move |frame, _| match frame[frame.len() - 1] {
        _ if frame[0] != Command::Scan as u8 => write(),
        SCAN_COUNT => Act::Send(version(4)),
        b'b' => page(0, [b"pc", b"pd"]),
        _ => page(1, [b"pa", b"pb"]),
    })
}

#[test]
fn a_prefix_is_deleted_across_a_lost_response_and_an_error_says_how_far_it_came() {
    let mut acts = [Act::Close, Act::Send(version(8)), Act::Send(version(9))].into_iter();
    let node = node_of_two_pages(move || acts.next().expect("three writes"));
    assert_eq!(results(&run(&node.endpoint, &["del", "--prefix", "p", "--yes"])), (0, "4\n", ""));

    let mut replies = [version(8), response(Status::Denied, b"no permission")].into_iter();
    let node = node_of_two_pages(move || Act::Send(replies.next().expect("two writes")));
    let output = run(&node.endpoint, &["del", "--prefix", "p", "--yes"]);
    assert!(
        matches!(results(&output), (5, "", complaints) if complaints.contains("stopped after 2 of 4 keys")),
        "{output:?}"
    );
}
