//! One native client and one Redis client per node. All increment one counter, so their replies must be consistent.

use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply, sha_of};
use crate::harness::{Cluster, wait_for};
use apexkv_client::{Client, Error};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const COUNTER: &str = "counter";
/// Pause between two increments, so that the clients leave CPU time to the nodes.
const PAUSE: Duration = Duration::from_millis(2);

/// The result of one addition.
enum Added {
    /// Acknowledged, with this sum.
    Sum(i64),
    Unknown,
    NotDone,
}

/// The outcomes of one client's increments.
#[derive(Default)]
struct Tally {
    sums: Vec<i64>,
    unknown: usize,
}

struct Worker {
    name: String,
    acknowledged: Arc<AtomicUsize>,
    thread: JoinHandle<Tally>,
}

/// The running clients.
pub(crate) struct NodeClients {
    stop: Arc<AtomicBool>,
    workers: Vec<Worker>,
}

impl NodeClients {
    pub(crate) fn start(cluster: &Cluster) -> NodeClients {
        cluster.client(TIMEOUT).delete(COUNTER.as_bytes()).expect("the cluster serves");
        let mut clients = NodeClients { stop: Arc::default(), workers: Vec::new() };
        for node in &cluster.nodes {
            let mut native = node.client(Duration::from_secs(5));
            clients.spawn(format!("the native client of {}", node.id), move |_| add_natively(&mut native));
            let (address, secret, mut connection) = (node.client_address.clone(), node.root.clone(), None);
            clients.spawn(format!("the Redis client of {}", node.id), move |round| {
                let Some(mut redis) = connection.take().or_else(|| log_in(&address, secret.as_deref())) else {
                    return Added::NotDone;
                };
                let Ok(added) = add_with_redis(&mut redis, &address, round) else { return Added::Unknown };
                connection = Some(redis);
                added
            });
        }
        clients
    }

    fn spawn(&mut self, name: String, mut add: impl FnMut(usize) -> Added + Send + 'static) {
        let (stop, acknowledged) = (self.stop.clone(), Arc::new(AtomicUsize::new(0)));
        let count = acknowledged.clone();
        let thread = thread::spawn(move || {
            let mut tally = Tally::default();
            while !stop.load(SeqCst) {
                match add(tally.sums.len()) {
                    Added::Sum(sum) => tally.sums.push(sum),
                    Added::Unknown => tally.unknown += 1,
                    Added::NotDone => {}
                }
                count.store(tally.sums.len(), SeqCst);
                thread::sleep(PAUSE);
            }
            tally
        });
        self.workers.push(Worker { name, acknowledged, thread });
    }

    /// Waits until each client has had `count` further additions acknowledged.
    pub(crate) fn wait_progress(&self, count: usize) {
        let goals: Vec<usize> = self.workers.iter().map(|worker| worker.acknowledged.load(SeqCst) + count).collect();
        for (worker, goal) in self.workers.iter().zip(goals) {
            wait_for(&format!("{} is served", worker.name), TIMEOUT, || {
                (worker.acknowledged.load(SeqCst) >= goal).then_some(())
            });
        }
    }

    /// Stops the clients, checks that no addition was lost or applied twice, and returns how many were acknowledged.
    pub(crate) fn finish(self, cluster: &Cluster) -> u64 {
        self.stop.store(true, SeqCst);
        let (mut sums, mut unknown) = (BTreeSet::new(), 0);
        for worker in self.workers {
            let tally = worker.thread.join().expect("no client panicked");
            assert!(tally.sums.is_sorted(), "the counter fell for {}", worker.name);
            tally.sums.iter().for_each(|sum| assert!(sums.insert(*sum), "two additions had the sum {sum}"));
            unknown += tally.unknown;
        }
        let total = cluster.client(TIMEOUT).add(COUNTER.as_bytes(), 0).expect("the cluster serves");
        assert!(
            sums.last().is_some_and(|highest| *highest <= total),
            "the counter is {total}, after {:?}",
            sums.last()
        );
        assert!(
            total as usize <= sums.len() + unknown,
            "the counter is {total} after {} additions and {unknown} unknown",
            sums.len()
        );
        sums.len() as u64
    }
}

