//! Redis clients and subscribers on all nodes while the leader changes. A planned leadership transfer causes no errors,
//! and closes only the connections of a node that stops. A crash applies no write twice, and closes the subscribers of
//! other nodes only if they rely on the feed.

use crate::harness::node::{Node, TIMEOUT};
use crate::harness::redis::{Redis, Reply, is_closed};
use crate::harness::{Cluster, wait_for};
use parking_lot::Mutex;
use rustix::process::Signal;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// What the clients of each node repeat, each as one pipeline. `@` is the client's name and key, `#` the number of the
/// round.
const WORKLOADS: [&[&str]; 7] = [
    &["INCR @"],
    &["SET @ #"],
    &["GET absent"],
    &["SET @:copy #", "GET @:copy", "INCR @", "GET absent", "INCR @", "DEL @:copy"],
    &["MULTI", "INCR @", "SET @:copy #", "INCR @", "EXEC"],
    &["PUBLISH news @=#"],
    &["MULTI", "INCR @", "PUBLISH news @=#", "EXEC"],
];
/// Leaves CPU time to the nodes.
const PAUSE: Duration = Duration::from_millis(1);

/// What one client has observed.
#[derive(Debug, Default)]
struct ClientRecord {
    name: String,
    node: usize,
    /// Number of rounds without an error or, for a subscriber, of messages.
    rounds: usize,
    errors: Vec<String>,
    ended: Option<io::Error>,
    /// The acknowledged messages of a publisher, or those that a subscriber has received.
    messages: Vec<String>,
    /// The replies to INCR.
    sums: Vec<i64>,
    /// INCRs with an unknown outcome.
    unknown: i64,
}

impl ClientRecord {
    fn note_round(&mut self, commands: &[String], replies: Vec<Reply>, round: usize) {
        let in_multi = commands[0] == "MULTI";
        let is_incr = |command: &&String| command.starts_with("INCR");
        let (errors, mut results) = (self.errors.len(), replies);
        let commands = if in_multi { &commands[1..commands.len() - 1] } else { commands };
        if in_multi {
            results = match results.pop() {
                Some(Reply::List(results)) => results,
                other => commands
                    .iter()
                    .map(|_| {
                        Reply::Error(if let Some(Reply::Error(text)) = &other {
                            text.clone()
                        } else {
                            format!("{other:?}")
                        })
                    })
                    .collect(),
            };
        }
        for (command, reply) in commands.iter().zip(results) {
            match (command.split(' ').collect::<Vec<_>>().as_slice(), reply) {
                (_, Reply::Error(text)) => {
                    self.unknown += i64::from(is_incr(&command) && text.starts_with("UNKNOWN"));
                    self.errors.push(text);
                }
                (["INCR", _], Reply::Number(sum)) => self.sums.push(sum),
                (["PUBLISH", _, message], Reply::Number(_)) => self.messages.push((*message).to_owned()),
                (["GET", "absent"], reply) => assert_eq!(reply, Reply::Nil),
                (["GET", _], reply) => {
                    assert!(self.errors.len() > errors || reply == Reply::Text(round.to_string()), "{round}: {reply:?}")
                }
                (["SET", ..], reply) => assert_eq!(reply, Reply::ok()),
                (["DEL", _], Reply::Number(count)) => assert!(count == 1 || !self.errors.is_empty()),
                (_, reply) => panic!("{command} was answered {reply:?}"),
            }
        }
        self.rounds += usize::from(self.errors.len() == errors);
    }

    /// Asserts that every acknowledged INCR took effect once, and each with an unknown outcome at most once.
    fn assert_counted_once(&self, redis: &mut Redis) {
        let Some(last) = self.sums.last() else { return };
        let Reply::Number(total) = redis.run(&format!("INCRBY {} 0", self.name)) else {
            panic!("the counter is a number")
        };
        let acknowledged = self.sums.len() as i64;
        assert!(self.sums.is_sorted_by(|a, b| a < b) && *last <= total, "{}: {total} after {:?}", self.name, self.sums);
        let possible = acknowledged..=acknowledged + self.unknown;
        assert!(possible.contains(&total), "{} is {total}, not in {possible:?}", self.name);
    }
}

