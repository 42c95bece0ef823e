//! Clients that watch keys at any node, and move on when it fails them. The registry, the cursors and the streams are
//! the real code; the seed determines when the notifier and the connection threads run. A connection reads only when it
//! is woken or its deadline has come.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use apexkv::replica::age::age_at;
use apexkv::service::budgets::memory::Share;
use apexkv::service::fault::FaultKind;
use apexkv::service::replies::values::Values;
use apexkv::storage::index::history_range::KeyRange;
use apexkv::storage::index::store::Store;
use apexkv::watch::message::{Body, Failure, WatchItem, WatchMessage, WatchRequest};
use apexkv::watch::node::{WatchLimits, Watches};
use apexkv::watch::registry::Watcher;
use apexkv::watch::stream::WatchStream;

use crate::simulation::plan::{MILLISECOND, Time, WatchPlan};
use crate::simulation::random::Random;
use crate::simulation::world::node::NodeProcess;
use crate::simulation::world::{ProcessEvent, SimEvent, World};

/// The time between two turns of a watcher.
const TURN: (Time, Time) = (10 * MILLISECOND, 200 * MILLISECOND);

/// Records that a connection was woken.
#[derive(Default)]
struct Wakeup(AtomicBool);

impl Watcher for Wakeup {
    fn wake(&self) {
        self.0.store(true, Relaxed);
    }
}

/// The server's end of a watcher's connection.
struct WatchConnection {
    stream: WatchStream,
    wakeup: Arc<Wakeup>,
    /// Whether its thread is about to ask the stream for a message.
    is_reading: bool,
}

/// The watches of a process.
pub(crate) struct NodeWatches {
    watches: Arc<Watches>,
    /// By the number of the watcher.
    connections: BTreeMap<usize, WatchConnection>,
    is_notifying: bool,
}

impl NodeWatches {
    pub(crate) fn new(plan: &WatchPlan, store: &Arc<Store>, cluster: u128) -> NodeWatches {
        store.history().set_limit(plan.history_bytes);
        // An unreadable value ends its watch, and is checked there.
        let values = Values::new(Arc::clone(store), Arc::default(), Arc::new(|_| {}));
        let WatchPlan { message_bytes, page_keys, notify_changes, .. } = *plan;
        let limits = WatchLimits { message_bytes, page_keys, notify_changes, ..WatchLimits::default() };
        let watches = Arc::new(Watches::new(values, cluster, Share::new(1 << 30, Arc::default()), limits));
        NodeWatches { watches, connections: BTreeMap::new(), is_notifying: false }
    }
}

/// How far a watch has come on the current connection.
#[derive(Debug)]
enum Phase {
    Opened,
    /// It has these pages of the state at a revision.
    State(u64, Vec<WatchItem>),
    Events,
    /// It has asked only for the state, and has got it.
    Ending,
    Closed,
}

/// A client with some watches on one connection. The id of a watch is its position.
pub(crate) struct SimulatedWatcher {
    server: Option<usize>,
    watches: Vec<(WatchRequest, Phase)>,
}

/// All watchers. They have random numbers of their own, so that the rest of a run hardly depends on them.
pub(crate) struct Watchers {
    clients: Vec<SimulatedWatcher>,
    random: Random,
}

impl Watchers {
    pub(crate) fn new(plan: Option<&WatchPlan>, seed: u64) -> Watchers {
        let mut random = Random::new(seed, 16);
        let mut watch = |_| {
            let name: Box<[u8]> = random.pick(&["", "", "k", "k", "k0", "k0", "k1", "l", "w"]).as_bytes().into();
            let range =
                if name.is_empty() || random.per_mille(700) { KeyRange::Prefix(name) } else { KeyRange::Key(name) };
            let (keys_only, with_previous) = (random.per_mille(400), random.per_mille(300));
            (WatchRequest { keys_only, with_previous, ..WatchRequest::new(range) }, Phase::Closed)
        };
        let counts = plan.map_or(&[][..], |plan| &plan.watches);
        let clients = counts
            .iter()
            .map(|count| SimulatedWatcher { server: None, watches: (0..*count).map(&mut watch).collect() })
            .collect();
        Watchers { clients, random }
    }

    pub(crate) fn len(&self) -> usize {
        self.clients.len()
    }
}

impl World {
    /// The clock of the watches, which must be above 0.
    fn watch_clock(&self) -> u64 {
        self.now / MILLISECOND + 1
    }

