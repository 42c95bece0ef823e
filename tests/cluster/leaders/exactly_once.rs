//! Redis clients whose own node survives get the true reply to every request, whatever happens to the leader. Each
//! client repeats a pipeline whose replies change if a command is lost, repeated or reordered.

use crate::harness::node::STALL_VARIABLE;
use crate::harness::{Cluster, proxy};
use apexkv_kit::redis::{Redis, Reply, open_socket};
use apexkv_kit::{rounds, wait_until};
use rustix::process::Signal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Commands with their replies. `@` stands for the client's prefix, `#` for the round, and `<` for the round before.
const PIPELINES: [&[(&str, &str)]; 8] = [
    &[("SETNX @a 1", "1"), ("SET @a 2 NX", "nil"), ("MSET @b 1 @c 1", "OK"), ("DEL @a @b @d", "2"), ("DEL @c", "1")],
    &[("GET @n", "<"), ("SET @n x", "OK"), ("PING", "PONG"), ("GET @n", "x"), ("SET @n #", "OK"), ("GET @n", "#")],
    &[("LPOP @l", "nil"), ("RPUSH @l #", "1"), ("INCR @l", "WRONGTYPE"), ("LPOP @l", "#"), ("INCR @n", "#")],
    &[("MULTI", "OK"), ("INCR @n", "QUEUED"), ("EXEC", "#"), ("EVAL return(7) 0", "7"), ("INCR @m", "#")],
    &[("GET @n", "<"), ("EVAL redis.call('INCR','all')return(redis.call('INCR','@n')) 0", "#")],
    &[("SETNX @a 1", "1"), ("SET @a 1 WRONG", "ERR"), ("KEYS @a", "@a"), ("MGET @a @a", "1 1"), ("DEL @a", "1")],
    &[("RPUSH @l #", "1"), ("BLPOP @l 0", "@l #")],
    &[("WATCH @n", "OK"), ("MULTI", "OK"), ("INCR @n", "QUEUED"), ("EXEC", "#")],
];

fn text_of(reply: &Reply) -> String {
    match reply {
        Reply::Nil => "nil".to_owned(),
        Reply::Text(text) => text.clone(),
        Reply::Error(text) => text.split(' ').next().unwrap_or_default().to_owned(),
        Reply::Number(number) => number.to_string(),
        Reply::List(items) => Vec::from_iter(items.iter().map(text_of)).join(" "),
    }
}

fn repeat(mut redis: Redis, prefix: &str, pipeline: &[(&str, &str)], done: &AtomicU64, must_stop: &AtomicBool) {
    assert_eq!(redis.run(&format!("MSET {prefix}n 0 {prefix}m 0")), Reply::ok());
    while !must_stop.load(SeqCst) {
        let before = done.load(SeqCst);
        let round = (before + 1).to_string();
        let fill = |text: &str| text.replace('@', prefix).replace('#', &round).replace('<', &before.to_string());
        let commands = Vec::from_iter(pipeline.iter().map(|(command, _)| fill(command)));
        let expected = Vec::from_iter(pipeline.iter().map(|(_, reply)| fill(reply)));
        let replies = redis.pipeline(&commands);
        assert_eq!(Vec::from_iter(replies.iter().map(text_of)), expected, "{commands:?} got {replies:?}");
        done.fetch_add(1, SeqCst);
    }
}

/// One client for each pipeline at each of some nodes.
struct Clients {
    threads: Vec<(JoinHandle<()>, Arc<AtomicU64>)>,
    must_stop: Arc<AtomicBool>,
}

impl Clients {
    fn start(cluster: &Cluster, nodes: &[usize]) -> Clients {
        cluster.wait_all_upgraded();
        let mut clients = Clients { threads: Vec::new(), must_stop: Arc::default() };
        for node in nodes {
            for (kind, pipeline) in PIPELINES.iter().enumerate() {
                let redis = cluster.nodes[*node].redis();
                let prefix = format!("{node}:{kind}:");
                let done = Arc::<AtomicU64>::default();
                let counted = Arc::clone(&done);
                let must_stop = Arc::clone(&clients.must_stop);
                let thread = std::thread::spawn(move || repeat(redis, &prefix, pipeline, &counted, &must_stop));
                clients.threads.push((thread, done));
            }
        }
        clients.wait_for_progress();
        clients
    }