/// Adds, then reads from the client's own node.
fn add_natively(client: &mut Client) -> Added {
    match client.add(COUNTER.as_bytes(), 1) {
        Ok(sum) => {
            if let Ok(found) = client.get_recent(COUNTER.as_bytes(), Duration::from_secs(1)) {
                let read = found.and_then(|(_, value)| String::from_utf8(value).ok()?.parse::<i64>().ok());
                assert!(read >= Some(sum), "the counter reads {read:?} after {sum}");
            }
            Added::Sum(sum)
        }
        Err(Error::Unknown { .. }) => Added::Unknown,
        Err(Error::Unavailable { .. }) => Added::NotDone,
        Err(error) => panic!("an addition ended with {error}"),
    }
}

/// `None` while the node is down or cannot serve.
pub(crate) fn log_in(address: &str, secret: Option<&[u8]>) -> Option<Redis> {
    let mut redis = Redis::connect(address).ok()?;
    match secret {
        Some(secret) => (redis.call(&["AUTH", "root", &String::from_utf8_lossy(secret)]).ok()?
            == Reply::Text("OK".into()))
        .then_some(redis),
        None => Some(redis),
    }
}

/// Increments the counter, then reads it. The method rotates after each success: a plain command, EVAL, EVALSHA, a
/// transaction, and a transaction under WATCH. `name` is a key that only this client uses.
fn add_with_redis(redis: &mut Redis, name: &str, round: usize) -> io::Result<Added> {
    let reply = match round % 5 {
        0 => redis.call(&["INCR", COUNTER])?,
        1 => redis.call(&["EVAL", "return redis.call('INCR', KEYS[1])", "1", COUNTER])?,
        2 => {
            let script = format!("return redis.call('INCR', KEYS[1]) -- {name}");
            match redis.call(&["EVALSHA", &sha_of(&script), "1", COUNTER])? {
                missing if missing.is_error("NOSCRIPT") => {
                    return redis.call(&["SCRIPT", "LOAD", &script]).map(|_| Added::NotDone);
                }
                reply => reply,
            }
        }
        method => {
            if method == 4 && !watch(redis, name)? {
                return Ok(Added::NotDone);
            }
            if let refusal @ Reply::Error(_) = redis.call(&["MULTI"])? {
                return Ok(classify(refusal));
            }
            redis.call(&["INCR", COUNTER])?;
            redis.call(&["SET", "session", "x", "EX", "3600"])?;
            match redis.call(&["EXEC"])? {
                Reply::List(mut replies) if replies.len() == 2 => replies.swap_remove(0),
                // WATCH may fail after a change of leader.
                Reply::Nil => return Ok(Added::NotDone),
                other => other,
            }
        }
    };
    let added = classify(reply);
    if let Added::Sum(sum) = added
        && let Ok(Reply::Text(read)) = redis.call(&["GET", COUNTER])
    {
        assert!(read.parse::<i64>().is_ok_and(|read| read >= sum), "the counter reads {read} after {sum}");
    }
    Ok(added)
}

/// Checks that a change of the watched key aborts a transaction, then watches the key again. False if the cluster could
/// not serve.
fn watch(redis: &mut Redis, key: &str) -> io::Result<bool> {
    for command in [&["WATCH", key][..], &["SET", key, "changed"], &["MULTI"]] {
        if redis.call(command)? != Reply::ok() {
            return Ok(false);
        }
    }
    redis.call(&["SET", key, "overwritten"])?;
    let reply = redis.call(&["EXEC"])?;
    assert!(matches!(reply, Reply::Nil | Reply::Error(_)), "WATCH has missed a change: {reply:?}");
    Ok(reply == Reply::Nil && redis.call(&["WATCH", key])? == Reply::ok())
}

fn classify(reply: Reply) -> Added {
    match &reply {
        Reply::Number(sum) => Added::Sum(*sum),
        Reply::Error(text) if text.starts_with("UNKNOWN ") => Added::Unknown,
        Reply::Error(text) if ["NOLEADER ", "OVERLOAD ", "EXECABORT "].iter().any(|code| text.starts_with(code)) => {
            Added::NotDone
        }
        _ => panic!("an addition was answered {reply:?}"),
    }
}