fn work(mut redis: Redis, workload: &[&str], seen: &Mutex<ClientRecord>, stop: &AtomicBool) {
    let name = seen.lock().name.clone();
    for round in (0..).take_while(|_| !stop.load(SeqCst)) {
        let commands: Vec<String> =
            workload.iter().map(|command| command.replace('@', &name).replace('#', &round.to_string())).collect();
        match redis.send(&commands).and_then(|()| commands.iter().map(|_| redis.receive()).collect()) {
            Ok(replies) => seen.lock().note_round(&commands, replies, round),
            Err(error) => {
                let mut seen = seen.lock();
                seen.unknown += commands.iter().filter(|command| command.starts_with("INCR")).count() as i64;
                seen.ended = Some(error);
                return;
            }
        }
        thread::sleep(PAUSE);
    }
}

/// Records messages until the connection ends.
fn listen(mut redis: Redis, seen: &Mutex<ClientRecord>) {
    loop {
        let (reply, mut seen) = (redis.receive(), seen.lock());
        match reply {
            Ok(Reply::List(mut parts)) if parts.len() == 3 => {
                let Some(Reply::Text(message)) = parts.pop() else { panic!("a message is text") };
                seen.messages.push(message);
                seen.rounds += 1;
            }
            Ok(other) => seen.errors.push(format!("{other:?}")),
            Err(error) => return seen.ended = Some(error),
        }
    }
}

type SharedRecord = Arc<Mutex<ClientRecord>>;

/// The running clients. Their threads exit when their connections close, at the latest when the cluster is dropped.
struct RedisLoad {
    workers: Vec<SharedRecord>,
    subscribers: Vec<SharedRecord>,
    threads: Vec<JoinHandle<()>>,
    stop: Arc<AtomicBool>,
}

impl RedisLoad {
    fn start(nodes: &[Node]) -> RedisLoad {
        let mut load =
            RedisLoad { workers: Vec::new(), subscribers: Vec::new(), threads: Vec::new(), stop: Arc::default() };
        let seen = |node: usize, kind: &str| {
            Arc::new(Mutex::new(ClientRecord { name: format!("node{node}:{kind}"), node, ..ClientRecord::default() }))
        };
        for (number, node) in nodes.iter().enumerate() {
            let (mut redis, seen) = (node.redis(), seen(number, "subscriber"));
            redis.subscribe("news");
            load.subscribers.push(Arc::clone(&seen));
            thread::spawn(move || listen(redis, &seen));
        }
        for (number, node) in nodes.iter().enumerate() {
            for (kind, workload) in WORKLOADS.into_iter().enumerate() {
                let (redis, seen, stop) =
                    (node.redis(), seen(number, &format!("workload{kind}")), Arc::clone(&load.stop));
                load.workers.push(Arc::clone(&seen));
                load.threads.push(thread::spawn(move || work(redis, workload, &seen, &stop)));
            }
        }
        load.wait_progress();
        load
    }

    fn all(&self) -> impl Iterator<Item = &SharedRecord> {
        self.workers.iter().chain(&self.subscribers)
    }

    /// Waits until each client has been served several more times, or has lost its connection.
    fn wait_progress(&self) {
        let goals: Vec<usize> = self.all().map(|seen| seen.lock().rounds + 20).collect();
        for (seen, goal) in self.all().zip(goals) {
            let (name, is_served) =
                (seen.lock().name.clone(), |seen: &ClientRecord| seen.rounds >= goal || seen.ended.is_some());
            wait_for(&format!("{name} is served"), TIMEOUT, || is_served(&seen.lock()).then_some(()));
        }
    }

    /// Asserts that no client has had an error, and that only clients of the node `stopped` were disconnected.
    #[track_caller]
    fn assert_undisturbed(&self, stopped: Option<usize>) {
        let disturbed = |seen: &ClientRecord| {
            let is_disturbed = !seen.errors.is_empty() || (seen.ended.is_some() && Some(seen.node) != stopped);
            is_disturbed
                .then(|| format!("{}: first error {:?}, ended {:?}", seen.name, seen.errors.first(), seen.ended))
        };
        let disturbed: Vec<String> = self.all().filter_map(|seen| disturbed(&seen.lock())).collect();
        assert!(disturbed.is_empty(), "{disturbed:#?}");
    }

