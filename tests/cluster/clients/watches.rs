//! WATCH, in raw frames: failovers, partitions, permissions, limits, clients that never read, and full disks.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::proxy::between_all;
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, wait_for};
use apexkv_client::protocol::coordination::{
    STATE_FIRST, STATE_LAST, WATCH, WATCH_CANCEL, WATCH_ENDED, WATCH_EVENTS, WATCH_EXACT, WATCH_KEYS_ONLY, WATCH_STATE,
    WATCH_STATE_ONLY,
};
use apexkv_client::protocol::{AUTH_LOGIN, Command, Extension, Status, encode_raw_request};
use apexkv_client::user::{Grant, Hash, User};
use apexkv_client::{Connection, Transaction};
use byteorder::{LE, ReadBytesExt};
use std::assert_matches;
use std::time::{Duration, Instant};

/// A key, its version, and its value unless it was deleted.
type Item = (Vec<u8>, u64, Option<Vec<u8>>);

#[derive(Debug, Default)]
struct Message {
    id: u64,
    kind: u8,
    revision: u64,
    flags: u8,
    items: Vec<Item>,
}

/// A connection for watches.
struct Watcher(Connection);

fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}

fn put(key: &[u8], version: u64, value: &[u8]) -> Item {
    (key.to_vec(), version, Some(value.to_vec()))
}

impl Watcher {
    /// Connects to a node once it is up to date, and so serves watches.
    fn at(node: &Node) -> Watcher {
        let mut watcher = Watcher(node.connect());
        wait_for("the node serves watches", TIMEOUT, || {
            watcher.watch(0, b"nothing", WATCH_STATE_ONLY, 0);
            watcher.receive().ok()
        });
        assert_eq!(watcher.message().kind, WATCH_ENDED);
        watcher
    }

    fn send(&mut self, request_id: u64, command: u8, key: &[u8], value: &[&[u8]]) {
        let mut frame = Vec::new();
        encode_raw_request(&mut frame, command, key, value, Extension { request_id, ..Extension::default() });
        self.0.send(&frame, deadline()).expect("the connection is open");
    }

    fn watch(&mut self, id: u64, key: &[u8], flags: u8, seen: u64) {
        self.send(id, WATCH, key, &[&[flags], &[0; 16], &seen.to_le_bytes()]);
    }

    /// Returns the next message, or the id, status and text of an error.
    fn receive(&mut self) -> Result<Message, (u64, Status, String)> {
        let response = self.0.receive(deadline()).expect("a response");
        let (id, mut rest) = (response.request_id.expect("an extended frame"), response.payload);
        if response.status != Status::Ok {
            return Err((id, response.status, String::from_utf8_lossy(rest).into_owned()));
        }
        let mut decode = || -> std::io::Result<Message> {
            let (kind, cluster, revision) = (rest.read_u8()?, rest.read_u128::<LE>()?, rest.read_u64::<LE>()?);
            let mut message = Message {
                id,
                kind,
                revision,
                flags: if kind == WATCH_STATE { rest.read_u8()? } else { 0 },
                items: Vec::new(),
            };
            for _ in 0..if kind == WATCH_ENDED { 0 } else { rest.read_u32::<LE>()? } {
                let (deleted, lengths) = (rest.read_u8()?, [rest.read_u32::<LE>()?, rest.read_u32::<LE>()?]);
                let (version, created) = (rest.read_u64::<LE>()?, rest.read_u64::<LE>()?);
                let [key, value] =
                    lengths.map(|length| rest.split_off(..length as usize).expect("a whole item").to_vec());
                assert!(created == version && version <= revision);
                message.items.push((key, version, (deleted == 0).then_some(value)));
            }
            assert!(cluster != 0 && rest.is_empty());
            Ok(message)
        };
        Ok(decode().expect("a whole message"))
    }

    fn message(&mut self) -> Message {
        self.receive().expect("the watch goes on")
    }

