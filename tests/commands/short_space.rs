//! What the commands of job queues count as while space is short.

use super::node::MemoryNode;
use crate::replica::space::SpaceRules;
use crate::service::session::SharedState;
use crate::storage::files::record::may_grow_index;
use crate::storage::files::space_use::SpaceUse::{self, Accumulating, Bookkeeping, Consuming, Producing};
use apexkv_kit::redis::{Redis, Reply};
use parking_lot::Mutex;
use std::sync::Arc;

/// More than make a list long, or fit into an allowance.
const JOBS: usize = 40;

struct ShortNode {
    node: MemoryNode,
    /// That of the last entry.
    space_use: Arc<Mutex<Option<SpaceUse>>>,
}

impl ShortNode {
    fn start() -> ShortNode {
        let shared = SharedState::default();
        shared.space.set_rules(SpaceRules { needs_accounting: true, ..SpaceRules::default() });
        let space_use = Arc::new(Mutex::new(None));
        let last = Arc::clone(&space_use);
        let observe = move |records: &[u8]| {
            if !records.is_empty() {
                last.lock().replace(SpaceUse::of(records));
            }
        };
        ShortNode { node: MemoryNode::observed(3, shared, observe), space_use }
    }

    /// Runs a command that writes. `JOB` in it stands for a new job, and `ID` for a new name.
    fn run(&self, redis: &mut Redis, command: &str) -> SpaceUse {
        let id = format!("{:032x}", rand::random::<u128>());
        let reply = redis.run(&command.replace("ID", &id).replace("JOB", &id.repeat(300)));
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply:?}");
        self.space_use.lock().take().expect("it has an entry")
    }

    fn run_on_new_connection(&self, command: &str) -> SpaceUse {
        self.run(&mut self.node.redis(), command)
    }

    /// Runs a command for each job, and returns what the last counts as.
    fn repeat(&self, redis: &mut Redis, command: &str) -> SpaceUse {
        for _ in 1..JOBS {
            self.run(redis, command);
        }
        self.run(redis, command)
    }
}

#[test]
fn a_connection_that_only_adds_is_a_producer() {
    let node = ShortNode::start();
    for command in ["ZADD schedule 1 JOB", "XADD stream * job JOB", "HSET jobs ID JOB", "HSET job:ID data JOB"] {
        let mut producer = node.node.redis();
        assert_eq!(node.run(&mut producer, command), Bookkeeping, "{command}");
        assert_eq!(node.repeat(&mut producer, command), Accumulating, "{command}");
    }
    assert_eq!(node.run_on_new_connection("HSET worker:ID state starting"), Bookkeeping);
}

#[test]
fn producers_that_connect_for_each_job_share_the_allowance_of_their_collection() {
    let node = ShortNode::start();
    for command in ["ZADD schedule 1 JOB", "XADD stream * job JOB", "HSET jobs ID JOB", "SADD members JOB"] {
        for _ in 0..JOBS {
            node.run_on_new_connection(command);
        }
        assert_eq!(node.run_on_new_connection(command), Accumulating, "{command}");
    }
}

#[test]
fn a_worker_may_put_back_what_it_has_popped() {
    let node = ShortNode::start();
    let mut producer = node.node.redis();
    assert_eq!(node.repeat(&mut producer, "ZADD schedule 1 JOB"), Accumulating);
    assert_eq!(node.repeat(&mut producer, "LPUSH queue JOB"), Producing);
    let mut worker = node.node.redis();
    for _ in 0..JOBS / 2 {
        node.run(&mut worker, "ZPOPMIN schedule");
        assert_eq!(node.run(&mut worker, "LPUSH queue JOB"), Bookkeeping);
        node.run(&mut worker, "BRPOP queue 0");
        assert_eq!(node.run(&mut worker, "ZADD retry 1 JOB"), Bookkeeping);
        assert_eq!(node.run(&mut producer, "LPUSH queue JOB"), Producing);
    }
    assert_eq!(node.run_on_new_connection("ZADD retry 1 JOB"), Bookkeeping, "the worker's pool has another connection");
    assert_eq!(node.repeat(&mut worker, "LPUSH queue JOB"), Producing, "it no longer pops");
}

#[test]
fn deleting_a_key_makes_no_worker() {
    let node = ShortNode::start();
    let mut producer = node.node.redis();
    node.repeat(&mut producer, "LPUSH queue JOB");
    node.run(&mut producer, "HSET cache field value");
    node.run(&mut producer, "HDEL cache field");
    assert_eq!(node.run(&mut producer, "LPUSH queue JOB"), Producing);
}

#[test]
fn a_new_consumer_may_join_the_stream_that_producers_have_filled() {
    let node = ShortNode::start();
    assert_eq!(node.repeat(&mut node.node.redis(), "XADD stream * job JOB"), Accumulating);
    assert_eq!(node.run_on_new_connection("XGROUP CREATE stream group 0"), Consuming);
    assert_eq!(node.run_on_new_connection("XREADGROUP GROUP group me COUNT 1 STREAMS stream >"), Consuming);
}

#[test]
fn a_replaced_collection_pays_for_its_successor_only_while_few_orphans_wait() {
    let shared = SharedState::default();
    shared.space.set_rules(SpaceRules { needs_accounting: true, ..SpaceRules::default() });
    let has_grown = Arc::new(Mutex::new(false));
    let observed = Arc::clone(&has_grown);
    // This node collects no orphans.
    let node = MemoryNode::observed(3, shared, move |records: &[u8]| *observed.lock() |= may_grow_index(records));
    let mut redis = node.redis();
    let mut grows = |command: &str| {
        let reply = redis.run(command);
        assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply:?}");
        std::mem::take(&mut *has_grown.lock())
    };
    let members: Vec<String> = (1_000..5_000).map(|number| format!("m{number}")).collect();
    assert!(grows(&format!("SADD source {}", members.join(" "))));
    for expected in [true, false, false, false, true, true] {
        assert!(!grows("SPOP source 10"));
        assert_eq!(grows("SUNIONSTORE copy source"), expected);
    }
    assert!(!grows("EVAL redis.call(ARGV[1],KEYS[1],1) 1 source SET"));
    assert!(!grows("DEL copy"));
}
