//! Redis clients of followers, while the leader is stopped. Their connections never break, and their
//! replies are consistent.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::{Cluster, wait_for};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::Instant;

/// A client that speaks inline commands and reads one-line replies.
struct InlineClient(BufReader<TcpStream>);

impl InlineClient {
    fn connect(address: &str) -> InlineClient {
        let socket = TcpStream::connect(address).expect("the node listens");
        socket.set_nodelay(true).expect("an option");
        socket.set_read_timeout(Some(TIMEOUT)).expect("an option");
        InlineClient(BufReader::new(socket))
    }

    fn call(&mut self, command: &str) -> String {
        self.0.get_mut().write_all(format!("{command}\r\n").as_bytes()).expect("the connection goes on");
        let mut reply = String::new();
        self.0.read_line(&mut reply).expect("the connection goes on");
        assert!(reply.ends_with('\n'), "the connection closed after {reply:?}");
        reply.trim_end().to_owned()
    }
}

#[test]
fn without_a_majority_the_answer_comes_at_the_redis_timeout() {
    let mut cluster = Cluster::new(3).with_flags(&["--redis-timeout", "900ms", "--request-timeout", "10m"]);
    cluster.start_all();
    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    let reply = InlineClient::connect(&cluster.nodes[2].client_address).call("INCR n");
    assert!(reply.starts_with("-NOLEADER ") || reply.starts_with("-UNKNOWN "), "{reply}");
}

/// The outcomes of the clients' INCRs.
#[derive(Default)]
struct IncrOutcomes {
    sums: Vec<u64>,
    unknown: u64,
    /// Number of errors that guarantee that nothing was done.
    refused: u64,
}

/// Sends INCRs until `stop` is set, or until the test must have failed.
fn add(address: &str, acknowledged: &AtomicU64, stop: &AtomicBool) -> IncrOutcomes {
    let (mut client, mut outcomes) = (InlineClient::connect(address), IncrOutcomes::default());
    let deadline = Instant::now() + 3 * TIMEOUT;
    while !stop.load(SeqCst) && Instant::now() < deadline {
        let reply = client.call("INCR n");
        match reply.split([':', ' ']).collect::<Vec<_>>()[..] {
            ["", sum] => {
                outcomes.sums.push(sum.parse().expect("a number"));
                acknowledged.fetch_add(1, SeqCst);
            }
            ["-UNKNOWN", ..] => outcomes.unknown += 1,
            ["-NOLEADER" | "-OVERLOAD", ..] => outcomes.refused += 1,
            _ => panic!("INCR was answered {reply}"),
        }
    }
    outcomes
}

/// Runs INCR clients on the followers while the leader is asked to stop, three times. Returns the outcomes.
fn count_through_stops(flags: &[&str]) -> IncrOutcomes {
    let mut cluster = Cluster::with_default_timeouts(3).with_flags(flags);
    cluster.start_all();
    let mut all = IncrOutcomes::default();
    for _ in 0..3 {
        let (leader, _) = cluster.wait_leader();
        let others: Vec<String> =
            (0..3).filter(|node| *node != leader).map(|node| cluster.nodes[node].client_address.clone()).collect();
        let (acknowledged, stop) = (AtomicU64::new(0), AtomicBool::new(false));
        let outcomes: Vec<IncrOutcomes> = thread::scope(|scope| {
            let (acknowledged, stop) = (&acknowledged, &stop);
            let clients: Vec<_> =
                others.iter().cycle().take(6).map(|node| scope.spawn(move || add(node, acknowledged, stop))).collect();
            let progress = |what: &str| {
                let goal = acknowledged.load(SeqCst) + 50;
                // A client that has panicked makes no progress, so stop waiting.
                wait_for(what, TIMEOUT, || {
                    (acknowledged.load(SeqCst) > goal || clients.iter().any(|it| it.is_finished())).then_some(())
                });
            };
            progress("clients count");
            cluster.nodes[leader].signal(Signal::TERM);
            progress("clients count after the fault");
            stop.store(true, SeqCst);
            clients.into_iter().map(|client| client.join().expect("the client was served")).collect()
        });
        for told in outcomes {
            all.sums.extend(told.sums);
            (all.unknown, all.refused) = (all.unknown + told.unknown, all.refused + told.refused);
        }
        cluster.nodes[leader].wait_exit();
        cluster.nodes[leader].start();
        cluster.nodes[leader].wait_status("follows a leader", |status| !status.text("leader").is_empty());
    }
    let mut client = InlineClient::connect(&cluster.nodes[0].client_address);
    let value: u64 = wait_for("the sum", TIMEOUT, || client.call("INCRBY n 0").strip_prefix(':')?.parse().ok());
    let (acknowledged, distinct) = (all.sums.len() as u64, all.sums.iter().collect::<BTreeSet<_>>().len() as u64);
    assert_eq!(acknowledged, distinct, "two additions had the same sum");
    assert!(
        (acknowledged..=acknowledged + all.unknown).contains(&value),
        "{value} after {acknowledged} additions and {} with an unknown outcome",
        all.unknown
    );
    all
}

#[test]
fn clients_at_followers_notice_nothing_of_a_leader_that_is_asked_to_stop() {
    // A slow machine must cause neither an election nor a timeout.
    let outcomes =
        count_through_stops(&["--election-timeout", "2s", "--redis-timeout", "60s", "--request-timeout", "60s"]);
    assert_eq!((outcomes.unknown, outcomes.refused), (0, 0), "additions with an unknown outcome, and refused ones");
}
