//! What a proxy knows of its cluster, from the reports of the nodes. It uses no threads, sockets or clocks.

use crate::connection::attachment::CHECKPOINT_INTERVAL;
use crate::connection::attachment::frames::{Report, Service};
use crate::raft::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// A node that has sent no report for this long counts as unreachable.
pub(crate) const SILENCE_MAX: Duration = CHECKPOINT_INTERVAL.saturating_mul(3);
/// The view forgets older leaders that have died.
const SUSPECTS_MAX: usize = 64;

/// An address at which a node has answered. Behind a load balancer, the next connection may reach another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeAddress {
    /// `host:port`. The node's certificate must name the host.
    pub(crate) name: String,
    pub(crate) resolved: SocketAddr,
}

/// Where connections go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Target {
    /// Connections wait.
    #[default]
    Unknown,
    /// There has been no leader for too long, and connections are refused.
    Outage,
    Leader(NodeAddress),
    /// The cluster cannot resume connections, so they are relayed to this node.
    Plain(NodeAddress),
}

/// What the threads of the connections act on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) target: Target,
    pub(crate) cluster: Option<u128>,
    /// The latest term in which a leader has served.
    pub(crate) term: u64,
    /// Counts the outages. The cluster may have been restored meanwhile, so only blocked connections survive one.
    pub(crate) outages: u64,
    pub(crate) drain: Drain,
}

/// How far the proxy has come in closing its connections before it exits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Drain {
    #[default]
    Off,
    /// A command that can block gets no more items, so that workers finish their jobs before their connections end.
    WithoutPops,
    /// A connection ends once all its input is answered.
    BetweenRequests,
    /// New input is discarded too.
    WithoutInput,
}

/// What the connections learn from their checkpoints, and note without a lock.
#[derive(Default)]
pub(crate) struct Progress {
    /// The highest index in a leader's report or checkpoint.
    pub(crate) committed: AtomicU64,
    /// Whether an attachment has had a frame since the last tick. A full leader may refuse the status link.
    pub(crate) is_served: AtomicBool,
}

pub(crate) struct ClusterView {
    pub(crate) route: Route,
    /// An outage replaces it, so that old connections cannot affect another cluster.
    pub(crate) progress: Arc<Progress>,
    pub(crate) members: BTreeMap<NodeId, String>,
    /// The node of the target, unless that node is too old to tell.
    target_node: Option<NodeId>,
    target_seen: Instant,
    /// When a report last came through the leader's address. That may be a balancer, which can die alone.
    address_seen: Instant,
    last_report: Option<Instant>,
    /// The latest term of any node, whether it has a leader or not.
    latest_term: u64,
    /// By term, the processes that have led and have reported no later term.
    suspects: BTreeMap<u64, u64>,
}

impl ClusterView {
    pub(crate) fn new(now: Instant) -> ClusterView {
        ClusterView {
            route: Route::default(),
            progress: Arc::default(),
            members: BTreeMap::new(),
            target_node: None,
            target_seen: now,
            address_seen: now,
            last_report: None,
            latest_term: 0,
            suspects: BTreeMap::new(),
        }
    }

    pub(crate) fn has_target(&self) -> bool {
        matches!(self.route.target, Target::Leader(_) | Target::Plain(_))
    }

    /// Whether the leader is reached at its own address. Through a load balancer, the next dial may reach another node.
    pub(crate) fn has_direct_leader(&self) -> bool {
        matches!(&self.route.target, Target::Leader(address) if self.members.values().any(|own| *own == address.name))
    }

    /// Whether a node without a status link may be the leader.
    pub(crate) fn is_searching(&self) -> bool {
        !matches!(self.route.target, Target::Leader(_)) || self.latest_term > self.route.term
    }

    /// Whether the proxy may take another cluster.
    pub(crate) fn is_choosing(&self) -> bool {
        self.route.cluster.is_none() || self.route.target == Target::Outage
    }

    /// False if the leader's process has outlived `term`, as after a handover, a pause or a partition.
    pub(crate) fn may_have_crashed(&self, term: u64) -> bool {
        self.suspects.contains_key(&term)
    }

