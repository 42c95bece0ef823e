//! The simulated world: nodes, links, clients, and one queue of scheduled events.
//!
//! It runs on one thread, without a real clock. All randomness comes from the seed, so the same seed gives the same
//! run. Each start of a node is a new *incarnation*, and events that were scheduled for an earlier one are ignored.
//!
//! | module | contents |
//! |---|---|
//! | `node`, `process` | a member: its disk, and the lifecycle of its process |
//! | `raft_host` | the host of a member's real Raft turn |
//! | `disk_threads` | a member's preparer, hinter and merger |
//! | `responders` | outcomes that reach their clients late |
//! | `vitals` | a member's measurements and stats |
//! | `log_reports` | the stats by which members keep their logs for each other |
//! | `margins` | how many voters may fail, as each member sees it |
//! | `drains` | members that drain before a stop or their removal |
//! | `dropped_files` | nodes that drop their files to make room for a snapshot |
//! | `backlog` | a producer and a consumer, on small disks and with a small index |
//! | `network` | links between members |
//! | `transfers` | snapshot transfers |
//! | `members` | machines join, lose their disks, and are removed |
//! | `repair` | corruption is found, and the log is quarantined and fetched again |
//! | `log_repair` | a node fetches the lost entries of its log from its peers |
//! | `clients`, `operations` | connections, pipelined batches, and the record of each operation |
//! | `executors`, `counters` | a member's executors, and clients whose commands run there |
//! | `admission` | the hold queue, and quiescing before a leadership transfer |
//! | `dispatch` | expiry on access, and records that are bound to an index or a term |
//! | `large_entries` | entries that are applied in parts, and the threads that wait for their end |
//! | `lasting_history` | hints that are withheld until a compaction, and reads at earlier revisions |
//! | `archiver` | a continuous backup, and restores at random revisions |
//! | `wall_clocks` | wall clocks that drift and jump |
//! | `read_only` | the operator who fences the cluster |
//! | `eviction` | the setting of eviction, and the hosts that read it |
//! | `upgrade` | raising the feature level |
//! | `read_leases` | reads without a ReadIndex round, and the operator who turns read leases on and off |
//! | `follower_reads` | linearizable reads at followers and learners |
//! | `pipelines` | Redis clients at every node, whose requests are forwarded and take effect exactly once |
//! | `watchers` | clients that watch keys, and the threads that serve them |
//! | `leases`, `sessions`, `queues`, `listings` | clients that use these; `requests` and `blocking` are their path through a node |

pub(crate) mod admission;
mod archiver;
pub(crate) mod backlog;
pub(crate) mod blocking;
pub(crate) mod clients;
pub(crate) mod counters;
pub(crate) mod disk_threads;
pub(crate) mod dispatch;
mod drains;
mod dropped_files;
mod eviction;
mod executors;
mod follower_reads;
mod large_entries;
mod lasting_history;
pub(crate) mod leases;
mod listings;
pub(crate) mod log_repair;
mod log_reports;
mod margins;
pub(crate) mod members;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod operations;
pub(crate) mod pipelines;
pub(crate) mod process;
pub(crate) mod queues;
mod raft_host;
pub(crate) mod read_leases;
mod read_only;
pub(crate) mod repair;
pub(crate) mod requests;
mod responders;
pub(crate) mod sessions;
pub(crate) mod transfers;
pub(crate) mod upgrade;
mod vitals;
pub(crate) mod wall_clocks;
pub(crate) mod watchers;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use apexkv::executor::fixture::time;
use apexkv::peers::wire::handshake::{Hello, LinkClass};
use apexkv::replica::outcome::Reply;
use apexkv::replica::reads::EarlyRead;
use apexkv::service::scripts::long_work::ExecutorKind;
use apexkv::storage::disk::simulated::{DiskImage, SimulatedDisk};
use apexkv::storage::index::state::Located;
use apexkv::storage::recovery::directory::BootstrapRecord;

