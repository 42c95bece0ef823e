//! The commands `lock`, `elect` and `leader`, and the life of a COMMAND. Its processes share standard output, so the
//! end of that shows that all are dead.

use crate::program::{code, objects, run};
use crate::running::{Running, cluster, count_keys};
use apexkv_client::testing::MemoryNode;
use apexkv_kit::wait_until;
use nix::sys::signal::Signal;
use serde_json::json;
use std::io::Write;
use std::process::Command;
use std::thread;

/// A script with a child of its own. Both outlast any test unless they are killed with SIGKILL.
const STUBBORN: &str = "trap '' TERM; sleep 100 & trap 'echo term' TERM; echo running; wait; wait";

fn locked(node: &MemoryNode, flags: &[&str], script: &str) -> Running {
    Running::start(node, &[&["lock", "job"], flags, &["--", "sh", "-c", script]].concat())
}

/// Starts [`STUBBORN`] under a short TTL, again if a slow machine lets the lease lapse before it runs.
fn stubborn_holder(node: &MemoryNode) -> Running {
    let mut holder = None;
    wait_until("the command runs", || {
        holder.insert(locked(node, &["--ttl", "2s"], STUBBORN)).next_line().as_deref() == Some("running")
    });
    holder.expect("it has started")
}

#[test]
fn the_exit_code_is_passed_on_and_the_lock_is_released() {
    let (node, mut client) = cluster();
    let cases: [(&[&str], i32); 5] = [
        (&["true"], 0),
        (&["sh", "-c", "exit 42"], 42),
        (&["sh", "-c", "kill -9 $$"], 137),
        (&["/absent"], 127),
        (&["/"], 126),
    ];
    for (command, expected) in cases {
        let output = run(&node.endpoint(), &[&["lock", "job", "--ttl", "1h", "--wait", "0", "--"], command].concat());
        assert_eq!((code(&output), output.stdout.len()), (expected, 0), "{output:?}");
        assert_eq!((count_keys(&mut client, "job/"), node.leases()), (0, vec![]));
    }
}

#[test]
fn the_command_gets_the_token_and_others_wait_or_give_up() {
    let (node, mut client) = cluster();
    let script = "echo $APEXKV_LOCK_KEY $APEXKV_LOCK_TOKEN; cat";
    let mut first = locked(&node, &["--ttl", "1h"], script);
    let line = first.line();
    let (key, token) = line.split_once(' ').expect("two words");
    assert_eq!(
        client.get_versioned(key.as_bytes()).expect("a leader").map(|(version, _)| version.to_string()).as_deref(),
        Some(token)
    );

    for (flags, expected) in [(&["--wait", "0"][..], 8), (&["--wait", "20ms"], 8), (&["--wait", "0", "--or-skip"], 0)] {
        let refused = locked(&node, flags, "echo ran");
        assert_eq!(refused.next_line(), None);
        let (code, errors) = refused.finish();
        assert_eq!((code, errors.contains("held by another client (pid ")), (expected, expected == 8), "{errors}");
    }
    let interrupted = locked(&node, &["--ttl", "1h"], "echo ran");
    wait_until("it waits", || count_keys(&mut client, "job/") == 2);
    interrupted.signal(Signal::SIGINT);
    assert_eq!((interrupted.next_line(), interrupted.finish().0, count_keys(&mut client, "job/")), (None, 130, 1));
    assert_eq!(locked(&node, &["--wait", "0", "--slots", "2"], "exit 3").finish().0, 3);

    let second = locked(&node, &["--ttl", "1h"], "echo $APEXKV_LOCK_TOKEN");
    wait_until("it waits", || count_keys(&mut client, "job/") == 2);
    drop(first.child.stdin.take());
    assert!(second.line().parse::<u64>().expect("a token") > token.parse().expect("a token"));
    assert_eq!((first.finish().0, second.finish().0), (0, 0));
}

#[test]
fn the_lock_is_held_until_the_whole_group_has_ended() {
    let (node, mut client) = cluster();
    // The background process reports when the script has been reaped, and then waits for its input.
    let script = "exec 3<&0; (while kill -0 $$ 2>/dev/null; do sleep 0.01; done; echo alone; read line <&3; echo \
                  $line; cat <&3) & exit 5";
    let mut holder = locked(&node, &["--ttl", "1h"], script);
    assert_eq!(holder.line(), "alone");
    assert_eq!(locked(&node, &["--wait", "100ms"], "true").finish().0, 8);
    holder.child.stdin.take().expect("piped").write_all(b"still there\n").expect("it reads");
    assert_eq!((&*holder.line(), holder.finish().0, count_keys(&mut client, "job/")), ("still there", 5, 0));
}

