//! The simulated world: nodes, links, clients, and one queue of scheduled events.
//!
//! It runs on one thread, without a real clock. All randomness comes from the seed, so the same seed gives the same run. Each start of a
//! node is a new *incarnation*, and events that were scheduled for an earlier one are ignored.
//!
//! | module | contents |
//! |---|---|
//! | `node`, `process` | a member: its disk, and the lifecycle of its process |
//! | `disk_threads` | a member's preparer, hinter and merger |
//! | `network` | links between members |
//! | `transfers` | snapshot transfers |
//! | `members` | machines join, lose their disks, and are removed |
//! | `repair` | corruption is found, and the log is quarantined and fetched again |
//! | `log_repair` | a node fetches the lost entries of its log from its peers |
//! | `clients`, `operations` | connections, pipelined batches, and the record of each operation |
//! | `counters` | commands through the executor |
//! | `admission` | the hold queue, and the drain before a leadership transfer |
//! | `dispatch` | expiry on access, and records that are bound to an index or a term |

pub(crate) mod admission;
pub(crate) mod clients;
pub(crate) mod counters;
pub(crate) mod disk_threads;
pub(crate) mod dispatch;
pub(crate) mod inquiry;
pub(crate) mod members;
pub(crate) mod network;
pub(crate) mod node;
pub(crate) mod operations;
pub(crate) mod process;
pub(crate) mod repair;
pub(crate) mod transfers;

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::sync::Arc;

use apexkv::peers::wire::handshake::{Hello, LinkClass};
use apexkv::replica::reads::EarlyRead;
use apexkv::storage::disk::simulated::{DiskImage, SimulatedDisk};
use apexkv::storage::index::state::Located;
use apexkv::storage::recovery::directory::Founding;

use crate::simulation::oracles::Oracle;
use crate::simulation::oracles::lives::Lives;
use crate::simulation::plan::{Death, Fault, Plan, Time};
use crate::simulation::random::Random;
use crate::simulation::runs::counts::Counts;
use crate::simulation::world::clients::Client;
use crate::simulation::world::counters::Counters;
use crate::simulation::world::dispatch::Dispatch;
use crate::simulation::world::members::Changes;
use crate::simulation::world::network::{Handshake, Network};
use crate::simulation::world::node::{Member, found_cluster, name_of};
use crate::simulation::world::transfers::{Leg, Transfer};

/// A scheduled event.
pub(crate) enum What {
    Wake {
        node: usize,
        life: u64,
    },
    JobDone {
        node: usize,
        life: u64,
    },
    Prepared {
        node: usize,
        life: u64,
    },
    Hinted {
        node: usize,
        life: u64,
    },
    /// The merger has finished a job.
    Chore {
        node: usize,
        life: u64,
    },
    /// A connection thread adds a read that it looked up early to the ReadIndex queue.
    Enter {
        node: usize,
        life: u64,
        read: Box<EarlyRead<u64>>,
    },
    /// The scrubber has read a file.
    Scrubbed {
        node: usize,
        life: u64,
    },
    /// A process that hit corruption exits.
    Ended {
        node: usize,
        life: u64,
    },
    /// A process with corruption asks its peers for their data status.
    Ask {
        node: usize,
        life: u64,
    },
    Marks {
        node: usize,
        life: u64,
    },
    Start(usize),
    /// The next step in the repair of a log.
    Repair {
        node: usize,
        life: u64,
    },
    Dial {
        from: usize,
        to: usize,
        class: LinkClass,
        life: u64,
        dialing: u64,
    },
    Hello(Box<Handshake>),
    Welcome(Box<Handshake>),
    Opened(usize, Box<Hello>),
    Deliver(usize),
    Stray {
        from: usize,
        to: usize,
        /// The sender's incarnation when it sent the message.
        life: u64,
        bytes: Vec<u8>,
    },
    /// A step of a snapshot transfer. Steps of an older `connection` of that transfer are ignored.
    Transfer {
        number: usize,
        connection: u64,
        leg: Leg,
    },
    SenderEnds(usize),
    ReceiverEnds(usize),
    Pulse(usize),
    Client(usize),
    /// Empty nodes send their join requests.
    Members,
    Read {
        client: usize,
        epoch: u64,
    },
    Value {
        node: usize,
        life: u64,
        read: usize,
        located: Box<Located>,
    },
    Fault(Fault),
    /// The second part of [`Fault::KillThenPowerCut`].
    CutPower {
        node: usize,
        death: Death,
        down: Time,
    },
    FreeSpace(usize),
}

