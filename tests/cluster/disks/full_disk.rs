//! Full disks. Writes are refused with the amount of space needed, reads continue, leadership moves to a node with free
//! space, and everything resumes automatically once space is freed.

use crate::harness::ledger::Ledger;
use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Reply, sha_of};
use crate::harness::small_disk::SmallDisk;
use crate::harness::{Cluster, LONG_REDIS_TIMEOUTS, STEADY, wait_for};
use apexkv_client::protocol::{Command, Status};
use std::io::Read;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::{Duration, Instant};

/// Space for about twenty segments.
const DISK: u64 = 24 << 20;
const MIB: u64 = 1 << 20;
const VALUE: usize = 20_000;

/// Starts nodes that each have their own small disk.
fn cluster_on_small_disks(count: usize) -> (Cluster, Vec<SmallDisk>) {
    start_on_disks(Cluster::new(count).with_flags(&STEADY), DISK)
}

/// Gives each node a disk of `bytes`, and starts all nodes.
fn start_on_disks(mut cluster: Cluster, bytes: u64) -> (Cluster, Vec<SmallDisk>) {
    let scratch = cluster.scratch().to_path_buf();
    let nodes = cluster.nodes.iter_mut().enumerate();
    let disks =
        nodes.map(|(number, node)| SmallDisk::new(node, &scratch.join(format!("disk-{number}")), bytes)).collect();
    cluster.start_all();
    (cluster, disks)
}

/// Waits for the reserve, which is created in the background.
fn assert_reserve(node: &Node) {
    let reserve = node.data.join("reserve");
    let held =
        || std::fs::metadata(&reserve).ok().filter(|file| file.len() == 2 * MIB && file.blocks() * 512 >= 2 * MIB);
    wait_for(&format!("the reserve of {} is made, with its blocks", node.id), TIMEOUT, held);
    node.wait_status("tells of its reserve", |status| status.0["counters"]["reserve_bytes"] == 2 * MIB);
}

/// Writes to a leader until it loses leadership, recording the acknowledged writes in the ledger.
fn write_until_handover(node: &Node, ledger: &mut Ledger) {
    let (mut connection, deadline) = (node.connect(), Instant::now() + TIMEOUT);
    for number in 0_u64.. {
        let key = format!("until full {number}").into_bytes();
        let value = vec![number as u8; VALUE];
        connection.request(Command::Set, &key, &[&value], deadline).expect("the connection is open");
        let response = connection.receive(deadline).expect("an answer");
        let text = String::from_utf8_lossy(response.payload).into_owned();
        match response.status {
            Status::Ok => {
                let version = response.payload.try_into().map(u64::from_le_bytes).expect("a version");
                ledger.acknowledge(&key, value, version);
            }
            // Writes are refused during a leadership transfer.
            Status::Busy => std::thread::sleep(Duration::from_millis(5)),
            Status::NotLeader => return,
            other => panic!("{} answers {other:?}: {text}", node.id),
        }
    }
}

fn wait_disk_full(node: &Node) {
    node.wait_status("has a full disk", |status| !status.0["no_room"].is_null());
}

/// Writes `count` values through any of these nodes. All writes must succeed. They leave no garbage to clean.
fn write(cluster: &Cluster, numbers: &[usize], ledger: &mut Ledger, prefix: &str, count: u64) {
    let mut client = cluster.client_of(numbers, TIMEOUT);
    for number in 0..count {
        let key = format!("{prefix} {number}");
        assert!(ledger.set(&mut client, key.as_bytes(), vec![number as u8; VALUE]), "{key} was not taken");
    }
}

