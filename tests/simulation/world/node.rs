//! A node: its disk, and its process while that is running.
//!
//! The process consists of the real replica, log writer, preparer, peer watermarks and link registry. Only the threads
//! around them are simulated, and the seed determines the order of their work.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use crate::simulation::plan::WallClock;
use crate::simulation::world::drains::NodeDrain;
use crate::simulation::world::vitals::NodeVitals;
use crate::simulation::world::wall_clocks::NodeClocks;
use apexkv::error::{Error, Result};
use apexkv::peers::members::identity::{IdentityError, ThisNode};
use apexkv::peers::members::known_members::KnownMembers;
use apexkv::peers::members::watermarks::Watermarks;
use apexkv::peers::registry::Registry;
use apexkv::peers::snapshot_room::NoRoom;
use apexkv::peers::snapshot_rules::Reception;
use apexkv::peers::wire::handshake::{
    Hello, LinkClass, SUPPORTS_LEVEL_2, SUPPORTS_LEVEL_3, SUPPORTS_LEVEL_4, bare_hello,
};
use apexkv::raft::{EntryId, HardState, Node, NodeId};
use apexkv::replica::Replica;
use apexkv::replica::bulk_load::BulkLoad;
use apexkv::replica::direct_rounds::DirectRounds;
use apexkv::replica::event::Event;
use apexkv::replica::maintenance::HistoryBudget;
use apexkv::replica::options::{RecoveredPromise, ReplicaOptions};
use apexkv::replica::position::{Position, PublishedPosition};
use apexkv::replica::reads::ReadIndexQueue;
use apexkv::replica::start::recovered;
use apexkv::runtime::gate::{Gate, Gatekeeper};
use apexkv::runtime::mailbox::{Receiver, Sender, two_lanes};
use apexkv::server::raft_turn::{Published, ReplicaDriver};
use apexkv::service::cluster::clock::PublishedTime;
use apexkv::service::limits::Limits;
use apexkv::service::session::{CollectionIds, SharedState};
use apexkv::storage::Options;
use apexkv::storage::compaction::hinter::Hinter;
use apexkv::storage::compaction::merge::Merger;
use apexkv::storage::compaction::scrub::Scrubber;
use apexkv::storage::compaction::snapshot::{SnapshotMaker, SnapshotWriter};
use apexkv::storage::disk::simulated::{DiskImage, SimulatedDisk};
use apexkv::storage::files::cluster_id;
use apexkv::storage::files::membership::{LEVEL_MAX, MembershipEntry};
use apexkv::storage::files::sizing::Sizing;
use apexkv::storage::files::slots::SlotFile;
use apexkv::storage::index::store::Store;
use apexkv::storage::log::jobs::{Completion, Discarded, HintJob, Job, MergeJob, ScrubJob};
use apexkv::storage::log::preparer::Preparer;
use apexkv::storage::log::writer::LogWriter;
use apexkv::storage::recovery::directory::{BootstrapRecord, Directory, Identity, InitialMember, Lock};
use apexkv::storage::recovery::{OpenedStorage, Workers};
use apexkv::storage::repair::OpenOutcome;

use crate::simulation::faults::corruption::RolledBack;
use crate::simulation::plan::{Death, Time};
use crate::simulation::world::World;
use crate::simulation::world::admission::Traffic;
use crate::simulation::world::executors::NodeExecutors;
use crate::simulation::world::log_repair::Repairing;
use crate::simulation::world::pipelines::NodePipelines;
use crate::simulation::world::repair::InjectedCorruption;
use crate::simulation::world::requests::Requests;
use crate::simulation::world::watchers::NodeWatches;

/// The persistent connections from one node to another.
pub(crate) const CLASSES: [LinkClass; 2] = [LinkClass::Control, LinkClass::Bulk];

/// Returns the name of the member at a position.
pub(crate) fn name_of(node: usize) -> String {
    format!("n{}:1", node + 1)
}

/// Returns the Raft node id of the member at a position.
pub(crate) fn number_of(node: usize) -> NodeId {
    NodeId(node as u32 + 1)
}

/// Returns the position of the member with a Raft node id.
pub(crate) fn position_of(node: NodeId) -> usize {
    node.0 as usize - 1
}