/// All scheduled events, ordered by time and then by scheduling order. The heap holds only small keys; the events stay in a slab.
#[derive(Default)]
struct Queue {
    order: BinaryHeap<Reverse<(Time, u64, u32)>>,
    planned: Vec<Option<What>>,
    free: Vec<u32>,
    sequence: u64,
}

impl Queue {
    fn push(&mut self, at: Time, what: What) {
        let place = self.free.pop().unwrap_or(self.planned.len() as u32);
        if place as usize == self.planned.len() {
            self.planned.push(None);
        }
        self.planned[place as usize] = Some(what);
        self.sequence += 1;
        self.order.push(Reverse((at, self.sequence, place)));
    }

    /// Removes the next event that is due before `until`.
    fn pop_before(&mut self, until: Time) -> Option<(Time, What)> {
        self.order.peek().filter(|Reverse((at, ..))| *at < until)?;
        let Reverse((at, _, place)) = self.order.pop()?;
        self.free.push(place);
        self.planned[place as usize].take().map(|what| (at, what))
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
    queue: Queue,
    pub(crate) random: Random,
    pub(crate) founding: Arc<Founding>,
    pub(crate) members: Vec<Member>,
    pub(crate) changes: Changes,
    pub(crate) network: Network,
    /// All snapshot transfers of the run, finished ones included.
    pub(crate) transfers: Vec<Transfer>,
    pub(crate) counters: Counters,
    pub(crate) dispatch: Dispatch,
    pub(crate) clients: Vec<Client>,
    pub(crate) oracle: Oracle,
    /// The newest version that any client has learned, for each key.
    pub(crate) known: Vec<u64>,
    /// The nodes whose power will fail during a start: how, and how long they stay down.
    pub(crate) interrupted: HashMap<usize, (Death, Time)>,
    /// Nodes with an injected disk error that has not occurred yet.
    pub(crate) failing: HashMap<usize, ()>,
    /// Whether clients have stopped sending requests.
    pub(crate) quiet: bool,
    pub(crate) counts: Counts,
    pub(crate) trace: Trace,
}

/// Freshly bootstrapped clusters, by number of nodes.
type Founded = HashMap<usize, (Arc<Founding>, Vec<DiskImage>)>;

thread_local! {
    static FOUNDED: std::cell::RefCell<Founded> = std::cell::RefCell::default();
}

/// Returns a bootstrapped cluster. Bootstrap takes longer than many runs and always gives the same result, so each thread caches it.
fn founded(nodes: usize) -> (Arc<Founding>, Vec<DiskImage>) {
    FOUNDED.with_borrow_mut(|founded| {
        let entry = founded.entry(nodes).or_insert_with(|| {
            let (founding, images) = found_cluster(nodes).unwrap_or_else(|error| panic!("bootstrap fails: {error}"));
            (Arc::new(founding), images)
        });
        entry.clone()
    })
}

impl World {
    pub(crate) fn new(plan: Plan) -> World {
        let (founding, images) = founded(plan.nodes);
        let mut members = Vec::new();
        for (node, image) in images.into_iter().enumerate() {
            let disk = SimulatedDisk::new(plan.seed ^ node as u64);
            disk.restore(image);
            members.push(Member::new(name_of(node), disk));
        }
        let mut world = World {
            now: 0,
            queue: Queue::default(),
            random: Random::new(plan.seed, 3),
            founding,
            members,
            changes: Changes::default(),
            network: Network::new(plan.nodes),
            transfers: Vec::new(),
            counters: Counters::default(),
            dispatch: Dispatch::default(),
            clients: vec![Client::default(); plan.clients],
            oracle: Oracle::new(plan.nodes, Lives::new(&plan)),
            known: vec![0; plan.keys as usize],
            interrupted: HashMap::new(),
            failing: HashMap::new(),
            quiet: false,
            counts: Counts::default(),
            trace: Trace(plan.seed),
            plan,
        };
        for node in 0..world.plan.nodes {
            let at = world.random.below(20_000);
            world.schedule(at, What::Start(node));
        }
        for client in 0..world.plan.clients {
            let at = world.random.below(300_000);
            world.schedule(at, What::Client(client));
        }
        if world.plan.changes {
            world.schedule(0, What::Members);
        }
        for (at, fault) in world.plan.faults.clone() {
            world.schedule(at, What::Fault(fault));
        }
        world
    }

