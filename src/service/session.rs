//! A client's session, and the state that commands share besides the keys.

use crate::peers::cursors::Cursors;
use crate::replica::fences::Fences;
use crate::replica::placement::PlacementStatus;
use crate::replica::surroundings::PublishedSurroundings;
use crate::runtime::bell::Bell;
use crate::service::activity::command_stats::CommandStats;
use crate::service::activity::monitors::Monitors;
use crate::service::activity::proxies::ProxyClients;
use crate::service::activity::sharded::ShardedCounter;
use crate::service::activity::slow_commands::SlowCommands;
use crate::service::bans::Bans;
use crate::service::budgets::excess::ExcessMemory;
use crate::service::budgets::export_slots::ExportSlots;
use crate::service::budgets::memory::Share;
use crate::service::budgets::space::PublishedSpace;
use crate::service::cluster::clock::PublishedTime;
use crate::service::cluster::drain::PublishedDrain;
use crate::service::cluster::etcd_urls::EtcdUrls;
use crate::service::cluster::node_view::NodeView;
use crate::service::cluster::standing::PublishedStanding;
use crate::service::limits::Limits;
use crate::service::pubsub::Channels;
use crate::service::reads::estimates::Estimates;
use crate::service::reads::polls::ConsumerPolls;
use crate::service::replies::chunks::Streamer;
use crate::service::replies::flusher::StallLimits;
use crate::service::replies::reply_queue::ReplyQueue;
use crate::service::replies::values::Values;
use crate::service::scripts::holdups::Holdups;
use crate::service::scripts::long_work::LongWork;
use crate::service::scripts::running_script::RunningScript;
use crate::service::scripts::script_cache::ScriptCache;
use crate::service::tracking::Caches;
use crate::service::users::Users;
use crate::service::users::caller::Caller;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// On a calm machine, this covers the detection of a frozen leader and an election with some split votes.
pub(crate) const ELECTION_TIME: Duration = Duration::from_millis(900);

/// The two ends of a client's connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketAddresses {
    pub(crate) client: SocketAddr,
    pub(crate) server: SocketAddr,
}

/// The protocol-independent state of a connected client.
#[derive(Clone)]
pub(crate) struct ClientSession {
    pub(crate) caller: Arc<Caller>,
    pub(crate) replies: Arc<ReplyQueue>,
    /// `None` if the client had already disconnected when the session began.
    pub(crate) addresses: Option<SocketAddresses>,
}

/// The state of a node that commands use and that is not in the log.
#[derive(Default)]
pub(crate) struct SharedState {
    pub(crate) limits: Limits,
    pub(crate) bans: Arc<Bans>,
    pub(crate) time: Arc<PublishedTime>,
    pub(crate) channels: Arc<Channels>,
    /// Whether `keyspace-event-names` is `redis` unless it was set. The id of the cluster decides.
    pub(crate) defaults_to_redis_events: AtomicBool,
    pub(crate) caches: Arc<Caches>,
    pub(crate) estimates: Estimates,
    pub(crate) polls: ConsumerPolls,
    /// `None` without a client port.
    pub(crate) cluster: Option<Arc<dyn NodeView>>,
    /// `None` without a client port.
    pub(crate) users: Option<Arc<Users>>,
    pub(crate) scripts: Arc<ScriptCache>,
    pub(crate) running_script: RunningScript,
    pub(crate) long_work: LongWork,
    pub(crate) holdups: Holdups,
    pub(crate) cursors: Arc<Cursors>,
    pub(crate) standing: PublishedStanding,
    pub(crate) drain: PublishedDrain,
    /// `--advertise-balancer`.
    pub(crate) balancer: Option<String>,
    /// Wakes the threads of all connections when the drain advances, or a user changes.
    pub(crate) bell: Bell,
    pub(crate) exports: Arc<ExportSlots>,
    /// The keys that reads have found, and missed.
    pub(crate) hits: ShardedCounter,
    pub(crate) misses: ShardedCounter,
    pub(crate) command_stats: CommandStats,
    pub(crate) slow_commands: SlowCommands,
    pub(crate) monitors: Arc<Monitors>,
    pub(crate) proxies: Arc<ProxyClients>,
    /// The linearizable reads that this node has answered without leading.
    pub(crate) follower_reads: AtomicU64,
    /// How often a command has stepped aside while its values were read from the disk.
    pub(crate) cold_loads: AtomicU64,
    pub(crate) collection_ids: CollectionIds,
    pub(crate) etcd_urls: EtcdUrls,
    /// The number of clients that wait in a blocking command, like BLPOP.
    pub(crate) blocked_clients: AtomicUsize,
    /// The fences that other nodes have asked for. The executor runs none of the requests that they exclude.
    pub(crate) fences: Mutex<Fences>,
    pub(crate) space: PublishedSpace,
    pub(crate) placement: Mutex<PlacementStatus>,
    /// Whether a voter runs release 0.5.0 or earlier, or has not reported yet.
    pub(crate) has_older_voter: AtomicBool,
    pub(crate) surroundings: Arc<PublishedSurroundings>,
    /// The bytes in use of [`SharedState::excess_memory`].
    pub(crate) excess_bytes: Arc<AtomicUsize>,
}

impl SharedState {
    /// Returns what streams the large replies that are charged to `output`.
    pub(crate) fn streamer(self: &Arc<Self>, values: &Values, output: &Share) -> Streamer {
        let shared = Arc::clone(self);
        let excess = self.excess_memory(output);
        let output = output.clone();
        let is_short = move || shared.space.rules().accepts_only_removals || output.is_above(2);
        Streamer { on_damage: Arc::clone(&values.on_damage), is_short: Arc::new(is_short), excess }
    }

    /// Ends the script of a long run whose client has lost its login, or any right. Called periodically.
    pub(crate) fn end_revoked_script(&self, now: Instant) {
        if let Some(run) = self.holdups.long_run(now) {
            self.running_script.end_if_revoked(&run.principal);
        }
    }

    pub(crate) fn stall_limits(&self) -> StallLimits {
        let must_unpin_files = self.space.rules().needs_accounting;
        StallLimits { stall_time: self.limits.stall_time, pause_time: self.limits.pause_time, must_unpin_files }
    }

    /// Returns the memory for the part of large replies that `output` does not take.
    pub(crate) fn excess_memory(&self, output: &Share) -> ExcessMemory {
        ExcessMemory::new(Share::new(self.limits.command_memory, Arc::clone(&self.excess_bytes)), output)
    }

    /// Returns how long an election may take now. It is longer on a busy machine.
    pub(crate) fn election_time(&self) -> Duration {
        ELECTION_TIME + self.time.election_delay()
    }

    /// Returns how long the commands of a client that has hung up are kept waiting, unless `--redis-timeout` was chosen.
    /// A client that has only closed its sending side looks the same, so it is served through one election.
    pub(crate) fn hung_up_wait(&self) -> Option<Duration> {
        self.limits.is_redis_timeout_default.then_some(ELECTION_TIME)
    }
}

/// Ids for large collections. They count up from a random number, so the ids of entries that earlier leaders have left
/// in the log do not come up again.
#[derive(Debug)]
pub(crate) struct CollectionIds(pub(crate) AtomicU64);

impl Default for CollectionIds {
    fn default() -> CollectionIds {
        CollectionIds(rand::random::<u64>().into())
    }
}

impl CollectionIds {
    pub(crate) fn next(&self) -> u64 {
        self.0.fetch_add(1, Relaxed)
    }
}