/// The inbox of a Raft thread: the real mailbox with its two lanes.
pub(crate) struct RaftInbox {
    pub(super) first: Sender<Event<u64>>,
    /// Client requests. All other events may overtake them.
    second: Sender<Event<u64>>,
    events: Receiver<Event<u64>>,
    gate: Arc<Gate>,
}

impl RaftInbox {
    fn new() -> RaftInbox {
        let (first, second, events) = two_lanes();
        RaftInbox { first, second, events, gate: Arc::default() }
    }

    pub(crate) fn push(&self, event: Event<u64>) {
        if let Event::Client(_) = event {
            self.gate.count_request();
        }
        let lane = if let Event::Client(_) | Event::Backup(_) = event { &self.second } else { &self.first };
        lane.send(event).expect("the inbox holds its own receiver");
    }

    pub(crate) fn take(&self, takes_requests: bool) -> Option<Event<u64>> {
        self.events.drain(takes_requests).next()
    }

    pub(crate) fn has_event(&self, takes_requests: bool) -> bool {
        self.events.len() > if takes_requests { 0 } else { self.events.second_len() }
    }
}

/// The log writer's current job.
pub(crate) enum WriterJob {
    /// Not carried out yet.
    Before(Job),
    /// Carried out, but not reported yet.
    Done(Completion),
}

/// A job for the merger.
pub(crate) enum MergerJob {
    Merge(MergeJob),
    /// Removes files that the manifest has dropped.
    Discard(Discarded),
}

/// A snapshot that this node is receiving.
pub(crate) struct Arriving {
    /// The transfer's number.
    pub(crate) number: usize,
    pub(crate) writer: SnapshotWriter,
}

/// An outgoing link.
#[derive(Default)]
pub(crate) struct LinkOut {
    pub(crate) connection: Option<usize>,
    pub(crate) pause: Time,
    /// The number of the current dial attempt. Older attempts are ignored.
    pub(crate) dialing: u64,
}

/// A running process.
pub(crate) struct NodeProcess {
    pub(crate) incarnation: u64,
    /// `None` during a turn.
    pub(super) driver: Option<Box<ReplicaDriver<u64>>>,
    pub(crate) writer: LogWriter,
    pub(crate) preparer: Preparer,
    pub(crate) hinter: Hinter,
    /// `None` while it merges.
    pub(crate) merger: Option<Merger>,
    pub(crate) scrubber: Scrubber,
    pub(crate) snapshots: SnapshotMaker,
    pub(crate) store: Arc<Store>,
    pub(crate) read_queue: Arc<ReadIndexQueue<u64>>,
    pub(crate) direct_rounds: Arc<DirectRounds<u64>>,
    pub(crate) traffic: Traffic,
    pub(super) vitals: NodeVitals,
    pub(super) drain: NodeDrain,
    pub(crate) watermarks: Watermarks,
    /// The newest membership that another node has reported.
    pub(crate) reported_membership: MembershipEntry,
    /// The effective and committed membership entries for which the links were last updated.
    pub(crate) followed: Option<(EntryId, EntryId)>,
    pub(crate) name: String,
    pub(crate) position: Arc<PublishedPosition>,
    pub(crate) registry: Registry,
    pub(crate) inbox: RaftInbox,
    pub(crate) identity: Identity,
    pub(crate) jobs: VecDeque<Job>,
    pub(crate) running: Option<WriterJob>,
    /// The preparer's current job.
    pub(crate) preparing: Option<u64>,
    pub(crate) requests: VecDeque<u64>,
    /// The hinter's current job.
    pub(crate) hinting: Option<HintJob>,
    /// The merger's jobs; it works on the first.
    pub(crate) merger_jobs: VecDeque<MergerJob>,
    /// The scrubber's current job.
    pub(crate) scrubbing: Option<ScrubJob>,
    /// A node receives one snapshot at a time.
    pub(crate) arriving: Option<Arriving>,
    pub(super) reception: Reception,
    /// Why the last snapshot was refused. The status reports this.
    pub(crate) no_room: Option<NoRoom>,
    /// The times that the Raft turn has published. `shared.time` gets a copy that the real clock cannot age.
    pub(crate) time: Arc<PublishedTime>,
    pub(super) wall_clocks: NodeClocks,
    pub(crate) shared: Arc<SharedState>,
    pub(crate) executors: NodeExecutors,
    /// The requests of the clients with leases and sessions.
    pub(crate) coordination: Requests,
    pub(crate) pipelines: NodePipelines,
    /// `None` if the plan has no watchers.
    pub(crate) watches: Option<NodeWatches>,
    pub(crate) has_new_release: bool,
    /// This node's timestamps that leaders have echoed, with the terms of those leaders.
    pub(crate) stamps: BTreeMap<u64, u64>,
    pub(crate) wake_at: Option<Time>,
    pub(crate) attempts: u64,
    pub(crate) links: BTreeMap<(usize, LinkClass), LinkOut>,
    /// When the process was asked to stop, and how long it stays down afterwards.
    pub(crate) stopping: Option<(Time, Time)>,
    pub(crate) leads: Option<u64>,
    /// The last client write that the oracle was told of.
    pub(crate) last_proposal: EntryId,
    /// Whether the process exits as soon as the manifest records its corruption.
    pub(crate) exiting: bool,
    _lock: Lock,
}