use crate::simulation::oracles::Oracle;
use crate::simulation::oracles::time::Expiries;
use crate::simulation::plan::{Death, Fault, Plan, Release, SECOND, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::world::clients::SimulatedClient;
use crate::simulation::world::counters::Counters;
use crate::simulation::world::dispatch::Dispatch;
use crate::simulation::world::leases::LeaseClient;
use crate::simulation::world::members::Changes;
use crate::simulation::world::network::{Handshake, Network};
use crate::simulation::world::node::{NodeProcess, SimulatedNode, bootstrap_cluster, name_of};
use crate::simulation::world::pipelines::proxied::SimulatedProxy;
use crate::simulation::world::pipelines::{PipelineEvent, SentBatch};
use crate::simulation::world::requests::{Frontend, Message, Recipient};
use crate::simulation::world::sessions::SessionClient;
use crate::simulation::world::transfers::{SnapshotTransfer, TransferStep};
use crate::simulation::world::watchers::Watchers;

/// A step of one process. The step is dropped if the process has died.
pub(crate) enum ProcessEvent {
    Wake,
    JobDone,
    Prepared,
    Hinted,
    MergerJobDone,
    /// A connection thread adds a read that it looked up early to the ReadIndex queue.
    EnqueueRead(Box<EarlyRead<u64>>),
    /// A connection thread answers a read that a read lease has confirmed.
    AnswerByLease(Box<EarlyRead<u64>>),
    /// A thread that was blocked takes a reply of the Raft thread.
    Answer(Box<Reply<u64>>),
    /// A responder thread delivers the outcomes of an earlier turn.
    Respond(Vec<Reply<u64>>),
    /// The scrubber has read a file.
    Scrubbed,
    ExitOnCorruption,
    /// A process with corruption asks its peers for their data status.
    AskPeers,
    FlushWatermarks,
    Vitals,
    /// The next step in the repair of a log.
    Repair,
    Dial {
        to: usize,
        class: LinkClass,
        dialing: u64,
    },
    /// A connection thread copies the value for the read with this number.
    Value(usize, Box<Located>),
    /// A revocation checks whether the keys of this lease are gone.
    PollLeasedKeys(u64, Box<Recipient>),
    Executor(ExecutorKind),
    Pipeline(PipelineEvent),
    FollowerRead(follower_reads::ReadStep),
    /// A step of the notifier.
    Notify,
    /// The thread of this watcher's connection asks for the next message.
    WatchRead(usize),
}

/// A scheduled event.
pub(crate) enum SimEvent {
    Process {
        node: usize,
        incarnation: u64,
        step: ProcessEvent,
    },
    Start(usize),
    Hello(Box<Handshake>),
    Welcome(Box<Handshake>),
    Opened(usize, Box<Hello>),
    Deliver(usize),
    Duplicate {
        from: usize,
        to: usize,
        /// The sender's incarnation when it sent the message.
        incarnation: u64,
        bytes: Vec<u8>,
    },
    /// A step of a snapshot transfer. Steps of an older `connection` of that transfer are ignored.
    Transfer {
        number: usize,
        connection: u64,
        leg: TransferStep,
    },
    SenderEnds(usize),
    ReceiverEnds(usize),
    Keepalive(usize),
    Client(usize),
    /// Empty nodes send their join requests.
    Members,
    Read {
        client: usize,
        epoch: u64,
    },
    LeaseClient,
    SessionClient(usize),
    QueueClient,
    Backlog,
    Proxy,
    /// A request of one of these clients arrives.
    Request {
        node: usize,
        request: Box<(Recipient, Message)>,
    },
    Watcher(usize),
    /// The operator repeats the upgrade command.
    Upgrade,
    /// The operator repeats the command for read leases.
    OrderReadLeases,
    Fault(Fault),
    /// The second part of [`Fault::KillThenPowerCut`].
    CutPower {
        node: usize,
        death: Death,
        down: Time,
    },
    FreeSpace(usize),
}

/// All scheduled events, ordered by time and then by scheduling order. The heap holds only small keys; the events stay
/// in a slab.
#[derive(Default)]
struct EventQueue {
    order: BinaryHeap<Reverse<(Time, u64, u32)>>,
    planned: Vec<Option<SimEvent>>,
    free: Vec<u32>,
    sequence: u64,
}

impl EventQueue {
    fn push(&mut self, at: Time, event: SimEvent) {
        let slot = self.free.pop().unwrap_or(self.planned.len() as u32);
        if slot as usize == self.planned.len() {
            self.planned.push(None);
        }
        self.planned[slot as usize] = Some(event);
        self.sequence += 1;
        self.order.push(Reverse((at, self.sequence, slot)));
    }

    /// Removes the next event that is due before `until`.
    fn pop_before(&mut self, until: Time) -> Option<(Time, SimEvent)> {
        self.order.peek().filter(|Reverse((at, ..))| *at < until)?;
        let Reverse((at, _, slot)) = self.order.pop()?;
        self.free.push(slot);
        self.planned[slot as usize].take().map(|event| (at, event))
    }
}

/// A running hash over all events, to compare two runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Trace(pub(crate) u64);

impl Trace {
    pub(crate) fn note(&mut self, facts: &[u64]) {
        for fact in facts {
            self.0 = (self.0 ^ fact).wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(29);
        }
    }
}

/// The whole simulated cluster, with its clients and its oracle.
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) now: Time,
    queue: EventQueue,
    /// The events that wait for the end of a large entry, oldest first.
    blocked: Vec<SimEvent>,
    lasting_history: lasting_history::LastingHistory,
    archiver: archiver::Archiver,
    follower_reads: follower_reads::FollowerReads,
    pub(crate) random: Random,
    pub(crate) bootstrap: Arc<BootstrapRecord>,
    pub(crate) members: Vec<SimulatedNode>,
    pub(crate) changes: Changes,
    pub(crate) network: Network,
    /// All snapshot transfers of the run, finished ones included.
    pub(crate) transfers: Vec<SnapshotTransfer>,
    /// All batches of pipelines, finished ones included.
    pub(crate) sent_batches: Vec<SentBatch>,
    /// The proxy of the plan; `None` during its turn.
    pub(crate) proxy: Option<SimulatedProxy>,
    pub(crate) backlog: backlog::Backlog,
    pub(crate) counters: Counters,
    pub(crate) dispatch: Dispatch,
    pub(crate) clients: Vec<SimulatedClient>,
    pub(crate) lease_client: LeaseClient,
    pub(crate) session_clients: Vec<SessionClient>,
    pub(crate) frontend: Frontend,
    pub(crate) watchers: Watchers,
    /// Whether an operator has sent the upgrade command.
    pub(crate) wants_upgrade: bool,
    /// The promise time of read leases that an operator is trying to set.
    pub(crate) wanted_promise_ms: Option<u32>,
    pub(crate) oracle: Oracle,
    /// The newest version that any client has learned, for each key.
    pub(crate) known: Vec<u64>,
    /// The nodes whose power will fail during a start: how, and how long they stay down.
    pub(crate) interrupted: HashMap<usize, (Death, Time)>,
    /// Nodes with an injected disk error that has not occurred yet.
    pub(crate) failing: HashSet<usize>,
    /// Whether clients have stopped sending requests.
    pub(crate) quiet: bool,
    pub(crate) counts: Counts,
    pub(crate) trace: Trace,
}

