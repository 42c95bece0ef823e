//! One publisher and one subscriber for each node. A subscriber may be disconnected, but while it is connected it
//! receives every acknowledged message, once and in order.

use crate::harness::node::TIMEOUT;
use crate::harness::redis::{Redis, Reply, is_closed};
use crate::harness::{Cluster, wait_for};
use crate::load::log_in;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(10);

/// Threads that stop together.
#[derive(Default)]
struct Threads {
    stop: Arc<AtomicBool>,
    handles: Vec<JoinHandle<()>>,
}

impl Threads {
    /// Calls `work` with a connection to each node, and with a new one whenever it returns.
    fn start<W: FnMut(Redis, &AtomicBool) + Send + 'static>(cluster: &Cluster, work: impl Fn(usize) -> W) -> Threads {
        let mut threads = Threads::default();
        for (number, node) in cluster.nodes.iter().enumerate() {
            let (address, secret, stop, mut work) =
                (node.client_address.clone(), node.root.clone(), threads.stop.clone(), work(number));
            threads.handles.push(thread::spawn(move || {
                while !stop.load(SeqCst) {
                    if let Some(redis) = log_in(&address, secret.as_deref()) {
                        work(redis, &stop);
                    }
                    thread::sleep(PAUSE);
                }
            }));
        }
        threads
    }

    fn finish(self) {
        self.stop.store(true, SeqCst);
        self.handles.into_iter().for_each(|handle| handle.join().expect("no client panicked"));
    }
}

/// The running clients.
pub(crate) struct PubSub {
    publishers: Threads,
    subscribers: Threads,
    /// The count of messages, by the nodes of subscriber and publisher.
    received: Arc<Mutex<Vec<Vec<u64>>>>,
}

impl PubSub {
    pub(crate) fn start(cluster: &Cluster) -> PubSub {
        let nodes = cluster.nodes.len();
        let received = Arc::new(Mutex::new(vec![vec![0; nodes]; nodes]));
        let publishers = Threads::start(cluster, |node| {
            let mut numbers = Numbers::default();
            move |redis, stop: &AtomicBool| publish(redis, node, &mut numbers, stop)
        });
        let subscribers = Threads::start(cluster, |node| {
            let received = received.clone();
            move |redis, stop: &AtomicBool| {
                listen(redis, nodes, stop, |publisher| received.lock()[node][publisher] += 1)
            }
        });
        PubSub { publishers, subscribers, received }
    }

    /// Waits until each subscriber has received further messages from each publisher.
    pub(crate) fn wait_progress(&self) {
        let before = self.received.lock().concat();
        wait_for("messages pass between all nodes", TIMEOUT, || {
            self.received.lock().concat().iter().zip(&before).all(|(now, before)| *now >= before + 5).then_some(())
        });
    }

    pub(crate) fn finish(self) {
        // A subscriber notices the stop with its next message.
        self.subscribers.finish();
        self.publishers.finish();
    }
}

/// The last messages of a publisher, numbered from 1.
#[derive(Default)]
struct Numbers {
    sent: usize,
    acknowledged: usize,
}

/// Each message includes the number of the last acknowledged one, so a subscriber can detect gaps.
fn publish(mut redis: Redis, node: usize, numbers: &mut Numbers, stop: &AtomicBool) {
    while !stop.load(SeqCst) {
        numbers.sent += 1;
        match redis.call(&["PUBLISH", "news", &format!("{node} {} {}", numbers.sent, numbers.acknowledged)]) {
            Ok(Reply::Number(_)) => numbers.acknowledged = numbers.sent,
            Ok(reply) => assert!(
                ["UNKNOWN ", "NOLEADER ", "OVERLOAD "].iter().any(|code| reply.is_error(code)),
                "PUBLISH: {reply:?}"
            ),
            Err(_) => return,
        }
        thread::sleep(PAUSE);
    }
}

fn listen(mut redis: Redis, nodes: usize, stop: &AtomicBool, count: impl Fn(usize)) {
    if !matches!(redis.call(&["SUBSCRIBE", "news"]), Ok(Reply::List(_))) {
        return;
    }
    let mut last = vec![None; nodes];
    while !stop.load(SeqCst) {
        let reply = match redis.receive() {
            Ok(reply) => reply,
            Err(error) => {
                return assert!(is_closed(&error), "a subscriber stays connected and receives nothing: {error}");
            }
        };
        let Reply::List(parts) = &reply else { panic!("a subscriber receives {reply:?}") };
        let [_, _, Reply::Text(text)] = &parts[..] else { panic!("a subscriber receives {reply:?}") };
        let fields: Vec<usize> = text.split(' ').map(|field| field.parse().expect("a number")).collect();
        let [publisher, number, acknowledged] = fields[..] else { panic!("a subscriber receives {text}") };
        if let Some(last) = last[publisher].replace(number) {
            assert!(
                acknowledged <= last && last < number,
                "message {number} follows {last}, and {acknowledged} was acknowledged"
            );
        }
        count(publisher);
    }
}