    pub(crate) fn schedule(&mut self, at: Time, what: What) {
        self.queue.push(at, what);
    }

    /// Runs all events that are due before `until`.
    pub(crate) fn run_until(&mut self, until: Time) {
        while let Some((at, what)) = self.queue.pop_before(until) {
            self.now = self.now.max(at);
            self.oracle.now = self.now;
            self.happen(what);
        }
        self.now = self.now.max(until);
    }

    /// Returns the node whose threads handle an event. The event is postponed while that node is paused.
    fn actor(&self, what: &What) -> Option<usize> {
        match what {
            What::Wake { node, .. }
            | What::JobDone { node, .. }
            | What::Prepared { node, .. }
            | What::Hinted { node, .. }
            | What::Chore { node, .. }
            | What::Enter { node, .. }
            | What::Scrubbed { node, .. }
            | What::Ask { node, .. }
            | What::Repair { node, .. }
            | What::Marks { node, .. } => Some(*node),
            What::Value { node, .. } => Some(*node),
            What::Dial { from, .. } => Some(*from),
            What::Hello(handshake) => Some(handshake.to),
            What::Welcome(handshake) => Some(handshake.from),
            What::Opened(number, _) | What::Deliver(number) | What::ReceiverEnds(number) => Some(self.network.connections[*number].to),
            What::SenderEnds(number) => Some(self.network.connections[*number].from),
            What::Stray { to, .. } => Some(*to),
            What::Transfer { number, leg, .. } => Some(self.transfers[*number].actor(leg)),
            What::Read { client, .. } => self.clients[*client].server_node(),
            _ => None,
        }
    }

    fn happen(&mut self, what: What) {
        if let Some(node) = self.actor(&what) {
            let until = self.members[node].paused_until;
            if until > self.now {
                if let (What::Wake { life, .. }, Some(process)) = (&what, &mut self.members[node].process)
                    && process.life == *life
                    && process.wake_at == Some(self.now)
                {
                    process.wake_at = Some(until);
                }
                return self.schedule(until, what);
            }
        }
        match what {
            What::Wake { node, life } => self.wake(node, life),
            What::JobDone { node, life } => self.job_done(node, life),
            What::Prepared { node, life } => self.prepared(node, life),
            What::Hinted { node, life } => self.hinted(node, life),
            What::Chore { node, life } => self.chore_done(node, life),
            What::Enter { node, life, read } => self.enter_gate(node, life, *read),
            What::Scrubbed { node, life } => self.scrubbed(node, life),
            What::Ask { node, life } => self.ask_all(node, life),
            What::Ended { node, life } => self.ended_over_damage(node, life),
            What::Marks { node, life } => self.flush_marks(node, life),
            What::Start(node) => self.start(node),
            What::Repair { node, life } => self.repair(node, life),
            What::Dial { from, to, class, life, dialing } => self.dial(from, to, class, life, dialing),
            What::Hello(handshake) => self.hello_arrives(handshake),
            What::Welcome(handshake) => self.welcome_arrives(handshake),
            What::Opened(number, hello) => self.opened(number, &hello),
            What::Deliver(number) => self.deliver(number),
            What::Stray { from, to, life, bytes } => self.stray(from, to, life, &bytes),
            What::Transfer { number, connection, leg } => self.transfer(number, connection, leg),
            What::SenderEnds(number) => self.sender_ends(number),
            What::ReceiverEnds(number) => self.receiver_ends(number),
            What::Pulse(number) => self.pulse(number),
            What::Client(number) => self.client_turn(number),
            What::Members => self.look_at_members(),
            What::Read { client, epoch } => self.read_now(client, epoch),
            What::Value { node, life, read, located } => self.read_value(node, life, read, &located),
            What::Fault(fault) => self.strike(fault),
            What::CutPower { node, death, down } => self.cut_power(node, death, down),
            What::FreeSpace(node) => self.free_space(node),
        }
    }

    /// Returns the outgoing links of a node.
    pub(crate) fn links_of(&self, node: usize) -> Vec<(usize, LinkClass)> {
        self.members[node].process.as_ref().map_or(Vec::new(), |process| process.links.keys().copied().collect())
    }
}