/// How long a leader with the fastest clock waits for the members of a new cluster, before it serves clients without
/// the upgrade.
const FIRST_UPGRADE_WAIT: Time = 5 * SECOND;

/// Freshly bootstrapped clusters, by number of nodes and by whether the new release founded them.
type BootstrappedClusters = HashMap<(usize, bool), (Arc<BootstrapRecord>, Vec<DiskImage>)>;

thread_local! {
    static BOOTSTRAPPED: std::cell::RefCell<BootstrappedClusters> = std::cell::RefCell::default();
}

/// Returns a bootstrapped cluster. Bootstrap takes longer than many runs and always gives the same result, so each
/// thread caches it.
fn bootstrapped(nodes: usize, has_new_release: bool) -> (Arc<BootstrapRecord>, Vec<DiskImage>) {
    BOOTSTRAPPED.with_borrow_mut(|cache| {
        let entry = cache.entry((nodes, has_new_release)).or_insert_with(|| {
            let (bootstrap, images) =
                bootstrap_cluster(nodes, has_new_release).unwrap_or_else(|error| panic!("bootstrap fails: {error}"));
            (Arc::new(bootstrap), images)
        });
        entry.clone()
    })
}

impl World {
    pub(crate) fn new(plan: Plan) -> World {
        let has_new_release = plan.coordination.release == Release::New;
        let (bootstrap, images) = bootstrapped(plan.nodes, has_new_release);
        let mut members = Vec::new();
        for (node, image) in images.into_iter().enumerate() {
            let disk = SimulatedDisk::new(plan.seed ^ node as u64);
            disk.restore(image);
            members.push(SimulatedNode { has_new_release, ..SimulatedNode::new(name_of(node), disk) });
        }
        let mut world = World {
            now: 0,
            queue: EventQueue::default(),
            blocked: Vec::new(),
            lasting_history: lasting_history::LastingHistory::new(plan.seed),
            archiver: archiver::Archiver::new(plan.seed),
            follower_reads: follower_reads::FollowerReads::default(),
            random: Random::new(plan.seed, 3),
            bootstrap,
            members,
            changes: Changes::default(),
            network: Network::new(plan.nodes),
            transfers: Vec::new(),
            sent_batches: Vec::new(),
            proxy: None,
            backlog: backlog::Backlog::default(),
            counters: Counters::default(),
            dispatch: Dispatch::default(),
            clients: vec![SimulatedClient::default(); plan.clients],
            lease_client: LeaseClient::default(),
            session_clients: vec![SessionClient::default(); plan.coordination.sessions],
            frontend: Frontend::new(),
            watchers: Watchers::new(plan.watches.as_ref(), plan.seed),
            wants_upgrade: false,
            wanted_promise_ms: None,
            oracle: Oracle::new(plan.nodes, Expiries::new(&plan)),
            known: vec![0; plan.keys as usize],
            interrupted: HashMap::new(),
            failing: HashSet::new(),
            quiet: false,
            counts: Counts::default(),
            trace: Trace(plan.seed),
            plan,
        };
        for node in 0..world.plan.nodes {
            let at = world.random.below(20_000);
            world.schedule(at, SimEvent::Start(node));
        }
        for client in 0..world.plan.clients {
            let at = world.random.below(300_000);
            world.schedule(at, SimEvent::Client(client));
        }
        let leases = world.plan.coordination.leases.then_some(SimEvent::LeaseClient);
        let queues = world.plan.coordination.queues.then_some(SimEvent::QueueClient);
        let (sessions, watchers) = (0..world.session_clients.len(), 0..world.watchers.len());
        for turn in leases
            .into_iter()
            .chain(queues)
            .chain(sessions.map(SimEvent::SessionClient))
            .chain(watchers.map(SimEvent::Watcher))
        {
            world.schedule(100_000, turn);
        }
        // The no-op before a change of the voters also ends the wait.
        if has_new_release && !world.plan.changes {
            world.oracle.levels.new_until = FIRST_UPGRADE_WAIT;
        }
        if let Some(scarcity) = world.plan.scarcity {
            for member in &mut world.members {
                member.resize_disk(Some(world.random.between(scarcity.disk_bytes)));
            }
            world.schedule(100_000, SimEvent::Backlog);
        }
        if let Some(plan) = world.plan.proxy {
            world.connect_proxy(plan);
        }
        if world.plan.changes {
            world.schedule(0, SimEvent::Members);
        }
        for (at, fault) in world.plan.faults.clone() {
            world.schedule(at, SimEvent::Fault(fault));
        }
        world
    }