/// A node of the cluster.
pub(crate) struct SimulatedNode {
    /// The value of its `--id`. Empty until it is known which machine got this node id.
    pub(crate) name: String,
    /// The membership that was last in effect on this node.
    pub(crate) known: Option<MembershipEntry>,
    pub(crate) disk: Arc<SimulatedDisk>,
    pub(crate) process: Option<NodeProcess>,
    /// Set while the process repairs a corrupt log before it takes part.
    pub(crate) repairing: Option<Box<Repairing>>,
    /// The number of starts, including failed ones.
    pub(crate) incarnations: u64,
    /// Whether its next process supports the newest feature level.
    pub(crate) has_new_release: bool,
    /// Whether a snapshot was installed while the node had a vote floor.
    pub(crate) filled_by_snapshot: bool,
    /// The next start loses its power after so many operations of the disk.
    pub(crate) start_fails_after: Option<(u64, Death)>,
    /// Whether the machine has power, so that its kernel resets dead connections.
    pub(crate) powered: bool,
    pub(crate) paused_until: Time,
    pub(crate) hung_until: Time,
    pub(crate) slow_until: Time,
    pub(crate) slow_extra: Time,
    pub(crate) full_until: Time,
    /// The size of a small disk, without the files of fixed size. Those would dwarf its tiny segments.
    pub(crate) disk_bytes: Option<u64>,
    /// The size of the manifest, the hard state and the other files that bootstrap has made.
    pub(crate) fixed_bytes: u64,
    /// The size of the index that a small memory can hold.
    pub(crate) index_capacity: Option<u64>,
    /// The local clock: its value in microseconds, the simulated time of that value, and its speed in thousandths.
    pub(crate) clock: (u64, Time, u64),
    pub(crate) wall_clock: WallClock,
    /// Changes to the node's files that a crash cannot explain.
    pub(crate) corruption: InjectedCorruption,
    /// An empty disk has replaced the node's disk.
    pub(crate) wiped: bool,
    /// Whether the disk may have lost writes, so that the oracle must check what the next start finds.
    pub(crate) maybe_stale: bool,
    /// An older copy of the disk.
    pub(crate) copy: Option<DiskImage>,
    /// Set when the node has restarted without something that it had promised.
    pub(crate) rolled_back: Option<RolledBack>,
    /// Whether the node is out of service: it refused to start, was rejected or removed, or lost its disk. Only
    /// remounting its disk ends this.
    pub(crate) gone: bool,
    /// Whether the node stays down until a script starts it. Restarts that earlier faults have scheduled are ignored.
    pub(crate) is_held_down: bool,
}

impl SimulatedNode {
    pub(crate) fn new(name: String, disk: Arc<SimulatedDisk>) -> SimulatedNode {
        SimulatedNode {
            name,
            known: None,
            fixed_bytes: disk.used_bytes(),
            disk,
            process: None,
            repairing: None,
            incarnations: 0,
            has_new_release: false,
            filled_by_snapshot: false,
            start_fails_after: None,
            powered: true,
            paused_until: 0,
            hung_until: 0,
            slow_until: 0,
            slow_extra: 0,
            full_until: 0,
            disk_bytes: None,
            index_capacity: None,
            clock: (0, 0, 1000),
            wall_clock: WallClock::default(),
            corruption: InjectedCorruption::default(),
            wiped: false,
            maybe_stale: false,
            copy: None,
            rolled_back: None,
            gone: false,
            is_held_down: false,
        }
    }