    /// Stops the workers, and checks the counters and the messages.
    fn finish(&mut self, survivor: &Node) {
        self.stop.store(true, SeqCst);
        self.threads.drain(..).for_each(|thread| thread.join().expect("every reply fits its command"));
        let mut redis = survivor.redis();
        for worker in &self.workers {
            let worker = worker.lock();
            worker.assert_counted_once(&mut redis);
            let Some(last) = worker.messages.last() else { continue };
            for subscriber in &self.subscribers {
                let is_complete = |seen: &ClientRecord| seen.ended.is_some() || seen.messages.contains(last);
                wait_for(&format!("{last} arrives"), TIMEOUT, || is_complete(&subscriber.lock()).then_some(()));
                let subscriber = subscriber.lock();
                let numbers = subscriber
                    .messages
                    .iter()
                    .filter_map(|message| message.strip_prefix(&worker.name)?.strip_prefix('='));
                let wrong = numbers.enumerate().find(|(expected, number)| expected.to_string() != *number);
                let (name, errors) = (&worker.name, &worker.errors);
                assert_eq!(wrong, None, "{} expects and receives from {name}, which got {errors:?}", subscriber.name);
            }
        }
    }
}

fn cluster_with_feed() -> Cluster {
    let cluster = Cluster::for_redis(3, &[]);
    assert_eq!(cluster.nodes[0].redis().run("CONFIG SET pubsub-replication no"), Reply::ok());
    cluster
}

#[test]
fn subscribers_of_the_log_notice_no_transfer_freeze_or_crash() {
    let mut cluster = Cluster::new(3).with_flags(&["--redis-timeout", "60s"]);
    cluster.start_all();
    let (first, _) = cluster.wait_leader();
    cluster.wait_caught_up(first);
    let mut load = RedisLoad::start(&cluster.nodes);
    cluster.transfer_to((first + 1) % 3);
    load.wait_progress();
    let (frozen, before) = cluster.wait_leader();
    cluster.nodes[frozen].signal(Signal::STOP);
    cluster.wait_new_leader(&[(frozen + 1) % 3, (frozen + 2) % 3], &before);
    cluster.nodes[frozen].signal(Signal::CONT);
    load.wait_progress();
    load.assert_undisturbed(None);
    let (killed, _) = cluster.wait_leader();
    cluster.nodes[killed].kill();
    load.wait_progress();
    load.finish(&cluster.nodes[(killed + 1) % 3]);
    load.assert_undisturbed(Some(killed));
}

#[test]
fn clients_and_subscribers_of_all_nodes_notice_nothing_of_a_planned_handover() {
    let mut cluster = cluster_with_feed();
    let (first, _) = cluster.wait_leader();
    // Waits, without load, until the leader accepts transfer requests.
    cluster.transfer_to(first);
    let (mut load, second) = (RedisLoad::start(&cluster.nodes), (first + 1) % 3);
    cluster.transfer_to(second);
    load.wait_progress();
    load.assert_undisturbed(None);
    cluster.nodes[second].stop();
    load.wait_progress();
    load.finish(&cluster.nodes[first]);
    load.assert_undisturbed(Some(second));
}

#[test]
fn a_crash_of_the_leader_closes_the_subscribers_and_applies_no_write_twice() {
    let mut cluster = cluster_with_feed();
    let (leader, _) = cluster.wait_leader();
    let mut load = RedisLoad::start(&cluster.nodes);
    load.assert_undisturbed(None);
    cluster.nodes[leader].kill();
    load.wait_progress();
    for subscriber in &load.subscribers {
        wait_for("the subscriber is closed", TIMEOUT, || {
            subscriber.lock().ended.as_ref().is_some_and(is_closed).then_some(())
        });
    }
    load.finish(&cluster.nodes[(leader + 1) % 3]);
    for worker in load.workers.iter().map(|worker| worker.lock()).filter(|worker| worker.node != leader) {
        let is_expected =
            |error: &String| ["UNKNOWN ", "NOLEADER ", "EXECABORT "].iter().any(|code| error.starts_with(code));
        assert!(
            worker.ended.is_none() && worker.errors.iter().all(is_expected),
            "{}: {:?} {:?}",
            worker.name,
            worker.ended,
            worker.errors
        );
    }
}