#[test]
fn a_leader_with_a_full_disk_hands_over_says_why_and_resumes_when_space_is_freed() {
    let (mut cluster, disks) = cluster_on_small_disks(3);
    cluster.nodes.iter().for_each(assert_reserve);
    let mut ledger = Ledger::default();
    let (full, before) = cluster.wait_leader();
    let others: Vec<usize> = (0..3).filter(|number| *number != full).collect();
    write(&cluster, &[full], &mut ledger, "before", 100);

    disks[full].fill();
    write_until_handover(&cluster.nodes[full], &mut ledger);
    // The handover may come before the last space is used.
    cluster.nodes[full].wait_logged("this node has the problem `disk`");
    assert_eq!(
        ["/livez", "/readyz?wait=20s"].map(|path| cluster.nodes[full].http_get(path).0),
        [200, 200],
        "a restart would not help"
    );

    // Leadership moves to a node with free space. Reads and writes continue, even for a client that knows only the full
    // node.
    cluster.wait_new_leader(&others, &before);
    write(&cluster, &[full], &mut ledger, "meanwhile", 250);
    ledger.verify(&mut cluster.client_of(&[full], TIMEOUT));
    let commit = cluster.wait_leader().1.number("commit_index");
    assert!(
        cluster.nodes[full].wait_status("answers", |_| true).number("durable_index") < commit,
        "the disk was not full"
    );
    let texts = [&cluster.nodes[full].data.display().to_string(), &format!("needs {MIB} bytes"), "the file system has"];
    cluster.nodes[full].wait_status("names the missing space", |status| {
        status.0["no_room"].as_str().is_some_and(|reason| texts.iter().all(|text| reason.contains(text)))
    });

    // It can start with a full disk. It follows, and does not lead.
    cluster.nodes[full].kill();
    cluster.nodes[full].start();
    cluster.nodes[full].wait_status("knows a leader", |status| !status.0["leader"].is_null());
    wait_disk_full(&cluster.nodes[full]);
    ledger.verify(&mut cluster.client_of(&[full], TIMEOUT));
    assert_ne!(cluster.wait_leader().0, full);

    // Its vote counts: without it there would be no new leader.
    let (old, before) = cluster.wait_leader();
    cluster.nodes[old].kill();
    cluster.wait_new_leader(&[3 - old - full], &before);
    cluster.nodes[old].start();

    disks[full].free();
    let process = cluster.nodes[full].pid();
    cluster.wait_leader();
    write(&cluster, &others, &mut ledger, "after", 20);
    let (leader, _) = cluster.wait_leader();
    cluster.wait_caught_up(leader);
    cluster.nodes[full].wait_status("has free space", |status| status.0["no_room"].is_null());
    // Its disk counts again: without it there would be no majority.
    let spare = others.iter().copied().find(|number| *number != leader).expect("two others");
    cluster.nodes[spare].stop();
    write(&cluster, &[leader], &mut ledger, "with it", 20);
    cluster.nodes[spare].start();
    ledger.verify(&mut cluster.client(TIMEOUT));
    assert_eq!((cluster.nodes[full].pid(), ledger.unknown), (process, 0));
}

#[test]
fn a_cluster_with_all_disks_full_serves_reads_and_resumes_when_space_is_freed() {
    let (mut cluster, disks) = cluster_on_small_disks(3);
    let mut ledger = Ledger::default();
    write(&cluster, &[0, 1, 2], &mut ledger, "before", 100);
    disks.iter().for_each(SmallDisk::fill);

    // Leadership may rotate once. In the end all nodes refuse writes, and one of them leads and serves reads.
    let mut client = cluster.client(Duration::from_millis(1500));
    let mut keys = (0_u64..).map(u64::to_le_bytes);
    let refusal = wait_for("a refusal by all", TIMEOUT, || match client.set(&keys.next()?, &[1; VALUE]) {
        Ok(_) => None,
        Err(apexkv_client::Error::Unavailable { attempts, .. }) => {
            let texts: Vec<String> = attempts.iter().map(|attempt| attempt.failure.to_string()).collect();
            texts.into_iter().find(|text| text.starts_with("busy: "))
        }
        Err(apexkv_client::Error::Unknown { .. }) => None,
        Err(error) => panic!("a write to full disks ended with {error}"),
    });
    let causes = ["the disk is full", &format!("needs {MIB} bytes"), "too few nodes have free space"];
    let named = causes.iter().any(|cause| refusal.contains(cause));
    assert!(named, "{refusal}");
    let counted = |node: &Node| {
        ["busy_room", "busy_nodes"]
            .map(|name| node.status().map_or(0, |status| status.0["counters"][name].as_u64().unwrap_or(0)))
    };
    assert!(cluster.nodes.iter().flat_map(counted).sum::<u64>() > 0, "refusals are counted by their reason");
    let (_, before) = cluster.wait_leader();
    let began = Instant::now();
    let mut reader = cluster.client(TIMEOUT);
    while began.elapsed() < Duration::from_secs(10) {
        ledger.verify(&mut reader);
        assert!(client.set(b"another", &[2; 2 * VALUE]).is_err(), "the disks are full");
    }
    let (leader, after) = cluster.wait_leader();
    let elections = after.number("term") - before.number("term");
    assert!(elections <= 2, "{elections} elections: everyone refuses once, and then leadership stops rotating");

    // A node that starts with a full disk still participates.
    let follower = (leader + 1) % 3;
    cluster.nodes[follower].kill();
    cluster.nodes[follower].start();
    cluster.nodes[follower].wait_status("follows", |status| !status.0["leader"].is_null());
    ledger.verify(&mut cluster.client(TIMEOUT));

    // After a failover, another full node becomes leader so that reads keep working.
    let (old, before) = cluster.wait_leader();
    cluster.nodes[old].kill();
    cluster.wait_new_leader(&[(old + 1) % 3, (old + 2) % 3], &before);
    ledger.verify(&mut cluster.client(TIMEOUT));
    assert!(client.set(b"another", &[2; 2 * VALUE]).is_err(), "the disks are full");
    cluster.nodes[old].start();
    cluster.wait_leader();

    let processes: Vec<_> = cluster.nodes.iter().map(Node::pid).collect();
    disks.iter().for_each(SmallDisk::free);
    write(&cluster, &[0, 1, 2], &mut ledger, "after", 100);
    ledger.verify(&mut cluster.client(TIMEOUT));
    assert_eq!(cluster.nodes.iter().map(Node::pid).collect::<Vec<_>>(), processes);
    cluster.nodes.iter().for_each(assert_reserve);
}

