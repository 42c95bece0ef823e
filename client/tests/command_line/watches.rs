//! The `watch` command.

use crate::fake::dead_endpoint;
use crate::program::{bare_command, code, command, run};
use crate::running::{Running, cluster};
use apexkv_client::{Error, Transaction};
use apexkv_kit::wait_until;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::io::Write;
use std::process::Stdio;

fn object(watch: &Running) -> Value {
    serde_json::from_str(&watch.line()).expect("an object a line")
}

#[test]
fn each_event_is_a_line_of_json_as_soon_as_it_happens() -> Result<(), Error> {
    let (node, mut client) = cluster();
    client.set(b"a/old", b"before the watch")?;
    let watch = Running::start(&node, &["watch", "a/", "-o", "json"]);
    wait_until("the watch is open", || node.watches() == 1);
    client.set(b"b", b"elsewhere")?;
    client.set(b"a/1", b"one")?;
    assert_eq!(
        object(&watch),
        json!({"ok": true, "status": "OK", "event": "put", "key": "a/1", "value": "one", "version": 3})
    );
    node.disconnect();
    client.transact(&Transaction::new().remove(b"a/1").set(b"a/2", b"\xff"))?;
    let version = client.get_versioned(b"a/2")?.expect("it was set").0;
    assert_eq!(
        object(&watch),
        json!({"ok": true, "status": "OK", "event": "delete", "key": "a/1", "value": null, "version": version})
    );
    assert_eq!(object(&watch)["value_base64"], "/w==");
    watch.signal(Signal::SIGINT);
    assert_eq!((watch.next_line(), watch.finish().0), (None, 130));
    Ok(())
}

#[test]
fn a_watch_starts_at_a_revision_or_with_the_state() -> Result<(), Error> {
    let (node, mut client) = cluster();
    for (key, value) in [("z", "1"), ("k", "a\tb"), ("k2", "3"), ("k", "4")] {
        client.set(key.as_bytes(), value.as_bytes())?;
    }
    client.delete(b"k2")?;
    let cases: [(&[&str], &str); 5] = [
        (&["k", "--from", "1", "--limit", "4"], "put\tk\t2\ta\\tb\nput\tk2\t3\t3\nput\tk\t4\t4\ndelete\tk2\t5\n"),
        (&["k", "--from", "3", "--limit", "1"], "put\tk2\t3\t3\n"),
        (&["k", "--from", "3", "--limit", "1", "--exact"], "put\tk\t4\t4\n"),
        (&["k", "--initial", "--limit", "1"], "put\tk\t4\t4\n"),
        (&["z", "--initial", "--limit", "1", "--keys-only"], "put\tz\t1\n"),
    ];
    for (arguments, expected) in cases {
        let output = run(&node.endpoint(), &[&["watch"], arguments].concat());
        assert_eq!(
            (code(&output), &*String::from_utf8_lossy(&output.stdout)),
            (0, expected),
            "{arguments:?}: {output:?}"
        );
    }
    Ok(())
}

#[test]
fn a_resynchronization_is_announced_before_the_differences() -> Result<(), Error> {
    let (node, mut client) = cluster();
    client.set(b"gone", b"1")?;
    let json = Running::start(&node, &["watch", "", "--initial", "-o", "json"]);
    let text = Running::start(&node, &["watch", "", "--initial", "--limit", "3"]);
    assert_eq!((&object(&json)["key"], &*text.line()), (&json!("gone"), "put\tgone\t1\t1"));
    node.pause_watches(true);
    client.set(b"new", b"2")?;
    client.set(b"new", b"3")?;
    client.delete(b"gone")?;
    node.drop_history();
    node.pause_watches(false);
    assert_eq!(object(&json), json!({"ok": true, "status": "OK", "event": "resync", "version": 4}));
    assert_eq!([&object(&json)["value"], &object(&json)["event"]], ["3", "delete"]);
    assert_eq!([text.line(), text.line()], ["put\tnew\t3\t3", "delete\tgone\t4"]);
    let (code, errors) = text.finish();
    assert!(code == 0 && errors.contains("resynchronized at revision 4"), "{errors}");
    Ok(())
}

#[test]
fn a_watch_ends_quietly_without_a_reader_and_fails_without_a_cluster() {
    let (node, _) = cluster();
    let mut watch = command(&node.endpoint())
        .args(["watch", "k"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("it starts");
    drop(watch.stdout.take());
    let output = watch.wait_with_output().expect("it ends");
    assert_eq!((code(&output), &*output.stderr), (0, &b""[..]));
    for start in ["--initial", "--from=7"] {
        let watch = Running::of(bare_command().args([
            "--endpoints",
            &dead_endpoint(),
            "--timeout",
            "50ms",
            "watch",
            "k",
            start,
        ]));
        assert_eq!(watch.finish().0, 4, "{start}");
    }
}

#[test]
fn the_command_runs_after_changes_also_if_it_failed_before() -> Result<(), Error> {
    let (node, mut client) = cluster();
    client.set(b"k", b"1")?;
    let watch = Running::start(
        &node,
        &["watch", "k", "--initial", "--limit", "2", "--", "sh", "-c", "echo $APEXKV_WATCH_REVISION; exit 3"],
    );
    assert_eq!([watch.line(), watch.line()], ["put\tk\t1\t1", "1"]);
    client.set(b"k", b"2")?;
    assert_eq!([watch.line(), watch.line()], ["put\tk\t2\t2", "2"]);
    let (code, errors) = watch.finish();
    assert!(code == 3 && errors.contains("ended with code 3"), "{errors}");
    assert_eq!(Running::start(&node, &["watch", "k", "--initial", "--", "/absent"]).finish().0, 127);
    Ok(())
}

#[test]
fn a_script_of_the_shell_starts_no_programs_and_ends_with_an_interrupt() {
    let (node, mut client) = cluster();
    let mut shell = Running::start(&node, &["shell"]);
    let script = b"lock a -- true\nset k v\nwatch k --initial\nset after interrupt\n";
    shell.child.stdin.take().expect("piped").write_all(script).expect("the shell reads");
    assert_eq!([shell.line(), shell.line()], ["1", "put\tk\t1\tv"]);
    shell.signal(Signal::SIGINT);
    let (code, errors) = shell.finish();
    assert!(code == 130 && errors.contains("starts no programs"), "{errors}");
    assert_eq!(client.get(b"after"), Ok(None));
}
