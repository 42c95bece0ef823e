//! Watches and snapshots against an in-memory node: where they start, and how they survive faults.

use crate::client;
use crate::fake::{Act, FakeNode, dead_endpoint, reply_to};
use apexkv_client::protocol::Status;
use apexkv_client::testing::MemoryNode;
use apexkv_client::{Cancel, Changes, Client, Error, Event, Pair, Transaction, Watch, WatchOptions};
use apexkv_kit::wait_until;
use std::assert_matches;
use std::thread;
use std::time::Duration;

fn started() -> (MemoryNode, Client) {
    let node = MemoryNode::start().expect("a free port");
    let mut client = client([&node.endpoint()]);
    assert_eq!(client.set(b"p/old", b"0"), Ok(1));
    (node, client)
}

fn next(watch: &mut Watch) -> Changes {
    watch.wait_timeout(Duration::from_secs(60)).expect("a node serves the watch").expect("changes within a minute")
}

fn describe(events: &[Event]) -> String {
    let line = |Event { key, value, version, .. }: &Event| match value {
        Some(value) => format!("{}={}@{version}", key.escape_ascii(), value.escape_ascii()),
        None => format!("-{}@{version}", key.escape_ascii()),
    };
    events.iter().map(line).collect::<Vec<_>>().join(" ")
}

/// Describes the events until the watch has reached `revision`, which must not need a resynchronization.
fn events_until(watch: &mut Watch, revision: u64) -> String {
    let mut events = Vec::new();
    while events.last().is_none_or(|event: &Event| event.version < revision) {
        let changes = next(watch);
        assert!(!changes.resynchronized);
        events.extend(changes.events);
    }
    describe(&events)
}

fn refusing(status: Status) -> FakeNode {
    FakeNode::start(move |frame, _| Act::Send(reply_to(frame, status as u8, b"no")))
}

#[test]
fn a_watch_starts_now_or_after_a_revision_or_with_the_state() {
    let (_node, mut client) = started();
    client.set(b"p/a", b"1").expect("a leader");
    let prefix = || WatchOptions::prefix(b"p/");
    let options = [
        prefix(),
        prefix().after(1),
        WatchOptions::key(b"p/a"),
        prefix().keys_only(),
        prefix().with_state(),
        prefix().after(0),
    ];
    let mut watches = options.map(|options| client.watch(&options).expect("a node"));
    for watch in &mut watches[4..] {
        let first = next(watch);
        assert_eq!((describe(&first.events), first.resynchronized), ("p/old=0@1 p/a=1@2".to_owned(), false));
        assert_eq!(first.state.map(|state| state.pairs), Some(client.snapshot(b"p/").expect("a leader").pairs));
    }
    assert_eq!(watches[0].wait_timeout(Duration::ZERO), Ok(None));
    client.transact(&Transaction::new().set(b"p/ab", b"2").set(b"other", b"3")).expect("a leader");
    client.delete(b"p/a").expect("a leader");
    let all = "p/ab=2@3 -p/a@4";
    let expected = [all, "p/a=1@2 p/ab=2@3 -p/a@4", "-p/a@4", "p/ab=@3 -p/a@4", all, all];
    assert_eq!(watches.map(|mut watch| events_until(&mut watch, 4)), expected);
}

#[test]
fn a_snapshot_has_the_keys_of_its_prefix_in_order() {
    let (_node, mut client) = started();
    client.transact(&Transaction::new().set(b"p/a", b"1").set(b"q", b"2")).expect("a leader");
    let pair = |key: &str, value: &str, version| Pair { key: key.into(), value: value.into(), version };
    let snapshot = client.snapshot(b"p/").expect("a leader");
    assert_eq!((snapshot.revision, snapshot.pairs), (2, vec![pair("p/a", "1", 2), pair("p/old", "0", 1)]));
    assert_eq!(client.snapshot(b"").map(|snapshot| snapshot.pairs.len()), Ok(3));
    assert_matches!(client.watch(&WatchOptions::key(b"")), Err(Error::Usage(_)));
}