    pub(crate) fn schedule(&mut self, at: Time, event: SimEvent) {
        self.queue.push(at, event);
    }

    /// Schedules a step of a node's current incarnation.
    pub(crate) fn schedule_on(&mut self, node: usize, at: Time, step: ProcessEvent) {
        self.schedule(at, SimEvent::Process { node, incarnation: self.members[node].incarnations, step });
    }

    /// Returns the time on a node's own clock.
    pub(crate) fn instant(&self, node: usize) -> Instant {
        time(0) + Duration::from_micros(self.members[node].local(self.now))
    }

    /// Runs all events that are due before `until`. A script may work beyond that time.
    pub(crate) fn run_until(&mut self, until: Time) {
        while let Some((at, event)) = self.queue.pop_before(until) {
            self.now = self.now.max(at);
            self.oracle.now = self.now;
            self.handle(event);
            for blocked in std::mem::take(&mut self.blocked) {
                self.handle(blocked);
            }
        }
        self.now = self.now.max(until);
    }

    /// Lets the clients send requests for a while, and stops them again.
    pub(crate) fn run_clients_for(&mut self, time: Time) {
        self.quiet = false;
        self.run_until(self.now + time);
        self.quiet = true;
    }

    /// Returns the node whose threads handle an event. The event is postponed while that node is paused.
    fn actor(&self, event: &SimEvent) -> Option<usize> {
        match event {
            SimEvent::Process { step: ProcessEvent::Answer(_) | ProcessEvent::ExitOnCorruption, .. } => None,
            SimEvent::Process { node, .. } | SimEvent::Request { node, .. } => Some(*node),
            SimEvent::Hello(handshake) => Some(handshake.to),
            SimEvent::Welcome(handshake) => Some(handshake.from),
            SimEvent::Opened(number, _) | SimEvent::Deliver(number) | SimEvent::ReceiverEnds(number) => {
                Some(self.network.connections[*number].to)
            }
            SimEvent::SenderEnds(number) => Some(self.network.connections[*number].from),
            SimEvent::Duplicate { to, .. } => Some(*to),
            SimEvent::Transfer { number, leg, .. } => Some(self.transfers[*number].actor(leg)),
            SimEvent::Read { client, .. } => self.clients[*client].server,
            _ => None,
        }
    }