/// Only the leader runs. The next node has missed the retained log, and has no room for a snapshot beside its files.
struct ObsoleteFollower {
    disks: Vec<SmallDisk>,
    cluster: Cluster,
    ledger: Ledger,
    leader: usize,
    /// The end of the follower's log.
    last: u64,
}

/// The number of keys that the follower has. Each byte of their values is this number.
const FIRST_KEYS: u64 = DISK / (5 * VALUE as u64);

fn with_obsolete_follower() -> ObsoleteFollower {
    let flags = [&STEADY[..], &["--retain-log-bytes", "1MiB"]].concat();
    let (mut cluster, disks) = start_on_disks(Cluster::new(3).with_flags(&flags), 2 * DISK);
    let mut ledger = Ledger::default();
    let (leader, _) = cluster.wait_leader();
    let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut client = cluster.client_of(&[leader, other], TIMEOUT);
    let mut write_keys = |count: u64| {
        for number in 0..count {
            assert!(ledger.set(&mut client, number.to_string().as_bytes(), vec![count as u8; 5 * VALUE]));
        }
    };
    write_keys(FIRST_KEYS);
    cluster.wait_caught_up(leader);
    let last = cluster.wait_leader().1.number("last_index");
    cluster.nodes[away].kill();
    write_keys(100);
    cluster.nodes[leader].wait_status("has compacted its log", |status| status.number("first_index") > last + 1);

    cluster.nodes[other].kill();
    if let SmallDisk::Simulated(_) = disks[away] {
        disks[away].take(DISK + 4 * MIB);
    }
    ObsoleteFollower { disks, cluster, ledger, leader, last }
}

#[test]
fn a_leader_with_a_corrupt_file_does_not_make_a_follower_drop_its_files() {
    let ObsoleteFollower { ref mut cluster, leader, .. } = with_obsolete_follower();
    let away = (leader + 1) % 3;
    // A merge may replace any one file with a good copy.
    for entry in std::fs::read_dir(&cluster.nodes[leader].data).expect("the directory is readable").flatten() {
        let Ok(mut file) = std::fs::File::options().read(true).write(true).open(entry.path()) else { continue };
        let mut content = Vec::new();
        file.read_to_end(&mut content).expect("the file is ours");
        if let Some(chunk) = content.chunks(VALUE).position(|chunk| chunk == [FIRST_KEYS as u8; VALUE]) {
            file.write_all_at(b"rot", (chunk * VALUE) as u64).expect("the file is ours");
        }
    }
    cluster.nodes[away].start();
    let has_dropped = || cluster.nodes[away].all_output().contains("obsolete files: dropping them");
    wait_for("the end of the transfer", TIMEOUT, || {
        (has_dropped() || cluster.nodes[leader].output().contains("it cannot be read here")).then_some(())
    });
    assert!(!has_dropped(), "the follower has dropped its good copies");
    cluster.nodes[leader].wait_logged("must drop its obsolete files");
}

#[test]
fn a_follower_drops_its_obsolete_files_for_a_snapshot_that_the_next_commit_needs() {
    let ObsoleteFollower { mut cluster, disks, mut ledger, leader, last } = with_obsolete_follower();
    let (away, other) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.nodes[away].start();
    cluster.nodes[away].wait_logged("obsolete files: dropping them");
    disks[away].free_if_simulated();
    cluster.nodes[away].wait_status("is refilled", |status| {
        assert!(status.0["lost_to_damage"].is_null(), "a drop is no corruption");
        status.number("applied_index") >= last + 100
    });

    // Only the refilled node has the last write, so it must lead and serve all values.
    write(&cluster, &[leader, away], &mut ledger, "after", 1);
    cluster.nodes[leader].kill();
    cluster.nodes[other].start();
    ledger.verify(&mut cluster.client_of(&[away], TIMEOUT));
}

