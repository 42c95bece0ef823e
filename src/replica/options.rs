//! Builds the replica of a server, or of a simulated node. A program that embeds the replica calls [`Replica::new`],
//! and gets none of these options.

use crate::raft::Node;
use crate::replica::Replica;
use crate::replica::bulk_load::BulkLoad;
use crate::replica::controller::departures::PublishedDepartures;
use crate::replica::controller::{AutoJoinList, SupportedLevels};
use crate::replica::direct_rounds::DirectRounds;
use crate::replica::maintenance::HistoryBudget;
use crate::replica::start::Limits;
use crate::runtime::metrics::Metrics;
use crate::storage::index::applier::Applier;
use crate::storage::log::Log;
use std::sync::Arc;

/// The server turns every feature on. The simulator leaves some off, to play older releases and embedding programs.
pub(crate) struct ReplicaOptions<C> {
    pub(crate) limits: Limits,
    pub(crate) metrics: Arc<Metrics>,
    /// `--ttl-outage-max`.
    pub(crate) outage_max_ms: u64,
    /// `--headroom-bytes`, if it is set.
    pub(crate) headroom_bytes: Option<u64>,
    /// Whether `--retain-log-bytes` is set.
    pub(crate) has_fixed_retention: bool,
    pub(crate) history_budget: HistoryBudget,
    /// The budget of the history while an archiver is registered.
    pub(crate) archive_budget: HistoryBudget,
    pub(crate) bulk_load: BulkLoad,
    /// A random number, which selects the first file to scrub.
    pub(crate) scrub_start: u64,
    /// Names this process in the origins of the requests that it forwards.
    pub(crate) origin_source: u64,
    /// Corruption that startup could not repair.
    pub(crate) corruption: Option<String>,
    /// False if that corruption has left only the log.
    pub(crate) has_state: bool,
    /// Whether batches are held during a temporary shortage, and a leader quiesces before a planned handover.
    pub(crate) has_admission_control: bool,
    /// The nodes that become members without an operator's command; `None` for all.
    pub(crate) auto_join: Option<Arc<AutoJoinList>>,
    /// Where the leader names the members that must drain before their removal.
    pub(crate) departures: Option<PublishedDepartures>,
    /// The feature levels of the peers, without which the cluster is never upgraded.
    pub(crate) supported_levels: Option<Arc<SupportedLevels>>,
    pub(crate) direct_rounds: Option<Arc<DirectRounds<C>>>,
    pub(crate) read_leases: Option<RecoveredPromise>,
    /// On a restored node: the key that links its cluster to the source.
    pub(crate) lineage_link: Option<Vec<u8>>,
}

/// The promise note of read leases. The last process may have made a promise just before it ended.
pub(crate) struct RecoveredPromise {
    pub(crate) promise_ms: u32,
    /// The machine's clock after recovery.
    pub(crate) recovered_at: u64,
}

impl<C: Clone> Replica<C> {
    pub(crate) fn with_options(node: Node, log: Log, applier: Applier, options: ReplicaOptions<C>) -> Replica<C> {
        let mut replica = Replica::new(node, log, applier, options.limits);
        replica.metrics = options.metrics;
        replica.clock.real.outage_max = options.outage_max_ms;
        replica.headroom.configured_bytes = options.headroom_bytes;
        replica.retention.is_fixed = options.has_fixed_retention;
        replica.maintenance.history_budget = options.history_budget;
        replica.maintenance.archive_budget = options.archive_budget;
        replica.preparing.bulk_load = options.bulk_load;
        replica.start_scrub_at(options.scrub_start);
        replica.applier.origins.collect(options.origin_source);
        replica.applier.collect_messages();
        replica.admission_control = options.has_admission_control;
        replica.unrecorded_link = options.lineage_link.map(|key| (key, 0));
        replica.controller.eligible = options.auto_join;
        replica.controller.departures.published = options.departures;
        if let Some(levels) = options.supported_levels {
            replica.enable_upgrades(levels);
        }
        if let Some(rounds) = options.direct_rounds {
            replica.enable_direct_rounds(rounds);
        }
        if let Some(RecoveredPromise { promise_ms, recovered_at }) = options.read_leases {
            replica.support_read_leases(promise_ms, recovered_at);
        }
        if let Some(corruption) = options.corruption {
            replica.begin_damaged(&corruption, options.has_state);
        }
        replica
    }
}