#[test]
fn a_watch_goes_on_without_a_gap_after_broken_connections_and_outages() {
    let (node, mut client) = started();
    let mut impatient = client.settings().timeout(Duration::from_secs(1)).build().expect("good settings");
    let mut watch = impatient.watch(&WatchOptions::prefix(b"p/").after(1)).expect("a node");
    client.set(b"p/a", b"1").expect("a leader");
    assert_eq!(events_until(&mut watch, 2), "p/a=1@2");
    node.disconnect();
    client.set(b"p/a", b"2").expect("a leader");
    assert_eq!(events_until(&mut watch, 3), "p/a=2@3");
    node.set_available(false);
    assert_matches!(watch.wait(), Err(Error::Unavailable { .. }));
    node.set_available(true);
    client.set(b"p/a", b"3").expect("a leader");
    assert_eq!((events_until(&mut watch, 4).as_str(), watch.revision()), ("p/a=3@4", 4));
}

#[test]
fn a_watch_that_falls_behind_the_history_reports_the_differences() {
    let (node, mut client) = started();
    client.transact(&Transaction::new().set(b"p/changed", b"1").set(b"p/deleted", b"1")).expect("a leader");
    let mut watch = client.watch(&WatchOptions::prefix(b"p/").with_state()).expect("a node");
    next(&mut watch);
    node.pause_watches(true);
    client.set(b"p/changed", b"2").expect("a leader");
    client.transact(&Transaction::new().set(b"p/changed", b"3").remove(b"p/deleted")).expect("a leader");
    client.set(b"p/new", b"4").expect("a leader");
    node.drop_history();
    node.pause_watches(false);
    let changes = next(&mut watch);
    assert_eq!(
        (describe(&changes.events).as_str(), changes.resynchronized),
        ("p/changed=3@4 p/new=4@5 -p/deleted@5", true)
    );
    client.delete(b"p/old").expect("a leader");
    assert_eq!(events_until(&mut watch, 6), "-p/old@6");
}

#[test]
fn a_watch_skips_nodes_that_are_dead_old_busy_or_hung() {
    let (node, mut writer) = started();
    writer.set(b"p/a", b"1").expect("a leader");
    let old = refusing(Status::BadRequest);
    let busy = refusing(Status::Busy);
    let hung = apexkv_kit::ports::listener();
    let endpoints = [
        &dead_endpoint(),
        &old.endpoint,
        &busy.endpoint,
        &hung.local_addr().expect("bound").to_string(),
        &node.endpoint(),
    ];
    let mut watch = client(endpoints).watch(&WatchOptions::prefix(b"p/").after(1)).expect("a node");
    assert_eq!(events_until(&mut watch, 2), "p/a=1@2");
    assert_eq!(watch.endpoint(), Some(node.endpoint().as_str()));
}

#[test]
fn a_watch_that_no_node_accepts_is_refused() {
    for status in [Status::BadRequest, Status::Denied] {
        let nodes = [refusing(status), refusing(status)];
        let watch = client(nodes.iter().map(|node| &node.endpoint)).watch(&WatchOptions::prefix(b"").after(1));
        let result = watch.and_then(|mut watch| watch.wait());
        assert!(matches!(&result, Err(Error::Refused { status: found, .. }) if *found == status), "{result:?}");
    }
}

#[test]
fn another_thread_can_cancel_a_wait_and_dropping_a_watch_ends_it() {
    let (node, mut client) = started();
    let cancel = Cancel::new();
    let mut watch = client.watch(&WatchOptions::prefix(b"").cancel(&cancel)).expect("a node");
    let waiter = thread::spawn(move || watch.wait());
    wait_until("the node has the watch", || node.watches() == 1);
    cancel.cancel();
    assert_eq!(waiter.join().expect("no panic"), Err(Error::Cancelled));
    wait_until("the node has no watch", || node.watches() == 0);
}