    /// Returns the items of the only watch, until it is complete up to `revision`. It must send no state.
    fn events_until(&mut self, revision: u64) -> Vec<Item> {
        let mut items = Vec::new();
        loop {
            let message = self.message();
            assert_eq!(message.kind, WATCH_EVENTS);
            items.extend(message.items);
            if message.revision >= revision {
                return items;
            }
        }
    }

    /// Returns the next error. Only messages without items may precede it.
    fn error(&mut self) -> (u64, Status, String) {
        let next = || self.receive().map(|message| assert_eq!(message.items, [])).err();
        let began = Instant::now();
        std::iter::repeat_with(next).take_while(|_| began.elapsed() < TIMEOUT).flatten().next().expect("an error")
    }
}

#[test]
fn a_watch_resumes_at_another_node_after_a_failover_and_an_isolated_follower_ends_its_watches() {
    let mut cluster = Cluster::new(3);
    let links = between_all(&mut cluster);
    cluster.start_all();
    let (old, before) = cluster.wait_leader();
    let (others, mut client) = ([(old + 1) % 3, (old + 2) % 3], cluster.client(TIMEOUT));
    let first = client.set(b"app/a", b"1").expect("written");
    let mut watcher = Watcher::at(&cluster.nodes[old]);
    watcher.watch(1, b"app/", 0, 0);
    let state = watcher.message();
    assert_eq!(
        (state.id, state.kind, state.flags, state.items),
        (1, WATCH_STATE, STATE_FIRST | STATE_LAST, vec![put(b"app/a", first, b"1")])
    );
    client.set(b"other", b"").expect("written");
    client.compare_and_set(b"app/a", 0, b"rejected").expect_err("the key exists");
    client.transact(&Transaction::new().set(b"app/b", b"2").take(b"app/a")).expect("written");
    let seen = client.state(b"app/b").expect("an answer").version;
    assert_eq!(watcher.events_until(seen), [put(b"app/b", seen, b"2"), (b"app/a".to_vec(), seen, None)]);

    let mut expected = vec![put(b"app/c", client.set(b"app/c", b"3").expect("written"), b"3")];
    cluster.nodes[old].kill();
    cluster.wait_new_leader(&others, &before);
    let last = client.set(b"app/d", b"4").expect("written");
    expected.push(put(b"app/d", last, b"4"));
    let mut watchers = others.map(|number| Watcher::at(&cluster.nodes[number]));
    for watcher in &mut watchers {
        watcher.watch(2, b"app/", 0, seen);
        assert_eq!(watcher.events_until(last), expected);
    }

    cluster.nodes[old].start();
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    let isolated = usize::from(others[0] == leader);
    links
        .iter()
        .filter(|((from, to), _)| [*from, *to].contains(&others[isolated]))
        .for_each(|(_, link)| link.set_partitioned(true));
    let last = cluster.client_of(&[old, others[1 - isolated]], TIMEOUT).set(b"app/e", b"5").expect("a majority is up");
    assert_eq!(watchers[1 - isolated].events_until(last), [put(b"app/e", last, b"5")]);
    let (id, status, text) = watchers[isolated].error();
    assert!((id, status) == (2, Status::Busy) && text.contains("another node"), "{status:?} {text}");
}

