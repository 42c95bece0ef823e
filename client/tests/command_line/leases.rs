//! The commands `lease`, `register`, `upgrade` and `read-leases`.

use crate::fake::{Act, FakeNode, reply_to, response};
use crate::program::{code, objects, run};
use crate::running::{Running, cluster};
use apexkv_client::protocol::Status;
use nix::sys::signal::Signal;
use serde_json::json;

#[test]
fn the_keys_of_a_lease_end_with_it() {
    let (node, _) = cluster();
    let text = |arguments: &[&str]| {
        let output = run(&node.endpoint(), arguments);
        (code(&output), String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let (_, id) = text(&["lease", "grant", "1h"]);
    assert_eq!(id, node.leases()[0].to_string());
    assert_eq!(text(&["set", "k", "v", "--lease", &id]), (0, "2".to_owned()));
    assert_eq!(text(&["set", "k", "w", "--lease", &id, "--if-absent"]).0, 1);
    assert_eq!(text(&["lease", "renew", &id]), (0, "3600s".to_owned()));
    let renewed = objects(&run(&node.endpoint(), &["lease", "renew", &id, "-o", "json"]));
    assert_eq!(renewed, [json!({"ok": true, "status": "OK", "lease": id, "ttl_ms": 3_600_000})]);
    assert_eq!(text(&["get", "k"]), (0, "v".to_owned()));
    let after: [(&[&str], i32); 8] = [
        (&["lease", "revoke", &id], 0),
        (&["get", "k"], 3),
        (&["lease", "revoke", &id], 0),
        (&["lease", "renew", &id], 9),
        (&["set", "k", "v", "--lease", &id], 9),
        (&["set", "k", "v", "--lease", &id, "--ttl", "1s"], 2),
        (&["lease", "renew", "xyz"], 2),
        (&["lease", "grant", "99ms"], 2),
    ];
    for (arguments, expected) in after {
        assert_eq!(text(arguments), (expected, String::new()), "{arguments:?}");
    }
}

#[test]
fn a_key_is_registered_while_its_command_or_its_client_runs() {
    let (node, mut client) = cluster();
    let mut service =
        Running::start(&node, &["register", "web/1", "a:1", "--ttl", "1h", "--", "sh", "-c", "echo up; cat; exit 3"]);
    assert_eq!((&*service.line(), client.get(b"web/1")), ("up", Ok(Some(b"a:1".to_vec()))));
    drop(service.child.stdin.take());
    assert_eq!((service.finish().0, client.get(b"web/1")), (3, Ok(None)));

    let alone = Running::start(&node, &["register", "web/2", "b:1", "--ttl", "1h"]);
    assert_eq!((&*alone.line(), client.get(b"web/2")), ("registered web/2", Ok(Some(b"b:1".to_vec()))));
    alone.signal(Signal::SIGTERM);
    assert_eq!((alone.finish().0, client.get(b"web/2")), (0, Ok(None)));
}

#[test]
fn a_command_that_the_node_lacks_names_the_upgrade() {
    let node = FakeNode::start(|frame, _| {
        let text = format!("command {:#04x} is not known to this server (protocol version 1)", frame[0]);
        Act::Send(reply_to(frame, Status::BadRequest as u8, text.as_bytes()))
    });
    for arguments in [&["lock", "x", "--", "true"][..], &["lease", "grant", "1h"], &["leader", "x"], &["watch", "x"]] {
        let output = run(&node.endpoint, arguments);
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(code(&output) == 1 && text.contains("run `apexkv-client upgrade`"), "{arguments:?}: {text}");
    }
}

#[test]
fn upgrade_asks_until_it_is_done() {
    let node = FakeNode::start(|_, before| {
        Act::Send(response(Status::Ok, if before == 0 { b"\x01waiting" } else { b"\x00level 2" }))
    });
    let output = run(&node.endpoint, &["upgrade"]);
    assert_eq!((code(&output), &*output.stdout), (0, &b"waiting\nlevel 2\n"[..]));
    assert_eq!(node.frames(), [b"\x12\0\0\0\0\x06\0\0\0\x06\0\0\0\0\0"; 2]);
    assert_eq!(code(&run(&cluster().0.endpoint(), &["upgrade"])), 0);
}

#[test]
fn read_leases_are_switched_with_an_optional_promise_time() {
    let cases: [(&[&str], &[u8]); 3] =
        [(&["on"], b"\x01\0\0\0\0"), (&["on", "--promise", "300ms"], b"\x01\x2c\x01\0\0"), (&["off"], b"\0\0\0\0\0")];
    for (arguments, fields) in cases {
        let node = FakeNode::start(|_, before| {
            Act::Send(response(Status::Ok, if before == 0 { b"\x01waiting" } else { b"\x00done" }))
        });
        let output = run(&node.endpoint, &[&["read-leases"], arguments].concat());
        assert_eq!((code(&output), &*output.stdout), (0, &b"waiting\ndone\n"[..]));
        assert_eq!(node.frames(), vec![[b"\x12\0\0\0\0\x06\0\0\0\x07", fields].concat(); 2]);
    }
    assert_eq!(code(&run(&cluster().0.endpoint(), &["read-leases", "on", "--promise", "300"])), 2);
}