    fn handle(&mut self, event: SimEvent) {
        if let Some(node) = self.actor(&event) {
            let until = self.members[node].paused_until;
            if until > self.now {
                if let SimEvent::Process { incarnation, step: ProcessEvent::Wake, .. } = event
                    && let Some(process) = &mut self.members[node].process
                    && process.incarnation == incarnation
                    && process.wake_at == Some(self.now)
                {
                    process.wake_at = Some(until);
                }
                return self.schedule(until, event);
            }
        }
        if self.must_block(&event) {
            return self.blocked.push(event);
        }
        match event {
            SimEvent::Process { node, incarnation, step } => self.process_step(node, incarnation, step),
            SimEvent::Start(node) if self.members[node].is_held_down => {}
            SimEvent::Start(node) => self.start(node),
            SimEvent::Hello(handshake) => self.hello_arrives(handshake),
            SimEvent::Welcome(handshake) => self.welcome_arrives(handshake),
            SimEvent::Opened(number, hello) => self.opened(number, &hello),
            SimEvent::Deliver(number) => self.deliver(number),
            SimEvent::Duplicate { from, to, incarnation, bytes } => {
                self.deliver_duplicate(from, to, incarnation, &bytes)
            }
            SimEvent::Transfer { number, connection, leg } => self.transfer(number, connection, leg),
            SimEvent::SenderEnds(number) => self.sender_ends(number),
            SimEvent::ReceiverEnds(number) => self.receiver_ends(number),
            SimEvent::Keepalive(number) => self.check_keepalive(number),
            SimEvent::Client(number) => self.client_turn(number),
            SimEvent::Members => self.membership_tick(),
            SimEvent::Read { client, epoch } => self.read_now(client, epoch),
            SimEvent::LeaseClient => self.lease_turn(),
            SimEvent::Backlog => self.backlog_turn(),
            SimEvent::Proxy => self.proxy_turn(),
            SimEvent::QueueClient => self.queue_turn(),
            SimEvent::SessionClient(number) => self.session_turn(number),
            SimEvent::Request { node, request } => self.request_arrives(node, request.0, request.1),
            SimEvent::Watcher(number) => self.watcher_turn(number),
            SimEvent::Upgrade => self.order_upgrade(),
            SimEvent::OrderReadLeases => self.order_read_leases(),
            SimEvent::Fault(fault) => self.inject(fault),
            SimEvent::CutPower { node, death, down } => self.die(node, death, Some(down)),
            SimEvent::FreeSpace(node) => self.free_space(node),
        }
    }