#[test]
fn deleting_keys_frees_space_on_full_disks() {
    for count in [1, 3] {
        let (mut cluster, disks) = cluster_on_small_disks(count);
        let key = |number: u64| format!("key {number}").into_bytes();
        let mut written = 0;
        let mut impatient = cluster.client(Duration::from_secs(3));
        while impatient.set(&key(written), &[written as u8; VALUE]).is_ok() {
            written += 1;
            if written == 200 {
                disks.iter().for_each(SmallDisk::fill_if_simulated);
            }
        }
        assert!(written >= 200, "only {written} values fit");
        cluster.stop_all();
        cluster.start_all();

        let mut client = cluster.client(TIMEOUT);
        for number in 0..written / 2 {
            assert!(
                client.delete(&key(number)).expect("deleting keys frees space").is_some(),
                "key {number} of {written}"
            );
        }
        disks.iter().for_each(SmallDisk::free_if_simulated);
        for number in 0..written / 4 {
            client
                .set(&key(number), &[1; VALUE])
                .unwrap_or_else(|error| panic!("{count} nodes, value {number} of {written}: {error}"));
        }
        for number in written / 2..written {
            assert_eq!(
                client.get(&key(number)).expect("it is there"),
                Some(vec![number as u8; VALUE]),
                "key {number} of {written}"
            );
        }
        let (leader, _) = cluster.wait_leader();
        cluster.wait_caught_up(leader);
    }
}

#[test]
fn a_queue_can_be_drained_on_a_full_disk() {
    let (cluster, disks) = start_on_disks(Cluster::new(1).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS), DISK);
    cluster.nodes[0].wait_ready();
    let (mut redis, item, mut written) = (cluster.nodes[0].redis(), |number: i64| format!("{number:0VALUE$}"), 0);
    redis.pipeline(&[1, 2, 3].map(|id| format!("XADD stream {id} item {}", item(id))));
    redis.pipeline(&["XGROUP CREATE stream group 0", "XREADGROUP GROUP group consumer STREAMS stream >"]);
    let refusal = loop {
        match redis.run(&format!("RPUSH queue {}", item(written))) {
            Reply::Number(len) => written = len,
            refusal => break refusal,
        }
        if written == 200 {
            disks[0].fill_if_simulated();
        }
    };
    assert!(written >= 200 && refusal.is_error("MISCONF"), "after {written} items: {refusal:?}");
    for removal in ["XACK stream group 1", "XDEL stream 1", "XTRIM stream MAXLEN 1", "XGROUP DESTROY stream group"] {
        assert_eq!(redis.run(removal), Reply::Number(1), "{removal}");
    }
    for number in 0..written / 2 {
        // A pop waits for space only while the node makes progress, which a busy host can interrupt.
        let is_early = |reply: &Reply| matches!(reply, Reply::Error(text) if text.contains("try again soon"));
        let popped = wait_for("room for a pop", TIMEOUT, || Some(redis.run("LPOP queue")).filter(|it| !is_early(it)));
        assert_eq!(popped, Reply::Text(item(number)), "item {number} of {written}");
    }
    disks[0].free_if_simulated();
    let push = format!("RPUSH queue {}", item(written));
    let len = wait_for("the queue takes items again", TIMEOUT, || {
        Some(redis.run(&push)).filter(|reply| !reply.is_error("MISCONF"))
    });
    assert_eq!(len, Reply::Number(written - written / 2 + 1));
}

#[test]
fn scripts_can_be_loaded_and_flushed_on_a_full_disk() {
    let (cluster, disks) = start_on_disks(Cluster::new(1).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS), DISK);
    cluster.nodes[0].wait_ready();
    let mut redis = cluster.nodes[0].redis();
    let loads: Vec<_> = (0..200).map(|number| format!("SCRIPT LOAD return({number})")).collect();
    redis.pipeline(&loads);
    let mut written = 0;
    while let Reply::Number(len) = redis.run(&format!("RPUSH queue {written:0VALUE$}")) {
        written = len;
        if written == 200 {
            disks[0].fill_if_simulated();
        }
    }
    // Together, these scripts exceed the headroom.
    for number in 0..20 {
        let script = format!("return({number})--{}", "x".repeat(200_000));
        assert_eq!(redis.run(&format!("SCRIPT LOAD {script}")), Reply::Text(sha_of(&script)));
        assert_eq!(redis.run(&format!("EVALSHA {} 0", sha_of(&script))), Reply::Number(number));
    }
    // A removal waits for space only while the node makes progress, which a busy host can interrupt.
    wait_for("room for the flush", TIMEOUT, || (redis.run("SCRIPT FLUSH") == Reply::ok()).then_some(()));
    assert!(redis.run(&format!("EVALSHA {} 0", sha_of("return(199)"))).is_error("NOSCRIPT"));
}