    /// Takes a report. Only a report that `is_chosen` among those of the endpoints may name the cluster: the address of a
    /// former member may belong to anyone by now.
    pub(crate) fn learn(&mut self, report: &Report, address: &NodeAddress, is_chosen: bool, now: Instant) {
        if self.route.cluster != Some(report.cluster) {
            if !self.is_choosing() || !is_chosen {
                return;
            }
            self.route.cluster = Some(report.cluster);
            self.members.clear();
            self.latest_term = 0;
        }
        self.last_report = Some(now);
        self.latest_term = self.latest_term.max(report.term);
        self.suspects.retain(|term, process| *process != report.process || *term >= report.term);
        if report.term < self.route.term {
            return;
        }
        self.learn_members(report);
        let is_new_term = report.term > self.route.term;
        let is_direct = self.members.get(&report.node) == Some(&address.name);
        let keeps_address = !is_new_term && !is_direct && now < self.address_seen + SILENCE_MAX;
        self.route.target = match (report.service, &self.route.target) {
            (Service::None, _) => return self.lose(report.node),
            // A late report from before an upgrade, or a second way to the same service.
            (Service::Plain, Target::Leader(_) | Target::Plain(_))
                if !is_new_term && self.target_node != Some(report.node) =>
            {
                return;
            }
            (_, Target::Leader(known)) if keeps_address => Target::Leader(known.clone()),
            (Service::Plain, _) => Target::Plain(address.clone()),
            (Service::Attachments, _) => Target::Leader(address.clone()),
        };
        if matches!(&self.route.target, Target::Leader(known) if known == address) {
            self.address_seen = now;
        }
        if report.service == Service::Attachments {
            self.progress.committed.fetch_max(report.applied, Relaxed);
            self.suspects.insert(report.term, report.process);
            if self.suspects.len() > SUSPECTS_MAX {
                self.suspects.pop_first();
            }
        }
        self.route.term = report.term;
        self.target_node = Some(report.node);
        self.target_seen = now;
    }

    fn learn_members(&mut self, report: &Report) {
        if report.service == Service::Attachments {
            self.members.retain(|known, _| report.members.iter().any(|(node, _)| node == known));
        } else if matches!(self.route.target, Target::Leader(_)) {
            return;
        }
        for (node, address) in &report.members {
            let known = self.members.entry(*node).or_default();
            if !address.is_empty() {
                known.clone_from(address);
            }
        }
    }

    /// Notes an endpoint whose release has no status links. A newer node knows better who leads.
    pub(crate) fn learn_of_old_node(&mut self, address: &NodeAddress, now: Instant) {
        let has_reports = self.last_report.is_some_and(|time| now < time + SILENCE_MAX);
        let has_other_target =
            self.has_target() && !matches!(&self.route.target, Target::Plain(known) if known.name == address.name);
        if !has_reports && !has_other_target {
            self.route.target = Target::Plain(address.clone());
            self.target_node = None;
            self.target_seen = now;
        }
    }

    /// Notes that a node no longer serves, or that its status link has ended.
    pub(crate) fn lose(&mut self, node: NodeId) {
        if self.has_target() && self.target_node == Some(node) {
            self.route.target = Target::Unknown;
        }
    }

    pub(crate) fn tick(&mut self, now: Instant, patience: Duration) {
        let is_served = self.progress.is_served.swap(false, Relaxed);
        if is_served && self.route.target == Target::Unknown {
            self.target_seen = now;
        }
        if self.has_target() && now >= self.target_seen + SILENCE_MAX {
            self.route.target = Target::Unknown;
            // The proxy itself may have been paused, and must first listen again.
            self.target_seen = now - SILENCE_MAX;
        } else if self.route.target == Target::Unknown && now >= self.target_seen + patience {
            self.begin_outage();
        }
    }

    /// Refuses connections until a leader is known.
    pub(crate) fn begin_outage(&mut self) {
        if self.route.target == Target::Unknown {
            self.route = Route { target: Target::Outage, term: 0, outages: self.route.outages + 1, ..self.route };
            self.progress = Arc::default();
            self.suspects.clear();
            self.latest_term = 0;
        }
    }
}

#[cfg(test)]
mod tests;