#[test]
fn signals_are_forwarded_and_an_interrupt_ends_the_group() {
    let (node, mut client) = cluster();
    let script = "trap '' USR1; sleep 100 & trap 'echo usr1' USR1; echo running; while :; do wait; done";
    let holder = locked(&node, &["--ttl", "1h"], script);
    assert_eq!(holder.line(), "running");
    holder.signal(Signal::SIGUSR1);
    assert_eq!(holder.line(), "usr1");
    holder.signal(Signal::SIGTERM);
    assert_eq!((holder.next_line(), holder.finish().0, count_keys(&mut client, "job/")), (None, 143, 0));
}

#[test]
fn the_group_dies_with_a_killed_client() {
    let (node, _) = cluster();
    let holder = locked(&node, &["--ttl", "1h"], STUBBORN);
    assert_eq!(holder.line(), "running");
    holder.signal(Signal::SIGKILL);
    assert_eq!(holder.next_line(), None);
}

/// Waits until the processes of the command are gone. Returns whether they saw SIGTERM first.
fn saw_sigterm(holder: Running) -> bool {
    let lines: Vec<String> = std::iter::from_fn(|| holder.next_line()).collect();
    let (code, errors) = holder.finish();
    assert!(code == 9 && errors.contains("lost job") && errors.contains("code 137"), "{code}: {errors}");
    lines.first().is_some_and(|line| line == "term")
}

#[test]
fn without_renewal_the_group_gets_sigterm_and_then_sigkill() {
    // On a slow machine, both signals may arrive before the script runs again.
    wait_until("a run with time between the signals", || {
        let (node, _) = cluster();
        let holder = stubborn_holder(&node);
        node.set_available(false);
        saw_sigterm(holder)
    });
}

#[test]
fn the_group_of_a_stopped_client_is_killed() {
    let (node, _) = cluster();
    let scratch = tempfile::tempdir().expect("a temporary directory");
    // The stopped client keeps standard output open, but only the command has this pipe.
    let pipe = scratch.path().join("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo is part of every system").success());
    let holder = locked(&node, &["--ttl", "3s"], &format!("exec 3>'{}'; {STUBBORN}", pipe.display()));
    let reader = thread::spawn(move || std::fs::read(pipe));
    assert_eq!(holder.line(), "running");
    holder.signal(Signal::SIGSTOP);
    wait_until("the command is dead", || reader.is_finished());
    holder.signal(Signal::SIGCONT);
    saw_sigterm(holder);
}

#[test]
fn a_lost_lock_kills_the_group() {
    let (node, mut client) = cluster();
    let holder = stubborn_holder(&node);
    let keys: Vec<_> = client.scan(b"job/", Default::default()).collect();
    for pair in keys {
        client.delete(&pair.expect("a leader").key).expect("a leader");
    }
    saw_sigterm(holder);
}

#[test]
fn a_waiter_that_loses_its_lease_queues_again() {
    let (node, mut client) = cluster();
    let held = client.lock(b"job", std::time::Duration::from_secs(3600)).expect("it is free");
    let holders_lease = node.leases()[0];
    let waiter = locked(&node, &["--ttl", "1h"], "echo ran");
    wait_until("it waits", || count_keys(&mut client, "job/") == 2);
    assert!(node.leases().into_iter().any(|lease| lease != holders_lease && node.expire_lease(lease)));
    held.release().expect("it is held");
    assert_eq!((&*waiter.line(), waiter.finish().0), ("ran", 0));
}

#[test]
fn candidates_lead_in_turn() {
    let (node, mut client) = cluster();
    let leader = || run(&node.endpoint(), &["leader", "master"]);
    assert_eq!(code(&leader()), 3);
    let first = Running::start(&node, &["elect", "master", "a:1", "--ttl", "1h"]);
    let line = first.line();
    let (key, token) = line.split_once('\t').expect("key and token");
    let mut second =
        Running::start(&node, &["elect", "master", "b:1", "--ttl", "1h", "--", "sh", "-c", "echo leading; cat"]);
    wait_until("both stand", || count_keys(&mut client, "master/") == 2);
    let expected = json!({
        "ok": true,
        "status": "OK",
        "key": key,
        "token": token.parse::<u64>().expect("a token"),
        "value": "a:1",
    });
    assert_eq!(objects(&run(&node.endpoint(), &["leader", "master", "-o", "json"])), [expected]);
    first.signal(Signal::SIGTERM);
    assert_eq!((first.finish().0, &*second.line(), &*leader().stdout), (0, "leading", &b"b:1"[..]));
    drop(second.child.stdin.take());
    assert_eq!((second.finish().0, code(&leader())), (0, 3));
}