    fn process_step(&mut self, node: usize, incarnation: u64, step: ProcessEvent) {
        use ProcessEvent::{Hinted, MergerJobDone, Prepared, Repair, Scrubbed};
        let hung = self.members[node].hung_until;
        if self.now < hung && matches!(step, Prepared | Hinted | MergerJobDone | Scrubbed | Repair) {
            return self.schedule(hung, SimEvent::Process { node, incarnation, step });
        }
        match step {
            // A log is repaired before its `NodeProcess` exists.
            Repair => self.repair(node, incarnation),
            _ if !self.alive(node, incarnation) => {}
            Prepared => self.prepared(node),
            Hinted => self.hinted(node),
            MergerJobDone => self.merger_job_done(node),
            Scrubbed => self.scrubbed(node),
            ProcessEvent::Wake => self.wake(node),
            ProcessEvent::JobDone => self.job_done(node),
            ProcessEvent::EnqueueRead(read) => self.enqueue_read(node, *read),
            ProcessEvent::AnswerByLease(read) => self.answer_by_lease(node, read.client, read.slot),
            ProcessEvent::Answer(reply) => self.take_reply(node, *reply),
            ProcessEvent::Respond(outcomes) => self.deliver_outcomes(node, outcomes),
            ProcessEvent::ExitOnCorruption => self.die(node, Death::Kill, Some(repair::DOWN)),
            ProcessEvent::AskPeers => self.ask_all(node),
            ProcessEvent::FlushWatermarks => self.flush_watermarks(node),
            ProcessEvent::Dial { to, class, dialing } => self.dial(node, to, class, dialing),
            ProcessEvent::Value(read, located) => self.read_value(node, read, &located),
            ProcessEvent::PollLeasedKeys(id, recipient) => self.await_leased_keys(node, *recipient, id),
            ProcessEvent::Executor(kind) => self.executor_turn(node, incarnation, kind),
            ProcessEvent::Pipeline(step) => self.pipeline_step(node, step),
            ProcessEvent::FollowerRead(step) => self.read_step(node, step),
            ProcessEvent::Vitals => self.vitals_step(node),
            ProcessEvent::Notify => self.notify(node),
            ProcessEvent::WatchRead(watcher) => self.read_watches(node, watcher),
        }
    }

    /// Returns the running processes, except those of the nodes in the mask `isolated`.
    pub(crate) fn processes(&self, isolated: u64) -> impl Iterator<Item = &NodeProcess> {
        let here = self.members.iter().enumerate().filter(move |(node, _)| isolated >> node & 1 == 0);
        here.filter_map(|(_, member)| member.process.as_ref())
    }

    /// Returns the outgoing links of a node.
    pub(crate) fn links_of(&self, node: usize) -> Vec<(usize, LinkClass)> {
        self.members[node].process.as_ref().map_or(Vec::new(), |process| process.links.keys().copied().collect())
    }
}