    pub(crate) fn running(&self) -> &NodeProcess {
        self.process.as_ref().expect("the node runs")
    }

    pub(crate) fn running_mut(&mut self) -> &mut NodeProcess {
        self.process.as_mut().expect("the node runs")
    }

    /// `None` makes the disk unlimited.
    pub(crate) fn resize_disk(&mut self, bytes: Option<u64>) {
        self.disk_bytes = bytes;
        self.disk.set_size(bytes.map(|bytes| bytes + self.fixed_bytes));
    }

    pub(crate) fn may_be_full(&self, now: Time) -> bool {
        self.full_until > now || self.disk_bytes.is_some()
    }

    /// Whether the node's files may be incomplete or wrong.
    pub(crate) fn is_corrupt(&self) -> bool {
        self.corruption.is_any()
    }

    /// Returns the time on the node's own clock, in microseconds.
    pub(crate) fn local(&self, now: Time) -> u64 {
        let (base, since, per_mille) = self.clock;
        base + (now - since) * per_mille / 1000
    }

    /// Returns the simulated time at which `local` microseconds will have passed on the node's clock.
    pub(crate) fn after(&self, now: Time, local: u64) -> Time {
        now + (local * 1000).div_ceil(self.clock.2)
    }

    pub(crate) fn set_clock(&mut self, now: Time, per_mille: u64) {
        self.clock = (self.local(now), now, per_mille);
    }
}

/// The state that a process recovered from its disk.
pub(crate) struct RecoveredState {
    pub(crate) hard_state: HardState,
    /// The entry before the first one of its log.
    pub(crate) base: EntryId,
    /// The terms of the entries after the base.
    pub(crate) terms: Vec<u64>,
    /// The vote floor: the last entry of a quarantined or dropped log, or zero if there is none.
    pub(crate) floor: EntryId,
    pub(crate) has_quarantined_files: bool,
}

/// Bootstraps a cluster. Returns its bootstrap record and the disks of its members.
pub(crate) fn bootstrap_cluster(nodes: usize, has_new_release: bool) -> Result<(BootstrapRecord, Vec<DiskImage>)> {
    let disks: Vec<Arc<SimulatedDisk>> = (0..nodes).map(|node| SimulatedDisk::new(node as u64)).collect();
    let mut directories = Vec::new();
    for (node, disk) in disks.iter().enumerate() {
        directories.push(Directory::open(disk.boot(), &name_of(node))?);
    }
    let members = directories.iter().enumerate();
    let members =
        members.map(|(node, directory)| InitialMember { id: name_of(node), uuid: directory.identity().uuid }).collect();
    let cluster = if has_new_release { cluster_id::marked(0xC1, LEVEL_MAX) } else { 0xC1 };
    let bootstrap = BootstrapRecord { cluster, members };
    for directory in &mut directories {
        directory.found(&bootstrap)?;
    }
    drop(directories);
    disks.iter().for_each(|disk| disk.kill());
    Ok((bootstrap, disks.iter().map(|disk| disk.snapshot()).collect()))
}

/// The result of starting a process.
pub(crate) enum StartOutcome {
    Running(Box<(NodeProcess, RecoveredState)>),
    /// The log is corrupt, and other nodes may have the lost entries.
    Corrupt(Box<Repairing>),
}

/// Starts a process on a disk, as the server does.
pub(crate) fn start(world: &World, node: usize, seed: u64) -> Result<StartOutcome> {
    let World { plan, bootstrap, .. } = world;
    let member = &world.members[node];
    let mut directory = Directory::open(member.disk.boot(), &member.name)?;
    let watermarks = match directory.founding() {
        Some(_) => directory.take_marks(),
        None => return Err(Error::Directory("the bootstrap record is gone".into())),
    };
    // A few dozen short jobs would weigh less than the header of their file. A real node's files end after megabytes.
    let has_batches = plan.scarcity.is_some_and(|scarcity| scarcity.has_batches);
    if (plan.seed + node as u64).is_multiple_of(5) && plan.large_store.is_none() && !has_batches {
        // A small node: its data files end after a few dozen keys, and its log retains about 200 entries.
        // Long keys need more memory for that, or each would get a file of its own.
        let key_bytes = plan.scarcity.map_or(0, |scarcity| scarcity.key_bytes as u64).max(32);
        directory.sizing = Sizing { has_fixed_segments: true, ..Sizing::of(2_048 * key_bytes) };
    }
    directory.sizing.file_weight = plan.file_weight;
    directory.sizing.has_fixed_reserve = plan.file_weight == 1 && plan.reserve_bytes != 2 * plan.segment_bytes;
    let options = Options { segment_bytes: plan.segment_bytes, reserve_bytes: plan.reserve_bytes };
    let known_members = KnownMembers::new(bootstrap, directory.seen()?);
    let opened = match directory.open_log(&options)? {
        OpenOutcome::Opened(opened) => *opened,
        // Peers refuse to help a node on a stale disk, so it would wait for them forever.
        OpenOutcome::Damaged(corrupt) if member.corruption.stale => corrupt.quarantine()?,
        OpenOutcome::Damaged(corrupt) => {
            return Ok(StartOutcome::Corrupt(Box::new(Repairing::new(seed, corrupt, watermarks, known_members))));
        }
    };
    assemble(world, node, seed, opened, watermarks).map(|begun| StartOutcome::Running(Box::new(begun)))
}

