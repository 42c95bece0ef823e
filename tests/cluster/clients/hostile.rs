//! Hostile connections to all of a node's ports at the same time: idle connections, garbage, resets, slow requests, and
//! clients that never read. The node must keep running, keep its memory bounded, and serve its other clients.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, rounds};
use apexkv_client::protocol::{Command, Extension, encode_extended_request, encode_request};
use rand::{Rng, RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

const IDLE: usize = 1000;
const NEVER_READING: usize = 100;
/// Size and number of the responses for each client that never reads. Together they exceed any socket buffer.
const RESPONSE_BYTES: usize = 1 << 20;
const RESPONSES: usize = 24;
const RESETS_PER_SECOND: u32 = 100;
/// Maximum growth of the node's anonymous memory, in bytes.
const GROWTH_MAX: u64 = 64 << 20;

fn request(command: Command, key: &[u8], value: &[&[u8]]) -> Vec<u8> {
    let mut frame = Vec::new();
    encode_request(&mut frame, command, key, value);
    frame
}

fn connect(address: &str) -> TcpStream {
    TcpStream::connect(address).expect("the listener's queue is not full")
}

/// Connections that send one request and are idle afterwards.
fn idle_crowd(node: &Node) -> Vec<TcpStream> {
    let serve = |_| {
        let mut socket = connect(&node.client_address);
        socket.write_all(&request(Command::Ping, b"", &[])).expect("a fresh connection takes a request");
        socket.read_exact(&mut [0; 5]).expect("a PING is answered");
        socket
    };
    (0..IDLE).map(serve).collect()
}

/// Connections that request many large values and never read.
fn never_reading_crowd(node: &Node) -> Vec<TcpStream> {
    let gets = request(Command::Get, b"large", &[]).repeat(RESPONSES);
    let ask = |_| {
        let mut socket = connect(&node.client_address);
        socket.write_all(&gets).expect("requests this small fit the socket");
        socket
    };
    (0..NEVER_READING).map(ask).collect()
}

/// Opens and resets connections at a steady rate, half of them in the middle of a request.
fn reset(address: &str, over: &AtomicBool) {
    let begun = Instant::now();
    let mut count = 0;
    while !over.load(Ordering::Relaxed) {
        let mut socket = connect(address);
        // A linger of zero turns the close into a reset.
        socket2::SockRef::from(&socket).set_linger(Some(Duration::ZERO)).expect("an option of every socket");
        if count % 2 == 0 {
            let _ = socket.write_all(&request(Command::Set, b"key", &[b"value"])[..11]);
        }
        drop(socket);
        count += 1;
        thread::sleep(
            (begun + Duration::from_secs(1) * count / RESETS_PER_SECOND).saturating_duration_since(Instant::now()),
        );
    }
}

/// Sends a request at one byte per second until the node closes the connection, then starts again.
fn trickle(address: &str, over: &AtomicBool) {
    let frame = request(Command::Set, &[b'k'; 1000], &[b"value"]);
    while !over.load(Ordering::Relaxed) {
        let mut socket = connect(address);
        for byte in &frame {
            if over.load(Ordering::Relaxed) || socket.write_all(&[*byte]).is_err() {
                break;
            }
            thread::sleep(Duration::from_secs(1));
        }
    }
}

/// Sends random bytes, truncated frames, and frames that announce gigabytes.
fn garbage(address: &str, random: &mut ChaCha8Rng, over: &AtomicBool) {
    while !over.load(Ordering::Relaxed) {
        let mut bytes = vec![0; random.random_range(1..5000)];
        random.fill_bytes(&mut bytes);
        match random.random_range(0..4) {
            0 => bytes.splice(..0, [random.random(), 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]).for_each(drop),
            1 => {
                let extension = Extension {
                    request_id: random.random(),
                    session: 0,
                    sequence: 0,
                    deadline_ms: random.random(),
                    crc: 0,
                };
                let mut frame = Vec::new();
                encode_extended_request(&mut frame, Command::Set, b"key", &[&bytes], extension);
                frame.truncate(random.random_range(0..frame.len()));
                bytes = frame;
            }
            _ => {}
        }
        let mut socket = connect(address);
        let _ = socket.set_read_timeout(Some(Duration::from_millis(500)));
        if socket.write_all(&bytes).and_then(|()| socket.shutdown(Shutdown::Write)).is_ok() {
            // Discard the response: read until the end or the timeout.
            let _ = socket.read_to_end(&mut Vec::new());
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// A regular client: each write and read succeeds in time.
fn regular_client(cluster: &Cluster, goes_on: impl Fn(u64) -> bool) -> u64 {
    let mut client = cluster.client(TIMEOUT);
    let mut number = 0u64;
    while goes_on(number) {
        let (key, value) = (format!("key {}", number % 50), format!("value {number}"));
        client.set(key.as_bytes(), value.as_bytes()).unwrap_or_else(|error| panic!("write {number}: {error}"));
        let read = client.get(key.as_bytes()).unwrap_or_else(|error| panic!("read {number}: {error}"));
        assert_eq!(read, Some(value.into_bytes()), "read {number}");
        number += 1;
    }
    number
}

#[test]
fn hostile_connections_cost_little_memory_and_disturb_no_client() {
    let seed = apexkv_kit::seed();
    // The long form outlasts the time that a client gets for a frame.
    let duration = Duration::from_secs(rounds(2, 12));
    let mut cluster = Cluster::new(3).with_flags(&["--election-timeout", "3s"]);
    cluster.start_all();
    let (leader, before) = cluster.wait_leader();
    cluster.client(TIMEOUT).set(b"large", &vec![b'x'; RESPONSE_BYTES]).expect("the cluster works");
    let node = &cluster.nodes[leader];
    let over = AtomicBool::new(false);
    // Ordinary work first, so that its memory is not counted.
    regular_client(&cluster, |served| served < 200);
    let quiet = node.anonymous_bytes();
    let idle = idle_crowd(node);
    let each = node.anonymous_bytes().saturating_sub(quiet) / IDLE as u64;
    eprintln!("an idle connection: {each} bytes");

    let mut peak = 0;
    thread::scope(|scope| {
        let client = scope.spawn(|| regular_client(&cluster, |served| served == 0 || !over.load(Ordering::Relaxed)));
        let (client_port, peer_port) = (&node.client_address, &node.id);
        let admin_port = format!(
            "127.0.0.1:{}",
            node.id.rsplit(':').next().and_then(|port| port.parse::<u16>().ok()).expect("a port") + 2000
        );
        for (number, address) in [client_port.clone(), peer_port.clone(), admin_port].into_iter().enumerate() {
            let (mut random, over) = (ChaCha8Rng::seed_from_u64(seed + number as u64), &over);
            scope.spawn(move || garbage(&address, &mut random, over));
        }
        scope.spawn(|| reset(client_port, &over));
        scope.spawn(|| trickle(client_port, &over));
        let never_reading = never_reading_crowd(node);
        let end = Instant::now() + duration;
        while Instant::now() < end && !client.is_finished() {
            peak = peak.max(node.anonymous_bytes());
            thread::sleep(Duration::from_millis(50));
        }
        over.store(true, Ordering::Relaxed);
        let served = client.join().expect("a regular client is served");
        eprintln!("{served} writes and reads; own memory {} KiB before, {} KiB at most", quiet >> 10, peak >> 10);
        drop((idle, never_reading));
    });
    assert!(peak.saturating_sub(quiet) < GROWTH_MAX, "its own memory grew from {quiet} to {peak} bytes");
    let (leader_after, after) = cluster.wait_leader();
    assert_eq!((leader_after, after.number("term")), (leader, before.number("term")), "the leader stays");
    assert!(cluster.nodes.iter_mut().all(Node::is_running));
}

/// Creates a full pipe that no process reads. Returns its writing end, and a handle that keeps it open.
fn stopped_sink(path: &std::path::Path) -> (File, File) {
    rustix::fs::mknodat(
        rustix::fs::CWD,
        path,
        rustix::fs::FileType::Fifo,
        rustix::fs::Mode::RUSR | rustix::fs::Mode::WUSR,
        0,
    )
    .expect("the scratch directory is writable");
    // Opened for reading and writing, so that no open blocks waiting for the other side.
    let keeper = OpenOptions::new().read(true).write(true).open(path).expect("the pipe was just made");
    let mut sink = OpenOptions::new().append(true).open(path).expect("the pipe has a reader");
    let filler = OpenOptions::new().append(true).open(path).expect("the pipe has a reader");
    let flags = rustix::fs::fcntl_getfl(&filler).expect("a pipe has flags");
    rustix::fs::fcntl_setfl(&filler, flags | rustix::fs::OFlags::NONBLOCK).expect("a pipe may be non-blocking");
    while (&filler).write(&[b'.'; 4096]).is_ok() {}
    while (&filler).write(b".").is_ok() {}
    sink.flush().expect("nothing to flush");
    (sink, keeper)
}

#[test]
fn nodes_whose_log_output_is_blocked_serve_and_stop() {
    let mut cluster = Cluster::new(3).with_flags(&["--log-level", "trace"]);
    let mut keepers = Vec::new();
    let scratch = cluster.scratch().to_path_buf();
    for (number, node) in cluster.nodes.iter_mut().enumerate() {
        let (sink, keeper) = stopped_sink(&scratch.join(format!("sink-{number}")));
        node.sink = Some(sink);
        keepers.push(keeper);
    }
    cluster.start_all();
    let mut client = cluster.client(TIMEOUT);
    for number in 0..200 {
        client.set(b"key", format!("value {number}").as_bytes()).expect("the cluster works");
    }
    let (leader, _) = cluster.wait_leader();
    cluster.nodes[leader].kill();
    cluster.client(TIMEOUT).set(b"key", b"after").expect("a majority works");
    cluster.nodes[leader].start();
    cluster.nodes[leader].wait_status("answers again", |_| true);
    cluster.stop_all();
}