#[test]
fn a_watch_needs_the_permission_to_read_its_range_until_it_ends() {
    const SECRET: &[u8] = b"a secret for root and for the user of this test";
    let mut cluster = Cluster::new(1);
    let file = cluster.scratch().join("root.secret");
    std::fs::write(&file, SECRET).expect("the scratch directory is writable");
    cluster.nodes[0].flags.extend(["--root-secret-file".to_owned(), file.display().to_string()]);
    cluster.nodes[0].root = Some(SECRET.to_vec());
    cluster.start_all();
    let mut root = cluster.client(TIMEOUT);
    let user = User {
        secrets: vec![Hash::of(SECRET)],
        grants: Grant::named("read-write", b"w/").into_iter().collect(),
        ..User::default()
    };
    let version = root.put_user("worker", 0, &user).expect("root may");

    let mut watcher = Watcher(cluster.nodes[0].connect());
    watcher.watch(1, b"w/", 0, 0);
    assert_matches!(watcher.error(), (1, Status::Denied, text) if text.contains("log in first"));
    watcher.send(0, Command::Auth as u8, b"worker", &[&[AUTH_LOGIN], SECRET]);
    assert_eq!(watcher.0.receive(deadline()).expect("a response").status, Status::Ok);
    watcher.watch(2, b"w", 0, 0);
    assert_matches!(watcher.error(), (2, Status::Denied, text) if text.contains("lacks the permission"));
    watcher.watch(3, b"w/", 0, version);
    let last = root.set(b"w/a", b"1").expect("root may");
    assert_eq!(watcher.events_until(last), [put(b"w/a", last, b"1")]);
    root.put_user("worker", version, &User { grants: Vec::new(), ..user }).expect("root may");
    root.set(b"w/a", b"too late").expect("root may");
    assert_matches!(watcher.error(), (3, Status::Denied, _));
}

#[test]
fn wrong_requests_and_too_many_watches_get_errors_and_leave_the_connection_open() {
    let cluster = Cluster::started(1);
    let (node, mut client) = (&cluster.nodes[0], cluster.client(TIMEOUT));
    let mut watcher = Watcher::at(node);
    let mut assert_refused = |command: u8, key: &[u8], value: &[u8], cause: &str| {
        watcher.send(9, command, key, &[value]);
        let (id, status, text) = watcher.error();
        assert!((id, status) == (9, Status::BadRequest) && text.contains(cause), "{status:?} {text}");
    };
    let with_flags = |flags: u8| [&[flags][..], &[0; 24]].concat();
    assert_refused(WATCH, b"a", &[0; 24], "24 bytes were sent");
    assert_refused(WATCH, b"a", &with_flags(16), "flags 0x10");
    assert_refused(WATCH, b"", &with_flags(WATCH_EXACT), "at least 1 byte");
    assert_refused(WATCH, b"\xffapexkv\0\x04", &with_flags(0), "belong to the system");
    assert_refused(Command::Set as u8, b"a", b"1", "only WATCH and PING");
    watcher.send(9, Command::Ping as u8, b"", &[b"hello"]);
    assert_eq!(watcher.0.receive(deadline()).expect("a response").payload, b"hello");

    let seen = client.set(b"ab", b"").expect("written");
    (1..=1_001).for_each(|id| watcher.watch(id, b"a", WATCH_EXACT | WATCH_KEYS_ONLY, seen));
    assert_matches!(watcher.error(), (1_001, Status::BadRequest, text) if text.contains("may have 1000 watches"));
    watcher.watch(1_000, b"", WATCH_CANCEL, 0);
    while watcher.message().kind != WATCH_ENDED {}
    client.set(b"ab", b"").expect("written");
    let last = client.set(b"a", b"value").expect("written");
    let events = std::iter::repeat_with(|| watcher.message()).filter(|message| !message.items.is_empty()).take(999);
    let mut ids: Vec<u64> =
        events.inspect(|message| assert_eq!(message.items, [put(b"a", last, b"")])).map(|message| message.id).collect();
    ids.sort_unstable();
    assert!(ids.into_iter().eq(1..1_000));
    let names =
        ["watches", "watch_events_total", "watch_resyncs_total", "history_oldest_revision", "feature_level", "leases"];
    assert_eq!(names.map(|name| node.metric(name)), [999, 999, 0, 1, 4, 0]);
    drop(watcher);
    wait_for("the watches end with their connection", TIMEOUT, || (node.metric("watches") == 0).then_some(()));
}