    fn wait_for_progress(&self) {
        let goals = Vec::from_iter(self.threads.iter().map(|(_, done)| done.load(SeqCst) + 2));
        for ((thread, done), goal) in self.threads.iter().zip(goals) {
            wait_until("progress of a client", || done.load(SeqCst) >= goal || thread.is_finished());
            assert!(!thread.is_finished(), "a client has failed");
        }
    }

    fn finish(self) {
        self.wait_for_progress();
        self.must_stop.store(true, SeqCst);
        for (thread, _) in self.threads {
            thread.join().expect("no client fails");
        }
    }
}

/// Its timeouts are so long that only a request that is stuck reaches them.
fn patient_cluster() -> Cluster {
    Cluster::new(3).with_flags(&["--redis-timeout", "60s", "--request-timeout", "60s"])
}

fn others(node: usize) -> [usize; 2] {
    [(node + 1) % 3, (node + 2) % 3]
}

fn set_isolated(links: &proxy::Proxies, node: usize, is_isolated: bool) {
    for other in others(node) {
        links[&(node, other)].set_partitioned(is_isolated);
        links[&(other, node)].set_partitioned(is_isolated);
    }
}

#[test]
fn clients_of_followers_do_not_notice_a_killed_leader() {
    let mut cluster = patient_cluster();
    cluster.start_all();
    for _ in 0..rounds(3, 30) {
        let (leader, _) = cluster.wait_leader();
        let clients = Clients::start(&cluster, &others(leader));
        cluster.nodes[leader].kill();
        clients.finish();
        cluster.nodes[leader].start();
        cluster.nodes[leader].wait_ready();
    }
}

#[test]
fn no_client_notices_a_frozen_leader_a_partition_or_a_broken_link() {
    let mut cluster = patient_cluster();
    let links = proxy::between_all(&mut cluster);
    cluster.start_all();
    let clients = Clients::start(&cluster, &[0, 1, 2]);
    for _ in 0..rounds(2, 20) {
        let (leader, before) = cluster.wait_leader();
        cluster.nodes[leader].signal(Signal::STOP);
        cluster.wait_new_leader(&others(leader), &before);
        cluster.nodes[leader].signal(Signal::CONT);
        clients.wait_for_progress();

        let (leader, before) = cluster.wait_leader();
        set_isolated(&links, leader, true);
        cluster.wait_new_leader(&others(leader), &before);
        set_isolated(&links, leader, false);
        clients.wait_for_progress();

        for link in links.values() {
            link.set_forwarding_blocked(true);
            link.set_forwarding_blocked(false);
        }
        clients.wait_for_progress();
    }
    clients.finish();
}