/// Assembles a process around its opened log.
pub(crate) fn assemble(
    World { plan, members, bootstrap, .. }: &World,
    node: usize,
    seed: u64,
    opened: OpenedStorage,
    (watermarks, payload): (SlotFile, Vec<u8>),
) -> Result<(NodeProcess, RecoveredState)> {
    let member = &members[node];
    let Workers { writer, preparer, hinter, merger, scrubber } = opened.workers;
    assert_eq!(opened.admission.number, number_of(node), "{} starts at the position of another member", member.name);
    let (hard_state, floor, seen) = (opened.hard_state, opened.floor, opened.seen);
    let recovered = recovered(hard_state, &opened.log, opened.commit);
    let (base, last) = (recovered.outline.base(), recovered.outline.last());
    let terms = (base.index + 1..=last.index).map(|index| recovered.outline.term_of(index).unwrap_or(0)).collect();
    let mut core = Node::new(number_of(node), plan.settings.clone(), seed, recovered);
    core.set_floor(floor);
    core.set_changed(!opened.log.has_initial_members(&seen));
    let (inbox, known_members) = (RaftInbox::new(), KnownMembers::new(bootstrap, seen.clone()));
    let others = known_members.members().filter(|peer| peer.number != number_of(node) && peer.id != member.name);
    let links =
        others.flat_map(|peer| CLASSES.map(|class| ((position_of(peer.number), class), LinkOut::default()))).collect();
    let position = Arc::new(PublishedPosition::default());
    position.publish(Arc::new(Position {
        term: hard_state.term,
        last,
        floor,
        commit: opened.commit,
        ..Position::default()
    }));
    let registry = Registry::new(Box::new(inbox.first.clone()));
    let direct_rounds = Arc::default();
    let pipelines = NodePipelines::new(seed);
    let drain = NodeDrain::default();
    let history_budget = plan.lasting_history.map(|plan| HistoryBudget::Bytes(plan.budget_bytes));
    let options = ReplicaOptions {
        limits: plan.limits.clone(),
        metrics: Arc::default(),
        outage_max_ms: plan.outage_max_ms,
        headroom_bytes: plan.scarcity.and_then(|scarcity| scarcity.headroom_bytes),
        has_fixed_retention: false,
        history_budget: history_budget.unwrap_or(HistoryBudget::None),
        archive_budget: history_budget.unwrap_or(HistoryBudget::Bytes(u64::MAX)),
        bulk_load: BulkLoad::new(plan.bulk_batch_bytes),
        scrub_start: seed,
        origin_source: pipelines.outcomes.source(),
        corruption: opened.damage,
        has_state: opened.has_state,
        has_admission_control: plan.admission_control,
        auto_join: None,
        lineage_link: None,
        departures: plan.drains.then(|| Arc::clone(&drain.departures)),
        supported_levels: member.has_new_release.then(|| Arc::clone(&registry.levels)),
        direct_rounds: member.has_new_release.then(|| Arc::clone(&direct_rounds)),
        read_leases: member
            .has_new_release
            .then_some(RecoveredPromise { promise_ms: writer.promise_ms, recovered_at: 0 }),
    };
    let mut applier = opened.applier;
    if let Some(operations) = plan.large_above {
        applier.staged_operations_max = operations;
    }
    let replica = Replica::with_options(core, opened.log, applier, options);
    let watches = plan.watches.as_ref().map(|plan| NodeWatches::new(plan, &opened.store, bootstrap.cluster));
    if plan.lasting_history.is_some() || plan.file_weight > 1 {
        opened.store.history().set_limit(u64::MAX);
    }
    // Each process cuts strings at other offsets.
    let limits = Limits { piece_bytes: 5 + seed as usize % 60, ..Limits::default() };
    // A random first id would keep a seed from repeating its run.
    let shared = Arc::new(SharedState { limits, collection_ids: CollectionIds(seed.into()), ..SharedState::default() });
    let read_queue = Arc::default();
    let time = Arc::default();
    let traffic = Traffic::new();
    let published = Published {
        shared: Arc::clone(&shared),
        read_queue: Arc::clone(&read_queue),
        admission: Arc::clone(&traffic.admission),
        position: Arc::clone(&position),
        time: Arc::clone(&time),
    };
    let gatekeeper = Gatekeeper::new(&inbox.gate, inbox.events.waker());
    let mut vitals = NodeVitals::default();
    vitals.leader_progress.recovered = opened.store.applied();
    let process = NodeProcess {
        executors: NodeExecutors::new(&shared, &opened.store),
        shared,
        incarnation: member.incarnations,
        driver: Some(Box::new(ReplicaDriver::new(replica, published, gatekeeper, Duration::ZERO))),
        writer,
        preparer,
        hinter,
        merger: Some(merger),
        scrubber,
        snapshots: opened.snapshots,
        store: opened.store,
        read_queue,
        direct_rounds,
        traffic,
        wall_clocks: NodeClocks::default(),
        vitals,
        drain,
        watermarks: Watermarks::open(watermarks, &payload, &known_members, number_of(node), hard_state.term)?,
        reported_membership: seen,
        followed: None,
        name: member.name.clone(),
        position,
        registry,
        inbox,
        identity: opened.identity,
        jobs: VecDeque::new(),
        running: None,
        preparing: None,
        requests: VecDeque::new(),
        hinting: None,
        merger_jobs: VecDeque::new(),
        scrubbing: None,
        arriving: None,
        reception: Reception::default(),
        no_room: None,
        time,
        coordination: Requests::default(),
        pipelines,
        watches,
        has_new_release: member.has_new_release,
        stamps: BTreeMap::new(),
        wake_at: None,
        attempts: 0,
        links,
        stopping: None,
        leads: None,
        last_proposal: EntryId::default(),
        exiting: false,
        _lock: opened.lock,
    };
    let has_quarantined_files = process.snapshots.has_quarantined_files(floor);
    Ok((process, RecoveredState { hard_state, base, terms, floor, has_quarantined_files }))
}

