//! A leader without a process, a disk or Raft: the real client port and executor, in front of [`Node`].

use crate::executor::fixture::{Node, TERM};
use crate::executor::inbox::{RaftInbox, ReplyTo};
use crate::frontend::{Frontend, FrontendConfig, Protocols};
use crate::replica::event::Event;
use crate::replica::outcome::Outcome;
use crate::replica::time::{ClockSample, LeaderTimeSample};
use crate::runtime::mailbox::{Receiver, unbounded};
use crate::service::budgets::memory::ClientMemory;
use crate::service::cluster::clock::machine_clock;
use crate::service::limits::Limits;
use crate::service::replies::reply_queue::fixture::NoCluster;
use crate::service::session::SharedState;
use crate::service::users::Users;
use crate::storage::files::feature::Feature;
use crate::storage::files::membership::LEVEL_MAX;
use crate::storage::fixture;
use crate::storage::index::store::Store;
use crate::watch::notifier::Notifier;
use apexkv_kit::TIMEOUT;
use apexkv_kit::redis::Redis;
use std::sync::Arc;

/// Its clock stands still, unless a test sets it.
pub(super) struct MemoryNode {
    pub(super) address: String,
    pub(super) store: Arc<Store>,
    frontend: Frontend,
}

impl MemoryNode {
    pub(super) fn start() -> MemoryNode {
        MemoryNode::with(Limits::default())
    }

    pub(super) fn with(limits: Limits) -> MemoryNode {
        MemoryNode::at_level(LEVEL_MAX, limits)
    }

    pub(super) fn at_level(level: u32, limits: Limits) -> MemoryNode {
        MemoryNode::with_memory(level, limits, ClientMemory::new(1 << 30))
    }

    pub(super) fn with_memory(level: u32, limits: Limits, memory: ClientMemory) -> MemoryNode {
        MemoryNode::serve(level, SharedState { limits, ..SharedState::default() }, memory, |_| {})
    }

    /// Shows the records of each batch to `observe`, before they are applied.
    pub(super) fn observed(level: u32, shared: SharedState, observe: impl Fn(&[u8]) + Send + 'static) -> MemoryNode {
        MemoryNode::serve(level, shared, ClientMemory::new(1 << 30), observe)
    }

    fn serve(
        level: u32,
        shared: SharedState,
        memory: ClientMemory,
        observe: impl Fn(&[u8]) + Send + 'static,
    ) -> MemoryNode {
        let listener = crate::net::accept::listen(([127, 0, 0, 1], 0).into()).expect("a port is free");
        let address = listener.local_addr().expect("it is bound").to_string();
        let mut node = Node::on(fixture::open());
        node.level = level;
        let offsets = Feature::RealTime.is_available_at(level).then(Default::default);
        let time = ClockSample { offsets, ..LeaderTimeSample { term: TERM, time: 1, age: 0 }.into() };
        node.values.time.publish_sample(time, machine_clock());
        let limits = Limits { redis_timeout: TIMEOUT, request_timeout: TIMEOUT, ..shared.limits };
        let config = FrontendConfig {
            listeners: vec![listener],
            etcd_listeners: Vec::new(),
            protocols: Protocols::new(None, Default::default()),
            tls: None,
            users: Arc::default(),
            members: Arc::default(),
            shared: SharedState { limits, time: Arc::clone(&node.values.time), ..shared },
            memory,
            metrics: Arc::default(),
            cluster: Arc::new(NoCluster),
        };
        let mut frontend = Frontend::start(config).expect("the port starts");
        let (events, inbox) = unbounded();
        let raft =
            RaftInbox { reads: events.clone(), events, read_index: Arc::default(), direct: None, gate: Arc::default() };
        raft.read_index.set_level(node.level);
        raft.read_index.set_serving(TERM);
        let notifier = frontend.serve_without_peers(raft, node.values.clone()).expect("the threads start");
        let store = Arc::clone(&node.values.store);
        std::thread::spawn(move || lead(node, &inbox, &notifier, observe));
        MemoryNode { address, store, frontend }
    }

    pub(super) fn advance_clock(&self, ms: u64) {
        let mut sample = self.shared().time.sample();
        sample.leader.time += ms;
        self.shared().time.publish_sample(sample, machine_clock());
    }

    pub(super) fn shared(&self) -> &SharedState {
        &self.frontend.node().shared
    }

    /// Makes the node a follower that knows no leader.
    pub(super) fn step_down(&self) {
        self.frontend.node().attached.get().expect("it serves").raft.read_index.set_serving(0);
    }

    pub(super) fn users(&self) -> &Users {
        &self.frontend.node().users
    }

    pub(super) fn redis(&self) -> Redis {
        Redis::connect(&self.address).expect("the client port is open")
    }
}

/// Takes the place of the Raft thread, until the client port is gone.
fn lead(mut node: Node, inbox: &Receiver<Event<ReplyTo>>, notifier: &Notifier, observe: impl Fn(&[u8])) {
    for event in inbox.iter() {
        match event {
            Event::Client(batch) => {
                observe(&batch.records);
                batch.client.complete(node.serve(&batch));
            }
            Event::Reads(queue) => {
                for read in queue.take() {
                    read.client.complete([(read.slot, Outcome::Proceed)]);
                }
            }
            event => panic!("a Redis client causes no {event:?}"),
        }
        notifier.wake_if_behind();
    }
}