#[test]
fn a_client_that_never_reads_costs_bounded_memory_delays_nobody_and_is_resynchronized() {
    let mut cluster = Cluster::new(1).with_flags(&["--history-bytes", "4KiB", "--segment-bytes", "4MiB"]);
    cluster.start_all();
    let (node, mut client) = (&cluster.nodes[0], cluster.client(TIMEOUT));
    let [mut stalled, mut reading] = [(); 2].map(|()| Watcher::at(node));
    let (seen, value) = (client.set(b"key", b"").expect("written"), vec![7; 100_000]);
    (1..=100).for_each(|id| stalled.watch(id, b"key", 0, seen));
    reading.watch(1, b"key", 0, seen);
    wait_for("the watches are open", TIMEOUT, || (node.metric("watches") == 101).then_some(()));
    let (before, mut versions) = (node.anonymous_bytes(), Vec::new());
    for _ in 0..40 {
        let last = client.set(b"key", &value).expect("written");
        assert!(reading.events_until(last) == [put(b"key", last, &value)]);
        versions.push(last);
    }
    assert!(node.anonymous_bytes() < before + (40 << 20), "400 MB of events are not queued");
    assert!(node.metric("history_bytes") <= 4 << 10);
    // On a very slow machine, the client has already been closed for not reading.
    while let Some(message) = (node.metric("client_connections_cut_total") == 0).then(|| stalled.message()) {
        if message.kind == WATCH_STATE {
            let version = versions
                .into_iter()
                .rfind(|version| *version <= message.revision)
                .expect("a state after the first write");
            assert!(message.items == [put(b"key", version, &value)]);
            return assert!(node.metric("watch_resyncs_total") > 0);
        }
    }
}

#[test]
fn a_full_disk_reclaims_the_space_of_deleted_values_while_they_are_watched() {
    let mut cluster = Cluster::new(1);
    let path = cluster.scratch().join("disk");
    let disk = SmallDisk::new(&mut cluster.nodes[0], &path, 12 << 20);
    cluster.start_all();
    let (node, value) = (&cluster.nodes[0], [7; 100_000]);
    let (mut client, mut watcher, mut count) = (cluster.client(Duration::from_secs(1)), Watcher::at(node), 0);
    watcher.watch(1, b"", WATCH_KEYS_ONLY, 0);
    loop {
        match client.set(&[count], &value) {
            Ok(_) => count += 1,
            Err(error) if format!("{error:?}").contains("enlarge the disk") => break,
            Err(_) => {}
        }
        if count == 60 {
            disk.fill_if_simulated();
        }
    }
    // Merges may already have moved the values from segments into data files.
    let files = std::fs::read_dir(&node.data).expect("the data directory is readable").flatten();
    let full: Vec<_> = files.filter_map(|file| Some((file.path(), file.metadata().ok()?.len()))).collect();
    let holds_values = |path: &std::path::Path| path.extension().is_some_and(|kind| kind == "log" || kind == "data");
    let mut client = cluster.client(TIMEOUT);
    (0..=count).for_each(|key| _ = client.delete(&[key]).expect("a full disk takes deletes"));
    wait_for("the files are removed", TIMEOUT, || {
        // The node shortens its log only while space is scarce.
        if client.set(b"filler", &value).is_ok() {
            client.delete(b"filler").expect("a full disk takes deletes");
        }
        let removed = full.iter().filter(|(path, _)| holds_values(path) && !path.exists());
        let removed_bytes: u64 = removed.map(|(_, bytes)| bytes).sum();
        (removed_bytes >= u64::from(count) * value.len() as u64 / 2).then_some(())
    });
    disk.free_if_simulated();
    let last = client.set(b"again", &value).expect("there is space again");
    let mut keys = std::collections::BTreeSet::new();
    while !keys.contains(&b"again"[..]) {
        let message = watcher.message();
        keys.retain(|_| message.flags & STATE_FIRST == 0);
        for (key, version, value) in message.items {
            assert!(
                version <= last && (keys.remove(&key) || value.is_some()),
                "only keys that the watcher knows are deleted"
            );
            keys.extend(value.map(|_| key));
        }
    }
    assert_eq!(keys.len(), 1);
}