type Admitted = std::result::Result<(), IdentityError>;

impl NodeProcess {
    pub(crate) fn driver(&self) -> &ReplicaDriver<u64> {
        self.driver.as_ref().expect("no turn is in progress")
    }

    pub(crate) fn replica(&self) -> &Replica<u64> {
        self.driver().replica()
    }

    pub(crate) fn replica_mut(&mut self) -> &mut Replica<u64> {
        self.driver.as_mut().expect("no turn is in progress").replica_mut()
    }

    /// Judges the hello of a peer that has dialed this node.
    pub(crate) fn admit(&self, bootstrap: &BootstrapRecord, peer: usize, hello: &Hello) -> Result<Admitted> {
        self.watermarks.admit(this_node(&self.name, bootstrap), Some(number_of(peer)), hello, &self.position)
    }

    /// Returns the hello with which this node opens a new link.
    pub(crate) fn hello(&mut self, bootstrap: &BootstrapRecord, link: LinkClass) -> Hello {
        let position = self.position.latest();
        self.attempts += 1;
        Hello {
            cluster: bootstrap.cluster,
            term: position.term,
            last: position.last_promised(),
            attempt: self.attempts,
            features: if self.has_new_release { SUPPORTS_LEVEL_2 | SUPPORTS_LEVEL_3 | SUPPORTS_LEVEL_4 } else { 0 },
            ..bare_hello(&self.name, "", self.identity, Vec::new(), link)
        }
    }
}

/// Returns the identity against which a node checks its peers.
pub(crate) fn this_node<'a>(name: &'a str, bootstrap: &'a BootstrapRecord) -> ThisNode<'a> {
    ThisNode { id: name, cluster: bootstrap.cluster }
}