    fn node_watches(&mut self, node: usize) -> Option<&mut NodeWatches> {
        self.members[node].process.as_mut()?.watches.as_mut()
    }

    fn watch_connection(&mut self, node: usize, number: usize) -> Option<&mut WatchConnection> {
        self.node_watches(node)?.connections.get_mut(&number)
    }

    /// Schedules the next step of a thread of the watches.
    fn schedule_watch_step(&mut self, node: usize, step: ProcessEvent) {
        let delay = self.watchers.random.spread((1, self.plan.watches.as_ref().map_or(1, |plan| plan.delay)));
        self.schedule_on(node, self.now + delay, step);
    }

    /// Tells the watches the age of the state and wakes the notifier, as the Raft thread does after a flush.
    pub(crate) fn publish_to_watches(&mut self, node: usize) {
        let Some(NodeProcess { watches: Some(shared), time, .. }) = &self.members[node].process else { return };
        shared.watches.note_age(self.watch_clock(), age_at(self.now / MILLISECOND, time.fresh_at()));
        self.wake_notifier(node);
    }

    fn wake_notifier(&mut self, node: usize) {
        let Some(shared) = self.node_watches(node).filter(|shared| !shared.is_notifying && shared.watches.has_unread())
        else {
            return;
        };
        shared.is_notifying = true;
        self.schedule_watch_step(node, ProcessEvent::Notify);
    }

    /// Runs one step of a node's notifier.
    pub(crate) fn notify(&mut self, node: usize) {
        let Some(shared) = self.node_watches(node) else { return };
        shared.is_notifying = false;
        shared.watches.notify();
        self.wake_notifier(node);
        (0..self.watchers.len()).for_each(|number| self.read_if_woken(node, number));
    }

    /// Schedules the thread of a connection if it was woken or its deadline has come. Otherwise it must have nothing to
    /// send.
    fn read_if_woken(&mut self, node: usize, number: usize) {
        let clock = self.watch_clock();
        let Some(connection) = self.watch_connection(node, number).filter(|connection| !connection.is_reading) else {
            return;
        };
        if !connection.wakeup.0.swap(false, Relaxed) && clock < connection.stream.deadline() {
            return self.check_idle_watcher(node, number);
        }
        connection.is_reading = true;
        self.schedule_watch_step(node, ProcessEvent::WatchRead(number));
    }

    fn check_idle_watcher(&self, node: usize, number: usize) {
        let Some(NodeProcess { watches: Some(shared), store, .. }) = &self.members[node].process else { return };
        for (watch, phase) in self.watchers.clients[number].watches.iter().filter(|_| !shared.watches.has_unread()) {
            assert!(
                !matches!(phase, Phase::State(..) | Phase::Ending),
                "{watch:?} sleeps at {node} in the phase {phase:?}"
            );
            let missed =
                matches!(phase, Phase::Events).then(|| self.oracle.unseen(watch, store.applied()).next()).flatten();
            assert!(missed.is_none(), "{watch:?} sleeps at {node}, although it has not been sent {missed:?}");
        }
    }

    /// Runs a watcher's turn: changes the node if necessary and now and then, and opens the watches that are closed.
    pub(crate) fn watcher_turn(&mut self, number: usize) {
        let pause = self.watchers.random.between(TURN);
        self.schedule(self.now + pause, SimEvent::Watcher(number));
        let moves = self.watchers.random.per_mille(150);
        let server = self.watchers.clients[number]
            .server
            .filter(|node| !moves && self.watch_connection(*node, number).is_some());
        let Some(node) = server.or_else(|| self.connect_watcher(number)) else { return };
        if self.members[node].paused_until > self.now {
            return;
        }
        let (clock, Watchers { clients, random }) = (self.watch_clock(), &mut self.watchers);
        let Some(NodeProcess { watches: Some(shared), .. }) = &mut self.members[node].process else { return };
        let connection = shared.connections.get_mut(&number).expect("it is connected");
        for (id, (watch, phase)) in
            (0..).zip(&mut clients[number].watches).filter(|(_, (_, phase))| matches!(phase, Phase::Closed))
        {
            (watch.with_state, watch.state_only, *phase) =
                (random.per_mille(150), !self.quiet && random.per_mille(150), Phase::Opened);
            connection
                .stream
                .open(id, watch.clone(), clock)
                .unwrap_or_else(|fault| panic!("{node} refuses {watch:?}: {fault:?}"));
            connection.wakeup.wake();
        }
        shared.watches.supervise(clock);
        (0..self.watchers.len()).for_each(|number| self.read_if_woken(node, number));
    }