#[test]
fn entries_that_the_next_leader_commits_get_their_replies_unless_these_are_too_long_for_the_log() {
    let mut cluster = patient_cluster().with_flags(&["--election-timeout", "2s", "--disk-stall-handover", "60s"]);
    let links = proxy::between_all(&mut cluster);
    for node in &mut cluster.nodes {
        node.environment.push((STALL_VARIABLE.to_owned(), node.data.with_extension("stall").into()));
    }
    cluster.start_all();
    cluster.wait_all_upgraded();
    let (leader, before) = cluster.wait_leader();
    let [follower, _] = others(leader);
    let nodes = &cluster.nodes;
    assert_eq!(nodes[follower].redis().run("MSET a 1 b 1 c 1 d 1"), Reply::ok());
    let mut last = cluster.wait_acknowledged(leader);
    for node in others(leader) {
        nodes[node].stall_syncs(true);
    }
    let stalled_at = Instant::now();
    let cases = [
        (follower, "EVAL redis.call('INCR','long')return(string.rep('x',2^20)) 0", "UNKNOWN"),
        (leader, "DEL a b x", "2"),
        (leader, "INCR m", "1"),
        (follower, "DEL c d x", "2"),
        (follower, "INCR n", "1"),
    ];
    let mut clients = Vec::new();
    for (node, command, expected) in cases {
        let mut redis = nodes[node].redis();
        redis.send(&[command]).expect("the connection is open");
        clients.push((redis, command, expected));
        last += 1;
        // After an election timeout the leader holds writes, which are then resent and get the same replies.
        let may_be_held = || expected != "UNKNOWN" && stalled_at.elapsed() > Duration::from_secs(2);
        nodes[follower].wait_status("has the entry", |status| status.number("last_index") >= last || may_be_held());
    }
    set_isolated(&links, leader, true);
    for node in others(leader) {
        nodes[node].stall_syncs(false);
    }
    cluster.wait_new_leader(&others(leader), &before);
    set_isolated(&links, leader, false);
    for (mut redis, command, expected) in clients {
        assert_eq!(text_of(&redis.receive().expect("a reply")), expected, "{command}");
    }
    assert_eq!(text_of(&nodes[follower].redis().run("MGET m n long")), "1 1 1");
}

#[test]
fn a_write_does_not_keep_waiting_for_a_leader_once_its_client_has_hung_up() {
    let mut cluster = Cluster::new(3).with_flags(&["--request-timeout", "10m"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let [survivor, other] = others(leader);
    cluster.nodes[other].kill();
    cluster.nodes[leader].kill();
    // The status drops a dead leader before the route does.
    cluster.nodes[survivor].wait_status("campaigns", |status| status.text("role") == "candidate");
    let socket = open_socket(&cluster.nodes[survivor].client_address).expect("the node listens");
    let mut redis = Redis::over(socket.try_clone().expect("a descriptor"));
    redis.send(&["INCR n"]).expect("the connection is open");
    socket.shutdown(std::net::Shutdown::Write).expect("the connection is open");
    assert_eq!(text_of(&redis.receive().expect("a reply")), "NOLEADER");
}

#[test]
fn a_client_that_has_closed_its_side_may_pause_while_it_reads_a_forwarded_reply() {
    let mut cluster = Cluster::new(3).with_flags(&["--election-timeout", "2s", "--request-timeout", "10m"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let mut socket = open_socket(&cluster.nodes[others(leader)[0]].client_address).expect("the node listens");
    let mut redis = Redis::over(socket.try_clone().expect("a descriptor"));
    redis.send(&["SETRANGE big 999999 x"]).expect("the connection is open");
    redis.receive().expect("a reply");
    redis.send(&[&format!("MGET{}", " big".repeat(40))]).expect("the connection is open");
    socket.peek(&mut [0]).expect("the reply begins");
    socket.shutdown(std::net::Shutdown::Write).expect("the connection is open");
    // The pause is the input: it exceeds what a client that has hung up waits for the leader.
    std::thread::sleep(std::time::Duration::from_millis(1_500));
    let bytes = std::io::copy(&mut socket, &mut std::io::sink()).expect("the node closes the connection");
    assert_eq!(bytes as usize, "*40\r\n".len() + 40 * ("$1000000\r\n".len() + 1_000_002));
}

#[test]
fn requests_that_only_the_leader_refuses_fail_no_others() {
    let mut cluster = patient_cluster().with_flags(&["--election-timeout", "2s", "--max-value-bytes", "1KiB"]);
    cluster.start_all();
    let (leader, _) = cluster.wait_leader();
    let follower = &mut cluster.nodes[others(leader)[0]];
    follower.stop();
    let limit = follower.flags.iter_mut().find(|flag| *flag == "1KiB").expect("it was set");
    *limit = "2KiB".to_owned();
    follower.start();
    follower.wait_ready();
    let long = format!("SET b {}", "x".repeat(1_500));
    let replies = follower.redis().pipeline(&["INCR a", &long, "INCR a", &long]);
    assert_eq!(text_of(&Reply::List(replies)), "1 ERR 2 ERR");
}