#[test]
fn deleting_a_large_hash_frees_space_on_a_full_disk() {
    delete_a_hash_that_fills_the_disk(10, 2_000);
}

/// Removing such fields takes about as much space as they free.
#[test]
fn deleting_a_large_hash_of_short_values_frees_space_on_a_full_disk() {
    delete_a_hash_that_fills_the_disk(250, 250);
}

fn delete_a_hash_that_fills_the_disk(name_bytes: usize, value_bytes: usize) {
    const FIELDS_PER_COMMAND: usize = 100;
    const COMMANDS_MIN: usize = 20;
    let (mut cluster, disks) =
        start_on_disks(Cluster::new(1).with_flags(&STEADY).with_flags(&LONG_REDIS_TIMEOUTS), DISK);
    cluster.nodes[0].wait_ready();
    let add = |key: &str, number: usize| {
        let field =
            |field: usize| format!(" {:0name_bytes$} {field:0value_bytes$}", number * FIELDS_PER_COMMAND + field);
        format!("HSET {key}{}", (0..FIELDS_PER_COMMAND).map(field).collect::<String>())
    };
    let (mut redis, added, mut written) = (cluster.nodes[0].redis(), Reply::Number(FIELDS_PER_COMMAND as i64), 0);
    assert_eq!(redis.run(&add("kept", 0)), added);
    let refusal = loop {
        match redis.run(&add("large", written)) {
            reply if reply == added => written += 1,
            refusal => break refusal,
        }
        if written == COMMANDS_MIN {
            disks[0].fill_if_simulated();
        }
    };
    assert!(written >= COMMANDS_MIN && refusal.is_error("MISCONF"), "after {written} commands: {refusal:?}");
    assert_eq!(redis.run("DEL large"), Reply::Number(1));
    let has_orphans = |count: usize| {
        cluster.nodes[0].http_get("/metrics").1.contains(&format!("\napexkv_orphaned_elements {count}\n"))
    };
    wait_for("the fields are gone", TIMEOUT, || has_orphans(0).then_some(()));

    disks[0].free_if_simulated();
    for number in 0..written / 2 {
        let next = add("next", number);
        let reply = wait_for("the space is free", TIMEOUT, || {
            Some(redis.run(&next)).filter(|reply| !reply.is_error("MISCONF"))
        });
        assert_eq!(reply, added, "command {number} of {written}");
    }
    cluster.stop_all();
    cluster.start_all();
    cluster.nodes[0].wait_ready();
    let lengths = [1, 0, written / 2].map(|commands| Reply::Number((commands * FIELDS_PER_COMMAND) as i64));
    assert_eq!(cluster.nodes[0].redis().pipeline(&["HLEN kept", "HLEN large", "HLEN next"]), lengths);
}

#[test]
fn a_cluster_on_small_disks_serves_with_default_flags_and_keeps_its_segment_size() {
    // A new 128 MiB file system has slightly less than that free.
    for (disk, segment) in [(64 * MIB, MIB), (129 * MIB, 2 * MIB)] {
        let mut cluster = Cluster::with_default_timeouts(3);
        cluster.nodes.iter_mut().for_each(|node| node.flags.clear());
        let (mut cluster, disks) = start_on_disks(cluster, disk);
        let mut ledger = Ledger::default();
        write(&cluster, &[0, 1, 2], &mut ledger, "before", 20);
        cluster.stop_all();
        // What is free now would suit smaller segments.
        disks.iter().for_each(|ballast| ballast.take(disk / 2 + MIB));
        cluster.start_all();
        write(&cluster, &[0, 1, 2], &mut ledger, "after", 2 * segment / VALUE as u64);
        ledger.verify(&mut cluster.client(TIMEOUT));
        cluster.wait_caught_up(cluster.wait_leader().0);
        for node in &cluster.nodes {
            let lengths = node
                .segments()
                .iter()
                .map(|path| std::fs::metadata(path).map_or(0, |file| file.len()))
                .collect::<Vec<_>>();
            let usual = lengths.iter().filter(|length| **length == segment).count();
            assert!(
                usual >= 3 && lengths.iter().all(|length| *length <= segment),
                "segments of {lengths:?} on {disk} bytes"
            );
        }
    }
}