    /// Connects a watcher to any node. Returns the node, unless it is down.
    fn connect_watcher(&mut self, number: usize) -> Option<usize> {
        self.hang_up_watcher(number);
        let node = self.watchers.random.below(self.members.len() as u64) as usize;
        let (shared, wakeup) = (self.node_watches(node)?, Arc::<Wakeup>::default());
        let stream = WatchStream::new(Arc::clone(&shared.watches), Arc::clone(&wakeup) as Arc<dyn Watcher>);
        shared.connections.insert(number, WatchConnection { stream, wakeup, is_reading: false });
        self.watchers.clients[number].server = Some(node);
        Some(node)
    }

    fn hang_up_watcher(&mut self, number: usize) {
        let watcher = &mut self.watchers.clients[number];
        watcher.watches.iter_mut().for_each(|(_, phase)| *phase = Phase::Closed);
        if let Some(shared) = watcher.server.take().and_then(|node| self.node_watches(node)) {
            shared.connections.remove(&number);
        }
    }

    /// Lets the thread of a connection send one message.
    pub(crate) fn read_watches(&mut self, node: usize, number: usize) {
        let clock = self.watch_clock();
        let Some(connection) = self.watch_connection(node, number).filter(|connection| connection.is_reading) else {
            return;
        };
        let Some(message) = connection.stream.next(clock, &|_| true) else {
            connection.is_reading = false;
            if connection.wakeup.0.load(Relaxed) {
                self.read_if_woken(node, number);
            }
            return;
        };
        self.trace.note(&[6, node as u64, message.id, message.revision]);
        self.schedule_watch_step(node, ProcessEvent::WatchRead(number));
        self.receive_watch_message(node, number, message);
    }

    fn receive_watch_message(
        &mut self,
        node: usize,
        number: usize,
        WatchMessage { id, revision, body, .. }: WatchMessage,
    ) {
        let (watch, phase) = &mut self.watchers.clients[number].watches[id as usize];
        let asked_for_state = watch.seen == 0 || watch.with_state || watch.state_only;
        let (mut pages, is_last, items) = match (body, std::mem::replace(phase, Phase::Closed)) {
            (Body::Events(items), before @ (Phase::Opened | Phase::Events))
                if matches!(before, Phase::Events) || !asked_for_state =>
            {
                self.counts.watch_events += items.len() as u64;
                self.oracle.check_events(watch, revision, items);
                (watch.seen, *phase) = (revision, Phase::Events);
                return;
            }
            (
                Body::State { is_first: true, is_last, items },
                before @ (Phase::Opened | Phase::State(..) | Phase::Events),
            ) => {
                if !(asked_for_state && matches!(before, Phase::Opened | Phase::State(..))) {
                    let oldest = self.members[node].running().store.history().oldest();
                    assert!(
                        oldest > watch.seen + 1,
                        "{watch:?} is resynchronized by {node}, whose history begins at {oldest}"
                    );
                    self.counts.watch_resyncs += 1;
                }
                (Vec::new(), is_last, items)
            }
            (Body::State { is_first: false, is_last, items }, Phase::State(at, pages)) if at == revision => {
                let applied = self.members[node].running().store.applied();
                self.counts.watch_pages_undone += u64::from(applied > revision);
                (pages, is_last, items)
            }
            (Body::Ended, Phase::Ending) => return,
            (Body::Failed(Failure::Fault(fault)), _)
                if matches!(fault.kind, FaultKind::Busy(_)) || self.members[node].is_corrupt() =>
            {
                return self.hang_up_watcher(number);
            }
            (body, phase) => panic!("in the phase {phase:?}, {node} sends {body:?} at {revision} to {watch:?}"),
        };
        pages.extend(items);
        if is_last {
            self.oracle.check_state(watch, revision, &pages);
            (watch.seen, *phase) = (revision, if watch.state_only { Phase::Ending } else { Phase::Events });
        } else {
            *phase = Phase::State(revision, pages);
        }
    }
}

/// Whether every watch has been sent all committed changes.
pub(crate) fn watches_are_complete(world: &World) -> bool {
    let mut watches = world.watchers.clients.iter().flat_map(|watcher| &watcher.watches);
    watches.all(|(watch, _)| world.oracle.unseen(watch, world.oracle.commit()).next().is_none())
}
